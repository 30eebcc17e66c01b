"""The conditions that refuse a reseed, each with its code, and the steps that each host gets otherwise."""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.versions import etcd_version_of
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.docker.rewrite import has_force_new_cluster
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.endings.conclusion import explain_excluded_hosts
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.etcd.bbolt import Alarm
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import Entries, HardState
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import (
    RESEED,
    ROLE_LABEL,
    RUN_LABEL,
    Certificate,
    FileFault,
    NodeFacts,
    RunDir,
    RunManifest,
    Survey,
)
from fleetrecover.planning.guards import check_plan_invariants
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import build_fingerprint_basis, describe_basis_changes
from fleetrecover.planning.recovery.methods.reseed_invariants import check_reseed_invariants
from fleetrecover.planning.recovery.methods.reseed_preflight import (
    HIGHEST_TERM,
    WAL_SEGMENT,
    Refusal,
    ReseedSpec,
    build_reseed_spec,
    choose_new_term,
    max_seed_bytes,
    wal_bytes_used,
)
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.documents import plan_document
from fleetrecover.runtime.containers import Containers
from fleetrecover.steps import (
    AwaitQuorum,
    BootSeed,
    BumpSeed,
    InstallSeed,
    Join,
    ProveSeed,
    SeedData,
    Stage,
    StartNew,
    StartOriginal,
    Step,
    build_stage,
)
from fleetrecover.steps.labels import step_display_name, step_time_limit
from tests.fakes.nodes import FakeFleet, address, make_container, make_log, voters_only
from tests.fakes.surveys import status
from tests.planning.builders import (
    ETCD_SUPERVISOR,
    RESEED_OPTIONS,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_data_dir,
    with_database,
    with_log,
    with_node,
)


def other_history(survey: Survey) -> Survey:
    found = survey.node("n2").log
    assert found is not None
    digests = found.entries.digests[:]
    digests[-1] ^= 1
    return with_log(survey, "n2", entries=Entries(found.entries.first, found.entries.terms, digests))


def of_version(survey: Survey, version: str) -> Survey:
    for node in survey.nodes:
        survey = with_container(survey, node.name, image=f"etcd:v{version}")
    return survey


def disagreeing(survey: Survey) -> Survey:
    """By the database a voter is still a learner, as 3.5 before 3.5.20 leaves it."""
    found = survey.node("n1").log
    assert found is not None
    members = tuple(replace(m, learner=m.id == 2) for m in found.configuration.members)
    return with_database(survey, members=members, consistent_index=found.commit)


def of_podman(survey: Survey) -> Survey:
    return replace(
        with_node(survey, "n3", cli_version="4.9"),
        fleet=replace(survey.fleet, etcd=replace(survey.fleet.etcd, cli="podman")),
    )


def removed_itself(survey: Survey) -> Survey:
    found = survey.node("n1").log
    assert found is not None
    return with_log(survey, "n1", configuration_at_end=voters_only(found, 2, 3))


REFUSED: dict[str, tuple[str | None, Callable[[Survey], Survey]]] = {
    "no-log": ("n1", lambda s: with_node(s, "n1", log=None)),
    "no-database": ("n1", lambda s: with_node(s, "n1", db=None)),
    "database-ahead": ("n1", lambda s: with_database(s, consistent_index=10_000)),
    "downgrade": ("n1", lambda s: with_database(s, downgrade="3.4.0")),
    "newer-database": ("n1", lambda s: with_node(s, "n1", received=(10_000,))),
    "grafted": ("n1", lambda s: with_log(s, "n1", grafted=7)),
    "term-too-high": (None, lambda s: with_log(s, "n2", hard_state=HardState(HIGHEST_TERM, 0, 5))),
    "same-member": ("n2", lambda s: with_log(s, "n2", node_id=1)),
    "other-cluster": ("n2", lambda s: with_log(s, "n2", cluster_id=7)),
    "fork": ("n2", other_history),
    "other-member": ("n2", lambda s: with_log(s, "n2", node_id=77)),
    "versions-differ": (None, lambda s: with_container(s, "n3", image="etcd:v3.6.14", image_id="sha256:other")),
    "version-untried": (None, lambda s: of_version(s, "3.8.0")),
    "stores-differ": ("n1", lambda s: of_version(disagreeing(s), "3.6.14")),
    "no-snap": ("n1", lambda s: of_version(with_log(s, "n1", by_record=True), "3.7.1")),
    "no-definition": ("n1", lambda s: with_node(s, "n1", containers=())),
    "force-flag": ("n3", lambda s: with_container(s, "n3", forced=True)),
    "opaque": ("n3", lambda s: with_container(s, "n3", spec=None, spec_problem="--gpus")),
    "wrong-address": ("n3", lambda s: with_container(s, "n3", config=make_container(8, 3).config)),
    "cannot-fence": ("n3", of_podman),
    "unit": ("n3", lambda s: with_node(s, "n3", starters=(ETCD_SUPERVISOR,))),
    "wal-apart": ("n2", lambda s: with_data_dir(s, "n2", wal="/fast/etcd")),
    "scattered": ("n2", lambda s: with_data_dir(s, "n2", inner=("member/wal is a mount point",))),
    "no-space": ("n3", lambda s: with_data_dir(s, "n3", free=1000)),
    "no-place": ("n3", lambda s: with_node(s, "n3", data=None)),
    "not-a-voter": ("n1", removed_itself),
}
"""By code: the host that it is said of, and what is wrong."""


