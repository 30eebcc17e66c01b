"""docs/limits.md, made of `limits.py` and `bounds.py`: `python -m tests.limits >docs/limits.md`."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

from fleetrecover import bounds, limits

HEAD = """# Limits

This page lists the timeouts and size limits that you may run into while you use fleetrecover. The values are taken from
`fleetrecover/limits.py` and `fleetrecover/bounds.py`, which also contain the limits that matter only internally.

If your nodes are slow, raise [`connect_timeout`](ssh.md#slow-and-silent-hosts) in the inventory, and most timeouts for nodes grow
by the same factor. The setting does not change how long etcd is given to shut down, or the waits that are built into
fleetrecover's scripts on the nodes, such as the wait for a kubelet.
"""
SHOWN = {
    limits: {
        "CONNECT": (
            "fleetrecover waits this long for a host to accept the SSH connection and the login. The time that you "
            "spend typing a password does not count. To change the limit, set `connect_timeout` in the inventory or "
            "`ConnectTimeout` in your SSH configuration."
        ),
        "SESSION": (
            "After a host has accepted the login, a shell must start within this time. The limit is generous because "
            "PAM and sudo may have to wait for logind, DNS or LDAP."
        ),
        "AGENT": (
            "Your SSH agent must answer each request within this time, which lets you touch a hardware key or confirm "
            "the use of a key. The limit for the login also applies, so raise `connect_timeout` if you need longer."
        ),
        "NO_SIGN": "If a host answers no SSH keepalive for this long, fleetrecover treats the connection as lost.",
        "RECONNECT": (
            "If a host becomes unreachable during a recovery or restore, fleetrecover waits this long for it to "
            "return, which is enough for a reboot."
        ),
        "LOST_HOST": (
            "If a host becomes unreachable while the cluster accepts no writes, and the recovery can safely continue "
            "without that host, fleetrecover waits only this long for it."
        ),
        "LISTING": (
            "A node has this long to list its etcd containers, its snapshots or its data directory. Pods of your "
            "workloads are listed but not inspected, so even [thousands of them](testing.md#hosts-that-are-also-workers) "
            "add only seconds on a worker."
        ),
        "BRIEF_LISTING": (
            "If a member has its data, `diagnose` and `recover` wait only this long for a listing of the snapshots. A "
            "snapshot directory on a network mount that hangs therefore does not hold up the recovery."
        ),
        "CHANGE": (
            "A change that copies no data, such as moving a data directory into its backup, must finish within this time."
        ),
        "STOP_GRACE": (
            "When fleetrecover stops etcd, it sends SIGTERM and waits this long before it sends SIGKILL, so that etcd "
            "can save its data and hand over leadership."
        ),
        "SHORT_GRACE": (
            "If a member has no leader, or the whole cluster is being stopped, fleetrecover "
            "usually waits only this long between SIGTERM and SIGKILL. A clean "
            "shutdown could otherwise spend minutes waiting for clients and dead peers."
        ),
        "BYTES_A_SECOND": (
            "fleetrecover assumes that a node's disk is at least this fast. The timeout for reading or writing a file "
            "is the time that the file takes at this speed, plus a minute or two."
        ),
        "LINE": (
            "fleetrecover assumes that the network between a node and the workstation is at least this fast, and "
            "calculates the timeouts for transfers from this speed. The value is low enough for a VPN."
        ),
        "HEALTHY": (
            "After fleetrecover starts a member, the member must answer a linearizable read within this time. That is "
            "enough to elect a leader and to replay several gigabytes of WAL."
        ),
        "PROMOTE": (
            "fleetrecover keeps trying to promote a learner for this long. etcd refuses the promotion until the "
            "learner has caught up, which can take a long time with a large database."
        ),
        "API_SERVER": (
            "At the end of a recovery or restore, fleetrecover waits this long for a Kubernetes API server that is "
            "starting. Ctrl-C ends the wait, and changes neither the result nor the exit code."
        ),
        "WATCH": (
            "If another fleetrecover command has locked the nodes, fleetrecover watches that lock for this long. If "
            "the other command does not renew the lock in that time, fleetrecover assumes that the command has died."
        ),
        "PAUSE_SILENCE": (
            "`undelete` sometimes [pauses Kubernetes' controller manager](history.md#the-pause). If a host hears "
            "nothing from `undelete` for this long, the host starts its controller manager again by itself."
        ),
    },
    bounds: {
        "ANSWER": (
            "A command on a node may print this much, which is enough for the settings of a few hundred containers. "
            'Only containers with "etcd" in their name, image, command or labels count, and pods of your workloads do not.'
        ),
        "SNAPSHOT_FILES": (
            "fleetrecover lists only this many of the newest files in a host's snapshot directory. To restore an older "
            "file, give it as `NODE:PATH`."
        ),
        "NOISE": (
            "Your login shell on a node may print this much text, such as a message of the day, before fleetrecover's "
            "commands start. The limit applies to stdout and stderr separately."
        ),
        "LOG": (
            "fleetrecover reads at most this much of one member's WAL. That is enough for 100,000 entries of 160 kB "
            "each since etcd's last Raft snapshot."
        ),
        "COMPARED_DATABASE": (
            "To list the objects that you would lose, fleetrecover downloads the database of a stopped member, but "
            "only if the database is no larger than this. The limit equals etcd's default quota."
        ),
        "LOSS_NAMES": (
            "When fleetrecover lists the objects that you would lose, it names at most this many, and only counts the "
            "rest."
        ),
        "DELETED_KEYS": (
            "`history` lists at most this many deleted keys, starting with the most recent. One `undelete` command "
            "brings back at most this many keys."
        ),
        "JSON": "A JSON document from a node, or a file that you give to `--like`, may be at most this large.",
        "INVENTORY_FILE": (
            "An inventory file may be at most this large. For comparison, an inventory with 200 hosts has about 20 kB."
        ),
        "SOURCE_FILE": (
            "An RKE or Ansible file that you give to `init --from` may be at most this large. The same limit applies "
            "to each SSH configuration file."
        ),
        "INI_HOST_LINE": "A host's line in an Ansible INI file may be at most this long.",
        "SAVED_FILE": (
            "A plan saved with `plan -o`, a file saved with `survey --save`, or fleetrecover's journal of one "
            "recovery may be at most this large."
        ),
    },
}
"""The limits that a user can meet, each with what it means for that user. The values come from the code."""
UNITS = {1 << 30: "GiB", 1 << 20: "MiB"}
OTHER_UNITS = {
    "VERIFY_ATTEMPTS": "looks",
    "S3_ATTEMPTS": "attempts",
    "CRASHES": "crashes",
    "ELECTIONS": "election timeouts",
    "BYTES_A_SECOND": "bytes a second",
    "LINE": "bytes a second",
    "SNAPSHOT_FILES": "files",
    "INVENTORY_FILE": "bytes",
    "INI_HOST_LINE": "characters",
}
"""What is not seconds; in `bounds`, seconds are floats and all else are bytes or counts."""


@dataclass(frozen=True)
class Row:
    """One limit: its name, its value as a person reads it, and its reason."""

    section: str
    name: str
    value: str
    reason: str


def rows(module: ModuleType) -> Iterator[Row]:
    """The limits of a module in its order; its comments `# --- title ---` are the sections."""
    path = Path(str(module.__file__))
    lines = path.read_text().splitlines()
    titles = {at: line.strip("# -") for at, line in enumerate(lines, 1) if line.startswith("# --- ")}
    body = ast.parse(path.read_text()).body
    for node, following in zip(body, [*body[1:], None], strict=True):
        if not isinstance(node, ast.Assign) or not isinstance(node.targets[0], ast.Name):
            continue
        section = next((titles[at] for at in sorted(titles, reverse=True) if at < node.lineno), "")
        if not section:
            continue
        name, value = node.targets[0].id, getattr(module, node.targets[0].id)
        yield Row(section, name, told(name, value, module), docstring(following))


def docstring(node: ast.stmt | None) -> str:
    """The text right below a constant, on one line."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return " ".join(str(node.value.value).split())
    return ""


def told(name: str, value: object, module: ModuleType) -> str:
    """A value with its unit."""
    if isinstance(value, limits.Tries):
        return f"{value.total:g} s"
    if isinstance(value, tuple):
        return ", ".join(f"{each:g}" for each in value) + " s"
    if isinstance(value, int) and module is bounds:
        unit = next((size for size in UNITS if value % size == 0), 1)
        return f"{value // unit} {UNITS[unit]}" if unit > 1 else f"{value:,} {OTHER_UNITS.get(name, '')}".strip()
    if isinstance(value, int):
        return f"{value:,} {OTHER_UNITS.get(name, 's')}"
    return f"{value:,g} {OTHER_UNITS.get(name, 's')}" if isinstance(value, float) else str(value)


def page() -> str:
    """The whole page."""
    parts, section = [HEAD], ""
    for module, meanings in SHOWN.items():
        known = {row.name: row for row in rows(module)}
        for row in (known[name] for name in meanings):
            if row.section != section:
                section = row.section
                parts.append(f"\n## {section[0].upper()}{section[1:]}\n\n| Limit | What it means |\n|---|---|\n")
            parts.append(f"| {row.value} | {meanings[row.name]} |\n")
    return "".join(parts)


if __name__ == "__main__":
    print(page(), end="")
