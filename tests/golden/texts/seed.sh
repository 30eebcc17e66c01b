=== begin
seed-begin: at most 600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/work /d.keep/r1/booted
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir -p /d.keep/r1/partial/member/snap /d.keep/r1/partial/member/wal
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== copy_database
seed-database: at most 123.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cp -a --reflink=auto /from/db /d.keep/r1/partial/member/snap/db 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/snap/db; cp -a /from/db /d.keep/r1/partial/member/snap/db; }
diff -q /from/db /d.keep/r1/partial/member/snap/db >&2 || exit 70
undo: only the copy is changed, ends with the connection

=== receive
seed-receive: at most 243.0058 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cat > /d.keep/r1/partial/files
size=$(stat -c %s /d.keep/r1/partial/files); [ "$size" = 3005800 ] || { echo "received $size of 3005800 bytes" >&2; exit 70; }
undo: only the copy is changed

=== settle
seed-settle: at most 600.0116 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e /d.keep/r1/partial/files ]; then
left=$(stat -c %s /d.keep/r1/partial/files)
if [ "$left" -gt 3005700 ]; then
{ printf '\141'; tail -c +3005701 /d.keep/r1/partial/files | head -c 100; } > '/d.keep/r1/partial/member/wal/1 b.wal'
truncate -s 3005700 /d.keep/r1/partial/files
fi
if [ "$left" -gt 3000700 ]; then
{ printf '\141\000'; tail -c +3000701 /d.keep/r1/partial/files | head -c 5000; printf '\172'; } > /d.keep/r1/partial/member/wal/0.wal
truncate -s 64000000 /d.keep/r1/partial/member/wal/0.wal
truncate -s 3000700 /d.keep/r1/partial/files
fi
if [ "$left" -gt 3000000 ]; then
{ tail -c +3000001 /d.keep/r1/partial/files | head -c 700; } > /d.keep/r1/partial/member/snap/1.snap
truncate -s 3000000 /d.keep/r1/partial/files
fi
mv /d.keep/r1/partial/files /d.keep/r1/partial/member/snap/db
fi
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
owner=$(stat -L -c %u:%g "$like")
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial/member >&2; exit 1; }
chcon -R --reference="$like" /d.keep/r1/partial/member 2>/dev/null || true
sync -f /d.keep/r1/partial 2>/dev/null || { dirname /d.keep/r1/partial; find -H /d.keep/r1/partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: only the copy is changed, ends with the connection

=== settle on the survivor
seed-settle: at most 600.0116 s, 8388608 bytes, exit codes 0
set -eu
umask 077
{ head -c 700 /from/member/snap/1.snap; } > /d.keep/r1/partial/member/snap/1.snap
{ printf '\141\000'; tail -c +57 /from/member/wal/0.wal | head -c 5000; printf '\172'; } > /d.keep/r1/partial/member/wal/0.wal
truncate -s 64000000 /d.keep/r1/partial/member/wal/0.wal
{ printf '\141'; tail -c +57 '/from/member/wal/1 b.wal' | head -c 100; } > '/d.keep/r1/partial/member/wal/1 b.wal'
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
owner=$(stat -L -c %u:%g "$like")
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial/member >&2; exit 1; }
chcon -R --reference="$like" /d.keep/r1/partial/member 2>/dev/null || true
sync -f /d.keep/r1/partial 2>/dev/null || { dirname /d.keep/r1/partial; find -H /d.keep/r1/partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: only the copy is changed, ends with the connection

=== throw_away
seed-remove: at most 600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/work
undo: only a temporary copy is removed, ends with the connection

=== begin wal apart
seed-begin: at most 600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/work /d.keep/r1/booted
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir -p /d.keep/r1/partial/member/snap /d.keep/r1/partial/member/wal
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== copy_database wal apart
seed-database: at most 123.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cp -a --reflink=auto /from/db /d.keep/r1/partial/member/snap/db 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/snap/db; cp -a /from/db /d.keep/r1/partial/member/snap/db; }
diff -q /from/db /d.keep/r1/partial/member/snap/db >&2 || exit 70
undo: only the copy is changed, ends with the connection

=== receive wal apart
seed-receive: at most 243.0058 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cat > /d.keep/r1/partial/files
size=$(stat -c %s /d.keep/r1/partial/files); [ "$size" = 3005800 ] || { echo "received $size of 3005800 bytes" >&2; exit 70; }
undo: only the copy is changed

=== settle wal apart
seed-settle: at most 600.0116 s, 8388608 bytes, exit codes 0
set -eu
# the first 29 lines are those of settle

