"""Queries of a host's kube-apiserver. The credentials are read and used on the host, and are never printed."""

from __future__ import annotations

import re
from dataclasses import dataclass

from fleetrecover import bounds, limits
from fleetrecover.commands.base import Probe
from fleetrecover.commands.shell import quote
from fleetrecover.language import _
from fleetrecover.model import Command, Result

MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
KUBECONFIGS = (
    "/etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml",
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/admin.conf",
)
"""RKE1's and kubeadm's files, for a host where no running controller manager names its own."""
LISTS = ("apis/coordination.k8s.io/v1/leases", "api/v1/configmaps", "apis/apps/v1/deployments")
"""Each kind has a watch cache with its own version. These change often, and the controller manager may list them."""

# A control plane that is a workload (vcluster, Kamaji) has its own network namespace. The files in /proc/PID/net have one
# inode per namespace, and unlike /proc/PID/ns they are readable without root.
FIND_PROCESS = """\
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
"""
DETECT = (
    f'{FIND_PROCESS}if [ -n "$(host_process kube-apiserver)" ] || [ -f {MANIFEST} ]; then echo api-server=yes; fi\n'
)
"""Prints `api-server=yes` on a control plane host. It is part of the survey's first probe, so it costs no round trip."""

# The key is written to a file that is already unlinked, and the token reaches curl on standard input.
# The versions of the listed objects count too: on 1.34 a list's own version follows etcd down within a minute, while the
# cache keeps the objects that etcd has lost (test_without_the_bump_the_lagging_case_fails_and_verify_says_so).
_SCRIPT = r"""(
@FIND@
flag() { tr '\0' '\n' <"$1/cmdline" | sed -n -e "s/^--$2=//p" -e "/^--$2\$/{n;p;}" | tail -n 1; }
skip() { echo "unknown=$1"; exit 0; }
[ ! -f @MANIFEST@ ] || echo installer=kubeadm
[ ! -f @RKE@ ] || echo installer=rke
server=$(host_process kube-apiserver)
if [ -z "$server" ]; then
  sed -n 's/^[^#]*--etcd-servers=\([^"'"'"' ]*\).*/etcd-servers=\1/p' @MANIFEST@ 2>/dev/null
  echo running=no
  exit 0
fi
echo "etcd-servers=$(flag "$server" etcd-servers)"
command -v curl >/dev/null || skip 'curl is not installed'
root= config=
manager=$(host_process kube-controller)
[ -z "$manager" ] || { root=$manager/root; config=$root$(flag "$manager" kubeconfig); }
for other in @KUBECONFIGS@; do [ -f "$config" ] && [ -r "$config" ] || { root= config=$other; }; done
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
    curl -q --config - --silent --globoff --noproxy '*' --max-time @SECONDS@ --cacert /dev/fd/5 "$@"
}
url=https://$address:${port:-6443}
for path in readyz healthz; do
  status=$(get --output /dev/null --write-out '%{http_code}' "$url/$path")
  code=$?
  [ "$status" = 404 ] || break
done
printf 'curl=%s\nstatus=%s\n' "$code" "$status"
[ "$code" = 0 ] || exit 0
for list in @LISTS@; do
  get --fail --header 'Accept: application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1' \
    "$url/$list?resourceVersion=0&pretty=false" | tr ',{}' '\n\n\n' | awk -F '"' '
      $2 == "resourceVersion" && before ~ /^(uid|selfLink|metadata)$/ && $4 + 0 > most + 0 { most = $4 }
      { before = $2 }
      END { print "version=" most }'
done
)
"""

_NO_RESPONSE = {7: "the connection was refused", 28: "the request timed out", 52: "it closed the connection"}
"""The exit codes of curl that mean the server is down. Others are faults of the client or its certificates."""


@dataclass(frozen=True)
class ApiServer:
    """The state of one host's API server.

    `ready` is None if it could not be queried; `reason` says why, or why it is not ready. `list_version` is the highest
    resourceVersion in its cached lists, or None. `installer` is "rke", "kubeadm" or empty.
    """

    etcd_servers: tuple[str, ...] = ()
    ready: bool | None = None
    reason: str = ""
    list_version: int | None = None
    installer: str = ""


