"""A draft inventory, and its TOML text."""

import hashlib
import json
import re
import unicodedata
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import Any

from fleetrecover.errors import InputError
from fleetrecover.inventory.loader import parse_fleet
from fleetrecover.language import _, format_text
from fleetrecover.util.text import escape_control_chars, name_invisible_char


@dataclass(frozen=True)
class HostRow:
    """One `[[hosts]]` table. None means the default. `sudo` applies to all hosts: see `hoist_shared_settings`."""

    name: str
    address: str
    etcd_address: str | None = None
    user: str | None = None
    port: int | None = None
    key: str | None = None
    gateway: str | None = None
    gateway_key: str | None = None
    container: str | None = None
    unit: str | None = None
    runtime: str | None = None


@dataclass(frozen=True)
class Draft:
    """A draft inventory. `notes` are for the operator who reviews it.

    `candidates` are hosts that may belong to the cluster, and are written as comments. `snapshot` is the one to restore if
    the queried host has nothing else. `routine` are those of the notes that call for no action.
    """

    cluster: str
    rows: tuple[HostRow, ...]
    ssh: Mapping[str, Any] = field(default_factory=dict)
    etcd: Mapping[str, Any] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    s3: Mapping[str, Any] = field(default_factory=dict)
    _: KW_ONLY
    candidates: tuple[HostRow, ...] = ()
    snapshot: str = ""
    routine: tuple[str, ...] = field(default=(), compare=False)
    has_read_data: bool = field(default=False, compare=False)  # the login has proved its permissions

    def with_routine_note(self, note: str) -> Draft:
        """Return the draft with one more note that calls for no action."""
        return replace(self, notes=(*self.notes, note), routine=(*self.routine, note))


KUBEADM_SNAPSHOTS = "/var/backups/etcd"
"""kubeadm has no snapshot directory of its own, and RKE's would be out of place."""


def hoist_shared_settings(draft: Draft) -> Draft:
    """Move a jump host and a runtime that all hosts share to their tables, and add the runtime's settings and notes."""
    ways = {(row.gateway, row.gateway_key) for row in draft.rows}
    ssh = dict(draft.ssh)
    rows = draft.rows
    if len(ways) == 1 and "gateway" not in ssh:
        [(gateway, key)] = ways
        if gateway is not None:
            ssh |= {"gateway": gateway} | ({"gateway_key": key} if key else {})
            rows = tuple(replace(row, gateway=None, gateway_key=None) for row in rows)
    etcd, notes = dict(draft.etcd), list(draft.notes)
    if len({row.runtime for row in rows}) == 1 and rows[0].runtime is not None:
        etcd["runtime"], rows = rows[0].runtime, tuple(replace(row, runtime=None) for row in rows)
    if etcd.get("runtime") == "static-pod" and "snapshots" not in etcd:
        etcd["snapshots"] = KUBEADM_SNAPSHOTS
        notes.append(_("if you already save snapshots in another directory, set it as `snapshots` under [etcd]"))
    needs_root = etcd.get("runtime") in ("static-pod", "systemd")
    if needs_root or not draft.has_read_data:
        notes += _non_root_login_notes(rows, ssh, needs_root=needs_root)
    return replace(draft, ssh=ssh, etcd=etcd, rows=rows, notes=tuple(notes))


def _non_root_login_notes(rows: tuple[HostRow, ...], ssh: Mapping[str, Any], *, needs_root: bool) -> list[str]:
    others = sorted(
        {row.user for row in rows if row.user not in (None, "root")} | {ssh.get("user") or "root"} - {"root"}
    )
    if not others or ssh.get("sudo"):
        return []
    who = ", ".join(str(user) for user in others)
    if needs_root:
        return [_("{user} is not root, which this runtime needs: set sudo = true under [ssh]", user=who)]
    return [
        _(
            "{user} is not root. If {user} may use sudo, set sudo = true under [ssh]. Otherwise the user must be in "
            "the docker group, and the host needs `nsenter`. `{check}` verifies this",
            user=who,
        )
    ]


def render_inventory_toml(draft: Draft, source: Path) -> str:
    """The inventory's text, checked by reading it as every command will. Raises InputError where it would not be taken."""
    lines = [f"# {escape_control_chars(' '.join(note.split()))}" for note in draft.notes]
    lines += ["# every key and its default: hosts.example.toml", f"cluster = {_quote_toml_string(draft.cluster)}", ""]
    for title, table in (("ssh", draft.ssh), ("etcd", draft.etcd), ("snapshots.s3", draft.s3)):
        if table:
            lines += [
                format_text("[{}]", title),
                *(f"{key} = {_format_toml_value(value)}" for key, value in table.items()),
                "",
            ]
    for row in draft.rows:
        lines += [*_format_host_table(row), ""]
    for row in draft.candidates:
        lines += [*(f"# {line}" for line in _format_host_table(row)), ""]
    text = "\n".join(lines)
    parse_fleet(text, source)
    return text