@pytest.mark.parametrize("code", REFUSED)
def test_each_unsafe_condition_refuses_a_reseed_with_its_code(code: str) -> None:
    host, spoil = REFUSED[code]
    found = build_reseed_spec(spoil(stopped_survey()), RESEED_OPTIONS, "n1")
    assert not isinstance(found, ReseedSpec), code
    assert (host, code) in [(each.host, each.code) for each in found], found
    assert all(each.reason for each in found)


def test_a_wiped_disk_bootstrapped_under_an_old_member_id_does_not_refuse_a_reseed() -> None:
    """etcd derives that ID from a container definition that predates the last reset."""
    anew = with_node(with_log(stopped_survey(), "n2", node_id=77, writes=0), "n2", db=None)
    assert isinstance(build_reseed_spec(anew, RESEED_OPTIONS, "n1"), ReseedSpec)


def test_a_membership_mismatch_between_database_and_wal_is_refused_from_3_6_on() -> None:
    for version, good in [("3.5.16", True), ("3.6.14", False), ("3.7.1", False)]:
        found = build_reseed_spec(of_version(disagreeing(stopped_survey()), version), RESEED_OPTIONS, "n1")
        assert isinstance(found, ReseedSpec) is good, version
    assert isinstance(build_reseed_spec(of_version(stopped_survey(), "3.7.1"), RESEED_OPTIONS, "n1"), ReseedSpec)


@pytest.mark.parametrize(
    ("images", "good"),
    [
        (("3.5.30", "3.6.14", "3.5.30"), True),
        (("3.6.14", "3.7.1", "3.7.1"), True),
        (("3.5.16", "3.5.30", "3.5.16"), True),
        (("3.5.30", "3.7.1", "3.5.30"), False),
        (("3.5.30", "latest", "3.5.30"), False),
    ],
)
def test_a_rolling_upgrade_that_is_half_done_is_reseeded(images: tuple[str, ...], good: bool) -> None:
    """Only two adjacent minor versions may be mixed."""
    survey = stopped_survey()
    for name, image in zip(("n1", "n2", "n3"), images, strict=True):
        survey = with_container(survey, name, image=f"etcd:v{image}", image_id=f"sha256:{image}")
    found = build_reseed_spec(survey, RESEED_OPTIONS, "n1")
    assert isinstance(found, ReseedSpec) is good, found


def test_a_single_3_6_member_makes_a_membership_mismatch_a_refusal() -> None:
    survey = with_container(
        of_version(disagreeing(stopped_survey()), "3.5.30"), "n3", image="etcd:v3.6.14", image_id="sha256:new"
    )
    found = build_reseed_spec(survey, RESEED_OPTIONS, "n1")
    assert not isinstance(found, ReseedSpec)
    assert [(each.code, each.reason) for each in found] == [
        ("stores-differ", "n1's database and WAL disagree about etcd-n2, and etcd uses the database at startup")
    ]


def test_data_staged_by_an_earlier_attempt_counts_as_free_space() -> None:
    """A rerun discards or reuses that data."""
    survey = stopped_survey(3, 1)
    enough = max_seed_bytes(survey.node("n1")) + WAL_SEGMENT
    tight = with_data_dir(survey, "n3", free=enough)
    assert isinstance(build_reseed_spec(tight, RESEED_OPTIONS, "n1"), ReseedSpec)
    after = with_data_dir(survey, "n3", free=enough - max_seed_bytes(survey.node("n1")))
    assert not isinstance(build_reseed_spec(after, RESEED_OPTIONS, "n1"), ReseedSpec)
    manifest = RunManifest("r1", "fake", "n1", "2026-01-01T00:00:00Z", "reset", method=RESEED)
    half = with_node(after, "n3", run_dirs=(RunDir("r1", "/k/r1", manifest, original=True, work=True, bytes=10**9),))
    assert isinstance(build_reseed_spec(half, RESEED_OPTIONS, "n1"), ReseedSpec)


def test_the_survivor_needs_room_for_two_copies() -> None:
    """One of them is booted for a moment."""
    survey = stopped_survey()
    enough = 2 * max_seed_bytes(survey.node("n1")) + WAL_SEGMENT
    for free, good in ((enough, True), (enough - 1, False)):
        assert (
            isinstance(build_reseed_spec(with_data_dir(survey, "n1", free=free), RESEED_OPTIONS, "n1"), ReseedSpec)
            is good
        )


