"""Render the results of `check` for node_exporter's textfile collector.

The format is Prometheus' text exposition format 0.0.4 (prometheus.io/docs/instrumenting/exposition_formats). The
collector rejects timestamps, and metrics whose samples are not contiguous. Each family is therefore gathered across all
clusters and written once, in a fixed order, after its HELP and TYPE.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from fleetrecover.checks.cluster_row import count_voters, first_certificate_expiry
from fleetrecover.checks.table import CheckReport
from fleetrecover.cluster.symptoms import database_quota, database_size
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.util.timestamps import parse_iso_timestamp

_HELP = {
    "fleetrecover_check_ok": "1 if nothing was found that would stop a recovery.",
    "fleetrecover_check_exit_code": "What `fleetrecover check` exits with: 0, 10, 11, 12, or 3 for a wrong inventory.",
    "fleetrecover_check_verdict": "1 for the verdict that holds, 0 for the others.",
    "fleetrecover_check_passed": "1 for each check that found nothing wrong.",
    "fleetrecover_check_findings": "Findings by host (empty: of the whole cluster), check and severity.",
    "fleetrecover_check_timestamp_seconds": "When the cluster was looked at, seconds since the epoch.",
    "fleetrecover_members": "The number of voting members.",
    "fleetrecover_members_healthy": "The number of voting members that answered a linearizable read.",
    "fleetrecover_host_reachable": "1 if the host let us in.",
    "fleetrecover_host_healthy": "1 if its etcd answered a linearizable read.",
    "fleetrecover_host_etcd_info": "1, with the version of the host's running etcd as a label.",
    "fleetrecover_host_clock_offset_seconds": "By how much the host's clock is ahead of this machine's.",
    "fleetrecover_certificate_not_after_seconds": "When the first of the host's certificates expires, seconds since the epoch.",
    "fleetrecover_data_free_bytes": "Free bytes on the filesystem of the host's data.",
    "fleetrecover_data_size_bytes": "Bytes of the host's data directory, with its preallocated WAL files.",
    "fleetrecover_database_size_bytes": "Bytes of the host's database, which count against the quota.",
    "fleetrecover_database_quota_bytes": "The size of the database at which the host's etcd rejects writes.",
    "fleetrecover_snapshot_newest_timestamp_seconds": "When the host's newest intact snapshot was taken.",
    "fleetrecover_trial_ok": "1 if `check --trial` restored and started the latest snapshot, 0 if it failed or could not run.",
    "fleetrecover_trial_timestamp_seconds": "When the trial was made, seconds since the epoch.",
    "fleetrecover_trial_revision": "The revision that etcd reported in the trial.",
    "fleetrecover_trial_keys": "The number of keys that etcd reported in the trial.",
    "fleetrecover_trial_duration_seconds": "How long the trial took on its host.",
}
Labels = tuple[tuple[str, str], ...]


@dataclass
class Metrics:
    """Collects samples by metric family. Call `add_report` for each cluster, then `render`."""

    _samples: dict[str, dict[Labels, float]] = field(default_factory=lambda: {name: {} for name in _HELP})

    def add_report(self, report: CheckReport) -> None:
        """Add the samples of one cluster's report."""
        cluster = report.observed.survey.fleet.cluster
        taken = parse_iso_timestamp(report.observed.survey.taken_at) or 0.0
        self._set_sample("check_ok", float(report.ok), cluster=cluster)
        self._set_sample("check_exit_code", report.exit_code, cluster=cluster)
        self._set_sample("check_timestamp_seconds", taken, cluster=cluster)
        for verdict in Verdict:
            self._set_sample("check_verdict", float(verdict is report.verdict), cluster=cluster, verdict=verdict.value)
        for each in report.checked:
            self._set_sample("check_passed", float(each.ok), cluster=cluster, check=each.check.name)
            for severity, host in [(found.severity, found.node or "") for found in each.findings]:
                self._count_finding(cluster, host, each.check.name, severity)
        members, healthy = count_voters(report)
        self._set_sample("members", members, cluster=cluster)
        self._set_sample("members_healthy", healthy, cluster=cluster)
        self._add_host_samples(report, cluster)
        if (trial := report.trial) is not None:
            values = {
                "trial_ok": float(trial.ok),
                "trial_timestamp_seconds": taken,
                "trial_revision": trial.revision,
                "trial_keys": trial.keys,
                "trial_duration_seconds": trial.seconds,
            }
            for name, value in values.items():
                self._set_sample(name, value, cluster=cluster)

    def add_failure(self, cluster: str, exit_code: int) -> None:
        """Add the samples of a cluster that could not be checked."""
        self._set_sample("check_ok", 0, cluster=cluster)
        self._set_sample("check_exit_code", exit_code, cluster=cluster)

    def _add_host_samples(self, report: CheckReport, cluster: str) -> None:
        survey = report.observed.survey
        for node in survey.nodes:
            labels = {"cluster": cluster, "host": node.name}
            self._set_sample("host_reachable", float(node.reachable), **labels)
            self._set_sample("host_healthy", float(node.is_healthy), **labels)
            self._set_sample("host_clock_offset_seconds", node.clock_offset, **labels)
            self._set_sample("certificate_not_after_seconds", first_certificate_expiry(node), **labels)
            self._set_sample("database_size_bytes", database_size(node), **labels)
            self._set_sample("database_quota_bytes", database_quota(survey, node), **labels)
            if node.status is not None:
                self._set_sample("host_etcd_info", 1, **labels, version=node.status.version)
            if node.data is not None and node.data.exists:
                self._set_sample("data_free_bytes", node.data.free, **labels)
                self._set_sample("data_size_bytes", node.data.size, **labels)
        for seen in report.observed.snapshots:
            if seen.taken is not None and seen.whole:
                self._set_sample("snapshot_newest_timestamp_seconds", seen.taken, cluster=cluster, host=seen.node)

    def _count_finding(self, cluster: str, host: str, check: str, severity: Severity) -> None:
        labels = _to_label_pairs({"cluster": cluster, "host": host, "check": check, "severity": severity.value})
        family = self._samples["fleetrecover_check_findings"]
        family[labels] = family.get(labels, 0) + 1

    def _set_sample(self, name: str, value: float | None, **labels: str) -> None:
        """Set a sample. An unknown value has none."""
        if value is not None:
            self._samples[f"fleetrecover_{name}"][_to_label_pairs(labels)] = value

    def render(self) -> str:
        return "".join(f"{line}\n" for line in self._render_lines())

    def _render_lines(self) -> Iterator[str]:
        for name, samples in self._samples.items():
            if samples:
                yield f"# HELP {name} {_HELP[name]}"
                yield f"# TYPE {name} gauge"
            for labels, value in sorted(samples.items()):
                label_text = ",".join(f'{key}="{_escape_label_value(text)}"' for key, text in labels)
                yield f"{name}{{{label_text}}} {value!r}"


def _to_label_pairs(labels: Mapping[str, str]) -> Labels:
    return tuple(labels.items())


def _escape_label_value(text: str) -> str:
    r"""Escape the backslashes, quotes and newlines in a label value.

    >>> _escape_label_value('a"b\\c')
    'a\\"b\\\\c'
    """
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
