"""The real apt against a mirror on loopback."""

import functools
import hashlib
import http.server
import shutil
import subprocess
import tempfile
import threading
from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import apt

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt")

INDEX = (
    "Package: etcd-server-extra\nVersion: 1\nArchitecture: all\nFilename: x\nSHA256: 11\n\n"
    "Package: etcd-server\nVersion: 3.5.16-4\nArchitecture: all\nDescription: a: b\n more: text\n"
    "Filename: pool/e.deb\nSHA256: 00\n"
)


@pytest.fixture(autouse=True)
def etc(tmp_path, monkeypatch):
    """Stand in for /etc/apt. Its hook for `apt-get update` leaves the file `hooked`."""
    folder = tmp_path / "etc"
    for name in ("sources.list.d", "apt.conf.d"):
        (folder / name).mkdir(parents=True)
    (folder / "own.conf").write_text(f'Dir::Etc "{folder}";\nAPT::Update::Post-Invoke {{"touch {folder}/hooked";}};\n')
    monkeypatch.setenv("APT_CONFIG", str(folder / "own.conf"))
    monkeypatch.delenv("http_proxy", raising=False)
    return folder


@pytest.fixture
def mirror(tmp_path):
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def keyrings(monkeypatch):
    """apt checks signatures as the user _apt, who cannot enter pytest's directories."""
    with tempfile.TemporaryDirectory() as place:
        Path(place).chmod(0o755)
        monkeypatch.setattr(apt, "KEYRINGS", [place])
        yield Path(place)


def publish_suite(root, name, keyring):
    """Publish INDEX as a suite that a new key signs, and export that key to `keyring`."""
    path = f"main/binary-{apt.query_dpkg_architecture()}/Packages"
    suite, keys = root / "dists" / name, root / f"keys-{name}"
    (suite / path).parent.mkdir(parents=True)
    (suite / path).write_text(INDEX)
    digest = hashlib.sha256(INDEX.encode()).hexdigest()
    release = f"Suite: {name}\nDate: Mon, 01 Jan 2024 00:00:00 UTC\nSHA256:\n {digest} {len(INDEX)} {path}\n"
    keys.mkdir(mode=0o700)
    gpg = ["gpg", "--homedir", keys, "--batch", "--passphrase", ""]
    try:
        subprocess.run([*gpg, "--quick-generate-key", name, "ed25519"], check=True)
        subprocess.run([*gpg, "-o", suite / "InRelease", "--clearsign"], input=release.encode(), check=True)
        subprocess.run([*gpg, "-o", keyring, "--export"], check=True)
    finally:
        subprocess.run(["gpgconf", "--homedir", keys, "--kill", "gpg-agent"], check=True)


def test_sources_are_read_from_both_formats_and_a_mirror_list(etc):
    (etc / "mirrors").write_text("http://fast.example/ubuntu priority:1\n# http://no.example\n")
    (etc / "sources.list").write_text("deb http://one.example/debian/ bookworm-updates main\ndeb cdrom:[x]/ b main\n")
    (etc / "sources.list.d/a.sources").write_text(
        f"Types: deb\nURIs: mirror+file:{etc}/mirrors\nSuites: noble\nComponents: main universe\n"
    )
    (etc / "sources.list.d/b.list").write_text("deb http://other.example stable tool\ndeb http://flat.example ./\n")
    sources = apt.read_apt_sources()
    assert apt.list_mirror_urls(sources) == ["http://one.example/debian", "http://fast.example/ubuntu"]
    assert apt.list_base_suites(sources) == ["bookworm", "noble"]


def test_a_missing_file_is_none_and_a_wrong_checksum_an_error(mirror, tmp_path):
    (tmp_path / "e.deb").write_bytes(b"etcd")
    assert apt.download_url(f"{mirror}/e.deb", hashlib.sha256(b"etcd").hexdigest()) == b"etcd"
    assert apt.download_url(f"{mirror}/other.deb") is None
    with pytest.raises(InputError, match="Hash Sum mismatch"):
        apt.download_url(f"{mirror}/e.deb", "00" * 32)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("gpg"), reason="needs gpg to sign the index")
def test_packages_come_only_from_an_index_that_a_trusted_key_has_signed(mirror, tmp_path, etc, keyrings):
    publish_suite(tmp_path, "trusted", keyrings / "archive.gpg")
    publish_suite(tmp_path, "foreign", tmp_path / "foreign.gpg")
    found = apt.query_packages(mirror, "trusted", ("etcd-server", "etcd-client"))
    assert found == [apt.Package("etcd-server", "3.5.16-4", "pool/e.deb", "00")]
    assert apt.query_packages(mirror, "trusted", ("libc6",)) == []
    assert apt.query_packages(mirror, "absent", ("etcd-server",)) == []
    with pytest.raises(InputError, match="not signed"):
        apt.query_packages(mirror, "foreign", ("etcd-server",))
    assert not (etc / "hooked").exists()


@pytest.mark.slow
def test_a_mirror_that_is_down_is_not_taken_for_one_without_the_suite():
    with pytest.raises(InputError, match="Failed to fetch"):
        apt.query_packages("http://127.0.0.1:1", "trixie", ("etcd-server",))
