"""etcd's settings, read from its arguments and environment under any runtime.

Sources: etcd `etcdmain/config.go` (3.2 to 3.6), Go's `flag` package, etcd `pkg/flags/flag.go`:
- a flag is `-k`, `--k`, `--k=v` or `--k v`; the last one of a name wins; booleans take no separate word;
- `--some-flag` not given is taken from `ETCD_SOME_FLAG` where that is not empty; with both, 3.3 and older warn, 3.4 and
  newer refuse to start, so a change never leaves both;
- `--config-file` (or `ETCD_CONFIG_FILE`) makes etcd ignore every other flag and variable: `config_file.py` reads it.

`EtcdConfig.from_spec` is for a command that is going to be changed, and refuses what it cannot take apart;
`EtcdConfig.parse_for_reading` is for knowing what runs, and sees through wrappers and files.
"""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Protocol
from urllib.parse import urlsplit

from fleetrecover.errors import Unsupported
from fleetrecover.etcd.config_file import parse_config_file_flags
from fleetrecover.etcd.wrappers import SHELLS, image_script_defaults, unwrap_etcd_command
from fleetrecover.language import _
from fleetrecover.util.text import clean_path, split_words

_BOOLEANS = frozenset(
    split_words(
        "auto-tls client-cert-auth debug discovery-insecure-skip-tls-verify discovery-insecure-transport"
        " enable-distributed-tracing enable-grpc-gateway enable-log-rotation enable-pprof enable-v2"
        " experimental-compact-hash-check-enabled experimental-enable-distributed-tracing"
        " experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist"
        " experimental-initial-corrupt-check experimental-memory-mlock"
        " experimental-peer-skip-client-san-verification experimental-stop-grpc-service-on-defrag"
        " experimental-txn-mode-write-with-shared-buffer force-new-cluster initial-election-tick-advance memory-mlock"
        " peer-auto-tls peer-client-cert-auth peer-skip-client-san-verification pre-vote socket-reuse-address"
        " socket-reuse-port strict-reconfig-check unsafe-no-fsync version"
    )
)
_TRUE = ("1", "t", "T", "true", "TRUE", "True")
RUNNERS = dict.fromkeys(split_words("tini tini-static docker-init dumb-init catatonit env nice ionice setpriv"), 1) | {
    "gosu": 2,
    "su-exec": 2,
}
"""Programs that run another program, with the number of words before their options. gosu takes a user name."""


class Started(Protocol):
    """How a process is started: its argv, environment and working directory."""

    @property
    def argv(self) -> tuple[str, ...]:
        """The process's arguments."""
        ...

    @property
    def environment(self) -> Mapping[str, str]: ...

    @property
    def directory(self) -> str:
        """The process's working directory."""
        ...

    @property
    def flags_alone(self) -> bool:
        """Whether an argv of only flags is etcd's, because the image's entrypoint names the program."""
        ...


@dataclass(frozen=True)
class Flag:
    """One flag as written. `words` are its one or two arguments, and `value` is None for a bare boolean."""

    name: str
    value: str | None
    words: tuple[str, ...]

    def with_value(self, value: str) -> Flag:
        """The same flag, in the same spelling, with another value."""
        head = self.words[0].partition("=")[0]
        if len(self.words) == 2:
            return Flag(self.name, value, (head, value))
        return Flag(self.name, value, (f"{head}={value}",))


