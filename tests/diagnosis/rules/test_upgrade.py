"""Findings about data that would break an upgrade to etcd 3.6 or 3.7, and the advice for each version."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.versions import oldest_running_version
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.versions import upgrade_findings
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.log import V2Left
from fleetrecover.etcd.membership import Member, VoterChange
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.survivor.evidence import build_survivor_candidates
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey


def stored(*learners: int, more: tuple[int, ...] = (), version: str = "3.5.0") -> DbFacts:
    """A database with three members, some of them as learners, and others besides."""
    found = tuple(
        Member(n, f"etcd{n}", (f"https://10.0.0.{n}:2380",), (), n in learners) for n in sorted({1, 2, 3, *more})
    )
    return replace(database(10, applied=20), members=found, cluster_version=version)


def serving(number: int, db: DbFacts, version: str, **more: object) -> NodeFacts:
    said = replace(status(number, healthy=True, leader=1), version=version)
    values = {"status": said, "members": members(1, 2, 3), "alarms": (), "db": db, **more}
    return node(number, log(number, [(2, 20)]), **values)


def cluster(version: str, *databases: DbFacts) -> Survey:
    return survey(*(serving(n, each, version) for n, each in enumerate(databases, start=1)))


def only(found: list[Finding]) -> Finding:
    [finding] = found
    return finding


def test_databases_that_match_the_member_list_have_no_findings() -> None:
    assert upgrade_findings(cluster("3.5.16", stored(), stored(), stored())) == []


def test_there_are_no_upgrade_findings_below_3_5() -> None:
    assert upgrade_findings(cluster("3.4.23", *[stored(2, version="3.4.0")] * 3)) == []


def test_one_finding_names_every_node_and_member() -> None:
    found = only(upgrade_findings(cluster("3.5.16", stored(2, 3), stored(), stored(3))))
    assert (found.code, found.severity, found.waits) == ("stale-learner", Severity.WARNING, True)
    assert "the database of etcd1, etcd3 lists the voter etcd2 (2), etcd3 (3) as a learner" in found.message
    assert "3.6" in found.message


@pytest.mark.parametrize(
    ("version", "code", "says"),
    [
        ("3.5.16", "stale-learner", "to 3.5.26 or a later 3.5"),
        ("3.5.16", "stale-learner", "restart each once more"),
        ("3.5.16", "ghost-member", "to 3.5.26 or a later 3.5"),
        ("3.5", "ghost-member", "to 3.5.26 or a later 3.5"),
        ("3.5.25", "stale-learner", "to 3.5.26 or a later 3.5"),
        ("3.5.26", "stale-learner", "restart etcd one member at a time"),
        ("3.5.30", "ghost-member", "restart etcd one member at a time"),
        ("3.6.14", "ghost-member", "do not remove 9"),
        ("3.6.14", "ghost-member", "snapshot restore everything-20260102-120000 --replace-living"),
        ("3.6", "ghost-member", "do not remove 9"),
        ("3.6", "stale-learner", "restart etcd on etcd1"),
        ("3.6", "stale-peer-url", "etcdctl member update 3"),
        ("3.6", "member-not-stored", "snapshot restore everything-20260102-120000 --replace-living"),
        ("3.7.1", "stale-learner", "restart etcd on etcd1"),
        ("3.5.16", "stale-peer-url", "to 3.5.26 or a later 3.5"),
        ("3.7.1", "stale-peer-url", '`ssh 10.0.0.1 "docker exec -e ETCDCTL'),
        ("3.7.1", "stale-peer-url", 'etcdctl member update 3 --peer-urls=https://10.0.0.3:2380"`'),
        ("3.7.1", "member-not-stored", "`fleetrecover snapshot save everything-20260102-120000`"),
    ],
)
def test_the_advice_depends_on_the_etcd_version(version: str, code: str, says: str) -> None:
    db = stored(2, 3) if code == "stale-learner" else stored(more=(9,)) if code == "ghost-member" else stored()
    if code == "stale-peer-url":
        db = replace(db, members=(*db.members[:2], replace(db.members[2], peer_urls=("https://10.9.9.9:2380",))))
    if code == "member-not-stored":
        db = replace(db, members=db.members[:2])
    found = only(upgrade_findings(cluster(version, db, stored(), stored())))
    assert found.code == code
    assert says in found.advice
    assert ("That is harmless in etcd 3.5" in found.message) is version.startswith("3.5")


@pytest.mark.parametrize(("version", "is_usable"), [("3.6.14", False), ("3.5.30", True)])
def test_a_stopped_member_that_its_database_does_not_list_is_restored_and_not_reset(version, is_usable) -> None:
    db = replace(stored(version=f"{version[:3]}.0"), members=stored(more=(4,)).members[1:])
    seen = survey(node(1, log(1, [(2, 20)]), db=db, containers=(container("exited", image=f"etcd:v{version}"),)))
    [candidate] = build_survivor_candidates(seen, RecoverOptions())
    assert candidate.usable is is_usable
    stale, missing = upgrade_findings(seen)
    for advice in (stale.advice, missing.advice):
        assert ("`fleetrecover snapshot restore etcd1:/var/lib/etcd/member/snap/db`" in advice) is not is_usable
        assert "snapshot save" not in advice


@pytest.mark.parametrize("has_survivor", [False, True])
def test_no_advice_competes_with_the_restore_if_that_is_the_only_way_out(has_survivor) -> None:
    renamed = (replace(container("exited", image="etcd:v3.6.14"), name="etcd-old"),)
    db = stored(version="3.6.0")
    unknown = node(1, log(1, [(2, 20)]), db=replace(db, members=db.members[1:]), containers=renamed)
    other = node(2, log(2, [(2, 20)]), db=db, containers=renamed) if has_survivor else node(2)
    diagnosis = diagnose_and_verify(survey(unknown, other, node(3)), RecoverOptions()).diagnosis
    advice = {each.code: each.advice for each in diagnosis.findings}
    assert ("snapshot restore etcd1:" in advice.get("no-survivor", "")) is not has_survivor
    assert ("member/snap/db" in advice["member-not-stored"]) is not has_survivor
    assert advice["member-not-stored"].startswith("after the recovery: ") is has_survivor
    assert ("keep its disk" in advice["no-database"]) is has_survivor
    assert ("recover`" in advice["renamed-container"]) is has_survivor


def test_the_peer_url_update_is_advised_on_a_healthy_member() -> None:
    """Without a healthy member, the first host is used."""
    db = stored()
    db = replace(db, members=(*db.members[:2], replace(db.members[2], peer_urls=("https://10.9.9.9:2380",))))
    seen = cluster("3.6.14", db, stored(), stored())
    ill = [replace(n, status=replace(n.status, healthy=False)) for n in seen.nodes if n.status]
    for nodes, by in (((ill[0], *seen.nodes[1:]), 2), ((ill[0], ill[1], seen.nodes[2]), 3), (tuple(ill), 1)):
        assert f"`ssh 10.0.0.{by} " in only(upgrade_findings(replace(seen, nodes=nodes))).advice


@pytest.mark.parametrize(
    ("version", "answering", "told"),
    [("3.5.19", 3, True), ("3.5.19", 1, True), ("3.5.20", 3, False), ("3.5", 0, False)],
)
def test_an_unstored_promotion_is_reported_if_etcd_3_5_19_or_older_is_running(
    version: str, answering: int, told: bool
) -> None:
    """These versions store neither the promotion nor a current consistent index."""
    lags = replace(stored(3), consistent_index=10)
    nodes = [serving(number, lags, version) for number in (1, 2, 3)]
    promoted = [log(number, [(2, 20)], changes=[VoterChange(15, 3, joined=True)]) for number in (1, 2, 3)]
    nodes = [replace(n, log=each) for n, each in zip(nodes, promoted, strict=True)]
    nodes = [n if at < answering else replace(n, status=None) for at, n in enumerate(nodes)]
    assert [found.code for found in upgrade_findings(survey(*nodes))] == ["stale-learner"] * told


@pytest.mark.parametrize(
    ("stands", "known", "named"),
    [
        ("old", ("", "new"), "old (9)"),
        ("", ("", "new"), "new (9)"),
        ("", (), "lists 9, which"),
    ],
    ids=["in the database", "to another node", "to nobody"],
)
def test_a_ghost_member_is_shown_with_any_known_name_or_else_its_id(
    stands: str, known: tuple[str, ...], named: str
) -> None:
    db = stored(more=(9,))
    db = replace(db, members=tuple(replace(m, name=stands) if m.id == 9 else m for m in db.members))
    seen = cluster("3.5.16", db, stored(), stored())
    lists = [(*members(1, 2, 3), *(replace(m, name=name) for m in members(9))) for name in known]
    nodes = [replace(n, members=listed) for n, listed in zip(seen.nodes, [*lists, None, None, None], strict=False)]
    assert named in only(upgrade_findings(replace(seen, nodes=tuple(nodes)))).message


def test_a_single_stale_learner_is_a_note() -> None:
    """etcd 3.6 repairs one stale learner at startup, but does not start with two."""
    seen = cluster("3.5.16", stored(2), stored(3), stored())
    found = only(upgrade_findings(seen))
    assert (found.severity, found.waits) == (Severity.INFO, False)
    assert "does not start with two" in found.message
    assert diagnose_and_verify(seen, RecoverOptions()).exit_code == 0


def left(version: str, *found: V2Left) -> Survey:
    """A whole cluster whose logs have something of the v2 store."""
    seen = cluster(version, *[stored(version=f"{version[:3]}.0")] * 3)
    nodes = [
        replace(node, log=replace(node.log, v2=each))
        for node, each in zip(seen.nodes, found, strict=True)
        if node.log is not None
    ]
    return replace(seen, nodes=tuple(nodes))


def test_client_keys_in_the_v2_store_are_a_warning_before_3_6() -> None:
    found = only(upgrade_findings(left("3.5.30", V2Left(), V2Left(last=4, kept=True), V2Left(last=4))))
    assert (found.code, found.severity, found.waits) == ("v2-keys", Severity.WARNING, True)
    assert "the v2 store of etcd2 still has client keys" in found.message
    assert "with the v2 API" in found.advice
    assert diagnose_and_verify(left("3.5.30", *[V2Left(kept=True)] * 3), RecoverOptions()).exit_code == 10


@pytest.mark.parametrize(
    ("version", "v2", "following"),
    [
        ("3.5.30", V2Left(last=4), ""),
        ("3.5.30", V2Left(last=5, asked=4), "3.6"),
        ("3.6.14", V2Left(last=4), "3.7"),
        ("3.6.14", V2Left(last=4, kept=True), "3.7"),
        ("3.6.14", V2Left(kept=True), ""),
        ("3.7.1", V2Left(last=4), ""),
    ],
)
def test_v2_requests_that_the_next_raft_snapshot_removes_are_a_note(version: str, v2: V2Left, following: str) -> None:
    seen = left(version, v2, V2Left(), v2)
    found = upgrade_findings(seen)
    assert [(each.code, each.severity) for each in found] == ([("v2-entries", Severity.INFO)] if following else [])
    assert diagnose_and_verify(seen, RecoverOptions()).exit_code == 0
    if found:
        assert "the WAL of etcd1, etcd3 has" in found[0].message
        assert found[0].advice.startswith(f"before {following}: wait until every member has taken a Raft snapshot")


def test_the_running_version_is_the_oldest_that_a_member_reports() -> None:
    mixed = survey(serving(1, stored(), "3.5.30"), serving(2, stored(), "3.5.9"), serving(3, stored(), "3.6.14"))
    assert oldest_running_version(mixed) == (3, 5, 9)
    assert oldest_running_version(survey(node(1, log(1, [(2, 20)]), db=stored()))) == (3, 5)
    assert oldest_running_version(survey(node(1))) == ()
    assert oldest_running_version(survey(serving(1, stored(), "unknown"), serving(2, stored(), "3.5.9"))) == (3, 5, 9)


def test_stale_learners_degrade_a_healthy_cluster_and_get_no_repair() -> None:
    """`diagnose` and `verify` both exit with 10."""
    told = diagnose_and_verify(cluster("3.5.16", *[stored(2, 3)] * 3), RecoverOptions())
    assert told.verdict is Verdict.DEGRADED
    assert told.exit_code == 10
    assert told.diagnosis.remedy is Remedy.NONE
    assert "stale-learner" in {finding.code for finding in told.diagnosis.findings}
    assert not told.verification.ok
    assert diagnose_and_verify(cluster("3.5.16", stored(), stored(), stored()), RecoverOptions()).exit_code == 0
