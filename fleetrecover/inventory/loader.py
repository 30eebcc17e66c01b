"""hosts.toml → Fleet.

The dataclasses of model.py are the schema: their fields, types and defaults define the keys. Every error names the
file, the table, the key, the problem and the fix.
"""

import difflib
import ipaddress
import os
import re
import tomllib
import types
import typing
from collections.abc import Mapping, Sequence
from dataclasses import MISSING, Field, dataclass, fields, replace
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import Ours, Typed, _, format_text
from fleetrecover.model import EtcdSettings, Fleet, Host, KubernetesSettings, S3Settings, SshSettings
from fleetrecover.util.documents import parse_toml
from fleetrecover.util.files import read_text, unreadable_file_error
from fleetrecover.util.text import name_invisible_char

ENVIRONMENT = "FLEETRECOVER_INVENTORY"
DEFAULT = Path("hosts.toml")
SYSTEM = Path("/etc/fleetrecover")


def default_inventory_paths() -> tuple[Path, ...]:
    """Return the default inventory paths in search order: the current directory, the user's and the system's."""
    config = os.environ.get("XDG_CONFIG_HOME")
    users = (Path(config) if config else Path("~/.config").expanduser()) / "fleetrecover"
    return DEFAULT, users / DEFAULT, SYSTEM / DEFAULT


SECTIONS: Mapping[str, type] = {"ssh": SshSettings, "etcd": EtcdSettings, "kubernetes": KubernetesSettings}
"""The tables that occur at most once, and the dataclass of each."""

_SAFE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_UNIT_NAME = re.compile(r"[A-Za-z0-9:_][A-Za-z0-9:_.@-]*")
_HOST_NAME = re.compile(r"[A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9_.])?")
_DOTTED_NUMBERS = re.compile(r"[0-9]*\.[0-9.]*")
_ZONE = re.compile(r"[A-Za-z0-9._-]+")
_CREDENTIAL = re.compile("access|secret|token|password", re.IGNORECASE)
_ENDPOINT = re.compile(r"https?://([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?(/[\w./-]*)?")
_BRACKETED = re.compile(r"\[([^\[\]]*)\](?::(.*))?", re.DOTALL)
CHOICES: Mapping[str, tuple[str, ...]] = {
    "client": ("paramiko", "openssh"),
    "runtime": ("docker", "podman", "systemd", "static-pod"),
}
"""Keys that take one of a few words."""
_TYPE_NAMES = {str: "a string", int: _("a whole number"), float: "a number", bool: _("true or false"), Path: "a path"}


def find_inventory_file(path: Path | None) -> Path:
    """Return the argument, else $FLEETRECOVER_INVENTORY, else the first of `default_inventory_paths`.

    Raises InputError if it does not exist.
    """
    hint = _(
        "create one from any etcd node with `{init}`, or copy hosts.example.toml", init=Ours(("init", "--from", "HOST"))
    )
    if path is not None:
        origin = "--inventory"
    elif os.environ.get(ENVIRONMENT):
        path, origin = Path(os.environ[ENVIRONMENT]), f"${ENVIRONMENT}"
    else:
        default_paths = default_inventory_paths()
        # an unreadable file is chosen too, so that it is reported instead of skipped
        path = next((each for each in default_paths if os.path.lexists(each)), default_paths[0])
        others = ", ".join(str(each) for each in default_paths[1:])
        origin = _("the default path; also tried {others}", others=others)
    path = Path(os.path.expanduser(path))  # noqa: PTH111  # raises nothing for a home of nobody
    try:
        path.stat()
    except (FileNotFoundError, NotADirectoryError) as error:
        raise InputError(_("{path}: inventory not found ({origin})", path=path, origin=origin), hint=hint) from error
    except OSError as error:
        raise unreadable_file_error(path, error) from error
    return path


def load_fleet(path: Path | None = None) -> Fleet:
    """Read the inventory that `find_inventory_file` finds. InputError if anything in it is wrong."""
    path = find_inventory_file(path)
    return _apply_default_etcd_user(parse_fleet(read_text(path, bounds.INVENTORY_FILE), path))


