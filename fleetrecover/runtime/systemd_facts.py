"""Convert what systemd and /proc report of a service into facts, and generate the unit files for a run's services."""

import base64
import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from fleetrecover.errors import FleetRecoverError, FormatError, Unsupported
from fleetrecover.etcd.config import EtcdConfig, etcdctl_tls_files, find_config_file_path, local_client_url
from fleetrecover.etcd.config_file import MOST_BYTES, parse_config_file_flags
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Datastore, Server
from fleetrecover.language import _, format_text
from fleetrecover.runtime.base import Read
from fleetrecover.runtime.distributions import read_distribution_server
from fleetrecover.runtime.identity import LOOPBACK
from fleetrecover.shell import distributions, probes, services
from fleetrecover.shell.syntax import quote
from fleetrecover.systemd import settings
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.codec import decode_json_value, encode_json_value
from fleetrecover.util.parsing import parse_or_raise_format_error


@dataclass(frozen=True)
class ServiceRow:
    """One service in a listing: its properties by key, and the contents of its environment files."""

    id: str
    single: Mapping[str, str]
    environment_files: tuple[str, ...]

    def get(self, key: str) -> str:
        """Return a property, or "" if it is missing."""
        return self.single.get(key, "")

    def decode_property(self, key: str) -> str:
        """Return a property that was sent in base64, decoded."""
        return _decode_base64_text(self.get(key))


def parse_service_row(text: str) -> ServiceRow:
    """Parse one section of a listing: the id, then KEY=VALUE lines. Raises FormatError."""
    first, _, rest = text.partition("\n")
    single: dict[str, str] = {}
    files = []
    for line in rest.splitlines():
        key, equals, value = line.partition("=")
        if key == "file":
            files.append(_decode_base64_text(value.rpartition(" ")[2]))
        elif equals:
            single[key] = (
                f"{single[key]}\n{value}" if key in ("ExecStart", "EnvironmentFiles") and key in single else value
            )
    return ServiceRow(first.strip(), single, tuple(files))


def _decode_base64_text(text: str) -> str:
    try:
        return base64.b64decode(text, validate=True).decode("utf-8", "surrogateescape").encode().decode()
    except UnicodeError as error:
        raise FormatError(_("a service's settings are not UTF-8"), source="services") from error
    except ValueError as error:
        raise FormatError(_("{text!r} is not base64", text=text[:40]), source="services") from error


def unit_spec_from_row(row: ServiceRow) -> UnitSpec:
    """Return a service's definition, from its process if it is running and otherwise from its unit. Raises FormatError."""
    if row.get("definition"):
        made: UnitSpec = decode_json_value(json.loads(row.decode_property("definition")), UnitSpec, "definition")
        return replace(made, name=row.get("name") or made.name, policy=row.get("policy") or made.policy)
    if row.get("inner"):
        pairs = {}
        argv: tuple[str, ...] = (row.get("program"), f"--config-file={row.get('inner')}")
    elif row.get("cmdline") and row.get("environ"):
        pairs = dict(word.partition("=")[::2] for word in row.decode_property("environ").split("\0") if "=" in word)
        argv = tuple(row.decode_property("cmdline").split("\0")[:-1])
    else:
        pairs = _parse_service_environment(row)
        argv = settings.parse_exec_start(row.get("ExecStart"), pairs)
    if argv and not argv[0].startswith("/") and row.get("program"):
        argv = (row.get("program"), *argv[1:])
    return UnitSpec(
        name=row.get("name"),
        argv=argv,
        env=settings.filter_service_variables(pairs),
        user=row.get("User"),
        group=row.get("Group"),
        directory=row.get("WorkingDirectory").lstrip("!-") or "/",
        policy=row.get("policy") or "no",
        version=row.get("version"),
        settings=row.decode_property("settings"),
    )


def _parse_service_environment(row: ServiceRow) -> dict[str, str]:
    pairs = settings.parse_environment_property(row.get("Environment"))
    for text in row.environment_files:
        pairs |= settings.parse_environment_file(text)
    return pairs


def is_etcd_service(row: ServiceRow) -> bool:
    """Return whether the service runs the etcd binary directly, and not a container or a script of that name."""
    if row.get("definition"):
        return True
    words = unit_spec_from_row(row).argv
    named = any(word.rpartition("/")[2] == "etcd" for word in words)
    return named and bool(row.get("program"))


