"""A real S3 server on loopback (`rclone serve s3`), and a relay in front of it that cuts transfers."""

import os
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import conda
from fleetrecover.lab.packages import cache_directory
from fleetrecover.lab.pki import Authority
from fleetrecover.model import S3Settings
from tests.machine import unavailable

BUCKET, FOLDER = "backups", "prod"


def rclone() -> Path:
    """The program, fetched from conda-forge on first use."""
    target = cache_directory() / "rclone"
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            try:
                conda.install_conda_packages(["rclone>=1.70"], Path(scratch, "prefix"))
            except InputError as error:
                unavailable(error.message)
            Path(shutil.copy(Path(scratch, "prefix/bin/rclone"), scratch)).replace(target)
    return target


@dataclass(frozen=True)
class Server:
    """`folder` is the directory behind s3://backups/prod/."""

    port: int
    secret: str
    folder: Path
    settings: S3Settings

    @property
    def table(self) -> str:
        """The inventory's table for it."""
        ca = f'ca_file = "{self.settings.ca_file}"\n' if self.settings.ca_file else ""
        return (
            f'\n[snapshots.s3]\nbucket = "{BUCKET}"\nfolder = "{FOLDER}"\nendpoint = "{self.settings.endpoint}"\n{ca}'
        )


@contextmanager
def serving(directory: Path, monkeypatch, *, tls: bool = False):
    """Run a server, and set the environment so that any client can reach only this one, with only its keys."""
    folder, secret, log = directory / "s3" / BUCKET / FOLDER, secrets.token_hex(20), directory / "rclone.log"
    folder.mkdir(parents=True)
    argv = [rclone(), "serve", "s3", directory / "s3", "--addr=127.0.0.1:0", "--config=", "--dir-cache-time=0s"]
    if tls:
        authority = Authority("s3-ca")
        pair = authority.issue("s3", ["127.0.0.1"], [])
        for name, body in (("ca.pem", authority.certificate), ("s3.pem", pair.certificate), ("s3.key", pair.key)):
            (directory / name).write_bytes(body)
        argv += [f"--cert={directory}/s3.pem", f"--key={directory}/s3.key"]
    with log.open("w") as errors:
        process = subprocess.Popen(argv, env={"RCLONE_AUTH_KEY": f'"tester,{secret}"'}, stderr=errors)
    try:
        while not (started := re.search(r"https?://127\.0\.0\.1:(\d+)", log.read_text())):
            assert process.poll() is None, log.read_text()
            threading.Event().wait(0.05)
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            monkeypatch.delenv(name)
        for name, value in {
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": started[0],
            "AWS_ACCESS_KEY_ID": "tester",
            "AWS_SECRET_ACCESS_KEY": secret,
            "AWS_SHARED_CREDENTIALS_FILE": str(directory / "credentials"),
            "AWS_CONFIG_FILE": str(directory / "config"),
        }.items():
            monkeypatch.setenv(name, value)
        ca_file = directory / "ca.pem" if tls else None
        yield Server(int(started[1]), secret, folder, S3Settings(BUCKET, started[0], FOLDER, ca_file=ca_file))
    finally:
        process.kill()
        process.wait()


@contextmanager
def cutting(port: int, after: int, times: int):
    """Yield an endpoint for the server at `port`. Up to `times` connections are closed after `after` bytes one way."""
    left = [times]

    def pump(source, sink):
        moved = 0
        with suppress(OSError):
            while data := source.recv(65536):
                moved += len(data)
                if moved > after and left[0] > 0:
                    left[0] -= 1
                    break
                sink.sendall(data)
        for end in (source, sink):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()

    def accept():
        with suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                for ends in ((client, server), (server, client)):
                    threading.Thread(target=pump, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)
