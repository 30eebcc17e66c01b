"""The names of an API server's encryption keys, read by the real script from a mock container CLI."""

import json
import subprocess
from pathlib import Path

import pytest
import yaml

from fleetrecover.model import Result
from fleetrecover.shell.kubernetes import EncryptionKeys, read_encryption_key_names

SECRET = "c2VjcmV0IGlzIHNlY3VyZQ=="
PROVIDERS = [
    {"aescbc": {"keys": [{"name": "new", "secret": SECRET}, {"name": "k-1.a", "secret": SECRET}]}},
    {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": "unix:///kms.sock"}},
    {"identity": {}},
]
CONFIG = {"kind": "EncryptionConfiguration", "resources": [{"resources": ["secrets"], "providers": PROVIDERS}]}


def read(tmp_path: Path, arguments: str, config: str | None) -> EncryptionKeys | None:
    if config is not None:
        (tmp_path / "config").write_text(config)
    cli = tmp_path / "cli"
    cli.write_text(
        f"#!/bin/sh\ncase $1 in inspect) printf '%s\\n' {arguments} ;; cp) tar -C {tmp_path} -c config ;; esac\n"
    )
    cli.chmod(0o700)
    probe = read_encryption_key_names(str(cli))
    out = subprocess.run(["sh", "-c", probe.command.script], capture_output=True, check=True).stdout
    assert SECRET.encode() not in out
    return probe.meaning(Result(probe.command, 0, out, b""))


@pytest.mark.parametrize("flag", ["--encryption-provider-config=/e.yaml", "--encryption-provider-config /e.yaml"])
@pytest.mark.parametrize(
    "config",
    [
        json.dumps(CONFIG),
        yaml.safe_dump(CONFIG) + "#  - name: retired\n",
        yaml.safe_dump(CONFIG, default_flow_style=True),
    ],
    ids=["json", "yaml", "flow"],
)
def test_names_are_read_and_secrets_stay_on_the_host(tmp_path: Path, flag: str, config: str) -> None:
    found = read(tmp_path, f"--v=2 {flag} --encryption-provider-config-automatic-reload=true", config)
    assert found == EncryptionKeys("/e.yaml", frozenset({"aescbc:new", "aescbc:k-1.a", "kms:vault"}))


def test_no_flag_means_no_keys_and_an_unreadable_file_unknown_ones(tmp_path: Path) -> None:
    assert read(tmp_path, "--v=2", None) == EncryptionKeys("", frozenset())
    assert read(tmp_path, "--encryption-provider-config=/e.yaml", None) == EncryptionKeys("/e.yaml", None)
