"""Resolve where and how to connect. The inventory overrides the ssh configuration (`resolve.py`).

What the inventory says of user, port and gateway is given to ssh when it is asked, so it counts in Match and in tokens.
Nothing in the ssh configuration can loosen the check of host keys: StrictHostKeyChecking is not read.
"""

from __future__ import annotations

import ipaddress
import os
import re
import socket
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Generic, TypeVar

from fleetrecover import limits
from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host
from fleetrecover.remote.config import parser
from fleetrecover.remote.config.resolve import (
    JumpLoop,
    NoDump,
    Query,
    Resolved,
    ask_client,
    ask_defaults,
    configured,
    find_client,
)
from fleetrecover.remote.config.tokens import Tokens, without_tilde
from fleetrecover.remote.credentials import Account, SecretKind
from fleetrecover.util._secrets import remember

DEFAULT_PORT = 22
_GATEWAY = re.compile(r"(?:(?P<user>.+)@)?(?:\[(?P<bracketed>[^\[\]]+)\]|(?P<host>[^:@\[\]]+))(?::(?P<port>\d+))?")
_MAX_HOPS = 8
_PLAIN = re.compile(r"(?:(?:0|[1-9]\d{0,2})(?:\.(?!$)|$)){4}|(?=.*[a-z])[a-z0-9][a-z0-9.-]*")
"""Addresses and names that ssh(1) accepts unchanged."""
_FAMILIES = {"inet": socket.AF_INET, "inet6": socket.AF_INET6}
_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
AGENT = "SSH_AUTH_SOCK"
"""The variable that names the agent's socket."""

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


@dataclass(frozen=True)
class Target:
    """The resolved settings for one SSH server.

    `label` names it in messages. `known_as` and `known_port` are looked up in known_hosts (HostKeyAlias has no port).
    `keys` are private keys, or public keys whose private half is in the agent; without `only_keys` the agent's other
    keys are offered too. `must_load` means that the keys come from the inventory, so an unusable one is an error.
    `own_keys` and `own_known_hosts` mean that the inventory adds to the ssh configuration. `agent` is the agent's
    socket, and `family` a socket.AF_* value. `beyond_us` lists settings that only ssh(1) supports, and `undone` the
    options that disable settings meant for interactive use. With `batch_mode`, the operator is asked nothing.
    `connect_timeout` is the seconds until the server must have answered, and `login_timeout` until we are logged in.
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
    batch_mode: bool = field(default=False, compare=False, kw_only=True)
    hash_known_hosts: bool = field(default=False, compare=False, kw_only=True)
    is_gateway: bool = field(default=False, compare=False, kw_only=True)
    connect_timeout: float = field(default=limits.CONNECT, compare=False, kw_only=True)
    login_timeout: float = field(default=limits.CONNECT, compare=False, kw_only=True)

    @property
    def session_timeout(self) -> float:
        """The seconds from the login to a running shell."""
        return limits.SESSION * self.login_timeout / limits.CONNECT

    @property
    def stretch(self) -> float:
        """The factor for the timeouts of its commands."""
        return limits.stretch_for(self.login_timeout)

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
        server = self.address if self.port == DEFAULT_PORT else f"{self.address}:{self.port}"
        return Account(SecretKind.GATEWAY if self.is_gateway else SecretKind.LOGIN, self.user, server, self.label)

    @property
    def sudo_account(self) -> Account:
        """The account that checks sudo's password."""
        return replace(self.account, kind=SecretKind.SUDO)

    @property
    def place(self) -> str:
        """What a person would type after `ssh`."""
        return f"{self.user}@{self.address}" + (_(" port {port}", port=self.port) if self.port != DEFAULT_PORT else "")

    @property
    def known_port(self) -> int:
        """The port under which it is listed in known_hosts."""
        return DEFAULT_PORT if self.alias else self.port

    @property
    def gateways(self) -> tuple[Target, ...]:
        """The jump hosts, the first one to be logged in to first."""
        return (*self.gateway.gateways, self.gateway) if self.gateway is not None else ()


