# Lists the snapshot directory $p: the file $only if that is set, or else at most $FR_MOST files.
# The files in the directory $kept and in the folder $hidden count too, if $kept is set.
# Without $heads it opens no file, and starts the same few processes however many there are.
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
set --
if [ -d "$r" ]; then
  echo exists=1
  [ -x "$r" ] || exit 0
  cd "$r" || exit 1
  if [ -n "$only" ]; then set -- "./$only"; else set -- ./*; fi
else
  # `test` gives the same answer for a directory that is absent, and for a mount that has lost its server.
  why=$(ls -dL "$r" 2>&1)
  case $why in *": Stale "* | *" not connected" | *" error" | *" is down") echo "$why" >&2; exit 1 ;; esac
fi
date +clock=%s
describe() {
  [ -f "$1" ] || return 0
  name=$(printf '%s' "${1##*/}" | od -An -v -tx1 | tr -d ' \n')
  head=$(head -c 128 "$1" 2>/dev/null | od -An -v -tx1 | tr -d ' \n')
  ok=1; [ -r "$1" ] || ok=0
  case $1 in "./$hidden"/*) key='hidden-file' ;; ./*) key='file' ;; *) key='kept-file' ;; esac
  stat -L -c "$key=$name %s %Y $ok $head" "$1" || true
}
if [ "$#" -gt "$FR_MOST" ]; then
  echo more=1
  set -f
  IFS='
'
  # shellcheck disable=SC2012,SC2046  # only ls sorts by time everywhere; a name with a newline is among those left out
  set -- $(ls -1tL 2>/dev/null | head -n "$FR_MOST" | sed 's|^|./|')
  unset IFS
fi
if [ -n "$kept" ]; then
  printf 'kept=%s\n' "$kept"
  if [ -n "$only" ]; then set -- "$@" "$kept/$only"; else set -- "$@" "$kept"/*; fi
  if [ -d "$r/$hidden" ]; then
    if [ -n "$only" ]; then set -- "$@" "./$hidden/$only"; else set -- "$@" "./$hidden"/*; fi
  fi
fi
if [ -n "$heads" ]; then
  for f; do describe "$f"; done
  exit 0
fi
# From here on a record ends with a slash after the name, the only byte that no name can have.
echo records=
for f; do
  [ -f "$f" ] || continue
  has_files=1
  [ -r "$f" ] || printf 'unreadable %s/\n' "$f"
done
[ -n "${has_files:-}" ] || exit 0
# One file may have gone since, or be a broken link. If stat describes none, the directory is not known to be empty.
found=$(stat -L -c '%f %s %Y %n/' "$@") || [ -n "$found" ] || exit 1
printf '%s\n' "$found"
