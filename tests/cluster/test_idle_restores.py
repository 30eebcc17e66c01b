"""A restore is idle until it has blocked a unit, begun to stop something, or moved data."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_idle_restores_undone, mark_run_withdrawn, mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.run_data import has_run_changed_member
from fleetrecover.cluster.runs import find_open_run, is_left_by_idle_restore, run_by_id
from fleetrecover.facts import KEPT_INFIX, ROLE_LABEL, RUN_LABEL, Role, Supervisor, SupervisorKind
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey

OWN = container()
RECORDED = {"policies": {OWN.id: "always"}, "ran": frozenset({OWN.id})}


def made_by(run, role):
    return container(id="made", name="made", restart_policy="no", labels={RUN_LABEL: run, ROLE_LABEL: role.value})


def unit(**state):
    return Supervisor(SupervisorKind.UNIT, "etcd.service", "docker start -a etcd", **state)


def host(marks=None, kind="restore", number=1, **facts):
    return node(
        number, log(number, [(2, 20)]), run_dirs=(reset_run_dir("r1", kind, **RECORDED | (marks or {})),), **facts
    )


@pytest.mark.parametrize(
    ("marks", "facts", "has_changed"),
    [
        ({}, {}, False),
        ({}, {"containers": (OWN, made_by("r1", Role.ISOLATED), made_by("r0", Role.MEMBER))}, False),
        ({}, {"containers": (container("exited"),)}, False),
        ({"began_stopping": True}, {}, False),
        ({"began_stopping": True, "ran": frozenset()}, {"containers": (container("exited"),)}, False),
        ({"policies": {}}, {"containers": (container(restart_policy="no"),)}, False),
        ({}, {"starters": (unit(held_by="r1", was_active=True, active=True),)}, False),
        ({}, {"starters": (unit(held_by="r1"), unit(held_by="r0", was_active=True))}, False),
        ({"work": True}, {}, True),
        ({"discarded": ("discarded-1",)}, {}, True),
        ({"withdrawn": ("withdrawn",)}, {}, True),
        ({"no_data": True}, {}, True),
        ({"undoing": True}, {}, True),
        ({}, {"containers": (made_by("r1", Role.MEMBER),)}, True),
        ({}, {"containers": (container(name=f"etcd{KEPT_INFIX}r1"),)}, True),
        ({}, {"containers": (container(restart_policy="no"),)}, True),
        ({"began_stopping": True}, {"containers": (container("exited"),)}, True),
        ({}, {"starters": (unit(), unit(held_by="r1", was_active=True))}, True),
    ],
)
def test_a_run_has_changed_a_member_only_if_it_has_stopped_it_or_moved_its_data(marks, facts, has_changed):
    changed = host(marks, **facts)
    assert has_run_changed_member(changed, changed.run_dirs[0]) is has_changed
    assert run_by_id(survey(changed, host(number=2)), "r1").has_only_prepared is not has_changed


@pytest.mark.parametrize(
    ("first", "is_idle"),
    [
        (host(), True),
        (host(starters=(unit(held_by="r0"),)), True),
        (host(starters=(unit(), unit(held_by="r1", was_active=True, active=True))), False),
        (host({"began_stopping": True}), False),
        (host({"original": True}), False),
    ],
)
def test_an_idle_restore_is_open_only_for_the_restore_that_may_resume_it(first, is_idle):
    seen = survey(first, host(number=2))
    for each in (seen, mark_idle_restores_undone(seen)):
        assert (find_open_run(each) is None) is is_idle
        assert is_left_by_idle_restore(each, made_by("r1", Role.ISOLATED)) is is_idle
        assert not is_left_by_idle_restore(each, OWN)
    assert find_open_run(seen, with_idle_restores=True).run == "r1"
    assert mark_idle_restores_undone(seen).nodes[0].run_dirs[0].is_withdrawn is is_idle


@pytest.mark.parametrize(
    ("kind", "marks", "has_only_prepared"),
    [
        ("reset", {}, True),
        ("repair", {}, False),
        ("restore", {"finished": True}, False),
        ("restore", {"undone": True}, True),
    ],
)
def test_another_kind_of_run_or_a_closed_one_is_no_idle_restore(kind, marks, has_only_prepared):
    run = run_by_id(survey(host(marks, kind), host(marks, kind, 2)), "r1")
    assert (run.has_only_prepared, run.is_idle_restore) == (has_only_prepared, False)


def test_clean_cannot_remove_an_idle_restore_that_only_counts_as_undone():
    seen = survey(host(), host({"undone": True}, number=2))
    marked = mark_idle_restores_undone(seen)
    assert run_by_id(marked, "r1").removable_backups == ()
    assert [each.run_dirs[0].stale for each in marked.nodes] == [True, False]


@pytest.mark.parametrize(
    ("options", "is_raise_over", "is_open"),
    [
        (RecoverOptions(), False, True),
        (RecoverOptions(undoes="r1"), False, False),
        (RecoverOptions(frozenset({"etcd2"})), False, False),
        (RecoverOptions(frozenset({"etcd2"})), True, True),
    ],
)
def test_an_undo_is_hidden_only_from_its_own_raise_or_from_a_recovery_without_a_dead_host(
    options, is_raise_over, is_open
):
    raising = reset_run_dir("r2", finished=is_raise_over)
    raising = replace(raising, manifest=replace(raising.manifest, undoes="r1"))
    first = host({"undoing": True})
    seen = survey(replace(first, run_dirs=(*first.run_dirs, raising)), node(2, reachable=False))
    undone, later = mark_stale_runs_finished(seen, options).nodes[0].run_dirs
    assert (undone.undoing, undone.undone, later.undone) == (is_open, not is_open, False)


def test_a_restore_that_one_host_marks_as_finished_is_not_idle():
    assert not run_by_id(survey(host({"finished": True}), host(number=2)), "r1").has_only_prepared


def test_withdrawing_a_run_leaves_the_other_runs_open():
    both = node(1, log(1, [(2, 20)]), run_dirs=(reset_run_dir("r1", "restore"), reset_run_dir("r2")))
    assert [each.undone for each in mark_run_withdrawn(survey(both), "r1").nodes[0].run_dirs] == [True, False]
