"""A file that names no cluster gives a name that tells it from other clusters."""

import re

from fleetrecover.cli.source import ClusterSource


def name_from(tmp_path, *addresses, cluster=None):
    (tmp_path / "hosts.ini").write_text("\n".join(["[etcd]", *addresses]))
    return ClusterSource(origin=str(tmp_path / "hosts.ini"), cluster=cluster).read_inventory_draft().cluster


def test_ansible_inventories_of_different_clusters_give_different_names(tmp_path):
    name = name_from(tmp_path, "10.0.0.1", "10.0.0.2")
    assert re.fullmatch("etcd-[0-9a-f]{6}", name)
    assert name == name_from(tmp_path, "10.0.0.2", "10.0.0.1") != name_from(tmp_path, "10.0.1.1", "10.0.1.2")
    assert name_from(tmp_path, "10.0.0.1", cluster="prod") == "prod"