@dataclass(frozen=True)
class EtcdCommand:
    """etcd's argv: the arguments up to the binary, then its flags in order."""

    prefix: tuple[str, ...]
    flags: tuple[Flag, ...]

    @property
    def argv(self) -> tuple[str, ...]:
        return (*self.prefix, *(word for flag in self.flags for word in flag.words))

    def flag_value(self, name: str) -> str | None:
        """The value etcd takes from the command line for a flag; `true` for a bare one; None if it is not there."""
        values = [flag.value for flag in self.flags if flag.name == name]
        return ("true" if values[-1] is None else values[-1]) if values else None

    @classmethod
    def from_spec(cls, started: Started) -> EtcdCommand:
        """Parse the command. Raises Unsupported if it is not simply etcd and its flags."""
        argv = started.argv
        at = find_etcd_binary_index(argv)
        if argv and argv[0].startswith("-") and started.flags_alone:
            at = -1
        if at is None:
            shown = " ".join(argv)[:200]
            raise Unsupported(
                _(
                    "the command {command!r} does not run etcd directly, so its flags cannot be read or changed",
                    command=shown,
                ),
                hint=_("recreate the container with etcd and its flags as the command"),
            )
        return cls(argv[: at + 1], tuple(_parse_etcd_flags(argv[at + 1 :])))


def find_etcd_binary_index(argv: tuple[str, ...]) -> int | None:
    """Return the index of the etcd binary. Only one of RUNNERS may precede it, as in `tini -- etcd`."""
    at = 0
    while at < len(argv):
        base = argv[at].rpartition("/")[2]
        if base == "etcd":
            return at
        if base in RUNNERS:
            at += RUNNERS[base]
        elif at > 0 and re.match(r"-|\d+$|[A-Za-z_]\w*=", argv[at]):
            at += 1
        else:
            return None
    return None


def _parse_etcd_flags(argv: tuple[str, ...]) -> Iterable[Flag]:
    at = 0
    while at < len(argv):
        word = argv[at]
        found = re.fullmatch(r"--?([a-zA-Z0-9][^=]*)(?:=(.*))?", word, re.DOTALL)
        if not found:
            raise Unsupported(
                _("etcd's command line has {word!r}, which is not a flag. etcd would refuse to start", word=word)
            )
        name, value = found[1], found[2]
        at += 1
        if value is not None or name in _BOOLEANS:
            yield Flag(name, value, (word,))
        elif at < len(argv) and (name in _KNOWN or not argv[at].startswith("-")):
            yield Flag(name, argv[at], (word, argv[at]))
            at += 1
        else:
            yield Flag(name, None, (word,))


def flag_to_env_variable(flag: str) -> str:
    """`listen-client-urls` → `ETCD_LISTEN_CLIENT_URLS`."""
    return "ETCD_" + flag.upper().replace("-", "_")


DEFAULT_PEER_URL = "http://localhost:2380"
_DEFAULTS: Mapping[str, str] = {
    "name": "default",
    "data-dir": "",
    "wal-dir": "",
    "listen-client-urls": "http://localhost:2379",
    "listen-peer-urls": DEFAULT_PEER_URL,
    "advertise-client-urls": "http://localhost:2379",
    "initial-advertise-peer-urls": "",
    "initial-cluster": "",
    "initial-cluster-state": "new",
    "initial-cluster-token": "etcd-cluster",
    "cert-file": "",
    "key-file": "",
    "trusted-ca-file": "",
    "peer-cert-file": "",
    "peer-key-file": "",
    "peer-trusted-ca-file": "",
    "heartbeat-interval": "100",
    "election-timeout": "1000",
    "config-file": "",
    "listen-metrics-urls": "",
    "snapshot-count": "",
    "quota-backend-bytes": "0",
}
_KNOWN = frozenset(_DEFAULTS)


