"""Each way to install, in a place that has nothing of ours: the Debian package, and the wheel by pipx and by uv.

`test_pyz.py` has the one file; the drill's test on the lab runs what uv has installed.
"""

import os
import re
import shutil
import stat
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover import __version__
from tests.wheels import installed_by_uv, pipx, wheelhouse

ROOT = Path(__file__).parents[1]
PYTHON = f"python3.{sys.version_info[1]}"
INTERPRETER = Path(sys.executable).resolve()
IS_PACKAGED = sys.base_prefix == "/usr"
BARE = ("dpkg", "dash", "libc-bin", "coreutils", "diffutils", *([PYTHON] if IS_PACKAGED else []))
"""What a Debian with nothing on it has, as far as dpkg and we need it."""
INVENTORY = 'cluster = "p"\n[[hosts]]\nname = "a"\naddress = "127.0.0.1"\nport = 1\n'
SCRIPTS = {each.name for each in ROOT.glob("fleetrecover/shell/scripts/*")}

pytestmark = pytest.mark.slow


def said(*argv: str) -> str:
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


def packages() -> list[str]:
    """BARE, and all that they depend on, as this machine has them."""
    without = [f"--no-{word}" for word in ["recommends", "suggests", "conflicts", "breaks", "replaces", "enhances"]]
    lines = said("apt-cache", "depends", "--recurse", "--installed", *without, *BARE).splitlines()
    return [line for line in lines if re.match(r"[a-z0-9]", line)]


def copied(packages: list[str], root: Path) -> None:
    """Those packages' files and dpkg's own notes of them, and nothing else of this machine."""
    for name in ("bin", "sbin", "lib", "lib64"):
        if Path("/", name).is_symlink():
            (root / "usr" / name).mkdir(parents=True, exist_ok=True)
            (root / name).symlink_to(f"usr/{name}")
    for line in said("dpkg-query", "-L", *packages).splitlines():
        there, here = Path(line), root / line.lstrip("/")
        if there.is_dir() and not there.is_symlink():
            here.mkdir(parents=True, exist_ok=True)
        elif os.path.lexists(there) and not os.path.lexists(here):
            here.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(there, here, follow_symlinks=False)
    for name in ("updates", "info", "triggers"):
        (root / "var/lib/dpkg" / name).mkdir(parents=True, exist_ok=True)
    (root / "var/lib/dpkg/status").write_text(said("dpkg-query", "-s", *packages).replace("\n---\n", "\n\n"))
    (root / "bin/sh").unlink(missing_ok=True)
    (root / "bin/sh").symlink_to("dash")
    for name in ("dev", "root", "tmp"):
        (root / name).mkdir(exist_ok=True)
    (root / "dev/null").touch()


@pytest.fixture
def clean_root(tmp_path: Path) -> Iterator[Path]:
    """A Debian for `chroot`, which has that Python and little else."""
    if os.geteuid() != 0 or shutil.which("apt-cache") is None:
        pytest.skip("needs root on Debian or Ubuntu")
    root = tmp_path / "root"
    root.mkdir()
    copied(packages(), root)
    if not IS_PACKAGED:
        shutil.copytree(sys.base_prefix, root / sys.base_prefix.lstrip("/"), symlinks=True, dirs_exist_ok=True)
        (root / "usr/bin" / PYTHON).symlink_to(INTERPRETER)
    yield root
    shutil.rmtree(root)


def test_the_debian_package_installs_and_runs_offline_in_a_clean_root(clean_root: Path) -> None:
    """`dpkg -i` is all; every command starts, one that imports everything too."""

    def inside(*argv: str) -> subprocess.CompletedProcess[str]:
        clean = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LC_ALL": "C.UTF-8"}
        words = ["unshare", "--net", "chroot", str(clean_root), *argv]
        return subprocess.run(words, capture_output=True, text=True, env=clean, check=False)

    subprocess.run([sys.executable, "scripts/deb.py", clean_root / "f.deb"], cwd=ROOT, check=True, capture_output=True)
    done = inside("dpkg", "--force-unsafe-io", "-i", "/f.deb")
    assert done.returncode == 0, done.stderr
    assert inside("fleetrecover", "-V").stdout == f"fleetrecover {__version__}\n"
    assert inside("fleetrecover", "--help").stdout.startswith("Usage: fleetrecover")
    (clean_root / "etc/fleetrecover").mkdir(parents=True)
    (clean_root / "etc/fleetrecover/hosts.toml").write_text(INVENTORY)
    asked = inside("fleetrecover", "diagnose", "--json")
    assert asked.returncode == 12, asked.stderr
    assert '"undetermined"' in asked.stdout, asked.stderr
    listed = inside("dpkg", "-L", "fleetrecover").stdout
    for path in (
        "man1/fleetrecover.1.gz",
        "completions/fleetrecover",
        "_fleetrecover",
        "fleetrecover.fish",
        "copyright",
    ):
        assert f"/{path}\n" in listed
    assert all(f"/shell/scripts/{name}\n" in listed for name in SCRIPTS)
    assert inside("dpkg", "-r", "fleetrecover").returncode == 0
    assert not list(clean_root.glob("usr/**/*fleetrecover*")), "it goes without a trace"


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


def test_an_ordinary_account_installs_it_with_the_readmes_line(tmp_path: Path) -> None:
    if os.geteuid() != 0 or not all(each.stat().st_mode & stat.S_IXOTH for each in INTERPRETER.parents):
        pytest.skip("needs root, and a Python that other accounts may run")
    [line] = re.findall(r"(?m)^python3 -m venv [^#]*", (ROOT / "README.md").read_text())
    with tempfile.TemporaryDirectory() as home:  # pytest's own directories are closed to other accounts
        house, checkout = shutil.copytree(wheelhouse(tmp_path), f"{home}/wheels"), f"{home}/fleetrecover"
        said("git", "-C", str(ROOT), "checkout-index", "--all", f"--prefix={checkout}/")
        said("chown", "-R", "nobody", home)
        env = {
            "PATH": f"{INTERPRETER.parent}:/usr/bin:/bin",
            "HOME": home,
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": house,
        }
        argv = ["sh", "-c", f"{line} && fleetrecover --version"]
        done = subprocess.run(argv, cwd=checkout, env=env, user="nobody", capture_output=True, text=True, check=False)
    assert __version__ in done.stdout.splitlines()[-1], done.stderr
