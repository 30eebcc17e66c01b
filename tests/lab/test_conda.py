"""Programs from conda-forge: the errors, and a real fetch on a machine without micromamba."""

from __future__ import annotations

import subprocess
import sys

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import conda


@pytest.mark.lab
@pytest.mark.slow
def test_rattler_fetches_where_there_is_no_micromamba(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    conda.install_conda_packages(["etcd==3.2.21"], tmp_path / "prefix")
    said = subprocess.run([tmp_path / "prefix/bin/etcd", "--version"], capture_output=True, text=True, check=True)
    assert said.stdout.startswith("etcd Version: 3.2.21")


def test_without_either_installer_the_error_says_what_to_install(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setitem(sys.modules, "rattler", None)
    with pytest.raises(InputError, match="neither micromamba nor py-rattler") as raised:
        conda.install_conda_packages(["etcd==3.2.21"], tmp_path / "prefix")
    assert raised.value.hint.endswith("pip install py-rattler")


def test_a_failure_of_micromamba_is_reported_with_its_reason(tmp_path, monkeypatch) -> None:
    (tmp_path / "micromamba").write_text("#!/bin/sh\necho 'no such package' >&2; exit 1\n")
    (tmp_path / "micromamba").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(InputError, match="could not install etcd==9 from conda-forge: no such package"):
        conda.install_conda_packages(["etcd==9"], tmp_path / "prefix")
