"""Installs what the lab needs from this machine's own package mirror, and starts none of it.

    python -m fleetrecover.lab.install           install what is missing
    python -m fleetrecover.lab.install --check   only say what is missing; exit code 3 when something is
    python -m fleetrecover.lab.install --probe   only say whether this machine allows a lab; exit code 3 if not

The lab runs its own sshd and dockerd in namespaces. While apt runs, /usr/sbin/policy-rc.d stops package scripts from
starting the machine's own. An existing policy file is left unchanged.
"""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from fleetrecover.errors import FleetRecoverError, InputError
from fleetrecover.lab.system import (
    PACKAGES,
    SEARCH_PATH,
    MissingTools,
    find_tool,
    list_missing_tools,
    require_supported_machine,
    run_program,
)
from fleetrecover.language import _, format_text

POLICY = Path("/usr/sbin/policy-rc.d")
POLICY_TEXT = "#!/bin/sh\n# fleetrecover lab: no service is started while its packages are being installed\nexit 101\n"

#: services that these packages bring; they are not to start at the next boot either
UNITS = {
    "dockerd": ("docker.service", "docker.socket"),
    "containerd": ("containerd.service",),
    "sshd": ("ssh.service",),
}


def choose_packages(tools: Sequence[str], available: Sequence[str]) -> list[str]:
    """The packages to install, the first available one where a tool has moved between packages."""
    chosen = []
    for tool in tools:
        candidates = PACKAGES[tool].split()
        chosen.append(next((name for name in candidates if name in available), candidates[-1]))
    return list(dict.fromkeys(chosen))


def main(arguments: Sequence[str] | None = None) -> int:
    """The command; its exit code."""
    arguments = sys.argv[1:] if arguments is None else arguments
    missing = list_missing_tools()
    try:
        if arguments == ["--probe"]:
            require_supported_machine()
            return 0
        if arguments not in ([], ["--check"]):
            raise InputError(
                _("unknown argument: {arguments}", arguments=" ".join(arguments)),
                hint=_("one of: {choices}", choices="--check, --probe"),
            )
        if missing and "--check" in arguments:
            raise MissingTools(missing)
        if missing:
            install_tools(missing)
    except FleetRecoverError as error:
        print(format_text("{}\n{}", error.message, error.hint or "").rstrip(), file=sys.stderr)
        return error.code
    print("everything that the lab needs is installed", file=sys.stderr)
    return 0


def install_tools(tools: Sequence[str]) -> None:
    """Install the packages of these tools; InputError when apt fails or a tool is still missing afterwards."""
    if os.geteuid() != 0:
        raise InputError(_("installing packages needs root"), hint=f"sudo {sys.executable} -m fleetrecover.lab.install")
    if find_tool("apt-get") is None:
        raise InputError(_("apt-get not found: install {tools} by hand", tools=", ".join(tools)))
    candidates = sorted({name for tool in tools for name in PACKAGES[tool].split()})
    packages = choose_packages(tools, [name for name in candidates if _is_package_available(name)])
    environment = {"PATH": SEARCH_PATH, "DEBIAN_FRONTEND": "noninteractive", "LANG": "C.UTF-8", "RUNLEVEL": "1"}
    environment |= {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    argv = ["apt-get", "install", "--yes", "--no-install-recommends", *packages]
    print(" ".join(argv), file=sys.stderr)
    with block_service_starts():
        code = subprocess.run(argv, env=environment, stdout=sys.stderr, check=False).returncode
    _disable_installed_services(tools)
    if code != 0:
        raise InputError(_("apt-get failed with exit code {code}", code=code), hint=_("apt-get update, then try again"))
    left = list_missing_tools()
    if left:
        raise MissingTools(left)


@contextlib.contextmanager
def block_service_starts(policy: Path = POLICY) -> Iterator[None]:
    """Forbid package scripts to start services. An existing policy is the administrator's: it stays, and decides."""
    if policy.exists() and policy.read_text(errors="replace") == POLICY_TEXT:
        policy.unlink()  # ours, left by an installation that was killed
    try:
        handle = os.open(policy, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o755)
    except FileExistsError:
        yield
        return
    try:
        with os.fdopen(handle, "w") as sink:
            sink.write(POLICY_TEXT)
        policy.chmod(0o755)
        yield
    finally:
        policy.unlink()


def _is_package_available(package: str) -> bool:
    return b"Package:" in run_program(["apt-cache", "show", "--no-all-versions", package], check=False).stdout


def _disable_installed_services(tools: Sequence[str]) -> None:
    """Services that came with this installation do not start at the next boot. Others are not touched."""
    units = [unit for tool in tools for unit in UNITS.get(tool, ())]
    if units and find_tool("systemctl") is not None:
        run_program(["systemctl", "disable", *units], check=False)


if __name__ == "__main__":
    sys.exit(main())
