=== autostart
restart-policy: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl enable etcd
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd); unit=${instance%%+*}
if [ "$instance" != "$unit" ]; then echo always >"$records/$instance/policy"; fi
assign_unit "$instance"
if [ "$(unit_property "$unit" UnitFileState)" = disabled ]; then systemctl enable -- "$unit"; fi
undo: -

=== autostart not
restart-policy: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl disable etcd
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd); unit=${instance%%+*}
if [ "$instance" != "$unit" ]; then echo no >"$records/$instance/policy"; fi
assign_unit "$instance"
if [ "$(unit_property "$unit" UnitFileState)" = enabled ]; then systemctl disable -- "$unit"; fi
undo: -

=== by_name start
start: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl start etcd
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd)
[ -n "$instance" ] || { echo "there is no service etcd" >&2; exit 1; }
unit=${instance%%+*}
if ! is_running "$instance"; then
  [ "$(current_instance "$unit")" = "$instance" ] || assign_unit "$instance"
  start_unit "$unit"
fi
undo: -

=== by_name stop
stop: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop etcd
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd)
[ -n "$instance" ] || { echo "there is no service etcd" >&2; exit 1; }
unit=${instance%%+*}
if [ "$(current_instance "$unit")" = "$instance" ] || is_running "$instance"; then stop_unit "$unit"; fi
undo: -

=== by_name restart
restart: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl restart etcd
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd)
[ -n "$instance" ] || { echo "there is no service etcd" >&2; exit 1; }
unit=${instance%%+*}
stop_unit "$unit"
start_unit "$unit"
undo: -

=== fence
fence: at most 90.0 s, 8388608 bytes, exit codes 0
shown: write /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf: AssertPathExists=…; systemctl daemon-reload; systemctl stop etcd.service
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=etcd.service+1f unit=etcd.service
rename_instance "$instance" etcd.kept
case $(current_instance "$unit") in
  "$instance"|"") block_unit "$unit"; remove_override "$unit"; reload_systemd; stop_unit "$unit" ;;
esac
undo: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload; systemctl start etcd.service, where it ran

=== launch
run etcd-q: at most 120.0 s, 8388608 bytes, exit codes 0
shown: etcd …
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ -z "$(instance_named etcd-q)" ] || exit 68
instance=etcd-q.service+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')
mkdir -p "$records/$instance"
printf %s 'etcd
@ID@' | sed "s|@ID@|$instance|g" >"$records/$instance/argv"
date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$records/$instance/created"
sync -f /var/lib/fleetrecover/services 2>/dev/null || { dirname /var/lib/fleetrecover/services; find -H /var/lib/fleetrecover/services -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
: >"$records/$instance/alone"
mkdir -p "$runtime_unit_dir"
assign_unit "$instance"
start_unit "${instance%%+*}"
undo: stop the service and remove its files

=== launch one that stays
run etcd: at most 120.0 s, 8388608 bytes, exit codes 0
shown: etcd …
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ -z "$(instance_named etcd)" ] || exit 68
instance=etcd.service+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')
mkdir -p "$records/$instance"
date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$records/$instance/created"
sync -f /var/lib/fleetrecover/services 2>/dev/null || { dirname /var/lib/fleetrecover/services; find -H /var/lib/fleetrecover/services -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! is_loaded etcd.service; then
  mkdir -p "$records"/etcd.service; echo "$instance" >"$records"/etcd.service/made
  (umask 022; printf %s '[Service]
' >"$unit_dir"/etcd.service)
fi
assign_unit "$instance"
start_unit "${instance%%+*}"
undo: stop the service and remove its files

=== listing
services: at most 40.0 s, 8388608 bytes, exit codes 0
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
… service-etcdctl.sh
FR_PROPERTIES=Id,LoadState,ActiveState,SubState,UnitFileState,Type,MainPID,ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory,ExecMainStatus,Result,ExecMainStartTimestamp,ExecMainExitTimestamp,StateChangeTimestamp
… service-describe.sh
distributions() {
for distribution in k3s rke2; do
  if [ -d "/var/lib/rancher/$distribution/server/db/etcd" ]; then echo "$distribution"; fi
done
}
wanted=etcd
… service-listing.sh

=== logs
service-logs: at most 20.0 s, 8388608 bytes, exit codes 0
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

instance=$(instance_named etcd)
[ -n "$instance" ] || exit 0
unit=${instance%%+*}
FR_LINES=5 FR_NEXT_LOG='--- next log ---'
… journal.sh

[ "$instance" = "$unit" ] && is_distribution "$unit" && [ "$distribution" = rke2 ] || exit 0
echo "$FR_NEXT_LOG"
manifests=/etc/kubernetes/manifests
… pod-member.sh
FR_LINES=5 FR_REMOVED='the kubelet has removed an earlier container with its log'
… pod-log.sh
log_from_files

=== neighbours
neighbours: at most 40.0 s, 8388608 bytes, exit codes 0
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

for service in kube-apiserver x; do
  unit=$service.service
  is_loaded "$unit" || continue
  case $(unit_property "$unit" ActiveState) in
    active|reloading) state=running ;; activating) state=restarting ;; *) state=exited ;;
  esac
  started=$(unit_property "$unit" ExecMainStartTimestampMonotonic)
  printf '%s %s %s %s %s 0\n' "$service" "$unit" "$state" "$(restart_policy "$unit")" "${started:-0}"
