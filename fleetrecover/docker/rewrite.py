"""The changes that a recovery makes to a container, each a named function on its spec.

- `derive_isolated_container`: the reset, `--force-new-cluster` on a copy of the data, without network or restart policy.
- `derive_normal_container`: the normal start, with `--force-new-cluster` removed from flags and variables.
- `derive_joining_container`: the start of a member that `member add` has announced.
- `replace_member_identity`: another member's container, derived from this one.

The rule that must never be broken is checked in `require_isolated_if_forced` and `refuse_force_new_cluster`: the force
flag is never on a container that has a network or a restart policy.
"""

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlsplit

from fleetrecover.docker.etcd_config import set_etcd_flags, with_argv
from fleetrecover.docker.parts import NO_ENDPOINT, Bind, Endpoint, Mount
from fleetrecover.docker.spec import ContainerSpec, container_to_host_path, find_mount_for_path
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import (
    EtcdCommand,
    EtcdConfig,
    format_initial_cluster,
    parse_bool_flag,
    parse_initial_cluster,
)
from fleetrecover.language import _, format_text
from fleetrecover.util.text import clean_path, is_path_inside, split_words

CLIENT_URL = "http://127.0.0.1:2379"
PEER_URL = "http://127.0.0.1:2380"

_DROPPED_WHEN_ISOLATED = split_words(
    "cert-file key-file trusted-ca-file ca-file client-cert-auth client-crl-file client-cert-allowed-hostname auto-tls"
    " client-cert-file client-key-file peer-cert-file peer-key-file peer-trusted-ca-file peer-ca-file"
    " peer-client-cert-auth peer-crl-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-auto-tls"
    " peer-client-cert-file peer-client-key-file peer-skip-client-san-verification"
    " experimental-peer-skip-client-san-verification cipher-suites tls-min-version tls-max-version"
    " self-signed-cert-validity listen-metrics-urls listen-client-http-urls host-whitelist cors"
    " discovery discovery-srv discovery-srv-name discovery-fallback discovery-proxy discovery-endpoints discovery-token"
    " initial-cluster-state initial-corrupt-check experimental-initial-corrupt-check"
    " corrupt-check-time experimental-corrupt-check-time"
)
_ETCDCTL = split_words("ETCDCTL_ENDPOINT ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_CA_FILE")
_DISCOVERY = split_words(
    "discovery discovery-srv discovery-srv-name discovery-fallback discovery-endpoints discovery-token"
)


# --- the invariant ---


def has_force_new_cluster(spec: ContainerSpec) -> bool:
    """Whether `--force-new-cluster` is on: as a flag in any spelling, or as ETCD_FORCE_NEW_CLUSTER.

    A command that cannot be parsed counts as having it if the name occurs anywhere in it.
    """
    if parse_bool_flag(_true_unless_clearly_false(spec.environment.get("ETCD_FORCE_NEW_CLUSTER"))):
        return True
    try:
        return parse_bool_flag(_true_unless_clearly_false(EtcdCommand.from_spec(spec).flag_value("force-new-cluster")))
    except Unsupported:
        return any("force-new-cluster" in word for word in spec.argv)


def _true_unless_clearly_false(value: str | None) -> str:
    """Treat an invalid boolean as true, because missing the force flag is the dangerous error."""
    return "true" if value and value not in ("0", "f", "F", "false", "FALSE", "False") else "false"


def require_isolated_if_forced(spec: ContainerSpec) -> None:
    """Raise Refused if a container with the force flag has a network, ports or a restart policy."""
    if has_force_new_cluster(spec):
        require_isolated_container(spec, "--force-new-cluster")


