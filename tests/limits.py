"""docs/limits.md, made of `bounds.py`: `python -m tests.limits >docs/limits.md`."""

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

from fleetrecover import bounds
from fleetrecover.snapshots import archive

HEAD = """# Limits

These are the sizes that your files and nodes can exceed.
If your nodes are slow, [raise the timeouts](ssh.md#slow-and-silent-hosts).

| Limit | What it means |
|---|---|
"""
SHOWN = {
    "ANSWER": (
        "A command on a node may print this much, which is enough for the settings of a few hundred containers. "
        'Only containers with "etcd" in their name, image, command or labels count, and pods of your workloads do not.'
    ),
    "SNAPSHOT_FILES": (
        "fleetrecover lists only this many of the newest files in a host's snapshot directory. To restore an older "
        "file, give it as `NODE:PATH`."
    ),
    "ARCHIVE": "A snapshot's archive may unpack to at most this size.",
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
        "When fleetrecover lists the objects that you would lose, it names at most this many, and only counts the rest."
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
}
"""The limits that a user can meet, each with what it means for that user. The values come from the code."""
UNITS = {1 << 30: "GiB", 1 << 20: "MiB"}
OTHER_UNITS = {"SNAPSHOT_FILES": "files", "INVENTORY_FILE": "bytes", "INI_HOST_LINE": "characters"}


@dataclass(frozen=True)
class Row:
    """One limit: its name and its reason."""

    name: str
    reason: str


def rows(module: ModuleType) -> Iterator[Row]:
    """The limits of a module, which begin at its first comment `# --- title ---`."""
    source = Path(str(module.__file__)).read_text()
    body = ast.parse(source[source.index("\n# --- ") :]).body
    for node, following in zip(body, [*body[1:], None], strict=True):
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            yield Row(node.targets[0].id, docstring(following))


def docstring(node: ast.stmt | None) -> str:
    """The text right below a constant, on one line."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return " ".join(str(node.value.value).split())
    return ""


def format_limit(name: str) -> str:
    """A limit's value with its unit."""
    value = archive.MAX_SIZE if name == "ARCHIVE" else getattr(bounds, name)
    unit = next((size for size in UNITS if value % size == 0), 1)
    return f"{value // unit} {UNITS[unit]}" if unit > 1 else f"{value:,} {OTHER_UNITS.get(name, '')}".strip()


def page() -> str:
    """The whole page."""
    return HEAD + "".join(f"| {format_limit(name)} | {meaning} |\n" for name, meaning in SHOWN.items())


if __name__ == "__main__":
    print(page(), end="")
