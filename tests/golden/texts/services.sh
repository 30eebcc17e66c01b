=== autostart
restart-policy: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl enable etcd
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd); u=${i%%+*}
if [ "$i" != "$u" ]; then echo always >"$r/$i/policy"; fi
lend "$i"
if [ "$(said "$u" UnitFileState)" = disabled ]; then systemctl enable -- "$u" 2>/dev/null; fi
undo: -

=== autostart not
restart-policy: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl disable etcd
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd); u=${i%%+*}
if [ "$i" != "$u" ]; then echo no >"$r/$i/policy"; fi
lend "$i"
if [ "$(said "$u" UnitFileState)" = enabled ]; then systemctl disable -- "$u" 2>/dev/null; fi
undo: -

=== by_name start
start: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl start etcd
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd)
[ -n "$i" ] || { echo "there is no service etcd" >&2; exit 1; }
u=${i%%+*}
runs "$i" || { [ "$(now "$u")" = "$i" ] || lend "$i"; begin "$u"; }
undo: -

=== by_name stop
stop: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop etcd
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd)
[ -n "$i" ] || { echo "there is no service etcd" >&2; exit 1; }
u=${i%%+*}
if [ "$(now "$u")" = "$i" ] || runs "$i"; then halt "$u"; fi
undo: -

=== by_name restart
restart: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl restart etcd
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd)
[ -n "$i" ] || { echo "there is no service etcd" >&2; exit 1; }
u=${i%%+*}
halt "$u"
begin "$u"
undo: -

=== fence
fence: at most 90.0 s, 8388608 bytes, exit codes 0
shown: write /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf: AssertPathExists=…; systemctl daemon-reload; systemctl stop etcd.service
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=etcd.service+1f u=etcd.service
call "$i" etcd.kept
case $(now "$u") in "$i"|"") hold "$u"; take_back "$u"; reload; halt "$u" ;; esac
undo: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload; systemctl start etcd.service, where it ran

=== launch
run etcd-q: at most 120.0 s, 8388608 bytes, exit codes 0
shown: etcd …
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ -z "$(named etcd-q)" ] || exit 68
i=etcd-q.service+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')
mkdir -p "$r/$i"
printf %s 'etcd
@ID@' | sed "s|@ID@|$i|g" >"$r/$i/argv"
date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$r/$i/created"
sync -f /var/lib/fleetrecover/services 2>/dev/null || { dirname /var/lib/fleetrecover/services; find -H /var/lib/fleetrecover/services -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
: >"$r/$i/alone"
mkdir -p "$v"
lend "$i"
begin "${i%%+*}"
undo: stop the service and remove its files

=== launch one that stays
run etcd: at most 120.0 s, 8388608 bytes, exit codes 0
shown: etcd …
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ -z "$(named etcd)" ] || exit 68
i=etcd.service+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')
mkdir -p "$r/$i"
date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$r/$i/created"
sync -f /var/lib/fleetrecover/services 2>/dev/null || { dirname /var/lib/fleetrecover/services; find -H /var/lib/fleetrecover/services -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! there etcd.service; then
  mkdir -p "$r"/etcd.service; echo "$i" >"$r"/etcd.service/made
  (umask 022; printf %s '[Service]
' >"$s"/etcd.service)
fi
lend "$i"
begin "${i%%+*}"
undo: stop the service and remove its files

=== listing
services: at most 40.0 s, 8388608 bytes, exit codes 0
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
… service-etcdctl.sh
FR_PROPERTIES=Id,LoadState,ActiveState,SubState,UnitFileState,Type,MainPID,ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory,ExecMainStatus,Result,ExecMainStartTimestamp,ExecMainExitTimestamp,StateChangeTimestamp
… service-describe.sh
distributions() {
for o in k3s rke2; do if [ -d "/var/lib/rancher/$o/server/db/etcd" ]; then echo "$o"; fi; done
}
wanted=etcd
… service-listing.sh

=== logs
service-logs: at most 20.0 s, 8388608 bytes, exit codes 0
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

i=$(named etcd)
[ -n "$i" ] || exit 0
unit=${i%%+*}
FR_LINES=5 FR_NEXT_LOG='--- next log ---'
… journal.sh

[ "$i" = "$unit" ] && inner "$unit" && [ "$own" = rke2 ] || exit 0
echo "$FR_NEXT_LOG"
m=/etc/kubernetes/manifests
pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }
FR_LINES=5 FR_REMOVED='the kubelet has removed an earlier container with its log'
… pod-log.sh
log_from_files

=== neighbours
neighbours: at most 40.0 s, 8388608 bytes, exit codes 0
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

for n in kube-apiserver x; do
  u=$n.service
  there "$u" || continue
  case $(said "$u" ActiveState) in active|reloading) w=running ;; activating) w=restarting ;; *) w=exited ;; esac
  at=$(said "$u" ExecMainStartTimestampMonotonic)
  printf '%s %s %s %s %s 0\n' "$n" "$u" "$w" "$(policy "$u")" "${at:-0}"
done
true

=== quiet
data=$(readlink -f /d 2>/dev/null) || data=/d
like=$(printf '%s' "$data" | sed 's/[][*?\\]/\\&/g')
if find /proc/[0-9]*/fd -maxdepth 1 -lname "$like/*" 2>/dev/null | grep -q .; then
exit 71
fi
data=$(readlink -f /fast/wal 2>/dev/null) || data=/fast/wal
like=$(printf '%s' "$data" | sed 's/[][*?\\]/\\&/g')
if find /proc/[0-9]*/fd -maxdepth 1 -lname "$like/*" 2>/dev/null | grep -q .; then
exit 71
fi

