"""The advice, shared by all commands, on how to return a cluster that lacks some hosts to its full size."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.diagnosis.suggestions import RECOVER, Rerun
from fleetrecover.language import _, ngettext
from fleetrecover.language.message import format_numbered_steps, join_paragraphs
from fleetrecover.planning.left_out import second_cluster_warning


def return_hosts_advice(
    absent_hosts: Sequence[str],
    *,
    second_cluster: Sequence[str],
    installer: str,
    first_steps: Sequence[str] = (),
    recover: Rerun = RECOVER,
) -> str:
    """Return the steps that bring the `absent_hosts` hosts back, after the `first_steps` steps.

    `second_cluster` are the hosts that could form a quorum of their own. `installer` is advice on using the installer.
    """
    steps = [*first_steps, *_describe_host_return_steps(absent_hosts, recover, one_by_one=bool(second_cluster))]
    disk_advice = ngettext(
        "Keep its disk if you can: it may hold lost writes.",
        "Keep their disks if you can: they may hold lost writes.",
        len(absent_hosts),
    )
    if second_cluster and len(absent_hosts) > 1:
        warning = _("Together, {hosts} can form a second cluster.", hosts=", ".join(second_cluster))
        return join_paragraphs(
            [warning, format_numbered_steps(_("Next, start one host at a time:"), steps), disk_advice, installer]
        )
    return join_paragraphs(
        [
            _("{sentence}.", sentence=second_cluster_warning(second_cluster)) if second_cluster else "",
            format_numbered_steps(_("Left to do:"), steps) if steps else "",
            disk_advice if absent_hosts else "",
            installer,
        ]
    )


def _describe_host_return_steps(hosts: Sequence[str], recover: Rerun, *, one_by_one: bool) -> list[str]:
    """Return the steps for absent hosts. One that returns alone is added before it can meet the others."""
    steps, rest = [], list(hosts)
    while one_by_one and len(rest) > 1:
        host = rest.pop(0)
        without_rest = Rerun(recover.arguments, tuple(rest))
        steps.append(_("start only {host}, then run `{recover}`", host=host, recover=without_rest))
    if rest:
        steps.append(_("start {hosts}, then run `{recover}`", hosts=", ".join(rest), recover=recover))
    return steps