def _apply_default_etcd_user(fleet: Fleet) -> Fleet:
    """Default `[etcd] user` to the name in $ETCDCTL_USER, or to root if only a password file is set."""
    user = fleet.etcd.user or os.environ.get("ETCDCTL_USER", "").partition(":")[0]
    return replace(fleet, etcd=replace(fleet.etcd, user=user or ("root" if fleet.etcd.password_file else None)))


def parse_fleet(text: str, source: Path) -> Fleet:
    """Turn the text of an inventory into a Fleet; `source` is named in errors."""
    try:
        data = parse_toml(text)
    except tomllib.TOMLDecodeError as error:
        raise InputError(
            format_text("{}: {}", source, _describe_syntax_error(error, text)),
            hint=_("see hosts.example.toml for the syntax"),
        ) from error
    except ValueError as error:  # over a limit, or a number that Python cannot hold
        raise InputError(format_text("{}: {}", source, error)) from error
    top = _Table(source, _("the top of the file"), data)
    top.refuse_unknown_keys(["cluster", "hosts", "snapshots", *SECTIONS])
    cluster = top.require_safe_name("cluster", _("the name that the operator types to confirm"))
    sections = {key: _parse_settings_section(top, key, kind) for key, kind in SECTIONS.items()}
    if (own := sections["etcd"].distribution) and "snapshots" not in data["etcd"]:
        sections["etcd"] = replace(sections["etcd"], snapshots=f"/var/lib/rancher/{own}/server/db/snapshots")
    hosts = _parse_host_tables(top)
    _refuse_duplicate_hosts(source, hosts, sections["ssh"].port or 22)
    return Fleet(cluster=cluster, hosts=hosts, source=source, s3=_parse_s3_settings(top), **sections)


def _parse_settings_section(top: _Table, key: str, kind: type) -> Any:
    value = top.data.get(key, {})
    if not isinstance(value, dict):
        raise top.key_error(
            key,
            _("is {state}, but must be a table", state=_describe_toml_value(value)),
            _("write [{key}] on a line of its own", key=key),
        )
    return _Table(top.source, f"[{key}]", value).build_dataclass(kind)


def _parse_s3_settings(top: _Table) -> S3Settings | None:
    """Read `[snapshots.s3]`. Errors never quote a value that may be a credential."""
    outer = top.data.get("snapshots", {})
    if not isinstance(outer, dict) or not isinstance(outer.get("s3", {}), dict):
        raise top.key_error(
            "snapshots",
            _("is not a table"),
            _("the nodes' directory belongs under [etcd], a bucket under [snapshots.s3]"),
        )
    _Table(top.source, "[snapshots]", outer).refuse_unknown_keys(["s3"])
    if "s3" not in outer:
        return None
    table = _Table(top.source, "[snapshots.s3]", outer["s3"])
    for key in filter(_CREDENTIAL.search, table.data):
        hint = _("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use ~/.aws/credentials")
        raise table.key_error(key, _("is a credential, which does not belong in the inventory"), hint)
    table.require_safe_name("bucket", _("the bucket's name, without s3://"))
    settings: S3Settings = table.build_dataclass(S3Settings)
    if settings.url is not None and not _ENDPOINT.fullmatch(settings.url):
        raise table.key_error(
            "endpoint", _("is not a valid URL"), _('write it as endpoint = "https://s3.example.net:9000"')
        )
    return settings


def _parse_host_tables(top: _Table) -> tuple[Host, ...]:
    value = top.data.get("hosts")
    example = _('add, for each etcd node:\n[[hosts]]\nname = "etcd1"\naddress = "10.0.0.11"')
    if value is None or value == []:
        raise InputError(_("{source}: there are no hosts", source=top.source), hint=example)
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        raise top.key_error(
            "hosts", _("is not a list of tables"), _("write [[hosts]], with two brackets; {example}", example=example)
        )
    return tuple(_parse_host_table(top.source, number, item) for number, item in enumerate(value, 1))


