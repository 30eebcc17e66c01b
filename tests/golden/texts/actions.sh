=== adopt
adopt: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e /d/member ]; then [ ! -e /d.keep/r1/reset/member ] || exit 65; [ ! -d /d.keep/r1/reset ] || rm -rf -- /d.keep/r1/reset; exit 0; fi
[ -e /d.keep/r1/original ] || [ -L /d.keep/r1/original ] || : > /d.keep/r1/no-data
case $(stat -c %u /d.keep/r1/reset/member) in 0|"$(stat -L -c %u /d)") ;; *) owner=$(stat -L -c %u:%g /d.keep/r1/reset/member); [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; } ;; esac
mv /d.keep/r1/reset/member /d/member
rm -rf -- /d.keep/r1/reset
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d/member to /d.keep/r1/withdrawn, then mv the original back

=== copy_original
copy: at most 3600.005 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir /d.keep/r1/partial
copy() { cp -a --reflink=auto "$1" "$2" 2>/dev/null || { rm -rf -- "$2"; cp -a "$1" "$2"; }; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit 70; }
copy /d.keep/r1/original/member /d.keep/r1/partial/member
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== keep_elsewhere
keep-elsewhere: at most 7200.0 s, 8388608 bytes, exit codes 0
shown: umask 077
[ -L /d.keep/r1/original ] || [ ! -e /d.keep/r1/original ] || exit 65
if [ ! -e /d/member ]; then
  [ -e /d.keep/r1/original/member ] || exit 1
  exit 0
fi
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /w/r1
chmod 700 /w/r1
[ -L /d.keep/r1/original ] || ln -s /w/r1/original /d.keep/r1/original
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! [ -e /w/r1/original ] || ! diff -rq /w/r1/original/member /d/member >/dev/null; then
  if [ -e /w/r1/original ]; then n=/w/r1/superseded; while [ -e "$n" ]; do n=$n-; done; mv /w/r1/original "$n"; fi
  rm -rf -- /w/r1/original.new
  free=$(stat -f -c '%a %S' /w/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
  case $free in ""|*[!0-9]*) free=unknown ;; esac
  if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /w/r1 >&2; exit 69; fi
  mkdir /w/r1/original.new
  cp -a /d/member /w/r1/original.new/member
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  diff -rq /d/member /w/r1/original.new/member >&2 || exit 70
  mv /w/r1/original.new /w/r1/original
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
mkdir /d.keep/r1/partial
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
mv /d/member /d.keep/r1/partial/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
umask 077
[ -L /d.keep/r1/original ] || [ ! -e /d.keep/r1/original ] || exit 65
if [ ! -e /d/member ]; then
  [ -e /d.keep/r1/original/member ] || exit 1
  exit 0
fi
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=''
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /w/r1
chmod 700 /w/r1
[ -L /d.keep/r1/original ] || ln -s /w/r1/original /d.keep/r1/original
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! [ -e /w/r1/original ] || ! diff -rq /w/r1/original/member /d/member >/dev/null; then
  if [ -e /w/r1/original ]; then n=/w/r1/superseded; while [ -e "$n" ]; do n=$n-; done; mv /w/r1/original "$n"; fi
  rm -rf -- /w/r1/original.new
  free=$(stat -f -c '%a %S' /w/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
  case $free in ""|*[!0-9]*) free=unknown ;; esac
  if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /w/r1 >&2; exit 69; fi
  mkdir /w/r1/original.new
  cp -a /d/member /w/r1/original.new/member
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  diff -rq /d/member /w/r1/original.new/member >&2 || exit 70
  mv /w/r1/original.new /w/r1/original
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
mkdir /d.keep/r1/partial
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
mv /d/member /d.keep/r1/partial/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: copy the data back from /w/r1/original and verify it

=== move_aside
keep-data: at most 60.0 s, 8388608 bytes, exit codes 0
shown: if [ -e /d.keep/r1/original/member ]; then { ! [ -e /d/member ]; } || exit 65; exit 0; fi
[ -e /d/member ] || exit 0
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/original
chmod 700 /d.keep/r1/original
mv /d/member /d.keep/r1/original/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
if [ -e /d.keep/r1/original/member ]; then { ! [ -e /d/member ]; } || exit 65; exit 0; fi
[ -e /d/member ] || exit 0
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=''
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/original
chmod 700 /d.keep/r1/original
mv /d/member /d.keep/r1/original/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d.keep/r1/original/member /d/member