def read_service_instance(row: ServiceRow, read: Read) -> Container:
    """Return a service's facts, reading its etcd's `--config-file` too. Raises FormatError, RemoteError."""
    spec = parse_or_raise_format_error("services", lambda: unit_spec_from_row(row))
    server, configured = (
        _read_k3s_or_rke2_server(row, read) if row.get("distribution") else (None, "addresses" not in row.single)
    )
    if server is not None:
        spec = replace(spec, argv=(spec.argv[0], f"--config-file={server.directory}/{distributions.ETCD}/config"))
    path, problem = find_config_file_path(spec), ""
    if not configured:
        spec = infer_embedded_etcd_spec(spec, path, row.get("addresses").split())
    elif path:
        try:
            text = read(probes.read_file_head(path, MOST_BYTES + 1)).decode("utf-8", "replace")
            spec = (
                as_embedded_etcd(inline_config_file(spec, path, text))
                if row.get("inner")
                else inline_config_file(spec, path, text)
            )
        except FormatError as error:
            problem = _("--config-file={path}: it could not be read: {error}", path=path, error=error.message)
        except Unsupported as error:
            problem = error.message
    # Such a server forwards port 2379 to a member, whose status would be taken for its own.
    if server is not None and server.datastore is Datastore.OTHER_SERVERS:
        row = replace(row, single={**row.single, "listens": "no"})
    return replace(
        parse_or_raise_format_error("services", lambda: _build_service_facts(row, spec, problem)),
        server=server,
        settings_file="" if server is not None else path or _find_environment_file(row),
        alias=row.get("alias"),
    )


def _find_environment_file(row: ServiceRow) -> str:
    """Return the unit's only environment file; empty if etcd's URLs may be set anywhere else."""
    files = row.get("EnvironmentFiles").splitlines()
    has_urls_in_unit = "://" in row.get("ExecStart") + row.get("Environment")
    if len(files) != 1 or has_urls_in_unit or row.get("definition"):
        return ""
    return files[0].partition(" (ignore_errors=")[0]


def _read_k3s_or_rke2_server(row: ServiceRow, read: Read) -> tuple[Server, bool]:
    """Return a service's k3s or RKE2 server. Raises FormatError if its data directory cannot be determined."""
    own, environment = row.get("distribution"), _parse_service_environment(row)
    argv = settings.parse_exec_start(row.get("ExecStart"), environment)
    try:
        server, configured = read_distribution_server(own, argv, environment, row.get("running"), read)
    except (FormatError, Unsupported) as error:
        raise FormatError(
            _("the configuration of {distribution} could not be read: {error}", distribution=own, error=error.message),
            source=row.id,
        ) from None
    return replace(server, architecture=row.get("architecture"), has_etcdctl=row.get("etcdctl") != "no"), configured


def inline_config_file(spec: UnitSpec, path: str, text: str) -> UnitSpec:
    """Convert the configuration file into flags. With such a file, etcd ignores all other flags and variables."""
    flags = tuple(f"--{name}={value}" for name, value in parse_config_file_flags(text, path).items())
    at = next(n for n, word in enumerate(spec.argv) if word.rpartition("/")[2] == "etcd")
    env = tuple(pair for pair in spec.env if not pair[0].startswith("ETCD_"))
    return replace(spec, argv=(*spec.argv[: at + 1], *flags), env=env, from_file=True)


def as_embedded_etcd(spec: UnitSpec) -> UnitSpec:
    """Return the definition of the etcd embedded in k3s or RKE2, from its flags.

    These rewrite the flags at each start, and include the peer URL only at the first. A --force-new-cluster is left
    over from their own reset (k3s `pkg/daemons/executor/executor.go`, `pkg/etcd/etcd.go`).
    """
    words = tuple(word for word in spec.argv if not word.startswith("--force-new-cluster"))
    given = dict(word.removeprefix("--").partition("=")[::2] for word in words[1:])
    if not given.get("initial-advertise-peer-urls"):
        own = [url for url in given.get("listen-peer-urls", "").split(",") if urlsplit(url).hostname not in LOOPBACK]
        words = (*words, *(f"--initial-advertise-peer-urls={url}" for url in own[:1] if url))
    return replace(spec, argv=words, inner=True)


