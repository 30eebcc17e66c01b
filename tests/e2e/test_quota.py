"""Current keys fill the quota. `recover` deletes none, and each way out that it prints brings the writes back."""

import re

import pytest

from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import run_first, type_lines, types, with_sudo_password
from tests.e2e.builders import run_etcd

pytestmark = [pytest.mark.lab, pytest.mark.slow]

FLAG, VARIABLE = "--quota-backend-bytes=4000000", "ETCD_QUOTA_BACKEND_BYTES=4000000"
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"


def await_etcd_with(lab, name, setting):
    has_it = f"pid=$(pgrep -x etcd) && grep -qa -e {setting} /proc/$pid/cmdline /proc/$pid/environ"
    wait_until(lambda: lab.exec(name, ["sh", "-c", has_it]).returncode == 0, f"etcd with {setting}")
    wait_until(lambda: lab.etcdctl(name, "get", "health").returncode == 0, "etcd to serve")


def advice_for_a_full_quota(lab, tool, runtime):
    client = lab.client()
    client.put("/registry/secrets/shop/db", "kept")
    for number in range(50):
        client.put(f"/registry/events/shop/{number}", "x" * 100_000)
    for host in lab.hosts:
        if runtime == "docker":
            lab.shell(host.name, "docker stop etcd; docker rm etcd")
            run_etcd(lab, host.name, ("/usr/local/bin/etcd", f"/usr/local/bin/etcd {FLAG}"))
        elif runtime == "systemd":
            lab.shell(host.name, f"echo {VARIABLE} >>/etc/etcd.env; systemctl restart etcd")
        else:
            lab.shell(host.name, rf"sed -i 's/^\( *- \)--data-dir.*/&\n\1{FLAG}/' {MANIFEST}")
        await_etcd_with(lab, host.name, "=4000000")
    with pytest.raises(Exception, match="database space exceeded"):
        lab.client().put("/more", "x")
    ran = tool.run("recover", "--yes", lab.name)
    print(ran.out, ran.err)
    assert ran.code == 21 and "/registry/events/: 50 keys, 5.0 MB" in ran.err
    return ran.err[ran.err.rindex("To keep all keys") :].split("To delete keys")


def assert_writable(lab, tool, keys):
    tool.recover(lab.name)
    for host in lab.hosts:
        lab.client().put("/after", "1", host.name)
    assert len(lab.client().keys("/registry/")) == keys
    assert tool.run("diagnose").code == 0


@types(manual.stop_and_rename_command, manual.restart_unit)
@pytest.mark.parametrize(("runtime", "nodes"), [("docker", 3), ("systemd", 1), ("static-pod", 1)])
def test_the_printed_change_raises_the_quota_and_keeps_every_key(fleet, runtime, nodes):
    lab, tool = with_sudo_password(*fleet(nodes, runtime=runtime))
    raising, __ = advice_for_a_full_quota(lab, tool, runtime)
    for host, change in zip(lab.hosts, re.split(r"etcd\d: ", raising)[1:], strict=True):
        setting = re.search(r"set\s+(\S+=\d+)", change)[1]
        if runtime == "docker":
            command = run_first(tool, change).out
            type_lines(change)
            lab.shell(host.name, command.replace(FLAG, setting))
        elif runtime == "systemd":
            lab.shell(host.name, f"sed -i s/{VARIABLE}/{setting}/ /etc/etcd.env")
            type_lines(change)
        else:
            assert MANIFEST in change
            lab.shell(host.name, f"sed -i s/{FLAG}/{setting}/ {MANIFEST}")
        await_etcd_with(lab, host.name, setting)
    assert_writable(lab, tool, 51)


@types(manual.delete_prefix)
@pytest.mark.parametrize("runtime", ["docker", "systemd"])
def test_the_printed_commands_save_a_snapshot_and_delete_one_prefix(fleet, runtime):
    lab, tool = with_sudo_password(*fleet(1, runtime=runtime))
    __, deleting = advice_for_a_full_quota(lab, tool, runtime)
    saved = run_first(tool, deleting)
    assert saved.code == 0, saved.err
    type_lines(deleting, PREFIX="/registry/events/")
    assert_writable(lab, tool, 1)
