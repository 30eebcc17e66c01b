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
[ ! -s "$s/db/state.db" ] || echo sqlite
[ ! -s "$s/tls/etcd/server-ca.crt" ] || echo "ca=$(sha256sum <"$s/tls/etcd/server-ca.crt" | cut -c 1-64)"

=== server_checked
server-checked: at most 30.0 s, 8388608 bytes, exit codes 0
tries=0
until grep -qsE ':094D 0+:0000 0A' /proc/net/tcp /proc/net/tcp6 || [ "$tries" -ge 50 ]; do
  sleep 0.2; tries=$((tries + 1))
done

=== readiness
server-ready: at most 30.0 s, 8388608 bytes, exit codes 0
state=$(systemctl is-active -- k3s)
if [ "$state" != active ] || [ 6443 = 0 ] || ! command -v curl >/dev/null 2>&1; then echo "$state"; exit 0; fi
cd 'it'"'"'s $HOME; a b'/tls || exit 1
echo active
curl -q --silent --noproxy '*' --max-time 10 --cacert server-ca.crt --cert client-admin.crt \
  --key client-admin.key --output /dev/null --write-out '%{http_code}' https://127.0.0.1:6443/readyz
echo " $?"

=== send_token
server-token: at most 20.0 s, 8388608 bytes, exit codes 0
head -c 65536 'it'"'"'s $HOME; a b'/token

=== begin_join
begin-join: at most 60.0 s, 8388608 bytes, exit codes 0
shown: write 'it'"'"'s $HOME; a b.d/zz-fleetrecover-join.yaml': server: https://10.0.0.1:6443, and the cluster's token
if ExecStart has --server, write /etc/systemd/system/k3s.service.d/zz-fleetrecover-join.conf: the same with --server https://10.0.0.1:6443
set -eu
umask 077
token=$(sed "s/'/''/g")
[ -n "$token" ]
mkdir -p 'it'"'"'s $HOME; a b'.d
printf "server: %s\ntoken: '%s'\n" https://10.0.0.1:6443 "$token" >'it'"'"'s $HOME; a b.d/zz-fleetrecover-join.yaml'.new
mv -f 'it'"'"'s $HOME; a b.d/zz-fleetrecover-join.yaml'.new 'it'"'"'s $HOME; a b.d/zz-fleetrecover-join.yaml'
sync -f 'it'"'"'s $HOME; a b.d' 2>/dev/null || { dirname 'it'"'"'s $HOME; a b.d'; find -H 'it'"'"'s $HOME; a b.d' -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
unit=k3s.service url=https://10.0.0.1:6443 override=/etc/systemd/system/k3s.service.d/zz-fleetrecover-join.conf
… override-server-flag.sh
undo: the file is removed once the server has joined

=== end_join
end-join: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
if [ -e /etc/systemd/system/k3s.service.d/zz-fleetrecover-join.conf ]; then rm /etc/systemd/system/k3s.service.d/zz-fleetrecover-join.conf; systemctl daemon-reload; fi
rm -f 'it'"'"'s $HOME; a b.d/zz-fleetrecover-join.yaml'
undo: -

=== has
has-program: at most 20.0 s, 8388608 bytes, exit codes 0
if [ -x /usr/local/bin/etcd ] && [ "$(env -i /usr/local/bin/etcd --version 2>/dev/null | sed -n 's/^etcd Version: //p')" = 3.6.4 ]; then echo /usr/local/bin/etcd:v3.6.4; fi

=== save
program-save: at most 3600.0 s, 17179869184 bytes, exit codes 0
shown: tar -c etcd etcdctl etcdutl
cd /usr/local/bin && for f in etcd etcdctl etcdutl; do if [ -f $f ]; then echo $f; fi; done | tar -chf - -T -

=== load
program-load: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: tar -x -C /usr/local/bin
set -eu
umask 077
if [ -e /usr/local/bin/etcd ]; then echo "/usr/local/bin/etcd is there in another version" >&2; exit 1; fi
umask 022; rm -rf -- /usr/local/bin/.fleetrecover-new; mkdir -p /usr/local/bin/.fleetrecover-new
tar -xf - -C /usr/local/bin/.fleetrecover-new
for f in /usr/local/bin/.fleetrecover-new/*; do
  t=/usr/local/bin/${f##*/}; chown 0:0 "$f"; chmod 755 "$f"
  [ -e "$t" ] || mv "$f" "$t"
