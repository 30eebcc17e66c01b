"""etcd as Compose files ship it: few flags, a container network, and often a start script."""

import re
import shlex

import pytest

from fleetrecover.lab import rke
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from fleetrecover.runtime.containers import ContainerManualCommands
from tests.e2e.advice import types
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - pytest finds the fixture by its name

pytestmark = [pytest.mark.lab, pytest.mark.slow]

RUN = "docker run -d --network=shop --label=com.docker.compose.project=shop"
NAME = "shop-etcd-1"
KEYS = [f"/k/{number}" for number in range(10)]


def bare_host(newcomer, version):
    lab, operator = newcomer(1, version)
    lab.shell(
        "etcd1",
        "docker rm -f $(docker ps -aq); rm -rf /var/lib/etcd /opt/rke /etc/kubernetes/*; docker network create shop",
    )
    return lab, operator


def etcdctl(lab, *words):
    return lab.exec("etcd1", ["docker", "exec", NAME, "etcdctl", *words])


def write(lab, keys=KEYS):
    wait_until(lambda: etcdctl(lab, "get", "x").returncode == 0, "etcd", 120)
    for key in keys:
        assert etcdctl(lab, "put", key, key).returncode == 0


def assert_served(lab):
    write(lab, ["/after"])
    values = etcdctl(lab, "get", "--prefix", "/k/", "--print-value-only")
    assert values.stdout.decode().split() == KEYS


def damage(lab, data):
    lab.shell("etcd1", f"docker kill {NAME}; dd if=/dev/zero of={data}/member/snap/db bs=4096 count=2 conv=notrunc")


def test_a_milvus_etcd_without_name_or_peer_flags_is_supported(newcomer):
    lab, operator = bare_host(newcomer, "3.5.16")
    flags = "-advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd"
    image = rke.rke_etcd_image_name(lab.version)
    lab.shell("etcd1", f"{RUN} --name={NAME} -p 2379:2379 -v /opt/milvus:/etcd {image} etcd {flags}")
    write(lab)
    damage(lab, "/opt/milvus")
    operator.follow(operator.begin())
    assert "localhost" not in (operator.home / "hosts.toml").read_text()
    assert_served(lab)

    assert operator.type("fleetrecover snapshot save nightly").code == 0
    etcdctl(lab, "del", "--prefix", "/k/")
    assert operator.type("fleetrecover snapshot restore nightly --replace-living --yes prod").code == 0
    assert_served(lab)

    lab.shell("etcd1", f"docker stop {NAME}")
    assert operator.type("fleetrecover recover --survivor node1 --method reset").code == 0
    assert_served(lab)

    lab.write("etcd1", "/opt/sleep", lab.exec("etcd1", ["sh", "-c", "cat $(command -v busybox)"]).stdout, "755")
    squatter = f"docker run -d --network=shop --name=squatter -p 2379:1 -v /opt/sleep:/sleep {image} /sleep 900"
    lab.shell("etcd1", f"docker stop {NAME}; {squatter}; ! docker start {NAME}")
    screen = operator.type("fleetrecover diagnose")
    assert "docker cannot start etcd" in screen.headline and "2379" in screen.headline
    lab.shell("etcd1", "docker rm -f squatter")
    operator.follow(screen)
    assert_served(lab)


def scripted_image(lab, home, data):
    """Build an image of Bitnami's shape: programs below `home`, user 1001, and a script that alone knows the data directory."""
    script = f'#!/bin/sh\nexport ETCD_DATA_DIR={data} ETCD_DAEMON_USER=etcd\nexec "$@"\n'
    lab.write("etcd1", f"/root/image{home}/scripts/entrypoint.sh", script.encode(), "755")
    lab.write("etcd1", f"/root/image{home}/scripts/run.sh", b"#!/bin/sh\nexec etcd\n", "755")
    changes = (
        f"ENV PATH={home}/bin:/bin",
        "USER 1001",
        f'ENTRYPOINT ["{home}/scripts/entrypoint.sh"]',
        f'CMD ["{home}/scripts/run.sh"]',
    )
    options = shlex.join(f"--change={change}" for change in changes)
    lab.shell(
        "etcd1",
        f"set -e; cd /root/image; docker create --name=base {rke.rke_etcd_image_name(lab.version)}; docker export base | tar x;"
        f"docker rm base; mv usr/local/bin .{home}/; mkdir -p .{data}; chmod -R a+rX .; chown -R 1001 .{data}/..;"
        f"tar c . | docker import {options} - scripted/etcd:{lab.version}",
    )
    return f"scripted/etcd:{lab.version}"


def run_scripted(lab, volume, rest):
    settings = "-e ETCD_ADVERTISE_CLIENT_URLS=http://etcd:2379 -e ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379"
    quota = "-e ETCD_QUOTA_BACKEND_BYTES=2000000"
    lab.shell("etcd1", f"{RUN} --name={NAME} --restart=always -v data:{volume} {settings} {quota} {rest}")


@pytest.mark.parametrize(("home", "volume"), [("/opt/bitnami", "/bitnami/etcd"), ("/opt/other", "/srv/store")])
def test_operations_that_leave_a_scripted_container_unchanged_work(newcomer, home, volume):
    lab, operator = bare_host(newcomer, "3.4.23")
    run_scripted(lab, volume, scripted_image(lab, home, f"{volume}/data"))
    write(lab, [*KEYS, "/gone"])
    wait_until(lambda: b"space exceeded" in etcdctl(lab, "put", "/big", "x" * 100_000).stderr, "the quota", 120)
    started = lab.shell("etcd1", f"docker inspect -f '{{{{.State.StartedAt}}}}' {NAME}")
    screen = operator.begin()
    assert "NOSPACE" in screen.headline
    operator.follow(screen)
    assert_served(lab)
    assert operator.type("fleetrecover snapshot save").code == 0
    etcdctl(lab, "del", "/gone")
    history = operator.type("fleetrecover history")
    assert history.code == 0 and "/gone" in history.text
    checked = operator.type("fleetrecover check")
    assert "does not start etcd itself" in checked.text and "in no mount" not in checked.text
    assert lab.shell("etcd1", f"docker inspect -f '{{{{.State.StartedAt}}}}' {NAME}") == started
    lab.shell("etcd1", f"docker stop {NAME}")
    assert "in no mount" not in operator.type("fleetrecover diagnose").text


@types(manual.start_instance_command, ContainerManualCommands.start)
def test_a_refusal_for_a_script_names_the_fault_first_and_the_way_out(newcomer):
    lab, operator = bare_host(newcomer, "3.4.23")
    operator = operator.with_sudo_password()
    image = scripted_image(lab, "/opt/bitnami", "/bitnami/etcd/data")
    run_scripted(lab, "/bitnami/etcd", image)
    write(lab)
    lab.shell("etcd1", f"docker stop {NAME}")
    operator.follow(operator.begin())
    assert_served(lab)

    damage(lab, "$(docker volume inspect -f '{{.Mountpoint}}' data)/data")
    refused = operator.type("fleetrecover recover")
    assert refused.code == 20 and refused.text.index("database") < refused.text.index("script")
    program, flags = re.search(r"with the entrypoint:?\s+`?([^`\n]+)", refused.text)[1].split(" ", 1)
    lab.shell("etcd1", f"docker rm -f {NAME}")
    run_scripted(lab, "/bitnami/etcd", f"--entrypoint={program} {image} {flags}")
    operator.follow(refused)
    assert_served(lab)
