"""PURE: all checks, in the order in which they are told; and what comes of them."""

from __future__ import annotations

from dataclasses import dataclass

from fleetrecover.checks import cluster, engine, image, login, snapshots, supervisors, upgrade, versions
from fleetrecover.checks.base import Check, Observed, of_codes
from fleetrecover.checks.without import Without
from fleetrecover.diagnosis.finding import Finding, Severity, ranked
from fleetrecover.diagnosis.result import Verdict

# Etcd's alarms, and its authentication, which a recovery cannot do with.


ALARMS = of_codes("alarms", "alarms and authentication", "alarm", "auth-enabled")


# Whether etcd comes back after a reboot, and nothing else does on its data: restart policies and second containers.


AUTOSTART = of_codes(
    *("autostart", "restart policies and second containers"),
    *("no-restart-policy", "second-container", "renamed-container", "force-flag", "crash-loop", "leftover-container"),
)


# Certificates: soon to expire, of another key or CA, for other names; files that are missing or empty.


CERTIFICATES = of_codes(
    *("certificates", "certificates and their files"),
    *("certificate-file", "certificate-key", "certificate-ca", "certificate-names"),
    *("certificate-expired", "certificate-expires", "certificate-unread", "certificate-hidden"),
)


# Whether the hosts' clocks agree with this machine's: certificates and leases depend on them.


CLOCK = of_codes("clock", "clocks", "clock")


# Whether each host reaches the others' peer ports.


PORTS = of_codes("ports", "peer ports between the hosts", "peer-port")


# Whether each host has space for a copy of its data, as a survivor's is made; and data that no copy can be made of.


SPACE = of_codes("space", "space for a copy of the data", "space")

_OF_HOSTS = (
    login.CHECK,
    engine.CHECK,
    image.CHECK,
    SPACE,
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
CLUSTER = cluster.rest(_OF_HOSTS)
ALL: tuple[Check, ...] = (CLUSTER, *_OF_HOSTS)
SOMETHING_WRONG = Verdict.DEGRADED.exit_code


@dataclass(frozen=True)
class Checked:
    """One check and what it found, worst first. `unseen`: the hosts of which it says nothing; `blind`: that these are all."""

    check: Check
    findings: tuple[Finding, ...]
    unseen: tuple[str, ...] = ()
    blind: bool = False

    @property
    def bad(self) -> bool:
        """Whether anything that it found is more than a note."""
        return any(found.severity is not Severity.INFO for found in self.findings)

    @property
    def ok(self) -> bool:
        """Whether it has looked somewhere, and nothing that it found is more than a note."""
        return not self.blind and not self.bad

    @property
    def status(self) -> str:
        """`failed`; else `unknown` if a host could not be checked; else `ok`."""
        return "failed" if self.bad else "unknown" if self.unseen or self.blind else "ok"


@dataclass(frozen=True)
class CheckReport:
    """All of them. `without` answers `--without`; None where that was not asked."""

    observed: Observed
    checked: tuple[Checked, ...]
    without: Without | None = None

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
        return ranked(found for each in self.checked for found in each.findings)

    @property
    def exit_code(self) -> int:
        """Diagnose's code; 10 where the cluster is healthy and something else is wrong."""
        if self.verdict is not Verdict.HEALTHY:
            return self.verdict.exit_code
        refused = self.without is not None and not self.without.allowed
        return SOMETHING_WRONG if refused or not all(each.ok for each in self.checked) else 0


def check_all(observed: Observed, without: Without | None = None) -> CheckReport:
    """Make every check."""
    nodes = observed.survey.nodes
    away = tuple(node.name for node in nodes if not node.accessible)
    checked = tuple(
        Checked(check, ranked(check.find(observed)))
        if check in (CLUSTER, login.CHECK)  # they are about hosts that are away, too
        else Checked(check, ranked(check.find(observed)), away, len(away) == len(nodes))
        for check in ALL
    )
    return CheckReport(observed, checked, without)