def require_isolated_container(spec: ContainerSpec, what: str = _("a test copy of the data")) -> None:
    """Raise Refused if a container has a network, ports or a restart policy. `what` names its content in the message."""
    if spec.network != "none" or spec.endpoint != NO_ENDPOINT or spec.more_networks or spec.links:
        raise Refused(
            _(
                "{subject} needs an isolated container, but {container} has --network={network}",
                subject=what,
                container=spec.name or spec.image,
                network=spec.network or _("default"),
            )
        )
    if spec.restart:
        raise Refused(
            _(
                "{subject} needs an isolated container, but {container} has --restart={restart}",
                subject=what,
                container=spec.name or spec.image,
                restart=spec.restart,
            )
        )
    if spec.publish or spec.publish_all:
        raise Refused(
            _(
                "{subject} needs an isolated container, but {container} has published ports",
                subject=what,
                container=spec.name or spec.image,
            )
        )


def refuse_force_new_cluster(spec: ContainerSpec) -> None:
    """Raise Refused if the force flag is set. Every container that will serve clients is checked."""
    if has_force_new_cluster(spec):
        raise Refused(
            _(
                "--force-new-cluster is set on {container}, which would serve clients: {argv}",
                container=spec.name or spec.image,
                argv=" ".join(spec.argv),
            )
        )


# --- the reset ---


def derive_isolated_container(
    spec: ContainerSpec,
    *,
    name: str,
    data_host_path: str,
    labels: Mapping[str, str],
    wal_host_path: str | None = None,
    extra: Mapping[str, str] | None = None,
    force: bool = True,
) -> ContainerSpec:
    """Return the isolated container that resets the copy at `data_host_path` to a one-member cluster.

    Without `force`, the copy already is one. It is mounted at the data directory's path, and all other mounts are
    read-only. etcd uses plain HTTP on loopback, so expired certificates do not matter. There is no network and no
    restart policy. `wal_host_path` is the copy of a separate WAL directory. `extra` are further flags
    (`snapshot-count`).

    Raises Unsupported if the data or WAL directory is not mounted from the host.
    """
    config = EtcdConfig.from_spec(spec)
    copies = {config.data_dir: data_host_path}
    if config.separate_wal_dir and wal_host_path is not None:
        copies[config.wal_dir] = wal_host_path
    elif config.wal_dir and not is_path_inside(config.wal_dir, config.data_dir):
        raise Unsupported(
            _("--wal-dir={wal_dir} is outside the data directory, and no copy of it was given", wal_dir=config.wal_dir)
        )
    settings: dict[str, str | None] = dict.fromkeys(_DROPPED_WHEN_ISOLATED)
    settings |= {
        "listen-client-urls": CLIENT_URL,
        "advertise-client-urls": CLIENT_URL,
        "listen-peer-urls": PEER_URL,
        "initial-advertise-peer-urls": PEER_URL,
        "initial-cluster": format_initial_cluster({config.name: PEER_URL}),
        "heartbeat-interval": "10",
        "election-timeout": "100",
        **(extra or {}),
    }
    spec = _unset_env_variables(set_etcd_flags(spec, settings), _ETCDCTL)
    spec = _mount_data_copies(_add_force_new_cluster(spec) if force else _remove_force_new_cluster(spec), copies)
    result = _strip_network_and_restart(replace(spec, name=name, labels=_merge_labels(spec, labels)))
    require_isolated_container(result)
    return result


def _strip_network_and_restart(spec: ContainerSpec) -> ContainerSpec:
    """Remove the network, the restart policy, the health check and every tie to another container."""
    return replace(
        spec,
        restart="",
        auto_remove=False,
        network="none",
        endpoint=NO_ENDPOINT,
        more_networks=(),
        mac_address="",
        links=(),
        publish=(),
        publish_all=False,
        expose=(),
        healthcheck=None,
        pid="" if spec.pid.startswith("container:") else spec.pid,
        ipc="" if spec.ipc.startswith("container:") else spec.ipc,
    )


def _unset_env_variables(spec: ContainerSpec, names: tuple[str, ...]) -> ContainerSpec:
    """Take variables out of the environment; one that the image sets is given by name alone, which unsets it."""
    from_image = {entry.partition("=")[0] for entry in (spec.from_image.env if spec.from_image else ())}
    kept = tuple(entry for entry in spec.env if entry.partition("=")[0] not in names)
    return replace(spec, env=(*kept, *(name for name in names if name in from_image)))


