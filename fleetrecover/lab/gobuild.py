"""etcd 3.6 and 3.7, which no distribution packages: built once from etcd's own Go modules, into the lab's cache.

A folder of `modules/` for each minor version holds a go.mod and a go.sum, which pin every module by version and
checksum. etcd's commands are built as they are: `etcdutl` has its entry point in its own package main, so a main of ours
could not call it. `go` itself fetches what is pinned, from where this machine's Go is set up to fetch.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab.lock import hold_lock
from fleetrecover.lab.rke import parse_version_tuple
from fleetrecover.lab.system import SEARCH_PATH, LabError
from fleetrecover.language import Typed, _, join_text

MODULES = Path(__file__).parent / "modules"
FIRST = (3, 6)
"""From this version on etcd is built."""

PROGRAMS = {
    "etcd": "go.etcd.io/etcd/server/v3",
    "etcdctl": "go.etcd.io/etcd/etcdctl/v3",
    "etcdutl": "go.etcd.io/etcd/etcdutl/v3",
}
BUILD_SECONDS = 1800.0
"""How long one build may take, and how long another process waits for it: 80 s of one core, and what is fetched."""


class NoGo(InputError):
    """There is no Go here that can build this version of etcd."""


def list_buildable_versions() -> dict[str, Path]:
    """The versions that can be built, such as "3.6.14" → the folder of its go.mod; oldest first."""
    found = {}
    for file in MODULES.glob("*/go.mod"):
        version = re.search(rf"{re.escape(PROGRAMS['etcd'])} v(\S+)", file.read_text())
        if version:
            found[version[1]] = file.parent
    return dict(sorted(found.items(), key=lambda item: parse_version_tuple(item[0])))


def build_etcd(version: str, target: Path, progress: Callable[[str], None]) -> None:
    """Build the programs of `version` into `target`/usr/bin, unless they are there; one process at a time.

    Raises NoGo where Go is missing or too old, InputError for a version that is not pinned, LabError when the build
    fails.
    """
    folder = list_buildable_versions().get(version)
    if folder is None:
        raise InputError(
            _(
                "the lab can build etcd {pinned}, not {version}",
                pinned=join_text(_(" and "), list_buildable_versions()),
                version=version,
            ),
            hint=_("choose one of these with --etcd, or pass your own build with --etcd-binaries DIR"),
        )
    with hold_lock(target.with_name(f".{target.name}.lock"), BUILD_SECONDS):
        if target.is_dir():
            return
        go = find_go(version)
        progress(_("building etcd {version} from its Go modules (a minute or two, first time only)", version=version))
        place = target.with_name(f".new-{target.name}")
        shutil.rmtree(place, ignore_errors=True)  # a build that was killed: nobody else has the lock
        for program, package in PROGRAMS.items():
            _go_build(go, folder, package, place / "usr/bin" / program)
        place.rename(target)


def find_go(version: str) -> str:
    """The `go` that can build this version of etcd; NoGo says what to install.

    A `go` of 1.21 or newer says itself that it is too old, or fetches a newer one, as it is set up to.
    """
    folder = list_buildable_versions()[version]
    wanted = parse_go_directive((folder / "go.mod").read_text())
    go = shutil.which("go") or shutil.which("go", path=f"/usr/local/go/bin:{SEARCH_PATH}")
    hint = _("install Go {wanted} or newer, or pass your own build with --etcd-binaries DIR", wanted=wanted)
    if go is None:
        raise NoGo(_("etcd {version} is built from source, but Go is not installed", version=version), hint=hint)
    asked = _run_go([go, "version"], folder, 120.0)
    output = asked.stdout.decode("utf-8", "replace").strip()
    found = re.search(r"\bgo(\d+(?:\.\d+)*)", output)
    if asked.returncode != 0 or not found:
        raise NoGo(
            _(
                "the installed Go cannot build etcd {version}: {output}",
                version=version,
                output=_format_output_tail(asked),
            ),
            hint=hint,
        )
    if parse_version_tuple(found[1]) < parse_version_tuple(wanted):
        raise NoGo(
            _("etcd {version} needs Go {wanted}, but found {found}", version=version, wanted=wanted, found=found[1]),
            hint=hint,
        )
    return go


def parse_go_directive(text: str) -> str:
    """The Go that a go.mod asks for: "go 1.25.0" → "1.25.0"."""
    found = re.search(r"^go (\d+(?:\.\d+)*)$", text, re.MULTILINE)
    if not found:
        raise LabError(_("a go.mod of the lab has no go directive"))
    return found[1]


def _go_build(go: str, folder: Path, package: str, output: Path) -> None:
    """One program, linked statically: it needs no C library in its image."""
    argv = ["nice", go, "build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w"]
    done = _run_go([*argv, "-o", str(output), package], folder, BUILD_SECONDS)
    if done.returncode != 0:
        raise LabError(
            _("{output_name} could not be built: {output}", output_name=output.name, output=_format_output_tail(done)),
            hint=f"try it: cd {folder} && go build -mod=readonly -o /dev/null {package}",
        )


def _run_go(argv: list[str], folder: Path, seconds: float) -> subprocess.CompletedProcess[bytes]:
    """Go with the settings of this machine, but for a workspace around us and C."""
    environment = os.environ | {"GOWORK": "off", "CGO_ENABLED": "0"}
    environment.setdefault("HOME", str(Path.home()))
    try:
        return subprocess.run(argv, cwd=folder, env=environment, capture_output=True, timeout=seconds, check=False)
    except subprocess.TimeoutExpired as expired:
        raise LabError(
            _("`{argv}` timed out after {seconds:g} s", argv=Typed(" ".join(argv)), seconds=seconds)
        ) from expired


def _format_output_tail(done: subprocess.CompletedProcess[bytes]) -> str:
    """Return the end of a program's output. Go's first lines only list downloads."""
    lines = (done.stderr or done.stdout).decode("utf-8", "replace").strip().splitlines()
    return join_text("; ", lines[-3:]) or _("exit code {exit_code}", exit_code=done.returncode)
