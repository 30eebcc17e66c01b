"""A year of backups: the real script and commands, through drawn events, judged by a record of what each snapshot holds.

1. `latest` is this cluster's newest intact snapshot, and nothing deletes it. It asks only if lost data has a higher revision.
2. Only a limit that the operator chose for that series, or a first schedule's default, deletes a snapshot.
3. A snapshot with data that a restore or a wipe removed stays until the operator lets it go.
4. If backups have stopped on a member or in the bucket, `check` says so.

The interval is two weeks, so that every snapshot of the year is really taken. RKE, Rancher and a cron job take and
delete snapshots too. Only a run can save a file from them, so rule 3 does not bind them after a wipe.
"""

import math
import re
import shlex
from dataclasses import dataclass

import pytest
from hypothesis import (
    HealthCheck,
    Phase,
    assume,
    currently_in_test_context,
    given,
    note,
    seed,
    settings,
    strategies as st,
)

from fleetrecover.errors import Refused
from fleetrecover.shell.schedule import PREFIX
from tests.fakes.backups import CRON_ENTRY, DAY, HOUR, BackedUpCluster, stamp
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.fakes.makers import Makers
from tests.snapshots.files import rke_zip, snapshot_at

EVERY = 14 * DAY
BUCKET = "bucket"
LIMITS = {"--keep 3": 3, "--keep 8": 8, "": 6, "--for 50d": 4, "--keep 3 --for 50d": 3, "--for 105d": 8}
"""The options of the first schedule, and how many snapshots they keep."""
CRON_FORMS = [f"etcd-{form}.db" for form in ("%Y%m%d-%H%M%S", "%Y%m%d", "%Y-%m-%d", "%Y%m%d%H%M%S", "%Y-%m-%d_%H%M")]


@dataclass(frozen=True)
class Taken:
    place: str
    name: str
    revision: int
    time: int
    history: frozenset[int]  # the moments of the writes that it holds
    is_misdated: bool

    @property
    def series(self):
        return self.place, re.sub(r"\d", "0", re.sub(r"-r[ls]-\w{5}_|\.zip$", "", self.name))

    @property
    def is_named_by_its_host(self):
        return "Z_etcd" in self.name


