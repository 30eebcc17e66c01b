"""The row for `check --trial`: whether etcd starts on the latest snapshot."""

from dataclasses import dataclass

from fleetrecover.checks.base import Check
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.language import N_, _


@dataclass(frozen=True, kw_only=True)
class SnapshotTrial:
    """The result of a trial. `node` is None if it began on no host. `revision` and `keys` are those that etcd reported."""

    snapshot: str | None = None
    node: str | None = None
    revision: int | None = None
    keys: int | None = None
    seconds: float | None = None
    error: str | None = None
    advice: str = ""

    @property
    def ok(self) -> bool:
        return self.error is None


_PASSED = FindingType(
    "trial-passed",
    Severity.INFO,
    N_("{node}: {snapshot} was restored and started in {seconds:.1f} s: revision {revision}, keys: {keys:,}"),
    check="trial",
)
_FAILED = FindingType("trial-failed", Severity.ERROR, N_("the trial of {snapshot} failed: {error}"), check="trial")
_NOT_RUN = FindingType("trial-not-run", Severity.WARNING, N_("no trial was run: {error}"), check="trial")


def _describe_trial(trial: SnapshotTrial) -> Finding:
    if trial.ok:
        return _PASSED.build_finding(
            trial.node, snapshot=trial.snapshot, seconds=trial.seconds, revision=trial.revision, keys=trial.keys
        )
    kind = _NOT_RUN if trial.node is None else _FAILED
    return kind.build_finding(trial.node, snapshot=trial.snapshot, error=trial.error, advice=trial.advice)


def build_trial_check(trial: SnapshotTrial) -> Check:
    codes = finding_codes_of_check("trial")
    return Check("trial", _("a trial of the latest snapshot"), lambda __: [_describe_trial(trial)], codes)
