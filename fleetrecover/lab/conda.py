"""Packages from conda-forge, for programs that the distribution does not have in the version that the lab needs.

micromamba installs them where it is on the PATH; elsewhere py-rattler does, which needs no conda installation.
"""

from __future__ import annotations

import asyncio
import importlib.util
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.language import _

CHANNEL = "conda-forge"
TIMEOUT = 900
"""Seconds for micromamba to solve and download."""


def install_conda_packages(specs: Sequence[str], prefix: Path) -> None:
    """Install packages, such as "etcd==3.2.21", into the new directory `prefix`; their programs are in `prefix/bin`.

    Raises InputError.
    """
    micromamba = shutil.which("micromamba")
    if micromamba is not None:
        _install_with_micromamba(micromamba, specs, prefix)
    elif importlib.util.find_spec("rattler") is not None:
        _install_with_rattler(specs, prefix)
    else:
        raise InputError(
            _(
                "{specs} comes from {channel}, and neither micromamba nor py-rattler is installed",
                specs=", ".join(specs),
                channel=CHANNEL,
            ),
            hint=f"{sys.executable} -m pip install py-rattler",
        )


def _install_with_micromamba(program: str, specs: Sequence[str], prefix: Path) -> None:
    argv = [program, "create", "--yes", "--quiet", "--prefix", str(prefix), "--override-channels", "-c", CHANNEL]
    try:
        done = subprocess.run(
            [*argv, *specs], stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise _install_error(specs, _("micromamba did not finish in {timeout} s", timeout=TIMEOUT)) from error
    if done.returncode != 0:
        raise _install_error(specs, (done.stderr or done.stdout).decode("utf-8", "replace"))


def _install_with_rattler(specs: Sequence[str], prefix: Path) -> None:
    import rattler  # noqa: PLC0415 - optional, and only the lab needs it

    async def solve_and_install() -> None:
        records = await rattler.solve([CHANNEL], specs, virtual_packages=rattler.VirtualPackage.detect())
        await rattler.install(records, prefix, show_progress=False)

    try:
        asyncio.run(solve_and_install())
    except Exception as error:  # rattler's exceptions have no common base class
        raise _install_error(specs, str(error)) from error


def _install_error(specs: Sequence[str], reason: str) -> InputError:
    return InputError(
        _(
            "could not install {specs} from {channel}: {reason}",
            specs=", ".join(specs),
            channel=CHANNEL,
            reason=reason.strip()[-400:],
        ),
        hint=_("check that this machine can reach {channel}, then try again", channel=CHANNEL),
    )
