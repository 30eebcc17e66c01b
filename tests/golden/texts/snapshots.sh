=== adopt_restored
adopt-restored: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
[ ! -e /d.keep/r1/adopted ] || exit 0
if [ -e /d/member ]; then [ ! -e /d.keep/r1/restored/member ] || exit 65; else
  [ -d /d ] || { mkdir -p /d; restorecon /d 2>/dev/null || true; }
  case $(stat -c %u /d.keep/r1/restored/member) in 0|"$(stat -L -c %u /d)") ;; *) owner=$(stat -L -c %u:%g /d.keep/r1/restored/member); [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; } ;; esac
  like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
  chcon -R --reference="$like" /d.keep/r1/restored/member 2>/dev/null || true
  mv /d.keep/r1/restored/member /d/member
fi
rmdir /d.keep/r1/restored 2>/dev/null || true
: > /d.keep/r1/adopted
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d/member away, then the original back

=== restore_state
restore-state: at most 20.0 s, 8388608 bytes, exit codes 0
[ ! -e /d.keep/r1/snapshot.db ] || echo part=snapshot.db
[ ! -e /d.keep/r1/adopted ] || echo part=adopted
[ ! -d /d.keep/r1/restored/member ] || echo part=restored
[ ! -d /d.keep/r1/trial/member ] || echo part=trial
[ ! -d /d.keep/r1/original/member ] || echo part=original
[ ! -e /d.keep/r1/original/no-member ] || echo part=original
[ ! -f /d.keep/r1/restore.json ] || { printf 'note='; tr -d '\n' < /d.keep/r1/restore.json; echo; }
[ ! -f /d.keep/r1/trial.json ] || { printf 'trial='; tr -d '\n' < /d.keep/r1/trial.json; echo; }
[ ! -f /d.keep/r1/stopped ] || sed 's/^/stopped=/' /d.keep/r1/stopped

