"""Refuse a restore while the old cluster may be serving, or if the snapshot does not belong here."""

from __future__ import annotations

from shlex import quote

from fleetrecover.cluster.histories import ahead_of_cluster
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.versions import is_supported
from fleetrecover.diagnosis.rules.histories import ahead_of_cluster_finding
from fleetrecover.diagnosis.rules.members import leader_finding
from fleetrecover.diagnosis.rules.reachability import unaccounted_finding, unresponsive_finding
from fleetrecover.diagnosis.rules.versions import BY_HAND, SUPPORTED
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.planning.restore_inputs import RestoreInputs, is_from_other_cluster, under_way
from fleetrecover.survivor.accounting import unaccounted, unqueried_quorum
from fleetrecover.util.text import version_numbers


def check_accounted(survey: Survey, situation: RestoreInputs) -> None:
    """Raise Undetermined if a voter may be serving elsewhere, and Refused if the cluster is available."""
    if under_way(situation):
        return
    # A member that is not fenced could keep serving the old data beside the restored cluster.
    away = unaccounted(survey, RecoverOptions(situation.dead), situation.seats)
    hosts = {node.name for node in survey.nodes if not node.accessible} - situation.dead
    missing = tuple(dict.fromkeys([*away, *sorted(hosts)]))
    if missing:
        verb = "is" if len(missing) == 1 else "are"
        so = f"{', '.join(missing)} {verb} neither reachable nor declared dead, and may keep serving the old data"
        again = f"snapshot restore {quote(situation.chosen.name)}"
        found = unaccounted_finding(survey, missing, situation.seats, so, dead=situation.dead, command=again)
        raise Undetermined(f"{found.message}; nothing was changed", hint=found.advice)
    if situation.replace_living:
        return
    living = [node.name for node in survey.healthy]
    better = ahead_of_cluster(survey)
    if better:
        raise Refused(
            f"{ahead_of_cluster_finding(survey, better).message}; nothing was changed",
            hint=(
                "`fleetrecover diagnose` shows how to recover from that data; to restore the snapshot anyway: "
                "--replace-living"
            ),
        )
    if living:
        raise Refused(
            f"the cluster has quorum and is available ({', '.join(living)}), and a restore discards every "
            "write since the snapshot; nothing was changed",
            hint="to restore anyway: --replace-living",
        )
    unresponsive = unqueried_quorum(survey, situation.seats)
    may_serve = unresponsive_finding(survey, unresponsive) if unresponsive else leader_finding(survey, situation.seats)
    if may_serve is not None:
        raise Undetermined(
            f"{may_serve.message}; nothing was changed",
            hint=f"{may_serve.advice}; to restore the snapshot anyway: --replace-living",
        )


def check_matches(survey: Survey, situation: RestoreInputs) -> None:
    """Raise Refused for a snapshot that is from another cluster, or too new for an image.

    A snapshot is from another cluster if it shares no member id and no peer address with this one. Names do not count,
    since RKE uses the same ones everywhere. Two clusters with the same addresses cannot be told apart.
    """
    chosen = situation.chosen
    if under_way(situation):
        return
    for name, tool in situation.tools.items():
        if tool.version and not is_supported(tool.version):
            raise Refused(f"{SUPPORTED}, but {name} has {tool.version}; nothing was changed", hint=BY_HAND)
    too_old = {
        name: tool.version
        for name, tool in situation.tools.items()
        if tool.version and version_numbers(tool.version, 2) < version_numbers(chosen.cluster_version, 2)
    }
    if too_old:
        details = ", ".join(f"{name} has {version}" for name, version in too_old.items())
        raise Refused(
            f"{chosen.name} is from etcd {chosen.cluster_version}, too new for the etcd images here "
            f"({details}), and etcd cannot downgrade its data; nothing was changed",
            hint="choose a snapshot from before the upgrade, or install the newer image on the nodes",
        )
    if not situation.other_cluster and is_from_other_cluster(survey, situation):
        theirs = ", ".join(f"{member.name or '?'} at {', '.join(member.peer_urls)}" for member in chosen.members)
        raise Refused(
            f"{chosen.name} is from another cluster: none of its members ({theirs}) is known here; nothing was changed",
            hint="if these hosts replace that cluster: --other-cluster",
        )