@dataclass(frozen=True)
class EtcdConfig:
    """The etcd settings that matter for a recovery. Paths are the container's.

    `initial_cluster` maps names to peer URLs. `heartbeat` and `election` are in milliseconds. `given` has all flags and
    variables by flag name, and `flags` names those without a variable. `opaque` is the wrapper or config file that
    prevents rewriting the command, if any. `scripted` means that the wrapper is an image's script, which may do
    anything to the data before etcd starts.
    """

    name: str
    data_dir: str
    wal_dir: str
    listen_client_urls: tuple[str, ...]
    listen_peer_urls: tuple[str, ...]
    advertise_client_urls: tuple[str, ...]
    advertise_peer_urls: tuple[str, ...]
    initial_cluster: Mapping[str, tuple[str, ...]]
    state: str
    token: str
    force_new_cluster: bool
    cert_file: str
    key_file: str
    ca_file: str
    client_cert_auth: bool
    peer_cert_file: str
    peer_key_file: str
    peer_ca_file: str
    peer_client_cert_auth: bool
    heartbeat: int
    election: int
    unsafe_no_fsync: bool
    auto_tls: bool
    peer_auto_tls: bool
    discovery: str
    quota_backend_bytes: int
    given: Mapping[str, str]
    opaque: str = ""
    scripted: bool = False
    flags: tuple[str, ...] = ()

    @classmethod
    def from_spec(cls, started: Started) -> EtcdConfig:
        """Parse a command that will be rewritten. Raises Unsupported for a wrapper, `--config-file` or a non-flag."""
        given = parse_flags_and_env(started)
        if given.get("config-file"):
            raise Unsupported(
                _(
                    "--config-file={config_file}: etcd takes its settings from that file alone, so they cannot be "
                    "changed in the command",
                    config_file=given["config-file"],
                ),
                hint=_("give etcd the file's settings as flags or ETCD_* variables"),
            )
        return cls._from_settings(started, given)

    @classmethod
    def parse_for_reading(cls, started: Started, file: str | None = None, process: Started | None = None) -> EtcdConfig:
        """Parse a command for reading only. `file` is the text of its `--config-file`, if that could be read.

        `process` is the running etcd that a wrapper has started, whose settings are the real ones.
        Raises Unsupported if the command cannot be understood, or if it names a config file and `file` is None.
        """
        given, opaque = _parse_wrapped_settings(started)
        scripted = bool(opaque) and started.argv[0].rpartition("/")[2] not in SHELLS
        if process is not None:
            given = parse_flags_and_env(process)
        path = given.get("config-file")
        if path:
            if file is None:
                raise Unsupported(
                    _(
                        "--config-file={path}: etcd takes its settings from that file, which could not be read",
                        path=path,
                    )
                )
            given, opaque = parse_config_file_flags(file, path), opaque or f"--config-file={path}"
        config = cls._from_settings(started, given)
        if process is not None:  # a script may have changed the working directory
            config = replace(cls._from_settings(process, given), flags=config.flags)
        return replace(config, opaque=opaque, scripted=scripted)

    @classmethod
    def _from_settings(cls, started: Started, flag_values: Mapping[str, str]) -> EtcdConfig:
        def value_or_default(name: str) -> str:
            return flag_values.get(name) or _DEFAULTS.get(name, "")

        def url_list(name: str) -> tuple[str, ...]:
            return tuple(url.strip() for url in value_or_default(name).split(",") if url.strip())

        name = value_or_default("name")
        # With other listen URLs, etcd's default can be the address of the host's default route, which is not known here.
        peer_urls = url_list("initial-advertise-peer-urls")
        if not peer_urls and value_or_default("listen-peer-urls") in (DEFAULT_PEER_URL, "http://127.0.0.1:2380"):
            peer_urls = (DEFAULT_PEER_URL,)
        initial_cluster = parse_initial_cluster(value_or_default("initial-cluster"))
        discovery = (
            value_or_default("discovery") or value_or_default("discovery-srv") or value_or_default("discovery-token")
        )
        if peer_urls and not initial_cluster and not discovery:
            initial_cluster = {name: peer_urls}
        workdir = started.directory
        return cls(
            name=name,
            data_dir=_resolve_against_workdir(value_or_default("data-dir") or f"{name}.etcd", workdir),
            wal_dir=_resolve_against_workdir(value_or_default("wal-dir"), workdir),
            listen_client_urls=url_list("listen-client-urls"),
            listen_peer_urls=url_list("listen-peer-urls"),
            advertise_client_urls=url_list("advertise-client-urls"),
            advertise_peer_urls=peer_urls,
            initial_cluster=initial_cluster,
            state=value_or_default("initial-cluster-state"),
            token=value_or_default("initial-cluster-token"),
            force_new_cluster=parse_bool_flag(flag_values.get("force-new-cluster")),
            cert_file=value_or_default("cert-file"),
            key_file=value_or_default("key-file"),
            ca_file=value_or_default("trusted-ca-file") or value_or_default("ca-file"),
            client_cert_auth=parse_bool_flag(flag_values.get("client-cert-auth")),
            peer_cert_file=value_or_default("peer-cert-file"),
            peer_key_file=value_or_default("peer-key-file"),
            peer_ca_file=value_or_default("peer-trusted-ca-file") or value_or_default("peer-ca-file"),
            peer_client_cert_auth=parse_bool_flag(flag_values.get("peer-client-cert-auth")),
            heartbeat=_parse_integer_flag("heartbeat-interval", value_or_default("heartbeat-interval")),
            election=_parse_integer_flag("election-timeout", value_or_default("election-timeout")),
            unsafe_no_fsync=parse_bool_flag(flag_values.get("unsafe-no-fsync")),
            auto_tls=parse_bool_flag(flag_values.get("auto-tls")),
            peer_auto_tls=parse_bool_flag(flag_values.get("peer-auto-tls")),
            discovery=discovery,
            quota_backend_bytes=_parse_integer_flag("quota-backend-bytes", value_or_default("quota-backend-bytes")),
            given=flag_values,
            flags=tuple(flag for flag in flag_values if flag_to_env_variable(flag) not in started.environment),
        )

    @property
    def has_initial_corruption_check(self) -> bool:
        """Whether etcd compares its hash with its peers' before it serves. Since 3.6 that is a feature gate."""
        gates = self.given.get("feature-gates", "").split(",")
        return "InitialCorruptCheck=true" in gates or self.given.get("experimental-initial-corrupt-check") in _TRUE

    @property
    def effective_wal_dir(self) -> str:
        """Where the WAL is: `--wal-dir`, or `member/wal` in the data directory."""
        return self.wal_dir or clean_path(f"{self.data_dir}/member/wal")

    @property
    def separate_wal_dir(self) -> str:
        """The separate WAL directory, or empty if the WAL is in `member`."""
        return "" if self.effective_wal_dir == clean_path(f"{self.data_dir}/member/wal") else self.wal_dir

    @property
    def tls_files(self) -> tuple[str, ...]:
        """Every certificate, key and CA file that is named, container paths, each once."""
        named = [value for name, value in self.given.items() if value and _FILE_FLAG.fullmatch(name)]
        return tuple(dict.fromkeys(named))


