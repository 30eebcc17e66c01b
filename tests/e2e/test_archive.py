"""The archive and the Debian package, on a Debian without any Python. They share one build."""

import json
import os
import platform
import shutil
import subprocess
import sys
from contextlib import contextmanager
from ipaddress import ip_network

import pytest

from fleetrecover import __version__
from tests.debian import HOME, ROOT, Debian, install_block
from tests.e2e.outages import assert_whole
from tests.e2e.runbook import BLOCK, confirmed
from tests.e2e.scenes import lose_two
from tests.snapshots.s3 import serving
from tests.terminal import commands_in, next_of

pytestmark = [pytest.mark.lab, pytest.mark.slow]

NAME = f"fleetrecover-{__version__}"
UNPACK, EXPORT = install_block("tar").replace("VERSION", __version__).replace("x86_64", platform.machine()).splitlines()
INVENTORY = 'cluster = "p"\n[[hosts]]\nname = "a"\naddress = "127.0.0.1"\nport = 1\n'


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    path = tmp_path_factory.mktemp("dist") / f"{NAME}-linux-{platform.machine()}.tar.gz"
    subprocess.run([sys.executable, "scripts/archive.py", path, "--level=1"], cwd=ROOT, check=True, umask=0o077)
    return path


@pytest.fixture
def debian(tmp_path):
    debian = Debian.make(tmp_path / "root", "openssh-client")
    assert not list(debian.root.glob("**/bin/python*")) + list(debian.root.glob("**/libpython*"))
    return debian


@pytest.fixture
def bastion(debian, archive):
    """The account has unpacked the archive in its home."""
    shutil.copy(archive, debian.path(HOME))
    debian.hand_over_home()
    debian.type(UNPACK)
    return debian


@contextmanager
def network_of_only(lab):
    """Yield the words that enter a new network namespace, which has one link: to the lab's bridge."""
    argv = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        enter, link = ("nsenter", f"--net=/proc/{holder.pid}/ns/net"), f"fra-{holder.pid}"
        outside = f"link add {link} type veth peer name eth0 netns {holder.pid}\n"
        outside += f"link set {link} master {lab.state.bridge} up\n"
        inside = f"address add {ip_network(lab.state.subnet)[250]}/24 dev eth0\nlink set eth0 up\n"
        subprocess.run(["ip", "-batch", "-"], input=outside, text=True, check=True)
        subprocess.run([*enter, "ip", "-batch", "-"], input=inside, text=True, check=True)
        routes = json.loads(subprocess.check_output([*enter, "ip", "-json", "route"]))
        assert [route["dst"] for route in routes] == [lab.state.subnet]
        yield enter


def test_an_ordinary_user_recovers_a_cluster_with_the_archive_and_again_with_its_fab(bastion, fleet):
    lab, tool = fleet(3, "3.5.16")
    ssh = bastion.path(f"{HOME}/.ssh")
    ssh.mkdir()
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(lab.directory / name, ssh)
    bastion.hand_over_home()
    with network_of_only(lab) as network:

        def type_in(text, code=0):
            return bastion.type(f"{EXPORT}\n{confirmed(text, lab.name)}", network=network, code=code)

        acknowledged = lose_two(lab)
        type_in(f"fleetrecover init --from root@{lab.hosts[0].address} --cluster {lab.name}")
        advised = commands_in(next_of(type_in("fleetrecover diagnose 2>&1", code=11)))[0]
        assert "Recovered: 3 of 3 members healthy" in type_in(f"{advised} 2>&1")
        assert_whole(lab, tool, acknowledged)

        acknowledged |= lab.client().fill("/later/", 20) | lose_two(lab)
        type_in(BLOCK)
        assert_whole(lab, tool, acknowledged)


