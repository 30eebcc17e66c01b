"""Each way to install, in a place that has nothing of ours: `make install`, and the wheel by pip, pipx and uv.

`e2e/test_archive.py` has the archive and the Debian package; the drill's test on the lab runs what uv has installed.
"""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from fleetrecover import __version__
from tests.debian import HOME, Debian, install_block
from tests.wheels import installed_by_uv, pipx, wheelhouse

ROOT = Path(__file__).parents[1]
NETWORK_FILES = ("/etc/apt", "/etc/hosts", "/etc/pip.conf", "/etc/resolv.conf", "/etc/ssl/certs/ca-certificates.crt")
"""What leads this machine to its package mirrors."""
SCRIPTS = {each.name for each in ROOT.glob("fleetrecover/shell/scripts/*")}

pytestmark = pytest.mark.slow


def said(*argv: str) -> str:
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


def test_the_wheel_installs_with_pipx_and_uv(tmp_path: Path) -> None:
    house = wheelhouse(tmp_path)
    for program in (pipx(house, tmp_path / "pipx"), installed_by_uv(house, tmp_path / "uv")):
        clean = {"PATH": os.defpath, "HOME": str(tmp_path)}
        for word, told in (("--help", "Usage: fleetrecover"), ("-V", f"fleetrecover {__version__}\n")):
            ran = subprocess.run([program, word], capture_output=True, text=True, env=clean, check=True, cwd=tmp_path)
            assert ran.stdout.startswith(told)


@pytest.mark.slow
def test_the_wheel_is_complete_with_the_oldest_declared_versions(tmp_path):
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    oldest = [each.split(",")[0].replace(">=", "==") for each in declared]
    venv = tmp_path / "venv"
    said(sys.executable, "-m", "venv", "--without-pip", str(venv))
    said(
        sys.executable, "-m", "pip", "--python", str(venv / "bin/python"), "install", "--no-compile", *oldest, str(ROOT)
    )

    def run(program, *words, code=0):
        clean = {"PATH": os.defpath, "HOME": str(tmp_path)}
        done = subprocess.run(
            [venv / "bin" / program, *words], capture_output=True, text=True, env=clean, cwd=tmp_path, check=False
        )
        assert done.returncode == code, done.stderr
        assert "Traceback" not in done.stderr, done.stderr
        return done.stdout

    [example] = venv.glob("lib/*/site-packages/fleetrecover/hosts.example.toml")
    assert {each.name for each in example.parent.glob("shell/scripts/*")} == SCRIPTS
    assert "etcd1" in run("fleetrecover", "--inventory", example, "hosts")
    assert "--survivor" in run("fleetrecover", "recover", "--help")
    assert run("fleetrecover", "--lang", "zh", "--help").startswith("用法：")
    (tmp_path / "cluster.yml").write_text("nodes: [{address: 127.0.0.1, port: 1, role: [etcd]}]\n")
    run("fleetrecover", "init", "--from", "cluster.yml")
    assert '"undetermined"' in run("fleetrecover", "diagnose", "--json", code=12)
    (tmp_path / "fabfile.py").write_text("from fleetrecover.tasks import *\n")
    assert len(re.findall(r"(?m)^  [a-z-]+ +\d+\. ", run("fab", "--list"))) == 13
    assert "undetermined" in run("fab", "diagnose", code=12)

    # The commands above retry nothing, and only a retry uses most of tenacity.
    said(sys.executable, "-m", "pip", "--python", str(venv / "bin/python"), "install", "--no-compile", "pytest")
    shutil.copy(ROOT / "tests/remote/test_retry.py", tmp_path)
    assert " passed" in run("python", "-m", "pytest", "-q", "test_retry.py")


def debian_with_a_checkout(root: Path) -> Debian:
    """A Debian with `python3` and `make`, but without pip and python3-venv."""
    debian = Debian.make(root, "python3", "make", "apt")
    for name in filter(os.path.exists, NETWORK_FILES):
        debian.path(name).parent.mkdir(parents=True, exist_ok=True)
        said("cp", "-rLT", name, str(debian.path(name)))
    said("git", "-C", str(ROOT), "checkout-index", "--all", f"--prefix={debian.path(HOME)}/checkout/")
    debian.hand_over_home()
    debian.type("! python3 -c 'import ensurepip' && ! python3 -c 'import pip' && ! command -v python3.15")
    return debian


def test_make_install_needs_only_debians_python_and_replaces_no_other_fab(tmp_path: Path) -> None:
    debian = debian_with_a_checkout(tmp_path / "root")
    mirrors = {name: value for name, value in os.environ.items() if re.match(r"(?i)pip_|\w+_proxy$", name)}
    fab = debian.path(f"{HOME}/.local/bin/fab")

    def install(then: str = "") -> str:
        return debian.type(f"cd checkout\n{install_block('make')}{then}", network=(), env=mirrors)

    assert install("fleetrecover --version").endswith(f"fleetrecover {__version__}\n")
    assert sorted(path.name for path in fab.parent.iterdir()) == ["fab", "fleetrecover"]
    assert "keep-data" in debian.type("cd checkout; ~/.local/bin/fab --list")
    assert "another installation" not in install()

    for command in (fab, fab.with_name("fleetrecover")):
        command.unlink()
        command.write_text("the user's own")
    told = install()
    assert f"{HOME}/.local/bin/fab belongs to another installation" in told
    assert fab.read_text() == "the user's own"
    assert debian.path(re.search(r"and is now (\S+)", told)[1]).read_text() == "the user's own"

    fab.rename(debian.path("/usr/bin/fab")).chmod(0o755)
    assert "/usr/bin/fab belongs to another installation" in install()
    assert not os.path.lexists(fab), "our link would hide it"

    without_network = debian.type("cd checkout; make install 2>&1", env={"PIP_RETRIES": "0"}, code=2)
    assert "Installed" not in without_network
    assert debian.type("rm -r checkout .cache; .local/bin/fleetrecover --version") == f"fleetrecover {__version__}\n"


@pytest.mark.parametrize("name", ["README.md", "README.zh.md"])
def test_the_readme_begins_with_the_install_pages_line(name: str) -> None:
    first_command = re.search(r"```sh\n([^#\n]*)", (ROOT / name).read_text())[1]
    assert first_command.strip() == install_block("make").strip()
