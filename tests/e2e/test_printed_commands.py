"""Each kind of command that advice prints for another program works when it is typed in the state that prints it."""

import shlex
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import breaks, rke, systemd
from fleetrecover.remote import open_transport
from fleetrecover.runtime import manual
from fleetrecover.runtime.containers import ContainerManualCommands
from fleetrecover.runtime.static_pod import PodManualCommands
from fleetrecover.shell.units import blocking_drop_in_path
from fleetrecover.steps import ROLLING
from fleetrecover.survey.collect import take_survey
from tests.e2e.advice import finding, follow, quoted, type_lines, types, with_sudo_password
from tests.e2e.builders import run_etcd
from tests.e2e.certificates import SSL, expired_certificate
from tests.e2e.conftest import ELECTION, Fleet
from tests.e2e.outages import assert_whole
from tests.e2e.scenes import lose_two
from tests.e2e.tool import list_containers
from tests.harness.shapes import MAKES, manage, unmanage
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]

MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"


@types(
    manual.stop_instance_command,
    manual.set_autostart,
    manual.rename_instances_command,
    manual.remove_instance_command,
    manual.toggle_cron_lines,
)
@types(ContainerManualCommands.autostart, ContainerManualCommands.no_autostart)
@types(ContainerManualCommands.rename, ContainerManualCommands.remove)
def test_commands_for_containers_and_cron_leave_one_etcd_that_starts_by_itself(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1))
    keys = lab.client().fill("/k/", 5)
    lab.shell("etcd1", "docker update --restart=no etcd")
    follow(tool, "no-restart-policy")
    lab.shell("etcd1", "docker stop etcd; docker rename etcd first")
    run_etcd(lab, "etcd1", ("--name=etcd ", "--name=second "))
    lab.shell("etcd1", "docker rename first etcd")
    lab.wait_healthy()
    assert "docker rename second etcd" in finding(tool, "second-container")["advice"]
    type_lines(finding(tool, "second-container")["advice"])
    follow(tool, "second-container")  # the unused one still has its restart policy
    lab.shell("etcd1", "docker stop etcd-unused; docker rm etcd-unused")
    run_etcd(lab, "etcd1", ("--name=etcd ", "--name=twin "), (":2379", ":12379"), (":2380", ":12380"))
    assert "docker stop" in finding(tool, "second-container")["advice"]
    follow(tool, "second-container")
    follow(tool, "leftover-container")
    breaks.add_etcd_cron_job(lab, "etcd1")
    try:
        follow(tool, "managed-by-cron")
        follow(tool, "switched-off")
        assert lab.shell("etcd1", f"cat {breaks.CRON}") == breaks.MANAGER
    finally:
        breaks.remove_etcd_cron_job(lab, "etcd1")
    assert list_containers(lab, "etcd1") == ["etcd", ROLLING]
    assert_whole(lab, tool, keys)


@types(manual.copy_out, ContainerManualCommands.copy_out)
def test_data_inside_a_container_is_saved_before_anything_stops_it(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1))
    lab.shell("etcd1", "docker rm -f etcd")
    run_etcd(lab, "etcd1", ("--data-dir=/var/lib/rancher/etcd/", "--data-dir=/inside"))
    lab.wait_healthy()
    keys = lab.client().fill("/k/", 5)
    lab.shell("etcd1", "rm -rf /var/lib/etcd/*")
    type_lines(finding(tool, "in-container")["advice"], DIR="/var/lib/etcd/saved")
    lab.shell("etcd1", "docker rm -f etcd; cd /var/lib/etcd; mv saved/member .; rmdir saved")
    run_etcd(lab, "etcd1")
    lab.wait_healthy()
    assert_whole(lab, tool, keys)


