"""PURE: whether the next minor version of etcd would start: on the data, and with the flags, of today."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, told
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.versions import running_version, unknown_flags
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules.versions import KINDS, V2_ENTRIES, V2_KEYS
from fleetrecover.util.text import version_text

CODES = frozenset({*(kind.code for kind in KINDS), V2_KEYS, V2_ENTRIES})
FLAGS = "flags-go"


def find(observed: Observed) -> Iterator[Finding]:
    """What `diagnose` has found in the data; and a note of flags that the next version ends on."""
    yield from told(observed, CODES)
    survey = observed.survey
    version = running_version(survey)[:2]
    if len(version) < 2:
        return
    following = (version[0], version[1] + 1)
    hosts: dict[tuple[str, ...], list[str]] = {}
    for node in survey.nodes:
        own = own_container(survey, node)
        known = frozenset(unknown_flags(own, version)) if own is not None else frozenset()
        gone = [flag for flag in unknown_flags(own, following) if flag not in known] if own is not None else []
        if gone:
            hosts.setdefault(tuple(gone), []).append(node.name)
    for flags, names in hosts.items():
        yield Finding(
            Severity.INFO,
            None,
            FLAGS,
            f"etcd {version_text(following)} does not know {', '.join(f'--{flag}' for flag in flags)}, with which "
            f"{', '.join(names)} start{'s' if len(names) == 1 else ''} it",
            "before the upgrade: take what is gone out of the command (--experimental-X became --X or --feature-gates=X=true)",
        )


CHECK = Check("upgrade", "ready for the next version of etcd", find, CODES)
