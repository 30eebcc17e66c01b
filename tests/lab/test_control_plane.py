"""What the lab refuses before it downloads Kubernetes."""

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import control_plane


@pytest.mark.parametrize(
    ("version", "runtimes", "hint"),
    [
        ("1.99.0", ["docker"], "1.34.3 or 1.20.3"),
        ("1.34.3", ["docker", "systemd"], "--runtime docker or --runtime static-pod"),
        ("1.20.3", ["static-pod"], "--kubernetes-version 1.34.3"),
        ("1.34.3", ["static-pod-docker"], "--kubernetes-version 1.20.3"),
    ],
)
def test_an_unsupported_combination_is_refused(version, runtimes, hint):
    with pytest.raises(InputError) as raised:
        control_plane.fetch_control_plane(version, runtimes, pytest.fail)
    assert hint in raised.value.hint