def test_an_auto_remove_container_refuses_a_reseed_only_if_it_would_be_stopped() -> None:
    spec = replace(require_container_spec(stopped_survey().node("n3").containers[0].spec), auto_remove=True)
    for policy, good in (("always", False), ("no", True)):
        seen = with_container(stopped_survey(), "n3", spec=spec, state="exited", restart_policy=policy)
        assert isinstance(build_reseed_spec(seen, RESEED_OPTIONS, "n1"), ReseedSpec) is good


def test_only_copies_staged_by_a_reseed_count_as_free_space() -> None:
    survey = stopped_survey(3, 1)
    wanted, manifest = (
        max_seed_bytes(survey.node("n1")),
        RunManifest("r1", "fake", "n1", "2026-01-01T00:00:00Z", "reset", method=RESEED),
    )
    for method, parts, copies in (
        (RESEED, {"partial": True}, 1),
        (RESEED, {"work": True, "booted": True}, 2),
        (RESEED, {"original": True}, 0),
        ("reset", {"work": True, "booted": True}, 0),
    ):
        keep = RunDir("r1", "/k/r1", replace(manifest, method=method), bytes=10**9, **parts)  # type: ignore[arg-type]
        enough = wanted + WAL_SEGMENT - copies * wanted
        for free, good in ((enough, True), (enough - 1, False)):
            there = with_node(with_data_dir(survey, "n3", free=free), "n3", run_dirs=(keep,))
            assert isinstance(build_reseed_spec(there, RESEED_OPTIONS, "n1"), ReseedSpec) is good


def test_the_seed_size_and_the_used_wal_bytes_follow_the_database_and_the_segments() -> None:
    chief = stopped_survey().node("n1")
    assert chief.log is not None and chief.db is not None
    assert max_seed_bytes(chief) == chief.db.size + (16 << 20) + WAL_SEGMENT
    assert max_seed_bytes(replace(chief, db=None)) == (16 << 20) + WAL_SEGMENT
    assert max_seed_bytes(replace(chief, log=None)) == chief.db.size + (16 << 20)
    end = replace(chief.log.tail, offset=1000)
    for segments, size in ((("0-0.wal",), 1000), (("0-0.wal", "1-9.wal", "2-99.wal"), 2 * WAL_SEGMENT + 1000)):
        assert wal_bytes_used(replace(chief.log, segments=segments, tail=end)) == size


def test_a_copy_needs_room_for_each_segment() -> None:
    """etcd preallocates each segment at its full size."""
    one, two = (
        with_log(stopped_survey(), "n1", segments=("0-0.wal", "1-9.wal")[:count]).node("n1") for count in (1, 2)
    )
    assert max_seed_bytes(two) - max_seed_bytes(one) == WAL_SEGMENT


