"""etcd's v2 store is in no database. Whatever would lose its keys says so first, and is silent without any."""

from contextlib import closing

import pytest

from fleetrecover.lab.client import EtcdFailed
from tests.e2e.advice import finding
from tests.e2e.builders import MEMBER

pytestmark = [pytest.mark.lab, pytest.mark.slow]
NETWORK = "/coreos.com/network"


def ask_v2(lab, method, path):
    """Return the HTTP status."""
    with closing(lab.client().connect("etcd1")) as connection:
        try:
            connection.request(method, f"/v2/keys{path}")
        except EtcdFailed as error:
            return int(error.message.split("HTTP ")[1][:3])
    return 200


def write_subnets(lab, count):
    for number in range(count):
        assert ask_v2(lab, "PUT", f"{NETWORK}/subnets/{number}?value=x") == 201


def said(ran):
    return " ".join(f"{ran.err} {ran.out}".split())


def test_save_schedule_check_and_restore_speak_of_v2_only_once_a_client_has_a_key(fleet):
    lab, tool = fleet(1, "3.4.23")  # RKE enables the v2 API
    lab.client().fill("/app/", 20)
    assert lab.client().healthy("etcd1") and ask_v2(lab, "GET", "/?quorum=true") == 200

    def screens(name):
        commands = (
            ("snapshot", "save", name),
            ("snapshot", "schedule"),
            ("snapshot", "restore", name, "--dry-run"),
        )
        runs = [tool.run(*words) for words in commands]
        assert [ran.code for ran in runs] == [0, 0, 0] and tool.run("snapshot", "unschedule").code == 0
        return [said(ran) for ran in runs]

    assert not any("v2 " in text for text in screens("without")) and not finding(tool, "snapshot-lacks-v2", "check")
    write_subnets(lab, 4)
    assert ask_v2(lab, "DELETE", f"{NETWORK}/subnets/3") == 200
    save, schedule, restore = screens("with")
    assert "v2 store" in save and "v2 store" in schedule and finding(tool, "snapshot-lacks-v2", "check")
    assert "Removed: 3 v2 keys under /coreos.com/" in restore and "none lost" not in restore

    ran = tool.run("snapshot", "restore", "with", "--replace-living", "--yes", lab.name)
    assert ran.code == 0 and "restart the v2 clients" in said(ran).partition("[1/")[0], ran.err
    assert ask_v2(lab, "GET", NETWORK) == 404


@pytest.mark.parametrize("keys", [0, 3])
def test_a_salvage_without_a_snap_file_lists_the_v2_keys_that_it_loses(fleet, keys):
    lab, tool = fleet(1, "3.4.23")
    for __ in range(66):  # a second WAL segment
        lab.client().delete("~" * 500_000)
    write_subnets(lab, keys)
    written = lab.client().fill("/app/", 50)
    assert lab.etcdctl("etcd1", "defrag").returncode == 0  # commits the database
    lab.shell(
        "etcd1", f"docker kill etcd && cd {MEMBER} && rm -f snap/*.snap wal/{'0' * 16}-*.wal && docker start etcd"
    )

    ran = tool.run("recover", "--yes", lab.name)
    prompt = said(ran).partition("[1/")[0]
    assert ran.code == 0 and lab.client().read("/app/") == written and ask_v2(lab, "GET", NETWORK) == 404, ran.err
    assert "Recovered" in ran.out and ("v2 " in prompt) == bool(keys)
    if keys:
        assert "Removed: at least 3 v2 keys under /coreos.com/" in prompt and "Data loss: none" not in prompt
        run = tool.run("report", "--last", "--json").document["run"]
        assert tool.run("clean", run, "--yes", lab.name).code == 20
