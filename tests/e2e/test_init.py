"""`init --from HOST` on a real node, and what it writes is an inventory that works."""

import re
import shlex
import tomllib
from pathlib import Path

import pytest

from fleetrecover.lab import pki
from fleetrecover.lab.layout import UNITS
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import finding
from tests.e2e.builders import await_wal, init, needs_systemd, run_etcd
from tests.e2e.conftest import Fleet
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.past import certify
from tests.terminal import commands_in

pytestmark = pytest.mark.lab


@pytest.mark.slow
def test_init_works_from_a_node_with_or_without_quorum(fleet: Fleet, tmp_path: Path) -> None:
    lab, _ = fleet(3, "3.4.23")
    addresses = [spec.address for spec in lab.state.hosts]
    made = tmp_path / "hosts.toml"
    done = init(lab, tmp_path, "init", "--from", addresses[1], "-o", str(made), "--cluster", "prod")
    assert done.returncode == 0, done.stderr
    assert [line for line in made.read_text().splitlines() if line.startswith("address")] == [
        f'address = "{address}"' for address in addresses
    ]
    assert [table["container"] for table in tomllib.loads(made.read_text())["hosts"]] == ["etcd"] * 3
    survey = init(lab, tmp_path, "diagnose", "--inventory", str(made))
    assert survey.returncode == 0, survey.stderr
    lab.power_off("etcd1", "etcd3")
    lab.remove_etcd("etcd2")
    alone = init(lab, tmp_path, "init", "--from", f"root@{addresses[1]}:22", "-o", "-")
    assert alone.returncode == 0, alone.stderr
    assert "from the WAL" in alone.stdout
    assert all(f'address = "{address}"' in alone.stdout for address in addresses)


@pytest.mark.slow
def test_a_host_key_that_is_not_known_is_never_connected_to(fleet: Fleet, tmp_path: Path) -> None:
    lab, _ = fleet(3, "3.4.23")
    nobody = tmp_path / "known_hosts"
    nobody.write_text("")
    refused = init(lab, tmp_path, "init", "--from", lab.state.hosts[0].address, "-o", "-", known_hosts=nobody)
    assert refused.returncode == 12
    assert refused.stdout == ""
    assert "host key" in refused.stderr.lower() or "known_hosts" in refused.stderr


def written(operator):
    """Return the inventory that `init` has written, and remove it for the next `init`."""
    path = operator.home / "hosts.toml"
    inventory = tomllib.loads(path.read_text())
    path.unlink()
    return inventory


def draft(operator):
    return operator.type(f"fleetrecover init --from root@{operator.lab.hosts[0].address}")


@pytest.mark.slow
@needs_systemd
@pytest.mark.parametrize("program", ["k3s", "rke2"])
def test_a_stopped_server_with_its_own_data_directory_is_found_and_started(newcomer, program):
    lab, operator = newcomer(1, "3.5.30", runtime=program)
    keys = lab.client().fill("/before/", 20)
    lab.shell("etcd1", f"systemctl disable --now {UNITS[program]}; rm -rf /var/lib/rancher/{program}; sync")
    lab.power_off("etcd1")  # RKE2's etcd outlives its service
    lab.power_on("etcd1")
    operator.follow(operator.begin())
    assert written(operator)["etcd"]["unit"] == UNITS[program]
    assert lab.client().verify(keys, "etcd1").is_intact


