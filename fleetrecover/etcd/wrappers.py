"""Find etcd's flags behind a wrapper. Such a command is only read, never rewritten, since the wrapper may add to it.

- `sh -c 'exec etcd --name $NODE …'`: the script's last command, if it has only plain words and the container's
  variables.
- An image's own script (`kolla_start`, `entrypoint.sh etcd …`, `run.sh`): the script is not analyzed. The settings are
  the container's `ETCD_…` variables and the flags after the word `etcd`, or those of the etcd process while it runs.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

SHELLS = frozenset({"sh", "bash", "ash", "dash", "busybox", "su"})
_EXPANSION = re.compile(r"\$(?:\{([A-Za-z_]\w*)\}|([A-Za-z_]\w*))")
_NOT_PLAIN = re.compile(r"[`|<>(){}*?\[\]!~]|\$")
_COMMANDS = re.compile(r"&&|\|\||[;\n]")


@dataclass(frozen=True)
class Wrapped:
    """A wrapper's display text (`by`), and the argv from `etcd` on, or None if it is unknown."""

    by: str
    argv: tuple[str, ...] | None


@dataclass(frozen=True)
class EtcdProcess:
    """A running etcd: its arguments, its `ETCD_` variables and its working directory."""

    argv: tuple[str, ...]
    environment: Mapping[str, str]
    directory: str
    flags_alone: bool = False


def image_script_defaults(argv: Sequence[str]) -> dict[str, str]:
    """Return the settings that a known image's script gives etcd by default (Bitnami: scripts/etcd-env.sh)."""
    if not argv[0].startswith("/opt/bitnami/"):
        return {}
    return {
        "data-dir": "/bitnami/etcd/data",
        "listen-client-urls": "http://0.0.0.0:2379",
        "advertise-client-urls": "http://127.0.0.1:2379",
    }


def unwrap_etcd_command(argv: Sequence[str], environment: Mapping[str, str]) -> Wrapped | None:
    """See through a wrapper; None where the words are neither a shell's nor a script's."""
    if not argv:
        return None
    base = argv[0].rpartition("/")[2]
    shown = " ".join(argv)[:120]
    if base in SHELLS:
        script = next((argv[at + 1] for at, word in enumerate(argv[:-1]) if re.fullmatch(r"-\w*c", word)), None)
        return Wrapped(shown, _extract_etcd_argv(script, environment) if script else None)
    found = next((at for at, word in enumerate(argv) if at and word.rpartition("/")[2] == "etcd"), None)
    return Wrapped(shown, tuple(argv[found:]) if found is not None else None)


def _extract_etcd_argv(script: str, environment: Mapping[str, str]) -> tuple[str, ...] | None:
    """The words of the last command, if it is etcd and nothing in it is computed."""
    last = _COMMANDS.split(script.replace("\\\n", " ").strip())[-1].strip().removeprefix("exec ").strip()
    filled = _EXPANSION.sub(lambda match: environment.get(match[1] or match[2], ""), last)
    if _NOT_PLAIN.search(filled):
        return None
    try:
        words = shlex.split(filled)
    except ValueError:
        return None
    return tuple(words) if words and words[0].rpartition("/")[2] == "etcd" else None