class Year:
    """Each method in EVENTS lets something happen, and `choice` varies it."""

    def __init__(self, cluster, bucket, limits, zone, cron_form=CRON_FORMS[0]):
        self.cluster, self.bucket, self.zone = cluster, bucket, zone
        self.limits, self.keep = limits, LIMITS[limits]
        self.taken = []  # those that still exist, oldest first
        self.history = frozenset()
        self.let_go = set()
        self.stopped = set()  # the places that get no backups
        self.given_up = set()  # those whose data a restore has removed
        self.makers = Makers(cluster, bucket, self.account)
        self.makers.cron_form = cron_form
        cluster.s3, cluster.has_leases = SETTINGS, True
        assert self.type(f"schedule --every 14d {limits}")[0] == 0

    # --- the record, and the rules ---

    def is_lost(self, taken):
        return not taken.history <= self.history

    def list_present(self):
        cluster = self.cluster
        present = {(host, name) for host in cluster.hosts for name in cluster.files(host) | cluster.kept_files(host)}
        present |= {(BUCKET, key) for key in self.bucket.objects if not key.startswith("theirs")}
        return {(place, name) for place, name in present if name not in self.makers.beside}

    def let_makers_delete(self):
        before = self.list_present()
        self.makers.delete_expired()
        deleted = before - self.list_present()
        gone = [each for each in self.taken if (each.place, each.name) in deleted]
        for each in gone:
            assert each not in self.given_up, f"rule 3: {each.name} had lost data, and its maker deleted it"
        self.taken = [each for each in self.taken if each not in gone]

    def account(self, keep=math.inf, prefix=""):
        """Record the new files. A missing one must have that prefix, and `keep` newer ones of its series."""
        cluster = self.cluster
        self.history |= {cluster.now}
        present = self.list_present()
        for place, name in sorted(present - {(each.place, each.name) for each in self.taken}):
            self.taken.append(
                Taken(place, name, cluster.revision, cluster.now, self.history, bool(cluster.skew.get(place)))
            )
        gone = [each for each in self.taken if (each.place, each.name) not in present]
        for each in gone:
            assert each.time < self.taken[-1].time, f"rule 1: {each.name} was the newest"
            assert not self.is_lost(each) or each in self.let_go, f"rule 3: {each.name} had lost data"
            assert each.name.startswith(prefix), f"rule 2: {each.name} is of another series"
            assert self.count_newer(each, is_by_schedule=bool(prefix)) >= keep, (
                f"rule 2: {each.name} was within the limit"
            )
        self.taken = [each for each in self.taken if each not in gone]

    def count_newer(self, taken, *, is_by_schedule):
        if is_by_schedule or taken.place == BUCKET or taken.is_named_by_its_host:
            return sum(each.series == taken.series and each.time > taken.time for each in self.taken)
        # `prune` counts the moments of all nodes, and has only a wrong clock's word for the time of its snapshots.
        series = [each for each in self.taken if each.series[1] == taken.series[1]]
        return len({each.time for each in series if each.time > taken.time or taken.is_misdated})

    def require_right_latest(self):
        newest = [each for each in self.taken if not each.is_misdated][-1]

        def choose_the_later(latest):
            assert latest.row.revision > newest.revision, "rule 1: a needless question"
            return latest.rivals[0]

        revision = self.cluster.latest_revision(choose=choose_the_later)
        assert revision == newest.revision, f"rule 1: latest is not {newest.name}"

    def require_right_advice(self):
        assert self.taken[-1].name in self.cluster.advice().message, f"rule 1: {self.taken[-1].name} is not advised"

    def require_right_check(self):
        warnings = [each.message for each in self.cluster.check() if "pruning is paused" not in each.message]
        for place in self.stopped:
            name = SETTINGS.bucket if place == BUCKET else place
            assert any(name in each for each in warnings), f"rule 4: nothing is said of {place}"
        assert self.stopped or not warnings, "rule 4: a false alarm"
        if self.stopped - {BUCKET}:
            assert self.type("status")[0] == 10, "rule 4: status passes"

    # --- what happens regularly ---

    def type(self, line, keep=math.inf):
        result = self.cluster.type(line)
        if currently_in_test_context():
            note(f"{line}: {result}")
        self.account(keep)
        return result

    def pass_intervals(self, count=1):
        for _ in range(count):
            self.cluster.tick(EVERY)
            self.account(self.keep, PREFIX)
            self.let_makers_delete()

    def save_from_workstation(self):
        """Leave what `snapshot save nightly-$(date +%Y%m%d-%H%M%S)` does in the operator's time zone."""
        cluster = self.cluster
        cluster.write()
        name = stamp(cluster.now + self.zone * HOUR, "nightly-%Y%m%d-%H%M%S")
        data = rke_zip(name, cluster.snapshot())
        cluster.store("etcd1", f"{name}.zip", data)
        if BUCKET not in self.stopped:
            values = {"cluster": "prod", "cluster-id": f"{cluster.cluster_id:x}", "revision": str(cluster.revision)}
            metadata = {f"fleetrecover-{key}": value for key, value in values.items()}
            self.bucket.add(f"{name}.zip", data, at=cluster.now, metadata=metadata)
        self.account()

    def stop_backups(self, places, intervals=1):
        self.stopped = set(places)
        self.pass_intervals(intervals)
        self.require_right_check()
        self.stopped = set()

    # --- the events ---

    def outage(self, choice):
        self.cluster.fault = "context deadline exceeded"
        self.stop_backups(self.cluster.hosts, 4 + choice % 2)
        assert self.type("prune --keep 1 --yes prod")[0] == 20
        self.cluster.fault = ""

    def wipe(self, choice):
        self.history = frozenset()
        self.cluster.set_revision(2)
        self.pass_intervals()
        if choice % 2:  # new writes overtake the old revision
            self.cluster.set_revision(200_000)

    def restore(self, choice):
        candidates = [each for each in self.taken if not each.is_misdated]
        chosen = candidates[-1 - 2 * choice % len(candidates)]
        # After a wipe only its time shows that a snapshot is later than the restored one.
        self.let_go |= {each for each in self.taken if each.is_misdated and each.revision < chosen.revision}
        self.restore_snapshot(chosen)

    def restore_snapshot(self, chosen):
        current = [each for each in self.taken if not self.is_lost(each)]
        self.cluster.restore(chosen.revision, chosen.time)
        self.history = chosen.history
        self.given_up |= {each for each in current if self.is_lost(each)}

    def replace_host(self, _choice):
        self.cluster.replace_host("etcd2")
        self.taken = [each for each in self.taken if each.place != "etcd2"]
        self.stop_backups(["etcd2"])
        assert self.type("schedule")[0] == 0

    def schedule_again(self, choice):
        if choice % 2:
            (self.cluster.directory / "etcd1" / CRON_ENTRY).unlink()
            self.stop_backups(["etcd1"])
        assert self.type(f"schedule {self.limits}")[0] == 0

    def let_snapshots_go(self, _choice):
        self.let_go |= {each for each in self.taken if each.name.startswith(PREFIX) and self.is_lost(each)}
        hosts = {node.host.address: node.name for node in self.cluster.survey().nodes}
        for line in re.findall(r"`(ssh [^`]*)`", self.type("status")[1]):
            *_, address, command = shlex.split(line)
            assert self.cluster.run_script(hosts[address], command).returncode == 0
        self.account(keep=0)
        self.pass_intervals()
        for host in self.cluster.hosts:  # each installation has taken one out of turn, which ages no other
            assert sum(name.startswith(PREFIX) for name in self.cluster.files(host)) <= self.keep + 4, "nothing expires"
        assert self.type("status")[0] == 0

    def second_cluster(self, choice):
        self.cluster.instance = "events"
        self.type("schedule --every 1h --keep 1" if choice % 2 else "unschedule")
        self.cluster.instance = "etcd"
        self.bucket.add("theirs.db", snapshot_at(7, "https://10.9.9.9:2380", member_id=77), at=self.cluster.now + 1)
        self.require_right_latest()

    def fail_uploads(self, _choice):
        self.stop_backups([BUCKET])

    def change_zone(self, choice):
        self.zone = (-8, -3.5, 0, 1, 5.75, 13)[choice]
        self.pass_intervals()
        self.save_from_workstation()
        self.require_right_latest()

    def wrong_clock(self, choice):
        self.cluster.skew["etcd2"] = 1000 * DAY if choice % 2 else -1000 * DAY
        self.pass_intervals(2)
        self.cluster.skew["etcd2"] = 0

    def prune(self, choice):
        self.cluster.write()
        self.cluster.store("etcd1", f"{stamp(self.cluster.now)}_etcd")
        self.cluster.store("etcd1", f"c-abcde-rl-abcde_{stamp(self.cluster.now)}")
        self.account()
        self.pass_intervals()
        self.save_from_workstation()
        keep = 1 + choice % 3
        assert self.type(f"prune --keep {keep} --by-hand --yes prod", keep)[0] == 0
        self.require_right_latest()

    # --- the events of the other makers ---

    def prune_rke_rounds(self, choice):
        for _ in range(3):
            self.makers.rke()
        keep = 2 + choice % 2
        assert self.type(f"prune --keep {keep} --yes prod", keep)[0] == 0

    def prune_without_limit(self, _choice):
        for _ in range(7):
            self.makers.rancher()
        before = {each for each in self.taken if (each.place, each.name) in self.makers.written}
        assert self.type("prune --yes prod", 6)[0] == 0
        assert before <= set(self.taken), "rule 2: nobody chose a limit for Rancher's snapshots"

    def restore_before_theirs(self, choice):
        take = (self.makers.rke, self.makers.rancher, self.makers.cron_job)[choice % 3]
        take()
        chosen = self.taken[-1]
        take()
        self.restore_snapshot(chosen)

    def copy_back(self, _choice):
        for _ in range(4):
            self.makers.rancher()
        self.makers.copy_back()
        self.require_right_latest()
        self.require_right_advice()

    def prune_copied_back(self, choice):
        for _ in range(5):
            self.makers.cron_job()
        self.makers.copy_back()
        self.require_right_latest()
        self.require_right_advice()
        keep = 1 + choice % 3
        assert self.type(f"prune --keep {keep} --by-hand --yes prod", keep)[0] == 0

    def leave_other_files(self, choice):
        self.makers.cron_job()
        if choice % 2:
            self.makers.begin_rke_zip()
        self.require_right_latest()
        self.require_right_advice()
        self.require_right_check()

    def crowd_bucket(self, _choice):
        self.makers.rancher(uploads=True)
        self.makers.upload_other_clusters()
        self.require_right_latest()
        self.require_right_check()

    def fail_listing(self, _choice):
        self.makers.cron_job()
        self.cluster.unlistable = {"etcd1"}
        with pytest.raises(Refused, match="etcd1"):
            self.require_right_latest()
        self.cluster.unlistable = set()

    def share_directory(self, _choice):
        own, other = (self.cluster.path_of(host, "") for host in ("etcd2", "etcd1"))
        aside = own.rename(own.with_name("aside"))
        own.symlink_to(other)
        assert self.cluster.type("schedule")[0] == 20, "rule 2: each host would count and delete the other's files"
        own.unlink()
        aside.rename(own)