def _format_host_table(row: HostRow) -> list[str]:
    lines = ["[[hosts]]"]
    for key in HostRow.__dataclass_fields__:
        value = getattr(row, key)
        if value is not None:
            lines.append(f"{key} = {_format_toml_value(value)}")
    return lines


def _format_toml_value(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value) if isinstance(value, int) else _quote_toml_string(str(value))


def _quote_toml_string(text: str) -> str:
    """A TOML basic string; JSON's escapes are among TOML's, and DEL is the one character that only TOML forbids."""
    return json.dumps(text, ensure_ascii=not text.isprintable()).replace("\x7f", "\\u007f")


def uncopied_password_note(key: str) -> str:
    """Return the note for a password in another tool's file."""
    return _("{key} was not copied. fleetrecover asks for a password when it needs one", key=key)


def text_or_none(value: Any) -> str | None:
    """A value as text; None for what is not there or empty."""
    return None if value in (None, "") else str(value)


def parse_ssh_port(value: Any, source: Path, host: str) -> int | None:
    """Return a port, or None if it is absent or the default. Raises InputError if it is not a number."""
    if value in (None, ""):
        return None
    try:
        number = int(value)
    except (TypeError, ValueError) as error:
        raise InputError(
            _("{source}: {host}: the port {value!r} is not a number", source=source, host=host, value=value)
        ) from error
    if not 1 <= number <= 65535:
        raise InputError(
            _("{source}: {host}: {number} is not a port", source=source, host=host, number=number),
            hint=_("a port is between 1 and 65535"),
        )
    return None if number == 22 else number


def format_gateway(address: str, user: str | None = None, port: int | str | None = None) -> str:
    """Format a jump host for hosts.toml, with an IPv6 address in brackets.

    >>> format_gateway("10.0.0.1"), format_gateway("2001:db8::1", "jump", 22)
    ('10.0.0.1', 'jump@[2001:db8::1]:22')
    """
    bare = address.strip("[]")
    where = f"[{bare}]" if ":" in bare else bare
    return (f"{user}@" if user else "") + where + (f":{port}" if port not in (None, "") else "")


def sanitize_name(name: str, fallback: str = "host") -> str:
    """Return a name that is safe in file names and labels: accents are dropped, other characters become hyphens.

    >>> sanitize_name("münchen 1"), sanitize_name("生产", "local")
    ('munchen-1', 'local')
    """
    letters = "".join(
        each for each in unicodedata.normalize("NFKD", name) if unicodedata.category(each) not in ("Mn", "Cf")
    )
    return re.sub(r"[^A-Za-z0-9._-]+", "-", letters).lstrip("._-") or fallback


def default_cluster_name(rows: Iterable[HostRow]) -> str:
    """Return a name that tells clusters apart, for a file that gives none. The same addresses give the same name."""
    addresses = " ".join(sorted(row.address for row in rows))
    return "etcd-" + hashlib.sha256(addresses.encode(errors="replace")).hexdigest()[:6]


def sanitize_cluster_name(original_name: str | None, default: str) -> tuple[str, list[str]]:
    """Return the cluster's name, and a note if it is not the given one."""
    name = sanitize_name(original_name or default, default)
    if original_name in (None, "", name):
        return name, []
    return name, [
        _(
            "the cluster {old_name} was renamed to {name}, because names must be ASCII. Override with --cluster NAME",
            old_name=_quote_name_for_note(str(original_name)),
            name=name,
        )
    ]


def renamed_host_notes(original_name: str, name: str) -> list[str]:
    """Return a note if a host's name was changed because of characters outside ASCII."""
    return (
        []
        if original_name.isascii()
        else [
            _(
                "the host {old_name} was renamed to {name}, because names must be ASCII",
                old_name=_quote_name_for_note(original_name),
                name=name,
            )
        ]
    )


def _quote_name_for_note(name: str) -> str:
    hidden = name_invisible_char(name)
    return _("{name!r} (with {hidden})", name=name, hidden=hidden) if hidden else repr(name)


def reserve_unique_name(name: str, taken: set[str]) -> str:
    base = found = sanitize_name(name)
    count = 2
    while found in taken:
        found, count = f"{base}-{count}", count + 1
    taken.add(found)
    return found
