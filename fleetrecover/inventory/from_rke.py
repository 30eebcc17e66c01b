"""An inventory from RKE's cluster.yml or cluster.rkestate, or from Rancher's YAML of a cluster.

RKE: `nodes` with `role: [etcd]`, `address`, `internal_address`, `hostname_override`, `user`, `port`, `ssh_key_path` …,
`bastion_host`, `ssh_agent_auth`, `cluster_name` (rancher/rke v1.4, types/rke_types.go; in cluster.rkestate the same, in
camel case, below `currentState.rkeConfig`). Rancher's clusters have the same below `rancher_kubernetes_engine_config`, but
`nodes` only where they were imported from RKE.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from fleetrecover.errors import InputError
from fleetrecover.inventory.draft import (
    Draft,
    HostRow,
    format_gateway,
    parse_ssh_port,
    renamed_host_notes,
    reserve_unique_name,
    sanitize_cluster_name,
    text_or_none,
)
from fleetrecover.inventory.spelling import likely_typo_notes, unknown_key_notes
from fleetrecover.language import Ours, _, format_text, join_text

RKE_CONFIG = ("rancher_kubernetes_engine_config", "rancherKubernetesEngineConfig", "rkeConfig")
SOCKET = "/var/run/docker.sock"
CAMEL = {
    "internal_address": "internalAddress",
    "hostname_override": "hostnameOverride",
    "ssh_key_path": "sshKeyPath",
    "ssh_key": "sshKey",
    "ssh_cert": "sshCert",
    "ssh_cert_path": "sshCertPath",
    "ssh_agent_auth": "sshAgentAuth",
    "docker_socket": "dockerSocket",
    "bastion_host": "bastionHost",
    "cluster_name": "clusterName",
}

ROLES = ("etcd", "controlplane", "worker")
_LOGIN = ("address", "port", "user", "ssh_agent_auth", "ssh_key", "ssh_key_path", "ssh_cert", "ssh_cert_path")
NODE = (
    *_LOGIN,
    "internal_address",
    "role",
    "hostname_override",
    "docker_socket",
    "labels",
    "taints",
    "node_name",
    "nodeName",
)
"""The keys of a node and of a bastion host, and the relevant top-level keys (rke_types.go)."""
BASTION = (*_LOGIN, "ignore_proxy_env_vars", "ignoreProxyEnvVars")
TOP = ("nodes", "bastion_host", "cluster_name", "ssh_key_path", "ssh_cert_path", "ssh_agent_auth")
TOP_OTHERS = (
    "services",
    "network",
    "restore",
    "ingress",
    "addons",
    "monitoring",
    "authentication",
    "authorization",
    "dns",
)

WORDS = ("address", "internal_address", "hostname_override", "user", "port", "ssh_key_path")

Table = Mapping[str, Any]


def get_snake_or_camel(table: Table, key: str) -> Any:
    """A value by RKE's name for it in YAML, or by the one in its state file."""
    found = table.get(key)
    return table.get(CAMEL.get(key, key)) if found is None else found


def find_rke_config(data: Table) -> Table | None:
    """The part of a document that is an RKE configuration with nodes; None where there is none."""
    for each in _iter_candidate_configs(data):
        if isinstance(each.get("nodes"), list):
            return each
    return None


def _iter_candidate_configs(data: Table) -> Iterator[Table]:
    """Yield each possible RKE configuration: the document itself, RKE's state, and the forms of a Rancher cluster."""
    yield data
    for path in (
        ("currentState",),
        ("desiredState",),
        (),
        ("spec",),
        ("status", "appliedSpec"),
        ("appliedSpec",),
        ("spec", "rkeConfig"),
    ):
        table: Any = data
        for key in path:
            table = table.get(key) if isinstance(table, Mapping) else None
        for name in RKE_CONFIG:
            found = table.get(name) if isinstance(table, Mapping) else None
            if isinstance(found, Mapping):
                yield found


def refuse_rancher_without_nodes(data: Table, source: Path) -> None:
    """Raise InputError where the document is Rancher's, and names no nodes."""
    kind = f"{data.get('apiVersion', '')} {data.get('kind', '')}"
    is_rancher = any(True for each in _iter_candidate_configs(data) if each is not data) or "cattle.io" in kind
    if is_rancher:
        raise InputError(
            _("{source}: this Rancher cluster YAML lists no nodes", source=source),
            hint=_(
                "find an etcd node's address in Rancher under Cluster → Machines (or Nodes), then run `{init}`",
                init=Ours(("init", "--from", "root@NODE")),
            ),
        )


