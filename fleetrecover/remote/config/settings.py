"""Resolve where and how to connect. The inventory overrides the ssh configuration (`resolve.py`).

What the inventory says of user, port and gateway is given to ssh when it is asked, so it counts in Match and in tokens.
Nothing in the ssh configuration can loosen the check of host keys: StrictHostKeyChecking is not read.
"""

import ipaddress
import os
import re
import socket
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path

from fleetrecover import limits
from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host
from fleetrecover.remote.config.resolve import (
    JumpLoop,
    NoDump,
    Query,
    Resolved,
    find_configured_ssh_config,
    find_ssh_client,
    query_default_identities,
    query_ssh_config,
    resolve_without_client,
)
from fleetrecover.remote.config.tokens import Tokens, expand_tilde_path
from fleetrecover.remote.credentials import Account, SecretKind
from fleetrecover.util.secrets import register_secrets
lazy from fleetrecover.runtime import find_script_passwords

DEFAULT_PORT = 22
_GATEWAY = re.compile(r"(?:(?P<user>.+)@)?(?:\[(?P<bracketed>[^\[\]]+)\]|(?P<host>[^:@\[\]]+))(?::(?P<port>\d+))?")
_MAX_HOPS = 8
_FAMILIES = {"inet": socket.AF_INET, "inet6": socket.AF_INET6}
_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
AGENT = "SSH_AUTH_SOCK"
"""The variable that names the agent's socket."""


@dataclass(frozen=True)
class Target:
    """The resolved settings for one SSH server.

    `label` names it in messages. `known_as` and `known_hosts_port` are looked up in known_hosts (HostKeyAlias has no port).
    `keys` are private keys, or public keys whose private half is in the agent; without `only_keys` the agent's other
    keys are offered too. `must_load` means that the keys come from the inventory, so an unusable one is an error.
    `own_keys` and `own_known_hosts` mean that the inventory adds to the ssh configuration. `agent` is the agent's
    socket, and `family` a socket.AF_* value. `beyond_us` lists settings that only ssh(1) supports, and `undone` the
    options that disable settings meant for interactive use. With `batch_mode`, the operator is asked nothing.
    `connect_timeout` is the seconds until the server must have answered, and `login_timeout` until we are logged in.
    `node_account` is set for a jump host that is also a node of the inventory.
    """

    label: str
    address: str
    port: int
    user: str
    known_as: str
    known_hosts: tuple[Path, ...]
    keys: tuple[Path, ...] = ()
    only_keys: bool = False
    must_load: bool = False
    own_keys: bool = False
    own_known_hosts: bool = False
    certificates: tuple[Path, ...] = ()
    agent: str | None = field(default_factory=lambda: os.environ.get(AGENT) or None)
    gateway: Target | None = None
    proxy_command: str | None = None
    family: int = socket.AF_UNSPEC
    bind_address: str | None = None
    alias: str | None = None
    asked: Query | None = field(default=None, compare=False)
    beyond_us: tuple[str, ...] = field(default=(), compare=False)
    undone: tuple[str, ...] = field(default=(), compare=False)
    _: KW_ONLY
    batch_mode: bool = field(default=False, compare=False)
    hash_known_hosts: bool = field(default=False, compare=False)
    is_gateway: bool = field(default=False, compare=False)
    node_account: Account | None = field(default=None, compare=False)
    connect_timeout: float = field(default=limits.CONNECT, compare=False)
    login_timeout: float = field(default=limits.CONNECT, compare=False)

    @property
    def session_timeout(self) -> float:
        """The seconds from the login to a running shell."""
        return limits.SESSION * self.login_timeout / limits.CONNECT

    @property
    def timeout_factor(self) -> float:
        return limits.timeout_factor_for(self.login_timeout)

    @property
    def is_tunnelled(self) -> bool:
        """Whether it is reached through a ProxyCommand or a forwarded port."""
        if self.proxy_command is not None:
            return True
        try:
            return ipaddress.ip_address(self.address).is_loopback
        except ValueError:
            return self.address.lower() == "localhost"

    @property
    def account(self) -> Account:
        """The account that checks the login password."""
        if self.node_account is not None:
            return self.node_account
        server = self.address if self.port == DEFAULT_PORT else f"{self.address}:{self.port}"
        return Account(SecretKind.GATEWAY if self.is_gateway else SecretKind.LOGIN, self.user, server, self.label)

    @property
    def sudo_account(self) -> Account:
        """The account that checks sudo's password."""
        return replace(self.account, kind=SecretKind.SUDO)

    @property
    def ssh_destination(self) -> str:
        """What a person would type after `ssh`."""
        return f"{self.user}@{self.address}" + (_(" port {port}", port=self.port) if self.port != DEFAULT_PORT else "")

    @property
    def known_hosts_port(self) -> int:
        """The port under which it is listed in known_hosts."""
        return DEFAULT_PORT if self.alias else self.port

    @property
    def gateways(self) -> tuple[Target, ...]:
        """The jump hosts, the first one to be logged in to first."""
        return (*self.gateway.gateways, self.gateway) if self.gateway is not None else ()


