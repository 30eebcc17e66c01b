"""A write to etcd passes none of the API server's checks. The real one judges what `undelete` writes, keeps and leaves."""

import shlex
from base64 import b64decode

import pytest

from fleetrecover.lab.api_client import ApiFailed
from tests.e2e.advice import quoted
from tests.e2e.builders import MANIFESTS, document, typed, use_keys
from tests.e2e.deleted import (
    command_in,
    password,
    with_image,
)
from tests.e2e.kube import Kube, until
from tests.e2e.snapshots import restored, saved

pytestmark = [pytest.mark.lab, pytest.mark.slow]
WIDGET, DEFINITION = "widgets/shop/main", "customresourcedefinitions/widgets.lab.test"
KIND = {"apiVersion": "lab.test/v1", "kind": "Widget"}


@pytest.fixture
def shop(fleet, programs):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube = Kube(lab, programs)
    kube.make("namespaces/shop")
    return lab, tool, kube


def test_a_resource_comes_back_only_once_its_definition_has_its_version(shop):
    lab, tool, kube = shop
    kube.define_widgets("v1beta1", "v1")
    kube.make(WIDGET, **KIND, spec={"size": 3})
    before = lab.client().revision()
    kube.delete(DEFINITION)
    kube.define_widgets("v1")
    command = f"fleetrecover undelete --namespace shop --at {before}"

    [left] = typed(tool, lab, command, code=10)["left_out"]
    assert (left["code"], left["names"]) == ("version", ["widgets.lab.test/shop/main"]) and not kube.all("widgets")

    [stored] = kube.get(DEFINITION)["spec"]["versions"]
    kube.patch(DEFINITION, spec={"versions": [stored, stored | {"name": "v1beta1", "storage": False}]})
    typed(tool, lab, command)
    assert kube.get(WIDGET)["spec"] == {"size": 3}


def test_replace_leaves_a_field_under_a_rule_and_takes_a_definition_only_by_name(shop):
    lab, tool, kube = shop
    major = {"type": "integer", "x-kubernetes-validations": [{"rule": "self >= oldSelf"}]}
    kube.define_widgets(spec={"type": "object", "properties": {"major": major, "backup": {"type": "string"}}})
    for name in (WIDGET, "widgets/shop/other"):
        kube.make(name, **KIND, spec={"major": 15, "backup": "nightly"})
    before = lab.client().revision()
    kube.patch(WIDGET, spec={"major": 16, "backup": None})
    kube.patch("widgets/shop/other", spec={"backup": None})
    kube.patch(DEFINITION, spec={"names": {"shortNames": ["wd"]}})
    with pytest.raises(ApiFailed, match="422"):
        kube.patch(WIDGET, spec={"major": 15})

    done = typed(tool, lab, f"fleetrecover undelete --namespace shop --at {before} --replace", code=10)
    [left] = done["not_back"]
    assert left["reason"].endswith("spec.major") and "kubectl delete" not in str(left["steps"])
    assert kube.get(WIDGET)["spec"] == {"major": 16} and kube.get("widgets/shop/other")["spec"]["backup"] == "nightly"

    everything = f"fleetrecover undelete --prefix /registry/apiextensions.k8s.io/ --at {before} --replace"
    [left] = typed(tool, lab, everything, code=10)["not_back"]
    assert kube.get(DEFINITION)["spec"]["names"]["shortNames"] == ["wd"]
    ran = tool.run(*shlex.split(command_in(left["steps"][0]))[1:], "--yes", lab.name)
    plan = " ".join(ran.err.split())
    assert ran.code == 0 and "can lose the fields" in plan and "the API server checks none of these writes" in plan
    assert "shortNames" not in kube.get(DEFINITION)["spec"]["names"]


