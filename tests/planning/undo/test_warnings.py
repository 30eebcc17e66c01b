"""The warnings before an undo is confirmed list every loss and nothing that does not apply."""

from dataclasses import replace

import pytest

from fleetrecover.facts import RESTORE
from fleetrecover.planning.undo.planner import UndoPlan
from fleetrecover.steps import Stage

PLAN = UndoPlan("r1", "prod", "n1", (Stage("stop", "", ()),), finished=False, written_since=0, away={}, gone=())


@pytest.mark.parametrize(
    ("more", "told"),
    [
        ({}, []),
        ({"written_since": None}, ["cannot tell what clients have written since"]),
        ({"written_since": None, "stages": ()}, []),
        ({"written_since": 1}, ["1 revision was written since the recovery"]),
        ({"written_since": 2, "kind": RESTORE}, ["2 revisions were written since the restore"]),
        ({"entries_since": 1}, ["the Raft log has grown by 1 entry since the recovery"]),
        ({"entries_since": 3}, ["the Raft log has grown by 3 entries"]),
        ({"entries_since": 3, "stages": ()}, []),
        ({"gains": 2}, []),
        ({"finished": True}, ["will lose quorum again"]),
        ({"finished": True, "serves_on": True}, []),
        ({"finished": True, "kind": RESTORE}, ["returns it to its state before the restore"]),
        ({"finished": True, "kind": RESTORE, "was_available": True}, []),
        ({"finished": True, "kind": RESTORE, "was_available": False}, ["will lose quorum again"]),
        ({"away": {"n3": "no answer"}}, ["n3 is left out: no answer"]),
        ({"held_back": {("n2", "etcd"): "it is behind"}}, ["n2: etcd is not started: it is behind"]),
        ({"gone": ("n2: container etcd",)}, ["n2: container etcd no longer exists and cannot be restored"]),
    ],
)
def test_each_warning_appears_only_when_it_applies(more: dict[str, object], told: list[str]) -> None:
    said = replace(PLAN, **more).warnings  # type: ignore[arg-type]
    assert len(said) == len(told)
    assert all(part in text for part, text in zip(told, said, strict=True))


def test_writes_that_the_undo_brings_back_are_a_note():
    [note] = replace(PLAN, gains=2).notes
    assert "2 revisions ahead of the live cluster, so the undo recovers those writes" in note
    assert replace(PLAN, gains=2, stages=()).notes == ()


@pytest.mark.parametrize(
    ("more", "blind"), [({}, True), ({"written_since": 0}, False), ({"stages": ()}, False), ({"agreed": True}, False)]
)
def test_an_unknown_loss_needs_consent_unless_already_confirmed_or_nothing_is_planned(
    more: dict[str, object], blind: bool
) -> None:
    assert replace(PLAN, **({"written_since": None} | more)).discards_unknown_writes is blind  # type: ignore[arg-type]