def test_the_archive_runs_read_only_through_a_link_and_ignores_the_users_python(debian, archive):
    """Root has unpacked it, with new file times, into a path with a space."""
    shutil.copy(archive, debian.path("/tmp/a.tar.gz"))
    debian.type("mkdir '/srv dir'; tar -xzmf /tmp/a.tar.gz -C '/srv dir'", uid=0)
    tree, home = debian.path(f"/srv dir/{NAME}"), debian.path(HOME)
    for directory in (home, home / "path", home / ".local/lib/python3.15/site-packages"):
        directory.mkdir(parents=True, exist_ok=True)
        for module in ("rich", "usercustomize"):
            (directory / f"{module}.py").write_text("import os; os._exit(99)")
    (home / "hosts.toml").write_text(INVENTORY)
    (home / "config").write_text("ProxyCommand env >proxy.env\n")
    (home / "fleetrecover").symlink_to(f"../../srv dir/{NAME}/bin/fleetrecover")
    debian.hand_over_home()
    env = {"PYTHONPATH": f"{HOME}/path", "PYTHONHOME": "/nowhere", "FLEETRECOVER_SSH_CONFIG": f"{HOME}/config"}

    assert debian.type("./fleetrecover --lang zh --help", env=env).startswith("用法：fleetrecover")
    assert '"undetermined"' in debian.type("./fleetrecover diagnose --json", env=env, code=12)
    assert sorted((home / "proxy.env").read_text().splitlines()) == sorted(debian.type("env", env=env).splitlines())

    imports = "import boto3, bz2, lzma, sqlite3, fleetrecover.tasks"
    loaded = debian.type(f"'/srv dir/{NAME}/python/bin/python3' -I -v -c '{imports}' 2>&1").splitlines()
    sources = [line for line in loaded if line.startswith("# code object from")]
    assert len(sources) > 100
    assert [line for line in sources if ".pyc" not in line] == [], "nothing is compiled at the start"

    assert sorted(path.name for path in (tree / "bin").iterdir()) == ["fab", "fleetrecover"]
    for part in ("fleetrecover", "python", "openssl", "paramiko", "boto3"):
        assert list((tree / "licenses" / part).iterdir())
    scripts = {path.name for path in tree.glob("**/fleetrecover/shell/scripts/*")}
    assert scripts == {path.name for path in ROOT.glob("fleetrecover/shell/scripts/*")}
    assert b'OPENSSLDIR: "/usr/lib/fleetrecover/python/ssl"' in (tree / "python/lib/libcrypto.so.3").read_bytes()


def test_the_archive_trusts_a_bucket_only_if_the_system_trusts_its_ca(bastion, tmp_path, monkeypatch):
    with serving(tmp_path, monkeypatch, tls=True) as server:
        (server.folder / "nightly.db").write_bytes(bytes(4096))
        table = server.table.partition("ca_file")[0]
        bastion.path(f"{HOME}/hosts.toml").write_text(INVENTORY + table)
        env = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}

        def listing():
            line = "fleetrecover snapshot list 2>&1 || true"
            return " ".join(bastion.type(f"{EXPORT}\n{line}", network=(), env=env).split())

        assert "CERTIFICATE_VERIFY_FAILED" in listing()
        for path in ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"):
            bundle = bastion.path(path)
            bundle.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(server.settings.ca_file, bundle)
            assert "nightly.db" in listing()
            bundle.unlink()


def test_the_debian_package_installs_and_runs_without_python_and_leaves_fab_alone(debian, archive):
    argv = [sys.executable, "scripts/deb.py", debian.path("/f.deb"), "--archive", archive, "--level=1"]
    subprocess.run(argv, cwd=ROOT, check=True)
    assert "python" not in debian.type("dpkg-deb --field /f.deb Pre-Depends Depends Recommends")
    debian.type("dpkg --force-unsafe-io -i /f.deb", uid=0)
    listed = debian.type("dpkg -L fleetrecover").splitlines()
    assert [path for path in listed if path.startswith("/usr/bin/")] == ["/usr/bin/fleetrecover"]
    for path in (
        "man1/fleetrecover.1.gz",
        "completions/fleetrecover",
        "_fleetrecover",
        "fleetrecover.fish",
        "copyright",
    ):
        assert any(line.endswith(f"/{path}") for line in listed)

    assert debian.type("fleetrecover -V", uid=0) == f"fleetrecover {__version__}\n"
    debian.path("/etc/fleetrecover").mkdir()
    debian.path("/etc/fleetrecover/hosts.toml").write_text(INVENTORY)
    assert '"undetermined"' in debian.type("fleetrecover diagnose --json", code=12)
    assert "keep-data" in debian.type(f"{BLOCK.splitlines()[0]}\n/usr/lib/fleetrecover/bin/fab --list")

    debian.type("dpkg -r fleetrecover", uid=0)
    assert not list(debian.root.glob("usr/**/*fleetrecover*")), "it goes without a trace"