def test_a_host_without_a_data_directory_gets_one_like_the_survivors() -> None:
    """A directory that exists keeps its mode, and its owner unless that is root."""
    seen = with_data_dir(stopped_survey(3, 2), "n1", owner="52034:52034", mode="700", label="etcd_t")
    seen = with_data_dir(seen, "n3", exists=False, has_member=False)
    plan = make_plan(seen, diagnose(seen, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="now")
    made = {step.node: (step.owner, step.mode, step.label) for step in plan.steps if isinstance(step, SeedData)}
    assert made == {
        "n1": ("52034:52034", "", ""),
        "n2": ("52034:52034", "", ""),
        "n3": ("52034:52034", "700", "etcd_t"),
    }
    seen = with_data_dir(seen, "n2", owner="1:1", mode="755")
    plan = make_plan(seen, diagnose(seen, RESEED_OPTIONS), RecoverOptions(method="reset"), run="r1", started="now")
    joining = {step.node: (step.owner, step.mode) for step in plan.steps if isinstance(step, Join)}
    assert joining == {"n2": ("1:1", "755"), "n3": ("52034:52034", "700")}


def test_eight_segments_and_a_received_database_that_is_not_newer_are_accepted() -> None:
    seen = with_log(stopped_survey(), "n1", segments=tuple(f"{n:016x}-0000000000000000.wal" for n in range(8)))
    db = seen.node("n1").db
    assert db is not None
    assert isinstance(
        build_reseed_spec(with_node(seen, "n1", received=(db.consistent_index,)), RESEED_OPTIONS, "n1"), ReseedSpec
    )


def test_a_reseed_is_refused_once_the_new_term_would_exceed_the_limit() -> None:
    for more, good in ((0, True), (1, False)):
        known = with_log(stopped_survey(), "n2", hard_state=HardState(HIGHEST_TERM - MARGIN + more, 0, 5))
        assert isinstance(build_reseed_spec(known, RESEED_OPTIONS, "n1"), ReseedSpec) is good


def test_a_member_that_reports_no_version_has_that_of_its_image() -> None:
    seen = of_version(stopped_survey(), "3.5.16")
    for said, version in (("3.5.30", "3.5.30"), ("", "3.5.16")):
        asked = with_node(seen, "n1", status=replace(status(1), version=said))
        assert etcd_version_of(asked, asked.node("n1")) == version


def test_an_untagged_image_takes_its_version_from_the_status_then_the_database_then_the_wal() -> None:
    for said, stored, logged, version in (
        ("3.10.1", "3.9.0", "3.8.0", "3.10.1"),
        ("", "3.9.0", "3.8.0", "3.9.0"),
        ("", "", "3.8.0", "3.8.0"),
        ("", "", "", "not known"),
    ):
        seen = with_database(stopped_survey(3, 2), cluster_version=stored)
        seen = with_node(seen, "n1", status=replace(status(1), version=said) if said else None)
        own = seen.node("n1").log
        assert own is not None
        seen = with_log(seen, "n1", configuration_at_end=replace(own.configuration_at_end, cluster_version=logged))
        for node in seen.nodes:
            seen = with_container(seen, node.name, image="etcd", image_id="sha256:same")
        refused = build_reseed_spec(seen, RESEED_OPTIONS, "n1")
        assert not isinstance(refused, ReseedSpec)
        assert [
            each.reason.rpartition("this version is ")[2] for each in refused if each.code == "version-untried"
        ] == [version]


def test_data_on_a_host_with_an_unresponsive_runtime_does_not_refuse_a_reseed() -> None:
    """That host gets no data. A newly bootstrapped member does not count as another cluster either."""
    away = {"cli_version": None}
    for spoil in (lambda s, n: with_log(s, n, cluster_id=7), lambda s, n: with_log(s, n, node_id=2)):
        seen = spoil(stopped_survey(4, 1), "n3")  # type: ignore[no-untyped-call]
        assert not isinstance(build_reseed_spec(seen, RESEED_OPTIONS, "n1"), ReseedSpec)
        refused = build_reseed_spec(with_node(seen, "n3", **away), RESEED_OPTIONS, "n1")
        assert isinstance(refused, ReseedSpec), refused
    both = with_log(with_log(stopped_survey(4, 0), "n3", node_id=2), "n4", node_id=2)
    refused = build_reseed_spec(with_node(both, "n4", **away), RESEED_OPTIONS, "n1")
    assert not isinstance(refused, ReseedSpec)
    assert [each.host for each in refused if each.code == "same-member"] == ["n2", "n3"]
    anew = with_node(with_log(stopped_survey(), "n2", cluster_id=7, node_id=77, writes=0), "n2", db=None)
    assert isinstance(build_reseed_spec(anew, RESEED_OPTIONS, "n1"), ReseedSpec)


def test_a_container_whose_etcd_command_is_unreadable_is_refused() -> None:
    own = stopped_survey().node("n3").containers[0].config
    assert own is not None
    for config in (None, replace(own, opaque="run.sh")):
        refused = build_reseed_spec(
            with_container(stopped_survey(), "n3", config=config, spec_problem="run.sh"), RESEED_OPTIONS, "n1"
        )
        assert not isinstance(refused, ReseedSpec)
        assert ("n3", "opaque") in [(each.host, each.code) for each in refused]


def test_a_member_without_a_name_is_reported_by_its_id() -> None:
    seen = of_version(disagreeing(stopped_survey()), "3.6.14")
    stored, own = seen.node("n1").db, seen.node("n1").log
    assert stored is not None and own is not None
    nameless = tuple(replace(member, name="") for member in own.configuration_at_end.members)
    seen = with_database(seen, members=tuple(replace(member, name="") for member in stored.members))
    seen = with_log(seen, "n1", configuration_at_end=replace(own.configuration_at_end, members=nameless))
    refused = build_reseed_spec(seen, RESEED_OPTIONS, "n1")
    assert not isinstance(refused, ReseedSpec)
    assert "disagree about 2," in refused[0].reason


def test_a_reseed_never_falls_back_to_a_reset_while_it_awaits_quorum() -> None:
    """An isolated container on another host is not taken for the survivor's copy."""
    survey = stopped_survey(3, 2)
    for name in ("n1", "n2"):
        own = survey.node(name).containers[0]
        left = replace(own, id="q", name="q", labels={RUN_LABEL: "r1", ROLE_LABEL: "quarantine"}, restart_policy="no")
        survey = with_node(survey, name, containers=(own, left))
    plan = make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="")
    assert [step.else_reset for step in plan.steps if isinstance(step, AwaitQuorum)] == [False]
    seeds = {step.node: step.isolated_containers for step in plan.steps if isinstance(step, SeedData)}
    assert seeds == {"n1": (), "n2": ("q",), "n3": ()}


