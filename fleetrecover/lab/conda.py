"""Packages from conda-forge, for programs that the distribution does not have in the version that the lab needs."""

import asyncio
import sys
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.language import _

CHANNEL = "conda-forge"


def install_conda_packages(specs: Sequence[str], prefix: Path) -> None:
    """Install packages, such as "etcd==3.2.21", into the new directory `prefix`; their programs are in `prefix/bin`.

    Raises InputError.
    """
    try:
        import rattler  # noqa: PLC0415 - optional, and only the lab needs it
    except ImportError:
        raise InputError(
            _("{specs} comes from {channel}, and py-rattler is not installed", specs=", ".join(specs), channel=CHANNEL),
            hint=f"{sys.executable} -m pip install py-rattler",
        ) from None

    async def solve_and_install() -> None:
        records = await rattler.solve([CHANNEL], specs, virtual_packages=rattler.VirtualPackage.detect())
        await rattler.install(records, prefix, show_progress=False)

    try:
        asyncio.run(solve_and_install())
    except Exception as error:  # rattler's exceptions have no common base class
        raise InputError(
            _(
                "could not install {specs} from {channel}: {reason}",
                specs=", ".join(specs),
                channel=CHANNEL,
                reason=str(error).strip()[-400:],
            ),
            hint=_("check that this machine can reach {channel}, then try again", channel=CHANNEL),
        ) from error