def infer_embedded_etcd_spec(spec: UnitSpec, path: str, addresses: Sequence[str]) -> UnitSpec:
    """Return what is known of an embedded etcd whose settings were lost with its disk, until its service rewrites them.

    Its certificates are in the same data directory. Its peer URL is at one of the host's `addresses`, and `path` is
    where its configuration file would be.
    """
    home = posixpath.dirname(path)
    tls = posixpath.join(posixpath.dirname(posixpath.dirname(home)), "tls", "etcd")
    files = (("CACERT", "server-ca.crt"), ("CERT", "server-client.crt"), ("KEY", "server-client.key"))
    urls = ",".join(f"https://{f'[{each}]' if ':' in each else each}:2380" for each in addresses)
    words = (
        f"--data-dir={home}",
        "--listen-client-urls=https://127.0.0.1:2379",
        f"--initial-advertise-peer-urls={urls}",
    )
    env = tuple((f"ETCDCTL_{name}", posixpath.join(tls, file)) for name, file in files)
    return replace(spec, argv=(spec.argv[0], *words), env=env, unsettled=True, inner=True)


def _build_service_facts(row: ServiceRow, spec: UnitSpec, problem: str) -> Container:
    config: EtcdConfig | None = None
    endpoint, tls = "", tuple[str, ...]()
    if not problem:
        try:
            config = EtcdConfig.from_spec(spec)
            endpoint, tls = local_client_url(config), service_etcdctl_tls_files(spec, config)
        except FleetRecoverError as error:
            problem = error.message
            config = _parse_config_or_none(spec)
    labels = {key: value for key, value in ((RUN_LABEL, spec.run), (ROLE_LABEL, spec.role)) if value}
    code = row.get("ExecMainStatus")
    return Container(
        id=row.id,
        name=row.get("name"),
        state="starting" if (row.get("status"), row.get("listens")) == ("running", "no") else row.get("status"),
        image=spec.image,
        image_id=spec.image,
        restart_policy=row.get("policy"),
        network="none" if spec.isolated else "host",
        labels=labels,
        exit_code=int(code) if code.isdigit() else 0,
        created=row.get("created"),
        config=config,
        data_path=config.data_dir if config is not None and config.data_dir else None,
        endpoint=endpoint,
        tls=tls,
        forced=config.force_new_cluster if config is not None else "force-new-cluster" in " ".join(spec.argv),
        started_at=systemd_time_to_iso(row.get("ExecMainStartTimestamp")),
        finished_at=systemd_time_to_iso(row.get("ExecMainExitTimestamp")),
        spec=spec,
        spec_problem=problem or None,
        wal_path=config.separate_wal_dir if config is not None and config.separate_wal_dir else None,
        lacks_etcdctl=row.get("etcdctl") == "no" and not row.get("distribution"),
    )


def _parse_config_or_none(spec: UnitSpec) -> EtcdConfig | None:
    try:
        return EtcdConfig.parse_for_reading(spec)
    except FleetRecoverError:
        return None


def systemd_time_to_iso(text: str) -> str:
    """Convert a time from `systemctl show` to ISO 8601; empty unless it is in UTC.

    >>> systemd_time_to_iso("Fri 2026-12-18 01:14:18 UTC"), systemd_time_to_iso("n/a")
    ('2026-12-18T01:14:18+00:00', '')
    """
    found = re.fullmatch(r"\w+ (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d+)? UTC", text.strip())
    return datetime.fromisoformat(found[1]).replace(tzinfo=UTC).isoformat() if found else ""


def service_etcdctl_tls_files(spec: UnitSpec, config: EtcdConfig) -> tuple[str, ...]:
    """Return the CA, certificate and key for etcdctl; empty if etcd uses plain HTTP."""
    found = etcdctl_tls_files(spec, config)
    return () if found is None else (found.cacert, found.cert, found.key)


# --- unit files ---


def build_instance_record_files(spec: UnitSpec) -> dict[str, str]:
    """Return the files that record an instance to be started (see `shell/services.py`)."""
    marked = {**spec.environment, services.MARK: "@ID@"}
    closed = "".join(f"{path}\n" for path in private_dirs_to_traverse(spec))
    return {
        **({services.OPENED: closed} if closed else {}),
        "name": f"{spec.name}\n",
        "run": f"{spec.run}\n",
        "role": f"{spec.role}\n",
        "policy": format_text("{}\n", spec.policy or _("no")),
        "definition": json.dumps(encode_json_value(spec)),
        "env": "".join(f"{name}={quote_env_file_value(value)}\n" for name, value in marked.items()),
        "lent": _render_isolated_unit(spec) if spec.isolated else _render_override_drop_in(spec),
    }