def test_the_advised_replace_keeps_assigned_addresses_more_replicas_and_a_cordon(shop):
    lab, tool, kube = shop
    front, web, node = "services/shop/front", "deployments/shop/web", "nodes/worker"
    balanced = {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": [{"port": 443}]}
    old = kube.make(front, {"annotations": {"lab.test/scheme": "internal"}}, spec=balanced)["spec"]
    kube.make("services/shop/same", spec={"type": "NodePort", "ports": [{"port": 80}]})
    kube.make(web, spec=with_image("web", "right", replicas=2))
    kube.make(node, {"labels": {"role": "db"}})
    kube.await_renewals(1)
    before = lab.client().revision()
    kube.delete(front, "services/shop/same")
    taken = {"type": "NodePort", "clusterIP": old["clusterIP"], "ports": old["ports"]}
    kube.make("services/default/taker", spec=taken)
    live = kube.make(front, spec=balanced)["spec"]
    kube.make("services/shop/same", spec={"type": "NodePort", "ports": [{"port": 80}]})
    kube.patch(web, spec={"replicas": 6, "template": with_image("web", "wrong")["template"]})
    kube.patch(node, metadata={"labels": None}, spec={"unschedulable": True})

    first = typed(tool, lab, f"fleetrecover undelete --namespace shop --at {before}", code=10)
    assert [each["name"] for each in first["not_back"]] == [web, front] and "kubectl delete" not in str(first)
    [advice] = first["replace_with"]
    kept = {each["name"]: each["details"] for each in typed(tool, lab, advice)["kept"]}
    assert kept == {front: ["address", "node ports"], web: ["replicas: 6, not 2"]}
    service, spec = kube.get(front), kube.get(web)["spec"]
    assert service["spec"] == live and service["metadata"]["annotations"] == {"lab.test/scheme": "internal"}
    assert (spec["replicas"], spec["template"]["spec"]["containers"][0]["image"]) == (6, "right")
    kube.patch(front, metadata={"labels": {"still": "valid"}})

    typed(tool, lab, f"fleetrecover undelete --object {node} --at {before} --replace")
    assert kube.get(node)["spec"]["unschedulable"] and kube.get(node)["metadata"]["labels"] == {"role": "db"}


def test_a_service_with_a_chosen_address_is_to_be_deleted_only_while_that_is_free(shop):
    lab, tool, kube = shop
    dns, spec = "services/shop/dns", {"type": "LoadBalancer", "ports": [{"port": 53}]}
    kube.make(dns, spec=spec | {"clusterIP": "10.43.0.53"})
    command = f"fleetrecover undelete --object {dns} --at {lab.client().revision()} --replace"
    kube.delete(dns)
    kube.make("services/default/taker", spec={"clusterIP": "10.43.0.53", "ports": [{"port": 80}]})
    kube.make(dns, spec=spec)

    [step] = typed(tool, lab, command, code=10)["not_back"][0]["steps"]
    assert "services/default/taker" in step and "kubectl delete" not in step
    kube.delete("services/default/taker")
    delete, back = typed(tool, lab, command, code=10)["not_back"][0]["steps"]
    assert delete.index("load balancer is released") < delete.index("kubectl delete")
    kube.type(command_in(delete))
    typed(tool, lab, command_in(back))
    assert kube.get(dns)["spec"]["clusterIP"] == "10.43.0.53"


def test_an_object_without_an_earlier_version_gets_the_command_for_a_snapshot_that_has_one(shop):
    lab, tool, kube = shop
    settings = "configmaps/shop/settings"
    kube.make(settings, data={"mode": "old"})
    saved(tool, "old")
    kube.await_renewals(3)  # they date "new". A later file with a lower revision is kept, as one from after a wipe
    kube.patch(settings, data={"mode": "new"})
    lab.client().compact()
    saved(tool, "new")
    restored(tool, lab, "new", "--replace-living")
    until(kube.api.is_ready, "the API server")
    command = f"fleetrecover undelete --object {settings} --from old --replace"

    refused = tool.run("undelete", "--object", settings, "--replace", "--yes", lab.name)
    assert refused.code == 20 and quoted(refused.err)[0] == command, refused.err
    assert command in quoted(tool.run("history", "--object", settings).err)
    at = str(lab.client().revision())
    [caution] = document(tool, "undelete", "--object", settings, "--at", at, "--replace", "--yes", lab.name)["cautions"]
    assert command_in(caution) == command
    typed(tool, lab, command)
    assert kube.get(settings)["data"] == {"mode": "old"}
    assert command not in quoted(tool.run("history", "--object", settings).err)


def test_a_live_token_is_put_back_when_kubernetes_deletes_its_encrypted_earlier_version(fleet):
    lab, tool = fleet(1, "3.5.16", runtime="static-pod", kubernetes_version="1.34.3")
    kube, flag = Kube(lab), "--encryption-provider-config=/etc/kubernetes/pki/encryption.yaml"
    use_keys(lab, "one")
    lab.shell("etcd1", f"sed '/^    - kube-apiserver$/a\\    - {flag}' {MANIFESTS}/kube-apiserver.yaml >/root/new")
    lab.shell("etcd1", f"mv /root/new {MANIFESTS}/kube-apiserver.yaml")
    until(lambda: lab.exec("etcd1", ["pgrep", "-f", "[e]ncryption-provider"]).returncode == 0, "the flag")
    until(kube.api.is_ready, "the API server")
    account, token = "serviceaccounts/shop/robot", "secrets/shop/robot"

    def deploy(life):
        kube.make(account)
        marks = {"annotations": {"kubernetes.io/service-account.name": "robot"}}
        kube.make(token, marks, type="kubernetes.io/service-account-token")
        kube.make("secrets/shop/db", stringData={"password": life})
        until(lambda: "token" in kube.get(token).get("data", {}), "the token controller")
        return b64decode(kube.get(token)["data"]["token"])

    kube.make("namespaces/shop")
    deploy("old")
    before = lab.client().revision()
    kube.delete(token, "secrets/shop/db", account)
    live = deploy("new")

    done = typed(tool, lab, f"fleetrecover undelete --namespace shop --at {before} --replace", code=10)
    [left] = done["not_back"]
    assert left["name"] == token and "the live one was put back" in left["reason"]
    assert [each["name"] for each in done["replaced"]] == ["secrets/shop/db"] and done["created"] == 0
    assert b64decode(kube.get(token)["data"]["token"]) == live and password(kube, "db") == "old"
