"""Find the containers and processes that use etcd's data. The same lines guard each move, and tell the survey of it."""

import re
from collections.abc import Sequence

from fleetrecover import limits
from fleetrecover.facts import DataUser
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.codes import STILL_RUNNING
from fleetrecover.shell.syntax import load_node_script, sh, sh_lines

GUARD_FAILS = "data-guard"
"""The kind, in `NodeFacts.unknown`, of a guard that has exited with an error. It would do so again after the fence."""
_DEFINITION = (
    "is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}"
)
_USER = re.compile(
    r"^(?P<kind>(?:etcd )?container|(?:etcd )?process|supervised etcd) (?P<name>.{0,300}?) \((?P<id>[0-9a-f]{1,12})\)"
    r" uses it at (?P<path>.{0,4096})$",
    re.MULTILINE,
)


def refuse_containers_on_data(cli: str, data: str, wal: str) -> list[Script]:
    """Return lines that exit with STILL_RUNNING if a running container uses `data` or `wal`, and print each.

    A mount on or below the directory counts, also through a link. A writable mount above it counts only if the container
    has a file of the data open, or runs an etcd that has no other database. Outside the containers, only an etcd that has
    the database open counts.
    """
    search = load_node_script("data-users-containers.sh", cli=cli, FR_TEMPLATE=_DEFINITION)
    on_host = load_node_script("data-users-host-etcd.sh")
    return _refuse_users(on_host + load_node_script("local-paths.sh") + search, data, wal)


def refuse_processes_on_data(data: str, wal: str, *, only_etcd: bool) -> list[Script]:
    """Return lines that exit with STILL_RUNNING if a process has a file of `data` or `wal` open, and print each.

    An etcd also counts if its `--data-dir=` names the directory. Each process is judged by its own mounts, because a pod
    may see the data under another path, or other data under the same path.
    """
    return _refuse_users(load_node_script("data-users-processes.sh", FR_ONLY_ETCD="1" if only_etcd else ""), data, wal)


def _refuse_users(search: Script, data: str, wal: str) -> list[Script]:
    functions = load_node_script("data-users.sh", FR_DATA=data, FR_WAL=wal)
    literal = Script(repr(data))  # it has no line break, which would end the comment
    return sh_lines(
        t"# find_data_users: print the containers or processes that use {literal}\n"
        t"find_data_users() (\nset +e\n{functions}{search})",
        t"data_users=$(find_data_users) || exit 1",
        t'[ -z "$data_users" ] || {{ printf \'%s\\n\' "$data_users" | sort -u; exit {STILL_RUNNING}; }}',
    )


def find_data_users(in_use_guard: Sequence[Script]) -> Probe[tuple[DataUser, ...]]:
    """Run a runtime's guard by itself, and return the users that it names, except an etcd that a supervisor runs."""

    def parse(result: Result) -> tuple[DataUser, ...]:
        return parse_data_users(result.text)

    script = sh(*in_use_guard, t"")
    return Probe(Command("data-users", script, timeout=limits.LISTING, ok_codes=(0, STILL_RUNNING)), parse)


def parse_data_users(text: str) -> tuple[DataUser, ...]:
    """Return each user that a guard has printed, once. An etcd comes first."""
    users: dict[str, DataUser] = {}
    for line in sorted(_USER.finditer(text), key=lambda line: "etcd" not in line["kind"]):
        kind = line["kind"]
        if kind != "supervised etcd":
            user = DataUser(
                id=line["id"],
                name=line["name"],
                path=line["path"],
                is_container=kind.endswith("container"),
                is_etcd=kind.startswith("etcd"),
            )
            users.setdefault(user.id, user)
    return tuple(users.values())
