"""Find a k3s or RKE2 server's data directory and token source from its flags, files and environment.

A flag overrides the files, a later file an earlier one, and the files the environment (k3s
`pkg/configfilearg/parser.go`). The files hold tokens. Nothing of their content leaves this module except directories
and ports, not even in an error.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence

lazy import yaml

from fleetrecover.errors import Unsupported
from fleetrecover.facts import Datastore, Server
from fleetrecover.language import _
from fleetrecover.runtime.base import Read
from fleetrecover.shell import distributions

_NAMES = {"d": "data-dir", "t": "token", "c": "config", "s": "server"}
_SWITCHES = ("disable-apiserver", "disable-etcd")
_WANTED = (
    *("data-dir", "token", "token-file", "config", "https-listen-port", "etcd-snapshot-dir", "datastore-endpoint"),
    "server",
    *_SWITCHES,
)


def read_distribution_server(
    distribution: str, argv: Sequence[str], environment: Mapping[str, str], running_server_dir: str, read: Read
) -> tuple[Server, bool]:
    """Return the server of `distribution` ("k3s" or "rke2"), and whether it has written its etcd's configuration file.

    `running_server_dir` is the `server` directory that its etcd uses now, or empty. It takes precedence, since the settings may
    have changed after the start. Raises FormatError, Unsupported, RemoteError.
    """
    flags = _parse_server_flags(argv)
    path = (
        flags.get("config")
        or environment.get(f"{distribution.upper()}_CONFIG_FILE")
        or f"/etc/rancher/{distribution}/config.yaml"
    )
    found = {name: environment.get(f"{distribution}_{name}".upper().replace("-", "_"), "") for name in _WANTED}
    found["server"] = environment.get(f"{distribution}_URL".upper(), "")
    configuration = read(distributions.read_server_config(path))
    for name, content in configuration:
        found |= _parse_server_settings(name, content)
    found |= flags
    directory = running_server_dir or posixpath.normpath(
        posixpath.join("/", found["data-dir"] or f"var/lib/rancher/{distribution}", "server")
    )
    files = read(distributions.probe_server_files(directory))
    # `server/token` is replaced when the server founds another cluster, and is moved with that cluster's files.
    has_token_file = found["token-file"] and not posixpath.normpath(found["token-file"]).startswith(f"{directory}/")
    token = "settings" if found["token"] or has_token_file else "disk" if files.token else "nowhere"
    port = int(found["https-listen-port"]) if re.fullmatch(r"[0-9]{1,5}", found["https-listen-port"]) else 6443
    return Server(
        distribution,
        directory,
        files.authority,
        token,
        config=path,
        joining=any(posixpath.basename(name) == distributions.JOIN for name, __ in configuration),
        join_port=9345 if distribution == "rke2" else port,
        api_port=port if found["disable-apiserver"] in ("", "false") else 0,
        snapshots=found["etcd-snapshot-dir"] or f"{directory}/db/snapshots",
        datastore=None if running_server_dir else _find_other_datastore(found, files),
    ), files.etcd_config


def _find_other_datastore(settings: Mapping[str, str], files: distributions.ServerFiles) -> Datastore | None:
    """A server that has lost `server/db` has none of these signs. A move to etcd renames SQLite's file."""
    if settings["datastore-endpoint"]:
        return Datastore.EXTERNAL
    if settings["disable-etcd"].lower() in ("true", "yes", "1"):
        return Datastore.OTHER_SERVERS
    # With `server:` it joins the others' etcd, whatever an earlier start has left.
    return Datastore.SQLITE if files.sqlite and not settings["server"] else None


def _parse_server_flags(argv: Sequence[str]) -> dict[str, str]:
    found = {}
    for word, following in zip(argv, (*argv[1:], ""), strict=False):
        name, equals, value = word.lstrip("-").partition("=")
        if word.startswith("-") and (name := _NAMES.get(name, name)) in _WANTED:
            found[name] = value if equals else "true" if name in _SWITCHES else following
    return found


def _parse_server_settings(path: str, content: bytes) -> dict[str, str]:
    """Return the wanted settings of one file. It is parsed into nodes only, so YAML aliases are never expanded."""
    if len(content) > distributions.MOST_BYTES:
        raise Unsupported(
            _("{path}: larger than {most_bytes} KiB", path=path, most_bytes=distributions.MOST_BYTES >> 10)
        )
    try:
        root = next(yaml.compose_all(content, yaml.SafeLoader), None)
    except (yaml.YAMLError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        raise Unsupported(
            _("{path}{line}: not valid YAML", path=path, line=_(", line {line}", line=mark.line + 1) if mark else "")
        ) from None
    if root is None or root.tag.endswith(":null"):
        return {}
    if not isinstance(root, yaml.MappingNode):
        raise Unsupported(_("{path}: not a YAML mapping of settings", path=path))
    pairs = [(str(key.value), value) for key, value in root.value if isinstance(key, yaml.ScalarNode)]
    return {
        _NAMES.get(name, name): "" if value.tag.endswith(":null") else value.value
        for name, value in pairs
        if _NAMES.get(name, name) in _WANTED and isinstance(value, yaml.ScalarNode)
    }