class Once[K: Hashable, V]:
    """A thread-safe cache that computes each key once while other threads wait. It caches errors too."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._each: dict[K, threading.Lock] = {}
        self._made: dict[K, V | Exception] = {}

    def get_or_compute(self, key: K, make: Callable[[], V]) -> V:
        """Return the value of a key, made now if there is none yet."""
        with self._lock:
            own = self._each.setdefault(key, threading.Lock())
        with own:
            if key not in self._made:
                try:
                    self._made[key] = make()
                except Exception as error:
                    self._made[key] = error
            found = self._made[key]
        if isinstance(found, Exception):
            raise found
        return found


@dataclass
class TargetResolver:
    """Resolves inventory hosts to targets. Thread-safe: each destination is resolved once, several in parallel.

    `config` is the one ssh configuration to read ("none": not any); None: the user's and the system's. `client` is the
    ssh(1) to ask, "" if there is none. With `has_gateway_password`, no jump host uses a node's account.
    """

    fleet: Fleet
    config: str | None = field(default_factory=find_configured_ssh_config)
    client: str = field(default_factory=find_ssh_client)
    has_gateway_password: bool = False
    _targets: Once[Host, Target] = field(default_factory=Once, init=False, repr=False)
    _configured: Once[Host, Target] = field(default_factory=Once, init=False, repr=False)
    _answers: Once[Query, Resolved] = field(default_factory=Once, init=False, repr=False)
    _defaults: Once[str, tuple[str, ...]] = field(default_factory=Once, init=False, repr=False)

    def resolve_target(self, host: Host) -> Target:
        """Return a host's cached connection settings. Raises InputError if the configuration is invalid."""
        return self._targets.get_or_compute(host, lambda: self._with_node_accounts(self._resolve_as_configured(host)))

    def _resolve_as_configured(self, host: Host) -> Target:
        return self._configured.get_or_compute(host, lambda: self._resolve_inventory_host(host))

    def _with_node_accounts(self, target: Target) -> Target:
        """Give each of a target's jump hosts that is a node of the inventory that node's account, and so its password."""
        if target.gateway is None or self.has_gateway_password:
            return target
        gateway = self._with_node_accounts(target.gateway)
        return replace(target, gateway=replace(gateway, node_account=self._find_node_account(gateway)))

    def _find_node_account(self, gateway: Target) -> Account | None:
        for host in self.fleet.hosts:
            try:
                node = self._resolve_as_configured(host)
            except InputError:  # it is reported for that host, and must not keep the others from being reached
                continue
            if _is_same_login(node, gateway):
                return node.account
        return None

    def _resolve_inventory_host(self, host: Host) -> Target:
        ssh = self.fleet.ssh
        gateway = host.gateway if host.gateway is not None else ssh.gateway
        if gateway is not None:
            gateway = _normalize_gateway(gateway)
        query = Query(host.address, host.user or ssh.user, host.port or ssh.port, gateway)
        key = host.key or ssh.key
        return self._build_target(host.name, query, key, _GatewayKey(host.gateway_key or ssh.gateway_key, key), 0)

    def _build_target(self, label: str, query: Query, key: Path | None, gateway_key: _GatewayKey, hops: int) -> Target:
        if hops > _MAX_HOPS:
            raise InputError(
                _("{label}: more than {max_hops} jump hosts in a row", label=label, max_hops=_MAX_HOPS),
                hint=_("look for a ProxyJump that leads back to itself in the ssh configuration"),
            )
        found = self._resolve_config_cached(query)
        address = found.first_value("hostname") or query.host
        port, user = int(found.first_value("port") or DEFAULT_PORT), found.first_value("user") or ""
        alias, jump = found.first_value("hostkeyalias"), found.first_value("proxyjump")
        tokens = Tokens(
            host=address,
            original=query.host,
            port=port,
            user=user,
            known_as=alias or query.host,
            digest=found.first_value("controlpath") or "",
            jump=jump or "",
        )
        command = found.first_value("proxycommand") if jump is None else None
        if command:
            # Its shell may quote it in an error.
            register_secrets(*find_script_passwords(tokens.expand_proxy_command(command)))
        timeout = self.fleet.ssh.connect_timeout
        if timeout == limits.CONNECT:
            timeout = max(
                _parse_ssh_duration(found.first_value("connecttimeout") or "") or timeout, limits.LEAST_SILENCE
            )
        return Target(
            label=label,
            address=address,
            port=port,
            user=user,
            known_as=alias or address,
            known_hosts=self._list_known_hosts_files(found),
            keys=(key,) if key else self._list_identity_files(found, tokens),
            only_keys=key is not None or found.is_enabled("identitiesonly"),
            must_load=key is not None,
            own_keys=key is not None,
            own_known_hosts=self.fleet.ssh.known_hosts is not None,
            certificates=tuple(tokens.path(p, "CertificateFile") for p in found.all_values("certificatefile")),
            agent=_find_agent_socket(found),
            gateway=self._build_gateway_target(jump, gateway_key, hops) if jump else None,
            proxy_command=tokens.expand_proxy_command(command) if command else None,
            family=_FAMILIES.get((found.first_value("addressfamily") or "").lower(), socket.AF_UNSPEC),
            bind_address=found.first_value("bindaddress"),
            alias=alias,
            asked=query,
            beyond_us=tuple(_list_openssh_only_settings(found)),
            undone=tuple(_interactive_option_overrides(found)),
            batch_mode=found.is_enabled("batchmode"),
            hash_known_hosts=found.is_enabled("hashknownhosts"),
            is_gateway=hops > 0,
            connect_timeout=timeout,
            login_timeout=max(timeout, self.fleet.ssh.connect_timeout),  # a short ConnectTimeout ends no login in ssh
        )

    def _build_gateway_target(self, spec: str, key: _GatewayKey, hops: int) -> Target:
        """Turn `[user@]host[:port][,…]` into a target; the last one named is the nearest to the host.

        As with ssh(1), each jump host is resolved by itself: what is given for the host does not count for it.
        """
        before, __, last = spec.rpartition(",")
        match = _parse_gateway(last)
        address = match["bracketed"] or match["host"]
        port = int(match["port"]) if match["port"] else None
        query = Query(address, match["user"], port, before or None)
        gateway = self._build_target(_("gateway {address}", address=address), query, key.own, key, hops + 1)
        if key.own is None and key.hosts is not None and key.hosts not in gateway.keys:
            # [ssh] key is for the hosts; a gateway is tried with its own keys first.
            gateway = replace(gateway, keys=(*gateway.keys, key.hosts), own_keys=True)
        return gateway

    def _resolve_config_cached(self, query: Query) -> Resolved:
        try:
            return self._answers.get_or_compute(query, lambda: self._resolve_config_uncached(query))
        except JumpLoop:
            # A ProxyJump under `Host *` applies to the jump host itself, too; ssh(1) gives up there, we leave it out.
            alone = replace(query, jump="none")
            return self._answers.get_or_compute(alone, lambda: self._resolve_config_uncached(alone))

    def _resolve_config_uncached(self, query: Query) -> Resolved:
        return _drop_jump_to_self(self._read_ssh_config(query), query)

    def _read_ssh_config(self, query: Query) -> Resolved:
        if self.client:
            with suppress(NoDump):
                found = query_ssh_config(self.client, self.config, query)
                defaults = self._defaults.get_or_compute(self.client, lambda: query_default_identities(self.client))
                return replace(found, defaults=defaults)
        return resolve_without_client(self.config, query)

    def _list_identity_files(self, found: Resolved, tokens: Tokens) -> tuple[Path, ...]:
        """Return the keys that are configured, else the default ones that exist."""
        if found.values.get("identityfile", ()) == found.defaults:
            default = (expand_tilde_path(p, "IdentityFile") for p in found.defaults)
            return tuple(path for path in default if path.exists())
        return tuple(dict.fromkeys(tokens.path(p, "IdentityFile") for p in found.all_values("identityfile")))

    def _list_known_hosts_files(self, found: Resolved) -> tuple[Path, ...]:
        if self.fleet.ssh.known_hosts:
            return (self.fleet.ssh.known_hosts,)
        return tuple(
            expand_tilde_path(path, keyword)
            for keyword in ("userknownhostsfile", "globalknownhostsfile")
            for path in found.all_values(keyword)
        )


