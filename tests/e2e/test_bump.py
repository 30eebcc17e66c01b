"""A survivor that lagged, on real hosts: the revision does not fall, and it is raised once however often the run is killed."""

import json

import pytest

from fleetrecover.lab import Lab
from fleetrecover.shell.schedule import BUMP_STEP
from tests.e2e.builders import assert_watchers_list_again
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import by_clock, content, restored, saved
from tests.e2e.tool import tree_hash
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]

MEMBER = "/var/lib/etcd/member"
LATE = 30


def revision(lab: Lab, host: str = "etcd1") -> int:
    return int(json.loads(lab.etcdctl(host, "get", "none", "-w", "json").stdout)["header"]["revision"])


def lag_and_lose(lab: Lab) -> tuple[dict[str, str], int]:
    """Stop etcd1, write on, and lose the other two disks. Returns etcd1's keys and its revision."""
    kept = lab.client().fill("/kept/", 20, host="etcd1")
    own = revision(lab)
    lab.shell("etcd1", "docker stop etcd")
    for number in range(LATE):
        lab.client().put(f"/late/{number}", "x", "etcd2")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, f"docker kill etcd; rm -rf {MEMBER}")
    return kept, own


@pytest.mark.slow
@pytest.mark.parametrize(("method", "version"), [("reset", "3.4.23"), ("reseed", "3.2.21"), ("reseed", "3.6.14")])
def test_the_revision_rises_past_what_the_lost_members_handed_out(fleet: Fleet, method: str, version: str) -> None:
    lab, tool = fleet(3, version)
    kept, own = lag_and_lose(lab)
    tree = tree_hash(lab, "etcd1", MEMBER)
    done = tool.recover(lab.name, "--method", method).document
    bump = by_clock(done["run"])
    assert done["revision"] == {"action": "raised", "bump": bump}
    assert (done["revision_before"], done["revision_after"]) == (own, own + bump)
    assert_watchers_list_again(lab, own + LATE)
    run = f"/var/lib/etcd.fleetrecover/{done['run']}"
    assert tree_hash(lab, "etcd1", f"{run}/original/member") == tree
    assert "bumped" not in lab.shell("etcd1", f"ls {run}")

    # A member that joins later must get the bump, too, although the log is short enough to be sent whole.
    lab.shell("etcd3", f"docker kill etcd; rm -rf {MEMBER}")
    assert tool.recover(lab.name).document["revision"] is None
    assert revision(lab, "etcd3") == own + bump
    assert_whole(lab, tool, kept)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("method", "points"),
    [
        (
            "reseed",
            [
                Point("BumpSeed", "etcd1", "seed-settle"),
                Point("BumpSeed", "etcd1", "bump-database"),
                Point("BumpSeed", "etcd1", "booted-to-bumped"),
                Point("ProveSeed", "etcd1", "write-proof"),
                Point("AdoptSeed", "etcd1", "adopt"),
            ],
        ),
        (
            "reset",
            [
                Point("Quarantine", "etcd1", "bump-database"),
                Point("Quarantine", "etcd1", "write-proof"),
                Point("Adopt", "etcd1", "adopt"),
            ],
        ),
    ],
)
def test_a_run_that_is_killed_at_each_step_bumps_once(fleet: Fleet, method: str, points: list[Point]) -> None:
    lab, tool = fleet(3, "3.5.16")
    kept, own = lag_and_lose(lab)
    for point in points:
        killed(lab, point, "recover", "--method", method)
    done = tool.recover(lab.name, "--method", method).document
    assert (done["revision"]["bump"], done["revision_after"]) == (by_clock(done["run"]), own + by_clock(done["run"]))
    assert_whole(lab, tool, kept)