def _parse_host_table(source: Path, number: int, data: dict[str, Any]) -> Host:
    name = data.get("name")
    title = _("[[hosts]] number {number}", number=number) + (f" ({name})" if isinstance(name, str) and name else "")
    table = _Table(source, title, data)
    table.refuse_unknown_keys([f.name for f in fields(Host)])
    table.require_safe_name("name", _("it is used in file and container names"))
    host: Host = table.build_dataclass(Host)
    address, port = table.parse_address("address")
    if port is not None and host.port is not None and port != host.port:
        hint = _("write the port once, as port = …")
        raise table.key_error(
            "address", _("is {address!r}, but port is {port}", address=host.address, port=host.port), hint
        )
    changes: dict[str, Any] = {"address": address, "port": port or host.port}
    if host.etcd_address is not None:
        changes["etcd_address"], port = table.parse_address("etcd_address")
        if port is not None:
            hint = _(
                'write etcd_address = "{etcd_address}": etcd\'s ports are read from its flags',
                etcd_address=changes["etcd_address"],
            )
            raise table.key_error(
                "etcd_address", _("is {etcd_address!r}, but takes no port", etcd_address=host.etcd_address), hint
            )
    return replace(host, **changes)


def _refuse_duplicate_hosts(source: Path, hosts: Sequence[Host], port: int) -> None:
    names: dict[str, int] = {}
    places: dict[tuple[str, str, int], tuple[int, str]] = {}
    for number, host in enumerate(hosts, 1):
        if host.name in names:
            raise InputError(
                _(
                    "{source}: [[hosts]] number {number}: the name {host} is already used by number {names}",
                    source=source,
                    number=number,
                    host=host.name,
                    names=names[host.name],
                ),
                hint=_("give every host a name of its own"),
            )
        names[host.name] = number
        for key in ("address", "etcd_address"):
            address = getattr(host, key)
            if address is None:
                continue
            # Several nodes behind one address, each at a port of its own, are several nodes.
            place = (key, _normalize_address(address), (host.port or port) if key == "address" else 0)
            other = places.get(place)
            if other is not None:
                raise InputError(
                    _(
                        "{source}: [[hosts]] number {number} ({host}): its {key} {address} is already used by number "
                        "{other_number} ({other_host})",
                        source=source,
                        number=number,
                        host=host.name,
                        key=key,
                        address=address,
                        other_number=other[0],
                        other_host=other[1],
                    ),
                    hint=_("list each node once. A duplicate would be counted, stopped and recovered twice"),
                )
            places[place] = (number, host.name)


def _is_ipv6_address(text: str) -> bool:
    """Whether it is an IPv6 address, with or without a zone (fe80::1%eth0)."""
    address, percent, zone = text.partition("%")
    try:
        ipaddress.IPv6Address(address)
    except ValueError:
        return False
    return not percent or _ZONE.fullmatch(zone) is not None


