# Lists the snapshot directory $p: the file $only if that is set, or else at most $FR_MOST files.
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
date +clock=%s
describe() {
  [ -f "$1" ] || return 0
  name=$(printf '%s' "${1##*/}" | od -An -v -tx1 | tr -d ' \n')
  head=$(head -c 128 "$1" 2>/dev/null | od -An -v -tx1 | tr -d ' \n')
  ok=1; [ -r "$1" ] || ok=0
  stat -L -c "file=$name %s %Y $ok $head" "$1" || true
}
if [ -n "$only" ]; then set -- "$r/$only"; else set -- "$r"/*; fi
if [ "$#" -le "$FR_MOST" ]; then
  for f; do describe "$f"; done
else
  echo more=1
  # shellcheck disable=SC2012  # only ls sorts by time everywhere; a name with a newline is among those left out
  ls -1tL "$r" 2>/dev/null | head -n "$FR_MOST" | while IFS= read -r f; do describe "$r/$f"; done
fi
