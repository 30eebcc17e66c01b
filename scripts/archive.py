"""Make dist/fleetrecover-VERSION-linux-ARCH.tar.gz: the program with its own Python, for a bastion that has only glibc.

Python comes from conda-forge, and the libraries are the wheels of the tested versions. The archive holds one directory:

    bin/        fleetrecover and fab, and nothing else, so that it can be put on PATH
    python/     the interpreter, the shared libraries that it loads, and the packages
    licenses/   the licence of each part

It is compressed with gzip, because a minimal system has neither xz nor zstd.
"""

import argparse
import asyncio
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from dataclasses import dataclass
from importlib.metadata import distributions
from pathlib import Path

import rattler

from fleetrecover import __version__

ROOT = Path(__file__).resolve().parents[1]
NAME = f"fleetrecover-{__version__}"
ARCHIVE = ROOT / "dist" / f"{NAME}-linux-{platform.machine()}.tar.gz"
PYTHON = "3.15"
STDLIB = f"lib/python{PYTHON}"

HOME = "/usr/lib/fleetrecover"
"""Where the .deb puts the archive. It is also the prefix that is built into the binaries, wherever they are unpacked.

OpenSSL loads its configuration and its modules from that prefix, so it must be a path that only root can create.
"""

GLIBC_MINOR = 28
NEWEST_SYMBOLS = {"GLIBC": (2, GLIBC_MINOR), "GCC": (7, 0, 0)}
"""The symbol versions of RHEL 8's glibc and libgcc."""
SYSTEM_LIBRARY = re.compile(r"(libc|libm|libdl|librt|libutil|libpthread|libgcc_s|ld-linux-[\w-]+)\.so\.\d")
"""The parts of glibc, and the libgcc that its package depends on."""

UNUSED = (
    *("__pycache__", "site-packages", "config-3.*", "ensurepip", "*.orig"),
    *("idlelib", "tkinter", "_tkinter.*", "turtle*", "curses", "_curses*", "readline.*"),
    *("test", "_test*", "_ctypes_test.*", "xx*", "_xx*"),
)
"""What is left out of the standard library: build files, user interfaces that need data files of their own, and tests."""

COMMANDS = {
    "fleetrecover": "from fleetrecover.cli.entry import main\n\nmain()\n",
    "fab": "from fabric.main import program\n\nprogram.run()\n",
}
LAUNCHER = """#!/bin/sh
# -I ignores PYTHONPATH, PYTHONHOME and the user's packages, and -B writes nothing into this directory.
# No variable is set, because ssh's ProxyCommand must get the operator's environment.
exec "$(dirname -- "$(readlink -f -- "$0")")/../python/bin/python3" -I -B \\
  "$(dirname -- "$(readlink -f -- "$0")")/../python/bin/{command}" "$@"
"""


@dataclass(frozen=True)
class Needs:
    """What a binary asks of the dynamic loader."""

    libraries: list[str]
    symbol_versions: list[str]


def read_needs(binary: Path) -> Needs:
    argv = ["readelf", "--wide", "--dynamic", "--version-info", binary]
    text = subprocess.check_output(argv, env=os.environ | {"LC_ALL": "C"}, text=True)
    return Needs(re.findall(r"\(NEEDED\).*\[(.+)\]", text), re.findall(r"Name: (\S+) +Flags:", text))


def list_binaries(tree: Path) -> list[Path]:
    binaries = []
    for path in sorted(tree.rglob("*")):
        if path.is_file():
            with path.open("rb") as file:
                if file.read(4) == b"\x7fELF":
                    binaries.append(path)
    return binaries


def is_too_new(symbol_version: str) -> bool:
    family, _, number = symbol_version.partition("_")
    if family not in NEWEST_SYMBOLS:
        return False
    if not re.fullmatch(r"[\d.]+", number):  # such as GLIBC_ABI_DT_RELR, which came with glibc 2.36
        return True
    return tuple(map(int, number.split("."))) > NEWEST_SYMBOLS[family]


def require_portable_binaries(tree: Path) -> None:
    """Exit unless every binary can be loaded on RHEL 8. A wheel's tag or a package's metadata only claims that."""
    binaries = list_binaries(tree)
    packed = {binary.name for binary in binaries}
    problems = []
    for binary in binaries:
        needs = read_needs(binary)
        unmet = [version for version in needs.symbol_versions if is_too_new(version)]
        unmet += [name for name in needs.libraries if name not in packed and not SYSTEM_LIBRARY.fullmatch(name)]
        if unmet:
            problems.append(f"{binary.relative_to(tree)} needs {', '.join(unmet)}")
    if problems:
        sys.exit("\n".join([f"The archive would not run with only glibc 2.{GLIBC_MINOR}:", *problems]))


async def fetch_python(prefix: Path) -> None:
    """Install conda-forge's Python into `prefix`, in a build for the oldest supported system."""
    system = [
        rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), rattler.BuildString("0"))
        for name, version in (("__unix", "0"), ("__linux", "4.18"), ("__glibc", f"2.{GLIBC_MINOR}"))
    ]
    spec = f"python {PYTHON}.* *_cp{PYTHON.replace('.', '')}"
    records = await rattler.solve(["conda-forge"], [spec], virtual_packages=system)
    await rattler.install(records, prefix, show_progress=False, alternative_target_prefix=f"{HOME}/python")


