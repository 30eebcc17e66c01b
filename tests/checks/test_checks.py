"""Each check is silent on a healthy day, and tells the one thing that it is there to see; no finding of diagnose is lost."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from fleetrecover.checks.base import SnapshotSeen
from fleetrecover.checks.table import ALL, CheckReport, run_all_checks
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.errors import InputError
from fleetrecover.etcd.log import V2Left
from fleetrecover.facts import Certificate, FileFault, PeerPort, Problem, Supervisor, SupervisorKind, Survey
from fleetrecover.report.checks import check_document
from fleetrecover.report.metrics import Metrics
from fleetrecover.util.timestamps import parse_iso_timestamp
from tests import schemas
from tests.checks.builders import NAMES, asked, observed, young
from tests.checks.exposition import read
from tests.diagnosis.builders import container_with_flags, healthy_survey, with_container, with_node_facts


def report(seen: Survey, **more: Any) -> CheckReport:
    return run_all_checks(observed(seen, **more))


def bad(made: CheckReport) -> dict[str, list[str]]:
    """By check the codes of what is wrong."""
    wrong = {
        each.check.name: [f.code for f in each.findings if f.severity is not Severity.INFO] for each in made.checked
    }
    return {name: codes for name, codes in wrong.items() if codes}


def certificate(**more: Any) -> Certificate:
    values: dict[str, Any] = {
        "path": "/k/c.pem",
        "subject": "CN=n1",
        "not_before": "2020-01-01T00:00:00Z",
        "not_after": "2099-01-01T00:00:00Z",
        "expired": False,
        "names": (),
        "key_matches": True,
        "ca_matches": True,
        "key": "/k/k.pem",
        "ca": "/k/ca.pem",
    }
    return Certificate(**(values | more))


def test_a_healthy_cluster_passes_every_check() -> None:
    made = report(healthy_survey())
    assert bad(made) == {}
    assert (made.verdict, made.exit_code, made.ok) == (Verdict.HEALTHY, 0, True)


def unit() -> Supervisor:
    command = "/usr/bin/docker start etcd"
    return Supervisor(SupervisorKind.UNIT, "etcd.service", command, active=True, restarts=True, service="simple")


def soon(seen: Survey) -> str:
    return datetime.fromtimestamp((parse_iso_timestamp(seen.taken_at) or 0) + 5 * 86400, UTC).strftime(
        "%Y-%m-%dT%H:%M:%SZ"
    )


CHANGES: dict[str, tuple[Callable[[Survey], Survey], str, str]] = {
    "clock": (lambda s: with_node_facts(s, "n1", clock_offset=90.0), "clock", "clock"),
    "expires": (
        lambda s: with_node_facts(s, "n1", certificates=(certificate(not_after=soon(s)),)),
        "certificates",
        "certificate-expires",
    ),
    "other key": (
        lambda s: with_node_facts(s, "n1", certificates=(certificate(key_matches=False),)),
        "certificates",
        "certificate-key",
    ),
    "other CA": (
        lambda s: with_node_facts(s, "n1", certificates=(certificate(ca_matches=False),)),
        "certificates",
        "certificate-ca",
    ),
    "empty file": (
        lambda s: with_node_facts(s, "n1", certificates=(certificate(faults=(FileFault("/k/k.pem", "is empty"),)),)),
        "certificates",
        "certificate-file",
    ),
    "port": (
        lambda s: with_node_facts(s, "n1", ports=(PeerPort("n2", "10.0.0.2", 2380, "silent"),)),
        "ports",
        "peer-port",
    ),
    "policy": (lambda s: with_container(s, "n1", restart_policy="no"), "autostart", "no-restart-policy"),
    "unit": (lambda s: with_node_facts(s, "n1", starters=(unit(),)), "managers", "managed-by-unit"),
    "unseen units": (
        lambda s: with_node_facts(s, "n1", starters_problem=Problem("format", "no systemctl")),
        "managers",
        "managers-unknown",
    ),
    "swarm": (
        lambda s: with_container(s, "n1", labels={"com.docker.swarm.service.name": "etcd"}),
        "managers",
        "managed-by-swarm",
    ),
    "unreadable setting": (
        lambda s: with_container(s, "n1", spec=None, spec_problem="HostConfig.Frobnicate"),
        "engine",
        "container-unread",
    ),
}


@pytest.mark.parametrize("change", CHANGES)
def test_each_defect_of_an_available_cluster_fails_its_own_check(change: str) -> None:
    change_it, name, code = CHANGES[change]
    made = report(change_it(healthy_survey()))
    assert bad(made) == {name: [code]}
    assert made.exit_code == 10
    assert made.observed.conclusion.exit_code in (0, 10)


def test_too_little_space_for_a_copy_fails_the_space_check() -> None:
    seen = healthy_survey()
    data = seen.node("n1").data
    assert data is not None
    big = replace(data, size=10**9, free=5 * 10**8)
    assert bad(report(with_node_facts(seen, "n1", data=big))) == {"space": ["space"]}


def test_mixed_etcd_versions_fail_the_versions_check() -> None:
    seen = healthy_survey()
    status = seen.node("n2").status
    assert status is not None
    made = report(with_node_facts(seen, "n2", status=replace(status, version="3.5.16")))
    assert bad(made) == {"versions": ["versions-differ"]}
    assert "3.5.16 on n2" in made.findings[0].message


def test_a_login_without_write_permission_fails_the_login_check() -> None:
    seen = healthy_survey()
    data = seen.node("n1").data
    assert data is not None
    poor = replace(data, who="op (uid 1000)", unwritable="/var/lib")
    assert bad(report(with_node_facts(seen, "n1", data=poor))) == {"login": ["unwritable"]}


@pytest.mark.parametrize(
    ("n2", "n3", "codes"),
    [
        (None, "sha256:1", ["image-missing"]),
        ("sha256:2", "sha256:1", []),
        ("sha256:1", "sha256:1", []),
    ],
)
def test_a_missing_or_different_image_is_reported(n2: str | None, n3: str | None, codes: list[str]) -> None:
    seen = healthy_survey()
    image = seen.node("n1").containers[0].image
    images = {"n1": {image: "sha256:1"}, "n2": {image: n2}, "n3": {image: n3}}
    made = report(seen, images=images)
    assert bad(made).get("image", []) == codes
    assert ("image-differs" in {found.code for found in made.findings}) == (n2 == "sha256:2")


def test_an_image_missing_on_all_hosts_is_an_error_unless_it_was_not_probed() -> None:
    seen = healthy_survey()
    image = seen.node("n1").containers[0].image
    made = report(seen, images={name: {image: None} for name in NAMES})
    assert [found.severity for found in made.findings if found.code == "image-missing"] == [Severity.ERROR] * 3
    assert bad(report(seen, images={})) == {}


@pytest.mark.parametrize(
    ("snapshots", "codes"),
    [
        ((), ["no-snapshot"]),
        (({"taken": 0.0},), ["snapshot-old"]),
        (({"whole": False},), ["snapshot-unproven"]),
        (({"whole": False}, {}), []),
        (({"late": "the last good one is 90 min old"},), ["snapshot-late"]),
    ],
)
def test_the_snapshots_check_reports_each_snapshot_problem(
    snapshots: tuple[dict[str, Any], ...], codes: list[str]
) -> None:
    seen = healthy_survey()
    made = report(seen, snapshots=tuple(young(seen, **each) for each in snapshots))
    assert bad(made).get("snapshots", []) == codes


def test_unreadable_snapshots_are_not_reported_as_missing() -> None:
    assert bad(report(healthy_survey(), snapshots=(), snapshots_problem="n1: no")) == {
        "snapshots": ["snapshots-unread"]
    }


@pytest.mark.parametrize(("age", "stopped"), [(5, ["n3"]), (26, [])], ids=["RKE's job runs", "it is off"])
def test_another_jobs_snapshot_does_not_hide_that_rkes_have_stopped_on_a_member(age, stopped):
    seen = healthy_survey()
    now, name = parse_iso_timestamp(seen.taken_at), "2026-01-01T00:00:00Z_etcd"
    rkes = (SnapshotSeen("n2", name, now - age * 3600, True), SnapshotSeen("n3", name, now - 40 * 3600, True))
    findings = report(seen, snapshots=(young(seen), *rkes)).findings
    assert [found.node for found in findings if found.code == "snapshot-old"] == stopped


def test_each_finding_of_diagnose_appears_under_exactly_one_check() -> None:
    """Nodes away, alarms, a forced container: each finding stands below one check, and the code is diagnose's."""
    seen = with_node_facts(
        healthy_survey(), "n3", reachable=False, problem=Problem("unreachable", "n3: refused"), status=None, log=None
    )
    seen = with_node_facts(with_container(seen, "n2", forced=True), "n1", alarms=("NOSPACE",))
    made = report(seen)
    told = [found for each in made.checked for found in each.findings]
    for found in made.observed.findings:
        same = [
            each for each in told if (each.code, each.node, each.message) == (found.code, found.node, found.message)
        ]
        assert len(same) == 1, found
    assert made.exit_code == made.observed.conclusion.exit_code != 0


