# Lists the snapshot directory $p.
r=$(readlink -f "$p" 2>/dev/null) || r=$p
[ -n "$r" ] || r=$p
echo "real=$r"
[ "$r" = "$p" ] || echo symlink=1
near=$r
while [ ! -d "$near" ]; do near=$(dirname "$near"); done
echo "free=$(free_kib "$near")"
login_facts
# what may not be looked into is not what is not there
if [ ! -x "$near" ] || { [ "$near" = "$r" ] && [ ! -r "$r" ]; }; then echo "forbidden=$near"; fi
[ -w "$near" ] || echo "unwritable=$near"
[ -d "$r" ] || exit 0
echo exists=1
n=0
for f in "$r"/*; do
  [ -f "$f" ] || continue
  n=$((n + 1)); [ "$n" -le "$FR_MOST" ] || { echo "more=1"; break; }
  name=$(printf '%s' "${f##*/}" | od -An -v -tx1 | tr -d ' \n')
  head=$(head -c 128 "$f" 2>/dev/null | od -An -v -tx1 | tr -d ' \n')
  ok=1; [ -r "$f" ] || ok=0
  stat -L -c "file=$name %s %Y $ok $head" "$f" || true
done
