# etcd serves its API as JSON too (api/etcdserverpb/rpc.proto), in k3s on a port of its own. 64-bit numbers come as strings.
# Up to 3.5 the gateway has no route for HashKV.
if ! command -v etcdctl >/dev/null 2>&1; then
  command -v curl >/dev/null 2>&1 || { echo 'etcdctl and curl: not found on this host' >&2; exit 127; }
  while [ "$1" != etcdctl ]; do export "${1?}"; shift; done
  config=${ETCDCTL_CACERT%/tls/etcd/*}/db/etcd/config
  url=$(sed -n 's/^listen-client-http-urls: *\([^,]*\).*/\1/p' "$config" 2>/dev/null)
  url=${url:-$ETCDCTL_ENDPOINTS} verb= last= body= seconds=
  while shift; [ "$#" != 0 ]; do
    case $1 in
      --) last=$2; break ;;
      -w) shift ;;
      --command-timeout=*) seconds=${1#*=} ;;
      --rev=*) body=$body'"revision":'${1#*=}, ;;
      --limit=*) body=$body'"limit":'${1#*=}, ;;
      --keys-only) body=$body'"keys_only":true,' ;;
      --consistency=s) body=$body'"serializable":true,' ;;
      --from-key | --prefix) body=$body'"range_end":"AA==",'; [ "$1$last" = "$1" ] || verb="$verb $1" ;;
      --*) ;;
      *) case $verb in '') verb=$1 ;; endpoint | member | alarm) verb="$verb $1" ;; *) last=$1 ;; esac ;;
    esac
  done
  post() {
    said=$(curl -q --silent --show-error --globoff --noproxy '*' --max-time "${seconds%s}" --cacert "$ETCDCTL_CACERT" \
      --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" --data "{${2%,}}" --write-out '%{http_code}' "$url/v3/$1") || exit 1
    case $1$said in
      *200) ;;
      */hashkv*404) echo 'unknown method HashKV' >&2; exit 1 ;;
      *) printf '%s\n' "$said" >&2; exit 1 ;;
    esac
    said=$(printf '%s\n' "${said%200}" | sed -E 's/, ([{"])/,\1/g; s/"(leader|revision)":"([0-9]+)"/"\1":\2/g')
  }
  case $verb in
    'endpoint status') post maintenance/status; said='[{"Status":'$said'}]' ;;
    'endpoint hashkv') post maintenance/hashkv "$body"; said='[{"HashKV":'$said'}]' ;;
    'endpoint health') post kv/range '"key":"aGVhbHRo"'; said="$url is healthy" ;;
    'alarm list') post maintenance/alarm ;;
    'member list') post cluster/member/list '"linearizable":true' ;;
    'member remove' | 'member promote') post "cluster/member/${verb#* }" "$(printf '"ID":"%u"' "0x$last")" ;;
    get) key=$(printf %s "$last" | base64 | tr -d '\n'); post kv/range "$body"'"key":"'"${key:-AA==}"'"' ;;
    *) echo "etcdctl: not found on this host, and '$verb' needs it" >&2; exit 127 ;;
  esac
  printf '%s\n' "$said"
  exit 0
fi