=== record
record-containers: at most 90.0 s, 8388608 bytes, exit codes 0
shown: write down what etcd.service, etcd.service+1f was to /d.keep/r1/containers.json
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
[ ! -s /d.keep/r1/containers.json ] || exit 0
home=/d
… service-etcdctl.sh
FR_PROPERTIES=Id,LoadState,ActiveState,SubState,UnitFileState,Type,MainPID,ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory,ExecMainStatus,Result,ExecMainStartTimestamp,ExecMainExitTimestamp,StateChangeTimestamp
… service-describe.sh
about() { (set +e; if [ -f "$r/$1/definition" ]; then printf definition=; packed <"$r/$1/definition"; else describe "$1"; fi) | packed | tr -d '\n'; }
{ c=; printf '['; for i in etcd.service etcd.service+1f; do
  printf '%s{"Id":"%s","Name":"/%s","State":{"Status":"%s"},"HostConfig":{"RestartPolicy":{"Name":"%s"}},"Config":{"Hostname":"%s"},"Service":"%s"}' "$c" "$i" "$(name "$i")" "$(status "$i")" "$(policy "$i")" "$(uname -n)" "$(about "$i")"; c=,
done; echo ']'; } >/d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : >/d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== remove
remove-container: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop etcd-q; remove what run r1 has written for it
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=$(named etcd-q)
[ -n "$i" ] || exit 0
[ "$(cat "$r/$i/run" 2>/dev/null)" = r1 ] || exit 68
drop "$i"
undo: the run created this service and can create it again

=== remove_kept
remove-kept-container: at most 90.0 s, 8388608 bytes, exit codes 0
shown: forget etcd.kept: etcd.service+1f stays held
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=etcd.service+1f
[ -e "$r/$i/name" ] && [ "$(cat "$r/$i/name")" = etcd.kept ] || exit 0
! runs "$i" || exit 71
case $i in *+*) drop "$i" ;; *) : >"$r/$i/gone"; rm -f "$r/$i/name" ;; esac
undo: -

=== remove_trials
trial-remove: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
for d in "$r"/*+*; do
  case $(cat "$d/run" 2>/dev/null) in trial-*) drop "${d##*/}" ;; esac
done
rm -rf -- /d.keep/trial-*
undo: only temporary copies are removed

=== rename
give-name-back: at most 90.0 s, 8388608 bytes, exit codes 0
shown: note that etcd.service is etcd again, was etcd.kept
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
call etcd.service etcd
undo: it is etcd.kept again

=== start_neighbours
start-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
systemctl start -- kube-apiserver.service
systemctl start -- x.service
undo: they are stopped again

=== start_own
start: at most 90.0 s, 8388608 bytes, exit codes 0
shown: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload; systemctl start etcd.service
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=etcd.service+1f
call "$i" etcd
if [ "$(now "${i%%+*}")" != "$i" ]; then lend "$i"; fi
runs "$i" || begin "${i%%+*}"
undo: stop and fence the service again

=== start_own held
put-container-back: at most 90.0 s, 8388608 bytes, exit codes 0
shown: rm /etc/systemd/system/etcd.service.d/60-fleetrecover-held.conf; systemctl daemon-reload
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
i=etcd.service+1f
call "$i" etcd
if [ "$(now "${i%%+*}")" != "$i" ]; then lend "$i"; fi
if [ "$(policy "$i")" != no ]; then hold "${i%%+*}"; reload; fi
undo: stop and fence the service again

=== state
service-state: at most 30.0 s, 8388608 bytes, exit codes 0
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

i=$(named etcd)
[ -n "$i" ] || exit 0
printf '%s\n%s\n%s\n' "$i" "$(status "$i")" "$(cat "$r/$i/run" 2>/dev/null)"

=== stop_neighbours
stop-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
shown: systemctl stop kube-apiserver x, those that run
set -eu
umask 077
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh
flush() {
sync -f "$1" 2>/dev/null || { dirname "$1"; find -H "$1" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
}
FR_OPENED=opened FR_GRACE=30 FR_RUNS_ON=78 FR_DOES_NOT_START=80 FR_NAME_TAKEN=68
… service-changes.sh
touch /d.keep/r1/stopped
for n in kube-apiserver x; do
  case $(said "$n.service" ActiveState) in active|reloading|activating) ;; *) continue ;; esac
  grep -qxF "$n" /d.keep/r1/stopped || { echo "$n" >>/d.keep/r1/stopped; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; }
  systemctl stop -- "$n.service"
done
undo: systemctl start kube-apiserver x

=== version
systemd-version: at most 20.0 s, 8388608 bytes, exit codes 0
r=/var/lib/fleetrecover/services s=/etc/systemd/system v=/run/systemd/system FR_HELD=60-fleetrecover-held.conf FR_LENT=70-fleetrecover.conf FR_MARK=FLEETRECOVER_INSTANCE
… service-library.sh

command -v systemctl >/dev/null 2>&1 || { echo 'systemctl: not found' >&2; exit 1; }
v=$(systemctl show -p Version) || exit 1
printf '%s\n' "$v" | sed 's/^Version=//'

