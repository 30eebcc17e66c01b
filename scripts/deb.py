"""Make dist/fleetrecover_VERSION_ARCH.deb from the archive of `scripts/archive.py`, with a manual page and completions.

Only `fleetrecover` is linked into /usr/bin, because /usr/bin/fab belongs to Debian's package `fabric`.
"""

import argparse
import gzip
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from archive import ARCHIVE, GLIBC_MINOR, HOME, NAME, ROOT

from fleetrecover import __version__
from fleetrecover.cli import manpage
from fleetrecover.cli.root import build_click_group

CONTROL = """Package: fleetrecover
Version: {version}
Architecture: {architecture}
Maintainer: the authors of fleetrecover <fleetrecover@localhost>
Installed-Size: {size}
Depends: libc6 (>= 2.{glibc_minor}), libgcc-s1 | libgcc1
Recommends: openssh-client
Section: admin
Priority: optional
Description: brings an etcd cluster back from permanent quorum loss
 One command on a bastion surveys all members over SSH, chooses the one that
 knows the most, brings the cluster back from it and proves what it did.
 .
 It has its own Python and libraries, and uses none of the system's.
"""
COPYRIGHT = f"""Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: fleetrecover

Files: *
Copyright: the authors of fleetrecover
License: Apache-2.0
 On Debian systems the text is in /usr/share/common-licenses/Apache-2.0.

Files: {HOME[1:]}/python/*
Copyright: the authors of each part
License: various
 {HOME}/licenses/README lists the parts and their licences.
 The texts are beside it.
"""


def architecture() -> str:
    """amd64, arm64, …"""
    return subprocess.run(["dpkg", "--print-architecture"], capture_output=True, text=True, check=True).stdout.strip()


def documents() -> dict[str, bytes]:
    """The manual page, completions and papers, by their paths."""
    share, papers = "usr/share", "usr/share/doc/fleetrecover"
    return {
        f"{share}/man/man1/fleetrecover.1.gz": gzip.compress(
            manpage.render_man_page(build_click_group()).encode(), mtime=0
        ),
        f"{share}/bash-completion/completions/fleetrecover": manpage.render_completion_script(
            build_click_group(), "bash"
        ).encode(),
        f"{share}/zsh/vendor-completions/_fleetrecover": manpage.render_completion_script(
            build_click_group(), "zsh"
        ).encode(),
        f"{share}/fish/vendor_completions.d/fleetrecover.fish": manpage.render_completion_script(
            build_click_group(), "fish"
        ).encode(),
        f"{papers}/changelog.gz": gzip.compress((ROOT / "CHANGELOG.md").read_bytes(), mtime=0),
        f"{papers}/examples/hosts.toml": (ROOT / "hosts.example.toml").read_bytes(),
        f"{papers}/copyright": COPYRIGHT.encode(),
    }


def write(root: Path, path: str, body: bytes) -> None:
    """A file of the package, and the directories above it."""
    target = root / path
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(body)


def lay_out(archive: Path, root: Path) -> None:
    """Everything that the package has, below `root`."""
    os.umask(0o022)
    home = root / HOME[1:]
    with tarfile.open(archive) as packed:
        packed.extractall(home.parent)
    home.with_name(NAME).rename(home)
    (root / "usr/bin").mkdir()
    (root / "usr/bin/fleetrecover").symlink_to(os.path.relpath(f"{HOME}/bin/fleetrecover", "/usr/bin"))
    for path, body in documents().items():
        write(root, path, body)


def main() -> None:
    """Write the package."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("target", nargs="?", type=Path)
    parser.add_argument("--archive", type=Path, default=ARCHIVE)
    parser.add_argument("--level", type=int, default=9, help="gzip's level of compression")
    options = parser.parse_args()
    if shutil.which("dpkg-deb") is None:
        sys.exit("dpkg-deb is not here: a Debian package is made on Debian or Ubuntu")
    target = options.target or ROOT / "dist" / f"fleetrecover_{__version__}_{architecture()}.deb"
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as place:
        root = Path(place) / "root"
        lay_out(options.archive, root)
        size = sum(path.stat().st_size for path in root.rglob("*") if path.is_file()) // 1024
        control = CONTROL.format(version=__version__, architecture=architecture(), size=size, glibc_minor=GLIBC_MINOR)
        write(root, "DEBIAN/control", control.encode())
        subprocess.run(
            ["dpkg-deb", "--root-owner-group", "-Zgzip", f"-z{options.level}", "--build", str(root), str(target)],
            check=True,
            stdout=subprocess.DEVNULL,
        )
    print(f"{target}: {target.stat().st_size / 1e6:.1f} MB")


if __name__ == "__main__":
    main()