@types(PodManualCommands.copy_out)
def test_data_inside_a_pod_is_saved_before_the_kubelet_deletes_it(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1, "3.5.16", runtime="static-pod"))
    keys = {f"/k/{n}": "v" for n in range(20)}
    for key, value in keys.items():
        lab.client().put(key, value)

    def run_on(data: str) -> None:
        edit = f"sed 's,--data-dir=.*,--data-dir={data},' {MANIFEST} >/root/m && mv /root/m {MANIFEST}"
        runs = f"pgrep -f -- '[-]-data-dir={data} '"
        lab.shell("etcd1", f"{edit}; for n in $(seq 120); do {runs} && exit; sleep 0.5; done; exit 1")
        lab.wait_healthy()

    run_on("/var/lib/etcd-new")
    lab.client().put("/only/inside", "1")
    type_lines(finding(tool, "fuller-data")["advice"], DIR="/root/saved")
    run_on("/var/lib/etcd")
    assert "/only/inside" in lab.shell("etcd1", "grep -rahom1 /only/inside /root/saved; rm -r /root/saved")
    assert_whole(lab, tool, keys)


@types(manual.pull_image, ContainerManualCommands.get_image)
def test_a_container_is_built_from_an_image_that_has_to_be_pulled(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1))
    keys, image = lab.client().fill("/k/", 5), f"127.0.0.1:5000/etcd:v{lab.version}"
    lab.write("etcd1", "/root/registry.py", Path(__file__).with_name("registry.py").read_bytes())
    lab.shell("etcd1", f"docker rm -f etcd; docker save -o /root/image.tar {rke.rke_etcd_image_name(lab.version)}")
    server = lab.shell("etcd1", "setsid python3 /root/registry.py /root/image.tar 5000 >/dev/null 2>&1 & echo $!")
    try:
        refused = tool.run("recover", "--yes", lab.name, "--image", image)
        assert refused.code == 20, refused.err
        lab.shell(
            "etcd1", "curl -s --noproxy '*' --retry 60 --retry-connrefused --retry-delay 1 http://127.0.0.1:5000/v2/"
        )
        type_lines(refused.error)
    finally:
        lab.shell("etcd1", f"kill {server.strip()}; rm /root/image.tar /root/registry.py")
    tool.recover(lab.name, "--image", image)
    assert_whole(lab, tool, keys)


def test_rotating_certificates_as_rke_does_ends_an_outage_from_an_expired_one(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1))
    keys, file = lab.client().fill("/k/", 5), lab.host("etcd1").path(f"{SSL}/{lab.state.hosts[0].certificate}.pem")
    valid = file.read_bytes()
    file.write_bytes(expired_certificate())
    lab.shell("etcd1", "docker restart etcd")
    assert quoted(finding(tool, "certificate-expired")["advice"]) == [manual.rke_rotate_certificates()]
    file.write_bytes(valid)  # RKE issues one from the same CA, and restarts the container
    lab.shell("etcd1", "docker restart etcd")
    lab.wait_healthy()
    assert_whole(lab, tool, keys)


@types(manual.move_file)
def test_moving_a_damaged_database_away_lets_etcd_rebuild_it(fleet: Fleet) -> None:
    """It is advised where the files could not be checked for a salvage, so the test leaves that check out."""
    lab, tool = with_sudo_password(*fleet(1))
    keys = lab.client().fill("/k/", 5)
    lab.shell("etcd1", "docker stop etcd; dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=2 conv=notrunc")
    inventory = load_fleet(lab.inventory)
    with closing(open_transport(inventory)) as transport:
        unsalvaged = diagnose(take_survey(inventory, transport), RecoverOptions())
    type_lines(unsalvaged.cause.advice)
    tool.recover(lab.name)
    assert_whole(lab, tool, keys)


