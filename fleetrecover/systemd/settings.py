"""Derive a process's arguments and variables from a service's properties and environment files.

Sources: systemd.exec(5), systemd.service(5), and systemd's `env-file.c` (252).
"""

import re
import shlex
from collections.abc import Mapping

from fleetrecover.etcd.wrappers import SHELLS, unwrap_etcd_command

_FOREIGN = re.compile(
    r"PATH|HOME|USER|LOGNAME|SHELL|LANG|TERM|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|SYSTEMD_EXEC_PID|MAINPID|MANAGERPID"
    r"|(LISTEN|WATCHDOG|MEMORY_PRESSURE|REMOTE)_\w+|(RUNTIME|STATE|CACHE|LOGS|CONFIGURATION|CREDENTIALS)_DIRECTORY|PWD|OLDPWD|SHLVL|_"
    r"|FLEETRECOVER_\w+"
)
"""Variables that systemd, a shell or fleetrecover sets at each start. They are not part of the service's definition."""


def filter_service_variables(pairs: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the variables that belong to the service's definition, sorted by name."""
    return tuple(sorted((k, v) for k, v in pairs.items() if not _FOREIGN.fullmatch(k)))


def parse_environment_file(text: str) -> dict[str, str]:
    r"""Parse an `EnvironmentFile=` file. If a name occurs twice, the last value wins.

    >>> parse_environment_file("# x\nA=1\nB='b c' \nC=a\\\n  b\nexport D=1\nA=2\n")
    {'A': '2', 'B': 'b c', 'C': 'a  b'}
    """
    found: dict[str, str] = {}
    for line in re.sub(r"\\\n", "", text).splitlines():
        name, equals, value = line.strip().partition("=")
        if equals and re.fullmatch(r"[A-Za-z_]\w*", name.strip()):
            found[name.strip()] = _unquote_value(value.strip())
    return found


_PIECE = re.compile(r"""'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.)|([^'"\\]+)|(.)""", re.DOTALL)


def _unquote_value(text: str) -> str:
    """Unquote a value. Quotes are special only if the value starts with one."""
    if text[:1] not in ("'", '"'):
        return re.sub(r"\\(.)", r"\1", text)
    pieces = (match.groups() for match in _PIECE.finditer(text))
    return "".join(
        next((each for each in groups if each is not None), "") for groups in map(_unescape_double_quoted, pieces)
    )


def _unescape_double_quoted(groups: tuple[str | None, ...]) -> tuple[str | None, ...]:
    single, double, *rest = groups
    return (single, double if double is None else re.sub(r'\\([\\"$`])', r"\1", double), *rest)


def parse_environment_property(text: str) -> dict[str, str]:
    """Parse the `Environment` property, such as `A=1 "B=b c"`."""
    return dict(word.partition("=")[::2] for word in shlex.split(text) if "=" in word)


_WORD = re.compile(r"\$(\w+)$|\$\{(\w+)\}|\$\$")


def parse_exec_start(exec_start: str, environment: Mapping[str, str]) -> tuple[str, ...]:
    """Return the `ExecStart` arguments with variables expanded, and with a simple shell wrapper removed."""
    found = re.search(r"argv\[\]=(.*?) ; ignore_errors=", exec_start, re.DOTALL)
    try:
        words = shlex.split(found[1]) if found else []
    except ValueError:
        words = found[1].split() if found else []
    filled: list[str] = []
    for word in words:
        alone = re.fullmatch(r"\$(\w+)", word)
        if alone:
            filled += environment.get(alone[1], "").split()
        else:
            filled.append(re.sub(r"\$\{(\w+)\}", lambda match: environment.get(match[1], ""), word))
    return unwrap_shell_command(tuple(filled), environment)


def unwrap_shell_command(words: tuple[str, ...], environment: Mapping[str, str]) -> tuple[str, ...]:
    """Unwrap a shell around etcd, such as Red Hat's `bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd …"`."""
    if not words or words[0].rpartition("/")[2] not in SHELLS:
        return words
    # `systemctl show` drops the quotes around the script.
    at = next((n for n, word in enumerate(words) if re.fullmatch(r"-\w*c", word)), len(words) - 1)
    script = re.sub(r"^\s*(exec\s+)?GOMAXPROCS=\$\(nproc\)\s+", "", " ".join(words[at + 1 :]))
    joined = (*words[: at + 1], script)
    wrapped = unwrap_etcd_command(joined, environment)
    return wrapped.argv if wrapped is not None and wrapped.argv else words
