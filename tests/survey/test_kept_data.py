"""What a run keeps is compared with what serves, write by write, where revisions and terms tell of no difference."""

import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.cluster.lineage import compare_backups_with_cluster
from fleetrecover.errors import FleetRecoverError, OddAnswer, Refused
from fleetrecover.etcd.history import encode_key_value_row
from fleetrecover.facts import KeptData, NodeFacts, RunDir, Survey
from fleetrecover.model import Command, Host, Result
from fleetrecover.planning.undo.clean import AcceptedLoss, refuse_unaccepted_loss
from fleetrecover.shell.history import StoredKey
from fleetrecover.survey.kept_data import probe_run_backups
from fleetrecover.survey.live import RunningMember
from tests.etcd.writers import DbWriter, revision
from tests.fakes.nodes import CLUSTER
from tests.fakes.surveys import members, node, status, survey
from tests.flows.builders import ORIGINAL_WAL, RUN, LocalShell, write_member_dir

WRITES = {number: b"value %d" % number for number in range(2, 12)}


def database(writes: Mapping[int, bytes]) -> bytes:
    rows = {revision(n): encode_key_value_row(b"k%d" % n, n, n, 1, value, 0) for n, value in writes.items()}
    return DbWriter().build({b"key": rows, b"meta": {}})


def served_from(place: Path, there: NodeFacts) -> NodeFacts:
    """The node, whose data directory is that one."""
    assert there.data is not None
    return replace(there, data=replace(there.data, real=str(place)))


class Fleet:
    """A member that serves from host 1, and one whose run keeps the data that had lain there before, on host 2."""

    def __init__(self, place: Path) -> None:
        self.serving, self.keep = place / "n1" / "member", place / "n2.fleetrecover" / RUN
        self.live: dict[bytes, StoredKey] = {}
        self.kept = self.keep / "original" / "member"
        for member in (self.serving, self.kept):
            write_member_dir(member, ORIGINAL_WAL)
            self.write(member, WRITES)

    def write(self, member: Path, writes: Mapping[int, bytes]) -> None:
        (member / "snap" / "db").write_bytes(database(writes))

    def look(self, *more: NodeFacts, cluster: int = CLUSTER, transport: LocalShell | None = None) -> Survey:
        said = replace(status(1, healthy=True, leader=1, commit=99), revision=11, cluster_id=cluster)
        serves = served_from(self.serving.parent, node(1, None, status=said, members=members(1, 2, 3)))
        run_dirs = (RunDir(RUN, str(self.keep), None, original=True),)
        return probe_run_backups(
            survey(serves, *more, node(2, None, run_dirs=run_dirs)), transport or LocalShell(), RUN
        )  # type: ignore[arg-type]

    def differs(self, **more: object) -> int | None:
        [data] = self.data(self.look(**more))  # type: ignore[arg-type]
        return data.differs

    def data(self, found: Survey) -> tuple[KeptData, ...]:
        keep = found.node("etcd2").run_dir(RUN)
        assert keep is not None
        return keep.kept or ()


@pytest.fixture
def fleet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fleet:
    made = Fleet(tmp_path)
    monkeypatch.setattr(RunningMember, "has_revision", lambda *_: False)
    monkeypatch.setattr(
        RunningMember,
        "read_keys",
        lambda _, keys, revision: [(key, made.live[key]) for key in keys if key in made.live],
    )
    return made


def test_a_backups_keys_are_looked_up_back_to_the_last_write_that_the_cluster_has_too(fleet: Fleet) -> None:
    def compared(**live: StoredKey) -> tuple[int | None, bool]:
        fleet.live = {key.encode(): stored for key, stored in live.items()}
        [data] = fleet.data(fleet.look())
        return data.unmatched, data.contradicted

    fleet.write(fleet.serving, {30: b"since"})
    shared = StoredKey(WRITES[8], 1, 8)
    assert compared(k8=shared) == (3, False)
    assert compared(k8=shared, k9=StoredKey(WRITES[9], 1, 40)) == (2, False), "it was written again"
    assert compared(k8=shared, k9=StoredKey(b"newer", 2, 40)) == (3, False)
    assert compared(k8=shared, k9=StoredKey(b"older", 1, 5)) == (3, True)
    assert compared(k8=StoredKey(b"of others", 1, 8)) == (10, True)