=== adopt_restored wal apart
adopt-restored: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
[ ! -e /d.keep/r1/adopted ] || exit 0
if [ -e /d/member ]; then [ ! -e /d.keep/r1/restored/member ] || exit 65; else
  [ -d /d ] || { mkdir -p /d; restorecon /d 2>/dev/null || true; }
  case $(stat -c %u /d.keep/r1/restored/member) in 0|"$(stat -L -c %u /d)") ;; *) owner=$(stat -L -c %u:%g /d.keep/r1/restored/member); [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; } ;; esac
  like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
  chcon -R --reference="$like" /d.keep/r1/restored/member 2>/dev/null || true
  if [ -e /d.keep/r1/restored/member/wal ]; then
    if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
      diff -rq /d.keep/r1/restored/member/wal /fast/wal >&2 || exit 65
    else
      [ ! -L /fast/wal.fleetrecover ] || exit 72
      mkdir -p /fast/wal.fleetrecover/r1
      [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
      chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
      rm -rf -- /fast/wal.fleetrecover/r1/incoming
      need=$(( $(du -sk /d.keep/r1/restored/member/wal | cut -f1) + 1024 ))
      free=$(df -Pk /fast | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
      case $free in ""|*[!0-9]*) free=unknown ;; esac
      if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed, $free KiB free in" /fast >&2; exit 69; fi
      cp -a /d.keep/r1/restored/member/wal /fast/wal.fleetrecover/r1/incoming
      diff -rq /d.keep/r1/restored/member/wal /fast/wal.fleetrecover/r1/incoming >&2 || exit 70
      chcon -R --reference=/fast/wal.fleetrecover/r1/original /fast/wal.fleetrecover/r1/incoming 2>/dev/null || true
      sync -f /fast/wal.fleetrecover/r1/incoming 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/incoming; find -H /fast/wal.fleetrecover/r1/incoming -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
      rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
      mv /fast/wal.fleetrecover/r1/incoming /fast/wal
      sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    fi
    rm -rf -- /d.keep/r1/restored/wal-put; mv /d.keep/r1/restored/member/wal /d.keep/r1/restored/wal-put
    sync -f /d.keep/r1/restored 2>/dev/null || { dirname /d.keep/r1/restored; find -H /d.keep/r1/restored -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  [ -n "$(ls -A /fast/wal 2>/dev/null)" ] || exit 70
  rm -rf -- /d.keep/r1/restored/wal-put
  mv /d.keep/r1/restored/member /d/member
fi
rmdir /d.keep/r1/restored 2>/dev/null || true
: > /d.keep/r1/adopted
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d/member away, then the original back

=== restore_state wal apart
restore-state: at most 20.0 s, 8388608 bytes, exit codes 0
[ ! -e /d.keep/r1/snapshot.db ] || echo part=snapshot.db
[ ! -e /d.keep/r1/adopted ] || echo part=adopted
[ ! -d /d.keep/r1/restored/member ] || echo part=restored
[ ! -d /d.keep/r1/trial/member ] || echo part=trial
[ ! -d /d.keep/r1/original/member ] || echo part=original
[ ! -e /d.keep/r1/original/no-member ] || echo part=original
[ ! -f /d.keep/r1/restore.json ] || { printf 'note='; tr -d '\n' < /d.keep/r1/restore.json; echo; }
[ ! -f /d.keep/r1/trial.json ] || { printf 'trial='; tr -d '\n' < /d.keep/r1/trial.json; echo; }
[ ! -f /d.keep/r1/stopped ] || sed 's/^/stopped=/' /d.keep/r1/stopped

=== restore_into
restore-restored: at most 242.097152 s, 8388608 bytes, exit codes 0
set -eu
[ ! -d /d.keep/r1/restored/member ] || exit 0
rm -rf -- /d.keep/r1/restored.partial /d.keep/r1/restored
free=$(df -Pk /d.keep/r1 | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 72704 ]; then echo "72704 KiB needed, $free KiB free" >&2; exit 69; fi
[ -s /d.keep/r1/snapshot.db ]
docker run --rm --network=none --security-opt=label=disable -e ETCDCTL_API=3 --user 0:0 -v /d.keep/r1:/run-of-ours --entrypoint etcdctl etcd:v3 snapshot restore /run-of-ours/snapshot.db --data-dir=/run-of-ours/restored.partial --name=n1 --initial-cluster=n1=https://a:2380,n2=u --initial-cluster-token=t --initial-advertise-peer-urls=https://a:2380,https://b:2380 >/dev/null
[ -s /d.keep/r1/restored.partial/member/snap/db ]
owner=0:0
[ "$(stat -L -c %u:%g /d.keep/r1/restored.partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/restored.partial && [ "$(stat -L -c %u:%g /d.keep/r1/restored.partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/restored.partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/restored.partial/member /d.keep/r1/restored.partial/member/* /d.keep/r1/restored.partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/restored.partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/restored.partial/member /d.keep/r1/restored.partial/member/* /d.keep/r1/restored.partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/restored.partial/member >&2; exit 1; }
chmod 700 /d.keep/r1/restored.partial
sync -f /d.keep/r1/restored.partial 2>/dev/null || { dirname /d.keep/r1/restored.partial; find -H /d.keep/r1/restored.partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /d.keep/r1/restored.partial /d.keep/r1/restored
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm -rf /d.keep/r1/restored (made from the snapshot)

=== restore_into raised
restore-restored: at most 242.097152 s, 8388608 bytes, exit codes 0
set -eu
[ ! -d /d.keep/r1/restored/member ] || exit 0
rm -rf -- /d.keep/r1/restored.partial /d.keep/r1/restored
free=$(df -Pk /d.keep/r1 | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 72704 ]; then echo "72704 KiB needed, $free KiB free" >&2; exit 69; fi
[ -s /d.keep/r1/snapshot.db ]
docker run --rm --network=none --security-opt=label=disable -e ETCDCTL_API=3 --user 0:0 -v /d.keep/r1:/run-of-ours --entrypoint etcdutl etcd:v3 snapshot restore /run-of-ours/snapshot.db --data-dir=/run-of-ours/restored.partial --name=n1 --initial-cluster=n1=https://a:2380,n2=u --initial-cluster-token=t --initial-advertise-peer-urls=https://a:2380,https://b:2380 --bump-revision=1000000000 --mark-compacted >/dev/null
[ -s /d.keep/r1/restored.partial/member/snap/db ]
owner=0:0
[ "$(stat -L -c %u:%g /d.keep/r1/restored.partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/restored.partial && [ "$(stat -L -c %u:%g /d.keep/r1/restored.partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/restored.partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/restored.partial/member /d.keep/r1/restored.partial/member/* /d.keep/r1/restored.partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/restored.partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/restored.partial/member /d.keep/r1/restored.partial/member/* /d.keep/r1/restored.partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/restored.partial/member >&2; exit 1; }
chmod 700 /d.keep/r1/restored.partial
sync -f /d.keep/r1/restored.partial 2>/dev/null || { dirname /d.keep/r1/restored.partial; find -H /d.keep/r1/restored.partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /d.keep/r1/restored.partial /d.keep/r1/restored
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm -rf /d.keep/r1/restored (made from the snapshot)

=== boot_proof
boot-trial: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
docker run --detach --name=etcd-q --network=none --restart=no --security-opt=label=disable --user=0:0 --label=fleetrecover.run=r1 --label=fleetrecover.role=quarantine --env=A=1 -v /d.keep/r1/trial:/trial --entrypoint etcd etcd:v3 --name=trial --data-dir=/trial --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379 --listen-peer-urls=http://127.0.0.1:2380 --initial-advertise-peer-urls=http://127.0.0.1:2380 --initial-cluster=trial=http://127.0.0.1:2380 --heartbeat-interval=20 --election-timeout=200 >/dev/null
undo: the container is removed

=== digest
snapshot-digest: at most 61.048576 s, 8388608 bytes, exit codes 0
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
[ "$(stat -L -c %s /f)" = 1048576 ] || { echo "its size changed" >&2; exit 1; }
sha < /f
printf ''; echo

=== operating_system
operating-system: at most 20.0 s, 8388608 bytes, exit codes 0
sed -n 's/^PRETTY_NAME=//p' /etc/os-release 2>/dev/null || true

=== digest no checksum
snapshot-digest: at most 61.048576 s, 8388608 bytes, exit codes 0
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
[ "$(stat -L -c %s /f)" = 1048576 ] || { echo "its size changed" >&2; exit 1; }
sha < /f
printf ''; echo

=== fetch
snapshot-fetch: at most 121.048576 s, 2097152 bytes, exit codes 0
stat -L -c 'sending %s' /f >&2 2>/dev/null
cat /f

=== file_size
file-size: at most 20.0 s, 8388608 bytes, exit codes 0
stat -L -c %s /f 2>/dev/null || echo 0

=== schedule_script
#!/bin/sh
# Written by fleetrecover; changes are lost.
ctl() {
"$cli" exec -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_API=3 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem "$container" etcdctl "$@"
}
etcd_image() {
"$cli" inspect --type container -f "{{.Config.Image}}" "$container"
}
free_kib() {
df -Pk "$1" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }'
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
cli=docker container=etcd every=3600 keep=6 max_age=86400 dir=/opt/rke/etcd-snapshots home=/opt/rke/fleetrecover inside=/in/x onhost=/d/x prefix=fleetrecover-r_ sidecar=.members.json step=10000000 tick=60
… schedule.sh

=== schedule_script plain
#!/bin/sh
# Written by fleetrecover; changes are lost.
ctl() {
"$cli" exec -e ETCDCTL_ENDPOINTS=http://127.0.0.1:2379 -e ETCDCTL_API=3 -e ETCDCTL_CACERT= -e ETCDCTL_CERT= -e ETCDCTL_KEY= "$container" etcdctl "$@"
}
etcd_image() {
"$cli" inspect --type container -f "{{.Config.Image}}" "$container"
}
free_kib() {
df -Pk "$1" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }'
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
cli=podman container=etcd-1 every=60 keep=1 max_age=0 dir=/opt/rke/etcd-snapshots home=/opt/rke/fleetrecover inside=/in/x onhost=/d/x prefix=fleetrecover-r_ sidecar=.members.json step=10000000 tick=60
… schedule.sh

=== install_schedule systemd
install-schedule: at most 60.0 s, 8388608 bytes, exit codes 0
shown: write /opt/rke/fleetrecover/snapshot.sh and have systemd run it
set -eu
mkdir -p /opt/rke/fleetrecover /opt/rke/etcd-snapshots
chmod 700 /opt/rke/fleetrecover
(umask 077; t=/opt/rke/fleetrecover/snapshot.sh.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '\145\143\150\157\012'; } >"$t" && chmod 0700 "$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /opt/rke/fleetrecover/snapshot.sh && trap - EXIT && { sync -d /opt/rke/fleetrecover 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</opt/rke/fleetrecover || [ ! -e /opt/rke/fleetrecover ] || sync; })
rm -f /opt/rke/fleetrecover/login
[ ! -f /opt/rke/fleetrecover/state ] || sed -i '/^most=/d;/^unbumped=/d' /opt/rke/fleetrecover/state
if [ -e /etc/systemd/system/fleetrecover-snapshot.timer ]; then systemctl disable --now fleetrecover-snapshot.timer >/dev/null 2>&1 || true;
  rm -f /etc/systemd/system/fleetrecover-snapshot.timer /etc/systemd/system/fleetrecover-snapshot.service; systemctl daemon-reload || true; fi
rm -f /etc/cron.d/fleetrecover-snapshot
other=$(cat /opt/rke/fleetrecover/loop.pid 2>/dev/null) || other=""
if [ -n "$other" ] && [ "$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)" = "${other##*-}" ]; then kill "${other%%-*}"; fi
rm -f /opt/rke/fleetrecover/loop.pid
(umask 077; t=/etc/systemd/system/fleetrecover-snapshot.service.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«[Unit]
Description=Snapshot of etcd
[Service]
Type=oneshot
ExecStart=/bin/sh /opt/rke/fleetrecover/snapshot.sh due
»'; } >"$t" && chmod 0644 "$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /etc/systemd/system/fleetrecover-snapshot.service && trap - EXIT && { sync -d /etc/systemd/system 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</etc/systemd/system || [ ! -e /etc/systemd/system ] || sync; })
(umask 077; t=/etc/systemd/system/fleetrecover-snapshot.timer.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«[Unit]
Description=Snapshots of etcd
[Timer]
OnActiveSec=5s
OnUnitInactiveSec=60s
AccuracySec=1s
[Install]
WantedBy=timers.target
»'; } >"$t" && chmod 0644 "$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /etc/systemd/system/fleetrecover-snapshot.timer && trap - EXIT && { sync -d /etc/systemd/system 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</etc/systemd/system || [ ! -e /etc/systemd/system ] || sync; })
systemctl daemon-reload
systemctl enable --now fleetrecover-snapshot.timer >/dev/null
systemctl is-active fleetrecover-snapshot.timer >/dev/null
undo: snapshot unschedule

=== install_schedule cron
install-schedule: at most 60.0 s, 8388608 bytes, exit codes 0
shown: write /opt/rke/fleetrecover/snapshot.sh and have cron run it
set -eu
mkdir -p /opt/rke/fleetrecover /opt/rke/etcd-snapshots
chmod 700 /opt/rke/fleetrecover
(umask 077; t=/opt/rke/fleetrecover/snapshot.sh.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '\145\143\150\157\012'; } >"$t" && chmod 0700 "$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /opt/rke/fleetrecover/snapshot.sh && trap - EXIT && { sync -d /opt/rke/fleetrecover 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</opt/rke/fleetrecover || [ ! -e /opt/rke/fleetrecover ] || sync; })
rm -f /opt/rke/fleetrecover/login
[ ! -f /opt/rke/fleetrecover/state ] || sed -i '/^most=/d;/^unbumped=/d' /opt/rke/fleetrecover/state
if [ -e /etc/systemd/system/fleetrecover-snapshot.timer ]; then systemctl disable --now fleetrecover-snapshot.timer >/dev/null 2>&1 || true;
  rm -f /etc/systemd/system/fleetrecover-snapshot.timer /etc/systemd/system/fleetrecover-snapshot.service; systemctl daemon-reload || true; fi
rm -f /etc/cron.d/fleetrecover-snapshot
other=$(cat /opt/rke/fleetrecover/loop.pid 2>/dev/null) || other=""
if [ -n "$other" ] && [ "$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)" = "${other##*-}" ]; then kill "${other%%-*}"; fi
rm -f /opt/rke/fleetrecover/loop.pid
(umask 077; t=/etc/cron.d/fleetrecover-snapshot.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«# Written by fleetrecover
* * * * * root /bin/sh /opt/rke/fleetrecover/snapshot.sh due >/dev/null 2>&1
»'; } >"$t" && chmod 0644 "$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /etc/cron.d/fleetrecover-snapshot && trap - EXIT && { sync -d /etc/cron.d 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</etc/cron.d || [ ! -e /etc/cron.d ] || sync; })
undo: snapshot unschedule

=== last_written
last-written: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
for f in wal/*.wal snap/db; do [ -f "$f" ] && stat -c %Y "$f"; done | sort -n | tail -n 1

=== last_written wal apart
last-written: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
for f in /fast/wal/*.wal snap/db; do [ -f "$f" ] && stat -c %Y "$f"; done | sort -n | tail -n 1

=== listing
snapshot-listing: at most 40.0 s, 8388608 bytes, exit codes 0
login_facts() {
printf 'who=%s (uid %s)\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${FLEETRECOVER_NO_ENGINE:-}"
}
free_kib() {
df -Pk "$1" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }'
}
p=/opt/rke/etcd-snapshots FR_MOST=2000
… snapshot-listing.sh

=== neighbours
neighbours: at most 40.0 s, 8388608 bytes, exit codes 0
docker inspect --type container -f '{{.Name}} {{.Id}} {{.State.Status}} {{.HostConfig.RestartPolicy.Name}} {{.State.StartedAt}} {{.RestartCount}}' kube-apiserver 2>/dev/null || true
docker inspect --type container -f '{{.Name}} {{.Id}} {{.State.Status}} {{.HostConfig.RestartPolicy.Name}} {{.State.StartedAt}} {{.RestartCount}}' x 2>/dev/null || true

=== neighbours none
neighbours: at most 40.0 s, 8388608 bytes, exit codes 0
true

=== prune_files
prune: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
rm -f -- /a
rm -f -- '/b c'
undo: cannot be undone

=== prune_files none
prune: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
:
undo: cannot be undone

=== receive
snapshot-receive: at most 241.048576 s, 8388608 bytes, exit codes 0
shown: write /f, 1048576 bytes, sha256 abababababababababababababababababababababababababababababababab
set -eu
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
umask 077
mkdir -p /
if [ -e /f ]; then cat >/dev/null; [ "$(sha < /f)" = abababababababababababababababababababababababababababababababab ] && exit 0 || exit 63; fi
free=$(df -Pk / | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 2048 ]; then echo "2048 KiB needed, $free KiB free" >&2; exit 69; fi
part=/f.part; trap 'rm -f "$part"' EXIT
cat > /f.part
[ "$(stat -c %s /f.part)" = 1048576 ] || { echo "received $(stat -c %s /f.part) of 1048576 bytes" >&2; exit 70; }
sync -f /f.part 2>/dev/null || { dirname /f.part; find -H /f.part -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
[ "$(sha < /f.part)" = abababababababababababababababababababababababababababababababab ] || exit 70
mv /f.part /f
sync -f /f 2>/dev/null || { dirname /f; find -H /f -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm /f

=== remove_file
remove-file: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
rm -f -- /f /f.part
undo: only a file created by fleetrecover is removed

=== remove_part
remove-part: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
rm -rf -- /d.keep/r1/restored
rm -rf -- /d.keep/r1/trial
undo: restore it from the snapshot again

=== remove_schedule
remove-schedule: at most 60.0 s, 8388608 bytes, exit codes 0
shown: remove /opt/rke/fleetrecover/snapshot.sh and what runs it
set -eu
if [ -e /etc/systemd/system/fleetrecover-snapshot.timer ]; then systemctl disable --now fleetrecover-snapshot.timer >/dev/null 2>&1 || true;
  rm -f /etc/systemd/system/fleetrecover-snapshot.timer /etc/systemd/system/fleetrecover-snapshot.service; systemctl daemon-reload || true; fi
rm -f /etc/cron.d/fleetrecover-snapshot
other=$(cat /opt/rke/fleetrecover/loop.pid 2>/dev/null) || other=""
if [ -n "$other" ] && [ "$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)" = "${other##*-}" ]; then kill "${other%%-*}"; fi
rm -f /opt/rke/fleetrecover/loop.pid
rm -f /opt/rke/fleetrecover/snapshot.sh /opt/rke/fleetrecover/members.json /opt/rke/fleetrecover/login
undo: snapshot schedule

=== restore_tool
restore-tool: at most 60.0 s, 8388608 bytes, exit codes 0
docker run --rm --network=none --security-opt=label=disable -e ETCDCTL_API=3 --entrypoint etcd etcd:v3 --version 2>/dev/null | sed -n 's/^etcd Version: */version=/p' || true
if text=$(docker run --rm --network=none --security-opt=label=disable -e ETCDCTL_API=3 --entrypoint etcdutl etcd:v3 snapshot restore --help 2>&1) && case "$text" in *--data-dir*) true;; *) false;; esac; then
  echo tool=etcdutl; case "$text" in *--bump-revision*) echo bumps=1;; esac; exit 0
fi
if text=$(docker run --rm --network=none --security-opt=label=disable -e ETCDCTL_API=3 --entrypoint etcdctl etcd:v3 snapshot restore --help 2>&1) && case "$text" in *--data-dir*) true;; *) false;; esac; then
  echo tool=etcdctl; case "$text" in *--bump-revision*) echo bumps=1;; esac; exit 0