def test_two_hosts_with_swapped_disks_are_refused() -> None:
    made = FakeFleet.broken(3, 0)
    made.databases = True
    made.swap_data("n2", "n3")
    found = build_reseed_spec(made.survey(), RESEED_OPTIONS, "n1")
    assert not isinstance(found, ReseedSpec)
    assert {("n2", "wrong-host"), ("n3", "wrong-host")} <= {(each.host, each.code) for each in found}


def test_a_missing_certificate_file_is_refused() -> None:
    bad = Certificate("/c.pem", "", "", "", False, (), None, None, faults=(FileFault("/c.pem", "is not there"),))
    found = build_reseed_spec(with_node(stopped_survey(), "n2", certificates=(bad,)), RESEED_OPTIONS, "n1")
    assert found == (Refusal("n2", "files", "n2: /c.pem is not there"),)


def test_an_ordinary_cluster_is_reseeded_on_its_reachable_members() -> None:
    for nodes, wiped, dead in [(1, 0, 0), (2, 1, 0), (3, 2, 0), (3, 1, 1), (5, 2, 1), (5, 4, 0)]:
        survey = stopped_survey(nodes, wiped, dead)
        gone = frozenset(node.name for node in survey.nodes if not node.is_accessible)
        found = build_reseed_spec(survey, RecoverOptions(gone, method=RESEED), "n1")
        assert isinstance(found, ReseedSpec), found
        assert {heir.host: heir.member.id for heir in found.heirs} == {f"n{n}": n for n in range(1, nodes - dead + 1)}
        assert {member.id for member in found.removed} == set(range(nodes - dead + 1, nodes + 1))
        assert found.voters == set(range(1, nodes - dead + 1))
        assert found.last_index == found.log.last.index + dead
        for heir in found.heirs:
            seed = found.seed_for(heir)
            assert (seed.node_id, seed.term, seed.new_last_index) == (heir.member.id, found.term, found.last_index)
        assert found.single_member_seed.term == found.term + 1
        assert set(found.single_member_seed.removed) == set(range(2, nodes + 1))


def test_a_member_removed_by_an_uncommitted_entry_is_not_reseeded() -> None:
    """Voters are those after every change that the log holds."""
    survey = stopped_survey(3, 1)
    found = survey.node("n1").log
    assert found is not None
    left = with_log(survey, "n1", configuration_at_end=voters_only(found, 1, 2))
    seeding = build_reseed_spec(left, RESEED_OPTIONS, "n1")
    assert isinstance(seeding, ReseedSpec)
    assert (seeding.hosts, seeding.removed) == (("n1", "n2"), ())


def test_an_unreachable_or_dead_member_is_removed() -> None:
    away = with_node(stopped_survey(3, 0), "n3", cli_version=None)
    for seen, wish in (
        (away, RESEED_OPTIONS),
        (stopped_survey(3, 0), RecoverOptions(frozenset({"n3"}), method=RESEED)),
    ):
        found = build_reseed_spec(seen, wish, "n1")
        assert isinstance(found, ReseedSpec)
        assert (found.hosts, [member.id for member in found.removed]) == (("n1", "n2"), [3])
        assert isinstance(build_reseed_spec(with_log(seen, "n3", node_id=2), wish, "n1"), ReseedSpec) is (seen is away)


def test_the_new_term_is_far_above_every_known_one() -> None:
    survey = stopped_survey(3, 0)
    assert choose_new_term(survey) == 2 + MARGIN
    alone = with_log(survey, "n3", hard_state=HardState(50_000, 0, 5))
    assert choose_new_term(alone) == 50_000 + MARGIN
    assert choose_new_term(with_node(survey, "n2", status=status(2, term=60_000))) == 60_000 + MARGIN
    assert choose_new_term(with_database(survey, term=70_000)) == 70_000 + MARGIN
    assert (
        choose_new_term(replace(survey, nodes=tuple(NodeFacts(n.host, reachable=False) for n in survey.nodes)))
        == MARGIN
    )


# --- the plan ---


def test_the_plan_warns_of_a_version_that_loses_writes_and_of_an_alarm_in_the_data() -> None:
    """A reseed copies both problems to every member."""
    survey = with_database(stopped_survey(3, 2), alarms=(Alarm(1, "NOSPACE"),))
    for node in survey.nodes:
        survey = with_container(survey, node.name, image="etcd:v3.5.1")
    notes = make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="").notes
    assert "can lose database writes" in notes[0]
    assert "NOSPACE" in notes[1]


