"""The rows of `fleetrecover check` in order, and their results."""

from dataclasses import dataclass

from fleetrecover.checks import (
    cluster,
    disks,
    engine,
    image,
    kubernetes,
    login,
    programs,
    snapshots,
    supervisors,
    upgrade,
    versions,
)
from fleetrecover.checks.base import Check, Observed, build_check_from_codes
from fleetrecover.checks.trial import SnapshotTrial, build_trial_check
from fleetrecover.checks.without import Without
from fleetrecover.diagnosis.finding import Finding, Severity, sort_by_severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.next import decide_steps_after_checks
from fleetrecover.facts import UNKNOWN_DATA_DIR, UNMOUNTED, UNREAD, NodeFacts
from fleetrecover.language import _
from fleetrecover.next_steps import Advice

ALARMS = build_check_from_codes("alarms", _("alarms and authentication"))


AUTOSTART = build_check_from_codes("autostart", _("restart policies and second containers"))


CERTIFICATES = build_check_from_codes("certificates", _("certificates and their files"))


CLOCK = build_check_from_codes("clock", _("clocks"))


PORTS = build_check_from_codes("ports", _("peer ports between the hosts"))


SPACE = build_check_from_codes("space", _("space for a copy of the data"))


_OF_HOSTS = (
    login.CHECK,
    programs.CHECK,
    engine.CHECK,
    image.CHECK,
    SPACE,
    disks.CHECK,
    CERTIFICATES,
    CLOCK,
    PORTS,
    AUTOSTART,
    supervisors.CHECK,
    snapshots.CHECK,
    ALARMS,
    versions.CHECK,
    upgrade.CHECK,
)
CLUSTER = cluster.build_catch_all_check((*_OF_HOSTS, kubernetes.CHECK))
ALL: tuple[Check, ...] = (CLUSTER, *_OF_HOSTS)
SOMETHING_WRONG = Verdict.DEGRADED.exit_code


@dataclass(frozen=True)
class Checked:
    """A check and its findings, worst first. `unseen` are the hosts that it could not check; `blind` means all of them."""

    check: Check
    findings: tuple[Finding, ...]
    unseen: tuple[str, ...] = ()
    blind: bool = False
    is_slow: bool = False  # it stops no recovery, but the screen must not call it ok

    @property
    def has_problems(self) -> bool:
        """Whether it found a warning or an error."""
        return any(found.severity is not Severity.INFO for found in self.findings)

    @property
    def ok(self) -> bool:
        """Whether it checked at least one host and found no warning or error."""
        return not self.blind and not self.has_problems

    @property
    def status(self) -> str:
        """`failed`; else `unknown` if a host could not be checked; else `ok`."""
        return "failed" if self.has_problems else "unknown" if self.unseen or self.blind else "ok"


@dataclass(frozen=True)
class CheckReport:
    """The results of all checks. `without` and `trial` are None unless their options were given."""

    observed: Observed
    checked: tuple[Checked, ...]
    without: Without | None = None
    trial: SnapshotTrial | None = None

    @property
    def verdict(self) -> Verdict:
        """The verdict that `diagnose` gives."""
        return self.observed.conclusion.verdict

    @property
    def ok(self) -> bool:
        """Whether nothing would stop a recovery, and the host of `--without` may be taken down."""
        return self.exit_code == 0

    @property
    def findings(self) -> tuple[Finding, ...]:
        """All findings, worst first."""
        return sort_by_severity(found for each in self.checked for found in each.findings)

    @property
    def next_steps(self) -> Advice:
        """The steps of `diagnose`, and then those for each other problem."""
        found = {each.check.title: each.findings for each in self.checked}
        return decide_steps_after_checks(self.observed.survey, self.observed.conclusion.diagnosis, found)

    @property
    def exit_code(self) -> int:
        """The exit code of `diagnose`, or 10 if the cluster is healthy but a check failed."""
        if self.verdict is not Verdict.HEALTHY:
            return self.verdict.exit_code
        refused = self.without is not None and not self.without.allowed
        return SOMETHING_WRONG if refused or not all(each.ok for each in self.checked) else 0


def run_all_checks(
    observed: Observed, without: Without | None = None, trial: SnapshotTrial | None = None
) -> CheckReport:
    nodes, checked = observed.survey.nodes, []
    for check in (*ALL, *([kubernetes.CHECK] if kubernetes.has_api_server(observed.conclusion) else [])):
        unseen = tuple(node.name for node in nodes if _is_uncheckable(node, check))
        blind = len(unseen) == len(nodes)
        if check is disks.CHECK:  # a recovery does not depend on the metrics, so their absence fails nothing
            unseen = tuple(node.name for node in nodes if node.name not in observed.flush_times)
        is_slow = check is disks.CHECK and disks.has_slow_flushes(observed)
        checked.append(Checked(check, sort_by_severity(check.find(observed)), unseen, blind, is_slow))
    if trial is not None:
        check = build_trial_check(trial)
        checked.append(Checked(check, tuple(check.find(observed))))
    return CheckReport(observed, tuple(checked), without, trial)


_PROBES = {"programs": "programs", "certificates": "certificates", "clock": "machine", "ports": "peer-ports"}
"""The probe on which a check rests, by the check's name."""


def _is_uncheckable(node: NodeFacts, check: Check) -> bool:
    if check in (CLUSTER, login.CHECK):  # these two cover unreachable hosts as well
        return False
    if not node.is_accessible or any(problem.kind == _PROBES.get(check.name) for problem in node.unknown):
        return True
    if check is PORTS:
        return any(port.answer == "unknown" for port in node.ports)
    return (
        check is SPACE
        and node.log_problem is not None
        and node.log_problem.kind in (UNREAD, UNMOUNTED, UNKNOWN_DATA_DIR)
    )
