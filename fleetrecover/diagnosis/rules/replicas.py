"""PURE: disks at hand that have what a survivor has not, and that cannot survive themselves: nothing is done over them.

A member that was removed or never became a voter, one whose WAL is damaged, a host that came back after a run had chosen
another's emptied disk: the cluster could be brought back without their data, and it would be lost with exit 0. So it is
asked for by name, with `--survivor`, or their data is restored.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from fleetrecover.cluster.histories import History
from fleetrecover.cluster.instances import noun_for, own_container
from fleetrecover.cluster.lineage import partings
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import (
    contradict,
    in_the_log_alone,
    is_ahead,
    is_empty,
    revision_of,
    unlogged,
    without_database,
)
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.cluster.versions import version_of
from fleetrecover.diagnosis.advice import no_container
from fleetrecover.diagnosis.data_advice import everybody_from_it, left_by_runs, made_anew, restored
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import FORBIDDEN, IN_CONTAINER, RESEED, NodeFacts, Survey
from fleetrecover.survivor.candidates import LOG_LOST, Disqualified
from fleetrecover.survivor.choice import Choice, NoChoice
from fleetrecover.util.text import counted

MORE_DATA = "richer-disk"


def beyond_choice(survey: Survey, wish: RecoverOptions, choice: Choice) -> Finding | None:
    """That disks at hand have more than the one that would survive; None where none has, or the survivor was named."""
    if wish.survivor is not None:
        return None
    chief = survey.node(choice.survivor)
    found = [survey.node(host) for host in choice.beyond]
    found += [node for node in _unread_disk(survey, wish) if is_ahead(node, chief)]
    return _finding(survey, found, chief) if found else _kept_by_a_run(survey, chief)


def _kept_by_a_run(survey: Survey, chief: NodeFacts) -> Finding | None:
    """That a run which is over had gone on from more than the best that can survive now has, and that it keeps that."""
    revision = revision_of(chief)
    if chief.log is None or revision is None or not History((chief,)).exact:
        return None  # its log may have more than its database says
    further = {p.run: p.revision for p in partings(survey, chief.log.cluster_id) if p.revision > revision}
    there = left_by_runs(survey, further)
    if not there:
        return None
    run = max(further, key=lambda run: further[run])
    message = (
        f"{chief.name} is the best that can survive, at revision {revision:,}, but run {run} had gone on from revision "
        f"{further[run]:,}, and that data is kept"
    )
    advice = f"{there}; to give it up: `fleetrecover recover --survivor {chief.name}`"
    return Finding(Severity.ERROR, chief.name, MORE_DATA, message, advice)


def _unread_disk(survey: Survey, wish: RecoverOptions) -> list[NodeFacts]:
    """Those whose database can be read, and whose log cannot, or ends before what that has applied."""
    return [
        n
        for n in survey.nodes
        if n.db is not None
        and n.name not in wish.dead
        and (n.log is None or (n.db.stable and n.db.consistent_index > n.log.last.index))
    ]


def _finding(survey: Survey, found: Sequence[NodeFacts], chief: NodeFacts) -> Finding:
    names = ", ".join(node.name for node in found)
    mine, theirs = History((chief,)).told(), "; ".join(History((node,)).told() for node in found)
    message = (
        f"{chief.name} is the best that can survive, but {names}'s data has what was decided or written and is not there: "
        f"{theirs}; {mine}"
    )
    best = max(found, key=lambda node: (node.db.revision if node.db else 0, node.log.commit if node.log else 0))
    first = ""
    if own_container(survey, chief) is None:
        first = f"{chief.name} has no etcd {noun_for(survey, chief)}: {no_container(survey, chief)}; then "
    bare = without_database(best)
    if bare:
        advice = f"{bare}; keep its disk; {first}`fleetrecover recover --survivor {chief.name}` goes on without it"
        if anew := made_anew(survey, best):
            advice = f"{anew}; to go on without it: {first}`fleetrecover recover --survivor {chief.name}`"
        return Finding(Severity.ERROR, best.name, MORE_DATA, message, advice)
    if in_the_log_alone(best, chief):
        so = f"what {best.name}'s log has beyond is in no database yet, and may never have been acknowledged: keep its disk; "
        advice = f"{so}{first}`fleetrecover recover --survivor {chief.name}` goes on without it"
        return Finding(Severity.ERROR, best.name, MORE_DATA, message, advice)
    advice = f"{restored(survey, best)}; to give it up: {first}`fleetrecover recover --survivor {chief.name}`"
    return Finding(Severity.ERROR, best.name, MORE_DATA, message, advice)


def best_database(survey: Survey, wish: RecoverOptions) -> NodeFacts | None:
    """Where nobody can survive, whose database has most; None where none has anything of a client.

    A learner, or one that was removed, has the data, too, though no reset can go on from its log.
    """
    there = [
        node for node in survey.nodes if node.db is not None and node.db.revision > 1 and node.name not in wish.dead
    ]
    return max(there, key=lambda node: node.db.revision if node.db else 0, default=None)


def beyond_pinned(survey: Survey, wish: RecoverOptions, run: ActiveRun) -> Finding | None:
    """That a run goes on with a disk that lacks what another host knows to be decided, or on which nothing was ever written.

    That host was away when the run began, and is back. What the run itself has set aside was settled then.
    """
    chief = survey.node(run.survivor)
    if wish.survivor is not None or chief.log is None or chief.healthy:
        return None
    found = [node for node in survey.nodes if _full(node, chief, run)]
    if not found:
        return None
    names = ", ".join(node.name for node in found)
    lacks = "on whose disk nothing was ever written" if is_empty(chief) else "whose disk lacks what was decided"
    if all(node.log is not None and contradict(node.log, chief.log) for node in found):
        lacks = "whose disk is of another history"
    message = (
        f"run {run.run} has chosen {run.survivor}, {lacks}, and {names}'s data is here now: "
        f"{'; '.join(History((node,)).told() for node in found)}"
    )
    advice = (
        f"`fleetrecover undo {run.run}`, then `fleetrecover recover` goes on from the data of {found[0].name}; to give that up: "
        f"--survivor {run.survivor}"
    )
    return Finding(Severity.ERROR, found[0].name, MORE_DATA, message, advice)


def _of_run(node: NodeFacts, chief: NodeFacts, run: ActiveRun) -> bool:
    """Whether it is what the run has made of its survivor's data, put in place by hand, and nothing was written since."""
    if run.method != RESEED or node.keep(run.run) is None or node.log is None or chief.log is None:
        return False
    made = node.log.last.term - chief.log.last.term >= MARGIN
    return made and (node.log.last_write or 0) <= chief.log.last.index