_FILE_FLAG = re.compile(r"(.*-)?(cert|key|ca|crl)-file|discovery-(cert|key|cacert)")


def find_config_file_path(started: Started) -> str:
    """Return the container's path of `--config-file`, or "" if there is none or it cannot be determined."""
    try:
        return _parse_wrapped_settings(started)[0].get("config-file", "")
    except Unsupported:
        return ""


def parse_flags_and_env(started: Started) -> dict[str, str]:
    """Everything given to etcd by the flag's name: flags, and variables for which there is no flag."""
    return _merge_flags_and_env(started, EtcdCommand.from_spec(started))


def _parse_wrapped_settings(started: Started) -> tuple[dict[str, str], str]:
    """Return the settings as `parse_flags_and_env` does, but see through a wrapper, and return that too."""
    try:
        return parse_flags_and_env(started), ""
    except Unsupported:
        wrapped = unwrap_etcd_command(started.argv, started.environment)
        if wrapped is None:
            raise
        flags = tuple(_parse_etcd_flags(wrapped.argv[1:])) if wrapped.argv else ()
        return image_script_defaults(started.argv) | _merge_flags_and_env(started, EtcdCommand((), flags)), wrapped.by


def _merge_flags_and_env(started: Started, command: EtcdCommand) -> dict[str, str]:
    found = {flag.name: "true" if flag.value is None else flag.value for flag in command.flags}
    for name, value in started.environment.items():
        flag = name.removeprefix("ETCD_").lower().replace("_", "-")
        if name.startswith("ETCD_") and value and flag not in found:
            found[flag] = value
    return found