@dataclass(frozen=True)
class _GatewayKey:
    """The key for jump hosts: their `own`, or else those in ssh_config followed by the `hosts` key."""

    own: Path | None
    hosts: Path | None


def _is_same_login(node: Target, gateway: Target) -> bool:
    """Return whether a jump host is this node, with the same user. One address can be two servers in two networks."""
    to_gateway = _list_logins(gateway)
    through_itself = [*to_gateway, to_gateway[-1]]  # `[ssh] gateway` also applies to the node that it names
    return _list_logins(node) in (to_gateway, through_itself)


def _list_logins(target: Target) -> list[tuple[str, str, int, str, str | None]]:
    """Return what identifies each login on the way to a target, its own last."""
    return [(hop.user, hop.address, hop.port, hop.known_as, hop.proxy_command) for hop in (*target.gateways, target)]


def _drop_jump_to_self(found: Resolved, query: Query) -> Resolved:
    """Leave out a ProxyJump, of `Host *`, that leads to the very host; ssh(1) refuses it, or goes round for ever."""
    jump = found.first_value("proxyjump")
    if jump is None or query.jump is not None or "," in jump:
        return found
    match = _parse_gateway(jump)
    own = (query.host, found.first_value("hostname"))
    if (match["bracketed"] or match["host"]) not in own or match["port"] not in (None, found.first_value("port")):
        return found
    return replace(found, values={k: v for k, v in found.values.items() if k != "proxyjump"})