def _full(node: NodeFacts, chief: NodeFacts, run: ActiveRun) -> bool:
    keep = node.keep(run.run)
    settled = keep is not None and bool(keep.original)
    if settled or _of_run(node, chief, run) or node.log is None or chief.log is None or is_empty(node):
        return False
    if node.log.cluster_id != chief.log.cluster_id:
        return False
    return is_empty(chief) or node.log.commit > chief.log.last.index or contradict(node.log, chief.log)


# A database that holds writes which its own log does not tell of: nobody who joins would ever get them.
#
# A hand-made `--force-new-cluster` cuts the log at the commit on disk, which lags behind what was applied, and leaves the
# database as it was: what was cut is then in that one database only. Who joins is sent the log, from its beginning, and lacks
# it for ever, while everything looks whole. A log that is read from its beginning tells how many writes it can explain, since
# each entry makes one revision at most; the first revision of a store is 1. Where the log begins with a snapshot, who joins is
# sent the database itself, and nothing is amiss.


def unlogged_finding(nodes: Iterable[NodeFacts]) -> Finding | None:
    """That one of these has what its log does not tell of, and the way that brings it to all; None where none has."""
    node = next((each for each in nodes if unlogged(each)), None)
    if node is None:
        return None
    more = counted(unlogged(node), "revision")
    message = (
        f"{node.name}'s database has {more} that its log does not tell of (a --force-new-cluster made by hand cuts the log): a "
        "member that joins would get the log, and lack them for ever"
    )
    return Finding(Severity.ERROR, node.name, "unlogged", message, _advice(node))


def applies_nothing(live: Iterable[NodeFacts]) -> Finding | None:
    """That members which serve have begun a new log beside an old database; None where none has.

    etcd answers reads from that database, and skips every entry up to the index that it has applied: no write comes through
    before the log is as long as the one that was lost. What is written while we look makes new revisions, and is no such thing.
    """
    for node in live:
        db, log, said = node.db, node.log, node.status
        if db is None or log is None or said is None or db.revision != said.revision:
            continue
        if db.consistent_index > max(said.commit, log.last.index):
            message = (
                f"{node.name} answers reads and applies no write: its log ends at index {log.last.index:,}, and its database has "
                f"applied up to {db.consistent_index:,}: the log was lost, and etcd has begun another one"
            )
            return Finding(Severity.ERROR, node.name, "log-begun-anew", message, everybody_from_it(serves=True))
    return None


def _advice(node: NodeFacts) -> str:
    """What to type, so that every member begins with that database."""
    start = "" if node.status is not None else f"start {node.name}'s etcd, then "
    return f"{start}{everybody_from_it(serves=node.healthy)}"


