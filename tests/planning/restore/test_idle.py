"""A restore that has stopped nothing is resumed only while its record fits the hosts. Otherwise a new run replaces it."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.cluster.runs import run_by_id
from fleetrecover.planning.restore import members, planner
from fleetrecover.planning.restore.inputs import is_restore_binding
from fleetrecover.shell.restore import RestoreState
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import container, node, status, survey
from tests.planning.builders import RECREATING_UNIT, SNAPSHOT, restore_inputs, restore_state, with_open_run, with_units

OWN = container()
RECORDED = {"names": {OWN.id: OWN.name}, "ran": frozenset({OWN.id})}


def host(number=1, marks=None, **facts):
    run_dir = replace(reset_run_dir("r0", "restore", **RECORDED), **marks or {})
    return node(number, log(number, [(2, 20)]), run_dirs=(run_dir,), **facts)


def fits(seen, hosts=None, dead=()):
    note = {"hosts": hosts or [each.name for each in seen.nodes]}
    return planner._does_record_fit_hosts(seen, run_by_id(seen, "r0"), note, dead)


@pytest.mark.parametrize(("parts", "binds"), [(("restored",), False), (("original",), True), (("adopted",), True)])
def test_data_that_was_moved_on_one_host_after_the_survey_fixes_the_snapshot(parts, binds):
    states = {"etcd1": restore_state(), "etcd2": restore_state(*parts)}
    assert is_restore_binding(survey(host(1), host(2)), "r0", states) is binds


@pytest.mark.parametrize(
    ("marks", "facts", "does_fit"),
    [
        ({}, {}, True),
        ({}, {"containers": (container("exited"),)}, False),
        ({}, {"containers": (OWN, container("exited", id="new", name="etcd-new"))}, False),
        ({"no_data": True}, {}, False),
        ({"containers": False, "names": {}, "ran": frozenset()}, {}, True),
    ],
)
def test_recorded_containers_and_data_must_be_as_they_were(marks, facts, does_fit):
    assert fits(survey(host(1), host(2, marks, **facts))) is does_fit


def test_a_container_that_its_unit_has_made_anew_is_no_change():
    seen = with_open_run(with_units(FakeFleet.broken(3), RECREATING_UNIT).survey(), "restore", original=False)
    nodes = [replace(each, run_dirs=(replace(each.run_dirs[0], names={}),)) for each in seen.nodes]
    assert fits(replace(seen, nodes=tuple(nodes)))


def test_the_record_must_name_exactly_the_hosts_that_can_take_part():
    seen = FakeFleet.broken(3, 0, 1).survey()
    assert fits(seen, ["n1", "n2"]) and fits(seen, ["n1"], dead={"n2"})
    assert not fits(seen) and not fits(seen, ["n1"]) and not fits(seen, ["n1", "n2"], dead={"n2"})


def test_the_refusal_of_a_changed_name_needs_no_copy_and_no_file_name():
    inputs = SimpleNamespace(chosen=SNAPSHOT, states={})
    refusal = planner._build_changed_name_refusal(run_by_id(survey(host()), "r0"), {"revision": 7}, inputs)
    assert f"began with {SNAPSHOT.name} (revision 7)" in refusal.message and "copy" not in refusal.hint


@pytest.mark.parametrize(
    ("run", "marks", "inherits", "size", "free"),
    [
        ("r0", {}, False, None, 90),
        ("r0", {"original": True}, False, None, 0),
        ("r1", {}, False, None, 0),
        ("r1", {"undone": True, "stale": True}, True, 30, 90),
        ("r1", {"undone": True, "stale": True}, False, 30, 60),
    ],
)
def test_the_space_of_staged_data_counts_as_free_but_not_that_of_another_snapshot(run, marks, inherits, size, free):
    job = SimpleNamespace(inputs=SimpleNamespace(inherits_snapshot=inherits, withdrawn_note={"size": size}))
    staged = host(1, {"bytes": 100, "wal_bytes": 10, **marks})
    assert members._count_staged_bytes(SimpleNamespace(run=run), job, staged) == free


@pytest.mark.parametrize(("revisions", "agree"), [((8, 7), True), ((8, 6), False), ((), False)])
def test_members_agree_only_if_there_are_some_and_none_is_behind_the_snapshot(revisions, agree):
    serving = [node(n, status=replace(status(n, healthy=True), revision=each)) for n, each in enumerate(revisions, 1)]
    seen = replace(survey(*serving or [node(1)]), hashes=SimpleNamespace(are_equal=True))
    cluster_members = [SimpleNamespace(host=each.name) for each in serving]
    inputs = SimpleNamespace(members=cluster_members, chosen=replace(SNAPSHOT, revision=7))
    assert members.do_all_members_agree(seen, inputs) is agree
    cluster_members.append(SimpleNamespace(host="stopped"))
    assert not members.do_all_members_agree(seen, inputs)


def test_a_record_on_any_host_counts_and_an_older_idle_restore_is_found_next():
    older = reset_run_dir("q0", "restore", started="2001-01-01T00:00:00Z", **RECORDED)
    seen = survey(*(replace(each, run_dirs=(older, *each.run_dirs)) for each in (host(1), host(2))))
    states = {"etcd1": RestoreState(), "etcd2": restore_state(note={"snapshot": "other", "identity": "other"})}
    inputs = restore_inputs(seen, states=states)
    assert inputs.open_run.run == "r0"
    assert planner._withdraw_outdated_restore(seen, inputs)[1].open_run.run == "q0"
