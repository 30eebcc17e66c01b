"""Where Rancher's single container keeps its etcd, read by the real script from a volume on this machine."""

import pytest

from fleetrecover.shell.rancher import HOME
from tests.runtime.builders import K3S, found, inspected


@pytest.mark.parametrize("data", ["etcd", "management-state/etcd", K3S])
def test_the_files_tell_the_data_directory_whatever_the_tag(tmp_path, data):
    (tmp_path / data / "member").mkdir(parents=True)
    [rancher] = found(inspected(tmp_path, tag="stable"))
    assert rancher.data_path == f"{tmp_path}/{data}"
    assert rancher.endpoint.startswith("https:") == (data != "management-state/etcd")


@pytest.mark.parametrize("target", [f"{HOME}/management-state/etcd", "../../../management-state/etcd"])
def test_the_link_of_an_upgraded_install_is_followed_inside_the_volume(tmp_path, target):
    (tmp_path / "management-state/etcd").mkdir(parents=True)
    (tmp_path / K3S).parent.mkdir(parents=True)
    (tmp_path / K3S).symlink_to(target)
    [rancher] = found(inspected(tmp_path))
    assert rancher.data_path == f"{tmp_path}/management-state/etcd"
    assert rancher.endpoint.startswith("https:")


def test_of_the_stopped_containers_of_an_upgrade_the_latest_that_has_run_is_used(tmp_path):
    old, new = inspected(tmp_path, "old", created="2020"), inspected(tmp_path, "new", created="2021")
    volumes = inspected(tmp_path, "rancher-data", "created", created="2022")
    assert [each.name for each in found(old, volumes, new)] == ["new"]


def test_a_rancher_that_runs_as_a_pod_has_no_etcd(tmp_path):
    assert found(inspected(tmp_path, labels={"io.kubernetes.pod.name": "rancher-5d4f"})) == ()
