=== copy_for_trial
trial-copy: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: cp -a /d/member /d.keep/r1/partial/member; diff -rq /d/member /d.keep/r1/partial/member
set -eu
umask 077
mkdir -p /d.keep/r1
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free" >&2; rmdir /d.keep/r1; exit 69; fi
for attempt in 1 2 3; do
  rm -rf -- /d.keep/r1/partial; mkdir /d.keep/r1/partial
  cp -a --reflink=auto /d/member /d.keep/r1/partial/member 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member; cp -a /d/member /d.keep/r1/partial/member; }
  if diff -rq /d/member /d.keep/r1/partial/member >&2 && (
true
); then same=1; break; else same=0; sleep 1; fi
done
[ "$same" = 1 ] || exit 70
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
undo: rm -rf /d.keep/r1, ends with the connection

=== copy_for_trial wal apart
trial-copy: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: cp -a /d/member /d.keep/r1/partial/member; diff -rq /d/member /d.keep/r1/partial/member
set -eu
umask 077
mkdir -p /d.keep/r1
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free" >&2; rmdir /d.keep/r1; exit 69; fi
for attempt in 1 2 3; do
  rm -rf -- /d.keep/r1/partial; mkdir /d.keep/r1/partial
  cp -a --reflink=auto /d/member /d.keep/r1/partial/member 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member; cp -a /d/member /d.keep/r1/partial/member; }
  if diff -rq /d/member /d.keep/r1/partial/member >&2 && (
rm -rf -- /d.keep/r1/partial/member/wal
if [ -d /fast/wal ]; then
  cp -a --reflink=auto /fast/wal /d.keep/r1/partial/member/wal 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/wal; cp -a /fast/wal /d.keep/r1/partial/member/wal; }
  diff -rq /fast/wal /d.keep/r1/partial/member/wal >&2 || exit 70
fi
); then same=1; break; else same=0; sleep 1; fi
done
[ "$same" = 1 ] || exit 70
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
undo: rm -rf /d.keep/r1, ends with the connection

=== remove_trials
trial-remove: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
for c in $(docker ps -aq --no-trunc --filter label=fleetrecover.role=quarantine); do
  case "$(docker inspect -f '{{range .Mounts}} {{.Source}}{{end}}' "$c")" in
    *' /d.keep/trial-'*) docker rm -f "$c" >/dev/null ;;
  esac
done
rm -rf -- /d.keep/trial-*
undo: only temporary copies are removed

=== create_trial_dir
trial-create: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ ! -L /d.keep ] || exit 72
mkdir -p /d.keep
[ "$(stat -c %u /d.keep)" = "$(id -u)" ] || exit 72
mkdir -p /d.keep/trial-check-1/own
(umask 077; t=/d.keep/trial-check-1/own/token.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '\164\157\153\145\156'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/trial-check-1/own/token && trap - EXIT && { sync -d /d.keep/trial-check-1/own 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/trial-check-1/own || [ ! -e /d.keep/trial-check-1/own ] || sync; })
undo: -

=== remove_trial_dir
trial-remove-dir: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/trial-check-1
rmdir /d.keep 2>/dev/null || true
undo: -

=== read_trial_heartbeat
trial-heartbeat: at most 20.0 s, 8388608 bytes, exit codes 0
[ ! -e /d.keep/trial-check-1/own/beat ] || stat -c %Y /d.keep/trial-check-1/own/beat

=== read_disk_bytes
disk-bytes: at most 20.0 s, 8388608 bytes, exit codes 0
stat -f -c '%a %b %S' /d

