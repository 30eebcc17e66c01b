"""Units and settings of the distributions that run etcd under systemd."""

import base64
from collections.abc import Mapping
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.facts import Container
from fleetrecover.runtime import Listed
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell.base import Probe

HOME = "/var/lib/rancher/k3s/server/db/etcd"
TLS = "/var/lib/rancher/k3s/server/tls/etcd"
SETTINGS = f"""advertise-client-urls: https://10.0.0.1:2379
client-transport-security:
  cert-file: {TLS}/server-client.crt
  client-cert-auth: true
  key-file: {TLS}/server-client.key
  trusted-ca-file: {TLS}/server-ca.crt
data-dir: {HOME}
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
force-new-cluster: true
heartbeat-interval: 500
listen-client-http-urls: https://127.0.0.1:2382
listen-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379
listen-peer-urls: https://127.0.0.1:2380,https://10.0.0.1:2380
log-outputs:
- stderr
logger: zap
name: server-1-5eed0001
socket-options:
  reuse-port: true
"""
"""As k3s writes it (`pkg/daemons/executor/executor.go`, ETCDConfig), after a reset of its own."""
UNIT = "ExecStart={ path=/usr/local/bin/k3s ; argv[]=/usr/local/bin/k3s server ; ignore_errors=no ; x }"


PATRONI = (
    "ExecStart={ path=/usr/local/bin/etcd ; argv[]=/usr/local/bin/etcd --config-file=/etc/etcd.yml ; ignore_errors=no }",
)
KUBESPRAY = (
    "ExecStart={ path=/usr/local/bin/etcd ; argv[]=/usr/local/bin/etcd ; ignore_errors=no ; start_time=[n/a] }",
)
YAML = "name: db1\ndata-dir: /srv/etcd\ninitial-advertise-peer-urls: http://10.0.0.1:2380\nforce-new-cluster: false\n"


def packed(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def part(*lines: str, file: str = "", name: str = "etcd", status: str = "exited") -> str:
    head = [f"{name}.service", f"name={name}", f"status={status}", "policy=always", "program=/x/etcd", "version=3.4.23"]
    return "\n".join([*head, *lines, *([f"file=/etc/x {packed(file)}"] if file else []), ""])


def found(*parts: str, files: Mapping[str, str] | None = None, wanted: str = "etcd") -> tuple[Container, ...]:
    def read(probe: Probe[Any]) -> Any:
        text = next((text for path, text in (files or {}).items() if path in probe.command.script), None)
        if text is None:
            raise FormatError("no such file", source="file")
        return text.encode()

    return Systemd().instances(Listed(tuple({"text": text} for text in parts), wanted), read)