@types(manual.update_peer_urls_command)
def test_a_peer_url_that_names_another_host_is_corrected_through_a_healthy_member(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(3))
    first, _, third = (host.address for host in lab.state.hosts)

    def row() -> str:
        return next(
            line for line in lab.etcdctl("etcd1", "member", "list").stdout.splitlines() if f"{third}:2379" in line
        )

    update = ("member", "update", row().partition(",")[0], f"--peer-urls=https://{first}:2381")
    assert lab.etcdctl("etcd1", *update).returncode == 0
    lab.remove_etcd("etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    follow(tool, "wrong-host")
    assert f"https://{third}:2381" in row()


@types(manual.cancel_downgrade)
def test_a_downgrade_is_cancelled_by_the_printed_command(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1, "3.6.14"))
    lab.shell(
        "etcd1", "for n in $(seq 60); do docker exec etcd etcdctl downgrade enable 3.5 && exit; sleep 1; done; exit 1"
    )
    follow(tool, "downgrade-enabled")


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
@types(manual.start_unit, manual.disable_unit, manual.unblock_unit_command)
def test_commands_for_units_leave_etcd_running_under_its_own(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(1, "3.5.30"))
    keys = lab.client().fill("/k/", 5)
    try:
        manage(lab, MAKES)
        lab.shell("etcd1", "systemctl stop etcd; docker rm -f etcd")
        type_lines(finding(tool, "no-container")["advice"])
        lab.wait_healthy()
        held = blocking_drop_in_path("etcd.service")
        lab.shell("etcd1", f"mkdir -p $(dirname {held})")
        lab.write("etcd1", held, HELD)
        lab.shell("etcd1", "systemctl daemon-reload")
        follow(tool, "unit-held")
        lab.write("etcd1", f"{systemd.SETTINGS}/other-etcd.service", OTHER)
        lab.shell("etcd1", "systemctl daemon-reload; systemctl enable other-etcd.service")
        follow(tool, "etcd-unit")
        assert_whole(lab, tool, keys)
    finally:
        lab.shell("etcd1", f"rm -f {systemd.SETTINGS}/other-etcd.service")
        unmanage(lab)


HELD = b"# fleetrecover r20260101T000000Z-abcd: this unit is held while the run is under way; before, it was active\n"
OTHER = b"[Service]\nExecStart=/usr/bin/etcd\n[Install]\nWantedBy=lab.target\n"


@types(manual.rename_data_dir_command)
def test_a_copied_disk_is_moved_away_and_a_reinstalled_host_gets_its_certificates(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(3))
    keys = lab.client().fill("/k/", 5)
    lab.shell("etcd3", "docker stop etcd; rm -rf /var/lib/etcd/member")
    shutil.copytree(*(lab.host(name).path("/var/lib/etcd/member") for name in ("etcd1", "etcd3")))
    follow(tool, "same-machine")
    key = f"{SSL}/{lab.state.hosts[2].certificate}-key.pem"
    lab.shell("etcd1", "chown -R 52034:52034 /var/lib/etcd")
    lab.shell("etcd3", f"docker rm -f etcd; rm -rf /var/lib/etcd {SSL}")
    assert tool.recover(lab.name).code == 0
    assert lab.shell("etcd3", f"stat -c %u:%a {key}") == "0:600\n"  # etcd runs as root, whoever owns the data
    assert_whole(lab, tool, keys)


def run_rke_up(lab, listed, added=None):
    """Imitate `rke up` with these hosts in cluster.yml. `added` is the one that is new to its state file.

    RKE adds that host as a voter, and starts its etcd on whatever the disk holds. It then recreates the other etcd
    containers one at a time, because their `--initial-cluster` has changed.
    """

    assert any(host != added for host in listed), "RKE stops if it knows none of the listed etcd hosts"

    def run_container(host):
        line = shlex.join(rke.build_etcd_run_argv(host, listed, lab.version, election=ELECTION))
        lab.shell(host.name, line.replace("state=new", "state=existing") if added else line)
        lab.wait_healthy([host.name])

    if added:
        add = f"docker exec etcd etcdctl member add {added.member} --peer-urls=https://{added.address}:2380"
        lab.shell(listed[0].name, f"for n in $(seq 60); do {add} && exit; sleep 1; done; exit 1")
        run_container(added)
    for host in listed:
        if host != added:
            lab.shell(host.name, "docker stop etcd; docker rename etcd old-etcd")
            run_container(host)
            lab.shell(host.name, "docker rm old-etcd")