=== put_data_back
put-data-back: at most 7200.0 s, 8388608 bytes, exit codes 0
shown: if [ -L /d.keep/r1/original ]; then
  there=$(readlink /d.keep/r1/original)
  away=${there%/original}; [ "${away##*/}" = r1 ] || exit 72
  [ -e "$there/member" ] || exit 0
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rm -rf -- /d.keep/r1/withdrawn-copied /d.keep/r1/back
  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done
  if [ -e /d/member ] && ! diff -rq "$there/member" /d/member >/dev/null; then
    rm -rf -- "$t.new"
    need=$(( $(du -sk /d/member | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' "$away" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir "$t.new"; chmod 700 "$t.new"
    cp -a /d/member "$t.new/member"
    diff -rq /d/member "$t.new/member" >&2 || exit 70
    sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; mv "$t.new" "$t"; sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d/member /d.keep/r1/withdrawn-copied
    rm -rf -- /d.keep/r1/withdrawn-copied
  fi
  rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted /d.keep/r1/reset
  if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  if [ ! -e /d/member ]; then
    need=$(( $(du -sk "$there/member" | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir /d.keep/r1/back; chmod 700 /d.keep/r1/back
    cp -a "$there/member" /d.keep/r1/back/member
    diff -rq "$there/member" /d.keep/r1/back/member >&2 || exit 70
    sync -f /d.keep/r1/back 2>/dev/null || { dirname /d.keep/r1/back; find -H /d.keep/r1/back -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d.keep/r1/back/member /d/member; rmdir /d.keep/r1/back
  fi
  mv /d.keep/r1/original /d.keep/r1/original-elsewhere
  sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  exit 0
fi
[ -e /d.keep/r1/original/member ] || [ -e /d.keep/r1/no-data ] || exit 0
[ -e /d.keep/r1/original/member ] || [ -e /d/member ] || exit 0
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
if [ -e /d/member ]; then
  away=/d.keep/r1/withdrawn
  while [ -e "$away/member" ]; do away=$away-; done
  mkdir -p "$away"; chmod 700 "$away"
  mv /d/member "$away/member"
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
[ -e /d.keep/r1/original/member ] || exit 0
mv /d.keep/r1/original/member /d/member
rmdir /d.keep/r1/original 2>/dev/null || true
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
if [ -L /d.keep/r1/original ]; then
  there=$(readlink /d.keep/r1/original)
  away=${there%/original}; [ "${away##*/}" = r1 ] || exit 72
  [ -e "$there/member" ] || exit 0
  # find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=''
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rm -rf -- /d.keep/r1/withdrawn-copied /d.keep/r1/back
  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done
  if [ -e /d/member ] && ! diff -rq "$there/member" /d/member >/dev/null; then
    rm -rf -- "$t.new"
    need=$(( $(du -sk /d/member | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' "$away" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir "$t.new"; chmod 700 "$t.new"
    cp -a /d/member "$t.new/member"
    diff -rq /d/member "$t.new/member" >&2 || exit 70
    sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; mv "$t.new" "$t"; sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d/member /d.keep/r1/withdrawn-copied
    rm -rf -- /d.keep/r1/withdrawn-copied
  fi
  rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted /d.keep/r1/reset
  if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  if [ ! -e /d/member ]; then
    need=$(( $(du -sk "$there/member" | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir /d.keep/r1/back; chmod 700 /d.keep/r1/back
    cp -a "$there/member" /d.keep/r1/back/member
    diff -rq "$there/member" /d.keep/r1/back/member >&2 || exit 70
    sync -f /d.keep/r1/back 2>/dev/null || { dirname /d.keep/r1/back; find -H /d.keep/r1/back -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d.keep/r1/back/member /d/member; rmdir /d.keep/r1/back
  fi
  mv /d.keep/r1/original /d.keep/r1/original-elsewhere
  sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  exit 0
fi
[ -e /d.keep/r1/original/member ] || [ -e /d.keep/r1/no-data ] || exit 0
[ -e /d.keep/r1/original/member ] || [ -e /d/member ] || exit 0
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=''
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
if [ -e /d/member ]; then
  away=/d.keep/r1/withdrawn
  while [ -e "$away/member" ]; do away=$away-; done
  mkdir -p "$away"; chmod 700 "$away"
  mv /d/member "$away/member"
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
[ -e /d.keep/r1/original/member ] || exit 0
mv /d.keep/r1/original/member /d/member
rmdir /d.keep/r1/original 2>/dev/null || true
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== reunite
reunite: at most 60.0 s, 8388608 bytes, exit codes 0
shown: check that the WAL is in place
set -eu
umask 077
:
undo: nothing to undo

=== remove_run
remove-run: at most 1800.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d.keep/r1 ] || exit 0
[ /run/fleetrecover-cleaned -nt /d.keep/r1 ] || touch -r /d.keep/r1 /run/fleetrecover-cleaned 2>/dev/null || true
for link in /d.keep/r1/wal-of-*; do
  [ -L "$link" ] || continue
  aside=$(readlink "$link"); top=${aside%/*}
  case $top in /*.fleetrecover/r1) ;; *) continue ;; esac
  rm -rf -- "$top"; rmdir "${top%/*}" 2>/dev/null || true
done
for link in /d.keep/r1/original /d.keep/r1/original-elsewhere; do
  [ -L "$link" ] || continue
  away=$(readlink "$link"); away=${away%/original}
  case $away in /*/r1) rm -rf -- "$away" ;; esac
done
find /d.keep/r1 -mindepth 1 -maxdepth 1 ! -name run.json ! -name finished ! -name undone -exec rm -rf -- {} +
rm -rf -- /d.keep/r1
undo: cannot be undone

=== ensure_data_dir
data-dir: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d ] || { (umask 022; mkdir -p /); mkdir /d && { chcon system_u:object_r:x /d 2>/dev/null || true; }; }
owner=1000:1000
[ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; }
chmod 0700 /d
[ -e /d/member ] || { [ -e /d.keep/r1/original ] || [ -L /d.keep/r1/original ] || : > /d.keep/r1/no-data; }
undo: an empty directory remains

=== append_to_wal
raise-commit: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ "$(tail -c +513 /d.keep/r1/partial/member/wal/0.wal | head -c 7 | od -An -v -tx1 | tr -d ' \n')" = 007265636f7264 ]; then exit 0; fi
truncate -s 512 /d.keep/r1/partial/member/wal/0.wal
printf '\000\162\145\143\157\162\144' | dd of=/d.keep/r1/partial/member/wal/0.wal bs=1 seek=512 conv=notrunc 2>/dev/null
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
[ "$(tail -c +513 /d.keep/r1/partial/member/wal/0.wal | head -c 7 | od -An -v -tx1 | tr -d ' \n')" = 007265636f7264 ] || exit 67
undo: only the copy is changed

=== adopt wal apart
adopt: at most 1800.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e /d/member ]; then [ ! -e /d.keep/r1/reset/member ] || exit 65; [ ! -d /d.keep/r1/reset ] || rm -rf -- /d.keep/r1/reset; exit 0; fi
[ -e /d.keep/r1/original ] || [ -L /d.keep/r1/original ] || : > /d.keep/r1/no-data
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
case $(stat -c %u /d.keep/r1/reset/member) in 0|"$(stat -L -c %u /d)") ;; *) owner=$(stat -L -c %u:%g /d.keep/r1/reset/member); [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; } ;; esac
if [ -e /d.keep/r1/reset/member/wal ]; then
  if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    diff -rq /d.keep/r1/reset/member/wal /fast/wal >&2 || exit 65
  else
    [ ! -L /fast/wal.fleetrecover ] || exit 72
    mkdir -p /fast/wal.fleetrecover/r1
    [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
    chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
    rm -rf -- /fast/wal.fleetrecover/r1/incoming
    need=$(( $(du -sk /d.keep/r1/reset/member/wal | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' /fast | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed, $free KiB free in" /fast >&2; exit 69; fi
    cp -a /d.keep/r1/reset/member/wal /fast/wal.fleetrecover/r1/incoming
    diff -rq /d.keep/r1/reset/member/wal /fast/wal.fleetrecover/r1/incoming >&2 || exit 70
    chcon -R --reference=/fast/wal.fleetrecover/r1/original /fast/wal.fleetrecover/r1/incoming 2>/dev/null || true
    sync -f /fast/wal.fleetrecover/r1/incoming 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/incoming; find -H /fast/wal.fleetrecover/r1/incoming -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
    mv /fast/wal.fleetrecover/r1/incoming /fast/wal
    sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  rm -rf -- /d.keep/r1/reset/wal-put; mv /d.keep/r1/reset/member/wal /d.keep/r1/reset/wal-put
  sync -f /d.keep/r1/reset 2>/dev/null || { dirname /d.keep/r1/reset; find -H /d.keep/r1/reset -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ -n "$(ls -A /fast/wal 2>/dev/null)" ] || exit 70
rm -rf -- /d.keep/r1/reset/wal-put
mv /d.keep/r1/reset/member /d/member
rm -rf -- /d.keep/r1/reset
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d/member to /d.keep/r1/withdrawn, then mv the original back

=== copy_original wal apart
copy: at most 3600.005 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir /d.keep/r1/partial
copy() { cp -a --reflink=auto "$1" "$2" 2>/dev/null || { rm -rf -- "$2"; cp -a "$1" "$2"; }; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit 70; }
copy /d.keep/r1/original/member /d.keep/r1/partial/member
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
rm -rf -- /d.keep/r1/partial/member/wal
if [ -d /fast/wal.fleetrecover/r1/original ]; then
  cp -a --reflink=auto /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/member/wal 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/wal; cp -a /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/member/wal; }
  diff -rq /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/member/wal >&2 || exit 70
fi
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== keep_elsewhere wal apart
keep-elsewhere: at most 7200.0 s, 8388608 bytes, exit codes 0
shown: umask 077
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
[ -L /d.keep/r1/original ] || [ ! -e /d.keep/r1/original ] || exit 65
if [ ! -e /d/member ]; then
  [ -e /d.keep/r1/original/member ] || exit 1
  if [ -d /d.keep/r1/partial/wal ]; then rm -rf -- /d.keep/r1/partial/member/wal; mv /d.keep/r1/partial/wal /d.keep/r1/partial/member/wal; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  exit 0
fi
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /w/r1
chmod 700 /w/r1
[ -L /d.keep/r1/original ] || ln -s /w/r1/original /d.keep/r1/original
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! [ -e /w/r1/original ] || ! diff -rq /w/r1/original/member /d/member >/dev/null; then
  if [ -e /w/r1/original ]; then n=/w/r1/superseded; while [ -e "$n" ]; do n=$n-; done; mv /w/r1/original "$n"; fi
  rm -rf -- /w/r1/original.new
  free=$(stat -f -c '%a %S' /w/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
  case $free in ""|*[!0-9]*) free=unknown ;; esac
  if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /w/r1 >&2; exit 69; fi
  mkdir /w/r1/original.new
  cp -a /d/member /w/r1/original.new/member
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  diff -rq /d/member /w/r1/original.new/member >&2 || exit 70
  [ ! -L /fast/wal.fleetrecover ] || exit 72
  mkdir -p /fast/wal.fleetrecover/r1
  [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
  chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
  ln -sfn /fast/wal.fleetrecover/r1/original /d.keep/r1/wal-of-original
  if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    [ ! -e /fast/wal.fleetrecover/r1/original ] || exit 65
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal /fast/wal.fleetrecover/r1/original
    sync -f /fast/wal.fleetrecover/r1/original 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/original; find -H /fast/wal.fleetrecover/r1/original -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  mv /w/r1/original.new /w/r1/original
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
mkdir /d.keep/r1/partial
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
rm -rf -- /d.keep/r1/partial/wal
if [ -d /fast/wal.fleetrecover/r1/original ]; then
  cp -a --reflink=auto /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal 2>/dev/null || { rm -rf -- /d.keep/r1/partial/wal; cp -a /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal; }
  diff -rq /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal >&2 || exit 70
fi
mv /d/member /d.keep/r1/partial/member
if [ -d /d.keep/r1/partial/wal ]; then rm -rf -- /d.keep/r1/partial/member/wal; mv /d.keep/r1/partial/wal /d.keep/r1/partial/member/wal; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
umask 077
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
[ -L /d.keep/r1/original ] || [ ! -e /d.keep/r1/original ] || exit 65
if [ ! -e /d/member ]; then
  [ -e /d.keep/r1/original/member ] || exit 1
  if [ -d /d.keep/r1/partial/wal ]; then rm -rf -- /d.keep/r1/partial/member/wal; mv /d.keep/r1/partial/wal /d.keep/r1/partial/member/wal; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  exit 0
fi
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /w/r1
chmod 700 /w/r1
[ -L /d.keep/r1/original ] || ln -s /w/r1/original /d.keep/r1/original
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
if ! [ -e /w/r1/original ] || ! diff -rq /w/r1/original/member /d/member >/dev/null; then
  if [ -e /w/r1/original ]; then n=/w/r1/superseded; while [ -e "$n" ]; do n=$n-; done; mv /w/r1/original "$n"; fi
  rm -rf -- /w/r1/original.new
  free=$(stat -f -c '%a %S' /w/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
  case $free in ""|*[!0-9]*) free=unknown ;; esac
  if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /w/r1 >&2; exit 69; fi
  mkdir /w/r1/original.new
  cp -a /d/member /w/r1/original.new/member
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  diff -rq /d/member /w/r1/original.new/member >&2 || exit 70
  [ ! -L /fast/wal.fleetrecover ] || exit 72
  mkdir -p /fast/wal.fleetrecover/r1
  [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
  chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
  ln -sfn /fast/wal.fleetrecover/r1/original /d.keep/r1/wal-of-original
  if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    [ ! -e /fast/wal.fleetrecover/r1/original ] || exit 65
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal /fast/wal.fleetrecover/r1/original
    sync -f /fast/wal.fleetrecover/r1/original 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/original; find -H /fast/wal.fleetrecover/r1/original -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  mv /w/r1/original.new /w/r1/original
  sync -f /w/r1 2>/dev/null || { dirname /w/r1; find -H /w/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
mkdir /d.keep/r1/partial
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
rm -rf -- /d.keep/r1/partial/wal
if [ -d /fast/wal.fleetrecover/r1/original ]; then
  cp -a --reflink=auto /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal 2>/dev/null || { rm -rf -- /d.keep/r1/partial/wal; cp -a /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal; }
  diff -rq /fast/wal.fleetrecover/r1/original /d.keep/r1/partial/wal >&2 || exit 70
fi
mv /d/member /d.keep/r1/partial/member
if [ -d /d.keep/r1/partial/wal ]; then rm -rf -- /d.keep/r1/partial/member/wal; mv /d.keep/r1/partial/wal /d.keep/r1/partial/member/wal; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: copy the data back from /w/r1/original and verify it

=== move_aside wal apart
keep-data: at most 60.0 s, 8388608 bytes, exit codes 0
shown: [ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
if [ -e /d.keep/r1/original/member ]; then { ! { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; } || exit 65; exit 0; fi
{ [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/original
chmod 700 /d.keep/r1/original
[ -e /d/member ] || : > /d.keep/r1/original/no-member
[ ! -L /fast/wal.fleetrecover ] || exit 72
mkdir -p /fast/wal.fleetrecover/r1
[ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
ln -sfn /fast/wal.fleetrecover/r1/original /d.keep/r1/wal-of-original
if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
  [ ! -e /fast/wal.fleetrecover/r1/original ] || exit 65
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv /fast/wal /fast/wal.fleetrecover/r1/original
  sync -f /fast/wal.fleetrecover/r1/original 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/original; find -H /fast/wal.fleetrecover/r1/original -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ ! -e /d/member ] || mv /d/member /d.keep/r1/original/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
if [ -e /d.keep/r1/original/member ]; then { ! { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; } || exit 65; exit 0; fi
{ [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/original
chmod 700 /d.keep/r1/original
[ -e /d/member ] || : > /d.keep/r1/original/no-member
[ ! -L /fast/wal.fleetrecover ] || exit 72
mkdir -p /fast/wal.fleetrecover/r1
[ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
ln -sfn /fast/wal.fleetrecover/r1/original /d.keep/r1/wal-of-original
if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
  [ ! -e /fast/wal.fleetrecover/r1/original ] || exit 65
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv /fast/wal /fast/wal.fleetrecover/r1/original
  sync -f /fast/wal.fleetrecover/r1/original 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/original; find -H /fast/wal.fleetrecover/r1/original -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ ! -e /d/member ] || mv /d/member /d.keep/r1/original/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d.keep/r1/original/member /d/member; mv /fast/wal.fleetrecover/r1/original /fast/wal

=== put_data_back wal apart
put-data-back: at most 7200.0 s, 8388608 bytes, exit codes 0
shown: [ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
if [ -L /d.keep/r1/original ]; then
  there=$(readlink /d.keep/r1/original)
  away=${there%/original}; [ "${away##*/}" = r1 ] || exit 72
  [ -e "$there/member" ] || exit 0
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rm -rf -- /d.keep/r1/withdrawn-copied /d.keep/r1/back
  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done
  if [ -d /fast/wal.fleetrecover/r1/original ] && [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    [ ! -e /fast/wal.fleetrecover/r1/"${t##*/}" ] || exit 65
    mkdir -p /d.keep/r1/"${t##*/}"; : > /d.keep/r1/"${t##*/}"/no-member
    ln -sfn /fast/wal.fleetrecover/r1/"${t##*/}" /d.keep/r1/wal-of-"${t##*/}"
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal /fast/wal.fleetrecover/r1/"${t##*/}"
    sync -f /fast/wal.fleetrecover/r1/"${t##*/}" 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/"${t##*/}"; find -H /fast/wal.fleetrecover/r1/"${t##*/}" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  if [ -e /d/member ] && ! diff -rq "$there/member" /d/member >/dev/null; then
    rm -rf -- "$t.new"
    need=$(( $(du -sk /d/member | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' "$away" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir "$t.new"; chmod 700 "$t.new"
    cp -a /d/member "$t.new/member"
    diff -rq /d/member "$t.new/member" >&2 || exit 70
    sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; mv "$t.new" "$t"; sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d/member /d.keep/r1/withdrawn-copied
    rm -rf -- /d.keep/r1/withdrawn-copied
  fi
  rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted /d.keep/r1/reset
  if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  if [ ! -e /d/member ]; then
    need=$(( $(du -sk "$there/member" | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir /d.keep/r1/back; chmod 700 /d.keep/r1/back
    cp -a "$there/member" /d.keep/r1/back/member
    diff -rq "$there/member" /d.keep/r1/back/member >&2 || exit 70
    sync -f /d.keep/r1/back 2>/dev/null || { dirname /d.keep/r1/back; find -H /d.keep/r1/back -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d.keep/r1/back/member /d/member; rmdir /d.keep/r1/back
  fi
  if [ -d /fast/wal.fleetrecover/r1/original ]; then
    rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
    mv /fast/wal.fleetrecover/r1/original /fast/wal
    sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  mv /d.keep/r1/original /d.keep/r1/original-elsewhere
  sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  exit 0
fi
{ [ -e /d.keep/r1/original/member ] || [ -d /fast/wal.fleetrecover/r1/original ]; } || [ -e /d.keep/r1/no-data ] || exit 0
{ [ -e /d.keep/r1/original/member ] || [ -d /fast/wal.fleetrecover/r1/original ]; } || { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
if { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; then
  away=/d.keep/r1/withdrawn
  while [ -e "$away" ]; do away=$away-; done
  mkdir -p "$away"; chmod 700 "$away"
  [ -e /d/member ] || : > "$away/no-member"
  [ ! -L /fast/wal.fleetrecover ] || exit 72
  mkdir -p /fast/wal.fleetrecover/r1
  [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
  chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
  to=/fast/wal.fleetrecover/r1/"${away##*/}"
  [ ! -e "$to" ] || exit 65
  ln -sfn "$to" /d.keep/r1/wal-of-"${away##*/}"
  if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal "$to"
    sync -f "$to" 2>/dev/null || { dirname "$to"; find -H "$to" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  [ ! -e /d/member ] || mv /d/member "$away/member"
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
[ ! -e /d.keep/r1/original/member ] || mv /d.keep/r1/original/member /d/member
if [ -d /fast/wal.fleetrecover/r1/original ]; then
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv /fast/wal.fleetrecover/r1/original /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -f /d.keep/r1/original/no-member
rmdir /d.keep/r1/original 2>/dev/null || true
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
# the first 23 lines are those of move_aside wal apart
if [ -L /d.keep/r1/original ]; then
  there=$(readlink /d.keep/r1/original)
  away=${there%/original}; [ "${away##*/}" = r1 ] || exit 72
  [ -e "$there/member" ] || exit 0
  # find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rm -rf -- /d.keep/r1/withdrawn-copied /d.keep/r1/back
  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done
  if [ -d /fast/wal.fleetrecover/r1/original ] && [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    [ ! -e /fast/wal.fleetrecover/r1/"${t##*/}" ] || exit 65
    mkdir -p /d.keep/r1/"${t##*/}"; : > /d.keep/r1/"${t##*/}"/no-member
    ln -sfn /fast/wal.fleetrecover/r1/"${t##*/}" /d.keep/r1/wal-of-"${t##*/}"
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal /fast/wal.fleetrecover/r1/"${t##*/}"
    sync -f /fast/wal.fleetrecover/r1/"${t##*/}" 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/"${t##*/}"; find -H /fast/wal.fleetrecover/r1/"${t##*/}" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  if [ -e /d/member ] && ! diff -rq "$there/member" /d/member >/dev/null; then
    rm -rf -- "$t.new"
    need=$(( $(du -sk /d/member | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' "$away" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir "$t.new"; chmod 700 "$t.new"
    cp -a /d/member "$t.new/member"
    diff -rq /d/member "$t.new/member" >&2 || exit 70
    sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; mv "$t.new" "$t"; sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d/member /d.keep/r1/withdrawn-copied
    rm -rf -- /d.keep/r1/withdrawn-copied
  fi
  rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted /d.keep/r1/reset
  if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
  if [ ! -e /d/member ]; then
    need=$(( $(du -sk "$there/member" | cut -f1) + 1024 ))
    free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
    case $free in ""|*[!0-9]*) free=unknown ;; esac
    if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed there, $free KiB free" >&2; exit 69; fi
    mkdir /d.keep/r1/back; chmod 700 /d.keep/r1/back
    cp -a "$there/member" /d.keep/r1/back/member
    diff -rq "$there/member" /d.keep/r1/back/member >&2 || exit 70
    sync -f /d.keep/r1/back 2>/dev/null || { dirname /d.keep/r1/back; find -H /d.keep/r1/back -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /d.keep/r1/back/member /d/member; rmdir /d.keep/r1/back
  fi
  if [ -d /fast/wal.fleetrecover/r1/original ]; then
    rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
    mv /fast/wal.fleetrecover/r1/original /fast/wal
    sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  mv /d.keep/r1/original /d.keep/r1/original-elsewhere
  sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  exit 0
fi
{ [ -e /d.keep/r1/original/member ] || [ -d /fast/wal.fleetrecover/r1/original ]; } || [ -e /d.keep/r1/no-data ] || exit 0
{ [ -e /d.keep/r1/original/member ] || [ -d /fast/wal.fleetrecover/r1/original ]; } || { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
if { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; then
  away=/d.keep/r1/withdrawn
  while [ -e "$away" ]; do away=$away-; done
  mkdir -p "$away"; chmod 700 "$away"
  [ -e /d/member ] || : > "$away/no-member"
  [ ! -L /fast/wal.fleetrecover ] || exit 72
  mkdir -p /fast/wal.fleetrecover/r1
  [ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
  chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
  to=/fast/wal.fleetrecover/r1/"${away##*/}"
  [ ! -e "$to" ] || exit 65
  ln -sfn "$to" /d.keep/r1/wal-of-"${away##*/}"
  if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
    sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
    mv /fast/wal "$to"
    sync -f "$to" 2>/dev/null || { dirname "$to"; find -H "$to" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  fi
  [ ! -e /d/member ] || mv /d/member "$away/member"
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
if [ -e /d.keep/r1/proof.json ]; then mv -f /d.keep/r1/proof.json /d.keep/r1/proof.json.undone; sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done; fi
[ ! -e /d.keep/r1/original/member ] || mv /d.keep/r1/original/member /d/member
if [ -d /fast/wal.fleetrecover/r1/original ]; then
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv /fast/wal.fleetrecover/r1/original /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -f /d.keep/r1/original/no-member
rmdir /d.keep/r1/original 2>/dev/null || true
sync -f /d 2>/dev/null || { dirname /d; find -H /d -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== reunite wal apart
reunite: at most 60.0 s, 8388608 bytes, exit codes 0
shown: check that the WAL is in place
set -eu
# the first 23 lines are those of move_aside wal apart
undo: nothing to undo

=== remove_run wal apart
remove-run: at most 1800.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d.keep/r1 ] || exit 0
[ /run/fleetrecover-cleaned -nt /d.keep/r1 ] || touch -r /d.keep/r1 /run/fleetrecover-cleaned 2>/dev/null || true
for link in /d.keep/r1/wal-of-*; do
  [ -L "$link" ] || continue
  aside=$(readlink "$link"); top=${aside%/*}
  case $top in /*.fleetrecover/r1) ;; *) continue ;; esac
  rm -rf -- "$top"; rmdir "${top%/*}" 2>/dev/null || true
done
for link in /d.keep/r1/original /d.keep/r1/original-elsewhere; do
  [ -L "$link" ] || continue
  away=$(readlink "$link"); away=${away%/original}
  case $away in /*/r1) rm -rf -- "$away" ;; esac
done
find /d.keep/r1 -mindepth 1 -maxdepth 1 ! -name run.json ! -name finished ! -name undone -exec rm -rf -- {} +
rm -rf -- /d.keep/r1
undo: cannot be undone

=== ensure_data_dir wal apart
data-dir: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d ] || { (umask 022; mkdir -p /); mkdir /d && { chcon system_u:object_r:x /d 2>/dev/null || true; }; }
owner=1000:1000
[ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ] || { chown "$owner" /d && [ "$(stat -L -c %u:%g /d | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d >&2; exit 1; }
[ ! -d /fast/wal ] || [ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ] || { chown "$owner" /fast/wal && [ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /fast/wal >&2; exit 1; }
chmod 0700 /d
[ -e /d/member ] || { [ -e /d.keep/r1/original ] || [ -L /d.keep/r1/original ] || : > /d.keep/r1/no-data; }
if [ ! -d /fast/wal ]; then
  (umask 022; mkdir -p /fast); mkdir /fast/wal
  like=/fast/wal.fleetrecover/r1/original; [ -d "$like" ] || like=/d
  owner=$(stat -L -c %u:%g "$like")
  [ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ] || { chown "$owner" /fast/wal && [ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /fast/wal >&2; exit 1; }
  chmod "$(stat -L -c %a "$like")" /fast/wal
  chcon --reference="$like" /fast/wal 2>/dev/null || true
fi
undo: an empty directory remains

=== append_to_wal wal apart
raise-commit: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ "$(tail -c +513 /d.keep/r1/partial/member/wal/0.wal | head -c 7 | od -An -v -tx1 | tr -d ' \n')" = 007265636f7264 ]; then exit 0; fi
truncate -s 512 /d.keep/r1/partial/member/wal/0.wal
printf '\000\162\145\143\157\162\144' | dd of=/d.keep/r1/partial/member/wal/0.wal bs=1 seek=512 conv=notrunc 2>/dev/null
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
[ "$(tail -c +513 /d.keep/r1/partial/member/wal/0.wal | head -c 7 | od -An -v -tx1 | tr -d ' \n')" = 007265636f7264 ] || exit 67
undo: only the copy is changed

=== adopt another part
adopt: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e 'it'"'"'s $HOME; a b/member' ]; then [ ! -e /d.keep/r1/restored/member ] || exit 65; [ ! -d /d.keep/r1/restored ] || rm -rf -- /d.keep/r1/restored; exit 0; fi
[ -e /d.keep/r1/original ] || [ -L /d.keep/r1/original ] || : > /d.keep/r1/no-data
case $(stat -c %u /d.keep/r1/restored/member) in 0|"$(stat -L -c %u 'it'"'"'s $HOME; a b')") ;; *) owner=$(stat -L -c %u:%g /d.keep/r1/restored/member); [ "$(stat -L -c %u:%g 'it'"'"'s $HOME; a b' | sort -u)" = "$owner" ] || { chown "$owner" 'it'"'"'s $HOME; a b' && [ "$(stat -L -c %u:%g 'it'"'"'s $HOME; a b' | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" 'it'"'"'s $HOME; a b' >&2; exit 1; } ;; esac
mv /d.keep/r1/restored/member 'it'"'"'s $HOME; a b/member'
rm -rf -- /d.keep/r1/restored
sync -f 'it'"'"'s $HOME; a b' 2>/dev/null || { dirname 'it'"'"'s $HOME; a b'; find -H 'it'"'"'s $HOME; a b' -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv 'it'"'"'s $HOME; a b/member' to /d.keep/r1/withdrawn, then mv the original back

=== move_aside another part
keep-data: at most 60.0 s, 8388608 bytes, exit codes 0
shown: [ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
if [ -e /d.keep/r1/withdrawn/member ]; then { ! { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; } || exit 65; exit 0; fi
{ [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/withdrawn
chmod 700 /d.keep/r1/withdrawn
[ -e /d/member ] || : > /d.keep/r1/withdrawn/no-member
[ ! -L /fast/wal.fleetrecover ] || exit 72
mkdir -p /fast/wal.fleetrecover/r1
[ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
ln -sfn /fast/wal.fleetrecover/r1/withdrawn /d.keep/r1/wal-of-withdrawn
if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
  [ ! -e /fast/wal.fleetrecover/r1/withdrawn ] || exit 65
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv /fast/wal /fast/wal.fleetrecover/r1/withdrawn
  sync -f /fast/wal.fleetrecover/r1/withdrawn 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/withdrawn; find -H /fast/wal.fleetrecover/r1/withdrawn -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ ! -e /d/member ] || mv /d/member /d.keep/r1/withdrawn/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
set -eu
umask 077
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
  [ -d "$aside" ] && [ -e /d/member ] || continue
  [ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
  # find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=podman FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
  data_users=$(find_data_users) || exit 1
  [ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
  rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
  mv "$aside" /fast/wal
  sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
if [ -e /d.keep/r1/withdrawn/member ]; then { ! { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; } || exit 65; exit 0; fi
{ [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; } || exit 0
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=podman FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p /d.keep/r1/withdrawn
chmod 700 /d.keep/r1/withdrawn
[ -e /d/member ] || : > /d.keep/r1/withdrawn/no-member
[ ! -L /fast/wal.fleetrecover ] || exit 72
mkdir -p /fast/wal.fleetrecover/r1
[ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
ln -sfn /fast/wal.fleetrecover/r1/withdrawn /d.keep/r1/wal-of-withdrawn
if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
  [ ! -e /fast/wal.fleetrecover/r1/withdrawn ] || exit 65
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv /fast/wal /fast/wal.fleetrecover/r1/withdrawn
  sync -f /fast/wal.fleetrecover/r1/withdrawn 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/withdrawn; find -H /fast/wal.fleetrecover/r1/withdrawn -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ ! -e /d/member ] || mv /d/member /d.keep/r1/withdrawn/member
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: mv /d.keep/r1/withdrawn/member /d/member; mv /fast/wal.fleetrecover/r1/withdrawn /fast/wal

=== as_data
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /x | sort -u)" = "$owner" ] || { chown "$owner" /x && [ "$(stat -L -c %u:%g /x | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /x >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /x
chcon --reference=/d /x 2>/dev/null || true

=== beat
beat: at most 10.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ "$(cat /d.keep/hold/token 2>/dev/null)" = token ] || exit 0
echo 3 > /d.keep/hold/beat
undo: -

=== break_hold
break-hold: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d.keep/hold ] || exit 0
[ "$(cat /d.keep/hold/token 2>/dev/null)" = dead ] || exit 75
born() {
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
  # shellcheck disable=SC2086
  set -- ${stat##*") "}
  case ${1:-Z} in Z|X) ;; *) printf %s "${20:-}" ;; esac
}
boot=
{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null || true
up() {
  now=0.0
  { read -r now _ </proc/uptime; } 2>/dev/null || true
  printf %s "${now%%.*}"
}
lives() {
  # shellcheck disable=SC2086
  set -- $1
  [ -n "${1:-}" ] || return 1
  [ -z "${2:-}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1
  [ -n "${1##*-}" ] && [ "$(born "${1%%-*}")" = "${1##*-}" ]
}
left() {
  # shellcheck disable=SC2086
  set -- $1
  more=$(( ${3:-$(up)} + ${4:-120} + 10 - $(up) ))
  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi
}
oust() {
  if ln "$busy.$$" "$1.${2%% *}" 2>/dev/null; then
    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"
    rm -f "$1.${2%% *}"
    return 0
  fi
  set -- "$1.${2%% *}"
  set -- "$1" "$(cat "$1" 2>/dev/null)"
  if [ -z "$2" ]; then return 0; fi
  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi
}
busy=/d.keep/busy
old=$(cat /d.keep/hold/busy 2>/dev/null) || old=
if lives "$old" && [ ! -e "$busy" ]; then echo "$old ${boot:--} $(up) 120 command" > "$busy"; fi
found=$(cat "$busy" 2>/dev/null) || found=
if [ -n "$found" ] && ! lives "$found"; then
  echo "$$-$(born $$) ${boot:--} $(up) 1 clear" > "$busy.$$" && oust "$busy" "$found"
fi
if [ ! -e "$busy" ]; then rm -f "$busy".*; fi
rm -rf -- /d.keep/hold.stale
mv /d.keep/hold /d.keep/hold.stale
rm -rf -- /d.keep/hold.stale
undo: -

=== copy_original reflink
copy: at most 3600.005 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
mkdir /d.keep/r1/partial
copy() { cp -a --reflink=always "$1" "$2" || { rm -rf -- /d.keep/r1/partial/member; exit 73; }; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit 70; }
copy /d.keep/r1/original/member /d.keep/r1/partial/member
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== enough
free=$(stat -f -c '%a %S' /d.keep | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep >&2; exit 69; fi

=== install_received
install-received: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ ! -f 'it'"'"'s $HOME; a b/member/snap/0000000000000057.snap.db' ] || mv -f 'it'"'"'s $HOME; a b/member/snap/0000000000000057.snap.db' 'it'"'"'s $HOME; a b/member/snap/db'
sync -f 'it'"'"'s $HOME; a b/member/snap' 2>/dev/null || { dirname 'it'"'"'s $HOME; a b/member/snap'; find -H 'it'"'"'s $HOME; a b/member/snap' -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== ensure_data_dir nothing known
data-dir: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ -d /d ] || { (umask 022; mkdir -p /); mkdir /d; }
undo: an empty directory remains

=== install_file
install-file: at most 60.0 s, 8388608 bytes, exit codes 0
shown: cat >'/ssl/it'"'"'s $HOME; a b'   (mode 0600, owner 52034:52034; only if it is missing)
set -eu
umask 077
if [ -e '/ssl/it'"'"'s $HOME; a b' ] || [ -L '/ssl/it'"'"'s $HOME; a b' ]; then cat >/dev/null; exit 0; fi
(umask 022; mkdir -p /ssl)
rm -f '/ssl/it'"'"'s $HOME; a b.fleetrecover-new'; trap 'rm -f '"'"'/ssl/it'"'"'"'"'"'"'"'"'s $HOME; a b.fleetrecover-new'"'"'' EXIT
cat >'/ssl/it'"'"'s $HOME; a b.fleetrecover-new'
grep -q -e '^-----END .*-----' '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' || exit 70
owner=52034:52034
[ "$(stat -L -c %u:%g '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' | sort -u)" = "$owner" ] || { chown "$owner" '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' && [ "$(stat -L -c %u:%g '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' >&2; exit 1; }
sync -d '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<'/ssl/it'"'"'s $HOME; a b.fleetrecover-new' || [ ! -e '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' ] || sync
ln '/ssl/it'"'"'s $HOME; a b.fleetrecover-new' '/ssl/it'"'"'s $HOME; a b'
sync -d /ssl 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</ssl || [ ! -e /ssl ] || sync
undo: -

=== bring_record
bring-record: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ ! -e /d.keep/r1 ]; then
  rm -rf -- /d.keep/.incoming; cp -a /spare/r1 /d.keep/.incoming; rm -f /d.keep/.incoming/no-data; mv /d.keep/.incoming /d.keep/r1
  sync -f /d.keep 2>/dev/null || { dirname /d.keep; find -H /d.keep -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /spare/r1
[ ! -e /d.keep/r1/fenced ] || ln -s /d.keep/r1 /spare/r1
rmdir /spare 2>/dev/null || true
undo: -

=== mark
mark-finished: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
: > /d.keep/r1/finished
rm -f /d.keep/r1/undoing
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== mark undone
mark-undone: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
: > /d.keep/r1/undone
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== mark undoing
mark-undoing: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -f /d.keep/r1/undone
echo raise > /d.keep/r1/undoing
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== unmark undoing
unmark-undoing: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -f /d.keep/r1/undoing
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== inherit_stopped
inherit-stopped: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -s /d.keep/r0/stopped ]; then
  mkdir -p /d.keep/r1; touch /d.keep/r1/stopped
  while read -r name; do grep -qxF "$name" /d.keep/r1/stopped || echo "$name" >>/d.keep/r1/stopped; done </d.keep/r0/stopped
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
undo: -

=== open_run
open-run: at most 60.0 s, 8388608 bytes, exit codes 0
shown: mkdir -p /d.keep/r1; write /d.keep/r1/run.json
set -eu
umask 077
umask 077
mkdir -p /d.keep/r1
chmod 700 /d.keep /d.keep/r1
if [ -e /d.keep/r1/undone ]; then
  cd /d.keep/r1
  for f in containers.json proof.json; do [ ! -e $f ] || mv -f $f $f.undone; done
  rm -f no-data stopped finished undoing
  sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  rm -f undone
  cd /
fi
(umask 077; t=/d.keep/r1/run.json.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«{
 "run": "r1",
 "survivor": "n1"
}
»'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/r1/run.json && trap - EXIT && { sync -d /d.keep/r1 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/r1 || [ ! -e /d.keep/r1 ] || sync; })
undo: the directory stays, as the record of the run

=== probe_reflink
probe-reflink: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
umask 077
head -c 65536 /dev/zero > /d.keep/r1/reflink-1
cp --reflink=always /d.keep/r1/reflink-1 /d.keep/r1/reflink-2 2>/dev/null && code=0 || code=73
rm -f /d.keep/r1/reflink-1 /d.keep/r1/reflink-2
exit $code
undo: no files remain

=== release_hold
release-hold: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ "$(cat /d.keep/hold/token 2>/dev/null)" = token ] || exit 0
born() {
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
  # shellcheck disable=SC2086
  set -- ${stat##*") "}
  case ${1:-Z} in Z|X) ;; *) printf %s "${20:-}" ;; esac
}
boot=
{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null || true
up() {
  now=0.0
  { read -r now _ </proc/uptime; } 2>/dev/null || true
  printf %s "${now%%.*}"
}
lives() {
  # shellcheck disable=SC2086
  set -- $1
  [ -n "${1:-}" ] || return 1
  [ -z "${2:-}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1
  [ -n "${1##*-}" ] && [ "$(born "${1%%-*}")" = "${1##*-}" ]
}
left() {
  # shellcheck disable=SC2086
  set -- $1
  more=$(( ${3:-$(up)} + ${4:-120} + 10 - $(up) ))
  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi
}
oust() {
  if ln "$busy.$$" "$1.${2%% *}" 2>/dev/null; then
    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"
    rm -f "$1.${2%% *}"
    return 0
  fi
  set -- "$1.${2%% *}"
  set -- "$1" "$(cat "$1" 2>/dev/null)"
  if [ -z "$2" ]; then return 0; fi
  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi
}
busy=/d.keep/busy
old=$(cat /d.keep/hold/busy 2>/dev/null) || old=
if lives "$old" && [ ! -e "$busy" ]; then echo "$old ${boot:--} $(up) 120 command" > "$busy"; fi
found=$(cat "$busy" 2>/dev/null) || found=
if [ -n "$found" ] && ! lives "$found"; then
  echo "$$-$(born $$) ${boot:--} $(up) 1 clear" > "$busy.$$" && oust "$busy" "$found"
fi
if [ ! -e "$busy" ]; then rm -f "$busy".*; fi
rm -rf -- /d.keep/hold
rmdir /d.keep 2>/dev/null || true
sync -d /d.keep 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep || [ ! -e /d.keep ] || sync
undo: -

=== rename_part
partial-to-work: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
[ ! -e /d.keep/r1/work ] || { [ ! -e /d.keep/r1/partial ] && exit 0 || exit 65; }
mv /d.keep/r1/partial /d.keep/r1/work
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: only the copy is changed

=== still_held
still-held: at most 10.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
:
undo: -

=== take_hold
take-hold: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
umask 077
[ ! -L /d.keep ] || exit 72
(umask 022; mkdir -p /)
mkdir -p /d.keep
[ "$(stat -c %u /d.keep)" = "$(id -u)" ] || exit 72
if ! said=$(LC_ALL=C mkdir /d.keep/hold 2>&1); then
  case $said in *"File exists"*) ;; *) printf "%s\n" "$said" >&2; exit 1 ;; esac
  [ "$(cat /d.keep/hold/token 2>/dev/null)" = token ] && exit 0 || exit 75
fi
trap 'rm -rf /d.keep/hold' EXIT
(umask 077; t=/d.keep/hold/holder.json.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«{"run": "r1"}
»'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/hold/holder.json && trap - EXIT && { sync -d /d.keep/hold 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/hold || [ ! -e /d.keep/hold ] || sync; })
(umask 077; t=/d.keep/hold/token.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '\164\157\153\145\156'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/hold/token && trap - EXIT && { sync -d /d.keep/hold 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/hold || [ ! -e /d.keep/hold ] || sync; })
trap - EXIT
undo: -

=== write_proof
write-proof: at most 60.0 s, 8388608 bytes, exit codes 0
shown: write /d.keep/r1/proof.json
set -eu
umask 077
(umask 077; t=/d.keep/r1/proof.json.new; trap 'rm -f "$t"' EXIT; trap 'exit 143' HUP INT TERM
if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi
{ printf '«{"revision": 30}
»'; } >"$t" && { sync -d "$t" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$t" || [ ! -e "$t" ] || sync; } && mv -f "$t" /d.keep/r1/proof.json && trap - EXIT && { sync -d /d.keep/r1 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1</d.keep/r1 || [ ! -e /d.keep/r1 ] || sync; })
undo: nothing to undo

=== guarded
mark-finished: at most 60.0 s, 8388608 bytes, exit codes 0
umask 077
holder=; { read -r holder </d.keep/hold/token; } 2>/dev/null || true; [ "$holder" = token ] || exit 97
born() {
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
  # shellcheck disable=SC2086
  set -- ${stat##*") "}
  case ${1:-Z} in Z|X) ;; *) printf %s "${20:-}" ;; esac
}
boot=
{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null || true
up() {
  now=0.0
  { read -r now _ </proc/uptime; } 2>/dev/null || true
  printf %s "${now%%.*}"
}
lives() {
  # shellcheck disable=SC2086
  set -- $1
  [ -n "${1:-}" ] || return 1
  [ -z "${2:-}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1
  [ -n "${1##*-}" ] && [ "$(born "${1%%-*}")" = "${1##*-}" ]
}
left() {
  # shellcheck disable=SC2086
  set -- $1
  more=$(( ${3:-$(up)} + ${4:-120} + 10 - $(up) ))
  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi
}
oust() {
  if ln "$busy.$$" "$1.${2%% *}" 2>/dev/null; then
    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"
    rm -f "$1.${2%% *}"
    return 0
  fi
  set -- "$1.${2%% *}"
  set -- "$1" "$(cat "$1" 2>/dev/null)"
  if [ -z "$2" ]; then return 0; fi
  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi
}
busy=/d.keep/busy
me="$$-$(born $$) ${boot:--} $(up) 60 mark-finished"
other() {
  name=$(printf %s "${1##* }" | tr -cd "A-Za-z0-9._-")
  printf "busy: %s, at most %s s more\n" "${name:-command}" "$(left "$1")" >&2
  exit 98
}
old=
{ read -r old </d.keep/hold/busy; } 2>/dev/null || true
if lives "$old"; then other "$old - $(up) 120 command"; fi
echo "$me" > "$busy.$$" || exit 1
tries=0
until ln "$busy.$$" "$busy" 2>/dev/null; do
  tries=$((tries + 1))
  if [ "$tries" -gt 9 ]; then echo "$busy cannot be made" >&2; rm -f "$busy.$$"; exit 1; fi
  found=$(cat "$busy" 2>/dev/null) || continue
  if lives "$found"; then rm -f "$busy.$$"; other "$found"; fi
  oust "$busy" "$found"
done
holder=; { read -r holder </d.keep/hold/token; } 2>/dev/null || true; [ "$holder" = token ] || { rm -f "$busy" "$busy.$$"; exit 97; }
(
set -eu
umask 077
: > /d.keep/r1/finished
rm -f /d.keep/r1/undoing
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
)
code=$?
rm -f "$busy" "$busy.$$"
exit "$code"

=== guarded ends alone
copy: at most 3600.005 s, 8388608 bytes, exit codes 0
umask 077
holder=; { read -r holder </d.keep/hold/token; } 2>/dev/null || true; [ "$holder" = token ] || exit 97
born() {
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
  # shellcheck disable=SC2086
  set -- ${stat##*") "}
  case ${1:-Z} in Z|X) ;; *) printf %s "${20:-}" ;; esac
}
boot=
{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null || true
up() {
  now=0.0
  { read -r now _ </proc/uptime; } 2>/dev/null || true
  printf %s "${now%%.*}"
}
lives() {
  # shellcheck disable=SC2086
  set -- $1
  [ -n "${1:-}" ] || return 1
  [ -z "${2:-}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1
  [ -n "${1##*-}" ] && [ "$(born "${1%%-*}")" = "${1##*-}" ]
}
left() {
  # shellcheck disable=SC2086
  set -- $1
  more=$(( ${3:-$(up)} + ${4:-120} + 10 - $(up) ))
  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi
}
oust() {
  if ln "$busy.$$" "$1.${2%% *}" 2>/dev/null; then
    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"
    rm -f "$1.${2%% *}"
    return 0
  fi
  set -- "$1.${2%% *}"
  set -- "$1" "$(cat "$1" 2>/dev/null)"
  if [ -z "$2" ]; then return 0; fi
  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi
}
busy=/d.keep/busy
me="$$-$(born $$) ${boot:--} $(up) 3601 copy"
other() {
  name=$(printf %s "${1##* }" | tr -cd "A-Za-z0-9._-")
  printf "busy: %s, at most %s s more\n" "${name:-command}" "$(left "$1")" >&2
  exit 98
}
old=
{ read -r old </d.keep/hold/busy; } 2>/dev/null || true
if lives "$old"; then other "$old - $(up) 120 command"; fi
echo "$me" > "$busy.$$" || exit 1
tries=0
until ln "$busy.$$" "$busy" 2>/dev/null; do
  tries=$((tries + 1))
  if [ "$tries" -gt 9 ]; then echo "$busy cannot be made" >&2; rm -f "$busy.$$"; exit 1; fi
  found=$(cat "$busy" 2>/dev/null) || continue
  if lives "$found"; then rm -f "$busy.$$"; other "$found"; fi
  oust "$busy" "$found"
done
holder=; { read -r holder </d.keep/hold/token; } 2>/dev/null || true; [ "$holder" = token ] || { rm -f "$busy" "$busy.$$"; exit 97; }
kin() {
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || stat=
  # shellcheck disable=SC2086
  set -- ${stat##*") "}
  parent=${2:-1} group=${3:-}
}
sshd=${FLEETRECOVER_LOGIN:-$$}
while [ "$sshd" -gt 1 ]; do
  kin "$sshd"
  case $stat in "$sshd (sshd"*) break ;; esac
  sshd=$parent
done
kin $$
watcher=
if [ "$sshd" -gt 1 ] && [ "$group" = $$ ]; then
  since=$(born "$sshd")
  {
    while sleep 2; do [ "$(born "$sshd")" = "$since" ] || kill -TERM "-$group"; done
  } </dev/null >/dev/null 2>&1 3<&- 4>&- &
  watcher=$!
fi
(
set -eu
umask 077
rm -rf -- /d.keep/r1/partial /d.keep/r1/work /d.keep/r1/booted
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir /d.keep/r1/partial
copy() { cp -a --reflink=auto "$1" "$2" 2>/dev/null || { rm -rf -- "$2"; cp -a "$1" "$2"; }; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit 70; }
copy /d.keep/r1/original/member /d.keep/r1/partial/member
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
)
code=$?
[ -z "$watcher" ] || kill "$watcher" 2>/dev/null || true
rm -f "$busy" "$busy.$$"
exit "$code"

