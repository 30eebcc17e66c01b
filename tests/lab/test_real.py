"""The lab itself: that its hosts are separate, that what breaks is really broken, and that nothing stays behind."""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from typer.testing import CliRunner

from fleetrecover.cli.subcommands.lab import app
from fleetrecover.errors import Held, InputError, Refused
from fleetrecover.lab import Lab, LabError, fleet, host, layout, lock, rke, system, systemd, worker

pytestmark = [pytest.mark.lab, pytest.mark.slow]

PODS = [pod.container for pod in worker.PODS]


def ssh(lab: Lab, name: str, command: str, user: str = "root") -> subprocess.CompletedProcess[str]:
    argv = lab.ssh_argv(name, command, user=user)
    return subprocess.run(argv, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)


class TestHosts:
    def test_each_host_has_its_own_hostname_network_and_processes(self, healthy: Lab) -> None:
        for one in healthy.hosts:
            said = ssh(
                healthy,
                one.name,
                "hostname; ls /sys/class/net; cat /proc/1/comm; ls -A /tmp; docker ps --format {{.Names}} | sort",
            )
            assert said.stdout.split() == [one.hostname, "eth0", "lo", "sh", "etcd", "etcd-rolling-snapshots", *PODS]

    def test_a_docker_host_is_a_worker_also_after_a_power_cut(self, lab: Lab) -> None:
        """A process that waits for the dead mount does not delay the power cut."""
        lab.shell("etcd1", f"setsid -f ls {worker.DEAD_MOUNT} >/dev/null 2>&1")
        lab.power_off("etcd1")
        lab.power_on("etcd1")
        assert set(worker.find_running_pods(lab, "etcd1")) == {pod.name for pod in worker.PODS}
        assert lab.shell("etcd1", "date +%z") == "+0800\n"
        if not Path("/dev/fuse").exists():
            pytest.skip("this machine has no FUSE")
        assert lab.exec("etcd1", ["timeout", "0.5", "stat", worker.PODS[1].host_path]).returncode == 124

    def test_each_certificate_has_rkes_shape(self, healthy: Lab) -> None:
        for spec in healthy.state.hosts:
            pem = healthy.host(spec.name).path(f"{rke.SSL}/{spec.certificate}.pem").read_bytes()
            certificate = x509.load_pem_x509_certificate(pem)
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
            assert certificate.subject.rfc4514_string() == "CN=kube-etcd"
            assert isinstance(certificate.public_key(), rsa.RSAPublicKey)
            assert {one.address for one in healthy.hosts} < set(map(str, names.get_values_for_type(x509.IPAddress)))

    def test_the_lab_has_logins_with_and_without_sudo(self, healthy: Lab) -> None:
        assert ssh(healthy, "etcd1", "sudo -n id -u", "ops").stdout == "0\n"
        assert ssh(healthy, "etcd1", "sudo -n id -u", "nosudo").returncode == 1
        assert ssh(healthy, "etcd1", "id -un", "nosudo").stdout == "nosudo\n"

    def test_a_write_on_one_host_is_invisible_outside_it(self, lab: Lab) -> None:
        lab.shell("etcd1", "echo x >/usr/local/bin/only-in-etcd1; echo y >/etc/only-in-etcd1")
        assert not Path("/usr/local/bin/only-in-etcd1").exists()
        assert lab.exec("etcd2", ["test", "-e", "/etc/only-in-etcd1"]).returncode == 1
        lab.power_off("etcd1")
        lab.power_on("etcd1")
        assert lab.shell("etcd1", "cat /usr/local/bin/only-in-etcd1") == "x\n"

    def test_etcds_data_and_its_siblings_share_a_file_system(self, lab: Lab) -> None:
        lab.shell("etcd1", "mkdir /var/lib/etcd.fleetrecover && mv /var/lib/etcd /var/lib/etcd.fleetrecover/old")
        assert (lab.host("etcd1").path("/var/lib/etcd.fleetrecover") / "old/member/wal").is_dir()

    def test_standard_input_reaches_the_host(self, healthy: Lab) -> None:
        assert healthy.exec("etcd1", ["cat"], input=b"\0bytes").stdout == b"\0bytes"

    def test_unknown_hosts_are_named(self, healthy: Lab) -> None:
        with pytest.raises(InputError, match="etcd9"):
            healthy.power_off("etcd9")


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
@pytest.mark.parametrize("runtime", ["systemd", "docker,systemd"])
def test_etcd_can_run_as_a_systemd_unit(runtime: str) -> None:
    """It comes back after a power cut, goes and is made anew as a container does."""
    nodes = runtime.count(",") + 1
    name = f"units-{os.getpid()}"
    lab = Lab.up(name, nodes, runtime=runtime, election=2000)
    try:
        last = lab.hosts[-1].name
        assert lab.shell(last, "systemctl is-active etcd; cat /proc/1/comm").split() == ["active", "systemd"]
        written = lab.client().fill("/a/", 20)
        lab.kill_all_at_once()
        lab.power_on(*(host.name for host in lab.hosts))
        lab.wait_healthy()
        assert lab.client().verify(written, last).is_intact
        assert lab.etcdctl(last, "endpoint", "health").returncode == 0
        lab.remove_etcd(last)
        assert lab.status().hosts[-1].etcd == "inactive"
        lab.reset_etcd()
        assert [host.etcd for host in lab.status().hosts] == ["running"] * nodes
    finally:
        lab.down()


