"""The keys that a login offers."""

import base64
import subprocess
from pathlib import Path

import paramiko
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from fleetrecover.remote.config.settings import Target
from fleetrecover.remote.login import Keys


@pytest.mark.parametrize("curve", [ec.SECP256R1(), ec.SECP384R1()], ids=["P-256", "P-384"])
@pytest.mark.parametrize("is_padded", [True, False])
def test_an_ecdsa_key_without_a_comment_is_offered(tmp_path: Path, curve: ec.EllipticCurve, is_padded: bool) -> None:
    """The key file needs no padding if the secret's highest bit is clear."""
    private = ec.derive_private_key(2 ** (curve.key_size - (1 if is_padded else 2)) + 1, curve)
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_bytes(private.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()))
    subprocess.run(["ssh-keygen", "-q", "-p", "-N", "", "-f", key], check=True)  # cryptography always pads
    assert base64.b64decode("".join(key.read_text().splitlines()[1:-1])).endswith(b"\0") is not is_padded
    target = Target("etcd1", "127.0.0.1", 22, "root", "etcd1", (), keys=(key,), must_load=True, agent=None)

    [offer] = Keys().list_keys_to_offer(target)

    signature = paramiko.Message(offer.key.sign_ssh_data(b"challenge").asbytes())
    assert paramiko.ECDSAKey(vals=(private, private.public_key())).verify_ssh_sig(b"challenge", signature)