def _parse_gateway(spec: str) -> re.Match[str]:
    match = _GATEWAY.fullmatch(spec.strip().removeprefix("ssh://").removesuffix("/"))
    address = (match["bracketed"] or match["host"]) if match is not None else "-"
    if match is None or address.startswith("-") or (match["user"] or "").startswith("-"):
        raise InputError(
            _("gateway {spec!r} is not of the form user@host:port", spec=spec),
            hint=_('write it as gateway = "ops@bastion:22" in hosts.toml, an IPv6 address as "ops@[fd00::1]:22"'),
        )
    if match["port"] and not 1 <= int(match["port"]) <= 65535:
        raise InputError(
            _("gateway {spec!r}: {port} is not a port", spec=spec, port=match["port"]),
            hint=_("the default SSH port is 22"),
        )
    return match


def _normalize_gateway(spec: str) -> str:
    """Return the inventory's gateway as ssh takes it."""
    if spec.lower() == "none":
        return "none"
    return ",".join(_parse_gateway(each)[0] for each in spec.split(","))


def _parse_ssh_duration(text: str) -> float:
    """Return a time of ssh_config(5) in seconds.

    >>> _parse_ssh_duration("45"), _parse_ssh_duration("1m30s"), _parse_ssh_duration("")
    (45.0, 90.0, 0.0)
    """
    parts = re.findall(r"(\d{1,9})([smhdw]?)", text.lower())
    return float(sum(int(number) * _SECONDS[unit] for number, unit in parts))


def _find_agent_socket(found: Resolved) -> str | None:
    """Return the agent's socket. As ssh does: $SSH_AUTH_SOCK, unless IdentityAgent says otherwise."""
    configured = next(iter(found.values.get("identityagent", ())), AGENT)
    if configured.lower() == "none":
        return None
    if configured == AGENT:
        return os.environ.get(AGENT) or None
    if configured.startswith("$") and not configured.startswith("${"):
        return os.environ.get(configured[1:]) or None
    return configured


def _interactive_option_overrides(found: Resolved) -> Iterator[str]:
    """Yield options that disable interactive settings, only if those are set, since old clients reject the options."""
    if found.first_value("remotecommand") is not None:
        yield "RemoteCommand=none"
    if found.is_enabled("forkafterauthentication"):
        yield "ForkAfterAuthentication=no"


def _list_openssh_only_settings(found: Resolved) -> Iterator[str]:
    """Yield the settings that only ssh(1) supports."""
    for keyword, name in (("bindinterface", "BindInterface"), ("proxyusefdpass", "ProxyUseFdpass")):
        value = found.first_value(keyword)
        if value is not None and value.lower() != "no":
            yield f"{name} {value}"
    for keyword, name in (("pkcs11provider", "PKCS11Provider"), ("knownhostscommand", "KnownHostsCommand")):
        value = found.first_value(keyword)
        if value is not None:
            yield f"{name} {value}"
