"""A minimal Debian for `chroot`, made of this machine's own packages, with one ordinary account."""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.machine import unavailable

ROOT = Path(__file__).parents[1]
UID = 4321
HOME = "/home/ops"
ACCOUNTS = f"root:x:0:0::/root:/bin/sh\nops:x:{UID}:{UID}::{HOME}:/bin/sh\n"


def _output(*argv):
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


def _with_dependencies(packages):
    """Return Debian's essential packages, these, and all that they depend on."""
    installed = _output("dpkg-query", "--show", "--showformat=${Essential} ${Package}\n")
    essential = re.findall(r"(?m)^yes (\S+)", installed)
    without = [f"--no-{word}" for word in ["recommends", "suggests", "conflicts", "breaks", "replaces", "enhances"]]
    lines = _output("apt-cache", "depends", "--recurse", "--installed", *without, *essential, *packages).splitlines()
    return sorted(set(lines) & set(installed.split()))


@dataclass(frozen=True)
class Debian:
    root: Path

    @classmethod
    def make(cls, root, *packages):
        """Copy the packages' files and dpkg's notes of them, and nothing else of this machine."""
        if os.geteuid() != 0 or shutil.which("apt-cache") is None:
            unavailable("a minimal Debian needs root on Debian or Ubuntu")
        debian, packages = cls(root), _with_dependencies(packages)
        for name in ("bin", "sbin", "lib", "lib64"):
            if Path("/", name).is_symlink():
                (root / "usr" / name).mkdir(parents=True, exist_ok=True)
                (root / name).symlink_to(f"usr/{name}")
        for line in _output("dpkg-query", "-L", *packages).splitlines():
            there, here = Path(line), debian.path(line)
            if not there.is_absolute() or line.startswith(("/usr/share/doc/", "/usr/share/locale/", "/usr/share/man/")):
                continue
            if there.is_dir() and not there.is_symlink():
                here.mkdir(parents=True, exist_ok=True)
            elif os.path.lexists(there) and not os.path.lexists(here):
                here.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(there, here, follow_symlinks=False)
        _output("/sbin/ldconfig", "-r", root)  # a library's link can lead to a newer file that no package has
        for name in ("updates", "info", "triggers"):
            (root / "var/lib/dpkg" / name).mkdir(parents=True, exist_ok=True)
        (root / "var/lib/dpkg/status").write_text(_output("dpkg-query", "-s", *packages).replace("\n---\n", "\n\n"))
        (root / "etc/passwd").write_text(ACCOUNTS)
        (root / "tmp").chmod(0o1777)
        for name in ("null", "urandom"):
            (root / "dev" / name).touch()
        debian.path(HOME).mkdir()
        debian.hand_over_home()
        return debian

    def path(self, inside):
        return self.root / inside.lstrip("/")

    def hand_over_home(self):
        """Give the account the files that a test has put into its home."""
        subprocess.run(["chown", "-hR", f"{UID}:{UID}", self.path(HOME)], check=True)

    def type(self, text, *, uid=UID, network=("unshare", "--net"), env=None, code=0):
        """Run shell text in the account's home, and return its output. `network` enters a network, by default an empty one."""
        # The mounts end with the command, so deleting the root never reaches this machine's files.
        mounts = "mount --bind /dev/null dev/null; mount --bind /dev/urandom dev/urandom; mount -t proc proc proc"
        argv = [*network, "unshare", "--mount", "sh", "-ec", f'{mounts}; exec "$@"', "sh"]
        argv += ["chroot", f"--userspec={uid}:{uid}", ".", "sh", "-ec", f"cd; {text}"]
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": HOME, "LC_ALL": "C.UTF-8"} | (env or {})
        done = subprocess.run(
            argv, cwd=self.root, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stderr + done.stdout
        return done.stdout


def install_block(first_word):
    """Return the block of the install page that begins with this word."""
    [block] = re.findall(rf"(?s)```sh\n({first_word} .*?)```", (ROOT / "docs/install.md").read_text())
    return block