def test_a_host_without_a_container_gets_one_built_from_the_survivors() -> None:
    survey = with_node(stopped_survey(3, 2), "n3", containers=())
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="")
    assert plan.method is not None and (plan.method.name, plan.joins) == ("reseed", ())
    [new] = [step for step in plan.steps if isinstance(step, StartNew)]
    config = EtcdConfig.from_spec(new.spec)
    assert (new.node, new.name, new.restart_policy) == ("n3", "etcd", "always")
    assert (config.name, config.advertise_peer_urls) == ("etcd-n3", (f"https://{address(3)}:2380",))
    assert (config.given["initial-cluster-state"], len(config.initial_cluster)) == ("existing", 3)
    assert [part.name for part in plan.stages][:3] == ["fence", "prepare", "keep"], "checked before any data moves"


def test_an_impossible_reseed_is_refused_with_its_reason_and_auto_falls_back_to_a_reset() -> None:
    survey = with_node(stopped_survey(3, 2), "n3", containers=())
    survey = with_node(survey, "n3", data=replace(survey.node("n3").data, path="/srv/etcd", real="/srv/etcd"))
    with pytest.raises(
        Refused, match=r"n3 has no etcd container of its own, and .* data directory /srv/etcd"
    ) as caught:
        make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="")
    assert "--method reset" in (caught.value.hint or "")
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="")
    assert plan.method is not None and plan.method.name == "reset"
    assert "n3 has no etcd container of its own" in plan.method.why
    with pytest.raises(Refused, match="--work-dir only applies to a reset"):
        away = replace(RESEED_OPTIONS, work_dir="/away")
        make_plan(stopped_survey(3, 2), diagnose(stopped_survey(3, 2), away), away, run="r1", started="")


def test_every_reseed_step_has_a_description_and_a_timeout_unless_it_copies_or_boots_data() -> None:
    survey = stopped_survey(5, 2, 1)
    wish = RecoverOptions(frozenset({"n5"}), method=RESEED)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r1", started="")
    kinds = {type(step) for step in plan.steps}
    assert {BootSeed, SeedData, ProveSeed, InstallSeed, StartOriginal} <= kinds
    for step in plan.steps:
        told = step.explain(Containers())
        assert told.title and step_display_name(step)
        assert isinstance(step, SeedData | BootSeed | BumpSeed) or step_time_limit(step, survey.fleet), (
            step_display_name(step)
        )
        if isinstance(step, SeedData | BootSeed):
            assert "5" in " ".join(told.commands)
        if isinstance(step, BootSeed):
            spec = require_container_spec(step.spec)
            assert not has_force_new_cluster(spec)
            assert (spec.network, spec.restart) == ("none", "")
    document = plan_document(survey, diagnose(survey, wish), plan)
    assert (document["method"], document["method_why"]) == (RESEED, "requested with --method")
    assert [(each["host"], each["code"]) for each in document["excluded"]] == [
        ("n2", "shorter-log"),
        ("n3", "log-missing"),
        ("n4", "log-missing"),
        ("n5", "declared-dead"),
    ]


@pytest.mark.parametrize("dead", [1, 2])
def test_a_sole_remaining_member_starts_on_the_booted_data_itself(dead: int) -> None:
    """Its snapshot then lists it as the only voter, so it campaigns at once. With peers, a copy is booted."""
    survey, wish = (
        stopped_survey(3, 2 - dead, dead),
        RecoverOptions(frozenset({"n2", "n3"} if dead == 2 else {"n3"}), method=RESEED),
    )
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r1", started="")
    [step] = [step for step in plan.find_stage("seed").steps if isinstance(step, BootSeed)]
    assert step.itself is (dead == 2)
    assert ("--snapshot-count=1" in " ".join(require_container_spec(step.spec).command or ())) is step.itself
    assert ("copy" in step.explain(Containers()).title) is not step.itself


def test_a_higher_term_from_failed_elections_does_not_change_the_confirmed_plan() -> None:
    before = stopped_survey(3, 1)
    wish = replace(RESEED_OPTIONS, survivor="n1")
    later = with_log(before, "n2", hard_state=HardState(9, 2, 20))
    plans = [make_plan(each, diagnose(each, wish), wish, run="r1", started="") for each in (before, later)]
    assert choose_new_term(before) != choose_new_term(later)
    assert {"SeedData on n1 as 1, without nobody", "BootSeed on n1 as 1, without 2, 3"} <= set(
        build_fingerprint_basis(before, plans[0]).values()
    )
    assert (
        describe_basis_changes(build_fingerprint_basis(before, plans[0]), build_fingerprint_basis(later, plans[1]))
        == ()
    )


@pytest.mark.parametrize(("network", "told"), [("demo_default", True), ("host", False), ("bridge", False)])
def test_a_user_defined_container_network_is_named_in_a_note(network: str, told: bool) -> None:
    """A container on a Compose network starts only while that network exists."""
    survey = with_container(stopped_survey(3, 2), "n1", network=network)
    plan = make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="")
    assert any(note.startswith("n1's ") and note.endswith(f"its network {network}") for note in plan.notes) is told