def test_each_code_belongs_to_one_check() -> None:
    codes = [code for check in ALL for code in check.codes]
    assert len(codes) == len(set(codes))


# --- --without ---


def test_one_of_three_may_be_taken_down_and_none_may_fail_meanwhile() -> None:
    found = asked(healthy_survey(), "n1")
    assert (found.allowed, found.voters, found.quorum, found.left, found.spare) == (True, 3, 2, 2, 0)
    assert "none of them may fail meanwhile" in found.answer_text


def test_no_member_may_be_taken_down_if_one_of_three_is_down() -> None:
    down = with_node_facts(
        healthy_survey(), "n3", status=None, reachable=False, problem=Problem("unreachable", "n3: refused")
    )
    assert not asked(down, "n1").allowed
    assert "1 healthy voter of 3 is left" in asked(down, "n1").answer_text
    assert asked(down, "n3").allowed, "it is down already: nothing is lost by it"


def test_no_member_may_be_taken_down_without_quorum() -> None:
    seen = healthy_survey()
    for name in NAMES:
        seen = with_node_facts(seen, name, status=None)
    found = asked(seen, "n1")
    assert (found.allowed, found.reasons) == (False, ("the cluster has no quorum now",))


def test_the_without_option_rejects_an_unknown_host() -> None:
    with pytest.raises(InputError, match="--without n9"):
        asked(healthy_survey(), "n9")


