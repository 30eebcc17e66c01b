"""What of the lab is pure: addresses, generated files, apt's configuration, container commands, certificates."""

import ipaddress
import os
import signal
import stat
import subprocess
import threading
import tomllib
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography import x509
from hypothesis import given, strategies as st

from fleetrecover.cluster.certificates import parse_and_check_certificate
from fleetrecover.errors import InputError
from fleetrecover.lab import (
    apt,
    client,
    files,
    host,
    image,
    install,
    kinds,
    kubespray,
    layout,
    packages,
    pki,
    rke,
    system,
    systemd,
)
from fleetrecover.lab.layout import LabState
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles


def lab_state(nodes: int = 3, **changes: object) -> LabState:
    return LabState(
        name="demo",
        directory="/var/lib/fleetrecover-lab/demo",
        subnet="10.77.1.0/24",
        etcd="3.4.23",
        hosts=layout.build_host_specs("10.77.1.0/24", nodes),
        **changes,  # type: ignore[arg-type]
    )


def of(runtimes: str, nodes: int = 3) -> tuple[layout.HostSpec, ...]:
    return layout.build_host_specs("10.77.1.0/24", nodes, kinds.parse_host_runtimes(runtimes, nodes))


class TestLayout:
    def test_the_lab_state_round_trips(self) -> None:
        state = lab_state()
        assert layout.parse_lab_state(state.dumps()) == state

    @pytest.mark.parametrize("text", ["", "[]", "{}", '{"hosts": [1]}', '{"name": "x", "hosts": []}'])
    def test_a_broken_state_is_an_input_error(self, text: str) -> None:
        with pytest.raises(InputError):
            layout.parse_lab_state(text)

    def test_interface_names_fit_the_kernels_limit(self) -> None:
        state = lab_state(7)
        for name in (state.bridge, *(state.veth(spec) for spec in state.hosts)):
            assert len(name) <= 15

    def test_member_and_certificate_have_different_names(self) -> None:
        spec = lab_state().hosts[0]
        assert (spec.member, spec.certificate) == ("etcd-node1", "kube-etcd-10-77-1-11")

    @given(st.integers(0, 0xFFFFFF))
    def test_the_subnet_is_free(self, number: int) -> None:
        taken = ["10.64.0.0/10", "10.130.0.0/16", "192.168.0.0/24"]
        subnet = ipaddress.ip_network(layout.choose_subnet(f"{number:06x}", taken))
        assert subnet.prefixlen == 24
        assert not any(subnet.overlaps(ipaddress.ip_network(text)) for text in taken)

    @pytest.mark.long
    def test_no_free_subnet_is_an_input_error(self) -> None:
        with pytest.raises(InputError, match="no free"):
            layout.choose_subnet("000000", ["10.0.0.0/8"])

    def test_default_routes_and_ipv6_are_no_obstacle(self) -> None:
        routes = '[{"dst": "default"}, {"dst": "10.0.0.0/16"}, {"dst": "10.1.2.3"}, {"dst": "fe80::/64"}]'
        assert layout.parse_route_networks(routes) == ["10.0.0.0/16", "10.1.2.3"]

    @pytest.mark.parametrize("name", ["", "-a", "a-", "A", "a/b", "..", "a" * 33, "a b"])
    def test_bad_names_are_refused(self, name: str) -> None:
        with pytest.raises(InputError):
            layout.validate_lab_name(name)

    @pytest.mark.parametrize("nodes", [0, 8])
    def test_too_few_or_too_many_hosts_are_refused(self, nodes: int) -> None:
        with pytest.raises(InputError):
            layout.build_host_specs("10.77.1.0/24", nodes)


