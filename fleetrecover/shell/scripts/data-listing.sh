# Lists the data directory $p, a separate WAL directory $wal, and the runs beside them or in $spare.
r=$(readlink -f "$p" 2>/dev/null) || r=$p
[ -n "$r" ] || r=$p
echo "real=$r"
case $r in *"
"*) echo "its path holds a line feed" >&2; exit 1 ;; esac
me=$(id -u)
# report the common tools without starting a process for each
line() { case $1 in *[!A-Za-z0-9._/=-]*) printf '%s' "$1" | tr '\n\r' '??' ;; *) printf '%s' "$1" ;; esac; }
sizes() {
  key=$1; shift
  for f; do
    shift
    [ -f "$f" ] || continue
    case $f in
    *[!A-Za-z0-9._/-]*) line "$(stat -c "$key=%s %n" "$f" || true)"; echo ;;
    *) set -- "$@" "$f" ;;
    esac
  done
  [ $# = 0 ] || stat -c "$key=%s %n" "$@" || true
}
total() { t=$(du -sk "$2" 2>/dev/null); [ -z "$t" ] || echo "$1=${t%%[!0-9]*}"; }
apart() { [ "$(stat -c %d "$1")" != "$(stat -c %d "$2")" ]; }
if [ -L "$p" ]; then echo symlink=1; fi
# mountinfo spells blanks and backslashes in octal; a subvolume has a device number of its own, and is no mount
octal() {
  case $1 in
  *[\\\ \	]*) printf '%s' "$1" | sed -e 's/\\/\\134/g' -e 's/ /\\040/g' -e 's/	/\\011/g' ;;
  *) printf '%s' "$1" ;;
  esac
}
R=$(octal "$r")
export R
mounts=$(awk '$5 == ENVIRON["R"] { print "mount=1" }
index($5, ENVIRON["R"] "/member/") == 1 || $5 == ENVIRON["R"] "/member" {
  print "inner=" substr($5, length(ENVIRON["R"]) + 2) " is a mount point" }' /proc/self/mountinfo)
[ -z "$mounts" ] || printf '%s\n' "$mounts"
case "
$mounts
" in *"
mount=1
"*) ;; *) if [ -d "$r" ] && apart "$r" "${r%/*}/"; then echo mount=1; fi ;; esac
near=$r
while [ ! -d "$near" ]; do near=$(dirname "$near"); done
login_facts
# what may not be read is not what is not there
may() { if [ -d "$1" ]; then [ -r "$1" ] && [ -x "$1" ]; else [ ! -e "$1" ] || [ -r "$1" ]; fi || echo "forbidden=$1"; }
if [ "$near" = "$r" ]; then may "$r"; elif [ ! -x "$near" ]; then echo "forbidden=$near"; fi
for o in member member/wal member/snap member/snap/db; do may "$r/$o"; done
for o in "$r/member/wal"/*.wal; do may "$o"; done
w=$wal
open() { [ ! -e "$1/finished" ] && [ ! -e "$1/undone" ]; }
ours() { [ -d "$1" ] && [ ! -L "$1" ] && [ "$(stat -c %u "$1")" = "$me" ]; }
# the location of a part's WAL, only if a run created it
aside() {
  to=$(readlink "$1" 2>/dev/null) || return 1
  run=${1%/wal-of-*}; run=${run##*/}
  case $to in /*.fleetrecover/"$run/${1##*/wal-of-}") ours "${to%/*/*}" ;; *) return 1 ;; esac
}
if [ -z "$w" ]; then
  # a run that is open has moved one, and its container is no more, or says nothing of it now
  for root in "$r.fleetrecover" "$r/.fleetrecover"; do
    ours "$root" || continue
    for l in "$root"/*/wal-of-*; do
      if [ -L "$l" ] && open "${l%/*}" && aside "$l"; then w=${to%.fleetrecover/*}; fi
    done
  done
else
  w=$(readlink -f "$w" 2>/dev/null) || w=$wal
fi
if [ -n "$w" ]; then
  case $w in *"
"*) echo "its path holds a line feed" >&2; exit 1 ;; esac
  echo "wal=$w"
  up=$w
  while [ ! -d "$up" ]; do up=$(dirname "$up"); done
  if [ "$up" = "$w" ]; then may "$w"; elif [ ! -x "$up" ]; then echo "forbidden=$up"; fi
  for o in "$w"/*.wal; do may "$o"; done
  above=${w%/*}; while [ ! -d "$above" ]; do above=$(dirname "$above"); done
  if [ ! -w "$above/" ] && [ ! -d "$w.fleetrecover" ]; then echo "walunwritable=$above"; fi
  if [ -L "$w.fleetrecover" ] || { [ -e "$w.fleetrecover" ] && ! ours "$w.fleetrecover"; }; then
    echo "walforeign=$w.fleetrecover"
  fi
  echo "walfree=$(free_kib "$above")"
  apart "$above" "$near" || echo walshared=1
  W=$(octal "$w")
  export W
  if awk '$5 == ENVIRON["W"] { found = 1 } END { exit !found }' /proc/self/mountinfo ||
    { [ -d "$w" ] && apart "$w" "$above"; }; then
    echo walmount=1
  fi
fi
is_enabled() {
  for wanted in /etc/systemd/system/*/"$1" /etc/systemd/system/*/"${1%.mount}.automount"; do
    [ ! -L "$wanted" ] || return 0
  done
  return 1
}
# Prints nothing for a device that it cannot look for.
is_attached() {
  case $1 in
  *[!A-Za-z0-9._/=:-]*) return 0 ;;
  UUID=*) [ -d /dev/disk/by-uuid ] || return 0; set -- "/dev/disk/by-uuid/${1#UUID=}" ;;
  /dev/*) ;;
  *) return 0 ;;
  esac
  if [ -e "$1" ]; then echo 1; else echo 0; fi
}
# What is on a disk that is not there is unknown. Only a mount point that shares a name with the path is resolved.
# An automount that has not mounted shows only as autofs.
absent_disk() {
  link=$1
  while [ ! -e "$link" ] && [ ! -L "$link" ]; do link=${link%/*}; link=${link:-/}; done
  target=
  [ -e "$link" ] || target=$(readlink "$link")
  case $target in '' | /*) ;; *) target=${link%/*}/$target ;; esac
  for source in /etc/fstab /etc/systemd/system/*.mount /run/systemd/system/*.mount; do
    [ -f "$source" ] && [ -r "$source" ] || continue
    PATHS="$1/$2/$target/" awk '
      FILENAME !~ /mount$/ { device = $1; point = $1 ~ /^#/ ? "" : $2; gsub(/\\040/, " ", point) }
      { boot = ("," $4 ",") !~ /,noauto,/ || $4 ~ /x-systemd\.(automount|wanted-by|required-by)/ }
      FILENAME ~ /mount$/ { device = "-"; point = $0; if (!sub(/^Where *= */, "", point)) next }
      { sub(/\/+$/, "", point); name = point; sub(/.*\//, "", name) }
      point ~ /^\// && index(ENVIRON["PATHS"], "/" name "/") { print boot, device, point }' "$source" | while read -r boot device point; do
      resolve "$point" || true
      case "//$1/ //$2/ //$target/" in *"//$point/"* | *"//$resolved/"*) ;; *) continue ;; esac
      M=$(octal "$resolved") awk '$5 == ENVIRON["M"] && !/ - autofs / { found = 1 } END { exit !found }' /proc/self/mountinfo &&
        continue
      case $source in *.mount) is_enabled "${source##*/}" || boot=0 ;; esac
      written=$(stat -c %Y "$2/member/snap/db" "$2/member/wal"/*.wal "$2"/*.wal 2>/dev/null | sort -n | tail -n 1)
      printf 'unmounted=%s\nunmounted-by=%s\nat-boot=%s\nwritten=%s\n' "$point" "$source" "$boot" "$written"
      echo "attached=$(is_attached "$device")"
    done
  done
  [ -z "$target" ] || printf 'dangling=%s\ndangling-to=%s\n' "$(line "$link")" "$(line "$target")"
}
# A disk that is mounted after etcd has started hides the files that etcd has open. Prints the mount point above the data,
# unless that is /, and where each database is that an etcd has open, with the peer URLs that tell whose etcd it is.
open_databases() {
  apart "$near" / || return 0
  point=$near
  while ! apart "$point" "${point%/*}/"; do point=${point%/*}; done
  printf 'mounted-at=%s\n' "$(line "$point")"
  device=$(stat -L -c %d "$r/member/snap/db" 2>/dev/null) || device=$(stat -c %d "$near")
  for pid in $(grep -lsx etcd /proc/[0-9]*/comm | tr -dc '0-9\n'); do # pgrep takes five times as long
    # a workload's etcd, whose pod has a UID with dashes, may have its database on a volume that hangs
    if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$pid/cgroup"; then continue; fi
    urls=$(cat "/proc/$pid/cmdline" "/proc/$pid/environ" 2>/dev/null | tr '\000' '\n' |
      sed -n -e '/^--*initial-advertise-peer-urls$/{n;p;}' -e 's/^--*initial-advertise-peer-urls=//p' \
        -e 's/^ETCD_INITIAL_ADVERTISE_PEER_URLS=//p' | head -n 1)
    # shellcheck disable=SC2012  # one process for thousands of sockets
    ls -l "/proc/$pid/fd" 2>/dev/null | sed -n 's|.* \([0-9][0-9]*\) -> .*/member/snap/db|\1|p' | while read -r fd deleted; do
      its=$(stat -L -c %d "/proc/$pid/fd/$fd" 2>/dev/null) || continue
      if [ "$its" = "$device" ] || [ -n "$deleted" ]; then place=here; else place=elsewhere; fi
      printf 'open-db=%s %s\n' "$place" "$urls"
    done
  done
}
find_remote_mounts "$r" "$w"
open_databases
absent_disk "$p" "$r"
[ -z "$wal" ] || absent_disk "$wal" "$w"
[ -d "$r/member" ] || may /etc/fstab
[ -w "$near" ] || echo "unwritable=$near"
if [ ! -d "$r.fleetrecover" ] && [ "$near" = "$r" ] && [ ! -w "${r%/*}/" ]; then echo "unwritable=${r%/*}/"; fi
free=$(free_kib "$near")
[ -n "$free" ] || [ ! -x "$near" ] || { echo "stat does not give the free space of $near" >&2; exit 1; }
echo "free=$free"
printf 'fs=%s\n' "$(stat -f -c %T "$near" 2>/dev/null)"
for o in member member/wal member/snap; do
  if [ -L "$r/$o" ]; then echo "inner=$o is a symbolic link"; fi
