"""Recovery, repair, snapshots and verification of real clusters that have etcd's authentication enabled."""

import gzip
import json
import secrets
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from fleetrecover.lab import rke
from fleetrecover.lab.system import list_all_pids
from tests.e2e.snapshots import content, destroy, empty_hosts, restored, saved, wait
from tests.e2e.tool import Tool
from tests.snapshots.s3 import serving
from tests.terminal import on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]

PASSWORD = f"pw-{secrets.token_hex(8)}"


@pytest.fixture(autouse=True)
def no_login(monkeypatch):
    monkeypatch.delenv("ETCDCTL_USER", raising=False)
    monkeypatch.delenv("ETCDCTL_PASSWORD", raising=False)


def enable(lab, *admins):
    """Write some keys, add users and roles, and enable authentication. Return the keys."""
    lab.client().fill("/k/", 50, 50)
    keys = content(lab, "etcd1")
    lines = [f"user add root:{PASSWORD}", "role add root", "user grant-role root root"]
    lines += [
        "user add app:app",
        "role add reader",
        "role grant-permission reader read /k/ /k0",
        "user grant-role app reader",
    ]
    lines += [line for name in admins for line in (f"user add {name}:unused", f"user grant-role {name} root")]
    for line in (*lines, "auth enable"):
        done = lab.etcdctl("etcd1", *line.split())
        assert done.returncode == 0, done.stderr
    return keys


def assert_intact(lab, keys):
    """Every member has the keys, and the user `app` can still read them and still cannot write."""
    for host in lab.hosts:
        read = lab.etcdctl(host.name, "--user=app:app", "get", "/k/", "--prefix", "-w", "json")
        assert read.returncode == 0, read.stderr
        assert {kv["key"]: kv["value"] for kv in json.loads(read.stdout)["kvs"]} == keys
    assert "permission denied" in lab.etcdctl("etcd2", "--user=app:app", "put", "/k/x", "y").stderr


def lose_two(lab):
    lab.wipe("etcd2")
    lab.wipe("etcd3")


@contextmanager
def watching(*needles):
    """Yield the set of those needles that are seen on a command line. The lab's hosts are namespaces of this machine."""
    seen, stop = set(), threading.Event()

    def watch():
        while not stop.wait(0.02):
            for pid in list_all_pids():
                with suppress(OSError):
                    line = Path(f"/proc/{pid}/cmdline").read_bytes()
                    seen.update(needle for needle in needles if needle.encode() in line)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield seen
    finally:
        stop.set()
        thread.join()


def test_neither_the_password_nor_the_s3_secret_gets_out(fleet, tmp_path, monkeypatch):
    lab, _ = fleet(3, "3.5.16")
    keys, out = enable(lab), tmp_path / "out"
    out.mkdir()
    monkeypatch.setenv("ETCDCTL_USER", f"root:{PASSWORD}")
    by_name = "-e\0ETCDCTL_USER\0"  # proves that the watcher sees the commands that log in
    with serving(tmp_path, monkeypatch) as server, watching(PASSWORD, server.secret, by_name) as seen:
        (out / "hosts.toml").write_text(lab.inventory.read_text() + server.table)
        tool, printed = Tool(out / "hosts.toml", out / "state"), []

        def run(*words):
            ran = tool.run(*words, "-v", "--log", str(out / f"{len(printed)}.log"))
            assert ran.code == 0, ran.err
            printed.append(ran.out + ran.err)

        run("snapshot", "save", "nightly")
        lose_two(lab)
        run("plan", "-o", str(out / "plan.json"))
        run("recover", "--yes", lab.name)
        run("survey", "--save", str(out / "survey.json"))
        on_node = lab.shell(
            "etcd1", "cat /var/lib/etcd.fleetrecover/*/*.json; docker inspect etcd; docker logs etcd 2>&1"
        )
        empty_hosts(lab)
        run("snapshot", "restore", "s3://backups/prod/nightly.zip", "--yes", lab.name)
        journals = list(out.glob("state/*/r*.jsonl"))
        for journal in journals:
            run("report", journal.stem, "--html", str(out / f"{journal.stem}.html"))
            run("support", journal.stem, "-o", str(out / f"{journal.stem}.tar.gz"))
    assert (seen, len(journals)) == ({by_name}, 2)
    texts = {path: path.read_bytes() for path in out.rglob("*") if path.is_file()}
    texts |= {path: gzip.decompress(data) for path, data in texts.items() if path.suffix == ".gz"}
    texts |= {"output": "".join(printed).encode(), "node": on_node.encode()}
    assert [name for name, data in texts.items() if PASSWORD.encode() in data or server.secret.encode() in data] == []
    assert_intact(lab, keys)