# Data that is there and could not be looked at, or on which no etcd would start: neither is "lost", nor "sound".


CODE = "log-unread"
LOOKED_AT = frozenset({"missing", "corrupt", FORBIDDEN, IN_CONTAINER})
"""Kinds of problems after which it is known what is there, or which have a finding of their own."""


def unread_finding(survey: Survey, wish: RecoverOptions, survivor: str) -> Finding | None:
    """That nobody has seen what lies on some hosts, so that a reset may throw the better data out; None where all was seen.

    With `--survivor` it was said who is to survive all the same.
    """
    found = [node for node in survey.nodes if node.name not in wish.dead and _unread(node)]
    if not found or wish.survivor is not None:
        return None
    names = ", ".join(node.name for node in found)
    message = f"it could not be seen what data {names} {'has' if len(found) == 1 else 'have'}: {_reasons(found)}"
    advice = (
        f"see what is wrong there, and look again: it may be all that is needed, or more than {survivor} has; to go on without: "
        f"`fleetrecover recover --survivor {survivor}`"
    )
    return Finding(Severity.ERROR, found[0].name, CODE, message, advice)


def _unread(node: NodeFacts) -> bool:
    return node.accessible and node.log_problem is not None and node.log_problem.kind not in LOOKED_AT


def _reasons(nodes: Sequence[NodeFacts]) -> str:
    return "; ".join(dict.fromkeys(node.log_problem.message for node in nodes if node.log_problem))


_NO_EVIDENCE = "it is not counted as evidence"


_NOT_STARTED = f"{_NO_EVIDENCE}, nor started with the others"


_KEPT_ASIDE = "its data is kept aside when the node joins again"


_ASIDE = {
    LOG_LOST: ("it is not used", ""),
    "no-database": (
        "it is not used",
        "keep its disk: what its log holds is nowhere else, if no other member has it",
    ),
    "rolled-back": (_NO_EVIDENCE, "find out whether the disk was restored from a backup or an image"),
    "unproven": (_NOT_STARTED, ""),
    "grafted": (f"{_NOT_STARTED}: no etcd that applies it has what the others have", ""),
    "same-member": (_NO_EVIDENCE, "see which of the two hosts the member belongs to"),
    "newborn": (f"{_NOT_STARTED}; {_KEPT_ASIDE}", ""),
    "learner-log": (_NO_EVIDENCE, ""),
    "removed-member": (_KEPT_ASIDE, ""),
    "older-membership": (_KEPT_ASIDE, ""),
}
"""What a log that is set aside comes to, and what there is to do about it."""


_ASIDE_PLAIN = ("learner-log", "removed-member", "older-membership")


def choice_findings(survey: Survey, choice: Choice | NoChoice) -> list[Finding]:
    """What the choice found out about single logs, and what may be missing."""
    found = [_aside_finding(survey, aside) for aside in choice.aside]
    if isinstance(choice, Choice):
        advice = (
            "if the disk of a member whose log is missing still exists, bring it back before you recover; if not, go on"
        )
        found += [Finding(Severity.WARNING, None, "may-be-missing", text, advice) for text in choice.may_miss]
        found += _may_have_skipped(survey, choice.survivor)
    return found


SKIPPING = ("3.5.0", "3.5.1", "3.5.2")
"""Killed under load, these may have saved a consistent index without its write (etcd issue 13766; read, not tried)."""


def _may_have_skipped(survey: Survey, survivor: str) -> list[Finding]:
    """The proof is of logs. What the survivor's database has left out of its own, every member lacks afterwards, alike."""
    version = version_of(survey, survey.node(survivor))
    if version not in SKIPPING:
        return []
    message = (
        f"{survivor} has etcd {version}, whose database may lack a write of its log after a crash; no check sees that"
    )
    advice = "go on, keep what the run sets aside, and then upgrade to the latest 3.5"
    return [Finding(Severity.WARNING, survivor, "may-have-skipped", message, advice)]


def _aside_finding(survey: Survey, aside: Disqualified) -> Finding:
    severity = Severity.WARNING if aside.code not in _ASIDE_PLAIN else Severity.INFO
    what, advice = _ASIDE.get(aside.code, ("", ""))
    if aside.code == "no-database":
        advice = made_anew(survey, survey.node(aside.host)) or advice
    if aside.code == LOG_LOST:
        advice = f"should nothing else be left: {restored(survey, survey.node(aside.host))}"
    return Finding(severity, aside.host, aside.code, f"{aside.reason}; {what}" if what else aside.reason, advice)
