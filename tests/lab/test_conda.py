"""Programs from conda-forge: the errors, and a real fetch."""

import subprocess
import sys

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import conda


@pytest.mark.lab
@pytest.mark.slow
def test_a_package_is_installed_from_conda_forge(tmp_path) -> None:
    conda.install_conda_packages(["etcd==3.2.21"], tmp_path / "prefix")
    said = subprocess.run([tmp_path / "prefix/bin/etcd", "--version"], capture_output=True, text=True, check=True)
    assert said.stdout.startswith("etcd Version: 3.2.21")


def test_without_rattler_the_error_says_what_to_install(tmp_path, monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "rattler", None)
    with pytest.raises(InputError, match="py-rattler is not installed") as raised:
        conda.install_conda_packages(["etcd==3.2.21"], tmp_path / "prefix")
    assert raised.value.hint.endswith("pip install py-rattler")


def test_a_failure_of_rattler_is_reported_with_its_reason(tmp_path, monkeypatch) -> None:
    async def solve(*_, **__):
        raise RuntimeError("no such package")

    monkeypatch.setattr(pytest.importorskip("rattler"), "solve", solve)
    with pytest.raises(InputError, match="could not install etcd==9 from conda-forge: no such package"):
        conda.install_conda_packages(["etcd==9"], tmp_path / "prefix")
