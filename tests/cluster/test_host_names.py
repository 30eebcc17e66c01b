"""A run's records are translated to the host names of the current inventory."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.host_names import inventory_fingerprint, with_local_host_names
from fleetrecover.facts import Proof, RunDir, RunManifest, Survey
from tests.fakes.surveys import node, survey


def begun(survivor: str, *hosts: str, naming: str, dead: tuple[str, ...] = ()) -> Survey:
    """A run on etcd1, etcd2 and so on, in which they are called `hosts`; its proof lies on etcd1."""
    manifest, proof = (
        RunManifest("r1", "prod", survivor, "", "reset", dead, naming=naming),
        Proof(30, 0, 0, 1, 9, "3.4.23"),
    )
    return survey(
        *(
            node(n, run_dirs=(RunDir("r1", "/k/r1", replace(manifest, host=host), proof=proof if n == 1 else None),))
            for n, host in enumerate(hosts, 1)
        )
    )


def manifests(seen: Survey) -> set[tuple[str, tuple[str, ...]]]:
    """Survivor and dead, as the nodes tell them here."""
    return {
        (keep.manifest.survivor, keep.manifest.dead)
        for each in with_local_host_names(seen).nodes
        for keep in each.run_dirs
        if keep.manifest
    }


def test_the_naming_hash_matches_the_one_that_earlier_versions_wrote() -> None:
    assert inventory_fingerprint(survey(node(2), node(1)).fleet) == "36f3b1a90a9c"


@pytest.mark.parametrize("second", ["b", "etcd2"])
def test_the_survivor_is_the_same_host_under_its_new_name(second: str) -> None:
    assert manifests(begun("a", "a", second, naming="other")) == {("etcd1", ())}


def test_a_host_that_reuses_a_dead_hosts_name_is_not_dead() -> None:
    assert manifests(begun("a", "a", "b", naming="other", dead=("etcd2",))) == {("etcd1", ("etcd2 of run r1",))}


def test_swapped_disks_do_not_rename_hosts() -> None:
    mine = inventory_fingerprint(survey(node(1), node(2)).fleet)
    assert manifests(begun("etcd2", "etcd2", "etcd1", naming=mine)) == {("etcd2", ())}


def test_without_recorded_host_names_the_survivor_is_the_host_with_the_proof() -> None:
    assert manifests(begun("a", "", "", naming="")) == {("etcd1", ())}


def test_without_recorded_host_names_no_host_is_renamed_if_the_survivor_kept_its_name() -> None:
    assert manifests(begun("etcd1", "", "", naming="", dead=("etcd2",))) == {("etcd1", ("etcd2",))}
