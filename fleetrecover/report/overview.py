"""The top of a diagnosis: the verdict in one line, one row for each host, the survivor and the data loss."""

from collections.abc import Sequence

from rich.console import Console

from fleetrecover.cluster.authentication import has_etcd_denied_access
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.histories import find_recoveries_that_lost_writes
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.symptoms import database_quota, database_size
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.endings.conclusion import REFUSED, find_blocking_cause
from fleetrecover.endings.triage import end_with_diagnosis
from fleetrecover.facts import TOO_LARGE, TOO_SLOW, UNMOUNTED, NodeFacts, Survey
from fleetrecover.language import _, format_text, join_text, ngettext, pad_text
from fleetrecover.report.data_loss import describe_data_loss, is_rebuilt_from_survivor
from fleetrecover.report.tables import Column, Row, print_table, print_wrapped
from fleetrecover.survivor.choice import Choice

COLOURS = {
    Verdict.HEALTHY: "green",
    Verdict.DEGRADED: "yellow",
    Verdict.QUORUM_LOST: "red",
    Verdict.UNDETERMINED: "magenta",
}
UNREACHABLE = {
    "unreachable": _("unreachable"),
    "not-ready": _("up, but no session"),
    "host-key": _("host key not trusted"),
    "login": _("login refused"),
    "sudo": _("sudo refused"),
    "no-program": _("program missing"),
}
"""What a host's row says for each kind of connection problem."""
WAL_UNSEEN = {"forbidden": _("no permission"), "in-container": _("in the container"), UNMOUNTED: _("not mounted")}
"""What a host's row says if its WAL could not be read. Any other such problem is `unknown`."""
_WAL_PROBLEMS = {"missing": _("empty"), "corrupt": _("WAL damaged"), **WAL_UNSEEN}
_COLUMNS = (
    Column(_("NODE")),
    Column("ETCD"),
    Column(_("DATA"), 1),
    *(Column(name, 2) for name in (_("TERM"), _("INDEX"), "REVISION")),
)
LABEL = 12
"""Columns for the label of a labelled line, such as `Data loss:`."""


