=== configuration
server-configuration: at most 20.0 s, 8388608 bytes, exit codes 0
export LC_ALL=C
n=0
for f in 'it'"'"'s $HOME; a b' 'it'"'"'s $HOME; a b'.d/*; do
  case $f in 'it'"'"'s $HOME; a b'|*.[yY][aA][mM][lL]|*.[yY][mM][lL]) ;; *) continue ;; esac
  [ -f "$f" ] || continue
  [ -r "$f" ] || { echo "$f: permission denied" >&2; exit 1; }
  n=$((n + 1))
  [ "$n" -le 32 ] || { echo "$f: more than 32 configuration files" >&2; exit 1; }
  printf '%s %s\n' "$(head -c 65537 "$f" | base64 | tr -d '\n')" "$f"
done

=== server_files
server-files: at most 20.0 s, 8388608 bytes, exit codes 0
s='it'"'"'s $HOME; a b'
[ ! -s "$s/db/etcd/config" ] || echo config
[ ! -s "$s/token" ] || echo token
[ ! -s "$s/tls/etcd/server-ca.crt" ] || echo "ca=$(sha256sum <"$s/tls/etcd/server-ca.crt" | cut -c 1-64)"

=== keep_bootstrap
keep-server-files: at most 60.0 s, 8388608 bytes, exit codes 0
shown: mv 'it'"'"'s $HOME; a b'/{tls,cred,token} /d.keep/r1/server-files/   (they are another cluster's)
set -eu
umask 077
[ ! -e /s/db/etcd/member ] || exit 0
cd 'it'"'"'s $HOME; a b'
if [ ! -d /d.keep/r1/server-files ]; then
  rm -rf -- /d.keep/r1/server-files.new; mkdir /d.keep/r1/server-files.new
  for f in token cred tls; do
    [ -e "$f" ] || continue
    cp -a "$f" /d.keep/r1/server-files.new/
    diff -rq "$f" /d.keep/r1/server-files.new/"$f" >&2 || exit 70
  done
  sync; mv /d.keep/r1/server-files.new /d.keep/r1/server-files; sync
fi
rm -rf -- token cred tls
sync -f 'it'"'"'s $HOME; a b' 2>/dev/null || sync
undo: server/tls, cred and token are copied back from /d.keep/r1/server-files

=== restore_bootstrap
restore-server-files: at most 60.0 s, 8388608 bytes, exit codes 0
shown: cp -a /d.keep/r1/server-files/* 'it'"'"'s $HOME; a b'/   (if the run has moved them)
set -eu
umask 077
[ -d /d.keep/r1/server-files ] || exit 0
data=$(readlink -f /s/db/etcd 2>/dev/null) || data=/s/db/etcd
like=$(printf '%s' "$data" | sed 's/[][*?\\]/\\&/g')
if find /proc/[0-9]*/fd -maxdepth 1 -lname "$like/*" 2>/dev/null | grep -q .; then
  exit 71
fi
mkdir -p 'it'"'"'s $HOME; a b'; cd 'it'"'"'s $HOME; a b'
away=/d.keep/r1/server-files-withdrawn; while [ -e "$away" ]; do away=$away-; done
  rm -rf -- "$away".new; mkdir "$away".new
  for f in token cred tls; do
    [ -e "$f" ] || continue
    cp -a "$f" "$away".new/
    diff -rq "$f" "$away".new/"$f" >&2 || exit 70
  done
  sync; mv "$away".new "$away"; sync
rm -rf -- token cred tls
for f in token cred tls; do [ ! -e /d.keep/r1/server-files/"$f" ] || cp -a /d.keep/r1/server-files/"$f" .; done
sync -f 'it'"'"'s $HOME; a b' 2>/dev/null || sync
mv /d.keep/r1/server-files "$away/restored"
sync -f /d.keep/r1 2>/dev/null || sync
undo: -

