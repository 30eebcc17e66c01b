"""Make dist/fleetrecover_VERSION_ARCH.deb: the program with all that it needs, for a Debian or Ubuntu bastion without network.

    python scripts/deb.py [TARGET.deb]

What is packed is what `scripts/pyz.py` packs, in a private directory, so that no Python package of the system is touched or
needed. Compiled modules are for one version of Python: the program runs with that one from PATH, such as `python3.15`.
The package only recommends it, because most releases of Debian and Ubuntu do not have it.
"""

import compileall
import gzip
import os
import py_compile
import shutil
import subprocess
import sys
import tempfile
from importlib.metadata import Distribution
from pathlib import Path

from pyz import ROOT, distributions, files

sys.path.insert(0, str(ROOT))

from fleetrecover import __version__
from fleetrecover.cli import manpage
from fleetrecover.cli.root import build_click_group

PYTHON = f"python3.{sys.version_info[1]}"
HOME = "usr/lib/fleetrecover"
LAUNCHER = f"""#!/usr/bin/env -S {PYTHON} -I
import sys
sys.path.insert(0, "/{HOME}/site")
from fleetrecover.cli.entry import main
main()
"""
CONTROL = """Package: fleetrecover
Version: {version}
Architecture: {architecture}
Maintainer: the authors of fleetrecover <fleetrecover@localhost>
Installed-Size: {size}
Depends: libc6 (>= 2.28)
Recommends: {python}, openssh-client
Section: admin
Priority: optional
Description: brings an etcd cluster back from permanent quorum loss
 One command on a bastion surveys all members over SSH, chooses the one that
 knows the most, brings the cluster back from it and proves what it did.
 .
 Its Python packages lie in a directory of its own: it needs only {python}
 in PATH, and no network.
"""
COPYRIGHT = """Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: fleetrecover

Files: *
Copyright: the authors of fleetrecover
License: Apache-2.0
 On Debian systems the text is in /usr/share/common-licenses/Apache-2.0.
"""


def architecture() -> str:
    """amd64, arm64, …"""
    return subprocess.run(["dpkg", "--print-architecture"], capture_output=True, text=True, check=True).stdout.strip()


def licence(found: Distribution) -> str:
    """What a distribution says its licence is: an expression, a classifier, or a line of its own."""
    about = found.metadata
    classes = [line.rpartition(" :: ")[2] for line in about.get_all("Classifier") or () if line.startswith("License")]
    said = about.get("License-Expression") or ", ".join(classes) or about.get("License") or "see its files"
    return said.splitlines()[0]


def copyright_text() -> str:
    """Ours, and for each package that lies beside it its licence, and where its text lies."""
    text = COPYRIGHT
    for key, each in sorted(distributions().items()):
        if key == "fleetrecover":
            continue
        name, tops = each.metadata["Name"], {file.parts[0] for file in each.files or () if ".." not in file.parts}
        place = next((top for top in tops if top.endswith(".dist-info")), "")
        beside = " ".join(f"{HOME}/site/{top}" for top in sorted(tops))
        text += f"\nFiles: {beside}\nCopyright: the authors of {name}\nLicense: {licence(each)}\n"
        text += f" Its text is in /{HOME}/site/{place}.\n"
    return text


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
        f"{papers}/copyright": copyright_text().encode(),
    }


def write(root: Path, path: str, body: bytes, mode: int = 0o644) -> None:
    """A file of the package, and the directories above it."""
    target = root / path
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(body)
    target.chmod(mode)


def lay_out(root: Path) -> None:
    """Everything that the package has, below `root`."""
    os.umask(0o022)
    for path, body in files().items():
        write(root, f"{HOME}/{path}", body)
    # compiled now: whoever runs it may not write there, and what root would write there no package would remove
    site = root / HOME / "site"
    compileall.compile_dir(
        site,
        quiet=2,
        stripdir=str(root),
        prependdir="/",
        invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH,
    )
    write(root, "usr/bin/fleetrecover", LAUNCHER.encode(), 0o755)
    for path, body in documents().items():
        write(root, path, body)


def main() -> None:
    """Write the package."""
    if shutil.which("dpkg-deb") is None:
        sys.exit("dpkg-deb is not here: a Debian package is made on Debian or Ubuntu")
    name = f"fleetrecover_{__version__}_{architecture()}.deb"
    target = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "dist" / name
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as place:
        root = Path(place) / "root"
        lay_out(root)
        size = sum(path.stat().st_size for path in root.rglob("*") if path.is_file()) // 1024
        control = CONTROL.format(version=__version__, architecture=architecture(), size=size, python=PYTHON)
        write(root, "DEBIAN/control", control.encode())
        subprocess.run(
            ["dpkg-deb", "--root-owner-group", "-Zgzip", "--build", str(root), str(target)],
            check=True,
            stdout=subprocess.DEVNULL,
        )
    print(f"{target}: {target.stat().st_size / 1e6:.1f} MB, for {PYTHON}")


if __name__ == "__main__":
    main()