class Once(Generic[K, V]):
    """A thread-safe cache that computes each key once while other threads wait. It caches errors too."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._each: dict[K, threading.Lock] = {}
        self._made: dict[K, V | Exception] = {}

    def get(self, key: K, make: Callable[[], V]) -> V:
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
    ssh(1) to ask, "" if there is none.
    """

    fleet: Fleet
    config: str | None = field(default_factory=configured)
    client: str = field(default_factory=find_client)
    _targets: Once[Host, Target] = field(default_factory=Once, init=False, repr=False)
    _answers: Once[Query, Resolved] = field(default_factory=Once, init=False, repr=False)
    _defaults: Once[str, tuple[str, ...]] = field(default_factory=Once, init=False, repr=False)
    _alike: Once[str | None, bool] = field(default_factory=Once, init=False, repr=False)
    _shared: Once[Query, Resolved] = field(default_factory=Once, init=False, repr=False)

    def target(self, host: Host) -> Target:
        """Return a host's cached connection settings. Raises InputError if the configuration is invalid."""
        return self._targets.get(host, lambda: self._decide(host))

    def _decide(self, host: Host) -> Target:
        ssh = self.fleet.ssh
        gateway = host.gateway if host.gateway is not None else ssh.gateway
        if gateway is not None:
            gateway = _checked_gateway(gateway)
        query = Query(host.address, host.user or ssh.user, host.port or ssh.port, gateway)
        key = host.key or ssh.key
        return self._target(host.name, query, key, _GatewayKey(host.gateway_key or ssh.gateway_key, key), 0)

    def _target(self, label: str, query: Query, key: Path | None, gateway_key: _GatewayKey, hops: int) -> Target:
        if hops > _MAX_HOPS:
            raise InputError(
                _("{label}: more than {max_hops} jump hosts in a row", label=label, max_hops=_MAX_HOPS),
                hint=_("look for a ProxyJump that leads back to itself in the ssh configuration"),
            )
        found = self._resolve(query)
        address = found.one("hostname") or query.host
        port, user = int(found.one("port") or DEFAULT_PORT), found.one("user") or ""
        alias, jump = found.one("hostkeyalias"), found.one("proxyjump")
        tokens = Tokens(
            host=address,
            original=query.host,
            port=port,
            user=user,
            known_as=alias or query.host,
            digest=found.one("controlpath") or "",
            jump=jump or "",
        )
        command = found.one("proxycommand") if jump is None else None
        if command:
            from fleetrecover.runtime._definitions import passwords_in  # noqa: PLC0415 - rarely needed

            remember(*passwords_in(tokens.command(command)))  # its shell may quote it in an error
        timeout = self.fleet.ssh.connect_timeout
        if timeout == limits.CONNECT:
            timeout = max(_seconds(found.one("connecttimeout") or "") or timeout, limits.LEAST_SILENCE)
        return Target(
            label=label,
            address=address,
            port=port,
            user=user,
            known_as=alias or address,
            known_hosts=self._known_hosts(found),
            keys=(key,) if key else self._keys(found, tokens),
            only_keys=key is not None or found.yes("identitiesonly"),
            must_load=key is not None,
            own_keys=key is not None,
            own_known_hosts=self.fleet.ssh.known_hosts is not None,
            certificates=tuple(tokens.path(p, "CertificateFile") for p in found.all("certificatefile")),
            agent=_agent(found),
            gateway=self._gateway(jump, gateway_key, hops) if jump else None,
            proxy_command=tokens.command(command) if command else None,
            family=_FAMILIES.get((found.one("addressfamily") or "").lower(), socket.AF_UNSPEC),
            bind_address=found.one("bindaddress"),
            alias=alias,
            asked=query,
            beyond_us=tuple(_beyond_us(found)),
            undone=tuple(_undone(found)),
            batch_mode=found.yes("batchmode"),
            hash_known_hosts=found.yes("hashknownhosts"),
            is_gateway=hops > 0,
            connect_timeout=timeout,
            login_timeout=max(timeout, self.fleet.ssh.connect_timeout),  # a short ConnectTimeout ends no login in ssh
        )

    def _gateway(self, spec: str, key: _GatewayKey, hops: int) -> Target:
        """Turn `[user@]host[:port][,…]` into a target; the last one named is the nearest to the host.

        As with ssh(1), each jump host is resolved by itself: what is given for the host does not count for it.
        """
        before, __, last = spec.rpartition(",")
        match = _parse_gateway(last)
        address = match["bracketed"] or match["host"]
        port = int(match["port"]) if match["port"] else None
        query = Query(address, match["user"], port, before or None)
        gateway = self._target(_("gateway {address}", address=address), query, key.own, key, hops + 1)
        if key.own is None and key.hosts is not None and key.hosts not in gateway.keys:
            # [ssh] key is for the hosts; a gateway is tried with its own keys first.
            gateway = replace(gateway, keys=(*gateway.keys, key.hosts), own_keys=True)
        return gateway

    def _resolve(self, query: Query) -> Resolved:
        try:
            return self._answers.get(query, lambda: self._ask(query))
        except JumpLoop:
            # A ProxyJump under `Host *` applies to the jump host itself, too; ssh(1) gives up there, we leave it out.
            alone = replace(query, jump="none")
            return self._answers.get(alone, lambda: self._ask(alone))

    def _ask(self, query: Query) -> Resolved:
        return _without_own_jump(self._read(query), query)

    def _read(self, query: Query) -> Resolved:
        if self.client:
            # A client from before 6.8 cannot say what it makes of its configuration: then the files are read here.
            with suppress(NoDump):
                return replace(
                    self._told(query), defaults=self._defaults.get(self.client, lambda: ask_defaults(self.client))
                )
        return parser.read(self.config, query)

    def _told(self, query: Query) -> Resolved:
        """Query ssh(1), only once for all hosts if its configuration has no host-specific settings."""
        plain = query.jump is None and _PLAIN.fullmatch(query.host) is not None
        if not plain or not self._alike.get(self.config, lambda: parser.alike(self.config)):
            return ask_client(self.client, self.config, query)
        one = replace(query, host="host")
        try:
            found = self._shared.get(one, lambda: ask_client(self.client, self.config, one))
        except InputError:
            return ask_client(self.client, self.config, query)  # which names the host
        values = {key: value for key, value in found.values.items() if key not in ("host", "controlpath")}
        return replace(found, values={**values, "hostname": (query.host,)})

    def _keys(self, found: Resolved, tokens: Tokens) -> tuple[Path, ...]:
        """Return the keys that are configured, else the default ones that exist."""
        if found.values.get("identityfile", ()) == found.defaults:
            default = (without_tilde(p, "IdentityFile") for p in found.defaults)
            return tuple(path for path in default if path.exists())
        return tuple(dict.fromkeys(tokens.path(p, "IdentityFile") for p in found.all("identityfile")))

    def _known_hosts(self, found: Resolved) -> tuple[Path, ...]:
        if self.fleet.ssh.known_hosts:
            return (self.fleet.ssh.known_hosts,)
        return tuple(
            without_tilde(path, keyword)
            for keyword in ("userknownhostsfile", "globalknownhostsfile")
            for path in found.all(keyword)
        )


