"""Check that the next minor version of etcd would start with today's data and flags."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, told
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.versions import running_version, unknown_flags
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, codes_of
from fleetrecover.language import N_, NN_, _
from fleetrecover.util.text import version_text

FLAGS_REMOVED = FindingType(
    "flags-go",
    Severity.INFO,
    NN_("etcd {following} rejects {flags}, which {hosts} uses", "etcd {following} rejects {flags}, which {hosts} use"),
    N_("before the upgrade, remove those flags (--experimental-X became --X or --feature-gates=X=true)"),
    check="upgrade",
)

CODES = codes_of("upgrade")

FLAGS = FLAGS_REMOVED.code


def find(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about the data, and a note on flags that the next version rejects."""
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
        yield FLAGS_REMOVED.on(
            None,
            len(names),
            following=version_text(following),
            flags=", ".join(f"--{flag}" for flag in flags),
            hosts=", ".join(names),
        )


CHECK = Check("upgrade", _("ready for the next version of etcd"), find, CODES)
