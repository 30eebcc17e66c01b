"""What the steps do that ask besides acting: in which order, what they believe, and when they stop."""

import json
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply import reset
from fleetrecover.apply.start import unblock_held_units
from fleetrecover.docker.rewrite import derive_isolated_container
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import CommandFailed, OutcomeUnknown, Refused
from fleetrecover.etcd.log import Append, HardState
from fleetrecover.model import Command, Host
from fleetrecover.shell.base import TIMED_OUT
from tests.apply.builders import JOIN, OWN, PATHS, URL, Bench, Onlooker, quarantine_answers
from tests.fakes.cluster import Cluster, Engine, Listed
from tests.fakes.logs import log
from tests.fakes.transport import failed

BASE = ("etcd1", PATHS, "/d")
SPEC = require_container_spec(OWN[1].spec)
FORCED = replace(SPEC, command=(*(SPEC.command or ()), "--force-new-cluster"))


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    members = [Listed(1, "n1", URL[1]), Listed(7, "", URL[2], learner=True)]
    made = Bench(tmp_path, Cluster(members, {"etcd1": Engine(), "etcd2": Engine()}, {"etcd1": 1, "etcd2": 7}))
    yield made
    made.journal.close()


def answer(bench: Bench, host: str = "etcd1", **answers: Any) -> None:
    for name, given in answers.items():
        bench.transport.script(host, name.replace("_", "-"), given)


# --- the reset ---


def test_a_reset_stops_the_isolated_etcd_before_marking_the_copy_as_reset(bench: Bench) -> None:
    """What runs on the copy is stopped before the copy is called good; the container goes last."""
    spec = derive_isolated_container(SPEC, name="q", data_host_path="/copy", labels={})
    more = dict.fromkeys(("work-to-booted", "run q", "stop", "write-proof", "booted-to-reset"), b"")
    for name, given in (quarantine_answers() | more).items():
        bench.transport.script("etcd1", name, given)
    step = s.ResetInIsolation(*BASE, spec, "q", 1, 40)
    assert bench.driver.call_step_handler(step) == "revision 41, hash 7, etcd 3.4.23"
    assert bench.transport.held == [
        ("remove-container", "work-to-booted", "run q"),
        ("container-state", "endpoint-health", "endpoint-status", "member-list", "hashkv"),
        ("stop", "write-proof", "booted-to-reset", "remove-container"),
    ]
    [health] = [asked.command for asked in bench.transport.asked if asked.name == "endpoint-health"]
    assert health.timeout == limits.STATUS + limits.ETCDCTL_MORE + limits.INSIST, "it waits on the node itself"
    bench.transport.asked.clear()
    with pytest.raises(Refused, match="needs an isolated container, but etcd has --network=host"):
        bench.driver.call_step_handler(replace(step, spec=FORCED))
    assert bench.names() == []


@pytest.mark.parametrize("appends", [True, False])
def test_the_commit_index_is_advanced_before_the_wal_is_reread(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, appends: bool
) -> None:
    monkeypatch.setattr(reset, "read_remote_log", lambda *_: log(1, [(3, 60)], commit=60))
    answer(bench, raise_commit=b"", member_files=b"", partial_to_work=b"")
    append = Append("0.wal", 8, b"record", False, HardState(3, 1, 60)) if appends else None
    assert bench.driver.call_step_handler(s.RaiseCommit(*BASE, append, 3, 60)) == "commit 60"
    assert bench.transport.names() == ["raise-commit"] * appends + ["member-files", "partial-to-work"]


# --- starts ---


@pytest.mark.parametrize(("ours", "does"), [("r1", "start"), ("r0", "run etcd"), ("", "run etcd")])
def test_a_rebuilt_container_is_created_once_and_afterwards_only_started(bench: Bench, ours: str, does: str) -> None:
    if ours:
        bench.cluster.engines["etcd1"].containers["etcd"] = ("exited", ours, "j")
    step = s.StartRebuilt(*BASE, replace(SPEC, restart=""), "etcd", "unless-stopped", "it had the force flag")
    bench.now = 3.0
    assert bench.driver.call_step_handler(step) == "etcd, rebuilt: it had the force flag"
    assert bench.names() == [does, "endpoint-health"]
    assert bench.driver.moments == {"writable": 3.0}
    made = bench.transport.asked[1].command.script
    assert ("--restart=unless-stopped" in made) is (does == "run etcd")
    bench.transport.asked.clear()
    with pytest.raises(Refused, match="--force-new-cluster is set on etcd, which would serve clients"):
        bench.driver.call_step_handler(replace(step, spec=FORCED))
    assert bench.names() == []