class TestFiles:
    def test_the_inventory_is_toml_of_the_documented_shape(self) -> None:
        parsed = tomllib.loads(files.render_lab_inventory(lab_state(), Path("/k"), Path("/h")))
        assert parsed["cluster"] == "demo"
        assert parsed["ssh"] == {"user": "root", "port": 22, "key": "/k", "known_hosts": "/h"}
        assert parsed["hosts"][2] == {"name": "etcd3", "address": "10.77.1.13"}

    def test_the_inventory_names_each_hosts_runtime(self) -> None:
        units, mixed = (replace(lab_state(), hosts=of(text)) for text in ("systemd", "docker,docker,systemd"))
        assert tomllib.loads(files.render_lab_inventory(units, Path("/k"), Path("/h")))["etcd"] == {
            "runtime": "systemd"
        }
        parsed = tomllib.loads(files.render_lab_inventory(mixed, Path("/k"), Path("/h")))
        assert [host["runtime"] for host in parsed["hosts"]] == ["docker", "docker", "systemd"]

    def test_the_lab_scripts_are_valid_sh(self) -> None:
        state = lab_state()
        for text in (
            files.render_boot_script(
                state, state.hosts[0], "sshd", systemd.build_init_script(state, state.hosts[0]), Path("/")
            ),
            files.render_dockerd_script(state, state.hosts[0], "d"),
        ):
            done = subprocess.run(["sh", "-n"], input=text, text=True, capture_output=True, check=False)
            assert (done.returncode, done.stderr) == (0, "")

    def test_accounts_are_added_once_and_none_stays_locked(self) -> None:
        passwd, group, shadow = "root:x:0:0::/root:/bin/sh\n", "root:x:0:\n", "root:!:1::::::\nbin:*:1::::::\n"
        once = files.Accounts.with_lab_users(passwd, group, shadow)
        assert files.Accounts.with_lab_users(once.passwd, once.group, once.shadow) == once
        assert once.passwd.count("\nops:") == 1
        assert "root:!" not in once.shadow
        assert "root:*:" in once.shadow
        assert "nosudo:*:" in once.shadow

    def test_the_hosts_file_lists_the_other_hosts(self) -> None:
        state = lab_state()
        assert "10.77.1.12 node2 etcd2" in files.render_etc_hosts(state)


class TestContainers:
    def test_the_etcd_container_is_defined_as_rke_defines_it(self) -> None:
        state = lab_state()
        argv = rke.build_etcd_run_argv(state.hosts[0], state.hosts, "3.4.23")
        assert "--restart=always" in argv
        assert "--label=io.rancher.rke.container.name=etcd" in argv
        assert argv[argv.index(rke.rke_etcd_image_name("3.4.23")) + 1] == "/usr/local/bin/etcd"
        assert "--cert-file=/etc/kubernetes/ssl/kube-etcd-10-77-1-11.pem" in argv

    def test_etcd_gets_only_flags_that_its_version_supports(self) -> None:
        state = lab_state()

        def names(version: str) -> set[str]:
            return {flag.split("=")[0] for flag in rke.build_rke_etcd_flags(state.hosts[0], state.hosts, version)}

        assert "--cipher-suites" not in names("3.3.25")
        assert "--enable-v2" in names("3.4.23")
        assert "--enable-v2" not in names("3.5.16")

    def test_an_internal_address_is_listened_on_alone(self) -> None:
        state = lab_state()
        argv = rke.build_etcd_run_argv(state.hosts[0], state.hosts, "3.5.16", internal=True)
        assert "--listen-client-urls=https://10.77.1.11:2379" in argv
        assert "--env=ETCDCTL_ENDPOINTS=https://10.77.1.11:2379" in argv