def print_verdict(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print the cluster's name, the verdict and its cause."""
    verdict = describe_verdict(survey, diagnosis, end_with_diagnosis(survey, diagnosis).cause)
    print_wrapped(out, verdict, then="  ", style=f"bold {COLOURS[diagnosis.verdict]}")


def describe_verdict(survey: Survey, diagnosis: Diagnosis, cause: str) -> str:
    """Return the cluster's name and the verdict, with the `cause` of the diagnosis' ending or else the verdict's reason."""
    headline = _("Cluster {cluster}: {verdict}", cluster=survey.fleet.cluster, verdict=diagnosis.verdict_word)
    blocker = find_blocking_cause(diagnosis)
    is_reason = bool(cause) and (blocker is None or blocker.headline)
    reason = cause if is_reason else _summarize_verdict_reason(survey, diagnosis)
    headline += format_text(" ({})", reason) if reason else ""
    if cause and not is_reason:
        return format_text("{}\n{}", headline, _("Recovery is blocked: {cause}", cause=cause))
    return headline


def _summarize_verdict_reason(survey: Survey, diagnosis: Diagnosis) -> str:
    voters = diagnosis.voters
    responding = sum(1 for voter in voters if voter.host and ssh_responds(survey.node(voter.host)))
    with_data = sum(1 for voter in voters if voter.host and _has_eligible_wal(survey.node(voter.host), diagnosis))
    reason = reason_for_verdict(diagnosis) or _describe_history_conflict(survey, diagnosis)
    needs_reset = diagnosis.remedy is Remedy.RESET and diagnosis.open_run is None
    # A voter without a host in the inventory was not asked.
    too_few_respond = all(voter.host for voter in voters) and responding < diagnosis.quorum
    if too_few_respond and (needs_reset or not reason):
        return ngettext(
            "{responding} of {count} members is reachable, {quorum} are needed",
            "{responding} of {count} members are reachable, {quorum} are needed",
            responding,
            responding=responding,
            count=len(voters),
            quorum=diagnosis.quorum,
        )
    if needs_reset and with_data < diagnosis.quorum:
        return ngettext(
            "no leader; {with_data} of {count} members has data, {quorum} are needed",
            "no leader; {with_data} of {count} members have data, {quorum} are needed",
            with_data,
            with_data=with_data,
            count=len(voters),
            quorum=diagnosis.quorum,
        )
    return reason


def _describe_history_conflict(survey: Survey, diagnosis: Diagnosis) -> str:
    """Name the conflict between two sides that blocks the recovery; empty if there is none."""
    if diagnosis.cause is None or not diagnosis.cause.sides:
        return ""
    if find_recoveries_that_lost_writes(survey, [survey.node(name) for name in diagnosis.cause.sides[-1]]):
        return _("lost writes have returned")
    return _("split brain")


def reason_for_verdict(diagnosis: Diagnosis) -> str:
    """Return the verdict's own reason; empty if that is only the finding which blocks the recovery."""
    if diagnosis.unchecked_hosts:
        return _("{hosts} not checked, for lack of access", hosts=", ".join(diagnosis.unchecked_hosts))
    blocker = find_blocking_cause(diagnosis)
    # The planner refuses after the verdict has its reason. That of a degraded cluster only lists the findings.
    has_own_reason = blocker is None or (blocker.code == REFUSED and diagnosis.verdict is not Verdict.DEGRADED)
    return diagnosis.why if has_own_reason else ""


def _has_eligible_wal(node: NodeFacts, diagnosis: Diagnosis) -> bool:
    """Return whether a node has a WAL that counts. A wiped member may have bootstrapped an empty one."""
    disqualified = diagnosis.choice.aside if diagnosis.choice is not None else ()
    return node.log is not None and all(each.host != node.name for each in disqualified)


def print_hosts(out: Console, survey: Survey) -> None:
    print_table(
        out,
        _COLUMNS,
        [
            Row((node.name, _describe_etcd_state(survey, node), *_build_data_cells(survey, node)))
            for node in survey.nodes
        ],
    )


def _describe_etcd_state(survey: Survey, node: NodeFacts) -> str:
    if not node.reachable:
        return UNREACHABLE.get(node.problem.kind if node.problem else "", _("unreachable"))
    if has_etcd_denied_access(node):
        return _("running, access denied")
    if node.status is not None:
        role = "leader" if node.status.is_leader else "learner" if node.status.is_learner else "follower"
        return _("running, {role}", role=role) if node.is_healthy else _("running, no leader")
    if node.cli_version is None:
        return describe_unknown_runtime(node)
    own = own_container(survey, node)
    if own is None:
        return _("missing")
    return {"running": _("running, not responding"), "restarting": _("crash-looping")}.get(own.state, own.state)


def describe_unknown_runtime(node: NodeFacts) -> str:
    """Return a row's words for a reachable host whose instances could not be listed."""
    kind = node.cli_problem.kind if node.cli_problem is not None else ""
    return {TOO_SLOW: _("listing timed out"), TOO_LARGE: _("answer too large")}.get(kind, _("runtime not responding"))


def format_database_size(size: int | None, quota: int | None = None) -> str:
    """Format a database's size in bytes, beside its quota if it has one.

    >>> format_database_size(204_800, 2**31), format_database_size(1_500_000_000), format_database_size(None)
    ('0.2/2,147 MB', '1,500 MB', '-')
    """
    if size is None:
        return "-"
    # A new database has 0.02 MB, and must not look empty.
    used = f"{size / 1e6:,.0f}" if size >= 10_000_000 else f"{max(size / 1e6, 0.1):.1f}"
    return f"{used} MB" if quota is None else f"{used}/{quota / 1e6:,.0f} MB"


def _build_data_cells(survey: Survey, node: NodeFacts) -> tuple[str, str, str, str]:
    """Return the cells DATA, TERM, INDEX and REVISION."""
    revision = node.status.revision if node.status else node.db.revision if node.db else "-"
    known = database_size(node)
    size = format_database_size(known, database_quota(survey, node))
    if node.log is not None:
        return _("unknown") if known is None else size, str(node.log.last.term), str(node.log.last.index), str(revision)
    problem = node.log_problem
    state = size if problem is None else _WAL_PROBLEMS.get(problem.kind, _("unknown"))
    return _("WAL missing") if state == "empty" and node.db else state, "-", "-", str(revision)


def should_show_survivor(diagnosis: Diagnosis) -> bool:
    """Return whether it matters which member has the latest WAL: it does not while there is a quorum."""
    return diagnosis.choice is not None and diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED)


def print_survivor_and_loss(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print the survivor and the data loss. Where nothing is reset, no member is called the survivor."""
    choice = diagnosis.choice
    if choice is None or not should_show_survivor(diagnosis):
        return
    if diagnosis.remedy is Remedy.RESET:
        print_labelled(out, _("Survivor"), [describe_survivor(choice)])
    else:
        print_labelled(out, _("Latest WAL"), [choice.survivor])
    if is_rebuilt_from_survivor(diagnosis):
        print_labelled(out, _("Data loss"), describe_data_loss(survey, diagnosis))


def describe_survivor(choice: Choice) -> str:
    """Return the survivor's name, and why it was chosen."""
    if choice.overridden:
        return _("{survivor} (your choice)", survivor=choice.survivor)
    if not choice.logs_needed:  # a run that is resumed has chosen earlier
        return format_text("{} ({})", choice.survivor, choice.why)
    if not choice.logs_read:
        return _("{survivor} (no WAL is known to be complete; {survivor}'s is the longest)", survivor=choice.survivor)
    if choice.logs_read == 1:
        return _("{survivor} (the only readable WAL)", survivor=choice.survivor)
    return _(
        "{survivor} (the latest of {logs_read} readable WALs)", survivor=choice.survivor, logs_read=choice.logs_read
    )


def print_labelled(out: Console, label: str, lines: Sequence[str], *, style: str = "") -> None:
    """Print a label with its first line beside it, and the other lines as one paragraph below that."""
    first, *rest = lines
    width = max(LABEL, len(label) + 2)
    print_wrapped(out, pad_text(label + ":", width) + first, then=" " * width, style=style)
    if rest:
        print_wrapped(out, join_text(" ", rest), first=" " * width, then=" " * width)