def test_a_restarted_original_container_is_queried_under_its_own_name(bench: Bench) -> None:
    bench.driver.call_step_handler(JOIN)
    answer(bench, "etcd2", start=b"")
    bench.transport.asked.clear()
    bench.driver.call_step_handler(
        s.StartOriginal("etcd2", PATHS, "/d", "own2", "etcd", "always", replaces="etcd-gone")
    )
    assert bench.names()[0] == "start", "there is nothing to remove"
    [health] = [asked.command.display_text for asked in bench.transport.asked if asked.name == "endpoint-health"]
    assert " etcd etcdctl " in health


def test_the_quorum_step_waits_until_a_leader_is_elected(bench: Bench) -> None:
    del bench.cluster.serving["etcd1"]
    bench.now = 3.0
    assert bench.driver.call_step_handler(s.AwaitQuorum(*BASE, ("etcd1", "etcd2"))) == "leader elected"
    assert bench.driver.moments == {"writable": 3.0}


# --- units ---


@pytest.mark.parametrize(("said", "told"), [("started\n", "etcd.service, started"), ("", "etcd.service")])
@pytest.mark.parametrize("waits", [True, False])
def test_a_released_unit_is_waited_for_only_if_it_should_run(bench: Bench, said: str, told: str, waits: bool) -> None:
    answer(bench, release_unit=said)
    step = s.ReleaseUnit(*BASE, "etcd.service", "etcd", starts=True, remakes=True, waits=waits)
    assert bench.driver.call_step_handler(step) == told
    assert bench.names() == ["release-unit", *["endpoint-health"] * waits]


def test_units_held_by_an_aborted_run_are_released_one_by_one(bench: Bench) -> None:
    """Nothing was stopped: nothing is waited for, and no container is taken for one that the unit makes anew."""
    answer(bench, "etcd1", release_unit=failed(1, "Failed to connect to bus"))
    answer(bench, "etcd2", release_unit=b"")
    bench.driver.events = seen = Onlooker()
    holds = [s.HoldUnit(name, PATHS, "/d", "etcd.service") for name in ("etcd1", "etcd2")]
    held = s.build_stage("hold", "Hold the units", [[holds[0], s.BackUpData(*BASE)], [holds[1]]])
    assert held is not None
    unblock_held_units(bench.driver, held)
    gone = [
        s.ReleaseUnit(name, PATHS, "/d", "etcd.service", "", starts=False, remakes=False, waits=False)
        for name in ("etcd1", "etcd2")
    ]
    assert (seen.of("fails"), seen.of("ends")) == (gone[:1], gone[1:])


# --- images and files ---


@pytest.mark.parametrize(
    ("here", "there", "wanted", "brings"),
    [
        ({"etcd:3": "sha256:1"}, {}, "sha256:1", ""),
        ({"etcd:3": "sha256:9"}, {}, "sha256:1", ""),
        ({}, {"etcd:3": "sha256:1"}, "sha256:1", "etcd:3"),
        ({}, {"etcd:3": "sha256:9"}, "", "etcd:3"),
        ({}, {"etcd:3": "sha256:9", "sha256:1": "sha256:1"}, "sha256:1", "sha256:1"),  # the tag has moved on
        ({}, {"sha256:1": "sha256:1"}, "sha256:1", "sha256:1"),
        ({}, {"etcd:3": "sha256:9"}, "sha256:1", None),
        ({}, {}, "sha256:1", None),
        ({}, {}, "", None),
    ],
)
def test_the_exact_image_is_copied_and_not_another_with_the_same_tag(
    bench: Bench, here: dict[str, str], there: dict[str, str], wanted: str, brings: str | None
) -> None:
    def has(host: Host, command: Command) -> object:
        reference = shlex.split(command.script)[4]
        assert reference, "an image without a name is asked for"
        found = {"etcd1": here, "etcd2": there}[host.name].get(reference)
        return json.dumps([{"Id": found}]) if found else failed(1)

    for host in ("etcd1", "etcd2"):
        answer(bench, host, has_image=has, image_save=b"x" * 2_000_000, image_load=b"")
    bench.driver.events = seen = Onlooker()
    step = s.EnsureImage(*BASE, "etcd:3", wanted, "etcd2")
    if brings is None:
        with pytest.raises(CommandFailed, match="the image etcd:3 is missing here and on etcd2") as refused:
            bench.driver.call_step_handler(step)
        assert "docker pull etcd:3" in (refused.value.hint or "")
        return
    assert bench.driver.call_step_handler(step) == ("etcd:3 from etcd2, 2 MB" if brings else "already present")
    saved = [asked.command.script for asked in bench.transport.asked if asked.name == "image-save"]
    assert saved == ([f"docker save {brings}\n"] if brings else [])
    assert seen.of("note") == ["etcd1: copying the image etcd:3 from etcd2"] * bool(brings)


