"""Find and download single packages with apt, which checks signatures and checksums and knows the proxy.

Nothing is installed, and this machine's package lists stay as they are. Only its configured mirrors are used.
"""

import email
import os
import re
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab.system import run_program
from fleetrecover.language import _, format_text

TIMEOUT = 600.0
"""Seconds for one run of apt, which may download a suite's whole index."""
KEYRINGS = ("/usr/share/keyrings", "/etc/apt/trusted.gpg.d", "/etc/apt/keyrings")

_HELPER = "/usr/lib/apt/apt-helper"
_NOT_ON_MIRROR = re.compile(rb"^ +(403|404|410) ", re.MULTILINE)
"""The HTTP status that apt prints below a file's `Err:` line."""
_PRIVATE_CONFIG = """
Dir::Etc::SourceList "{place}/sources.list";
Dir::Etc::SourceParts "/dev/null";
Dir::State::Lists "{place}";
Dir::State::Status "/dev/null";
Dir::Cache "{place}";
Acquire::Check-Valid-Until "false";
APT::Get::List-Cleanup "false";
#clear APT::Update;
APT::Update::Error-Mode "any";
"""
"""The hooks under APT::Update would change this machine's caches. An old suite's index expires, but stays signed."""


@dataclass(frozen=True)
class Source:
    """A suite that apt takes from the archive at `uri`."""

    uri: str
    suite: str


@dataclass(frozen=True)
class Package:
    """One binary package: `path` is relative to the archive, `sha256` in hex."""

    name: str
    version: str
    path: str
    sha256: str

    @property
    def upstream(self) -> str:
        """ "3.3.25+dfsg-6+b6" → "3.3.25"."""
        found = re.match(r"(?:\d+:)?(\d+(?:\.\d+)*)", self.version)
        return found.group(1) if found else ""


def read_apt_sources() -> list[Source]:
    """Return every configured suite with a `main` component, in apt's order."""
    argv = ["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE)", "Component: main"]
    lines = dict.fromkeys(_run_apt(argv).stdout.decode().splitlines())
    entries = (line.rsplit(" ", 1) for line in lines)
    return [Source(mirror, suite) for uri, suite in entries for mirror in _expand_mirror_list(uri.rstrip("/"))]


def _expand_mirror_list(uri: str) -> Iterator[str]:
    """Cloud images name a file that lists the mirrors, mirror+file:/etc/apt/mirrors/debian.list. debootstrap needs a URL."""
    scheme, _, rest = uri.partition(":")
    if scheme in ("http", "https", "file"):
        yield uri
    elif scheme in ("mirror+file", "mirror") and Path(rest).is_file():
        for url in re.findall(r"^\s*(https?://[^\s#]+)", Path(rest).read_text(), re.MULTILINE):
            yield url.rstrip("/")


def list_mirror_urls(sources: Iterable[Source]) -> list[str]:
    """The archives' addresses, once each, those with security updates alone last."""
    uris = list(dict.fromkeys(source.uri for source in sources))
    return sorted(uris, key=lambda uri: "security" in uri)


def list_base_suites(sources: Iterable[Source]) -> list[str]:
    """The base suites that apt uses (bookworm, not bookworm-updates)."""
    names = (source.suite for source in sources)
    return list(dict.fromkeys(name.split("-")[0] for name in names if "/" not in name))


def query_dpkg_architecture() -> str:
    """amd64, arm64, …"""
    return run_program(["dpkg", "--print-architecture"]).stdout.decode().strip()


def download_url(url: str, sha256: str | None = None) -> bytes | None:
    """Return a file of a mirror, or None if it has none. Raises InputError, also for another checksum than `sha256`."""
    with tempfile.TemporaryDirectory() as place:
        file = Path(place, "file")
        checksum = [f"SHA256:{sha256}"] if sha256 else []
        return file.read_bytes() if _fetch([_HELPER, "download-file", url, str(file), *checksum], url) else None


def query_packages(mirror: str, suite: str, names: Iterable[str]) -> list[Package]:
    """Return the named packages in a suite's signed index; none if the mirror lacks the suite. Raises InputError."""
    keyrings = ",".join(str(path) for directory in KEYRINGS for path in sorted(Path(directory).glob("*.gpg")))
    options = f"arch={query_dpkg_architecture()} target=Packages signed-by={keyrings}"
    with tempfile.TemporaryDirectory() as place:
        Path(place, "sources.list").write_text(f"deb [{options}] {mirror} {suite} main universe\n")
        config = Path(place, "apt.conf")
        config.write_text(_PRIVATE_CONFIG.format(place=place))
        if not _fetch(["apt-get", "-c", str(config), "update"], mirror):
            return []
        # apt-cache fails if the suite has none of the names.
        shown = _run_apt(["apt-cache", "-c", str(config), "show", *names], check=False).stdout.decode()
    stanzas = [email.message_from_string(text) for text in shown.split("\n\n") if text.strip()]
    return [Package(each["Package"], each["Version"], each["Filename"], each["SHA256"]) for each in stanzas]


def _fetch(argv: Sequence[str], url: str) -> bool:
    """Run a download, and return whether the mirror has the file. Raises InputError for any other failure."""
    done = _run_apt(argv, check=False)
    if done.returncode != 0 and not _NOT_ON_MIRROR.search(done.stdout):
        lines = done.stderr.decode("utf-8", "replace").splitlines()
        reason = " ".join(line.strip() for line in lines if not line.startswith("W: "))
        raise InputError(format_text("{}: {}", url, reason), hint=_("apt-get update shows whether the mirror works"))
    return done.returncode == 0


def _run_apt(argv: Sequence[str], *, check: bool = True) -> subprocess.CompletedProcess[bytes]:
    inherited = ("http_proxy", "https_proxy", "no_proxy", "APT_CONFIG")
    variables = {name: os.environ[name] for name in inherited if name in os.environ}
    return run_program(argv, check=check, timeout=TIMEOUT, variables=variables)