fi
echo "$text" >&2; exit 1

=== save_by_copy
snapshot-save: at most 180.01 s, 8388608 bytes, exit codes 0
set -eu
umask 077
mkdir -p /w
for d in /w ; do
free=$(df -Pk "$d" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 4105 ]; then echo "4105 KiB needed in $d, $free KiB free" >&2; exit 69; fi
done
:
timeout -k 5 60 docker exec -e ETCDCTL_API=3 -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem etcd etcdctl --dial-timeout=3s --command-timeout=60s snapshot save /in/x >/dev/null
docker cp etcd:/in/x /w/x.part
chmod 600 /w/x.part
sync -f /w/x.part 2>/dev/null || { dirname /w/x.part; find -H /w/x.part -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /w/x.part /w/x
undo: the file is removed

=== save_in_data_dir
snapshot-save: at most 180.01 s, 8388608 bytes, exit codes 0
set -eu
umask 077
mkdir -p /w
for d in /w /d; do
free=$(df -Pk "$d" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 4105 ]; then echo "4105 KiB needed in $d, $free KiB free" >&2; exit 69; fi
done
left=/d/x; trap 'rm -f "$left" "$left.part"' EXIT
timeout -k 5 60 docker exec -e ETCDCTL_API=3 -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem etcd etcdctl --dial-timeout=3s --command-timeout=60s snapshot save /in/x >/dev/null
mv /d/x /w/x.part
chmod 600 /w/x.part
sync -f /w/x.part 2>/dev/null || { dirname /w/x.part; find -H /w/x.part -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /w/x.part /w/x
undo: the file is removed

=== schedule_status
schedule-status: at most 20.0 s, 8388608 bytes, exit codes 0
date +clock=%s
s=/opt/rke/fleetrecover/snapshot.sh
[ -f "$s" ] && { echo installed=1; sed -n 's/^cli=.* every=\([0-9]*\);* keep=\([0-9]*\);* [a-z_]*=\([0-9]*\).*/every=\1\nkeep=\2\nfor=\3/p' "$s"; }
[ -e /etc/systemd/system/fleetrecover-snapshot.timer ] && systemctl is-active fleetrecover-snapshot.timer >/dev/null 2>&1 && echo means=systemd
[ -e /etc/cron.d/fleetrecover-snapshot ] && echo means=cron
other=$(cat /opt/rke/fleetrecover/loop.pid 2>/dev/null)
[ -n "$other" ] && [ "$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)" = "${other##*-}" ] && echo means=loop
cat /opt/rke/fleetrecover/state 2>/dev/null; true

=== scheduler
scheduler: at most 20.0 s, 8388608 bytes, exit codes 0
if [ -d /run/systemd/system ] && command -v systemctl >/dev/null 2>&1; then
  case "$(systemctl is-system-running 2>/dev/null)" in
    running|degraded|starting|initializing|maintenance) echo systemd; exit 0;;
  esac
fi
if [ -d /etc/cron.d ]; then
  for p in /proc/[0-9]*/comm; do
    read -r c < "$p" 2>/dev/null || continue
    case "$c" in cron|crond) echo cron; exit 0;; esac
  done