def draft_from_rke(data: Table, source: Path, cluster: str | None) -> Draft:
    """The inventory of the nodes with the role etcd. Raises InputError that names the node and what is wrong with it."""
    rows: list[HostRow] = []
    notes = [
        _("from RKE's {source}", source=source.name),
        *likely_typo_notes(map(str, data), _add_camel_case_keys(TOP), TOP_OTHERS, _("not an RKE key")),
    ]
    taken: set[str] = set()
    agent = _is_true_value(get_snake_or_camel(data, "ssh_agent_auth"))
    shared_key = None if agent else text_or_none(get_snake_or_camel(data, "ssh_key_path"))
    for number, node in enumerate(data["nodes"], 1):
        if not isinstance(node, Mapping) or not node.get("address"):
            raise InputError(
                _("{source}: node number {number} has no address", source=source, number=number),
                hint=_misspelled_key_advice(node),
            )
        who = _("node number {number} ({address})", number=number, address=node["address"])
        _refuse_non_scalar_values(node, source, _("node number {number}", number=number))
        roles = _parse_node_roles(node.get("role"), source, number)
        notes += [
            format_text("{}: {}", who, gateway_notes)
            for gateway_notes in unknown_key_notes(map(str, node), _add_camel_case_keys(NODE), _("not an RKE node key"))
        ]
        notes += [
            _("{host}: the role {details}", host=who, details=gateway_notes)
            for gateway_notes in unknown_key_notes(roles, ROLES, _("not an RKE role"))
        ]
        if "etcd" in roles:
            rows.append(
                _build_host_row(
                    node, source, taken, agent or _is_true_value(get_snake_or_camel(node, "ssh_agent_auth"))
                )
            )
            notes += renamed_host_notes(str(get_snake_or_camel(node, "hostname_override") or ""), rows[-1].name)
            notes += _unsupported_login_notes(str(node["address"]), node)
    if not rows:
        external = _external_etcd_urls(data)
        raise InputError(
            _("{source}: no node has the role etcd", source=source)
            + (_(": the cluster uses an external etcd ({external})", external=external) if external else ""),
            hint=_("write hosts.toml for those hosts: see hosts.example.toml")
            if external
            else join_text("; ", notes[1:]),
        )
    if agent or any(_is_true_value(get_snake_or_camel(node, "ssh_agent_auth")) for node in data["nodes"]):
        notes.append(_("ssh_agent_auth: keys come from the ssh agent, so no key file is set"))
    ssh: dict[str, Any] = {"key": shared_key} if shared_key else {}
    gateway, gateway_notes = _parse_bastion_host(get_snake_or_camel(data, "bastion_host"), source)
    name, changed = sanitize_cluster_name(cluster or text_or_none(get_snake_or_camel(data, "cluster_name")), "local")
    s3, about_s3 = _extract_s3_settings(data)
    return Draft(name, tuple(rows), ssh=ssh | gateway, notes=(*notes, *gateway_notes, *changed, *about_s3), s3=s3)


def _extract_s3_settings(data: Table) -> tuple[dict[str, str], list[str]]:
    """Return `[snapshots.s3]` from `services.etcd.backup_config.s3backupconfig`, and notes. The keys are not copied."""
    table: Any = data
    for wanted in ("services", "etcd", "backupconfig", "s3backupconfig"):
        table = _normalize_keys(table).get(wanted)
    found = _normalize_keys(table)
    if not found.get("bucketname"):
        return {}, []
    names = {"bucket": "bucketname", "endpoint": "endpoint", "folder": "folder", "region": "region"}
    notes = [
        _("S3 credentials are not copied: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use ~/.aws/credentials")
    ]
    if found.get("customca"):
        notes.append(_("the bucket has a custom_ca: save it in a file and set ca_file under [snapshots.s3]"))
    return {key: str(found[name]) for key, name in names.items() if found.get(name)}, notes


def _normalize_keys(table: Any) -> Table:
    """Return a table with keys in lower case and without underscores. RKE, its state file and Rancher spell them differently."""
    return (
        {str(key).lower().replace("_", ""): value for key, value in table.items()} if isinstance(table, Mapping) else {}
    )


def _add_camel_case_keys(words: Sequence[str]) -> list[str]:
    """Return the keys as spelled in YAML and in RKE's state file."""
    return [*words, *(CAMEL[word] for word in words if word in CAMEL)]