class TestBreaking:
    def test_a_power_cut_kills_all_processes_and_keeps_the_disk(self, healthy: Lab) -> None:
        client = healthy.client()
        with client.writer(threads=4) as writer:
            writer.wait_for(200)
            healthy.kill_all_at_once()
            acknowledged = writer.stop()
        assert [one.pid for one in healthy.hosts] == [None, None, None]
        assert system.find_processes_by_env(f"{layout.MARK}={healthy.directory}/") == []
        healthy.power_on(*(one.name for one in healthy.hosts))
        healthy.wait_healthy()
        for one in healthy.hosts:
            assert client.verify(acknowledged, one.name).is_intact

    def test_a_power_cut_closes_no_connection(self, healthy: Lab) -> None:
        with socket.create_connection((healthy.host("etcd1").address, 22)) as connection:
            assert connection.recv(4096).startswith(b"SSH-")
            healthy.power_off("etcd1")
            connection.setblocking(False)
            with pytest.raises(BlockingIOError):  # a closed connection reads as empty, or is reset
                connection.recv(1)
        healthy.power_on("etcd1")

    def test_the_minority_notices_a_cut_cable(self, lab: Lab) -> None:
        client = lab.client()
        lab.cut("etcd1")
        assert not client.healthy("etcd1", timeout=2)
        lab.wait_healthy(["etcd2", "etcd3"])
        lab.power_off("etcd1")
        lab.power_on("etcd1")
        assert lab.status().hosts[0].cable == "cut"
        lab.reconnect("etcd1")
        assert host.answers_with_ssh_banner(lab.host("etcd1").address)
        lab.wait_healthy()

    def test_docker_restarts_a_killed_etcd(self, healthy: Lab) -> None:
        before = host.find_etcd_pids(healthy.host("etcd2"))
        healthy.kill_etcd("etcd2")
        healthy.wait_healthy()
        assert host.find_etcd_pids(healthy.host("etcd2")) != before

    def test_a_container_can_be_removed_and_a_disk_wiped(self, lab: Lab) -> None:
        lab.remove_etcd("etcd3")
        lab.power_off("etcd2")
        lab.wipe("etcd2")
        assert list(lab.host("etcd2").path("/var/lib/etcd").iterdir()) == []
        rows = {row.name: row.etcd for row in lab.status().hosts}
        assert (rows["etcd2"], rows["etcd3"]) == ("power is off", "no container")
        with pytest.raises(LabError, match="powered off"):
            lab.shell("etcd2", "true")

    def test_stopping_dockerd_stops_its_containers_and_a_crash_does_not(self, healthy: Lab) -> None:
        healthy.stop_dockerd("etcd1")
        assert host.find_etcd_pids(healthy.host("etcd1")) == []
        healthy.start_dockerd("etcd1")
        healthy.wait_healthy()
        healthy.stop_dockerd("etcd1", crash=True)
        assert len(host.find_etcd_pids(healthy.host("etcd1"))) == 1
        assert not healthy.status().hosts[0].answers
        healthy.start_dockerd("etcd1")
        healthy.wait_healthy()

    def test_a_full_disk_is_full_and_can_be_emptied(self, lab: Lab) -> None:
        lab.fill_disk("etcd3")
        assert lab.exec("etcd3", ["sh", "-c", "echo x >/var/lib/one-more"]).returncode != 0
        lab.unfill_disk("etcd3")
        assert lab.exec("etcd3", ["sh", "-c", "echo x >/var/lib/one-more"]).returncode == 0
        lab.shell("etcd3", "rm /var/lib/one-more")

    def test_disk_certificate_and_cron_faults_take_effect(self, lab: Lab) -> None:
        """As it is typed: a member that began anew, exchanged disks, a lost certificate, cron; the last two are taken back."""

        def done(host: str, what: str) -> None:
            ran = CliRunner().invoke(app, ["break", host, what, "--name", lab.name])
            assert ran.exit_code == 0, ran.exception

        marks = {name: lab.host(name).path(f"/var/lib/etcd/{name}") for name in ("etcd1", "etcd2", "etcd3")}
        for mark in marks.values():
            mark.touch()
        lab.flush()
        done("etcd3", "rebootstrap")
        assert not marks["etcd3"].exists()
        assert list(lab.host("etcd3").path("/var/lib/etcd/member/wal").glob("*.wal"))
        done("etcd1", "swap")
        assert lab.host("etcd2").path("/var/lib/etcd/etcd1").exists()
        assert lab.host("etcd1").path("/var/lib/etcd/etcd2").exists()
        certificate, cron = "/etc/kubernetes/ssl/kube-ca.pem", "/etc/cron.d/etcd"
        for word, path, there in (
            ("cert", certificate, False),
            ("cert-back", certificate, True),
            ("manager", cron, True),
            ("manager-gone", cron, False),
        ):
            done("etcd1", word)
            assert (lab.exec("etcd1", ["test", "-e", path]).returncode == 0) is there, word