def copy_python(prefix: Path, python: Path) -> None:
    """Copy the interpreter, the standard library and the shared libraries that they load, without debug information."""
    shutil.copytree(prefix / STDLIB, python / STDLIB, ignore=shutil.ignore_patterns(*UNUSED))
    (python / "bin").mkdir()
    shutil.copy(prefix / "bin/python3", python / "bin")
    unread = list_binaries(python)
    while unread:
        for name in read_needs(unread.pop()).libraries:
            library = python / "lib" / name
            if not SYSTEM_LIBRARY.fullmatch(name) and not library.exists():
                shutil.copy(prefix / "lib" / name, library)
                unread.append(library)
    subprocess.run(["strip", "--strip-debug", *list_binaries(python)], check=True)


def install_packages(site: Path, scratch: Path) -> None:
    """Install the program and its libraries. Left to itself, pip would take wheels for this machine's newer glibc."""
    pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", scratch, ROOT], check=True)
    [wheel] = scratch.glob("*.whl")
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, GLIBC_MINOR + 1))]
    options = [f"--platform={tag}_{platform.machine()}" for tag in tags]
    options += [f"--python-version={PYTHON}", "--only-binary=:all:", "--no-compile", "--root-user-action=ignore"]
    options += [f"--constraint={ROOT / 'requirements-test.txt'}", f"--target={site}"]
    subprocess.run([*pip, "install", *options, f"{wheel}[s3]"], check=True)
    shutil.rmtree(site / "bin")  # these scripts name this machine's Python
    shutil.copy(ROOT / "scripts/system_certifi.py", site / "certifi.py")


def write_commands(tree: Path) -> None:
    (tree / "bin").mkdir()
    for command, source in COMMANDS.items():
        (tree / "python/bin" / command).write_text(source)
        (tree / "bin" / command).write_text(LAUNCHER.format(command=command))
        (tree / "bin" / command).chmod(0o755)


@dataclass(frozen=True)
class Part:
    """A package in the archive, with the files that hold its licence."""

    name: str
    version: str
    licence: str
    texts: list[Path]


def list_conda_parts(prefix: Path, python: Path) -> list[Part]:
    """Return the packages of `prefix` of which a file was copied to `python`."""
    parts = []
    for path in prefix.glob("conda-meta/*.json"):
        record = json.loads(path.read_text())
        if any((python / file).exists() for file in record["files"]):
            texts = [text for text in Path(record["extracted_package_dir"]).glob("info/licenses/**") if text.is_file()]
            parts.append(Part(record["name"], record["version"], record["license"], texts))
    return parts


def list_wheel_parts(site: Path) -> list[Part]:
    parts = []
    for wheel in distributions(path=[str(site)]):
        licence = wheel.metadata.get("License-Expression") or wheel.metadata.get("License") or "see its text"
        texts = [site / file for file in wheel.files if re.search(r"(?i)\.dist-info/(licen|copying|notice)", str(file))]
        parts.append(Part(wheel.name, wheel.version, licence.splitlines()[0], texts))
    return parts


def write_licences(parts: list[Part], directory: Path) -> None:
    """Write a directory of texts for each part, and a list of all parts. Exit if a part came without a text."""
    lines = []
    for part in sorted(parts, key=lambda part: part.name.lower()):
        lines.append(f"{part.name} {part.version}: {part.licence}\n")
        if not part.texts and part.licence != "blessing":  # SQLite is in the public domain
            sys.exit(f"{part.name} {part.version} has no licence text to pack")
        for text in part.texts:
            target = directory / part.name / text.relative_to(os.path.commonpath([each.parent for each in part.texts]))
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(text, target)
    (directory / "README").write_text("".join(lines))


def compile_modules(python: Path) -> None:
    """Compile now, since the operator may not be able to write there. Unchecked bytecode stays valid if file times change."""
    options = ["-q", "-f", "-j0", "--invalidation-mode=unchecked-hash", "-s", python, "-p", f"{HOME}/python"]
    subprocess.run([python / "bin/python3", "-I", "-B", "-m", "compileall", *options, python / STDLIB], check=True)


def reset_owner_and_mode(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Let everybody read the file, whoever built the archive and with whatever umask."""
    mode = 0o755 if member.mode & 0o100 else 0o644
    return member.replace(uid=0, gid=0, uname="root", gname="root", mode=mode, mtime=int(member.mtime), deep=False)


def lay_out(tree: Path, scratch: Path) -> None:
    """Write the archive's content into the new directory `tree`."""
    prefix, python = scratch / "conda", tree / "python"
    site = python / STDLIB / "site-packages"
    asyncio.run(fetch_python(prefix))
    copy_python(prefix, python)
    install_packages(site, scratch)
    require_portable_binaries(tree)
    write_commands(tree)
    write_licences(list_conda_parts(prefix, python) + list_wheel_parts(site), tree / "licenses")
    compile_modules(python)
    for command in COMMANDS:
        subprocess.run([tree / "bin" / command, "--version"], check=True, stdout=subprocess.DEVNULL)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("target", nargs="?", type=Path, default=ARCHIVE)
    parser.add_argument("--level", type=int, default=9, help="gzip's level of compression")
    options = parser.parse_args()
    if sys.platform != "linux" or not (shutil.which("readelf") and shutil.which("strip")):
        sys.exit("The archive is made on Linux, with readelf and strip from the package binutils.")
    with tempfile.TemporaryDirectory() as directory:
        scratch = Path(directory)
        lay_out(scratch / NAME, scratch)
        with tarfile.open(scratch / "archive", "w:gz", compresslevel=options.level) as archive:
            archive.add(scratch / NAME, NAME, filter=reset_owner_and_mode)
        options.target.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(scratch / "archive", options.target)
    print(f"{options.target}: {options.target.stat().st_size / 1e6:.1f} MB")


if __name__ == "__main__":
    main()