@dataclass(frozen=True)
class _GatewayKey:
    """The key for jump hosts: their `own`, or else those in ssh_config followed by the `hosts` key."""

    own: Path | None
    hosts: Path | None


def _without_own_jump(found: Resolved, query: Query) -> Resolved:
    """Leave out a ProxyJump, of `Host *`, that leads to the very host; ssh(1) refuses it, or goes round for ever."""
    jump = found.one("proxyjump")
    if jump is None or query.jump is not None or "," in jump:
        return found
    match = _parse_gateway(jump)
    own = (query.host, found.one("hostname"))
    if (match["bracketed"] or match["host"]) not in own or match["port"] not in (None, found.one("port")):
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


def _checked_gateway(spec: str) -> str:
    """Return the inventory's gateway as ssh takes it."""
    if spec.lower() == "none":
        return "none"
    return ",".join(_parse_gateway(each)[0] for each in spec.split(","))


def _seconds(text: str) -> float:
    """Return a time of ssh_config(5) in seconds.

    >>> _seconds("45"), _seconds("1m30s"), _seconds("")
    (45.0, 90.0, 0.0)
    """
    parts = re.findall(r"(\d{1,9})([smhdw]?)", text.lower())
    return float(sum(int(number) * _SECONDS[unit] for number, unit in parts))


def _agent(found: Resolved) -> str | None:
    """Return the agent's socket. As ssh does: $SSH_AUTH_SOCK, unless IdentityAgent says otherwise."""
    configured = next(iter(found.values.get("identityagent", ())), AGENT)
    if configured.lower() == "none":
        return None
    if configured == AGENT:
        return os.environ.get(AGENT) or None
    if configured.startswith("$") and not configured.startswith("${"):
        return os.environ.get(configured[1:]) or None
    return configured


def _undone(found: Resolved) -> Iterator[str]:
    """Yield options that disable interactive settings, only if those are set, since old clients reject the options."""
    if found.one("remotecommand") is not None:
        yield "RemoteCommand=none"
    if found.yes("forkafterauthentication"):
        yield "ForkAfterAuthentication=no"


def _beyond_us(found: Resolved) -> Iterator[str]:
    """Yield the settings that only ssh(1) supports."""
    for keyword, name in (("bindinterface", "BindInterface"), ("proxyusefdpass", "ProxyUseFdpass")):
        value = found.one(keyword)
        if value is not None and value.lower() != "no":
            yield f"{name} {value}"
    for keyword, name in (("pkcs11provider", "PKCS11Provider"), ("knownhostscommand", "KnownHostsCommand")):
        value = found.one(keyword)
        if value is not None:
            yield f"{name} {value}"