def _add_force_new_cluster(spec: ContainerSpec) -> ContainerSpec:
    spec = _remove_force_new_cluster(spec)
    command = EtcdCommand.from_spec(spec)
    return with_argv(spec, (*command.argv, "--force-new-cluster"))


def _remove_force_new_cluster(spec: ContainerSpec) -> ContainerSpec:
    return set_etcd_flags(spec, {"force-new-cluster": None})


def _mount_data_copies(spec: ContainerSpec, copies: Mapping[str, str]) -> ContainerSpec:
    """Mount each copy over its container path; drop the mounts that held those paths, make the others read-only."""
    dropped: set[str] = set()
    modes: dict[str, tuple[str, ...]] = {}
    for path in copies:
        point = find_mount_for_path(spec, path)
        if point is None or container_to_host_path(spec, path) is None:
            raise Unsupported(
                _(
                    "{path} of {container} is not mounted from the host, so it cannot be copied",
                    path=path,
                    container=spec.name or spec.image,
                )
            )
        dropped.add(point.destination)
        bind = next(
            (Bind.parse(text) for text in spec.binds if Bind.parse(text).destination == point.destination), None
        )
        modes[path] = tuple(mode for mode in bind.modes if mode != "ro") if bind else ()
    for path in copies:
        if any(
            is_path_inside(other.destination, path) and other.destination not in dropped
            for other in _list_mount_targets(spec)
        ):
            raise Unsupported(_("another mount is below {path}: a copy of that directory would miss it", path=path))
    binds = [Bind(source, clean_path(path), modes[path]).text for path, source in copies.items()]
    for text in spec.binds:
        bind = Bind.parse(text)
        if bind.destination not in dropped:
            kept = tuple(mode for mode in bind.modes if mode not in ("rw", "ro", "Z"))
            binds.append(Bind(bind.source, bind.destination, ("ro", *kept)).text)
    return replace(
        spec,
        binds=tuple(binds),
        mounts=tuple(
            replace(mount, read_only=mount.kind in ("bind", "volume") or mount.read_only)
            for mount in spec.mounts
            if clean_path(mount.target) not in dropped
        ),
        volumes=tuple(path for path in spec.volumes if clean_path(path) not in dropped),
        volumes_from=tuple(f"{text.removesuffix(':rw').removesuffix(':ro')}:ro" for text in spec.volumes_from),
        mount_points=tuple(point for point in spec.mount_points if point.destination not in dropped),
    )


def _list_mount_targets(spec: ContainerSpec) -> list[Bind | _Target]:
    return [*(Bind.parse(text) for text in spec.binds), *(_Target(clean_path(mount.target)) for mount in spec.mounts)]


@dataclass(frozen=True)
class _Target:
    destination: str


# --- the starts ---


def derive_normal_container(spec: ContainerSpec, *, name: str, labels: Mapping[str, str]) -> ContainerSpec:
    """The container as it was, on the data it had, without `--force-new-cluster`: the survivor's normal start."""
    spec = preserve_anonymous_volumes(_remove_force_new_cluster(spec) if has_force_new_cluster(spec) else spec)
    result = replace(spec, name=name, labels=_merge_labels(spec, labels), auto_remove=False)
    refuse_force_new_cluster(result)
    return result


