"""The archive's module `certifi`, which botocore asks for the CA certificates if no setting names a file.

It answers with the system's, as the certifi of Debian and RHEL does. OpenSSL's own default is a path that was fixed when the
archive was built, and a variable such as SSL_CERT_FILE would also reach ssh's ProxyCommand.
"""

from importlib.resources import files
from pathlib import Path

BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
)


def where() -> str:
    """Return the path of the system's CA certificates, or of botocore's on a system that has none."""
    for bundle in BUNDLES:
        if Path(bundle).is_file():
            return bundle
    return str(files("botocore") / "cacert.pem")