def test_reordered_or_missing_stages_break_an_invariant() -> None:
    survey = stopped_survey(3, 2)
    plan = make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="")
    check_plan_invariants(survey.fleet, plan)
    order = [part.name for part in plan.stages]
    assert order == ["fence", "keep", "bump", "seed", "adopt-first", "adopt", "start", "quorum"]
    for first, second in [
        ("bump", "seed"),
        ("seed", "adopt-first"),
        ("seed", "adopt"),
        ("adopt", "start"),
        ("keep", "start"),
    ]:
        parts = list(plan.stages)
        one, other = order.index(first), order.index(second)
        parts[one], parts[other] = parts[other], parts[one]
        with pytest.raises(FleetRecoverError, match="invariant broken"):
            check_reseed_invariants(survey.fleet, parts)
    for name in ("adopt", "start"):
        with pytest.raises(FleetRecoverError, match="different data than the rest"):
            check_reseed_invariants(survey.fleet, [part for part in plan.stages if part.name != name])
    keep, seed = plan.find_stage("keep"), plan.find_stage("seed")
    assert keep is not None and seed is not None
    with pytest.raises(FleetRecoverError, match="touched after another was started"):
        check_reseed_invariants(survey.fleet, [*plan.stages[:-1], keep, plan.stages[-1]])
    proven = next(lane for lane in seed.lanes if len(lane) > 1)
    early = build_stage("seed", "", [lane[::-1] if lane is proven else lane for lane in seed.lanes])
    assert early is not None
    with pytest.raises(FleetRecoverError, match="verified before it is staged"):
        check_reseed_invariants(survey.fleet, [early if part.name == "seed" else part for part in plan.stages])
    unproven = build_stage(
        "seed", "", [[step for step in lane if not isinstance(step, ProveSeed)] for lane in seed.lanes]
    )
    assert unproven is not None
    with pytest.raises(FleetRecoverError, match="would get data that was not verified"):
        check_reseed_invariants(survey.fleet, [unproven if part.name == "seed" else part for part in plan.stages])
    half = build_stage("seed", "", seed.lanes[:2])
    assert half is not None
    with pytest.raises(FleetRecoverError, match="invariant broken"):
        check_reseed_invariants(survey.fleet, [half if part.name == "seed" else part for part in plan.stages])


def replaced(plan: Plan, name: str, *lanes: Sequence[Step]) -> list[Stage]:
    """The stages, in one of which other lanes stand."""
    other = build_stage(name, "", lanes)
    assert other is not None
    return [other if part.name == name else part for part in plan.stages]