def test_hosts_that_a_recovery_leaves_out_come_back_through_rke_as_advised(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(3))
    keys, lost = lose_two(lab), lab.state.hosts[1:]
    pairs = {
        each.name: {end: lab.host("etcd1").path(f"{SSL}/{each.certificate}{end}") for end in (".pem", "-key.pem")}
        for each in lost
    }
    issued = {file.name: file.read_bytes() for pair in pairs.values() for file in pair.values()}
    for host in lab.hosts:
        lab.shell(host.name, f"cd {SSL}; rm {' '.join(issued)}")
    assert manual.rke_up() not in tool.run("diagnose", "-v").out, "a majority is empty"
    done = tool.recover(lab.name)
    assert (done.code, done.document["outcome"]) == (10, "recovered")
    assert "remove etcd2, etcd3 from cluster.yml and run `rke up`" in done.document["next"]
    run_rke_up(lab, lab.state.hosts[:1])
    for each in lost:
        for name, content in issued.items():  # RKE issues the certificate of a host that it adds
            lab.write(each.name, f"{SSL}/{name}", content, "600")
        run_rke_up(lab, lab.state.hosts[: each.number], added=each)
    assert_whole(lab, tool, keys)


def test_hosts_that_return_with_their_disks_come_back_through_rke_as_advised(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(3))
    keys, lost = lab.client().fill("/k/", 100), lab.state.hosts[1:]
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    done = tool.recover(lab.name, "--dead", "etcd2,etcd3")
    steps = tool.run("diagnose", "-v").out
    lines = [line for line in commands_in(steps.partition("To let Rancher")[2]) if "docker rm" in line]
    run_rke_up(lab, lab.state.hosts[:1])
    for each, line in zip(lost, lines, strict=True):
        lab.power_on(each.name)
        type_lines(f"`{line}`")
        assert lab.host(each.name).path("/var/lib/etcd.old/wal").is_dir()
        run_rke_up(lab, lab.state.hosts[: each.number], added=each)
    assert_whole(lab, tool, keys)
    cleaned = tool.run("clean", done.document["run"], "--yes", lab.name)
    assert cleaned.code == 0, cleaned.err  # the run has recorded a container that RKE has replaced


def test_a_fenced_host_comes_back_through_rke_as_advised(fleet: Fleet) -> None:
    """The fence has renamed its container, and its data is still in place."""
    lab, tool = with_sudo_password(*fleet(3))
    keys, fenced = lab.client().fill("/k/", 100), lab.state.hosts[2]
    key = f"{SSL}/{fenced.certificate}-key.pem"
    lab.shell("etcd3", f"docker stop etcd; mv {key} /tmp/issued; echo junk >{key}")
    lab.shell("etcd2", "docker stop etcd; rm -rf /var/lib/etcd/member")
    done = tool.recover(lab.name, "--survivor", "etcd1")
    assert done.document["missing"] == ["etcd3"]
    steps = tool.run("diagnose", "-v").out
    [line] = [line for line in commands_in(steps) if "docker rm" in line]
    run_rke_up(lab, lab.state.hosts[:2])
    type_lines(f"`{line}`")
    assert (list_containers(lab, "etcd3"), lab.shell("etcd3", "ls /var/lib/etcd")) == ([ROLLING], "")
    lab.shell("etcd3", f"mv /tmp/issued {key}")
    run_rke_up(lab, lab.state.hosts, added=fenced)
    assert_whole(lab, tool, keys)


def test_a_reinstalled_host_is_said_to_have_only_etcd_but_a_node_that_lost_its_container_is_not(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    kubeconfig = f"{SSL}/kubecfg-kube-node.yaml"
    for name, is_node in (("etcd2", True), ("etcd3", False)):
        lab.shell(
            name, f"docker rm -f etcd; rm -r /var/lib/etcd/member; {'touch' if is_node else 'rm -f'} {kubeconfig}"
        )
        try:
            remaining = tool.recover(lab.name).document["next"] or ""
        finally:
            lab.shell(name, f"rm -f {kubeconfig}")
        assert (f"{name} has only etcd" in remaining) is not is_node


def test_a_host_with_a_kubelets_container_is_not_said_to_have_only_etcd(fleet: Fleet) -> None:
    """The container is stopped, and its kubeconfig is below a `prefix_path`."""
    lab, tool = fleet(3)
    lab.shell("etcd3", f"docker create --name kubelet --entrypoint /bin/sleep {rke.TOOLS} 1; docker rm -f etcd")
    try:
        assert not tool.recover(lab.name).document["next_steps"]
    finally:
        lab.shell("etcd3", "docker rm kubelet")
