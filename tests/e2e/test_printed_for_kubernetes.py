"""The commands that are printed for a control plane work as printed."""

import signal
from contextlib import closing
from types import SimpleNamespace

import pytest

from fleetrecover.apply.kubelet_restarts import KubeletRestarts
from fleetrecover.apply.start import await_api_server
from fleetrecover.errors import FleetRecoverError
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.remote import open_transport
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from tests.e2e.advice import PASSWORD, advice_for, finding, quoted, type_lines, types, with_sudo_password
from tests.e2e.builders import changed
from tests.e2e.deleted import (
    MANAGER,
    processes,
    stopped_while_writing,
)
from tests.e2e.kube import CLAIM, Kube, pods_of, until

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def control_plane(fleet, runtime):
    return with_sudo_password(*fleet(1, "3.5.16", runtime=runtime, kubernetes_version="1.34.3"))


@types("kubectl api-resources", "kubectl get pv")
def test_an_unknown_kind_and_a_claim_without_its_volume_are_looked_up(fleet, programs):
    lab, tool = control_plane(fleet, "docker")
    kube, claim = Kube(lab, programs), "persistentvolumeclaims/shop/data"
    kube.make("namespaces/shop")
    kube.add_volumes(1)
    kube.make(claim, spec=CLAIM)
    kube.await_claims(1)
    kube.delete(claim)
    assert "secrets" in kube.type(*quoted(tool.run("undelete", "--object", "sekret/shop/db").err))
    kube.type("""kubectl patch pv disk0 -p '{"spec":{"claimRef":null}}'""")
    kube.make("persistentvolumeclaims/shop/other", spec=CLAIM)
    kube.await_claims(1)
    unbound = tool.run("undelete", "--object", claim, "--yes", lab.name)
    assert unbound.code == 22, unbound.err + unbound.out
    [look] = [line for line in quoted(unbound.err) if line.startswith("kubectl ")]
    assert "shop/other" in kube.type(look)


@types("$(supervisor) start $FR_NAME", "mv $aside $manifest")
@pytest.mark.parametrize("runtime", ["docker", "static-pod"])
def test_the_pause_of_a_killed_undelete_is_ended_by_hand(fleet, runtime):
    lab, tool = control_plane(fleet, runtime)
    kube = Kube(lab)
    kube.make("namespaces/shop")
    for number in range(12):  # a transaction for each
        kube.make(f"configmaps/shop/large{number}", data={"a": "b" * 600_000})
    kube.make("deployments/shop/web", spec=pods_of("web"))
    kube.delete("namespaces/shop")
    kube.await_renewals(1)
    code, said = stopped_while_writing(
        lab, tool, ("undelete", "--namespace", "shop", "--yes", lab.name), signal.SIGKILL
    )
    assert (code, any(processes(lab, MANAGER))) == (-signal.SIGKILL, False), said
    type_lines(advice_for(tool, "controllers-paused"))
    until(lambda: all(processes(lab, MANAGER)), "the controller manager to start")
    assert finding(tool, "controllers-paused") is None


@types("tail -n 20 /var/log/pods/kube-system_kube-apiserver*/*/*.log")
def test_an_api_server_that_does_not_come_back_shows_its_log(fleet, monkeypatch):
    """The step runs alone, on a clock that spares the test its five minutes."""
    lab, tool = control_plane(fleet, "static-pod")
    monkeypatch.setenv("FLEETRECOVER_SUDO_PASSWORD", PASSWORD)
    inventory = load_fleet(tool.inventory)
    freeze = "chmod 750 /var/log/pods; systemctl stop kubelet; kill -STOP $(pgrep -x kube-apiserver)"
    thaw = "kill -CONT $(pgrep -x kube-apiserver); systemctl start kubelet"
    with changed(lab, freeze, thaw), closing(open_transport(inventory)) as transport:
        reader = NodeReader(inventory.hosts[0], transport)
        now = [0]
        driver = SimpleNamespace(
            survey=take_survey(inventory, transport),
            run_probe=lambda _node, probe: reader.read(probe),
            sleep=lambda _seconds: now.append(now[-1] + 60),
            clock=lambda: now[-1],
            kubelets=KubeletRestarts(),
        )
        with pytest.raises(FleetRecoverError) as timeout:
            await_api_server(driver, SimpleNamespace(node="etcd1"))
        assert " stderr F " in type_lines(timeout.value.hint)