class TestShapes:
    def test_the_lab_can_run_a_control_plane_and_bind_an_internal_address(self, base: Path) -> None:
        lab = Lab.up("killed", nodes=1, directory=base, kubernetes=True, internal=True)
        names = lab.shell("etcd1", "docker ps --format {{.Names}} --filter status=running | grep -v ^k8s_").split()
        assert sorted(names) == [
            "etcd",
            "etcd-rolling-snapshots",
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
        ]
        assert lab.etcdctl("etcd1", "endpoint", "health").returncode == 0
        refused = lab.etcdctl("etcd1", "--endpoints=https://127.0.0.1:2379", "endpoint", "health")
        assert refused.returncode != 0


class TestReset:
    @pytest.mark.parametrize("version", ["3.3.25", "3.5.16", "3.5.30", "3.4.23"])
    def test_the_lab_runs_another_etcd_version(self, shared: Lab, version: str) -> None:
        shared.reset_etcd(version)
        written = shared.client().fill("/f/", 300)
        for one in shared.hosts:
            assert shared.client().verify(written, one.name).is_intact
        assert f", {version}, " in shared.etcdctl("etcd1", "endpoint", "status").stdout

    def test_everything_broken_at_once_is_repaired(self, lab: Lab) -> None:
        lab.client().put("/old", "x")
        lab.power_off("etcd1")
        lab.cut("etcd2")
        lab.stop_dockerd("etcd3", crash=True)
        lab.shell(
            "etcd3", "mkdir /var/lib/etcd.fleetrecover; rm -r /etc/kubernetes/ssl; pkill -x sshd; touch /opt/rke/x"
        )
        lab.fill_disk("etcd3")
        lab.reset_etcd()
        assert lab.client().count() == 0
        names = sorted(path.name for path in lab.host("etcd3").path("/var/lib").iterdir())
        assert names == ["docker", "etcd"]
        assert ssh(lab, "etcd3", "ls /opt/rke").stdout == "etcd-snapshots\n"


