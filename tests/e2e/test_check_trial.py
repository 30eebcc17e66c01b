"""`check --trial` on real hosts. One lab goes through every state, while clients write."""

import signal
import time
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.drill import query_leader
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool
from tests.e2e.work import Work
from tests.schemas import check
from tests.snapshots.s3 import serving

pytestmark = [pytest.mark.lab, pytest.mark.slow]
HOSTS = ("etcd1", "etcd2", "etcd3")
SNAPSHOTS = "/opt/rke/etcd-snapshots"


def remains(lab: Lab) -> list[str]:
    script = "docker ps -a --format '{{.Names}}' | grep trial; ls -d /var/lib/etcd.* 2>/dev/null; true"
    return [name for host in HOSTS for name in lab.shell(host, script).split()]


def starts(lab: Lab) -> list[str]:
    return [lab.shell(host, "docker inspect -f '{{.State.StartedAt}}' etcd") for host in HOSTS]


def tried(tool: Tool, code: int, *words: str) -> dict[str, Any]:
    ran = tool.run("check", "--trial", "--json", *words)
    assert ran.code == code, ran.out + ran.err
    check("check", ran.document)
    return ran.document["trial"]


def test_a_trial_proves_a_snapshot_and_leaves_the_cluster_alone(
    fleet: Fleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, tool = fleet(3, "3.5.16")
    keys = lab.client().fill("/before/", 200)
    revision = saved(tool, "good")["revision"]
    started, journals = starts(lab), sorted(tmp_path.rglob("*.jsonl"))
    with Work(lab) as work:
        work.wait_for_writes()

        # A healthy cluster. Two trials run at once.
        first = tool.start("check", "--trial", "--prometheus", str(tmp_path / "trial.prom"))
        second = tool.start("check", "--trial")
        out, err = first.communicate(timeout=300)
        second_out, second_err = second.communicate(timeout=300)
        assert first.returncode == 0, out + err
        assert second.returncode == 0, second_out + second_err
        assert f"keys: {len(keys)}" in " ".join(out.split())
        assert f'fleetrecover_trial_keys{{cluster="{lab.name}"}} {len(keys)}\n' in (tmp_path / "trial.prom").read_text()
        assert remains(lab) == []

        # A killed trial. What it leaves fails no verification, and the next trial removes it.
        killed = tool.start("check", "--trial")
        deadline = time.monotonic() + 120
        while not any("quarantine" in name for name in remains(lab)):
            assert killed.poll() is None and time.monotonic() < deadline
        killed.send_signal(signal.SIGKILL)
        killed.communicate()
        assert remains(lab) != []
        assert [lab.shell(host, "ls -d /var/lib/etcd.*/hold 2>/dev/null; true").strip() for host in HOSTS] == [""] * 3
        work.assert_healthy(tool)
        trial = tried(tool, 0)
        assert (trial["ok"], trial["keys"]) == (True, len(keys))
        assert trial["revision"] == revision
        assert trial["node"] != query_leader(lab)
        assert remains(lab) == []

        # Too little space. Each host's commands see a small disk at the data's path, and etcd keeps the real one.
        for host in HOSTS:
            lab.shell(host, "mkdir /var/lib/held && mount --bind /var/lib/etcd /var/lib/held")
            lab.shell(host, "mount -t tmpfs -o size=140m small /var/lib/etcd && mkdir /var/lib/etcd/member")
            lab.shell(host, "mount --bind /var/lib/held/member /var/lib/etcd/member")
        try:
            trial = tool.run("check", "--trial", "--json").document["trial"]
        finally:
            for host in HOSTS:
                lab.shell(host, "umount /var/lib/etcd/member /var/lib/etcd /var/lib/held && rmdir /var/lib/held")
        assert (trial["ok"], trial["node"]) == (False, None)
        assert trial["error"].count("keep 15% of the disk free") == 3

        # A snapshot whose checksum does not match.
        for host in HOSTS:
            lab.shell(host, f"for f in {SNAPSHOTS}/good*; do printf damage | dd of=$f bs=1 seek=300 conv=notrunc; done")
        trial = tried(tool, 10)
        assert (trial["ok"], trial["keys"]) == (False, None)
        assert remains(lab) == []
        assert sorted(tmp_path.rglob("*.jsonl")) == journals

        # The only intact snapshot is in a bucket.
        with serving(tmp_path, monkeypatch, tls=True) as server:
            inventory = tmp_path / "bucket.toml"
            inventory.write_text(lab.inventory.read_text() + server.table)
            with_bucket = Tool(inventory, tmp_path / "state")
            saved(with_bucket, "uploaded")
            for host in HOSTS:
                lab.shell(host, f"rm {SNAPSHOTS}/*")
            trial = tried(with_bucket, 0)
        assert "uploaded" in trial["snapshot"]
        assert trial["keys"] > len(keys)
        assert remains(lab) == []
        work.wait_for_writes()
    assert starts(lab) == started
