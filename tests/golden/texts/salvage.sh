=== intact_rows
tree-check: at most 60.073728 s, 8388608 bytes, exit codes 0
shown: check every page of it's $HOME; a b with perl
{ printf %s '6b6579
'; exec cat 'it'"'"'s $HOME; a b' >/dev/null 2>&1; } | LC_ALL=C perl -e '… tree-check.pl
' -- 'it'"'"'s $HOME; a b' 4096 3 9 none 5 32 67108864 7340032 2>/dev/null || true

=== file_part
file-part: at most 600.0 s, 1048596 bytes, exit codes 0
[ -r 'it'"'"'s $HOME; a b' ] || exit 1
tail -c +11 'it'"'"'s $HOME; a b' 2>/dev/null | head -c 20

=== begin
seed-begin: at most 600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
rm -rf -- /d.keep/r1/partial /d.keep/r1/salvaged
free=$(stat -f -c '%a %S' /d.keep/r1 | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "1028 KiB needed, $free KiB free in" /d.keep/r1 >&2; exit 69; fi
mkdir -p /d.keep/r1/partial/member/snap /d.keep/r1/partial/member/wal
undo: rm -rf /d.keep/r1/partial (a temporary copy), ends with the connection

=== copy_base
salvage-copy: at most 120.008192 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cp -a --reflink=auto 'it'"'"'s $HOME; a b' /d.keep/r1/partial/member/snap/db 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/snap/db; cp -a 'it'"'"'s $HOME; a b' /d.keep/r1/partial/member/snap/db; }
undo: only the copy is changed, ends with the connection

=== receive_base
salvage-receive: at most 240.008192 s, 8388608 bytes, exit codes 0
set -eu
umask 077
cat > /d.keep/r1/partial/member/snap/db
undo: only the copy is changed

=== assemble
salvage-assemble: at most 600.018 s, 8388608 bytes, exit codes 0
shown: write /d.keep/r1/partial/member: the database, SHA-256 abababababab; 0.wal, 1.wal, the last up to byte 512; 1.snap
mv /d.keep/r1/partial /d.keep/r1/salvaged
set -eu
umask 077
: >> /d.keep/r1/partial/member/snap/db
truncate -s 8192 /d.keep/r1/partial/member/snap/db
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
[ "$(sha < /d.keep/r1/partial/member/snap/db)" = abababababababababababababababababababababababababababababababab ] || { echo "the database is not the one that was checked" >&2; exit 70; }
cp -a --reflink=auto /d.keep/r1/original/member/wal/0.wal /d.keep/r1/partial/member/wal/0.wal 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/wal/0.wal; cp -a /d.keep/r1/original/member/wal/0.wal /d.keep/r1/partial/member/wal/0.wal; }
{ head -c 512 /d.keep/r1/original/member/wal/1.wal && printf '\000\377'; } > /d.keep/r1/partial/member/wal/1.wal
size=$(stat -c %s /d.keep/r1/original/member/wal/1.wal); [ "$(stat -c %s /d.keep/r1/partial/member/wal/1.wal)" -ge "$size" ] || truncate -s "$size" /d.keep/r1/partial/member/wal/1.wal
cp -a --reflink=auto /d.keep/r1/original/member/snap/1.snap /d.keep/r1/partial/member/snap/1.snap 2>/dev/null || { rm -rf -- /d.keep/r1/partial/member/snap/1.snap; cp -a /d.keep/r1/original/member/snap/1.snap /d.keep/r1/partial/member/snap/1.snap; }
sync -f /d.keep/r1/partial 2>/dev/null || { dirname /d.keep/r1/partial; find -H /d.keep/r1/partial -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /d.keep/r1/partial /d.keep/r1/salvaged
undo: only the copy is changed, ends with the connection

