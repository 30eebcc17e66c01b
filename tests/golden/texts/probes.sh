=== stamps
stamps: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
now=$(date +%s)
said=$(stat -c "%Y %i %s %y %z %n" wal/*.wal snap/* 2>/dev/null)
for when in $(printf "%s\n" "$said" | cut -d" " -f1); do [ "$when" -lt $((now - 2)) ] || exit 0; done
printf "%s" "$said"

=== stamps wal apart
stamps: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
now=$(date +%s)
said=$(stat -c "%Y %i %s %y %z %n" /fast/wal/*.wal snap/* 2>/dev/null)
for when in $(printf "%s\n" "$said" | cut -d" " -f1); do [ "$when" -lt $((now - 2)) ] || exit 0; done
printf "%s" "$said"

=== data_listing
data-listing: at most 40.0 s, 33554432 bytes, exit codes 0
p=/d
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
printf 'who=%s (uid %s)\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${FLEETRECOVER_NO_ENGINE:-}"

# what may not be read is not what is not there
may() { if [ -d "$1" ]; then [ -r "$1" ] && [ -x "$1" ]; else [ ! -e "$1" ] || [ -r "$1" ]; fi || echo "forbidden=$1"; }
if [ "$near" = "$r" ]; then may "$r"; elif [ ! -x "$near" ]; then echo "forbidden=$near"; fi
for o in member member/wal member/snap member/snap/db; do may "$r/$o"; done
for o in "$r/member/wal"/*.wal; do may "$o"; done
w=''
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
  w=$(readlink -f "$w" 2>/dev/null) || w=''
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
  echo "walfree=$(df -Pk "$above" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')"
  apart "$above" "$near" || echo walshared=1
  W=$(octal "$w")
  export W
  if awk '$5 == ENVIRON["W"] { found = 1 } END { exit !found }' /proc/self/mountinfo ||
    { [ -d "$w" ] && apart "$w" "$above"; }; then
    echo walmount=1
  fi
fi
[ -w "$near" ] || echo "unwritable=$near"
if [ ! -d "$r.fleetrecover" ] && [ "$near" = "$r" ] && [ ! -w "${r%/*}/" ]; then echo "unwritable=${r%/*}/"; fi
echo "free=$(df -Pk "$near" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')"
printf 'fs=%s\n' "$(stat -f -c %T "$near" 2>/dev/null)"
for o in member member/wal member/snap; do
  if [ -L "$r/$o" ]; then echo "inner=$o is a symbolic link"; fi
done
if [ -d "$r" ]; then
  echo exists=1
  stat -c 'owner=%u:%g
mode=%a' "$r"; stat -c 'label=%C' "$r" 2>/dev/null || true
  for o in "$r"/* "$r"/.[!.]*; do
    [ -e "$o" ] || continue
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
for root in "$r.fleetrecover" "$r/.fleetrecover"; do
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
    for part in containers.json no-data finished undoing undone; do
      if [ -e "$k/$part" ]; then echo "part=$part"; fi
    done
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
      fi
    done
    total keepsize "$k"
    if [ -d "$k/original/member" ]; then list "$k/original/member" kept; fi
  done
done

=== member_files
member-files: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member || exit 1
for f in wal/*.wal snap/*.snap snap/db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== files_of_member
for f in wal/*.wal snap/*.snap snap/db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== data_listing wal apart
data-listing: at most 40.0 s, 33554432 bytes, exit codes 0
p=/d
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
printf 'who=%s (uid %s)\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${FLEETRECOVER_NO_ENGINE:-}"

# what may not be read is not what is not there
may() { if [ -d "$1" ]; then [ -r "$1" ] && [ -x "$1" ]; else [ ! -e "$1" ] || [ -r "$1" ]; fi || echo "forbidden=$1"; }
if [ "$near" = "$r" ]; then may "$r"; elif [ ! -x "$near" ]; then echo "forbidden=$near"; fi
for o in member member/wal member/snap member/snap/db; do may "$r/$o"; done
for o in "$r/member/wal"/*.wal; do may "$o"; done
w=/fast/wal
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
  w=$(readlink -f "$w" 2>/dev/null) || w=/fast/wal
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
  echo "walfree=$(df -Pk "$above" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')"
  apart "$above" "$near" || echo walshared=1
  W=$(octal "$w")
  export W
  if awk '$5 == ENVIRON["W"] { found = 1 } END { exit !found }' /proc/self/mountinfo ||
    { [ -d "$w" ] && apart "$w" "$above"; }; then
    echo walmount=1
  fi
fi
[ -w "$near" ] || echo "unwritable=$near"
if [ ! -d "$r.fleetrecover" ] && [ "$near" = "$r" ] && [ ! -w "${r%/*}/" ]; then echo "unwritable=${r%/*}/"; fi
echo "free=$(df -Pk "$near" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')"
printf 'fs=%s\n' "$(stat -f -c %T "$near" 2>/dev/null)"
for o in member member/wal member/snap; do
  if [ -L "$r/$o" ]; then echo "inner=$o is a symbolic link"; fi
done
if [ -d "$r" ]; then
  echo exists=1
  stat -c 'owner=%u:%g
mode=%a' "$r"; stat -c 'label=%C' "$r" 2>/dev/null || true
  for o in "$r"/* "$r"/.[!.]*; do
    [ -e "$o" ] || continue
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
for root in "$r.fleetrecover" "$r/.fleetrecover"; do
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
    for part in containers.json no-data finished undoing undone; do
      if [ -e "$k/$part" ]; then echo "part=$part"; fi
    done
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
      fi
    done
    total keepsize "$k"
    if [ -d "$k/original/member" ]; then list "$k/original/member" kept; fi
  done
done

=== member_files wal apart
member-files: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member || exit 1
for f in /fast/wal/*.wal snap/*.snap snap/db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== files_of_member wal apart
for f in /fast/wal/*.wal snap/*.snap snap/db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== file_bytes
file: at most 20.0 s, 8388608 bytes, exit codes 0
head -c 1048576 'it'"'"'s $HOME; a b'

=== file_bytes bounded
file: at most 20.0 s, 8388608 bytes, exit codes 0
head -c 100 /f

=== machine
machine: at most 20.0 s, 8388608 bytes, exit codes 0
say() { x=; [ ! -r "$2" ] || read -r x < "$2" || :; printf '%s\n' "$1=$x"; }
say hostname /proc/sys/kernel/hostname
say machine /etc/machine-id
say boot /proc/sys/kernel/random/boot_id
echo clock=$(date +%s.%N)
echo uid=$(id -u)
echo through=$FLEETRECOVER_THROUGH
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
if [ -n "$(host_process kube-apiserver)" ] || [ -f /etc/kubernetes/manifests/kube-apiserver.yaml ]; then echo api-server=yes; fi

=== api_server
api-server: at most 70.0 s, 65536 bytes, exit codes 0
shown: curl https://API_SERVER/readyz, and the versions in its cached lists, with the controller manager's credentials
(
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}

flag() { tr '\0' '\n' <"$1/cmdline" | sed -n -e "s/^--$2=//p" -e "/^--$2\$/{n;p;}" | tail -n 1; }
skip() { echo "unknown=$1"; exit 0; }
[ ! -f /etc/kubernetes/manifests/kube-apiserver.yaml ] || echo installer=kubeadm
[ ! -f /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml ] || echo installer=rke
server=$(host_process kube-apiserver)
if [ -z "$server" ]; then
  sed -n 's/^[^#]*--etcd-servers=\([^"'"'"' ]*\).*/etcd-servers=\1/p' /etc/kubernetes/manifests/kube-apiserver.yaml 2>/dev/null
  echo running=no
  exit 0
fi
echo "etcd-servers=$(flag "$server" etcd-servers)"
command -v curl >/dev/null || skip 'curl is not installed'
root= config=
manager=$(host_process kube-controller)
[ -z "$manager" ] || { root=$manager/root; config=$root$(flag "$manager" kubeconfig); }
for other in /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml /etc/kubernetes/controller-manager.conf /etc/kubernetes/admin.conf; do [ -f "$config" ] && [ -r "$config" ] || { root= config=$other; }; done
[ -f "$config" ] && [ -r "$config" ] || skip 'no readable kubeconfig was found'
field() { tr -d "\"' \r" <"$config" | tr ',{}' '\n\n\n' | sed -n "s/^$1://p" | head -n 1; }
pem() {
  file=$(field "$1")
  case $file in '') field "$1-data" | base64 -d ;; /*) cat "$root$file" ;; *) cat "${config%/*}/$file" ;; esac && echo
}
umask 077
name=$(mktemp /dev/shm/fleetrecover.XXXXXX 2>/dev/null || mktemp) || skip 'no temporary file could be created'
exec 5>"$name"; rm -f "$name"
name=$(mktemp /dev/shm/fleetrecover.XXXXXX 2>/dev/null || mktemp) || skip 'no temporary file could be created'
exec 6>"$name"; rm -f "$name"
pem certificate-authority >&5 && { pem client-certificate && pem client-key; } >&6 ||
  skip 'the certificates of the kubeconfig are not readable'
address=$(flag "$server" bind-address)
case $address in '' | 0.0.0.0 | ::) address=$(flag "$server" advertise-address) ;; esac
case $address in '' | 0.0.0.0 | ::) address=127.0.0.1 ;; *:*) address=[$address] ;; esac
port=$(flag "$server" secure-port)
token=$(field token)
get() {
  if [ -n "$token" ]; then printf 'header = "Authorization: Bearer %s"\n' "$token"; else echo 'cert = /dev/fd/6'; fi |
    curl -q --config - --silent --globoff --noproxy '*' --max-time 10 --cacert /dev/fd/5 "$@"
}
url=https://$address:${port:-6443}
for path in readyz healthz; do
  status=$(get --output /dev/null --write-out '%{http_code}' "$url/$path")
  code=$?
  [ "$status" = 404 ] || break
done
printf 'curl=%s\nstatus=%s\n' "$code" "$status"
[ "$code" = 0 ] || exit 0
for list in apis/coordination.k8s.io/v1/leases api/v1/configmaps apis/apps/v1/deployments; do
  get --fail --header 'Accept: application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1' \
    "$url/$list?resourceVersion=0&pretty=false" | tr ',{}' '\n\n\n' | awk -F '"' '
      $2 == "resourceVersion" && before ~ /^(uid|selfLink|metadata)$/ && $4 + 0 > most + 0 { most = $4 }
      { before = $2 }
      END { print "version=" most }'
done
)

=== missing_files
missing-files: at most 20.0 s, 8388608 bytes, exit codes 0
[ -e /a ] || printf '%s\n' /a
[ -e 'it'"'"'s $HOME; a b' ] || printf '%s\n' 'it'"'"'s $HOME; a b'
true

=== ranges
ranges: at most 60.0 s, 1050844 bytes, exit codes 0
[ -r /f ] || exit 1
tail -c +1 /f | head -c 1000 | gzip -1 -c | od -An -v -tx1 | tr -d ' \n'; echo
tail -c +4097 /f | head -c 5 | gzip -1 -c | od -An -v -tx1 | tr -d ' \n'; echo

=== restart_policy
on-failure:5
on-failure
always
no

=== restart_policy of nothing
no
no

=== wal_file
wal-file: at most 600.0 s, 269484032 bytes, exit codes 0
f=/f
size=$(stat -c %s "$f")
only_zeros() {
  cmp -s -n "$2" "$f" /dev/zero "$1" 0 2>/dev/null
  case $? in
    0) return 0 ;;
    1) return 1 ;;
  esac
  [ "$(tail -c +$(($1 + 1)) "$f" | head -c "$2" | tr -d '\000' | head -c 1 | wc -c)" -eq 0 ]
}
written=$(LC_ALL=C filefrag -s -v "$f" 2>/dev/null | awk '
  / blocks? of [0-9]+ bytes\)$/ { unit = $(NF - 1) }
  /^ *[0-9]+: *[0-9]+\.\. *[0-9]+:/ && !/unwritten/ { split($0, part, ":"); split(part[2], at, "[.][.]"); last = at[2] + 1 }
  / extents? found$/ && unit { printf "%.0f", last * unit }')
case $written in '' | *[!0-9]*) written=$size ;; esac
[ "$written" -le "$size" ] || written=$size
end=1048576
if [ "$written" -le $end ]; then
  end=$written
elif ! only_zeros $end $((written - end)); then
  block=65536
  lo=0
  hi=$(( (written + block - 1) / block ))
  while [ $((hi - lo)) -gt 0 ]; do
    mid=$(( (lo + hi) / 2 ))
    from=$((mid * block))
    much=$((written - from))
    [ $much -le $block ] || much=$block
    if only_zeros $from $much; then hi=$mid; else lo=$((mid + 1)); fi
  done
  end=$((lo * block))
  [ "$end" -le "$written" ] || end=$written
  [ $end -eq "$written" ] || only_zeros $end $((written - end)) || end=$written
fi
end=$((end + 65536))
[ "$end" -le "$size" ] || end=$size
packs() {
  [ "$end" -gt 65536 ] && command -v gzip >/dev/null || return 1
  [ "$end" -le 1048576 ] || [ "$(head -c 262144 "$f" | gzip -1 -c | wc -c)" -lt 131072 ]
}
if packs; then
  head -c "$end" "$f" | gzip -1 -c && echo "$size $end gzip" >&2
else
  head -c "$end" "$f" && echo "$size $end raw" >&2
fi

=== work_dir
work-dir: at most 20.0 s, 8388608 bytes, exit codes 0
p=/w
[ -d "$p" ] || { echo "problem=there is no such directory"; exit 0; }
r=$(readlink -f "$p")
case $r in *"
"*) exit 1 ;; esac
echo "real=$r"
echo "free=$(df -Pk "$r" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }')"
[ "$(stat -c %u "$r")" = "$(id -u)" ] || { echo "problem=it belongs to somebody else"; exit 0; }
case $(stat -c %A "$r") in ????????w?) echo "problem=everybody may write there" ;; esac

