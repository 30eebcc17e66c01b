"""Read the settings of the etcd containers from RKE's state file (rancher/rke, types/rke_types.go)."""

import re
from collections.abc import Mapping
from typing import Any

from fleetrecover.inventory.from_rke import find_rke_config, get_snake_or_camel
from fleetrecover.runtime import RkeEtcd
from fleetrecover.util.parsing import parse_or_raise_format_error


def extract_etcd_settings(document: Any, source: str) -> RkeEtcd | None:
    """Return the etcd settings of a parsed `cluster.rkestate`, or None for any other document. Raises FormatError.

    The state file also holds private keys and S3 credentials. They are not returned.
    """
    config = find_rke_config(document) if isinstance(document, Mapping) else None
    return None if config is None else parse_or_raise_format_error(source, lambda: _build_rke_etcd(config))


def extract_etcd_certificates(document: Any, source: str) -> dict[str, bytes]:
    """Return etcd's certificates and keys, and the CA's certificate, by file name. Raises FormatError.

    Each is the one that RKE has deployed, or else the one that it was about to: a restore begins by emptying
    `currentState`, and a host whose `rke up` failed is only in `desiredState`.
    """

    def read() -> dict[str, bytes]:
        current = _extract_pem_files(document.get("currentState") or {})
        desired = _extract_pem_files(document.get("desiredState") or {})
        if "kube-ca.pem" in current and current["kube-ca.pem"] != desired.get("kube-ca.pem"):
            return current  # the members would reject a certificate from a CA that is not deployed yet
        return desired | current

    return parse_or_raise_format_error(source, read) if isinstance(document, Mapping) else {}


def _extract_pem_files(state: Mapping[str, Any]) -> dict[str, bytes]:
    files = {}
    for name, entry in (state.get("certificatesBundle") or {}).items():
        if name == "kube-ca" or name.startswith("kube-etcd-"):
            files[f"{name}.pem"] = entry.get("certificatePEM") or ""
        if name.startswith("kube-etcd-"):
            files[f"{name}-key.pem"] = entry.get("keyPEM") or ""
    return {name: text.encode() for name, text in files.items() if "-----BEGIN " in text}


def has_encryption_key(state: bytes, name: str) -> bool:
    """Return whether a state file's `encryptionConfig`, which is YAML inside a JSON string, has a key of that name."""
    configs = re.findall(rb'"encryptionConfig":\s*"((?:[^"\\]|\\.)*)"', state)
    return any(re.search(rb'name[\\": ]+' + re.escape(name.encode()) + rb"(?![\w.-])", config) for config in configs)


def _build_rke_etcd(config: Mapping[str, Any]) -> RkeEtcd:
    etcd = (config.get("services") or {}).get("etcd") or {}
    nodes = [node for node in config["nodes"] if "etcd" in (node.get("role") or ())]
    return RkeEtcd(
        image=str(etcd.get("image") or (config.get("systemImages") or {}).get("etcd") or ""),
        prefix=str(config.get("prefixPath") or "/"),
        user=f"{etcd['uid']}:{etcd['gid']}" if etcd.get("uid") and etcd.get("gid") else "",
        extra_args=tuple((str(name), str(value)) for name, value in (etcd.get("extraArgs") or {}).items()),
        repeated_args=tuple(
            (str(name), str(value)) for name, values in (etcd.get("extraArgsArray") or {}).items() for value in values
        ),
        extra_binds=tuple(map(str, etcd.get("extraBinds") or ())),
        extra_env=tuple(map(str, etcd.get("extraEnv") or ())),
        names=tuple(
            (
                str(get_snake_or_camel(node, "internal_address") or node["address"]),
                str(get_snake_or_camel(node, "hostname_override") or node["address"]),
            )
            for node in nodes
        ),
    )