=== settle wal apart on the survivor
seed-settle: at most 600.0116 s, 8388608 bytes, exit codes 0
set -eu
umask 077
{ head -c 700 /from/member/snap/1.snap; } > /d.keep/r1/partial/member/snap/1.snap
{ printf '\141\000'; tail -c +57 /from/member/wal/0.wal | head -c 5000; printf '\172'; } > /d.keep/r1/partial/member/wal/0.wal
truncate -s 64000000 /d.keep/r1/partial/member/wal/0.wal
{ printf '\141'; tail -c +57 '/from/member/wal/1 b.wal' | head -c 100; } > '/d.keep/r1/partial/member/wal/1 b.wal'
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
owner=$(stat -L -c %u:%g "$like")
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial/member >&2; exit 1; }
chcon -R --reference="$like" /d.keep/r1/partial/member 2>/dev/null || true
sync -f /d.keep/r1/partial 2>/dev/null || { dirname /d.keep/r1/partial; find -H /d.keep/r1/partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: only the copy is changed, ends with the connection

=== throw_away wal apart
seed-remove: at most 600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/work
undo: only a temporary copy is removed, ends with the connection

=== copy_database small
seed-database: at most 120.000005 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cp -a --reflink=auto /from/db /d.keep/r1/partial/member/snap/db 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/snap/db; cp -a /from/db /d.keep/r1/partial/member/snap/db; }
diff -q /from/db /d.keep/r1/partial/member/snap/db >&2 || exit 70
undo: only the copy is changed, ends with the connection

=== contents
seed-contents: at most 63.0 s, 8388608 bytes, exit codes 0
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
head -c 512 /from/a | od -An -v -tx1 | tr -d ' \n'; echo
tail -c +65 '/from/b c' | head -c 3000000 | sha

=== settle with zeros
seed-settle: at most 600.0116 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e /d.keep/r1/partial/files ]; then
left=$(stat -c %s /d.keep/r1/partial/files)
if [ "$left" -gt 3005700 ]; then
{ printf '\141'; tail -c +3005701 /d.keep/r1/partial/files | head -c 100; } > '/d.keep/r1/partial/member/wal/1 b.wal'
truncate -s 3005700 /d.keep/r1/partial/files
fi
if [ "$left" -gt 3000700 ]; then
{ printf '\141\000'; tail -c +3000701 /d.keep/r1/partial/files | head -c 5000; printf '\172'; } > /d.keep/r1/partial/member/wal/0.wal
truncate -s 64000000 /d.keep/r1/partial/member/wal/0.wal
truncate -s 3000700 /d.keep/r1/partial/files
fi
if [ "$left" -gt 3000000 ]; then
{ tail -c +3000001 /d.keep/r1/partial/files | head -c 700; } > /d.keep/r1/partial/member/snap/1.snap
truncate -s 3000000 /d.keep/r1/partial/files
fi
mv /d.keep/r1/partial/files /d.keep/r1/partial/member/snap/db
fi
truncate -s 3000500 /d.keep/r1/partial/member/snap/db
owner=$(stat -L -c %u:%g /d)
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
chmod "$(stat -L -c %a /d)" /d.keep/r1/partial
chcon --reference=/d /d.keep/r1/partial 2>/dev/null || true
like=/d.keep/r1/original/member; [ -e "$like" ] || like=/d
owner=$(stat -L -c %u:%g "$like")
[ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ] || { chown "$owner" /d.keep/r1/partial && [ "$(stat -L -c %u:%g /d.keep/r1/partial | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial >&2; exit 1; }
[ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ] || { chown -R "$owner" /d.keep/r1/partial/member && [ "$(stat -L -c %u:%g /d.keep/r1/partial/member /d.keep/r1/partial/member/* /d.keep/r1/partial/member/*/* | sort -u)" = "$owner" ]; } || { echo "cannot change the owner to $owner:" /d.keep/r1/partial/member >&2; exit 1; }
chcon -R --reference="$like" /d.keep/r1/partial/member 2>/dev/null || true
sync -f /d.keep/r1/partial 2>/dev/null || { dirname /d.keep/r1/partial; find -H /d.keep/r1/partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: only the copy is changed, ends with the connection

=== send
seed-send: at most 123.0058 s, 4054376 bytes, exit codes 0
set -eu
head -c 3000000 /from/member/snap/db
head -c 700 /from/member/snap/1.snap
tail -c +57 /from/member/wal/0.wal | head -c 5000
tail -c +57 '/from/member/wal/1 b.wal' | head -c 100

=== send packed
seed-send: at most 123.008805 s, 4057381 bytes, exit codes 0
set -eu
{
head -c 3000000 /from/member/snap/db
head -c 700 /from/member/snap/1.snap
tail -c +57 /from/member/wal/0.wal | head -c 5000
tail -c +57 '/from/member/wal/1 b.wal' | head -c 100
} | gzip -1

=== receive packed
seed-receive: at most 243.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
gzip -d > /d.keep/r1/partial/files
size=$(stat -c %s /d.keep/r1/partial/files); [ "$size" = 3000000 ] || { echo "received $size of 3000000 bytes" >&2; exit 70; }
undo: only the copy is changed

=== fetch
seed-send: at most 120.00004 s, 1048616 bytes, exit codes 0
set -eu
head -c 30 /from/a
tail -c +101 /from/b | head -c 10

=== sample
seed-send: at most 122.097152 s, 3145728 bytes, exit codes 0
set -eu
tail -c +15728641 /from/a | head -c 1572864
tail -c +5242981 /from/b | head -c 524288

=== has_gzip
has-gzip: at most 20.0 s, 8388608 bytes, exit codes 0
command -v gzip || :

=== noise
link-sample: at most 60.0 s, 4194304 bytes, exit codes 0
head -c 2097152 /dev/urandom