def api_server() -> Probe[ApiServer]:
    """Query the API server of this host: its etcd endpoints, its readiness and the versions of its lists."""
    script = (
        _SCRIPT.replace("@FIND@", FIND_PROCESS)
        .replace("@MANIFEST@", MANIFEST)
        .replace("@RKE@", KUBECONFIGS[0])
        .replace("@KUBECONFIGS@", " ".join(KUBECONFIGS))
        .replace("@LISTS@", " ".join(LISTS))
        .replace("@SECONDS@", str(limits.API_REQUEST))
    )
    timeout = limits.PEEK + (2 + len(LISTS)) * limits.API_REQUEST
    shown = "curl https://API_SERVER/readyz, and the versions in its cached lists, with the controller manager's credentials"
    return Probe(Command("api-server", script, timeout=timeout, shown=shown, most=bounds.API_SERVER), _parse)


def _parse(result: Result) -> ApiServer:
    pairs = [line.partition("=")[::2] for line in result.text.splitlines()]
    values = dict(pairs)
    versions = [int(value) for key, value in pairs if key == "version" and re.fullmatch(r"[0-9]{1,19}", value)]
    servers = tuple(url for url in values.get("etcd-servers", "").split(",") if url)
    return ApiServer(servers, *_readiness(values), max(versions, default=None), values.get("installer", ""))


def _readiness(values: dict[str, str]) -> tuple[bool | None, str]:
    if values.get("running") == "no":
        return False, _("it is not running")
    if "unknown" in values:
        return None, values["unknown"]
    code, status = int(values["curl"]), int(values["status"] or 0)
    if code in _NO_RESPONSE:
        return False, _NO_RESPONSE[code]
    if code:
        return None, f"curl failed with exit code {code}"
    if status == 200:
        return True, ""
    return False if status >= 500 else None, f"/readyz returned HTTP {status}"


# The API server may be down with etcd, so its definition counts too. `cp` reads from a stopped container, and needs no root.
# The file is YAML or JSON, where a provider comes before its keys. Only the names leave the host.
_KEYS = r"""@FIND@
option() { tr -d "\"',\r" | sed -n -e 's/^[^#]*--encryption-provider-config=\([^] ]*\).*/\1/p' \
  -e '/--encryption-provider-config$/{n;s/^[- ]*//;p;}' | tail -n 1; }
server=$(host_process kube-apiserver)
if words=$(@CLI@ inspect --type container -f '{{range .Args}}{{println .}}{{end}}' kube-apiserver 2>/dev/null); then
  file=$(echo "$words" | option)
  show() { @CLI@ cp -L "kube-apiserver:$file" - | tar -xOf -; }
elif [ -n "$server" ]; then
  file=$(tr '\0' '\n' <"$server/cmdline" | option)
  show() { cat "$server/root$file"; }
elif [ -r @MANIFEST@ ]; then
  file=$(option <@MANIFEST@)
  show() { cat "$file"; }
else
  exit 0
fi
echo "file=$file"
[ -n "$file" ] || exit 0
text=$(show 2>/dev/null) && [ -n "$text" ] || { echo unreadable=1; exit 0; }
printf '%s\n' "$text" | sed 's/^ *#.*//; s/ #.*//' | tr -d "\"'\r" | tr ',{}[]' '\n\n\n\n\n' | awk '
  { sub(/^[- \t]*/, ""); word = $0; sub(/ *:.*/, "", word) }
  word ~ /^(aescbc|aesgcm|secretbox|kms)$/ { provider = word }
  word == "name" && provider { sub(/^name *: */, ""); sub(/ *$/, ""); print "key=" provider ":" $0 }'
"""


@dataclass(frozen=True)
class EncryptionKeys:
    """An API server's --encryption-provider-config, and its keys as `PROVIDER:NAME`; None if the file is unreadable."""

    file: str
    names: frozenset[str] | None


def encryption_keys(cli: str) -> Probe[EncryptionKeys | None]:
    """Read the names of the API server's encryption keys, whether it runs or not. None if the host has no API server."""
    script = _KEYS.replace("@FIND@", FIND_PROCESS).replace("@MANIFEST@", MANIFEST).replace("@CLI@", quote(cli))

    def parse(result: Result) -> EncryptionKeys | None:
        pairs = [line.partition("=")[::2] for line in result.text.splitlines()]
        values, names = dict(pairs), frozenset(value for key, value in pairs if key == "key")
        return EncryptionKeys(values["file"], None if "unreadable" in values else names) if "file" in values else None

    shown = "read the key names in the API server's --encryption-provider-config"
    return Probe(Command("encryption-keys", script, timeout=limits.LISTING, shown=shown, most=bounds.API_SERVER), parse)
