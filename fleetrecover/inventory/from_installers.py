"""An inventory from the cluster file of KubeKey or sealos. These files hold passwords, so no error quotes a value.

    KubeKey 1 to 3   config-sample.yaml                kind Cluster: `hosts`, `roleGroups`, `etcd.type`
    KubeKey 4        inventory.yaml                    kind Inventory: `hosts` with a `connector`, `groups`, `vars`
    sealos 4, 5      ~/.sealos/default/Clusterfile     kind Cluster: `hosts` with `ips` and `roles`, `ssh`
    sealos 3         ~/.sealos/config.yaml             `masters`, `user`, `privatekey`

Both tools log in as root by default, and use sudo for any other user.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import yaml

from fleetrecover.errors import InputError
from fleetrecover.inventory.draft import (
    Draft,
    HostRow,
    default_cluster_name,
    parse_ssh_port,
    renamed_host_notes,
    reserve_unique_name,
    sanitize_cluster_name,
    uncopied_password_note,
)
from fleetrecover.language import _, format_text
from fleetrecover.util.documents import OverLimit, check_yaml_limits

_KUBEKEY, _SEALOS = "kubekey.kubesphere.io/", "apps.sealos.io/"
_MARK = re.compile(rf"""^[^#\n]*apiVersion["']?\s*:\s*["']?(?:{_KUBEKEY}|{_SEALOS})|^pkgurl:""", re.MULTILINE)
_PASSWORDS = ("password", "passwd", "pkPasswd", "pkpassword")
_KEY_FILES = ("privateKeyPath", "private_key", "pk", "privatekey")
_INLINE_KEYS = ("privateKey", "private_key_content", "pkData")


@dataclass(frozen=True)
class _Table:
    """A mapping in the file, which checks the type of each value that is read. `path` is its position, as in `spec.ssh`."""

    source: Path
    path: str
    values: Mapping[Any, Any]

    def subtable(self, key: str) -> _Table:
        return _Table(self.source, f"{self.path}{key}.", self._require_type(key, self.values.get(key), dict) or {})

    def subtable_list(self, key: str) -> list[_Table]:
        items = self._require_type(key, self.values.get(key), list) or []
        places = {f"{key}[{number}]": item for number, item in enumerate(items)}
        return [replace(self, values=places).subtable(place) for place in places]

    def string_value(self, key: str) -> str:
        return str(self._require_type(key, self.values.get(key), str | int) or "").strip()

    def string_list(self, key: str) -> list[str]:
        items = self._require_type(key, self.values.get(key), list) or []
        return [str(self._require_type(key, item, str | int)).strip() for item in items if item is not None]

    def with_defaults(self, defaults: _Table) -> _Table:
        """Return this table, with the values of `defaults` for the keys that it leaves empty."""
        own = {key: value for key, value in self.values.items() if value}
        return replace(self, values={**defaults.values, **own})

    def _require_type(self, key: str, value: Any, kind: Any) -> Any:
        if value is None or isinstance(value, kind):
            return value
        wanted = {dict: _("a mapping"), list: _("a list")}.get(kind, _("a single value"))
        raise InputError(_("{source}: {key} must be {wanted}", source=self.source, key=self.path + key, wanted=wanted))


@dataclass(frozen=True)
class _Node:
    """An etcd host. `login` has its user, port, key and password, under the tool's own names."""

    name: str
    address: str
    login: _Table
    internal: str = ""
    port: str = ""


@dataclass(frozen=True)
class _Cluster:
    tool: str
    nodes: Sequence[_Node]
    runtime: str | None
    notes: list[str] = field(default_factory=list)


def draft_from_installer(text: str, source: Path, cluster: str | None) -> Draft | None:
    """Return the inventory of a KubeKey or sealos file, or None for any other text. Raises InputError."""
    if not _MARK.search(text):
        return None
    documents = _parse_yaml_documents(text, source)
    for document in documents:
        version, kind = document.string_value("apiVersion"), document.string_value("kind")
        if version.startswith(_KUBEKEY) and kind == "Cluster":
            found = _parse_kubekey_cluster(document.subtable("spec"), is_first_format=version.endswith("/v1alpha1"))
        elif version.startswith(_KUBEKEY) and kind == "Inventory":
            found = _parse_kubekey_inventory(document.subtable("spec"))
        elif version.startswith(_SEALOS) and kind == "Cluster":
            found = _parse_sealos_cluster(document.subtable("spec"), documents)
        elif "pkgurl" in document.values:
            found = _Cluster(
                "sealos",
                [_parse_sealos_master(each, document) for each in document.string_list("masters")],
                "static-pod",
            )
        else:
            continue
        return _build_draft(found, source, cluster or document.subtable("metadata").string_value("name"))
    return None


def _parse_yaml_documents(text: str, source: Path) -> list[_Table]:
    try:
        check_yaml_limits(text)
        return [_Table(source, "", each) for each in yaml.safe_load_all(text) if isinstance(each, dict)]
    except OverLimit as error:
        raise InputError(format_text("{}, {}", source, error)) from error
    except (yaml.YAMLError, ValueError) as error:
        # The parser's own message would quote a password that begins with `*` or `!`.
        mark = getattr(error, "problem_mark", None)
        line = _(", line {line}", line=mark.line + 1) if mark else ""
        raise InputError(_("{path}{line}: not valid YAML", path=source, line=line)) from None


def error_suggesting_from_host(message: str) -> InputError:
    """Return the error for a file that does not tell where etcd runs."""
    return InputError(message, hint=_("name an etcd node in place of that file: --from HOST"))


def _external_etcd_error(source: Path) -> InputError:
    return error_suggesting_from_host(
        _("{source}: this cluster uses an external etcd, whose logins are not in the file", source=source)
    )


def _parse_kubekey_cluster(spec: _Table, *, is_first_format: bool) -> _Cluster:
    kind = spec.subtable("etcd").string_value("type")
    if kind == "external":
        raise _external_etcd_error(spec.source)
    hosts, groups = (
        {host.string_value("name"): host for host in spec.subtable_list("hosts")},
        spec.subtable("roleGroups"),
    )
    patterns = (
        groups.string_list("control-plane") + groups.string_list("master")
        if kind == "kubeadm"
        else groups.string_list("etcd")
    )
    nodes = {}
    for name in _expand_host_ranges(patterns):
        if name not in hosts:
            raise InputError(_("{source}: {name} is in a group, but not in spec.hosts", source=spec.source, name=name))
        internal = hosts[name].string_value("internalAddress").partition(",")[0]  # with dual stack, IPv4 comes first
        nodes[name] = _Node(name, hosts[name].string_value("address") or internal, hosts[name], internal)
    if is_first_format:
        note = _('KubeKey 1 runs etcd in Docker or as a service. For a service, set runtime = "systemd" under [etcd]')
        return _Cluster("KubeKey", list(nodes.values()), None, [note])
    return _Cluster("KubeKey", list(nodes.values()), "static-pod" if kind == "kubeadm" else "systemd")


def _expand_host_ranges(patterns: Sequence[str]) -> Iterator[str]:
    """Expand KubeKey's ranges of host names.

    >>> list(_expand_host_ranges(["db", "node[9:11]"]))
    ['db', 'node9', 'node10', 'node11']
    """
    for pattern in patterns:
        span = re.fullmatch(r"(.*)\[(\d{1,9}):(\d{1,9})\]", pattern)
        if span is None:
            yield pattern
        else:
            yield from (f"{span[1]}{number}" for number in range(int(span[2]), int(span[3]) + 1))


def _parse_kubekey_inventory(spec: _Table) -> _Cluster:
    groups = spec.subtable("groups")
    members = {str(group): _hosts_in_group(groups, str(group)) for group in groups.values}
    nodes = []
    for name in members.get("etcd") or members.get("kube_control_plane") or []:
        login = spec.subtable("vars").subtable("connector")
        for group, names in members.items():
            if name in names:
                login = groups.subtable(group).subtable("vars").subtable("connector").with_defaults(login)
        host = spec.subtable("hosts").subtable(name)
        login, internal = host.subtable("connector").with_defaults(login), host.string_value("internal_ipv4")
        address = login.string_value("host") or name
        # localhost is the machine that ran KubeKey, which need not be this one.
        nodes.append(_Node(name, internal if address == "localhost" else address, login, internal))
    if not members.get("etcd"):
        return _Cluster("KubeKey", nodes, "static-pod")
    note = _('if KubeKey\'s config has etcd.deployment_type: internal, set runtime = "static-pod" under [etcd]')
    return _Cluster("KubeKey", nodes, "systemd", [note])


def _hosts_in_group(groups: _Table, name: str) -> list[str]:
    below = [name]
    for group in below:
        below += [child for child in groups.subtable(group).string_list("groups") if child not in below]
    return list(dict.fromkeys(host for group in below for host in groups.subtable(group).string_list("hosts")))


def _parse_sealos_cluster(spec: _Table, documents: Sequence[_Table]) -> _Cluster:
    if any(document.subtable("etcd").subtable("external").values for document in documents):
        raise _external_etcd_error(spec.source)
    if any(re.search(r"(^|/)k3s\b", image) for image in spec.string_list("image")):
        raise error_suggesting_from_host(
            _("{source}: this cluster runs k3s, whose settings are on its nodes", source=spec.source)
        )
    nodes = []
    for hosts in spec.subtable_list("hosts"):
        if "master" in hosts.string_list("roles"):
            login = hosts.subtable("ssh").with_defaults(spec.subtable("ssh"))
            nodes += [_parse_sealos_master(address, login) for address in hosts.string_list("ips")]
    return _Cluster("sealos", nodes, "static-pod")


def _parse_sealos_master(written: str, login: _Table) -> _Node:
    """Return the node for one of sealos's addresses, which may have the SSH port."""
    with_port = re.fullmatch(r"(?:\[(.*)\]|([^:]*)):([^:]*)", written)
    if with_port is None:
        return _Node(written, written, login)
    address = with_port[1] or with_port[2] or ""
    return _Node(address, address, login, port=with_port[3])


def _build_draft(found: _Cluster, source: Path, cluster: str) -> Draft:
    if not found.nodes:
        raise error_suggesting_from_host(
            _("{source}: this {tool} file names no etcd host", source=source, tool=found.tool)
        )
    rows: list[HostRow] = []
    notes = [_("from {tool}'s {source}", tool=found.tool, source=source.name), *found.notes]
    taken: set[str] = set()
    for node in found.nodes:
        if not node.address:
            raise error_suggesting_from_host(
                _("{source}: the host {name} has no address", source=source, name=node.name)
            )
        row = HostRow(
            name=reserve_unique_name(node.name, taken),
            address=node.address,
            etcd_address=node.internal if node.internal not in ("", node.address) else None,
            user=node.login.string_value("user") or "root",
            port=parse_ssh_port(node.port or node.login.string_value("port"), source, node.name),
            key=_choose_ssh_key_file(node.login),
            runtime=found.runtime,
        )
        rows.append(row)
        notes += [*renamed_host_notes(node.name, row.name), *_uncopied_secret_notes(node.login)]
    name, changed = sanitize_cluster_name(cluster, default_cluster_name(rows))
    ssh = {"sudo": True} if any(row.user != "root" for row in rows) else {}
    return Draft(name, tuple(rows), ssh=ssh, notes=tuple(dict.fromkeys([*notes, *changed])))


def _choose_ssh_key_file(login: _Table) -> str | None:
    path = next(filter(None, map(login.string_value, _KEY_FILES)), None)
    # sealos writes its default key's path beside a password too, whether or not there is such a file.
    is_unused = path and login.values.get("passwd") and not os.path.exists(os.path.expanduser(path))  # noqa: PTH110, PTH111
    return None if is_unused else path


def _uncopied_secret_notes(login: _Table) -> Iterator[str]:
    for key in _PASSWORDS:
        if login.values.get(key):
            yield uncopied_password_note(key)
    for key in _INLINE_KEYS:
        if login.values.get(key):
            yield _("{key} was not copied. Save that key to a file, and name the file as `key` under [ssh]", key=key)