done
rm -rf -- /usr/local/bin/.fleetrecover-new
undo: the programs stay

=== install
program-install: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: tar -x -C /usr/local/bin
set -eu; umask 022
mkdir -p /usr/local/bin/.fleetrecover-new.$$; trap 'rm -rf -- /usr/local/bin/.fleetrecover-new.$$' EXIT
tar -xf - -C /usr/local/bin/.fleetrecover-new.$$
found=$(env -i /usr/local/bin/.fleetrecover-new.$$/etcd --version | sed -n 's/^etcd Version: //p')
case $found in 3.6.*) ;; *) echo "etcd reports the version '$found'", not 3.6 >&2; exit 1 ;; esac
sync -f /usr/local/bin/.fleetrecover-new.$$ 2>/dev/null || { dirname /usr/local/bin/.fleetrecover-new.$$; find -H /usr/local/bin/.fleetrecover-new.$$ -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
for f in /usr/local/bin/.fleetrecover-new.$$/*; do [ -e /usr/local/bin/"${f##*/}" ] || mv "$f" /usr/local/bin/; done

=== members by curl
member-list: at most 15.0 s, 8388608 bytes, exit codes 0
sh -c 'PATH=$PATH:/usr/local/bin:/usr/bin:/opt/bin:/usr/local/sbin:/usr/sbin
… etcdctl-by-curl.sh
exec env "$@"
' k3s ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=/server/tls/etcd/ca ETCDCTL_CERT=c ETCDCTL_KEY=k etcdctl --dial-timeout=3s --command-timeout=5s member list -w json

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
  sync -f /d.keep/r1/server-files.new 2>/dev/null || { dirname /d.keep/r1/server-files.new; find -H /d.keep/r1/server-files.new -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv /d.keep/r1/server-files.new /d.keep/r1/server-files
  sync -f /d.keep/r1/server-files 2>/dev/null || { dirname /d.keep/r1/server-files; find -H /d.keep/r1/server-files -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
fi
rm -rf -- token cred tls
sync -f 'it'"'"'s $HOME; a b' 2>/dev/null || { dirname 'it'"'"'s $HOME; a b'; find -H 'it'"'"'s $HOME; a b' -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: server/tls, cred and token are copied back from /d.keep/r1/server-files

=== restore_bootstrap
restore-server-files: at most 60.0 s, 8388608 bytes, exit codes 0
shown: cp -a /d.keep/r1/server-files/* 'it'"'"'s $HOME; a b'/   (if the run has moved them)
set -eu
umask 077
[ -d /d.keep/r1/server-files ] || exit 0
# find_data_users: print the containers or processes that use '/s/db/etcd'
find_data_users() (
set +e
FR_DATA=/s/db/etcd FR_WAL=''
… data-users.sh
FR_ONLY_ETCD=''
… data-users-processes.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }
mkdir -p 'it'"'"'s $HOME; a b'; cd 'it'"'"'s $HOME; a b'
away=/d.keep/r1/server-files-withdrawn; while [ -e "$away" ]; do away=$away-; done
  rm -rf -- "$away".new; mkdir "$away".new
  for f in token cred tls; do
    [ -e "$f" ] || continue
    cp -a "$f" "$away".new/
    diff -rq "$f" "$away".new/"$f" >&2 || exit 70
  done
  sync -f "$away".new 2>/dev/null || { dirname "$away".new; find -H "$away".new -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
  mv "$away".new "$away"
  sync -f "$away" 2>/dev/null || { dirname "$away"; find -H "$away" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
rm -rf -- token cred tls
for f in token cred tls; do [ ! -e /d.keep/r1/server-files/"$f" ] || cp -a /d.keep/r1/server-files/"$f" .; done
sync -f 'it'"'"'s $HOME; a b' 2>/dev/null || { dirname 'it'"'"'s $HOME; a b'; find -H 'it'"'"'s $HOME; a b' -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
mv /d.keep/r1/server-files "$away/restored"
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

