"""What the tests take from this machine: a lab and real etcd where it has them, and nothing from the user's home.

A test that cannot run here is skipped, and the last lines say how many and why. With REQUIRE_LAB=1 it fails instead.
`python -m tests.machine` installs the packages, and builds the versions of etcd, that only slow tests need.
"""

import functools
import os
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import gobuild, packages, system
from fleetrecover.lab.install import block_service_starts
from fleetrecover.remote.config import tokens

UNAVAILABLE = "not on this machine: "
PERSONAL = (
    "XDG_CONFIG_HOME",
    "XDG_STATE_HOME",
    "XDG_CACHE_HOME",
    "SSH_AUTH_SOCK",
    "FLEETRECOVER_INVENTORY",
    "FLEETRECOVER_STATE",
)
SLOW_TIER_PACKAGES = {
    "/usr/sbin/cron": "cron",
    "/sbin/mkfs.btrfs": "btrfs-progs",
    "/usr/sbin/debootstrap": "debootstrap",
    "/usr/share/keyrings/debian-archive-keyring.gpg": "debian-archive-keyring",
    "/usr/bin/strace": "strace",
    "/usr/share/i18n/locales/zh_CN": "locales",
    "/lib/systemd/systemd": "systemd",
    "/usr/sbin/iptables": "iptables",
}
"""A file without which slow tests are skipped or fail, and its package. The tests install shells and PostgreSQL themselves."""


def unavailable(reason: str) -> NoReturn:
    """Skip the test, or fail it with REQUIRE_LAB=1."""
    if os.environ.get("REQUIRE_LAB") == "1":
        pytest.fail(f"REQUIRE_LAB=1, but {reason}", pytrace=False)
    pytest.skip(UNAVAILABLE + reason)


@functools.cache
def lab_obstacle() -> str:
    try:
        system.require_tools()
    except InputError as error:
        return f"{error.message} ({error.hint})"
    return ""


def pytest_configure() -> None:
    for name in PERSONAL:
        os.environ.pop(name, None)
    os.environ["FLEETRECOVER_SSH_CONFIG"] = os.devnull
    if os.geteuid() != 0:
        os.environ.setdefault("FLEETRECOVER_CACHE", str(Path(__file__).parents[1] / ".cache"))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("lab") and lab_obstacle():
        unavailable(lab_obstacle())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    try:
        return (yield)
    except packages.NotOffered as error:
        unavailable(error.message)


@pytest.fixture(scope="session")
def empty_home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("find_home_directory")


@pytest.fixture(autouse=True)
def _no_real_home(request: pytest.FixtureRequest, empty_home: Path) -> Iterator[None]:
    @functools.wraps(tokens.find_home_directory)  # tests/compat reads its signature
    def home() -> Path:
        return empty_home

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tokens, "find_home_directory", home)  # like ssh(1), it ignores $HOME
        if request.node.get_closest_marker("slow"):  # pip and Go need their settings and caches
            patch.setenv("XDG_STATE_HOME", str(empty_home))
        else:
            patch.setenv("HOME", str(empty_home))
        yield


@pytest.hookimpl(trylast=True)  # below the durations, where it is seen
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    reasons = Counter(
        str(report.longrepr[-1]).partition(UNAVAILABLE)[2] for report in terminalreporter.stats.get("skipped", ())
    )
    for reason, count in reasons.items():
        if reason:
            terminalreporter.line(f"{count} tests skipped: {reason}", yellow=True)


def install_slow_tier_packages() -> None:
    """Install those that are missing. No service is started, and cron does not start at the next boot either."""
    missing = [package for file, package in SLOW_TIER_PACKAGES.items() if not Path(file).exists()]
    if not missing:
        return
    print(f"installing {', '.join(missing)}", flush=True)
    apt = ["apt-get", "-qq", "--yes", "-o", "DPkg::Lock::Timeout=300"]
    environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
    subprocess.run([*apt, "update"], check=True)
    with block_service_starts():
        install = [*apt, "install", "--no-install-recommends", *missing]
        subprocess.run(install, env=environment, stdout=subprocess.DEVNULL, check=True)
    if "cron" in missing:
        subprocess.run(["systemctl", "--quiet", "disable", "cron"], check=True)


def build_etcd_versions() -> None:
    """Build them before the tests start. Beside busy labs, a build takes longer than a test may."""
    for version in gobuild.list_buildable_versions():
        try:
            packages.fetch_etcd_programs(version, print)
        except gobuild.NoGo as error:
            print(f"the tests of etcd {version} are skipped: {error.message}")


if __name__ == "__main__":
    install_slow_tier_packages()
    build_etcd_versions()
