"""The wheel as it would be published, with all that it needs beside it, installed by the tools that people use."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[1]
BIN = Path(sys.executable).parent


def wheelhouse(place: Path) -> Path:
    """A directory with our wheel and its dependencies' in the tested versions; only pip, as it is set up here, asks an index."""
    house = place / "wheels"
    pinned = str(ROOT / "requirements-test.txt")
    argv = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-build-isolation", "--constraint", pinned]
    subprocess.run([*argv, "--wheel-dir", str(house), str(ROOT), "pip", "hatchling"], check=True, cwd=place)
    return house


def ours(house: Path) -> Path:
    """Our wheel in it."""
    [wheel] = house.glob("fleetrecover-*.whl")
    return wheel


def pipx(house: Path, home: Path) -> Path:
    """The program as `pipx install` leaves it."""
    places = {"PIPX_HOME": str(home), "PIPX_BIN_DIR": str(home / "bin"), "PIPX_MAN_DIR": str(home / "man")}
    index = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(house)}
    argv = [str(BIN / "pipx"), "install", "--python", sys.executable, str(ours(house))]
    subprocess.run(argv, env={**os.environ, **places, **index}, check=True, capture_output=True)
    return home / "bin" / "fleetrecover"


def installed_by_uv(house: Path, home: Path) -> Path:
    """The program as `uv tool install` leaves it."""
    places = {"UV_TOOL_DIR": str(home), "UV_TOOL_BIN_DIR": str(home / "bin"), "UV_CACHE_DIR": str(home / "cache")}
    argv = [str(BIN / "uv"), "tool", "install", "--no-config", "--offline", "--no-index", "--find-links", str(house)]
    argv += ["--python", sys.executable, str(ours(house))]
    subprocess.run(argv, env={**os.environ, **places}, check=True, capture_output=True)
    return home / "bin" / "fleetrecover"