def parse_initial_cluster(text: str) -> dict[str, tuple[str, ...]]:
    """`n1=u1,n1=u2,n2=u3` → name → URLs. Unsupported when an element has no name."""
    found: dict[str, tuple[str, ...]] = {}
    for element in (part.strip() for part in text.split(",") if part.strip()):
        name, equals, url = element.partition("=")
        if not equals or not name:
            raise Unsupported(_("--initial-cluster: {element!r} is not name=url", element=element))
        found[name] = (*found.get(name, ()), url)
    return found


def format_initial_cluster(members: Mapping[str, str | Iterable[str]]) -> str:
    """Name → peer URLs (several in a tuple, or separated by commas) → the text of `--initial-cluster`.

    Unsupported where a name would be read as more than a name.
    """
    pairs = []
    for name, value in members.items():
        if "," in name or "=" in name:
            raise Unsupported(_("the member name {name!r} is not valid in --initial-cluster", name=name))
        urls = value.split(",") if isinstance(value, str) else value
        pairs += [f"{name}={url.strip()}" for url in urls if url.strip()]
    return ",".join(pairs)


def parse_bool_flag(value: str | None) -> bool:
    """Whether a boolean flag's text is true; absent is false. Unsupported when etcd would not take it."""
    if value is None or value in ("0", "f", "F", "false", "FALSE", "False", ""):
        return False
    if value in _TRUE:
        return True
    raise Unsupported(_("etcd does not accept {value!r} as a boolean", value=value))


def _parse_integer_flag(name: str, text: str) -> int:
    try:
        return int(text)
    except ValueError as error:
        raise Unsupported(_("--{name}={text}: not a whole number", name=name, text=text)) from error


def _resolve_against_workdir(path: str, workdir: str) -> str:
    return clean_path(path if path.startswith("/") or not path else f"{workdir}/{path}")


# --- how to talk to it ---


@dataclass(frozen=True)
class TlsFiles:
    """What etcdctl needs for TLS; container paths, empty where not needed."""

    cacert: str
    cert: str
    key: str


def local_client_url(config: EtcdConfig) -> str:
    """Return etcd's client URL on its own node: loopback if it listens there, else the first address.

    RKE with an internal address listens on that alone, so 127.0.0.1 would fail there.
    """
    urls = [url for url in config.listen_client_urls if url.startswith(("http://", "https://"))]
    if not urls:
        raise Unsupported(
            _(
                "--listen-client-urls={listen_client_urls}: no http or https URL",
                listen_client_urls=",".join(config.listen_client_urls),
            )
        )
    found = []
    for url in urls:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port or 2379
        host = {"": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)
        found.append((not _is_loopback(host), f"{parts.scheme}://{f'[{host}]' if ':' in host else host}:{port}"))
    return min(found, key=lambda item: item[0])[1]


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def etcdctl_tls_files(started: Started, config: EtcdConfig | None = None) -> TlsFiles | None:
    """The files for etcdctl: its own ETCDCTL_* variables in the container, else the server's. None without TLS."""
    config = config or EtcdConfig.from_spec(started)
    env = started.environment
    own = TlsFiles(*(env.get(f"ETCDCTL_{name}", "") for name in ("CACERT", "CERT", "KEY")))
    if own.cacert or own.cert:
        return own
    if not local_client_url(config).startswith("https"):
        return None
    return TlsFiles(config.ca_file, config.cert_file, config.key_file)