done
true

=== quiet
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
FR_ONLY_ETCD=''
… data-users-processes.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }

=== record
record-containers: at most 90.0 s, 8388608 bytes, exit codes 0
shown: write down what etcd.service, etcd.service+1f was to /d.keep/r1/containers.json
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ ! -s /d.keep/r1/containers.json ] || exit 0
data_dir=/d
… service-etcdctl.sh
FR_PROPERTIES=Id,LoadState,ActiveState,SubState,UnitFileState,Type,MainPID,ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory,ExecMainStatus,Result,ExecMainStartTimestamp,ExecMainExitTimestamp,StateChangeTimestamp
… service-describe.sh
… service-record.sh
print_instances etcd.service etcd.service+1f >/d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : >/d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== remove
remove-container: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop etcd-q; remove what run r1 has written for it
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=$(instance_named etcd-q)
[ -n "$instance" ] || exit 0
[ "$(cat "$records/$instance/run" 2>/dev/null)" = r1 ] || exit 68
remove_instance "$instance"
undo: the run created this service and can create it again

=== remove_kept
remove-kept-container: at most 90.0 s, 8388608 bytes, exit codes 0
shown: forget etcd.kept: etcd.service+1f stays held
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=etcd.service+1f
[ -e "$records/$instance/name" ] && [ "$(cat "$records/$instance/name")" = etcd.kept ] || exit 0
! is_running "$instance" || exit 71
case $instance in
  *+*) remove_instance "$instance" ;;
  *) : >"$records/$instance/gone"; rm -f "$records/$instance/name" ;;
esac
undo: -

=== remove_trials
trial-remove: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
for record in "$records"/*+*; do
  case $(cat "$record/run" 2>/dev/null) in trial-*) remove_instance "${record##*/}" ;; esac
done
rm -rf -- /d.keep/trial-*
undo: only temporary copies are removed

=== rename
give-name-back: at most 90.0 s, 8388608 bytes, exit codes 0
shown: note that etcd.service is etcd again, was etcd.kept
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
rename_instance etcd.service etcd
undo: it is etcd.kept again

=== start_neighbours
start-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
systemctl start -- kube-apiserver.service
systemctl start -- x.service
start_dependents kube-apiserver.service
start_dependents x.service
undo: they are stopped again

=== start_own
start: at most 90.0 s, 8388608 bytes, exit codes 0
shown: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload; systemctl start etcd.service
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=etcd.service+1f
rename_instance "$instance" etcd
if [ "$(current_instance "${instance%%+*}")" != "$instance" ]; then assign_unit "$instance"; fi
is_running "$instance" || start_unit "${instance%%+*}"
undo: stop and fence the service again

=== start_own held
put-container-back: at most 90.0 s, 8388608 bytes, exit codes 0
shown: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
instance=etcd.service+1f
rename_instance "$instance" etcd
if [ "$(current_instance "${instance%%+*}")" != "$instance" ]; then assign_unit "$instance"; fi
if [ "$(restart_policy "$instance")" != no ]; then block_unit "${instance%%+*}"; reload_systemd; fi
undo: stop and fence the service again

=== state
service-state: at most 30.0 s, 8388608 bytes, exit codes 0
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

instance=$(instance_named etcd)
[ -n "$instance" ] || exit 0
printf '%s\n%s\n%s\n' "$instance" "$(instance_status "$instance")" "$(cat "$records/$instance/run" 2>/dev/null)"
if is_distribution "$instance" && ! has_etcd_listener; then echo no-listener; fi

=== stop_neighbours
stop-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop kube-apiserver x, those that run
set -eu
umask 077
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
flush_dependents() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_UNIT_DIR=/etc/systemd/system FR_DEPENDENTS=fleetrecover-stopped FR_READY=20
… unit-dependents.sh
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
touch /d.keep/r1/stopped
for service in kube-apiserver x; do
  case $(unit_property "$service.service" ActiveState) in active|reloading|activating) ;; *) continue ;; esac
  grep -qxF "$service" /d.keep/r1/stopped || { echo "$service" >>/d.keep/r1/stopped; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; }
  record_dependents "$service.service"
  systemctl stop -- "$service.service"
done
undo: systemctl start kube-apiserver x

=== version
systemd-version: at most 20.0 s, 8388608 bytes, exit codes 0
records=/var/lib/fleetrecover/services unit_dir=/etc/systemd/system runtime_unit_dir=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

command -v systemctl >/dev/null 2>&1 || { echo 'systemctl: not found' >&2; exit 1; }
version=$(systemctl show -p Version) || exit 1
printf '%s\n' "$version" | sed 's/^Version=//'