@pytest.mark.parametrize("failing", ["image_save", "image_load"])
def test_a_failed_copy_of_the_image_counts_against_the_host_that_lacks_it(bench: Bench, failing: str) -> None:
    bench.driver.events = Onlooker()
    copy = {"image_save": b"x", "image_load": b"", failing: failed(1)}
    answer(bench, "etcd1", has_image=failed(1), **copy)
    answer(bench, "etcd2", has_image=json.dumps([{"Id": "sha256:1"}]), **copy)
    with pytest.raises(CommandFailed, match="the image etcd:3 could not be copied from etcd2") as raised:
        bench.driver.call_step_handler(s.EnsureImage(*BASE, "etcd:3", "", "etcd2"))
    assert raised.value.host == "etcd1"
    assert "docker pull etcd:3" in (raised.value.hint or "")


def test_a_source_that_is_lost_while_its_image_is_copied_is_at_fault(bench: Bench) -> None:
    bench.driver.events = Onlooker()
    answer(bench, "etcd1", has_image=failed(1), image_load=b"")
    answer(bench, "etcd2", has_image=json.dumps([{"Id": "sha256:1"}]), image_save=OutcomeUnknown("etcd2", "dropped"))
    with pytest.raises(OutcomeUnknown, match="etcd2: dropped"):
        bench.driver.call_step_handler(s.EnsureImage(*BASE, "etcd:3", "", "etcd2"))


def test_files_that_are_missing_are_named(bench: Bench) -> None:
    step = s.CheckFiles(*BASE, ("/ssl/ca.pem", "/ssl/etcd.pem"))
    answer(bench, missing_files=[b"", b"/ssl/ca.pem\n/ssl/etcd.pem\n"])
    assert bench.driver.call_step_handler(step) == "2 files"
    with pytest.raises(CommandFailed, match=r"are missing: /ssl/ca\.pem, /ssl/etcd\.pem"):
        bench.driver.call_step_handler(step)


# --- what lives by etcd ---

API, SCHEDULER = "kube-apiserver", "kube-scheduler"
DEPENDENTS = s.StartDependents(*BASE, (s.ROLLING, API, SCHEDULER))


def up(*names: str, at: int = 1, state: str = "running") -> str:
    return "".join(f"/{name} id {state} always 2026-01-01T00:00:0{at}Z 0\n" for name in names)


def test_dependents_that_were_running_are_restarted_with_rolling_snapshots_last(bench: Bench) -> None:
    """A snapshot that is taken too early pushes a good one out."""
    answer(bench, restore_state=f"part=adopted\nstopped={s.ROLLING}\nstopped={API}\n", start_neighbours=b"")
    answer(bench, neighbours=up(API, s.ROLLING), snapshot_listing="real=/s\n")
    bench.now = 3.0
    assert bench.driver.call_step_handler(DEPENDENTS) == f"{API}, {s.ROLLING} running"
    [started] = [asked.command.display_text for asked in bench.transport.asked if asked.name == "start-neighbours"]
    assert started.index(API) < started.index(s.ROLLING)
    assert SCHEDULER not in started
    assert bench.now == 3.0 + limits.SETTLE


def test_rolling_snapshots_stay_stopped_while_their_directory_is_a_dead_mount(bench: Bench) -> None:
    """Starting that container would never end."""
    answer(bench, restore_state=f"part=adopted\nstopped={s.ROLLING}\nstopped={API}\n", start_neighbours=b"")
    answer(bench, neighbours=up(API), snapshot_listing=failed(TIMED_OUT, ""))
    assert bench.driver.call_step_handler(DEPENDENTS) == f"{API} running"


def test_no_dependent_is_started_if_none_was_running(bench: Bench) -> None:
    answer(bench, restore_state=b"part=adopted\n")
    assert bench.driver.call_step_handler(DEPENDENTS) == "none was running"
    assert bench.transport.names() == ["restore-state"]


@pytest.mark.parametrize(
    ("before", "after", "ill"),
    [
        (up(API, SCHEDULER), up(API, SCHEDULER), ""),
        (up(API), up(API, SCHEDULER), ""),  # it came a moment later
        (up(API, SCHEDULER), up(API), SCHEDULER),
        (up(API, SCHEDULER), up(API) + up(SCHEDULER, state="exited"), SCHEDULER),
        (up(API, SCHEDULER), up(SCHEDULER) + up(API, at=3), API),  # it has ended and was started again meanwhile
        (up(API, SCHEDULER), "", f"{API}, {SCHEDULER}"),
    ],
)
def test_a_dependent_that_does_not_stay_up_is_named_in_the_error(
    bench: Bench, before: str, after: str, ill: str
) -> None:
    answer(bench, restore_state=f"stopped={API}\nstopped={SCHEDULER}\n", start_neighbours=b"")
    answer(bench, neighbours=[before, after])
    if not ill:
        assert bench.driver.call_step_handler(DEPENDENTS) == f"{API}, {SCHEDULER} running"
        return
    first = ill.partition(",")[0]
    with pytest.raises(CommandFailed, match=f"etcd1: {ill} did not stay up: container {first} is gone"):
        bench.driver.call_step_handler(DEPENDENTS)
