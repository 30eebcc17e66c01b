"""Check free disk space in POSIX sh, and free space in etcd's database.

`df` is not used. To name the mount point of a path, busybox's asks every mount before it, and so does GNU's on a btrfs
subvolume. One of them may be a volume whose server is off.
"""

from fleetrecover import limits
from fleetrecover.model import Command, Script
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import NO_SPACE
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.syntax import define_shell_function, sh, sh_lines

_AVAILABLE = Script(
    r"""awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }'"""
)


def read_free_kib(where: str) -> Script:
    """Return a command that prints the free KiB on the filesystem of `where`.

    It prints nothing if `stat` fails. A check must then fail, not pass.
    """
    return sh(t"stat -f -c '%a %S' {where} | {_AVAILABLE}")


FREE_KIB = define_shell_function("free_kib", read_free_kib(sh(t'"$1"')))
"""The same as a shell function."""


def kib_with_margin(need: int) -> int:
    """Return the KiB required to write `need` bytes, with one extra MiB for directories."""
    return need // 1024 + 1024


def check_free_kib(where: str, need_kib: int | Script, on_shortage: Script) -> list[Script]:
    """Return lines that set `free` and run `on_shortage` if less than `need_kib` is free or the amount is unknown."""
    return sh_lines(
        t"free=$({read_free_kib(where)})",
        t'case $free in ""|*[!0-9]*) free=unknown ;; esac',
        t'if [ "$free" = unknown ] || [ "$free" -lt {need_kib} ]; then {on_shortage}; fi',
    )


COMPACTED = "required revision has been compacted"


def compact(ctl: Etcdctl, revision: int, *, physical: bool = True) -> Action:
    """Discard the history before a revision. With `physical`, etcd waits until its pages are free, even if it was
    compacted already.
    """
    line = ctl.format_command_line(
        ["compact", *(["--physical"] if physical else []), str(revision)], timeout=limits.DEFRAGMENT, json=False
    )
    script = sh(
        t"said=$({line} 2>&1) && exit 0\n"
        t"case $said in *{COMPACTED}*) ;; *) printf '%s\\n' \"$said\" >&2; exit 1 ;; esac\n"
    )
    return Action(Command("compact", script, timeout=limits.DEFRAGMENT + limits.PEEK, shown=f"{line}\n"), undo="")


def require_space_to_defragment(data: str, need: int) -> Action:
    """Fail unless a defragmented copy of `need` bytes fits in `data`. Before 3.5.17, etcd can panic if it does not."""
    refuse = sh(t'echo "$free KiB free, {kib_with_margin(need)} KiB needed" >&2; exit {NO_SPACE}')
    return Action.from_lines("room-to-defragment", *check_free_kib(data, kib_with_margin(need), refuse))


def defragment(ctl: Etcdctl) -> Action:
    """Rewrite one member's database without its free pages."""
    line = ctl.format_command_line(["defrag"], timeout=limits.DEFRAGMENT, json=False)
    return Action(Command("defragment", sh(t"{line}\n"), timeout=limits.DEFRAGMENT + limits.PEEK), undo="")
