"""What is planned for members whose WAL has a directory of its own, and what is refused or left out by name."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.diagnosis.advice import format_rename_data_command
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.hosts import host_findings
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import Refused
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import RunDir, RunManifest, Survey, WorkDir
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.space import JOIN_MARGIN, SPACE_MARGIN
from fleetrecover.planning.undo import planner as u
from fleetrecover.runtime.containers import Containers
from tests.fakes.nodes import DATA, WAL, FakeFleet
from tests.fakes.surveys import database

RUN = "r1"


def lost(**on_n1: Any) -> Survey:
    """Return three nodes with separate WAL directories, of which only n1 has data, with these changes to it."""
    return changed(FakeFleet.broken(3, wiped=2, wal=True).survey(), "n1", **on_n1)


def changed(seen: Survey, name: str, **data: Any) -> Survey:
    def one(node: Any) -> Any:
        return replace(node, data=replace(node.data, **data)) if node.name == name else node

    return replace(seen, nodes=tuple(one(node) for node in seen.nodes))


def plan_of(seen: Survey, wish: RecoverOptions | None = None, work: WorkDir | None = None) -> Plan:
    wish = wish or RecoverOptions()
    return make_plan(seen, diagnose(seen, wish), wish, run=RUN, started="t", work=work)


def test_every_step_uses_the_separate_wal_directory() -> None:
    plan = plan_of(lost())
    assert {step.paths.wal for step in plan.steps} == {WAL}
    [reset] = [step for step in plan.steps if isinstance(step, s.ResetInIsolation)]
    booted = reset.paths.path_of("booted")
    binds = {bind.split(":")[1]: bind.split(":")[0] for bind in require_container_spec(reset.spec).binds}
    assert (binds["/wal/etcd"], binds["/var/lib/rancher/etcd"]) == (f"{booted}/member/wal", booted)
    for kind, said in (
        (s.BackUpData, f"mv {WAL} {WAL}.fleetrecover/{RUN}/original"),
        (s.Join, f"empty WAL directory {WAL}"),
    ):
        step = next(each for each in plan.steps if isinstance(each, kind))
        assert any(said in command for command in step.explain(Containers()).commands), kind


def test_without_a_separate_wal_directory_no_command_mentions_one() -> None:
    plan = plan_of(FakeFleet.broken(3, wiped=2).survey())
    shown = "".join(command for step in plan.steps for command in step.explain(Containers()).commands)
    assert "wal-of" not in shown and ".fleetrecover/r1/original" in shown


def test_a_wal_on_its_own_filesystem_needs_space_there_for_its_copy() -> None:
    need = 10**5 + SPACE_MARGIN
    assert plan_of(lost(wal_free=need)).survivor == "n1"
    with pytest.raises(Refused, match="n1: the copy of its WAL needs") as caught:
        plan_of(lost(wal_free=need - 1))
    assert f"on the filesystem of {WAL} on n1" in (caught.value.hint or "")


def test_a_wal_on_the_data_filesystem_adds_its_size_to_the_space_needed() -> None:
    need = 10**6 + 10**5 + SPACE_MARGIN
    assert plan_of(lost(wal_shared=True, wal_free=0, free=need)).survivor == "n1"
    with pytest.raises(Refused, match="n1: the copy of its data needs"):
        plan_of(lost(wal_shared=True, wal_free=0, free=need - 1))


def test_with_a_work_directory_the_wal_is_still_copied_beside_the_data() -> None:
    work = WorkDir("/spare", "/spare", 10**10)
    need = 10**5 + SPACE_MARGIN
    assert any(isinstance(step, s.KeepElsewhere) for step in plan_of(lost(free=need), work=work).steps)
    with pytest.raises(Refused, match="even with --work-dir"):
        plan_of(lost(free=need - 1), work=work)


def test_a_backed_up_wal_needs_space_for_its_recorded_size() -> None:
    seen = lost(wal_size=0, wal_free=10**5 + SPACE_MARGIN - 1)
    one = seen.node("n1")
    manifest = RunManifest(RUN, "fake", "n1", "t", "reset")
    keep = RunDir(
        RUN, f"{DATA}.fleetrecover/{RUN}", manifest, containers=True, original=True, bytes=10**6, wal_bytes=10**5
    )
    nodes = tuple(replace(n, run_dirs=(keep,)) if n is one else n for n in seen.nodes)
    with pytest.raises(Refused, match="n1: the copy of its WAL needs"):
        plan_of(replace(seen, nodes=nodes))


def test_a_wal_mount_point_refuses_the_survivor_and_leaves_out_a_joiner() -> None:
    with pytest.raises(Refused, match=f"n1: its WAL directory {WAL} is a mount point") as caught:
        plan_of(lost(wal_mount=True))
    assert "--wal-dir" in (caught.value.hint or "")
    plan = plan_of(changed(lost(), "n2", wal_mount=True))
    assert "is a mount point" in plan.left_out["n2"] and plan.joins == ("n3",)


@pytest.mark.parametrize(
    ("mounted", "bare", "out"),
    [({"n1", "n2", "n3"}, "", {"n2", "n3"}), ({"n2"}, "", {"n2"}), ({"n1"}, "n3", {"n3"}), ({"n2"}, "n3", {"n2"})],
    ids=["everywhere", "on one", "on the survivor, whose command one gets", "on one whose command nobody gets"],
)
def test_a_joiner_whose_wal_directory_is_a_container_mount_is_left_out(
    mounted: set[str], bare: str, out: set[str]
) -> None:
    """With `-v /fast/etcd:/wal --wal-dir=/wal`, etcd can use an existing WAL but cannot create one."""
    fleet = FakeFleet.broken(3, wiped=2, wal=True)
    for node in fleet.nodes:
        if node.name not in mounted:
            node.container = None if node.name == bare else node.container
            continue
        assert node.container is not None
        spec = require_container_spec(node.container.spec)
        binds = tuple(bind.replace("/fast:/wal", "/fast/etcd:/wal/etcd") for bind in spec.binds)
        spec = replace(spec, binds=binds, mount_points=())
        node.container = replace(node.container, spec=spec, config=EtcdConfig.from_spec(spec))
    plan = plan_of(fleet.survey())
    assert plan.survivor == "n1" and set(plan.joins) == {"n2", "n3"} - out
    assert {name for name, why in plan.left_out.items() if "cannot create a WAL in /wal/etcd" in why} == out


def test_a_joiner_needs_space_on_both_the_wal_and_the_data_filesystem() -> None:
    size = 10**6
    for data, name in (({"wal_free": JOIN_MARGIN - 1}, WAL), ({"free": size - 1}, DATA)):
        seen = FakeFleet.broken(3, wiped=1, wal=True).survey()
        db: DbFacts = replace(database(10), size=size)
        nodes = tuple(replace(n, db=db) if n.name == "n1" else n for n in seen.nodes)
        seen = changed(replace(seen, nodes=nodes), "n2", **data)
        plan = plan_of(seen, RecoverOptions(survivor="n1"))
        assert f"on the filesystem of {name}" in plan.left_out["n2"], plan.left_out


def test_a_full_wal_filesystem_is_reported() -> None:
    told = [found for found in host_findings(lost(wal_free=SPACE_MARGIN - 1)) if found.code == "space"]
    assert [found.node for found in told] == ["n1"] and WAL in told[0].message
    assert not any(found.code == "space" for found in host_findings(lost(wal_free=SPACE_MARGIN)))


def test_an_undo_is_unfinished_while_the_wal_is_still_in_the_backup() -> None:
    [one, *_] = FakeFleet.broken(1, wal=True).survey().nodes
    keep = RunDir(RUN, "/k/r1", None)
    assert not has_data_for_undo_to_move(one, keep) and has_data_for_undo_to_move(one, replace(keep, parted=True))
    seen = Survey(FakeFleet.broken(1).survey().fleet, (replace(one, run_dirs=(replace(keep, parted=True),)),), "t")
    assert u.describe_undo_leftovers(seen, RUN) == ["n1: its WAL is still in the backup of run r1"]


def test_the_manual_backup_command_moves_both_data_and_wal() -> None:
    [one, *_] = FakeFleet.broken(1, wal=True).survey().nodes
    assert format_rename_data_command(one.data, "copy") == f"mv {DATA}/member {DATA}/member.copy && mv {WAL} {WAL}.copy"


def test_a_wal_directory_that_no_longer_matches_the_command_is_refused() -> None:
    """The open run moved a separate WAL that the container's command no longer names."""
    seen = FakeFleet.broken(3, wiped=2).survey()
    with pytest.raises(Refused, match="n1: the unfinished run moved a separate WAL") as caught:
        plan_of(changed(seen, "n1", wal=WAL, wal_free=10**10))
    assert "--wal-dir" in (caught.value.hint or "")