done
if [ -d "$r" ]; then
  echo exists=1
  stat -c 'owner=%u:%g
mode=%a' "$r"; stat -c 'label=%C' "$r" 2>/dev/null || true
  for o in "$r"/* "$r"/.[!.]*; do
    if resolve "$o" && [ ! -e "$o" ]; then continue; fi
    if [ -n "$w" ] && { [ "$o" = "$w" ] || [ "$o" = "$w.fleetrecover" ]; }; then continue; fi
    case "${o##*/}" in member) ;; .fleetrecover) ;; *) printf 'other=%s\n' "$(line "${o##*/}")" ;; esac
  done
fi
list() { sizes "$2" "$1"/wal/*.wal "$1"/snap/*.snap "$1"/snap/db "$1"/snap/*.snap.db; }
if [ -d "$r/member" ]; then
  echo member=1
  total size "$r/member"
  list "$r/member" file
fi
wals() { sizes "$2" "$1"/*.wal; }
if [ -n "$w" ]; then
  total walsize "$w"
  wals "$w" walfile
fi
for root in "$r.fleetrecover" "$r/.fleetrecover" "$spare"; do
  [ -d "$root" ] || [ -L "$root" ] || continue
  # whoever owns the data directory could put one there for us to walk into
  if [ -L "$root" ] || [ "$(stat -c %u "$root")" != "$me" ]; then echo "foreign=$root"; continue; fi
  echo "root=$root"
  if [ -f "$root/hold/holder.json" ]; then
    printf 'hold=%s\n' "$(tr -d '\n' < "$root/hold/holder.json")"
    printf 'beat=%s\n' "$(cat "$root/hold/beat" 2>/dev/null)"
  elif [ -d "$root/hold" ]; then
    echo 'hold={}'
  fi
  for k in "$root"/*/; do
    k=${k%/}; [ -d "$k" ] && [ ! -L "$k" ] || continue
    case ${k##*/} in hold|*[!A-Za-z0-9._-]*|[!a-z]*) continue ;; esac
    printf 'keep=%s\n' "$k"
    if [ -f "$k/run.json" ]; then printf 'pin=%s\n' "$(tr -d '\n' < "$k/run.json")"; fi
    if [ -f "$k/proof.json" ]; then printf 'proof=%s\n' "$(tr -d '\n' < "$k/proof.json")"; fi
    if [ -f "$k/proof.json.undone" ]; then printf 'takenback=%s\n' "$(tr -d '\n' < "$k/proof.json.undone")"; fi
    if [ -s "$k/finished" ]; then printf 'noted=%s\n' "$(tr -d '\n' < "$k/finished")"; fi
    for part in original partial work booted reset bumped; do
      if [ -e "$k/$part/member" ] || [ -e "$k/$part/no-member" ]; then echo "part=$part"; fi
    done
    for l in "$k"/wal-of-*; do
      [ -L "$l" ] && aside "$l" || continue
      part=${l##*/wal-of-}
      if [ "$part" = original ]; then echo keptapart=1; wals "$to" keptwal; fi
      total keptwalsize "$to"
      # an interruption separated it from its data, which is still in place
      if open "$k" && [ -d "$to" ] && [ ! -e "$k/$part/member" ] && [ ! -e "$k/$part/no-member" ]; then
        echo part=parted
        wals "$to" astray
      fi
    done
    for part in containers.json stopped finished undoing undone server-files; do
      if [ -e "$k/$part" ]; then echo "part=$part"; fi
    done
    if [ -s "$k/undoing" ]; then
      read -r choice index <"$k/undoing" || true
      case $choice in raise|keep|hold) echo "part=undo-$choice" ;; esac
      case $index in "" | *[!0-9]*) ;; *) echo "held=$index" ;; esac
    fi
    # a run that did not see the disk does not know that it had no data
    if [ -e "$k/no-data" ] && [ "$root" != "$spare" ]; then echo part=no-data; fi
    if [ -f "$k/containers.json" ]; then printf 'before=%s\n' "$(tr -d '\n' < "$k/containers.json")"; fi
    for part in "$k"/discarded-*; do
      if [ -e "$part" ]; then printf 'discarded=%s\n' "$(line "${part##*/}")"; fi
    done
    for part in "$k"/withdrawn*; do
      if [ -e "$part/member" ]; then printf 'withdrawn=%s\n' "$(line "${part##*/}")"; fi
    done
    for part in original original-elsewhere; do
      if [ -L "$k/$part" ]; then
        away=$(readlink "$k/$part")
        printf 'elsewhere=%s\n' "$(line "$away")"
        total elsewheresize "${away%/*}"
        if [ "$part" = original ] && [ -d "$away/member" ]; then
          echo "elsewherefree=$(free_kib "$away")"
          total elsewhereoriginal "$away/member"
        fi
      fi
    done
    total keepsize "$k"
    if [ -d "$k/original/member" ]; then list "$k/original/member" kept; fi
  done
done
