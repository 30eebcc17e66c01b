# The key is written to a file that is already unlinked, and the token reaches curl on standard input.
# The versions of the listed objects count too: on 1.34 a list's own version follows etcd down within a minute, while the
# cache keeps the objects that etcd has lost (test_without_the_bump_the_lagging_case_fails_and_verify_says_so).
(
flag() { tr '\0' '\n' <"$1/cmdline" | sed -n -e "s/^--$2=//p" -e "/^--$2\$/{n;p;}" | tail -n 1; }
skip() { echo "unknown=$1"; exit 0; }
[ ! -f "$FR_MANIFEST" ] || echo installer=kubeadm
[ ! -f "$FR_RKE" ] || echo installer=rke
server=$(host_process kube-apiserver)
if [ -z "$server" ]; then
  sed -n 's/^[^#]*--etcd-servers=\([^"'"'"' ]*\).*/etcd-servers=\1/p' "$FR_MANIFEST" 2>/dev/null
  echo running=no
  echo "next-start=$(next_start_by kube-apiserver)"
  exit 0
fi
echo "etcd-servers=$(flag "$server" etcd-servers)"
if is_younger_than "$FR_STARTUP" "$server"; then echo new=yes; fi
command -v curl >/dev/null || skip 'curl is not installed'
root= config=
manager=$(host_process kube-controller)
[ -z "$manager" ] || { root=$manager/root; config=$root$(flag "$manager" kubeconfig); }
for other in $FR_KUBECONFIGS; do [ -f "$config" ] && [ -r "$config" ] || { root= config=$other; }; done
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
    curl -q --config - --silent --globoff --noproxy '*' --max-time "$FR_SECONDS" --cacert /dev/fd/5 "$@"
}
url=https://$address:${port:-6443}
for path in readyz healthz; do
  status=$(get --output /dev/null --write-out '%{http_code}' "$url/$path")
  code=$?
  # Before Kubernetes 1.16 there is no /readyz, and no role allows that path.
  case $status in 403 | 404) ;; *) break ;; esac
done
printf 'curl=%s\nstatus=%s\n' "$code" "$status"
[ "$code" = 0 ] || exit 0
for list in $FR_LISTS; do
  get --fail --header 'Accept: application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1' \
    "$url/$list?resourceVersion=0&pretty=false" | tr ',{}' '\n\n\n' | awk -F '"' '
      $2 == "resourceVersion" && before ~ /^(uid|selfLink|metadata)$/ && $4 + 0 > most + 0 { most = $4 }
      { before = $2 }
      END { print "version=" most }'
done
)