class TestKinds:
    def test_a_runtime_is_given_once_for_all_hosts_or_once_per_host(self) -> None:
        assert kinds.parse_host_runtimes("systemd", 3) == ("systemd",) * 3
        assert kinds.parse_host_runtimes("docker,systemd", 2) == ("docker", "systemd")
        for text in ("swarm", "docker,systemd", ""):
            with pytest.raises(InputError):
                kinds.parse_host_runtimes(text, 3)

    def test_the_environment_file_follows_kubespray(self) -> None:
        hosts = of("systemd")
        lines = kubespray.render_etcd_env(hosts[1], hosts, "3.5.30").splitlines()
        cluster = "etcd1=https://10.77.1.11:2380,etcd2=https://10.77.1.12:2380,etcd3=https://10.77.1.13:2380"
        assert {"ETCD_NAME=etcd2", f"ETCD_INITIAL_CLUSTER={cluster}", "ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd"} <= {*lines}

    def test_a_mixed_fleet_is_one_cluster(self) -> None:
        hosts = of("docker,systemd,systemd")
        text = kubespray.render_etcd_env(hosts[1], hosts, "3.4.23")
        flags = rke.build_rke_etcd_flags(hosts[0], hosts, "3.4.23")
        for flag in ("initial-cluster", "initial-cluster-token"):
            [said] = [word.partition("=")[2] for word in flags if word.startswith(f"--{flag}=")]
            assert f"ETCD_{flag.upper().replace('-', '_')}={said}\n" in text


class TestApt:
    def test_security_mirrors_come_last(self) -> None:
        sources = [apt.Source(uri, "trixie") for uri in ("http://x/debian-security", "http://x/debian")]
        assert apt.list_mirror_urls(sources) == ["http://x/debian", "http://x/debian-security"]

    @pytest.mark.parametrize(
        ("version", "upstream"), [("3.3.25+dfsg-6+b6", "3.3.25"), ("1:2.36-9", "2.36"), ("weird", "")]
    )
    def test_the_upstream_version_is_taken_from_the_debian_version(self, version: str, upstream: str) -> None:
        assert apt.Package("x", version, "", "").upstream == upstream

    def test_pins_are_complete(self) -> None:
        versions = {package.upstream for package in packages.KNOWN_PACKAGES}
        assert versions == {"3.3.25", "3.4.23", "3.5.16", "3.5.30"}
        for version in versions:
            assert {package.name for package in packages.KNOWN_PACKAGES if package.upstream == version} == set(
                packages.NAMES
            )

    def test_a_version_is_three_numbers(self) -> None:
        with pytest.raises(InputError):
            packages.fetch_etcd_programs("../../etc", lambda _: None)

    def test_the_required_glibc_is_the_highest_symbol_version(self) -> None:
        assert packages.parse_required_glibc(b"..GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.4\0") == (2, 34)
        assert packages.parse_required_glibc(b"static") == (0,)


class TestImage:
    def test_library_paths_are_parsed_from_ldd(self) -> None:
        text = (
            "\tlinux-vdso.so.1 (0x00007f)\n"
            "\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f)\n"
            "\t/lib64/ld-linux-x86-64.so.2 (0x00007f)\n"
        )
        assert image.parse_ldd_paths(text) == ["/lib/x86_64-linux-gnu/libc.so.6", "/lib64/ld-linux-x86-64.so.2"]
        assert image.parse_ldd_paths("\tnot a dynamic executable\n") == []


class TestCertificates:
    @pytest.mark.parametrize("use_rsa", [False, pytest.param(True, marks=pytest.mark.long)])
    def test_a_certificate_names_the_hosts_addresses_and_names(self, use_rsa: bool) -> None:
        authority = pki.Authority(use_rsa=use_rsa)
        pair = authority.issue("kube-etcd", ["10.0.0.1", "127.0.0.1"], ["node1", "localhost"], use_rsa=use_rsa)
        certificate = x509.load_pem_x509_certificate(pair.certificate)
        files = CertificateBytes(CertificateFiles("c", "", "ca"), pair.certificate, authority.certificate, None)
        assert parse_and_check_certificate(files, pki.NOT_BEFORE).ca_matches
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        assert [str(address) for address in names.get_values_for_type(x509.IPAddress)] == ["10.0.0.1", "127.0.0.1"]
        assert names.get_values_for_type(x509.DNSName) == ["node1", "localhost"]

    def test_ssh_keys_differ(self) -> None:
        one, two = pki.generate_ssh_key(), pki.generate_ssh_key()
        assert one.public.startswith("ssh-ed25519 ")
        assert one.public != two.public
        assert one.private.startswith(b"-----BEGIN OPENSSH PRIVATE KEY-----")


