"""PURE: the judgement of a survey: one verdict, the findings behind it, and the remedy that would be safe.

The order of the questions matters. Whether each entry of the inventory is a machine of its own comes before all counting.
Whether quorum stands is asked next, of running members only, and whether what serves is the best there is; then whether
anybody names a leader, and whether every voter is accounted for, before any survivor is considered; and a run that has
already moved data settles the survivor.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from shlex import quote

from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.histories import by_cluster, given_up_for
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import cluster_of, rebootstrapped
from fleetrecover.cluster.runs import can_undo, find_open_run
from fleetrecover.diagnosis.finding import OTHER_NAME, Finding, Severity, said_again
from fleetrecover.diagnosis.quorum_held import with_quorum
from fleetrecover.diagnosis.quorum_lost import without_quorum
from fleetrecover.diagnosis.result import Diagnosis, Verdict, blocked
from fleetrecover.diagnosis.rules.histories import same_machine, two_clusters
from fleetrecover.diagnosis.rules.hosts import surroundings
from fleetrecover.diagnosis.rules.instances import (
    auto_remove,
    forbidden,
    leftover_findings,
    node_findings,
    node_kinds,
    unclear_finding,
)
from fleetrecover.diagnosis.rules.members import authentication
from fleetrecover.diagnosis.rules.runs import RunNamed, half_undone, restore_open, stale_findings
from fleetrecover.diagnosis.rules.versions import upgrade_findings, version_barriers
from fleetrecover.facts import Survey


def diagnose(survey: Survey, wish: RecoverOptions) -> Diagnosis:
    """Judge the survey. Raises InputError where the wish names somebody who is not there."""
    wish = resolved(survey, wish)
    found = _judge(survey, wish)
    dead = _options(replace(wish, survivor=None))
    findings = tuple(said_again(each, dead) for each in found.findings)
    cause = said_again(found.cause, dead) if found.cause is not None else None
    return replace(found, findings=findings, cause=cause, options=_options(wish))


def _options(wish: RecoverOptions) -> str:
    """What is typed again with every command that is to do what was judged: in the words that it was said in."""
    spelt = {to: word for word, to in sorted(wish.spelt, reverse=True)}
    words = [f" --dead {quote(word)}" for word in sorted(spelt.get(word, word) for word in wish.dead)]
    return "".join([*words, *([f" --survivor {quote(wish.survivor)}"] if wish.survivor else [])])


def _judge(survey: Survey, wish: RecoverOptions) -> Diagnosis:
    run = find_open_run(survey)
    found = [
        *node_findings(survey, wish),
        *surroundings(survey),
        *stale_findings(survey),
        *leftover_findings(survey, run.run if run is not None else None),
        *barriers(survey, run),
        *node_kinds(survey),
        *upgrade_findings(survey),
    ]
    twice = same_machine(survey)
    if twice:
        return blocked(twice[0], (), None, [*found, *twice], run)
    half = half_undone(survey)
    if half is not None and not survey.healthy:
        return replace(blocked(half, (), None, found, run), verdict=Verdict.QUORUM_LOST)
    blind = _not_seen(survey, wish)
    if blind is not None:
        return blocked(blind, (), None, found, run)
    clusters = cluster_ids(survey, wish)
    if len(clusters) > 1:
        # a restore that was interrupted leaves the old identity on some nodes and the new one on others
        mixed = two_clusters(survey, by_cluster(survey, clusters.values()))
        return restore_open(run, (), found) or blocked(mixed, (), None, found, run)
    if survey.healthy:
        return with_quorum(survey, wish, survey.healthy, found, run)
    return without_quorum(survey, wish, found, run)


def _not_seen(survey: Survey, wish: RecoverOptions) -> Finding | None:
    """That we only may not look, or do not know where: told before anything is concluded from logs that were not read."""
    if survey.healthy:
        return None
    there = [node for node in survey.nodes if node.reachable and node.name not in wish.dead]
    found = [each for node in there for each in (*forbidden(survey, node), *unclear_finding(survey, node))]
    return next(iter(found), None)


def cluster_ids(survey: Survey, wish: RecoverOptions) -> dict[int, tuple[str, ...]]:
    """Which cluster ids the nodes' etcd or data name, with the nodes of each.

    What is begun anew and empty does not count; nor what is at rest beside the cluster that serves and was named as survivor.
    """
    found: dict[int, list[str]] = {}
    out = {*rebootstrapped(survey), *given_up_for(survey, wish.survivor)}
    dead = resolved(survey, wish).dead
    for node in survey.nodes:
        if node.name in dead or node.name in out:
            continue
        own = cluster_of(node)
        if own is not None:
            found.setdefault(own, []).append(node.name)
    return {cluster: tuple(names) for cluster, names in found.items()}


def barriers(survey: Survey, run: RunNamed | None) -> Iterator[Finding]:
    """All of them, node by node."""
    if run is not None and run.cluster and run.cluster != survey.fleet.cluster:
        yield _other_name(survey, run)
    yield from authentication(survey)
    yield from version_barriers(survey)
    for node in survey.nodes:
        yield from auto_remove(survey, node)


def _other_name(survey: Survey, run: RunNamed) -> Finding:
    mine = survey.fleet.cluster
    back = f"; or `fleetrecover undo {run.run}` takes it back" if can_undo(survey, run.run) else ""
    return Finding(
        Severity.ERROR,
        None,
        OTHER_NAME,
        f"run {run.run} was begun on these nodes for the cluster {run.cluster!r}, and is not closed; this inventory calls it "
        f"{mine!r}",
        f'if it is the same cluster, set cluster = "{run.cluster}" in hosts.toml and give the same command again, which '
        f"finishes it{back}",
    )
