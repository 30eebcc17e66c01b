"""Whose a container is, by what the nodes show."""

from dataclasses import replace

from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir, RunManifest, mark_permanent_containers
from tests.fakes.surveys import container, node

RUN = "r20260101T000000Z-abcd"
OURS = container(labels={RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value})


def keep(**more: object) -> RunDir:
    """A run that has begun on the node."""
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", (), "")
    return replace(RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", manifest), **more)  # type: ignore[arg-type]


def test_a_container_created_by_a_run_becomes_the_original_once_the_run_closes() -> None:
    for run_dirs, own in (
        ([keep()], False),
        ([keep(finished=True)], True),
        ([keep(undone=True)], True),
        ([], True),
    ):
        [found] = mark_permanent_containers([OURS], run_dirs)
        assert (found.role is None) == own
        assert (found.created_for_role, found.created_by_run) == (Role.JOINING, RUN)
        assert (node(1, containers=(found,)).original_container("etcd") == found) is own


def test_an_isolated_container_never_becomes_the_original() -> None:
    [found] = mark_permanent_containers([container(labels={RUN_LABEL: RUN, ROLE_LABEL: Role.ISOLATED.value})], [])
    assert found.role is Role.ISOLATED


def test_a_container_fenced_by_a_later_run_belongs_to_that_run() -> None:
    later = replace(OURS, name="etcd.fleetrecover-r20270101T000000Z-0123--")
    [found] = mark_permanent_containers([later], [keep(finished=True)])
    assert (found.run, found.name_before_backup) == ("r20270101T000000Z-0123", "etcd")


def test_of_two_fenced_containers_the_recorded_one_is_the_original() -> None:
    old = container("exited", id="a" * 64, name=f"etcd.fleetrecover-{RUN}", created="2026-01-01T00:00:00Z")
    new = container("exited", id="b" * 64, name=f"etcd.fleetrecover-{RUN}-", created="2026-02-01T00:00:00Z")
    found = node(1, containers=(old, new), run_dirs=(keep(names={"a" * 64: "etcd"}),))
    assert found.original_container("etcd") == old
    assert node(1, containers=(old, new)).original_container("etcd") == new


def test_of_two_recorded_containers_the_one_then_named_etcd_is_the_original() -> None:
    """The other had been set aside by an earlier run, for good: it carries the force flag."""
    earlier = "r20250101T000000Z-0123"
    first = container("exited", id="a" * 64, name=f"etcd.fleetrecover-{earlier}", created="2026-02-01T00:00:00Z")
    stood = container("exited", id="b" * 64, name=f"etcd.fleetrecover-{RUN}", created="2026-01-01T00:00:00Z")
    names = {first.id: first.name, stood.id: "etcd"}
    for both in ((first, stood), (stood, first)):
        assert node(1, containers=both, run_dirs=(keep(names=names),)).original_container("etcd") == stood