@pytest.mark.slow
@needs_systemd
def test_a_unit_is_found_by_its_command_and_a_child_by_its_wal(newcomer):
    lab, operator = newcomer(1, runtime="systemd")
    unit = "/etc/systemd/system/store.service"
    lab.shell(
        "etcd1",
        f"set -e; systemctl disable --now etcd; mv /etc/systemd/system/etcd.service {unit}; mkdir -p /srv/the\\ store;"
        " cp -a /var/lib/etcd/member /srv/the\\ store; rm -r /var/lib/etcd/member;"
        " sed -i 's#^ETCD_DATA_DIR=.*#ETCD_DATA_DIR=\"/srv/the store\"#' /etc/etcd.env; systemctl daemon-reload",
    )
    assert draft(operator).code == 0
    assert "from the WAL" in (operator.home / "hosts.toml").read_text()
    assert written(operator)["etcd"] == {"runtime": "systemd", "unit": "store"}

    lab.shell(
        "etcd1",
        "set -e; printf '#!/bin/sh\\n/usr/local/bin/etcd &\\nwait\\n' >/usr/local/bin/keeper; chmod +x /usr/local/bin/keeper;"
        f" sed -i 's#^ExecStart=.*#ExecStart=/usr/local/bin/keeper#; s/^Type=.*/Type=simple/' {unit};"
        " systemctl daemon-reload; systemctl start store",
    )
    wait_until(lambda: lab.etcdctl("etcd1", "endpoint", "health").returncode == 0, "etcd")
    screen = draft(operator)
    assert screen.code == 3 and f"members etcd1 ({lab.hosts[0].address})" in screen.text
    assert "(etcd, a child of keeper) has its data in /srv/the store" in screen.text

    lab.shell(
        "etcd1", "mount --bind /srv/the\\ store /var/lib/etcd; sed -i 's#/srv/the store#/var/lib/etcd#' /etc/etcd.env"
    )
    lab.shell("etcd1", "systemctl restart store")
    wait_until(lambda: lab.etcdctl("etcd1", "endpoint", "health").returncode == 0, "etcd")
    assert "has its data in /var/lib/etcd. fleetrecover cannot query or stop" in draft(operator).text
    assert len(written(operator)["hosts"]) == 1

    lab.shell("etcd1", "systemctl stop store; umount /var/lib/etcd")
    screen = draft(operator)
    assert screen.code == 3
    for place in (
        "processes: none",
        "docker: ",
        "podman: ",
        "static-pod: ",
        "systemd: no etcd",
        "/var/lib/etcd: no WAL",
    ):
        assert place in screen.text


@pytest.mark.slow
def test_a_container_is_found_by_the_wal_that_a_child_of_its_program_has_open(newcomer):
    lab, operator = newcomer(1)
    lab.shell(
        "etcd1",
        "set -e; image=$(docker inspect -f '{{.Config.Image}}' etcd); docker stop etcd;"
        " docker tag $image shop/allinone; printf '#!/bin/sh\\netcd --data-dir=/state/kv &\\nwait\\n' >/root/keeper;"
        " chmod +x /root/keeper; docker run -d --name shop --network host -v /root/keeper:/keeper -v /srv/shop:/state"
        " --entrypoint /keeper shop/allinone",
    )
    await_wal(lab, "/srv/shop/kv")
    for then in (
        "docker rm etcd",
        "rm -r /var/lib/etcd/member",
    ):  # RKE's member comes first while anything is left of it
        assert "another etcd on this host: container shop" in draft(operator).text
        assert "etcd" not in written(operator)
        lab.shell("etcd1", then)
    screen = operator.begin()
    assert "healthy" in screen.headline
    assert written(operator)["etcd"] == {"container": "shop"}


@pytest.mark.slow
def test_a_control_planes_stopped_etcd_comes_before_an_applications(newcomer):
    lab, operator = newcomer(1, runtime="static-pod-docker")
    lab.shell(
        "etcd1",
        "set -e; systemctl stop kubelet; docker stop $(docker ps -q);"
        " image=$(sed -n 's/^ *image: //p' /etc/kubernetes/manifests/etcd.yaml);"
        " docker run -d --name gateway-etcd --network none -v /srv/gateway:/data --entrypoint etcd $image --data-dir=/data",
    )
    await_wal(lab, "/srv/gateway")
    assert "another etcd on this host: container gateway-etcd" in draft(operator).text
    assert written(operator)["etcd"]["runtime"] == "static-pod"