def private_dirs_to_traverse(spec: UnitSpec) -> tuple[str, ...]:
    """Return the run's directories (root's, mode 0700) that the service's user must traverse to reach an isolated copy."""
    if not spec.isolated or spec.user in ("", "root", "0"):
        return ()
    config = EtcdConfig.from_spec(spec)
    found: list[str] = []
    for path in (config.data_dir, config.wal_dir):
        above = [str(each) for each in PurePosixPath(path).parents]
        top = next((n for n, each in enumerate(above) if each.endswith(probes.BACKUP_SUFFIX)), -1)
        found += [each for each in above[: top + 1] if not PurePosixPath(each).is_relative_to(config.data_dir)]
    return tuple(dict.fromkeys(found))


def _render_override_drop_in(spec: UnitSpec) -> str:
    lines = [
        "# fleetrecover @ID@ is what this unit starts now",
        "[Unit]",
        "AssertPathExists=",
        "[Service]",
        "Environment=",
        "EnvironmentFile=",
        f"EnvironmentFile={services.RECORDS}/@ID@/env",
        "ExecStart=",
        f"ExecStart={format_exec_start(spec.argv)}",
    ]
    return "\n".join([*lines, ""])


def _render_isolated_unit(spec: UnitSpec) -> str:
    lines = [
        "# fleetrecover @ID@",
        "[Unit]",
        f"Description=a copy of etcd's data in isolation, for run {spec.run}",
        "[Service]",
        "Type=simple",
        *([f"User={spec.user}"] if spec.user else []),
        *([f"Group={spec.group}"] if spec.group else []),
        "PrivateNetwork=yes",
        "LimitNOFILE=65536",
        f"EnvironmentFile={services.RECORDS}/@ID@/env",
        f"ExecStart={format_exec_start(spec.argv)}",
    ]
    return "\n".join([*lines, ""])


def render_unit_file(spec: UnitSpec) -> str:
    """Return the unit file for a host that has none: the source host's unit if known, otherwise a minimal one."""
    if spec.settings.strip():
        return f"# written by fleetrecover, after another host's unit\n{spec.settings.strip()}\n"
    user = f"User={spec.user}\n" if spec.user else ""
    return (
        "# written by fleetrecover\n[Unit]\nDescription=etcd\nAfter=network-online.target\n\n[Service]\nType=notify\n"
        f"{user}ExecStart={format_exec_start(spec.argv)}\nRestart=always\nRestartSec=10s\nLimitNOFILE=65536\n\n"
        "[Install]\nWantedBy=multi-user.target\n"
    )


def format_unit_install_command(spec: UnitSpec, *, start: bool = True) -> str:
    """Return a shell command that writes a self-contained unit, with all arguments and variables inline."""
    lines = ["[Unit]", "Description=etcd", "After=network-online.target", "", "[Service]", "Type=notify"]
    lines += [f"{key}={value}" for key, value in (("User", spec.user), ("Group", spec.group)) if value]
    lines += [f"Environment={format_exec_start((f'{name}={value}',)).replace('$$', '$')}" for name, value in spec.env]
    lines += [f"ExecStart={format_exec_start(spec.argv)}", "Restart=always", "LimitNOFILE=65536", "", "[Install]"]
    text = "\n".join([*lines, "WantedBy=multi-user.target"])
    path = quote(f"/etc/systemd/system/{spec.name}.service")
    then = f"; systemctl start {quote(spec.name)}" if start else ""
    return f"cat >{path} <<'END'\n{text}\nEND\nchmod 600 {path}; systemctl daemon-reload{then}\n"


def format_exec_start(argv: tuple[str, ...]) -> str:
    r"""Quote arguments for `ExecStart=`, so that each reaches the process unchanged.

    >>> format_exec_start(("/usr/bin/etcd", "--name=a b", "--x=$5%"))
    '/usr/bin/etcd "--name=a b" --x=$$5%%'
    """
    return " ".join(_quote_exec_argument(word) for word in argv)


def _quote_exec_argument(word: str) -> str:
    if "\n" in word:
        raise Unsupported(_("an argument of etcd's command contains a newline, which a unit file cannot hold"))
    plain = word.replace("%", "%%").replace("$", "$$")
    if re.fullmatch(r"[^\s\"'\\;]+", word):
        return plain
    return '"' + plain.replace("\\", "\\\\").replace('"', '\\"') + '"'


def quote_env_file_value(value: str) -> str:
    """Quote a value for an environment file. Raises Unsupported if it has several lines."""
    if "\n" in value:
        raise Unsupported(_("an environment variable of etcd contains a newline, which is not supported for a service"))
    return '"' + re.sub(r'([\\"$`])', r"\\\1", value) + '"'