def derive_joining_container(
    spec: ContainerSpec,
    *,
    name: str,
    initial_cluster: Mapping[str, str] | str,
    labels: Mapping[str, str],
    restart: str | None = None,
    member_name: str | None = None,
) -> ContainerSpec:
    """The container of a member that was just added: state `existing`, and the cluster as the member list has it.

    `initial_cluster` is name → peer URL (several joined by commas), or the text of the flag; the member itself must be
    in it. The members keep the order of the container's own list, so that once all have rejoined the text is unchanged
    and RKE sees no difference. `restart` replaces the policy (`no` removes it); None keeps it.
    """
    members = parse_initial_cluster(
        initial_cluster if isinstance(initial_cluster, str) else format_initial_cluster(initial_cluster)
    )
    config = EtcdConfig.from_spec(spec)
    before = list(config.initial_cluster)
    text = format_initial_cluster(dict(sorted(members.items(), key=lambda item: _position_in_order(item[0], before))))
    own = member_name or config.name
    if own not in members:
        raise Refused(_("--initial-cluster={text} does not list the joining member {member}", text=text, member=own))
    values: dict[str, str | None] = dict.fromkeys((*_DISCOVERY, "force-new-cluster"))
    values |= {"initial-cluster": text, "initial-cluster-state": "existing"}
    if member_name is not None:
        values["name"] = member_name
    spec = preserve_anonymous_volumes(set_etcd_flags(spec, values))
    policy = spec.restart if restart is None else "" if restart == "no" else restart
    # `docker run` cannot express an exec-form health check, and a temporary container does not need one.
    checked = spec.healthcheck if spec.healthcheck and spec.healthcheck.is_expressible_in_cli else None
    result = replace(spec, name=name, restart=policy, healthcheck=checked, auto_remove=False)
    result = replace(result, labels=_merge_labels(spec, labels))
    refuse_force_new_cluster(result)
    return result


def _position_in_order(name: str, order: list[str]) -> int:
    return order.index(name) if name in order else len(order)


