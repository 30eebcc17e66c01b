"""With two things wrong on real hosts, the steps of `Next` work in their order, and a script gets the same ones."""

import re
import shlex
import subprocess

import pytest

from tests.e2e.advice import type_line
from tests.e2e.certificates import SSL, expired_certificate
from tests.e2e.tool import Tool
from tests.terminal import commands_in, next_of

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def next_of_diagnose(tool):
    """Return the screen's `Next`, after checking that JSON has the same commands."""
    screen = tool.run("diagnose").out
    print(screen)
    listed = [step["argv"] for step in tool.run("diagnose", "--json").document["next_steps"] if step["argv"]]
    lines = re.findall(r"(?m)^ {4,}((?:fleetrecover|ssh|ssh-keygen|rke) .*)$", next_of(screen))
    assert listed == [["sh", "-c", line] if " && ssh" in line else shlex.split(line) for line in lines]
    return next_of(screen)


def in_order(text, *words):
    return sorted(words, key=text.index) == list(words)


def with_own_known_hosts(lab, tool, tmp_path, *reinstalled):
    """Return the program on an inventory whose known_hosts has another key for these hosts."""
    known, key = tmp_path / "known_hosts", tmp_path / "other"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    addresses = [lab.host(name).address for name in reinstalled]
    real = (lab.directory / "known_hosts").read_text().splitlines(keepends=True)
    other = [f"{address} {key.with_suffix('.pub').read_text()}" for address in addresses]
    known.write_text("".join([*(line for line in real if line.split()[0] not in addresses), *other]))
    inventory = tmp_path / "hosts.toml"
    inventory.write_text(re.sub(r"(?m)^known_hosts = .*$", f'known_hosts = "{known}"', tool.inventory.read_text()))
    return Tool(inventory, tmp_path / "state"), known, real


def test_the_full_disk_is_cured_before_recover_and_the_expired_certificate_after_it(fleet):
    lab, tool = fleet(3)
    keys = lab.client().fill("/kept/", 20)
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop -t 0 etcd")
    lab.wipe("etcd3")
    certificate = lab.host("etcd3").path(f"{SSL}/{lab.state.hosts[2].certificate}.pem")
    valid = certificate.read_bytes()
    certificate.write_bytes(expired_certificate())
    lab.fill_disk("etcd2")
    try:
        lab.shell("etcd2", "docker start etcd || true")
        steps = next_of_diagnose(tool)
        assert in_order(steps, "etcd2: free", "fleetrecover recover", "etcd3: re")
        refused = tool.run("recover", "--json")
        assert (refused.code, refused.document["code"]) == (20, "space"), "it refuses before it asks"
        lab.unfill_disk("etcd2")
        assert tool.run("recover", "--yes", lab.name).code == 10
        lab.client().put("/first", "write")
    finally:
        lab.unfill_disk("etcd2")
        certificate.write_bytes(valid)
    assert tool.run("recover", "--yes", lab.name).code == 0
    assert lab.client().read("/kept/") == keys


def test_two_replaced_machines_get_one_step_for_their_host_keys_and_then_recover(fleet, tmp_path):
    lab, tool = fleet(3)
    lab.power_off("etcd2", "etcd3")
    assert tool.run("recover", "--dead", "etcd2", "--dead", "etcd3", "--yes", lab.name).code == 10
    for name in ("etcd2", "etcd3"):
        lab.power_on(name)
        lab.shell(name, "docker stop -t 0 etcd")
        lab.wipe(name)
    tool, known, real = with_own_known_hosts(lab, tool, tmp_path, "etcd2", "etcd3")
    steps = next_of_diagnose(tool)
    [forget] = [line for line in commands_in(steps) if line.startswith("ssh-keygen -R")]
    assert in_order(steps, "second cluster", forget, "fleetrecover recover") and "diagnose -v" not in steps
    assert type_line(forget).code == 0
    assert not any(lab.host(name).address in known.read_text() for name in ("etcd2", "etcd3"))
    known.write_text("".join(real))  # as when the operator accepts the new keys
    assert tool.run("recover", "--yes", lab.name).code == 0


def test_a_serving_member_whose_sshd_is_closed_is_not_to_be_removed_from_the_inventory(fleet):
    lab, tool = fleet(3)
    lab.shell("etcd3", "iptables -A INPUT -p tcp --dport 22 -j REJECT --reject-with tcp-reset")
    try:
        assert "from the inventory" not in next_of_diagnose(tool)
    finally:
        lab.shell("etcd3", "iptables -F INPUT")


def test_after_a_snapshot_was_copied_over_the_database_the_first_step_is_the_restore(fleet):
    lab, tool = fleet(1, "3.5.16")
    keys = lab.client().fill("/kept/", 20)
    assert tool.run("snapshot", "save", "nightly").code == 0
    for _ in range(3):
        lab.shell("etcd1", "docker restart etcd")
        lab.wait_healthy()
    lab.shell("etcd1", "docker stop etcd; rm -r /var/lib/etcd/member/wal")
    steps = next_of_diagnose(tool)
    assert "minutes later" not in steps
    restore = commands_in(steps)[0]
    assert tool.run(*shlex.split(restore)[1:], "--yes", lab.name).code == 0
    assert lab.client().read("/kept/") == keys