class TestWriter:
    def test_the_writer_stops_at_its_limit_and_records_acknowledged_keys(self, healthy: Lab, tmp_path: Path) -> None:
        record = tmp_path / "acknowledged"
        writer = healthy.client().writer(prefix="/r/", threads=3, limit=100, record=record)
        writer.start()
        acknowledged = writer.join()
        assert len(acknowledged) >= 100
        assert sorted(record.read_text().split()) == sorted(acknowledged)

    def test_the_client_finds_missing_wrong_and_extra_keys(self, healthy: Lab) -> None:
        client = healthy.client()
        written = client.fill("/v/", 5)
        client.put("/v/00000003", "changed")
        client.put("/v/9", "extra")
        verdict = client.verify({**written, "/v/8": "never written"}, "etcd2")
        assert (verdict.missing, verdict.wrong, verdict.extra) == (("/v/8",), ("/v/00000003",), 1)

    def test_the_client_reads_keys_across_several_pages(self, healthy: Lab) -> None:
        written = healthy.client().fill("/p/", 4500, size=10)
        assert healthy.client().verify(written, "etcd3").is_intact
        assert healthy.client().count("/p/") == 4500


class TestCommandLine:
    def test_lab_status_prints_json(self, healthy: Lab) -> None:
        done = CliRunner().invoke(app, ["status", "--name", healthy.name, "--json"])
        parsed = json.loads(done.stdout)
        assert [row["healthy"] for row in parsed["hosts"]] == [True, True, True]

    def test_lab_status_shows_a_fault_from_lab_break(self, lab: Lab) -> None:
        runner = CliRunner()
        assert runner.invoke(app, ["break", "etcd2", "power-off", "--name", lab.name]).exit_code == 0
        assert "power is off" in runner.invoke(app, ["status", "--name", lab.name]).stdout

    def test_lab_up_refuses_a_running_lab(self, healthy: Lab) -> None:
        with pytest.raises(Refused, match="already running"):
            Lab.up(healthy.name)

    def test_a_lab_is_locked_against_a_second_process(self, healthy: Lab) -> None:
        path = healthy.directory.with_name(f".{healthy.name}.lock")
        script = (
            "import sys\nfrom pathlib import Path\nfrom fleetrecover.lab import lock\n"
            "with lock.hold_lock(Path(sys.argv[1])):\n    print('held', flush=True)\n    sys.stdin.read()\n"
        )
        with subprocess.Popen(
            [sys.executable, "-c", script, str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as other:
            assert other.stdout is not None
            assert other.stdout.readline() == b"held\n"
            with pytest.raises(Held), lock.hold_lock(path, wait=0):
                pytest.fail("two processes hold the lab")


# --- nothing stays behind --------------------------------------------------------------------------------------------

UP = """
import sys
from pathlib import Path
from fleetrecover.lab import Lab
Lab.up("killed", nodes=2, directory=Path(sys.argv[1]), progress=lambda text: print(text, flush=True))
"""


@pytest.fixture
def base() -> Iterator[Path]:
    place = Path(f"/var/lib/fleetrecover-lab-test-{os.getpid()}")
    yield place
    Lab.clear("killed", place)
    if place.is_dir():
        place.rmdir()


def leftovers(path: Path) -> list[str]:
    """Everything on this machine that belongs to the lab in `path`."""
    tag = layout.hash_lab_directory(path)
    found = [f"process {pid}" for pid in system.find_processes_by_env(f"{layout.MARK}={path}/")]
    found += system.list_links_with_prefix(f"frb-{tag}") + system.list_links_with_prefix(f"frv-{tag}")
    found += [str(point) for point in system.list_mounts_below(path)] + system.list_loop_devices(path)
    found += [str(group) for group in system.find_cgroup_directories(f"{layout.CGROUP}/{path.name}-{tag}")]
    return found + [str(path) for _ in range(path.exists())]


MOMENTS: dict[str, Callable[[Path, str], bool]] = {
    "before the state is written": lambda path, _: path.exists(),
    "while disks are made": lambda path, _: (path / "etcd1/disk.img").exists(),
    "while hosts boot": lambda path, _: (path / "etcd1/boot.log").exists(),
    "when a host is plugged in": lambda path, _: bool(
        system.list_links_with_prefix(f"frv-{layout.hash_lab_directory(path)}")
    ),
    "when hosts are up": lambda _, said: "hosts are up" in said,
    "at the end": lambda _, said: "is up:" in said,
}


class TestCleanliness:
    @pytest.mark.parametrize("moment", MOMENTS)
    def test_leftovers_of_a_killed_lab_up_can_be_cleared(self, base: Path, moment: str, tmp_path: Path) -> None:
        path, said = base / "killed", tmp_path / "said"
        with said.open("w") as sink:
            child = subprocess.Popen([sys.executable, "-c", UP, str(base)], stdout=sink)
            system.wait_until(lambda: MOMENTS[moment](path, said.read_text()), moment, timeout=120, interval=0.001)
            child.kill()
            child.wait()
        Lab.clear("killed", base)
        # a process that was killed is gone a moment later
        system.wait_until(lambda: not leftovers(path), "all that a killed up left to be gone", timeout=30, interval=0.1)
        assert leftovers(path) == []
        assert list(base.iterdir()) == []

    def test_lab_up_works_after_a_killed_one_and_beside_another_lab(self, base: Path, healthy: Lab) -> None:
        path = base / "killed"
        child = subprocess.Popen([sys.executable, "-c", UP, str(base)], stdout=subprocess.DEVNULL)
        system.wait_until((path / "etcd2/boot.log").exists, "a host", timeout=60, interval=0.001)
        child.kill()
        child.wait()
        lab = Lab.up("killed", nodes=1, directory=base)
        assert lab.state.subnet != healthy.state.subnet
        lab.down()
        assert leftovers(path) == []
        healthy.wait_healthy()

    def test_a_failed_lab_up_leaves_nothing_behind(self, base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        def fail(*_: object) -> None:
            raise LabError("as if etcd did not start")

        monkeypatch.setattr(Lab, "wait_healthy", fail)
        with pytest.raises(LabError, match="as if"):
            Lab.up("killed", nodes=1, directory=base)
        assert leftovers(base / "killed") == []

    def test_an_unavailable_version_is_refused_with_the_available_ones(self, base: Path) -> None:
        with pytest.raises(InputError, match=r"no etcd 0\.0\.1; it has .*3\.4\.23"):
            Lab.up("killed", nodes=1, etcd="0.0.1", directory=base)
        assert leftovers(base / "killed") == []

    def test_a_lab_whose_state_is_gone_can_be_cleared(self, base: Path) -> None:
        Lab.up("killed", nodes=1, directory=base)
        (base / "killed/lab.json").write_text("{")
        fleet.remove_lab(base / "killed")
        assert leftovers(base / "killed") == []


def test_a_power_cut_loses_what_was_not_flushed(healthy: Lab) -> None:
    def after_a_cut() -> list[str]:
        script = "cd /opt; rm -f cached; echo kept >flushed; sync flushed .; echo lost >cached"
        assert healthy.exec("etcd3", ["sh", "-c", script]).returncode == 0
        healthy.power_off("etcd3")
        healthy.power_on("etcd3")
        return healthy.shell("etcd3", "cat /opt/flushed /opt/cached; true").split()

    # A plain `sync` anywhere on this machine flushes this disk too, so one cut may lose nothing.
    assert any(after_a_cut() == ["kept"] for _ in range(5))
    healthy.wait_healthy()


def test_a_power_cut_refuses_any_filesystem_but_the_hosts_own_image(healthy: Lab) -> None:
    disk = healthy.host("etcd1").disk
    subprocess.run(["mount", "--bind", healthy.host("etcd2").disk, disk], check=True)
    try:
        with pytest.raises(LabError, match="is not mounted from"):
            healthy.power_off("etcd3", "etcd1")
    finally:
        subprocess.run(["umount", disk], check=True)
    assert [healthy.shell(host.name, "echo up | tee /opt/state") for host in healthy.hosts] == ["up\n"] * 3