def _misspelled_key_advice(node: Any) -> str:
    """Suggest the key that may be a misspelling of the node's address."""
    misspelt = (
        unknown_key_notes(map(str, node), _add_camel_case_keys(NODE), _("not an RKE node key"))
        if isinstance(node, Mapping)
        else []
    )
    return join_text("; ", misspelt)


def _build_host_row(node: Table, source: Path, taken: set[str], agent: bool) -> HostRow:
    address = str(node["address"]).strip("[]")
    internal = str(get_snake_or_camel(node, "internal_address") or address).strip("[]")
    return HostRow(
        name=reserve_unique_name(str(get_snake_or_camel(node, "hostname_override") or address), taken),
        address=address,
        etcd_address=internal if internal != address else None,
        user=text_or_none(node.get("user")),
        port=parse_ssh_port(node.get("port"), source, address),
        key=None if agent else text_or_none(get_snake_or_camel(node, "ssh_key_path")),
    )


def _parse_node_roles(found: Any, source: Path, number: int) -> list[str]:
    if found is None:
        return []
    if isinstance(found, str):
        return found.replace(",", " ").split()
    if not isinstance(found, list):
        raise InputError(
            _("{source}: node number {number}: role is not a list", source=source, number=number),
            hint=_("write role: [etcd]"),
        )
    return [str(each) for each in found]


def _is_true_value(value: Any) -> bool:
    return value is True or str(value).lower() == "true"


def _external_etcd_urls(data: Table) -> str:
    services = data.get("services")
    etcd = services.get("etcd") if isinstance(services, Mapping) else None
    urls = (etcd.get("external_urls") or etcd.get("externalUrls")) if isinstance(etcd, Mapping) else None
    return ", ".join(str(url) for url in urls) if isinstance(urls, list) else ""


def _unsupported_login_notes(who: str, table: Table, what: str = "key") -> list[str]:
    """Return notes on login settings of a node or bastion that hosts.toml cannot express. Secrets are never shown."""
    found = []
    if get_snake_or_camel(table, "ssh_key"):
        found.append(
            _(
                "{host}: its ssh_key is inline and is not copied: save it in a file of mode 0600 and set {subject} to "
                "that path",
                host=who,
                subject=what,
            )
        )
    path = text_or_none(get_snake_or_camel(table, "ssh_cert_path"))
    if path or get_snake_or_camel(table, "ssh_cert"):
        where = path or "PATH"
        found.append(
            _(
                "{host}: to use its ssh certificate, add `CertificateFile {location}` under `Host {host}` in "
                "~/.ssh/config",
                host=who,
                location=where,
            )
        )
    socket = text_or_none(get_snake_or_camel(table, "docker_socket"))
    if socket not in (None, SOCKET):
        found.append(
            _(
                "{host}: its docker socket is {socket}. Check that `docker ps` works for the login user (DOCKER_HOST)",
                host=who,
                socket=socket,
            )
        )
    return found


def _refuse_non_scalar_values(table: Table, source: Path, who: str) -> None:
    """Raise InputError for a list or mapping where a single value is required."""
    for key in WORDS:
        found = get_snake_or_camel(table, key)
        if isinstance(found, list | Mapping | bool):
            what = {list: _("a list"), bool: _("true or false")}.get(type(found), _("a table"))
            raise InputError(
                _(
                    "{source}: {host}: {key} is {subject}, but must be a single value",
                    source=source,
                    host=who,
                    key=key,
                    subject=what,
                )
            )


def _parse_bastion_host(bastion: Any, source: Path) -> tuple[dict[str, Any], list[str]]:
    if bastion and not isinstance(bastion, Mapping):
        raise InputError(
            _("{source}: bastion_host is not a mapping", source=source),
            hint=_("put address, user and port on separate lines under bastion_host:"),
        )
    if not bastion:
        return {}, []
    odd = [
        format_text("bastion_host: {}", each)
        for each in unknown_key_notes(map(str, bastion), _add_camel_case_keys(BASTION), _("not a bastion_host key"))
    ]
    if not bastion.get("address"):
        return {}, odd
    _refuse_non_scalar_values(bastion, source, "bastion_host")
    who = str(bastion["address"])
    port = parse_ssh_port(bastion.get("port") or 22, source, "bastion_host") or 22
    found = {"gateway": format_gateway(who, text_or_none(bastion.get("user")), port)}
    key = (
        None
        if _is_true_value(get_snake_or_camel(bastion, "ssh_agent_auth"))
        else text_or_none(get_snake_or_camel(bastion, "ssh_key_path"))
    )
    if key:
        found["gateway_key"] = key
    return found, [*odd, *_unsupported_login_notes(who, bastion, "gateway_key")]