fi
echo loop

=== start_neighbours
start-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
docker start kube-apiserver >/dev/null
docker start x >/dev/null
undo: they are stopped again

=== start_neighbours none
start-neighbours: at most 30.0 s, 8388608 bytes, exit codes 0
set -eu
:
undo: they are stopped again

=== stop_neighbours
stop-neighbours: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
touch /d.keep/r1/stopped
if [ "$(docker inspect --type container -f '{{.State.Running}}' kube-apiserver 2>/dev/null || echo gone)" = true ]; then
  grep -qxF kube-apiserver /d.keep/r1/stopped || { echo kube-apiserver >> /d.keep/r1/stopped; sync -f /d.keep/r1/stopped 2>/dev/null || { dirname /d.keep/r1/stopped; find -H /d.keep/r1/stopped -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; }
  docker stop -t 15 kube-apiserver >/dev/null
fi
if [ "$(docker inspect --type container -f '{{.State.Running}}' x 2>/dev/null || echo gone)" = true ]; then
  grep -qxF x /d.keep/r1/stopped || { echo x >> /d.keep/r1/stopped; sync -f /d.keep/r1/stopped 2>/dev/null || { dirname /d.keep/r1/stopped; find -H /d.keep/r1/stopped -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; }
  docker stop -t 15 x >/dev/null
fi
undo: docker start kube-apiserver x

=== systemd_units
/etc/systemd/system/fleetrecover-snapshot.service:
[Unit]
Description=Snapshot of etcd
[Service]
Type=oneshot
ExecStart=/bin/sh /opt/rke/fleetrecover/snapshot.sh due
/etc/systemd/system/fleetrecover-snapshot.timer:
[Unit]
Description=Snapshots of etcd
[Timer]
OnActiveSec=5s
OnUnitInactiveSec=60s
AccuracySec=1s
[Install]
WantedBy=timers.target

=== write_note
write-restore.json: at most 60.0 s, 8388608 bytes, exit codes 0
shown: write /d.keep/r1/restore.json
set -eu
(umask 077; t=/d.keep/r1/restore.json.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«{
 "token": "t"
}
»'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/r1/restore.json && trap - EXIT && { sync -d /d.keep/r1 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/r1 || [ ! -e /d.keep/r1 ] || sync; })
undo: a record