def _is_ipv4_address(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True


def _is_hostname(text: str) -> bool:
    """Whether it can be a host name or an ssh alias. Digits with dots are a mistyped IPv4 address."""
    return _HOST_NAME.fullmatch(text) is not None and _DOTTED_NUMBERS.fullmatch(text) is None


def _normalize_address(address: str) -> str:
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower().rstrip(".")


@dataclass(frozen=True)
class _Table:
    """One table of the file, and how it is named in errors."""

    source: Path
    title: str
    data: Mapping[str, Any]

    def key_error(self, key: str, what: str, hint: str) -> InputError:
        value = self.data.get(key)
        hidden = _invisible_char_note(key + (value if isinstance(value, str) else ""))
        return InputError(format_text("{}: {}: {} {}{}", self.source, self.title, key, what, hidden), hint=hint)

    def refuse_unknown_keys(self, known: Sequence[str]) -> None:
        for key in self.data:
            if key in known:
                continue
            close = difflib.get_close_matches(key, known, 1)
            elsewhere = [
                name
                for name, kind in SECTIONS.items()
                if key in _dataclass_field_names(kind) and name != self.title.strip("[]")
            ]
            if close:
                hint = _("did you mean {suggestion}?", suggestion=close[0])
            elif elsewhere:
                hint = _("it belongs under [{table}]", table=elsewhere[0])
            else:
                hint = _("valid keys: {keys}. See hosts.example.toml", keys=", ".join(known))
            raise self.key_error(key, _("is not a known key"), hint)

    def require_safe_name(self, key: str, purpose: str) -> str:
        """Return a required name that is safe in file names, labels and on command lines."""
        if key not in self.data:
            raise self.key_error(key, _("is missing"), _('add {key} = "…": {purpose}', key=key, purpose=purpose))
        value = self.data[key]
        if not isinstance(value, str):
            raise self.key_error(
                key,
                _("is {state}, not a string", state=_describe_toml_value(value)),
                _('write {key} = "…", in quotes', key=key),
            )
        if not _SAFE_NAME.fullmatch(value):
            raise self.key_error(
                key,
                _("is {value!r}, which is not a safe name", value=value),
                _("use ASCII letters, digits, dots, underscores and hyphens, and begin with a letter or digit"),
            )
        return value

    def parse_address(self, key: str) -> tuple[str, int | None]:
        """Return the address without brackets, and the port if it has one."""
        value = self.data[key]
        bracketed = _BRACKETED.fullmatch(value)
        host, port = (bracketed[1], bracketed[2]) if bracketed else (value, None)
        if bracketed is None and value.count(":") == 1:
            host, __, port = value.partition(":")
        if port is not None and not (port.isascii() and port.isdigit() and len(port) < 10 and 1 <= int(port) <= 65535):
            raise self.key_error(
                key,
                _("is {value!r}: {port!r} is not a port", value=value, port=port),
                _("use a port from 1 to 65535. The SSH default is 22"),
            )
        if not (_is_ipv6_address(host) if bracketed or ":" in host else _is_ipv4_address(host) or _is_hostname(host)):
            hint = _("write a host name or an IP address alone; the user and port have keys of their own")
            raise self.key_error(
                key, _("is {value!r}, which is neither a host name nor an IP address", value=value), hint
            )
        return host, int(port) if port is not None else None

    def build_dataclass(self, kind: type) -> Any:
        self.refuse_unknown_keys(_dataclass_field_names(kind))
        hints = typing.get_type_hints(kind)
        values = {}
        for field in fields(kind):
            if field.name in self.data:
                values[field.name] = self._parse_typed_value(field.name, hints[field.name])
            elif _is_required_field(field):
                raise self.key_error(field.name, _("is missing"), _('add {field} = "…"', field=field.name))
        return kind(**values)

    def _parse_typed_value(self, key: str, hint: Any) -> Any:
        value = self.data[key]
        wanted = _unwrap_optional_type(hint)
        if typing.get_origin(wanted) is tuple:
            if not isinstance(value, list) or not all(isinstance(item, str) and item for item in value):
                raise self.key_error(
                    key,
                    _("is {state}, not a list of strings", state=_describe_toml_value(value)),
                    _('write {key} = ["…", "…"]', key=key),
                )
            return tuple(value)
        if wanted is float and isinstance(value, int) and not isinstance(value, bool):
            value = float(value)
        # In Python True is an int; in an inventory it is a slip.
        if not isinstance(value, str if wanted is Path else wanted) or (isinstance(value, bool) and wanted is not bool):
            raise self.key_error(
                key,
                _("is {state}, not {type_names}", state=_describe_toml_value(value), type_names=_TYPE_NAMES[wanted]),
                _correct_syntax_advice(key, wanted),
            )
        return self.validate_value(key, value, wanted)

    def validate_value(self, key: str, value: Any, wanted: Any) -> Any:
        if isinstance(value, str) and (not value or any(ord(letter) < 32 for letter in value)):
            what = _("is empty") if not value else _("holds a control character")
            raise self.key_error(key, what, _("give {key} a value, or remove the line", key=key))
        if key == "port" and not 1 <= value <= 65535:
            raise self.key_error(
                key,
                _("is {value}, which is not a port", value=value),
                _("use a port from 1 to 65535. The SSH default is 22"),
            )
        if key == "connect_timeout" and not 0 < value <= 3600:
            raise self.key_error(
                key,
                _("is {value:g}", value=value),
                _("give the seconds to wait for a connection: more than 0, at most 3600"),
            )
        if key == "user" and ":" in value:  # the rest may be a password, so it is not quoted
            raise self.key_error(key, _("is not a login name: it contains a colon"), _("give the login name alone"))
        if key == "user" and (value.startswith("-") or re.search(r"[\s@:]", value) or name_invisible_char(value)):
            raise self.key_error(
                key, _("is {value!r}, which is not a login name", value=value), _("give the login name alone")
            )
        if key in CHOICES and value not in CHOICES[key]:
            raise self.key_error(
                key, _("is {value!r}", value=value), _("use one of {choices}", choices=", ".join(CHOICES[key]))
            )
        if key == "gateway" and (
            value.startswith("-")
            or any(len(hop.split()) > 1 or name_invisible_char(hop.strip()) for hop in value.split(","))
        ):
            raise self.key_error(key, _("is {value!r}", value=value), _('write it as gateway = "ops@bastion:22"'))
        if key == "unit" and not _UNIT_NAME.fullmatch(value):
            raise self.key_error(
                key,
                _("is {value!r}, which is not a valid unit name", value=value),
                _("`{systemctl}` shows the names", systemctl=Typed("systemctl list-units '*etcd*'")),
            )
        if key == "container" and not _SAFE_NAME.fullmatch(value.removeprefix("/")):
            raise self.key_error(
                key,
                _("is {value!r}, which is not a valid container name", value=value),
                _("`docker ps -a`, as root on the node, shows the names"),
            )
        if key == "container":
            return value.removeprefix("/")  # `docker inspect` prints names with a leading slash
        if key == "gateway":
            return ",".join(hop.strip() for hop in value.split(","))
        return self._expand_path(key, value) if wanted is Path else value

    def _expand_path(self, key: str, value: str) -> Path:
        try:
            os.fsencode(value)
            return Path(value).expanduser()
        except UnicodeEncodeError as error:
            raise self.key_error(
                key, _("is {value!r}, which this locale cannot encode", value=value), "set LC_ALL=C.UTF-8"
            ) from error
        except RuntimeError as error:
            raise self.key_error(
                key, _("is {value!r}: no such user on this machine", value=value), _("use an absolute path")
            ) from error


def _invisible_char_note(text: str) -> str:
    name = name_invisible_char(text)
    return _(" (it contains the invisible character {name})", name=name) if name else ""


def validate_inventory_value(source: Path, place: str, key: str, value: str) -> None:
    """Raise InputError, naming `source` and `place`, if an inventory could not have this text for this key."""
    table = _Table(source, place, {key: value})
    if key in ("address", "etcd_address"):
        table.parse_address(key)
    else:
        table.validate_value(key, value, Path if key.endswith("key") else str)


def _dataclass_field_names(kind: type) -> list[str]:
    return [field.name for field in fields(kind)]


def _is_required_field(field: Field[Any]) -> bool:
    return field.default is MISSING and field.default_factory is MISSING


def _unwrap_optional_type(hint: Any) -> Any:
    if isinstance(hint, types.UnionType):
        return next(part for part in typing.get_args(hint) if part is not type(None))
    return hint


def _describe_toml_value(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, str):
        return _("the string {value!r}", value=value)
    if isinstance(value, dict):
        return _("a table")
    if isinstance(value, list):
        return _("a list")
    return str(value)


def _correct_syntax_advice(key: str, wanted: Any) -> str:
    examples = {
        str: _('write {key} = "…", in quotes', key=key),
        int: _("write {key} = 22, without quotes", key=key),
        Path: _('write {key} = "…"', key=key),
    }
    return examples.get(
        wanted,
        _("write {key} = true, without quotes", key=key)
        if wanted is bool
        else _("write {key} = 10, without quotes", key=key),
    )


def _describe_syntax_error(error: tomllib.TOMLDecodeError, text: str) -> str:
    """Return `line 3: message`, and the line itself."""
    if error.pos >= len(error.doc):
        return _("line {count}: the file ends too early: {error}", count=error.lineno, error=error)
    written = text.split("\n")[error.lineno - 1]
    shown = written.strip()[:200]
    return _(
        "line {line}: {error}: {shown}{hidden}",
        line=error.lineno,
        error=error.msg,
        shown=shown,
        hidden=_invisible_char_note(written),
    )