def test_misplaced_or_unsafe_steps_within_a_lane_break_an_invariant() -> None:
    survey = stopped_survey(3, 2)
    plan = make_plan(survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r1", started="")
    seed, first = plan.find_stage("seed"), plan.find_stage("adopt-first")
    assert seed is not None and first is not None
    [boot, made, ask], *others = seed.lanes
    assert isinstance(boot, BootSeed) and isinstance(ask, ProveSeed)

    def broken(stages: Sequence[Stage], match: str) -> None:
        with pytest.raises(FleetRecoverError, match=match):
            check_reseed_invariants(survey.fleet, stages)

    broken(replaced(plan, "seed", [boot, ask, made], *others), "verified before it is staged")
    broken(replaced(plan, "seed", [made, ask], *others), "verified before it is staged")
    late = replaced(plan, "adopt-first", [*first.steps, *others[0]])
    broken(late, "staged after another's was installed")
    stranger = replace(first.steps[0], node="n9")
    broken(replaced(plan, "adopt-first", [*first.steps, stranger]), "n9 would get data that was not verified")
    own = require_container_spec(boot.spec)
    for spec in (replace(own, network="host"), replace(own, command=(*(own.command or ()), "--force-new-cluster"))):
        broken(replaced(plan, "seed", [replace(boot, spec=spec), made, ask], *others), "force-new-cluster|network")


def test_writable_first_needs_a_quorum_and_the_same_data_for_later_members() -> None:
    survey, wish = stopped_survey(5, 3), replace(RESEED_OPTIONS, writable_first=True)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r1", started="")
    check_plan_invariants(survey.fleet, plan)
    follow = plan.find_stage("follow")
    assert follow is not None
    one, other = follow.lanes
    assert [type(step) for step in one] == [SeedData, InstallSeed, StartOriginal]
    for lanes in ([one[1:], other], [[*one[:1], *one[2:]], other], [one, other, one[2:]]):
        with pytest.raises(FleetRecoverError, match="n4 would start later with different data than the rest"):
            check_reseed_invariants(survey.fleet, replaced(plan, "follow", *lanes))
    started = plan.find_stage("start")
    assert started is not None
    twice = [replace(step, node=started.steps[0].node) for step in one]
    with pytest.raises(FleetRecoverError, match=f"{started.steps[0].node} would start later with different data"):
        check_reseed_invariants(survey.fleet, replaced(plan, "follow", twice, other))
    fewer = [
        made
        for part in plan.stages
        if (made := build_stage(part.name, "", [lane for lane in part.lanes if lane[0].node != "n3"])) is not None
    ]
    with pytest.raises(FleetRecoverError, match="fewer than a quorum would be started"):
        check_reseed_invariants(survey.fleet, fewer)


def test_writable_first_starts_a_quorum_of_voters_and_no_learner() -> None:
    """A learner's vote does not count, wherever it stands in the inventory."""
    survey, wish = stopped_survey(4, 3), replace(RESEED_OPTIONS, writable_first=True)
    found = survey.node("n1").log
    assert found is not None
    learning = replace(found.configuration_at_end, voters=frozenset({1, 3, 4}), learners=frozenset({2}))
    survey = with_log(survey, "n1", configuration=learning, configuration_at_end=learning)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r1", started="")
    started, follow = plan.find_stage("start"), plan.find_stage("follow")
    assert started is not None and follow is not None
    assert [step.node for step in started.steps] == ["n1", "n3"]
    assert {step.node for step in follow.steps} == {"n2", "n4"}


def test_an_equal_wal_and_a_shorter_wal_have_different_exclusion_codes() -> None:
    survey = stopped_survey(3, 0)
    same = with_node(survey, "n2", log=replace(make_log(2, 3, 19)))
    wish = replace(RESEED_OPTIONS, survivor="n1")
    plan = make_plan(same, diagnose(same, wish), wish, run="r1", started="")
    told = {each.host: each.code for each in explain_excluded_hosts(same, diagnose(same, wish), plan)}
    assert told == {"n2": "equal-log", "n3": "shorter-log"}
    goes_on = explain_excluded_hosts(same, diagnose(same, wish), replace(plan, resumed=True))
    assert {each.code for each in goes_on} == {"run-has-chosen"}


def test_one_image_is_one_version_whatever_its_tags_say() -> None:
    assert isinstance(
        build_reseed_spec(with_container(stopped_survey(3, 2), "n2", image="etcd:latest"), RESEED_OPTIONS, "n1"),
        ReseedSpec,
    )


def test_the_methods_are_compared_by_duration_only_while_both_are_possible() -> None:
    def compared(survey: Survey) -> bool:
        return any("sooner than a reseed" in note for note in plan_for_survey(survey).notes)

    large = with_database(stopped_survey(3, 2), size=2 * 10**9)
    for node in large.nodes:
        large = with_data_dir(large, node.name, free=10**11)
    moved = RunDir("r1", "/k/r1", RunManifest("r1", "fake", "n1", "2026-01-01T00:00:00Z", "reset"), original=True)
    assert compared(large)
    assert not compared(with_node(large, "n1", run_dirs=(moved,)))
    assert not compared(with_container(large, "n2", image="etcd:latest", image_id="sha256:other")), (
        "it cannot be reseeded"
    )


@pytest.mark.parametrize(("hosts", "who"), [(3, []), (4, ["n4"]), (5, ["n4", "n5"])])
def test_hosts_that_were_no_members_are_announced(hosts: int, who: list[str]) -> None:
    survey = stopped_survey(hosts, hosts - 1)
    plan = plan_for_survey(replace(survey, nodes=(*stopped_survey(3, 2).nodes, *survey.nodes[3:])), RESEED_OPTIONS)
    title = plan.later_repair.title if plan.later_repair else ""
    assert re.findall(r"add (\w+) as a new member", title) == who


def test_reseeding_a_member_of_the_started_quorum_again_breaks_an_invariant() -> None:
    survey = stopped_survey(5, 3)
    plan = plan_for_survey(survey, replace(RESEED_OPTIONS, writable_first=True))
    follow = plan.find_stage("follow")
    assert follow is not None
    twice = [replace(step, node="n3") for step in follow.lanes[0]]
    with pytest.raises(FleetRecoverError, match="n3 would start later with different data"):
        check_plan_invariants(survey.fleet, replace(plan, stages=tuple(replaced(plan, "follow", twice))))


@pytest.mark.parametrize("version", ["3.5.0", "3.5.1", "3.5.2", "3.5.3", "3.5.21"])
def test_a_survivor_whose_etcd_may_have_skipped_a_write_is_warned_of(version: str) -> None:
    seen = with_container(stopped_survey(wiped=2), "n1", image=f"rancher/mirrored-coreos-etcd:v{version}")
    found = [
        (each.node, each.severity.value)
        for each in diagnose(seen, RESEED_OPTIONS).findings
        if each.code == "may-have-skipped"
    ]
    assert found == ([] if version in ("3.5.3", "3.5.21") else [("n1", "warning")])