def test_check_exits_10_if_the_host_may_not_be_taken_down() -> None:
    down = with_node_facts(
        healthy_survey(), "n3", status=None, reachable=False, problem=Problem("unreachable", "n3: refused")
    )
    assert run_all_checks(observed(down), asked(down, "n1")).exit_code == 10
    assert run_all_checks(observed(healthy_survey()), asked(healthy_survey(), "n1")).exit_code == 0


# --- metrics ---


def test_the_metrics_are_valid_and_match_the_report() -> None:
    metrics = Metrics()
    fine, ill = healthy_survey(), with_node_facts(healthy_survey(), "n1", clock_offset=90.0)
    ill = replace(ill, fleet=replace(ill.fleet, cluster='od"d\\na\nme'))
    metrics.add_report(report(fine))
    metrics.add_report(report(ill))
    metrics.add_failure("broken", 3)
    found = read(metrics.render())
    by_cluster = {
        dict(labels)["cluster"]: v for (name, labels), v in found.items() if name == "fleetrecover_check_exit_code"
    }
    assert by_cluster == {fine.fleet.cluster: 0, 'od"d\\na\nme': 10, "broken": 3}
    [(labels, count)] = [
        (dict(lab), v)
        for (n, lab), v in found.items()
        if n == "fleetrecover_check_findings" and ("severity", "info") not in lab
    ]
    assert (labels["host"], labels["check"], labels["severity"], count) == ("n1", "clock", "warning", 1)
    verdicts = {dict(lab)["verdict"]: v for (n, lab), v in found.items() if n == "fleetrecover_check_verdict"}
    assert verdicts == {"healthy": 1, "degraded": 0, "quorum-lost": 0, "undetermined": 0}


def of_version(seen: Survey, version: str) -> Survey:
    """The same where every member runs that etcd."""
    for name in NAMES:
        status = seen.node(name).status
        assert status is not None
        seen = with_node_facts(seen, name, status=replace(status, version=version))
    return seen


def test_obstacles_to_the_next_etcd_version_are_reported() -> None:
    """Keys of clients in the v2 store of one member, and a flag that goes with 3.7, which is a note."""
    seen = of_version(healthy_survey(), "3.5.30")
    log = seen.node("n2").log
    assert log is not None
    with_keys = with_node_facts(seen, "n2", log=replace(log, v2=V2Left(kept=True)))
    assert bad(report(with_keys)) == {"upgrade": ["v2-keys"], "snapshots": ["snapshot-lacks-v2"]}
    own = container_with_flags("3.6.14", "--experimental-initial-corrupt-check")
    made = report(
        with_node_facts(of_version(healthy_survey(), "3.6.14"), "n3", containers=(replace(own, state="running"),))
    )
    [upgrade] = [each for each in made.checked if each.check.name == "upgrade"]
    [found] = upgrade.findings
    assert (found.code, found.severity) == ("flags-go", Severity.INFO)
    assert "etcd 3.7 rejects --experimental-initial-corrupt-check, which n3 uses" in found.message


@pytest.mark.parametrize(
    ("v2", "warns"), [(V2Left(kept=True), True), (V2Left(5, 5, written=5), True), (V2Left(5, 5), False)]
)
def test_the_snapshots_check_warns_of_v2_keys_but_not_of_v2_reads(v2: V2Left, warns: bool) -> None:
    seen = healthy_survey()
    seen = with_node_facts(seen, "n2", log=replace(seen.node("n2").log, v2=v2))
    assert bad(report(seen)).get("snapshots", []) == ["snapshot-lacks-v2"] * warns


@pytest.mark.parametrize(
    ("trial", "code", "exit_code"),
    [
        (SnapshotTrial(snapshot="s", node="n2", revision=7, keys=0, seconds=1.5), "trial-passed", 0),
        (SnapshotTrial(snapshot="s", node="n2", error="etcd has exited"), "trial-failed", 10),
        (SnapshotTrial(error="no room"), "trial-not-run", 10),
    ],
)
def test_each_outcome_reaches_the_exit_code_the_json_and_the_metrics(
    trial: SnapshotTrial, code: str, exit_code: int
) -> None:
    report = run_all_checks(observed(healthy_survey()), trial=trial)
    document = check_document(report)
    schemas.check("check", document)
    assert (document["exit_code"], document["trial"]["keys"]) == (exit_code, trial.keys)
    assert [finding["code"] for finding in document["checks"][-1]["findings"]] == [code]
    metrics = Metrics()
    metrics.add_report(report)
    lines = metrics.render().splitlines()
    label = f'{{cluster="{document["cluster"]}"}}'
    assert f"fleetrecover_trial_ok{label} {float(trial.ok)}" in lines
    assert (f"fleetrecover_trial_keys{label} 0" in lines) is trial.ok