@pytest.mark.parametrize(
    ("version", "runtime", "method"), [("3.3.25", "docker", "reset"), ("3.6.14", "systemd", "reseed")]
)
def test_commands_work_with_the_etcd_password_and_refuse_a_wrong_one(fleet, monkeypatch, version, runtime, method):
    lab, tool = fleet(3, version, runtime=runtime)
    keys = enable(lab)
    assert "ETCDCTL_USER" in tool.run("check", "--json").out
    monkeypatch.setenv("ETCDCTL_USER", "root:mistyped")
    wrong = tool.run("verify")
    assert wrong.code == 3, wrong.err
    assert "rejected the password" in wrong.err, wrong.err
    monkeypatch.setenv("ETCDCTL_USER", f"root:{PASSWORD}")
    saved(tool, "snap")

    lab.wipe("etcd3")
    tool.recover(lab.name)
    lose_two(lab)
    monkeypatch.delenv("ETCDCTL_USER")
    for words in (("recover",), ("snapshot", "restore", "snap")):
        refused = tool.run(*words, "--yes", lab.name)
        assert refused.code in (12, 20), refused.err
        assert "ETCDCTL_USER" in refused.err, refused.err
    monkeypatch.setenv("ETCDCTL_USER", f"root:{PASSWORD}")
    assert tool.recover(lab.name, "--method", method).document["hash_equal"] is True
    assert_intact(lab, keys)
    assert restored(tool, lab, "snap", "--replace-living")["hash_equal"] is True
    assert_intact(lab, keys)


def test_a_certificate_whose_cn_is_an_administrator_needs_no_password(fleet):
    lab, tool = fleet(3, "3.5.30")
    keys = enable(lab, rke.ETCD_COMMON_NAME)
    lose_two(lab)
    saved(tool, "without-quorum")
    assert tool.recover(lab.name).document["hash_equal"] is True
    assert_intact(lab, keys)
    destroy(lab)
    assert restored(tool, lab, "without-quorum")["hash_equal"] is True
    assert_intact(lab, keys)


def test_the_schedule_logs_in_and_a_wrong_password_only_delays_a_recovery(fleet, monkeypatch):
    lab, tool = fleet(3, "3.4.23")
    keys = enable(lab)
    monkeypatch.setenv("ETCDCTL_USER", f"root:{PASSWORD}")
    assert tool.run("snapshot", "schedule", "--every", "1h").code == 0
    wait(lambda: "outcome=" in lab.shell("etcd1", "cat /opt/rke/fleetrecover/state || true"), 90)
    assert "outcome=saved" in lab.shell("etcd1", "cat /opt/rke/fleetrecover/state")
    assert lab.shell("etcd1", "stat -c %a /opt/rke/fleetrecover/login").strip() == "600"
    assert tool.run("snapshot", "unschedule").code == 0
    assert not lab.host("etcd1").path("/opt/rke/fleetrecover/login").exists()

    lose_two(lab)
    monkeypatch.setenv("ETCDCTL_USER", "root:mistyped")
    stopped = tool.run("recover", "--yes", lab.name)
    assert stopped.code == 21, stopped.err
    assert "rejected the password" in stopped.err, stopped.err
    monkeypatch.setenv("ETCDCTL_USER", f"root:{PASSWORD}")
    tool.recover(lab.name)
    assert_intact(lab, keys)


@pytest.mark.parametrize("version", ["3.4.23", "3.5.30"])
def test_on_a_terminal_each_command_asks_once_for_the_password(fleet, tmp_path, version):
    """Recent versions deny the request for a member's status too."""
    lab, tool = fleet(3, version)
    keys = enable(lab)
    lab.wipe("etcd3")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code in (12, 20)
    assert "ETCDCTL_USER" in refused.err
    assert " stop " not in refused.err
    answers = {"Password of etcd user root: ": f"{PASSWORD}\n", "to continue: ": f"{lab.name}\n"}
    for words in (("recover", "--trace", "trace"), ("clean", "--finished")):
        done = on_terminal(tool.argv(*words), answers, env=tool.environment, cwd=tmp_path)
        assert (done.code, done.asked) == (0, tuple(answers))
        assert PASSWORD not in done.text + (tmp_path / "trace").read_text()
    assert_intact(lab, keys)
