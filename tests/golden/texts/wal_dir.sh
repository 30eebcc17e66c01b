=== back


=== data_there
[ -e /d/member ]

=== empty


=== into_copy


=== out


=== out_to_fresh


=== put


=== removed
for link in /d.keep/r1/wal-of-*; do
[ -L "$link" ] || continue
aside=$(readlink "$link"); top=${aside%/*}
case $top in /*.fleetrecover/r1) ;; *) continue ;; esac
rm -rf -- "$top"; rmdir "${top%/*}" 2>/dev/null || true
done

=== reunite


=== same_place


=== withdraw


=== back wal apart
if [ -d /fast/wal.fleetrecover/r1/original ]; then
rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
mv /fast/wal.fleetrecover/r1/original /fast/wal
sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi

=== data_there wal apart
{ [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }

=== empty wal apart
if [ ! -d /fast/wal ]; then
(umask 022; mkdir -p /fast); mkdir /fast/wal
like=/fast/wal.fleetrecover/r1/original; [ -d "$like" ] || like=/d
owner=$(stat -L -c %u:%g "$like")
[ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ] || { chown "$owner" /fast/wal && [ "$(stat -L -c %u:%g /fast/wal | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /fast/wal >&2; exit 1; }
chmod "$(stat -L -c %a "$like")" /fast/wal
chcon --reference="$like" /fast/wal 2>/dev/null || true
fi

=== into_copy wal apart
rm -rf -- /copy/wal
if [ -d /fast/wal.fleetrecover/r1/original ]; then
cp -a --reflink=auto /fast/wal.fleetrecover/r1/original /copy/wal 2>/dev/null || { rm -rf -- /copy/wal; cp -a /fast/wal.fleetrecover/r1/original /copy/wal; }
diff -rq /fast/wal.fleetrecover/r1/original /copy/wal >&2 || exit 70
fi

=== out wal apart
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

=== out_to_fresh wal apart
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

=== put wal apart
if [ -e /d.keep/r1/original/member/wal ]; then
if [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
diff -rq /d.keep/r1/original/member/wal /fast/wal >&2 || exit 65
else
[ ! -L /fast/wal.fleetrecover ] || exit 72
mkdir -p /fast/wal.fleetrecover/r1
[ "$(stat -c %u /fast/wal.fleetrecover)" = "$(id -u)" ] || exit 72
chmod 700 /fast/wal.fleetrecover /fast/wal.fleetrecover/r1
rm -rf -- /fast/wal.fleetrecover/r1/incoming
need=$(( $(du -sk /d.keep/r1/original/member/wal | cut -f1) + 1024 ))
free=$(stat -f -c '%a %S' /fast | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt "$need" ]; then echo "$need KiB needed, $free KiB free in" /fast >&2; exit 69; fi
cp -a /d.keep/r1/original/member/wal /fast/wal.fleetrecover/r1/incoming
diff -rq /d.keep/r1/original/member/wal /fast/wal.fleetrecover/r1/incoming >&2 || exit 70
chcon -R --reference=/fast/wal.fleetrecover/r1/original /fast/wal.fleetrecover/r1/incoming 2>/dev/null || true
sync -f /fast/wal.fleetrecover/r1/incoming 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/incoming; find -H /fast/wal.fleetrecover/r1/incoming -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
mv /fast/wal.fleetrecover/r1/incoming /fast/wal
sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- /d.keep/r1/original/wal-put; mv /d.keep/r1/original/member/wal /d.keep/r1/original/wal-put
sync -f /d.keep/r1/original 2>/dev/null || { dirname /d.keep/r1/original; find -H /d.keep/r1/original -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
[ -n "$(ls -A /fast/wal 2>/dev/null)" ] || exit 70
rm -rf -- /d.keep/r1/original/wal-put

=== removed wal apart
for link in /d.keep/r1/wal-of-*; do
[ -L "$link" ] || continue
aside=$(readlink "$link"); top=${aside%/*}
case $top in /*.fleetrecover/r1) ;; *) continue ;; esac
rm -rf -- "$top"; rmdir "${top%/*}" 2>/dev/null || true
done

=== reunite wal apart
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74
for link in /d.keep/*/wal-of-*; do
part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue
[ -d "$aside" ] && [ -e /d/member ] || continue
[ ! -e "$part/member" ] && [ ! -e "$part/no-member" ] || continue
[ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue
quiet
rmdir /fast/wal 2>/dev/null || [ ! -e /fast/wal ] || exit 65
mv "$aside" /fast/wal
sync -f /fast/wal 2>/dev/null || { dirname /fast/wal; find -H /fast/wal -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done

=== same_place wal apart
[ ! -L /d.keep/r1/wal-of-original ] || [ "$(readlink /d.keep/r1/wal-of-original)" = /fast/wal.fleetrecover/r1/original ] || exit 74

=== withdraw wal apart
if [ -d /fast/wal.fleetrecover/r1/original ] && [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; then
[ ! -e /fast/wal.fleetrecover/r1/"withdrawn" ] || exit 65
mkdir -p /d.keep/r1/"withdrawn"; : > /d.keep/r1/"withdrawn"/no-member
ln -sfn /fast/wal.fleetrecover/r1/"withdrawn" /d.keep/r1/wal-of-"withdrawn"
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /fast/wal /fast/wal.fleetrecover/r1/"withdrawn"
sync -f /fast/wal.fleetrecover/r1/"withdrawn" 2>/dev/null || { dirname /fast/wal.fleetrecover/r1/"withdrawn"; find -H /fast/wal.fleetrecover/r1/"withdrawn" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi

=== filled
[ -n "$(ls -A /fast/wal 2>/dev/null)" ]

=== into_copy_from
rm -rf -- /copy/wal
if [ -d /fast/wal ]; then
cp -a --reflink=auto /fast/wal /copy/wal 2>/dev/null || { rm -rf -- /copy/wal; cp -a /fast/wal /copy/wal; }
diff -rq /fast/wal /copy/wal >&2 || exit 70
fi