class TestClient:
    @pytest.mark.parametrize(
        ("keys", "prefix"),
        [([], ""), (["/a"], "/a"), (["/w/01", "/w/02"], "/w/0"), (["/a", "/a/b"], "/a"), (["x", "y"], "")],
    )
    def test_the_common_prefix_of_keys_is_found(self, keys: list[str], prefix: str) -> None:
        assert client.common_prefix(keys) == prefix

    @given(st.text())
    def test_the_clients_encoding_round_trips(self, text: str) -> None:
        assert client.decode_base64(client.encode_base64(text)) == text

    def test_test_values_are_derived_from_their_keys(self) -> None:
        assert client.make_test_value("/k", 8) == "/k=xxxxx"
        assert client.make_test_value("/long", 2) == "/long="


class TestHost:
    def test_a_private_file_is_private_from_the_start(self, tmp_path: Path) -> None:
        target = tmp_path / "key"
        host.write_private_file(target, b"1")
        host.write_private_file(target, b"22")
        assert target.read_bytes() == b"22"
        assert stat.S_IMODE(target.stat().st_mode) == 0o600

    def test_clearing_follows_no_links(self, tmp_path: Path) -> None:
        outside, inside = tmp_path / "outside", tmp_path / "inside"
        outside.mkdir()
        (outside / "kept").touch()
        inside.mkdir()
        (inside / "link").symlink_to(outside)
        (inside / "folder").mkdir()
        (inside / "folder" / "file").touch()
        host.clear_directory(inside)
        assert list(inside.iterdir()) == []
        assert (outside / "kept").exists()

    def test_a_path_outside_the_hosts_disk_is_refused(self) -> None:
        one = host.LabHost("etcd1", "node1", "10.0.0.1", Path("/lab/etcd1"), None)
        assert one.path("/var/lib/etcd") == Path("/lab/etcd1/disk/var/lib/etcd")
        with pytest.raises(ValueError, match="not below"):
            one.path("/var/library")


class TestInstall:
    def test_the_first_available_package_is_taken(self) -> None:
        assert install.choose_packages(["docker", "dockerd"], ["docker-cli", "docker.io"]) == [
            "docker-cli",
            "docker.io",
        ]
        assert install.choose_packages(["docker", "dockerd"], ["docker.io"]) == ["docker.io"]

    def test_an_existing_policy_stays(self, tmp_path: Path) -> None:
        policy = tmp_path / "policy-rc.d"
        policy.write_text("theirs")
        with install.block_service_starts(policy):
            assert policy.read_text() == "theirs"
        assert policy.read_text() == "theirs"

    def test_the_temporary_service_policy_is_removed_afterwards(self, tmp_path: Path) -> None:
        policy = tmp_path / "policy-rc.d"
        policy.write_text(install.POLICY_TEXT)  # a killed installation left it
        with install.block_service_starts(policy):
            assert subprocess.run([policy], check=False).returncode == 101
        assert not policy.exists()


def test_a_directory_is_emptied_though_an_etcd_writes_there(tmp_path: Path) -> None:
    """One that is started again and again makes its directories anew meanwhile."""
    ended = threading.Event()

    def write() -> None:
        while not ended.is_set():
            with suppress(OSError):  # what it wrote into has just gone
                (tmp_path / "member/snap").mkdir(parents=True, exist_ok=True)
                (tmp_path / "member/snap/db").write_text("x")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(50):
            host.clear_directory(tmp_path)
    finally:
        ended.set()
        writer.join()


def test_processes_are_killed_and_awaited_on_a_python_without_pidfds(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
    with subprocess.Popen(["true"]) as gone, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as running:
        gone.wait()
        system.kill_and_wait([gone.pid, running.pid])
        assert running.poll() == -signal.SIGKILL