@pytest.mark.slow
def test_a_resumed_run_keeps_the_bumped_copy_and_the_staged_data(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.4.23")
    kept, own = lag_and_lose(lab)
    killed(lab, Point("ProveSeed", "etcd1", "write-proof"), "recover")
    done = tool.recover(lab.name).document
    staged = [step["detail"] for step in done["steps"] if step["step"] == "SeedData" and step["node"] == "etcd1"]
    assert staged[0].endswith("already staged")  # a second bump would have given other bytes
    assert done["revision_after"] == own + by_clock(done["run"])
    assert_whole(lab, tool, kept)


@pytest.mark.slow
def test_a_sole_member_is_bumped_once_and_further_after_an_undo(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.4.23")
    kept, own = lag_and_lose(lab)
    for name in ("etcd2", "etcd3"):  # or they would start a new, empty cluster when they are back
        lab.shell(name, "docker update --restart=no etcd")
    lab.power_off("etcd2", "etcd3")
    words = ("--method", "reseed", "--dead", "etcd2", "--dead", "etcd3")
    killed(lab, Point("BumpBooted", "etcd1", "bump-database"), "recover", *words)
    done = tool.recover(lab.name, *words).document
    assert done["revision_after"] == own + by_clock(done["run"])
    lab.client().put("/after", "x", "etcd1")
    lab.power_on("etcd2", "etcd3")
    undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
    said = " ".join((undone.out + undone.err).split())
    assert "1 revision was written since the recovery" in said
    assert "the revision goes back down" in said
    again = tool.recover(lab.name).document
    assert again["revision_after"] == max(own + by_clock(again["run"]), done["revision_after"] + BUMP_STEP)
    assert_whole(lab, tool, kept)


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.4.23", "3.5.16"])
def test_every_restore_raises_the_revision_past_the_one_before(fleet: Fleet, version: str) -> None:
    """3.4.23 has no --bump-revision. That of 3.5.16 would miscount a snapshot that was taken right after a bump."""
    lab, tool = fleet(3, version)
    _, own = lag_and_lose(lab)
    first = tool.recover(lab.name).document["revision_after"]
    saved(tool, "bumped")
    keys = content(lab, "etcd1")
    seen = lab.client().put("/later", "x")
    words = ("snapshot", "restore", "bumped", "--replace-living")
    killed(lab, Point("RestoreAndBump", "etcd2", "bump-database"), *words)
    done = restored(tool, lab, *words[2:])
    assert done["revision_after"] == max(own + by_clock(done["run"]), first + BUMP_STEP) > seen
    assert [content(lab, host.name) for host in lab.hosts] == [keys] * 3
    assert_watchers_list_again(lab, seen)
    for host in lab.hosts:  # no disk remembers the earlier bumps
        lab.shell(host.name, "docker kill etcd; rm -rf /var/lib/etcd/member /var/lib/etcd.fleetrecover")
    assert restored(tool, lab, *words[2:])["revision_after"] > done["revision_after"]
    assert_watchers_list_again(lab, done["revision_after"])


@pytest.mark.slow
def test_a_chosen_amount_is_exact_and_only_that_lowers_fifteen_digits(fleet: Fleet, tmp_path) -> None:
    lab, tool = fleet(3, "3.5.16")
    lab.client().put("/first", "x")
    early = saved(tool, "early")["revision"]
    _, own = lag_and_lose(lab)
    plan, fifteen = str(tmp_path / "plan.json"), 626_752_030_000_000
    planned = tool.run("plan", "--bump-revision", str(fifteen), "-o", plan)
    assert "14 digits" in " ".join(planned.out.split()) and "--bump-revision" in planned.err
    assert tool.run("recover", "--plan", plan, "--yes", lab.name).code == 20
    done = tool.recover(lab.name, "--plan", plan, "--bump-revision", str(fifteen)).document
    assert done["revision_after"] == own + fifteen
    for host in lab.hosts:  # only the journal remembers it
        lab.shell(host.name, "docker kill etcd; rm -rf /var/lib/etcd/member /var/lib/etcd.fleetrecover")
    assert restored(tool, lab, "early")["revision_after"] > own + fifteen
    lowered = tool.run("snapshot", "restore", "early", "--replace-living", "--bump-revision", "1000", "--yes", lab.name)
    assert lowered.code == 0 and "Restart every client" in " ".join(lowered.err.split()), lowered.err
    assert revision(lab) == early + 1000
    assert tool.run("verify").code == 0
