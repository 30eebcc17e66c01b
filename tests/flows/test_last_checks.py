"""The last screen offers `clean` without an override, and RKE's state file only if it has the CA in use."""

import json
import zipfile

import pytest

from fleetrecover.cluster.certificates import ca_key_fingerprints
from fleetrecover.endings.run_advice import CLEAN_FINISHED
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Certificate, PodSetup, Role
from fleetrecover.flows.rke_sources import find_state_with_trusted_ca, write_state_zip
from fleetrecover.lab import pki
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.survey.kubernetes import collect_pod_setups
from tests.fakes.surveys import container, node, survey
from tests.fakes.transport import FakeTransport
from tests.worlds.builders import off, on, product, say, serving, stopped  # noqa: F401 - product is a fixture


def recovered_from_an_old_disk(missed):
    """n1 is chosen although it has missed some writes."""
    world = serving(3, 5)
    off(world, "n1")
    world.client_writes(missed)
    stopped(world)
    on(world, "n1")
    return world, say(world, "recover", survivor="n1").report


@pytest.mark.parametrize("missed", [0, 3])
def test_only_plain_clean_is_offered_and_names_the_option_if_it_refuses(missed):
    world, report = recovered_from_an_old_disk(missed)
    assert report.cleaning == CLEAN_FINISHED
    answer = say(world, "clean", run=report.run)
    assert (answer.code, any("--accept-loss" in text for text, *__ in answer.hints)) == (
        (20, True) if missed else (0, False)
    )


def state_with(ca):
    return json.dumps({"currentState": {"certificatesBundle": {"kube-ca": {"certificatePEM": ca.decode()}}}}).encode()


def test_only_a_state_with_the_ca_in_use_is_offered():
    ours, other = pki.Authority().certificate, pki.Authority().certificate
    in_use = Certificate("/peer.pem", "", "", "", False, (), True, True, authorities=ca_key_fingerprints(ours))
    hosts = survey(node(1, certificates=(in_use,)))
    assert find_state_with_trusted_ca(Attachments(rke_state=state_with(ours)), hosts) == state_with(ours)
    assert find_state_with_trusted_ca(Attachments(rke_state=state_with(other)), hosts) is None
    assert find_state_with_trusted_ca(Attachments(rke_state=b"{"), hosts) is None


def test_the_saved_state_is_private(tmp_path):
    write_state_zip(path := tmp_path / "state.zip", b"{}")
    with zipfile.ZipFile(path) as archive:
        [entry] = archive.infolist()
    assert (path.stat().st_mode, entry.filename, entry.external_attr >> 16) == (0o100600, "cluster.rkestate", 0o100600)


def test_a_resumed_restore_still_sees_that_its_hosts_are_no_nodes():
    trial = container(labels={RUN_LABEL: "r1", ROLE_LABEL: Role.ISOLATED.value})
    hosts = survey(node(1, containers=(container(labels={RUN_LABEL: "r1"}),)), node(2, containers=(container(), trial)))
    seen = collect_pod_setups(hosts, FakeTransport({name: {"pod-setup": "not-a-node"} for name in ("etcd1", "etcd2")}))
    assert [each.pod_setup for each in seen.nodes] == [PodSetup.NOT_A_NODE, None]