THEIR_EVENTS = [
    *("prune_rke_rounds", "prune_without_limit", "restore_before_theirs", "copy_back", "leave_other_files"),
    *("crowd_bucket", "fail_listing", "share_directory"),
]
EVENTS = [
    *("outage", "wipe", "restore", "restore", "replace_host", "schedule_again", "let_snapshots_go"),
    *("second_cluster", "fail_uploads", "change_zone", "wrong_clock", "prune", "prune"),
    *THEIR_EVENTS,
]
_MAY_LEAVE_A_WARNING = ("outage", "second_cluster", "fail_uploads", "wrong_clock")


@pytest.mark.long
@pytest.mark.parametrize("number", [1, *(pytest.param(each, marks=pytest.mark.slow) for each in range(2, 9))])
def test_backups_keep_their_rules_for_a_year(number, tmp_path_factory, capsys):
    @seed(number)
    @settings(
        max_examples=1, phases=[Phase.generate], deadline=None, database=None, suppress_health_check=list(HealthCheck)
    )
    @given(
        events=st.permutations(EVENTS),
        choices=st.tuples(*[st.integers(0, 5)] * len(EVENTS)),
        limits=st.sampled_from(list(LIMITS)),
        zone=st.sampled_from([8, -5]),
    )
    def live(events, choices, limits, zone):
        assume(any(choices))  # Hypothesis begins every seed with the same, simplest example
        with pytest.MonkeyPatch.context() as patch:
            cluster = BackedUpCluster(tmp_path_factory.mktemp("year"), patch, capsys)
            end = cluster.now + 365 * DAY
            year = Year(cluster, MemoryBucket(patch), limits, zone, CRON_FORMS[number % len(CRON_FORMS)])
            year.save_from_workstation()
            for event, choice in zip(events, choices, strict=True):
                note(f"{stamp(cluster.now)} {event}")
                getattr(year, event)(choice)
                year.pass_intervals()
                year.save_from_workstation()
                if event in _MAY_LEAVE_A_WARNING:
                    year.require_right_check()
            year.pass_intervals(math.ceil((end - cluster.now) / EVERY))
            year.require_right_latest()
            year.require_right_check()
            assert "theirs.db" in year.bucket.objects

    live()


@pytest.mark.slow
@pytest.mark.parametrize("choice", range(3))
@pytest.mark.parametrize("event", THEIR_EVENTS)
def test_each_event_of_another_maker_keeps_the_rules(event, choice, tmp_path, monkeypatch, capsys):
    year = Year(BackedUpCluster(tmp_path, monkeypatch, capsys), MemoryBucket(monkeypatch), "", 0)
    year.save_from_workstation()
    getattr(year, event)(choice)
    year.pass_intervals()
    year.require_right_latest()


@pytest.mark.slow
@pytest.mark.parametrize("choice", [0, 2])
@pytest.mark.parametrize("event", ["prune_copied_back", "restore_before_theirs", "leave_other_files"])
@pytest.mark.parametrize("form", CRON_FORMS)
def test_each_name_of_a_cron_job_keeps_the_rules(form, event, choice, tmp_path, monkeypatch, capsys):
    year = Year(BackedUpCluster(tmp_path, monkeypatch, capsys), MemoryBucket(monkeypatch), "", 0, form)
    year.save_from_workstation()
    getattr(year, event)(choice)
    year.pass_intervals()
    year.require_right_latest()