def test_heartbeats_on_many_pages_do_not_hide_the_keys_before_them(fleet: Fleet) -> None:
    lease = b"/registry/leases/kube-system/scheduler"
    rows = {revision(n): encode_key_value_row(lease, 12, n, n, b"x" * 1000, 0) for n in range(12, 300)}
    rows |= {revision(n): encode_key_value_row(b"k%d" % n, n, n, 1, value, 0) for n, value in WRITES.items()}
    (fleet.kept / "snap" / "db").write_bytes(DbWriter().build({b"key": dict(sorted(rows.items())), b"meta": {}}))
    fleet.write(fleet.serving, {400: b"since"})
    fleet.live = {b"k10": StoredKey(WRITES[10], 1, 10)}
    assert [data.unmatched for data in fleet.data(fleet.look())] == [1]


def test_only_the_keys_since_the_shared_write_are_read_and_once_for_all_hosts(fleet: Fleet, monkeypatch) -> None:
    writes = dict.fromkeys(WRITES, b"." * 600_000)
    fleet.write(fleet.kept, writes)
    fleet.write(fleet.serving, {30: b"since"})
    asked = []

    def stored(_, keys, revision):
        asked.extend(keys)
        return [(key, StoredKey(writes[10], 1, 10)) for key in keys if key == b"k10"]

    monkeypatch.setattr(RunningMember, "read_keys", stored)
    found = fleet.look(node(3, None, run_dirs=(RunDir(RUN, str(fleet.keep), None, original=True),)))
    assert [data.unmatched for host in ("etcd2", "etcd3") for data in found.node(host).run_dir(RUN).kept] == [1, 1]
    assert asked == [b"k11", b"k10"]


def test_a_backup_contained_in_the_live_data_may_be_cleaned(fleet: Fleet) -> None:
    assert fleet.differs() is None
    fleet.write(fleet.serving, WRITES | {12: b"since"})
    assert fleet.differs() is None
    refuse_unaccepted_loss(fleet.look(), RUN, AcceptedLoss())


def test_a_different_write_at_the_same_revision_blocks_clean(fleet: Fleet) -> None:
    """The cluster was begun anew beside it: the same id, as many revisions, a higher term, and other writes."""
    fleet.write(fleet.serving, WRITES | {9: b"of others", 10: b"of others", 11: b"of others"})
    assert fleet.differs() == 9
    assert compare_backups_with_cluster(fleet.look(), RUN).unknown == (
        f"etcd2: {fleet.keep}/original: the running cluster has a different write at revision 9",
    )
    with pytest.raises(Refused, match="cannot tell whether the backups are ahead of the live cluster"):
        refuse_unaccepted_loss(fleet.look(), RUN, AcceptedLoss())
    refuse_unaccepted_loss(fleet.look(), RUN, AcceptedLoss(unknown=True))


def test_compacted_revisions_do_not_count_as_a_difference(fleet: Fleet) -> None:
    fleet.write(fleet.serving, {7: WRITES[7], 30: b"since"})
    assert fleet.differs() is None
    fleet.write(fleet.serving, {7: b"of others", 30: b"since"})
    assert fleet.differs() == 7


def test_a_backup_of_another_cluster_is_not_compared_by_revision(fleet: Fleet) -> None:
    fleet.write(fleet.serving, dict.fromkeys(WRITES, b"of others"))
    assert fleet.differs(cluster=5) is None


class Failing(LocalShell):
    """What is asked of the serving member's database fails so many times."""

    def __init__(self, path: Path, times: int) -> None:
        self.path, self.times = str(path), times

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        results = super().batch(host, commands)
        if self.times and any(self.path in command.script for command in commands):
            self.times -= 1
            return [replace(result, stdout=b"00\n" * result.stdout.count(b"\n")) for result in results]
        return results


def test_a_page_that_etcd_has_written_over_meanwhile_is_read_again(fleet: Fleet) -> None:
    fleet.write(fleet.serving, WRITES | {11: b"of others"})
    assert fleet.differs(transport=Failing(fleet.serving, 2)) == 11
    with pytest.raises(OddAnswer, match="etcd1"):
        fleet.differs(transport=Failing(fleet.serving, 3))


def test_the_comparison_falls_back_to_another_available_member(fleet: Fleet, tmp_path: Path) -> None:
    fleet.write(fleet.serving, WRITES | {11: b"of others"})
    shutil.copytree(fleet.serving, tmp_path / "n3" / "member")
    (fleet.serving / "snap" / "db").unlink()
    other = served_from(tmp_path / "n3", node(3, None, status=status(3, healthy=True, leader=1)))
    [data] = fleet.data(fleet.look(other))
    assert data.differs == 11
    with pytest.raises(FleetRecoverError, match="etcd1"):
        fleet.look()