@pytest.mark.slow
def test_a_node_with_only_a_snapshot_gets_an_inventory_and_the_command_that_restores_it(fleet: Fleet, tmp_path: Path):
    lab, tool = fleet(1)
    keys = lab.client().fill("/k/", 5)
    assert tool.run("snapshot", "save", "nightly").code == 0
    lab.remove_etcd("etcd1")
    lab.wipe("etcd1")
    made = str(tmp_path / "hosts.toml")
    done = init(lab, tmp_path, "init", "--from", lab.state.hosts[0].address, "-o", made, "--cluster", "prod")
    assert done.returncode == 0 and "the snapshot nightly" in done.stderr, done.stderr
    restore = shlex.split(commands_in(done.stderr)[-1])[1:]
    restored = init(lab, tmp_path, *restore, "--inventory", made, "--yes", "prod")
    assert restored.returncode == 0, restored.stderr
    assert set(lab.client().keys("/k/")) == set(keys)


@pytest.mark.slow
@pytest.mark.parametrize(("version", "error"), [("3.5.16", "bad certificate"), ("3.4.23", "cluster ID mismatch")])
def test_a_host_that_only_a_flag_names_is_a_comment_and_is_named_once_it_is_rejected(fleet, tmp_path, version, error):
    lab, tool = fleet(3, version)
    first, __, third = lab.state.hosts
    for spec in lab.state.hosts:
        lab.remove_etcd(spec.name)
        lab.wipe(spec.name)
    for name in ("etcd1", "etcd2"):
        run_etcd(lab, name, (f",etcd-node3=https://{third.address}:2380", ""))
    lab.wait_healthy(["etcd1", "etcd2"])
    lab.remove_etcd("etcd1")
    run_etcd(lab, "etcd1")
    lab.wait_healthy(["etcd1", "etcd2"])

    made = tmp_path / "hosts.toml"
    done = init(lab, tmp_path, "init", "--from", first.address, "-o", str(made))
    assert f"node3 ({third.address}): named only by --initial-cluster" in done.stderr
    assert f'# address = "{third.address}"' in made.read_text()
    diagnose = ("diagnose", "--inventory", str(made))
    assert init(lab, tmp_path, *diagnose).returncode == 0

    if error == "bad certificate":
        certify(lab, third, pki.Authority())
    run_etcd(lab, "etcd3")
    wait_until(lambda: lab.shell("etcd1", "docker logs etcd 2>&1").count(error) > 20, "the rejections")
    done = init(lab, tmp_path, *diagnose)
    assert done.returncode == 10 and third.address in done.stdout and error in done.stdout, done.stdout
    assert (finding(tool, "certificate-ca") is not None) == (error == "bad certificate")


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.3.25", "3.5.16"])
def test_a_member_that_began_alone_names_the_hosts_that_call_it(newcomer, version):
    lab, operator = newcomer(3, version)
    operator, keys = operator.with_rke_login(), lab.client().fill("/k/", 20)
    first, *others = lab.state.hosts
    lab.remove_etcd("etcd1")
    lab.wipe("etcd1")
    run_etcd(lab, "etcd1", *((f",{each.member}=https://{each.address}:2380", "") for each in others))
    lab.wait_healthy(["etcd1"])
    wait_until(lambda: lab.shell("etcd1", "docker logs etcd 2>&1").count("cluster ID mismatch") > 20, "the rejections")
    refused = operator.type(f"fleetrecover recover --from {operator.user}@{first.address} --cluster prod")
    inventory = operator.home / "hosts.toml"
    alone = inventory.read_text()
    assert refused.code == 12 and all(f'# address = "{each.address}"' in alone for each in others)

    entries = re.findall(r"(?m)^ *(\[\[hosts]]|name = .*|address = .*)$", refused.text)
    inventory.write_text("\n".join([alone, *entries]))
    compared = operator.type(refused.commands[-1])
    assert compared.code == 12 and all(each.address in compared.text for each in others)

    # The log still has the rejections, but nobody calls any more.
    inventory.write_text(alone)
    for each in others:
        lab.shell(each.name, "docker stop -t 3 etcd")
    assert "keeps rejecting" not in operator.type("fleetrecover diagnose -v").text

    for each in others:
        lab.shell(each.name, "docker start etcd")
    lab.wait_healthy([each.name for each in others])
    inventory.write_text("\n".join([alone, *entries]))
    assert operator.type(f"fleetrecover recover --survivor {others[0].address}").code == 0
    assert lab.client().verify(keys, "etcd1").is_intact