def _merge_labels(spec: ContainerSpec, labels: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    return tuple((dict(spec.labels) | dict(labels)).items())


def preserve_anonymous_volumes(spec: ContainerSpec) -> ContainerSpec:
    """Mount the anonymous volumes that the container had by their names: a new container would get empty ones."""
    taken = {Bind.parse(text).destination for text in spec.binds} | {clean_path(mount.target) for mount in spec.mounts}
    named = {
        point.destination: point.name
        for point in spec.mount_points
        if point.kind == "volume" and re.fullmatch(r"[0-9a-f]{64}", point.name) and point.destination not in taken
    }
    mounts: list[Mount] = []
    for mount in spec.mounts:
        point = next((item for item in spec.mount_points if item.destination == clean_path(mount.target)), None)
        anonymous = mount.kind == "volume" and not mount.source and point is not None
        mounts.append(replace(mount, source=point.name) if anonymous and point else mount)
    return replace(
        spec,
        binds=(*spec.binds, *(f"{volume}:{path}" for path, volume in sorted(named.items()))),
        volumes=tuple(path for path in spec.volumes if clean_path(path) not in named),
        mounts=tuple(mounts),
    )


# --- another member's container from this one's ---


@dataclass(frozen=True)
class Identity:
    """A member's names and addresses. `addresses` are IPs or DNS names, in the same order on both sides of an exchange.

    `dashed` are the addresses as RKE writes them in file names (`10-0-0-11`). They are derived if empty.
    """

    name: str
    addresses: tuple[str, ...]
    hostname: str = ""
    dashed: tuple[str, ...] = ()

    @property
    def dashed_addresses(self) -> tuple[str, ...]:
        """The dashed form of each address."""
        return self.dashed or tuple(re.sub(r"[.:]", "-", address) for address in self.addresses)


@dataclass(frozen=True)
class Replacement:
    """One value that an exchange changed: `place` as in `--name`, `env ETCD_NAME`, `label x`, `volume`, `hostname`."""

    place: str
    before: str
    after: str

    @property
    def text(self) -> str:
        """Two lines of a diff."""
        return format_text("- {} {}\n+ {} {}", self.place, self.before, self.place, self.after)


def extract_member_identity(spec: ContainerSpec, inspect: Mapping[str, Any] | None = None) -> Identity:
    """Return the container's etcd name, its advertised and listen addresses, and its host name."""
    config = EtcdConfig.from_spec(spec)
    urls = (*config.advertise_peer_urls, *config.advertise_client_urls, *config.listen_peer_urls)
    urls = (*urls, *config.listen_client_urls, *config.initial_cluster.get(config.name, ()))
    hosts = dict.fromkeys(urlsplit(url).hostname or "" for url in urls)
    addresses = tuple(host for host in hosts if host and not _is_loopback_or_wildcard(host))
    hostname = spec.hostname or str(((inspect or {}).get("Config") or {}).get("Hostname") or "")
    return Identity(config.name, addresses, hostname)


def _is_loopback_or_wildcard(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_unspecified


def replace_member_identity(
    spec: ContainerSpec, old: Identity, new: Identity
) -> tuple[ContainerSpec, tuple[Replacement, ...]]:
    """Derive another member's container by replacing `old` with `new`. Return it and the replacements.

    This covers etcd's flags, the environment, labels, binds and mounts, host and domain names, extra hosts, and the
    network settings except the MAC address, including comma lists. It leaves partial matches (10.0.0.1 in 10.0.0.11 or
    110.0.0.1), CA file names, and lists that name both members, since those describe the cluster.

    Raises Refused if the numbers of addresses differ, unless `new` has a single address.
    """
    swap = _Exchange(old, new)
    command = EtcdCommand.from_spec(spec)
    flags = []
    for flag in command.flags:
        value = flag.value
        changed = None if value is None else swap.replace_in_value(f"--{flag.name}", value, flag.name)
        flags.append(flag if changed is None else flag.with_value(changed))
    spec = with_argv(spec, EtcdCommand(command.prefix, tuple(flags)).argv)
    env = []
    for entry in spec.env:
        name, equals, value = entry.partition("=")
        flag_name = name.removeprefix("ETCD_").lower().replace("_", "-") if name.startswith("ETCD_") else ""
        env.append(
            format_text("{}={}", name, swap.replace_in_value(_("env {name}", name=name), value, flag_name))
            if equals
            else entry
        )
    labels = tuple((key, swap.replace_in_value(_("label {key}", key=key), value, "")) for key, value in spec.labels)
    binds = tuple(":".join(swap.path("volume", part) for part in text.split(":")) for text in spec.binds)
    mounts = tuple(
        replace(mount, source=swap.path("mount", mount.source), target=swap.path("mount", mount.target))
        for mount in spec.mounts
    )
    endpoint = swap.replace_in_endpoint(spec.endpoint)
    more_networks = tuple((network, swap.replace_in_endpoint(other)) for network, other in spec.more_networks)
    publish = tuple(replace(port, ip=swap.replace_in_value("publish", port.ip, "")) for port in spec.publish)
    result = replace(
        spec,
        env=tuple(env),
        labels=labels,
        binds=binds,
        mounts=mounts,
        endpoint=endpoint,
        more_networks=more_networks,
        publish=publish,
        hostname=swap.replace_hostname(spec.hostname),
        add_host=tuple(swap.replace_in_value("add-host", text, "") for text in spec.add_host),
        mount_points=(),
    )
    return result, tuple(swap.done)


_GENERIC = frozenset(
    split_words("etcd default member node server peer client master ca ssl tls pki kube localhost host")
)
_NAMING_FLAG = re.compile(
    r"name|initial-cluster|.*-urls|.*-file|data-dir|wal-dir|host-whitelist|cors|discovery.*|log-outputs?"
    r"|.*-cert-allowed-(cn|hostname)|.*instance-id"
)
"""The flags of etcd whose value can hold a member's or a host's name; elsewhere (`--initial-cluster-state=new`,
`--log-level=info`) a word that equals a name is a coincidence."""

_DOMAIN = r"(?:\.[0-9A-Za-z-]{1,63}){0,8}"
_CERTIFICATE = r"(?:-key|-cert|-peer|-client|-server)?\.(?:pem|crt|key|cert|cer|csr|p12)"


class _Exchange:
    """One exchange: the pattern for everything the old member is called, and what has been replaced so far."""

    def __init__(self, old: Identity, new: Identity) -> None:
        if not old.addresses or not new.addresses:
            raise Refused(_("no address of {old} is known", old=old.name if not old.addresses else new.name))
        if len(new.addresses) not in (1, len(old.addresses)):
            raise Refused(
                _(
                    "cannot match the addresses of {old} ({old_addresses}) to those of {new} ({new_addresses})",
                    old=old.name,
                    old_addresses=", ".join(old.addresses),
                    new=new.name,
                    new_addresses=", ".join(new.addresses),
                )
            )
        self.done: list[Replacement] = []
        self.old, self.new = old, new
        count = len(old.addresses)
        new_addresses = new.addresses if len(new.addresses) == count else new.addresses * count
        new_dashes = new.dashed_addresses if len(new.dashed_addresses) == count else new.dashed_addresses * count
        self.addresses = dict(zip(old.addresses, new_addresses, strict=True))
        self.dashed = dict(zip(old.dashed_addresses, new_dashes, strict=True))
        self.names = {old.name: new.name}
        if old.hostname and new.hostname:
            self.names.setdefault(old.hostname, new.hostname)
        self._in_text = self._compile_identity_pattern(self.names, in_path=False)
        self._addresses_only = self._compile_identity_pattern(set(), in_path=False)
        usable = {name for name in self.names if name.lower() not in _GENERIC}
        self._in_path = self._compile_identity_pattern(usable, in_path=True)

    def _compile_identity_pattern(self, names: Mapping[str, str] | set[str], *, in_path: bool) -> re.Pattern[str]:
        parts = []
        for address in sorted(self.addresses, key=len, reverse=True):
            if ":" in address:
                parts.append(rf"(?<![0-9A-Fa-f:]){re.escape(address)}(?![0-9A-Fa-f:]*[0-9A-Fa-f])")
            else:
                parts.append(rf"(?<![0-9A-Za-z.]){re.escape(address)}(?!\.?[0-9A-Za-z])(?!-[0-9A-Za-z])")
                parts[-1] = (
                    parts[-1] if not in_path else f"{parts[-1]}|(?<![0-9A-Za-z.]){re.escape(address)}(?={_CERTIFICATE})"
                )
        for dashed in sorted(self.dashed, key=len, reverse=True):
            parts.append(rf"(?<![0-9])(?<![0-9]-){re.escape(dashed)}(?!-?[0-9])(?!-[0-9])(?![A-Za-z])")
        for name in sorted(names, key=len, reverse=True):
            if in_path:
                after = rf"(?=$|[/:,\s]|{_DOMAIN}{_CERTIFICATE})"
                parts.append(rf"(?<![0-9A-Za-z_.]){re.escape(name)}{after}")
            else:
                parts.append(rf"(?<![0-9A-Za-z_.\-])(?<![^/]/){re.escape(name)}(?![0-9A-Za-z_\-])(?!\.[0-9A-Za-z])")
        return re.compile("|".join(f"(?:{part})" for part in parts))

    def _replacement_for_match(self, found: re.Match[str]) -> str:
        return next(table[found[0]] for table in (self.addresses, self.names, self.dashed) if found[0] in table)

    def replace_in_value(self, place: str, text: str, flag: str) -> str:
        """Exchange within one value; `flag` is the etcd flag that it is for, empty where it is for none."""
        return self._record_replacement(place, text, self._replace_in_text(text, flag, place))

    def path(self, place: str, text: str) -> str:
        """Exchange within a path."""
        return self._record_replacement(place, text, self._in_path.sub(self._replacement_for_match, text))

    def replace_hostname(self, text: str) -> str:
        """Exchange a host name: as a whole, or the name before its domain."""
        old, new = self.old.hostname, self.new.hostname
        host, dot, domain = text.partition(".")
        if text and text == old:
            return self._record_replacement("hostname", text, new or text)
        if dot and host == old and new:
            return self._record_replacement("hostname", text, new if "." in new else f"{new}.{domain}")
        return self.replace_in_value("hostname", text, "")

    def replace_in_endpoint(self, old: Endpoint) -> Endpoint:
        """Exchange what a container has on one network."""
        return replace(
            old,
            aliases=tuple(self.replace_in_value("network-alias", alias, "") for alias in old.aliases),
            ipv4=self.replace_in_value("ip", old.ipv4, ""),
            ipv6=self.replace_in_value("ip6", old.ipv6, ""),
        )

    def _record_replacement(self, place: str, before: str, after: str) -> str:
        if after != before:
            self.done.append(Replacement(place, before, after))
        return after

    def _replace_in_text(self, text: str, flag: str, place: str) -> str:
        if not text:
            return text
        if flag and not _NAMING_FLAG.fullmatch(flag):
            return self._addresses_only.sub(self._replacement_for_match, text)
        if "," in text and self._list_mentions_member(text, self.old) and self._list_mentions_member(text, self.new):
            return text
        if text in self.names:
            return self.names[text]
        if "," in text:
            parts = [self._replace_in_list_item(part, flag, place) for part in text.split(",")]
            return ",".join(parts)
        return self._replace_in_list_item(text, flag, place)

    def _replace_in_list_item(self, text: str, flag: str, place: str) -> str:
        if text.startswith("/") or flag.endswith("-file"):
            directory, slash, base = text.rpartition("/")
            if re.search(r"(^|[-_ ])(ca|cacert)([-_]file)?$", place.lower()):
                return self._in_path.sub(self._replacement_for_match, directory + slash) + base
            return self._in_path.sub(self._replacement_for_match, text)
        return self._in_text.sub(self._replacement_for_match, text)

    @staticmethod
    def _list_mentions_member(text: str, identity: Identity) -> bool:
        """Whether one of the elements of a list is this member's: by its name, its host's, or an address."""
        named = {identity.name, identity.hostname, *identity.addresses} - {""}
        for part in text.split(","):
            name, equals, url = part.strip().partition("=")
            if equals and name == identity.name:
                return True
            host = (
                urlsplit(url if equals else part.strip()).hostname if "//" in part else part.strip().partition(":")[0]
            )
            if host in named or part.strip() in named:
                return True
        return False


# --- what the new command needs on the node ---


@dataclass(frozen=True)
class NamedPath:
    """A path on the host that a command names: `why` is the option, `container` where the container sees it."""

    host: str
    container: str
    why: str
    kind: str


_BUILT_IN_NETWORKS = ("", "default", "bridge", "host", "none", "pasta", "podman", "private", "slirp4netns")


def list_named_networks(spec: ContainerSpec) -> tuple[str, ...]:
    """Return the networks that have to be created on a host before the container. A mode such as `container:ID` is none."""
    names = (spec.network, *(name for name, __ in spec.more_networks))
    return tuple(name for name in names if name not in _BUILT_IN_NETWORKS and ":" not in name)


def list_required_host_paths(spec: ContainerSpec) -> tuple[NamedPath, ...]:
    """Every host path that must be there before this command runs: `kind` is `file`, or `any` for a mount's source.

    Docker silently creates a missing `--volume` source as an empty directory, so those are included. Files that are
    part of the image are not listed.
    """
    found: list[NamedPath] = []
    for text in spec.binds:
        bind = Bind.parse(text)
        if bind.has_host_path:
            found.append(NamedPath(bind.source, bind.destination, "--volume", "any"))
    for mount in spec.mounts:
        if mount.kind == "bind":
            found.append(NamedPath(clean_path(mount.source), clean_path(mount.target), "--mount", "any"))
    config = EtcdConfig.from_spec(spec)
    for name, value in config.given.items():
        if value and value in config.tls_files:
            host = container_to_host_path(spec, value)
            if host is not None:
                found.append(NamedPath(host, value, f"--{name}", "file"))
    for name, value in spec.environment.items():
        if name in ("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"):
            host = container_to_host_path(spec, value) if value else None
            if host is not None:
                found.append(NamedPath(host, value, _("env {name}", name=name), "file"))
    unique = {(path.host, path.kind): path for path in reversed(found)}
    return tuple(path for path in found if unique[path.host, path.kind] is path)
