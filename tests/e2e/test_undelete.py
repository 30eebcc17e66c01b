"""Accidents are reversed under all of Kubernetes' controllers, and Kubernetes, kubectl and Helm judge the result."""

import json
import re
import shlex
import signal
from dataclasses import replace
from datetime import UTC, datetime

import pytest
import yaml

from fleetrecover.lab.api_client import ApiFailed
from fleetrecover.lab.breaks import BREAKAGES
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import quoted, types
from tests.e2e.builders import document, typed
from tests.e2e.deleted import MANAGER, command_in, password, processes, stopped_while_writing, with_image
from tests.e2e.kube import CLAIM, DISK, NODE_PORT, POD, Kube, pods_of, until
from tests.harness.control_planes import start_on_other_hosts

pytestmark = pytest.mark.lab
SLOW = pytest.mark.slow
MANAGERS_TMP = f'$(dirname "$({MANAGER})")/root/tmp'
SERVERS = "grep -lsxE 'etcd|kube-apiserver' /proc/[0-9]*/comm || true"


@pytest.mark.slow
def test_one_printed_command_reverses_a_large_accident(fleet):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.make("configmaps/default/unwanted")
    kube.delete("configmaps/default/unwanted")
    kube.open_shop(250)
    role = kube.make("clusterroles/shop")
    kube.await_renewals(4)
    had, servers = kube.state(), processes(lab, SERVERS)
    kube.delete("clusterroles/shop", "namespaces/shop")
    lab.client().compact()

    history = document(tool, "history")
    accident, earlier = history["deletions"]
    assert earlier["command"] == "fleetrecover undelete --object configmaps/default/unwanted"
    assert history["next"] is None  # only the operator knows which of the two was the mistake
    done = typed(tool, lab, accident["command"])

    assert done["access"] == ["clusterroles/shop"]
    assert done["created"] == sum(each["count"] for each in accident["objects"]) > 250
    assert done["revision"] == accident["revision"] and done["pause"]["hosts"] == ["etcd1"]
    assert kube.state() == had and password(kube, "web") == "password-of-web"
    assert kube.get("clusterroles/shop")["metadata"]["uid"] == role["metadata"]["uid"]
    assert kube.get("namespaces/shop")["status"]["phase"] == "Active" and not kube.get("configmaps/default/unwanted")
    assert processes(lab, SERVERS) == servers
    with pytest.raises(ApiFailed, match="already allocated"):
        kube.make("services/default/taker", spec=NODE_PORT)
    kube.make("deployments/shop/later", spec=pods_of("later"))
    until(lambda: any(name.startswith("later") for name in kube.all("pods")), "the controllers to work")


@SLOW
def test_helm_upgrades_a_release_after_its_uninstall_was_reversed(fleet, programs, tmp_path):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube, chart = Kube(lab, programs), tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("apiVersion: v2\nname: web\nversion: 1.0.0\n")
    for body in (
        {"apiVersion": "v1", "kind": "Service", "spec": NODE_PORT},
        {"apiVersion": "apps/v1", "kind": "Deployment", "spec": pods_of("web")},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole"},
    ):
        (chart / f"templates/{body['kind']}.yaml").write_text(
            json.dumps({"metadata": {"name": "web"}, **body}, indent=1)
        )
    upgrade = f"helm -n shop upgrade web {chart} --history-max 2"
    for command in (f"helm -n shop install web {chart} --create-namespace", upgrade, upgrade):
        kube.type(command)
    until(lambda: kube.all("pods"), "the pod")
    assert document(tool, "history")["deletions"] == []

    for number, (keeping, option) in enumerate((("", ""), ("--keep-history", " --replace")), 1):
        had = kube.state()
        kube.type(f"helm -n shop uninstall web {keeping}")
        until(lambda: not kube.all("pods"), "the pod to go")
        lab.client().compact()
        history = document(tool, "history")
        assert len(history["deletions"]) == number
        typed(tool, lab, history["next"] + option)
        assert kube.state() == had and kube.get("clusterroles/web")
        assert json.loads(kube.type("helm -n shop status web -o json"))["info"]["status"] == "deployed"
        kube.type(upgrade)


@SLOW
@pytest.mark.parametrize(("runtime", "nodes"), [("docker", 3), ("static-pod", 1)])
def test_an_interrupted_and_a_killed_undelete_are_finished_by_repeating_them(fleet, runtime, nodes):
    lab, tool = fleet(nodes, "3.5.16", runtime=runtime, kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.open_shop(0)
    for number in range(12):  # a transaction for each
        kube.make(f"configmaps/shop/large{number}", data={"a": "b" * 600_000})
    had = kube.state()
    kube.delete("namespaces/shop")
    if nodes > 1:
        start_on_other_hosts(lab)
    servers = processes(lab, SERVERS)
    words = ("undelete", "--namespace", "shop", "--yes", lab.name)

    code, said = stopped_while_writing(lab, tool, words, signal.SIGINT)
    assert code == 130 and "nothing was changed" not in said and all(processes(lab, MANAGER)), said
    code, said = stopped_while_writing(lab, tool, words, signal.SIGKILL)
    assert code == -9 and not any(processes(lab, MANAGER)) and not kube.all("statefulsets"), said

    diagnosis = document(tool, "diagnose", code=10)
    paused = [each["node"] for each in diagnosis["findings"] if each["code"] == "controllers-paused"]
    assert paused == [host.name for host in lab.hosts]
    assert "fleetrecover undelete --namespace shop" in quoted(tool.run("diagnose").out)
    assert document(tool, *words)["pause"]["hosts"] == paused
    assert all(processes(lab, MANAGER)) and processes(lab, SERVERS) == servers
    assert kube.state() == had
    document(tool, "diagnose")


@SLOW
@pytest.mark.parametrize("runtime", ["docker", "static-pod"])
def test_after_a_cut_link_the_host_ends_the_pause_and_the_writes_stop(fleet, runtime):
    lab, tool = fleet(1, "3.5.16", runtime=runtime, kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.make("namespaces/shop")
    for number in range(12):  # a transaction for each
        kube.make(f"configmaps/shop/large{number}", data={"a": "b" * 600_000})
    web = kube.make("deployments/shop/web", spec=pods_of("web"))
    kube.delete("namespaces/shop")
    words = ("undelete", "--namespace", "shop", "--yes", lab.name)

    client, process = lab.client(), tool.start(*words)
    wait_until(
        lambda: client.keys("/registry/namespaces/shop") or process.poll() is not None, "the first keys", 300, 0.02
    )
    BREAKAGES["cut"](lab, "etcd1")
    assert not any(processes(lab, MANAGER))
    until(lambda: all(processes(lab, MANAGER)), "the host to end the pause")
    BREAKAGES["reconnect"](lab, "etcd1")
    __, said = process.communicate(timeout=600)
    assert process.returncode == 21 and not client.keys("/registry/deployments/shop/"), said

    document(tool, *words)
    assert kube.get("deployments/shop/web")["metadata"]["uid"] == web["metadata"]["uid"]
    assert not lab.shell("etcd1", "ls -d /var/lib/fleetrecover-paused* 2>/dev/null || true")


@SLOW
def test_after_a_reboot_during_the_pause_the_kubelet_runs_the_controller_manager_again(fleet):
    lab, tool = fleet(1, "3.5.16", runtime="static-pod", kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.make("namespaces/shop")
    for number in range(12):  # a transaction for each
        kube.make(f"configmaps/shop/large{number}", data={"a": "b" * 600_000})
    kube.make("deployments/shop/web", spec=pods_of("web"))
    kube.delete("namespaces/shop")
    code, said = stopped_while_writing(lab, tool, ("undelete", "-n", "shop", "--yes", lab.name), signal.SIGKILL)
    assert code == -9 and not any(processes(lab, MANAGER)), said

    lab.shell("etcd1", "sync")
    lab.power_off("etcd1")
    lab.power_on("etcd1")
    until(lambda: all(processes(lab, MANAGER)), "the host to end the pause")
    files = "find /var/lib /etc/systemd/system -maxdepth 2 -name 'fleetrecover-paused*' -o -name 'fleetrecover-resume*'"
    until(lambda: not lab.shell("etcd1", f"{files} || true"), "the pause's files to go")


@SLOW
def test_objects_deleted_before_their_namespace_and_then_all_keys_come_back_by_the_printed_commands(fleet, programs):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube = Kube(lab, programs)
    kube.make("namespaces/shop")
    kube.make("configmaps/shop/settings")
    kube.make("deployments/shop/web", spec=pods_of("web"))
    until(lambda: kube.all("pods"), "the pod")
    [rollout] = kube.all("replicasets")
    names = ("configmaps/shop/settings", "deployments/shop/web", f"replicasets/shop/{rollout}")
    uids = [kube.get(name)["metadata"]["uid"] for name in names]

    kube.delete("configmaps/shop/settings", "namespaces/shop")
    [rest] = typed(tool, lab, "fleetrecover undelete --namespace shop", code=10)["left_out"]
    assert rest["names"] == ["configmaps/shop/settings"]
    typed(tool, lab, command_in(rest["reason"]))

    lab.shell("etcd1", "docker exec etcd etcdctl del --prefix /")
    ran = tool.run(*shlex.split(document(tool, "history")["deletions"][0]["command"])[1:], "--yes", lab.name)
    assert ran.code in (0, 10) and "Pauses:" in ran.err, ran.err  # 10 once the API server has made its namespaces again
    assert [kube.get(name)["metadata"]["uid"] for name in names] == uids
    assert '"apps"' in kube.type("kubectl get --raw /apis")


def keep_the_managers_tmp(lab):
    """Mount a directory of the host as the static pod's /tmp, because each pause ends its container."""
    manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml"
    pod = yaml.safe_load(lab.shell("etcd1", f"mkdir -p /srv/disks && touch /srv/disks/mounted && cat {manifest}"))
    pod["spec"]["volumes"].append({"name": "disks", "hostPath": {"path": "/srv/disks"}})
    pod["spec"]["containers"][0]["volumeMounts"].append({"name": "disks", "mountPath": "/tmp"})
    lab.write("etcd1", "/srv/manifest", yaml.safe_dump(pod).encode(), "600")
    lab.shell("etcd1", f"cp /srv/manifest {manifest}")
    until(lambda: "mounted" in lab.shell("etcd1", f"ls {MANAGERS_TMP} || true"), "the new pod")


@SLOW
@pytest.mark.parametrize("runtime", ["docker", "static-pod"])
def test_a_volumes_files_survive_the_rescue_of_its_claim_and_itself(fleet, programs, runtime):
    """The controller manager itself erases a hostPath volume below /tmp, in its own container."""
    lab, tool = fleet(1, "3.5.16", runtime=runtime, kubernetes_version="1.34.3")
    kube, volume, claim = Kube(lab, programs), "persistentvolumes/orders", "persistentvolumeclaims/shop/orders"
    until(lambda: all(processes(lab, MANAGER)), "the controller manager")
    if runtime == "static-pod":
        keep_the_managers_tmp(lab)
    lab.shell("etcd1", f"mkdir -p {MANAGERS_TMP}/orders && echo rows >{MANAGERS_TMP}/orders/table")
    source = {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/tmp/orders"}}
    kube.make("namespaces/shop")
    kube.make(volume, spec={**DISK, **source, "persistentVolumeReclaimPolicy": "Delete"})
    kube.make(claim, spec=CLAIM)
    kube.await_claims(1)

    def follow_the_steps():
        for step in document(tool, "history")["terminating"][0]["steps"]:
            kube.type(command_in(step[step.index("`kubectl") :]))

    def has_its_files():
        return "rows" in lab.shell("etcd1", f"cat {MANAGERS_TMP}/orders/table || true")

    def set_delete():
        kube.type("""kubectl patch pv orders -p '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}'""")

    kube.delete(volume, wait=False)  # it waits for its claim, which nobody deletes
    follow_the_steps()
    until(lambda: not kube.get(volume), "the volume to go")
    assert typed(tool, lab, document(tool, "history")["next"])["retained"] == [volume]
    kube.await_claims(1)

    set_delete()
    kube.type("""kubectl patch -n shop pvc orders --type=merge -p '{"metadata":{"finalizers":["lab.test/hold"]}}'""")
    kube.delete(claim, wait=False)
    kube.await_renewals(5)
    kube.delete(volume, wait=False)
    follow_the_steps()
    until(lambda: not kube.get(claim) and not kube.get(volume), "both to go")
    refused = tool.run("undelete", "--object", volume, "--yes", lab.name)
    assert refused.code == 20 and command_in(refused.err).endswith(f"--include {claim}"), refused.err
    typed(tool, lab, f"fleetrecover undelete --object {volume} --without-dependencies")
    assert kube.get(volume)["status"]["phase"] == "Released" and has_its_files()
    typed(tool, lab, command_in(refused.err))
    assert kube.bound() == {"orders": "orders"} and has_its_files()

    set_delete()  # the control: this cluster does erase a volume
    kube.delete(claim, wait=False)
    kube.type("""kubectl patch -n shop pvc orders --type=merge -p '{"metadata":{"finalizers":null}}'""")
    until(lambda: not has_its_files(), "the files to be erased")


@SLOW
def test_a_held_resource_and_all_of_the_default_namespace_come_back_by_the_printed_steps(fleet, programs):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube, widget = Kube(lab, programs), "widgets/default/main"
    kube.define_widgets()
    made = kube.make(widget, {"finalizers": ["lab.test/cleanup"]}, apiVersion="lab.test/v1", kind="Widget")
    kube.await_renewals(2)
    kube.delete(widget, wait=False)
    [held] = document(tool, "history")["terminating"]
    kube.type(command_in(held["steps"][0]))
    typed(tool, lab, document(tool, "history")["next"])
    assert kube.get(widget)["metadata"]["uid"] == made["metadata"]["uid"]

    kube.type("kubectl create -n default deployment web --image=never-pulled")
    for command in ("secret generic db --from-literal=a=b", "configmap settings --from-literal=c=d"):
        kube.type(f"kubectl create -n default {command}")
    for source in ("secret/db", "configmap/settings"):
        kube.type(f"kubectl set env -n default deployment/web --from={source}")
    kube.type("kubectl delete -n default secret/db configmap/settings")
    kube.await_renewals(5)
    kube.type("kubectl delete -n default all --all")
    until(lambda: kube.get("services/default/kubernetes"), "the API server to make its Service again")

    row = document(tool, "history")["deletions"][0]
    at = ("--namespace", "default", "--at", row["approximate_time"], "--yes", lab.name)
    assert document(tool, "undelete", *at, "--without-dependencies", "--dry-run")["revision"] == row["revision"]
    refused = tool.run("undelete", *at)
    assert refused.code == 20 and not kube.get("deployments/default/web"), refused.err
    assert not typed(tool, lab, command_in(refused.err))["not_back"]
    assert all(map(kube.get, ("deployments/default/web", "secrets/default/db", "configmaps/default/settings")))


@SLOW
@types("format_retain_volumes_command", "kubectl patch {}", "kubectl delete {}")
def test_the_printed_steps_save_a_terminating_claim_and_keep_both_volumes(fleet, programs, tmp_path):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    tool = replace(tool, inventory=tmp_path / "hosts.toml")  # this one relies on the order alone
    tool.inventory.write_text(lab.inventory.read_text() + "\n[kubernetes]\nrestart = []\n")
    kube, claim = Kube(lab, programs), "persistentvolumeclaims/shop/data"

    def sync(secret):
        kube.make("namespaces/shop")
        kube.make("secrets/shop/db", stringData={"password": secret})
        kube.make(claim, spec=CLAIM)
        kube.await_claims(1)
        until(lambda: kube.get("serviceaccounts/shop/default"), "the service account")
        return kube.bound()["data"]

    kube.add_volumes(2, "Delete")
    old = sync("hunter2")
    mounts = {**POD, "nodeName": "worker", "volumes": [{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}]}
    kube.make("nodes/worker")
    kube.make("pods/shop/db", spec=mounts)
    kube.make("configmaps/shop/held", {"finalizers": ["lab.test/operator"]})
    kube.delete(claim, "namespaces/shop", wait=False)
    until(lambda: "deletionTimestamp" in kube.get("pods/shop/db")["metadata"], "the namespace controller")

    history = document(tool, "history")
    namespace, data = history["terminating"]
    assert data["waits_for"] == ["pods/shop/db"] and history["next"] is None
    assert "pods/shop/db" in namespace["waits_for"]
    refused = tool.run("undelete", "-n", "shop", "--yes", lab.name)
    assert refused.code == 20 and command_in(refused.err) == command_in(data["steps"][0])
    kube.type(command_in(namespace["steps"][0]))
    assert kube.get(f"persistentvolumes/{old}")["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    kube.type("kubectl delete -n shop pod db --force")  # in the kubelet's place
    until(lambda: "deletionTimestamp" in kube.get("configmaps/shop/held")["metadata"], "the other objects to go")
    namespace = document(tool, "history")["terminating"][0]
    assert "finalizer lab.test/operator of configmaps/shop/held" in namespace["waits_for"]
    kube.type(command_in(namespace["steps"][0]))
    until(lambda: not kube.get("namespaces/shop"), "the namespace to go")

    new = sync("generated")
    command = document(tool, "history")["next"]
    ran = tool.run(*shlex.split(command)[1:], "--yes", lab.name)
    assert ran.code == 10 and "Can race:" in ran.err and password(kube, "db") == "generated", ran.err
    assert "To pause them by hand" in ran.err
    assert set(re.findall(r"(\S+) \(made again\)", ran.out)) == {"secrets/shop/db", claim}
    advice = next(each for each in quoted(ran.out) if each.endswith("--replace"))
    assert "--object secrets/shop/db --at" in advice and claim not in advice
    done = typed(tool, lab, command + " --replace", code=10)
    assert password(kube, "db") == "hunter2" and kube.bound() == {"data": new}

    retain, delete, undelete = map(command_in, done["not_back"][0]["steps"])
    for each in (retain, "kubectl delete -n shop pod db --force", delete):
        kube.type(each)
    typed(tool, lab, undelete)
    assert kube.bound() == {"data": old}
    assert kube.get(f"persistentvolumes/{new}")["status"]["phase"] == "Released"

    versions = document(tool, "history", "--object", "secret/db", "-n", "shop")["versions"]
    assert [each["change"] for each in versions] == ["changed", "created", "deleted", "created"]
    assert {"name": "secrets/shop/db", "revision": versions[1]["revision"]} in done["replaced"]
    assert "hunter2" not in tool.run("history", "--object", "secret/db", "-v").out
    assert tool.run("undelete", "--object", "sekret/shop/db").code == 2


@SLOW
@pytest.mark.timeout(3600)
def test_repeated_rescues_of_a_thousand_objects(fleet):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.open_shop(1000)
    had = kube.state()
    for __ in range(2):
        kube.delete("namespaces/shop")
        lab.client().compact()
        done = typed(tool, lab, "fleetrecover undelete --namespace shop")
        print(f"{done['created']} objects, paused for {done['pause']['seconds']} s")
        assert kube.state() == had
    kube.await_renewals(15)
    assert kube.state() == had


def owned_by(owner):
    meta = owner["metadata"]
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": meta["name"], "uid": meta["uid"]}
    return {"ownerReferences": [reference | {"controller": True}]}


def images(kube, app):
    pods = [each for each in kube.all("pods").values() if each["metadata"]["labels"]["app"] == app]
    return sorted(each["spec"]["containers"][0]["image"] for each in pods)


@SLOW
def test_after_replace_pods_roll_and_a_restarted_controller_manager_collects_nothing(fleet, programs):
    """No pod becomes ready here, so a rollout stays at its first step: one pod of the earlier spec beside the live ones."""
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube, widget = Kube(lab, programs), "widgets/shop/main"
    kube.define_widgets()
    kube.make("namespaces/shop")
    kube.make("nodes/worker")

    def deploy(life):
        owner = owned_by(kube.make(widget, apiVersion="lab.test/v1", kind="Widget", spec={"life": life}))
        for name in ("db", life):
            kube.make(f"secrets/shop/{name}", owner, stringData={"password": life})
        kube.make("deployments/shop/web", spec=with_image("web", life, replicas=2))
        kube.make("statefulsets/shop/db", spec=with_image("db", life, serviceName=life))
        agent = with_image("agent", life)
        agent["template"]["spec"]["tolerations"] = [{"operator": "Exists"}]
        kube.make("daemonsets/shop/agent", spec=agent)
        kube.make("services/shop/web", spec=NODE_PORT | {"clusterIP": f"10.43.7.{7 if life == 'old' else 8}"})
        until(lambda: len(kube.all("pods")) == 4, "the pods")

    def uids():
        kinds = ("widgets", "secrets", "deployments", "statefulsets", "daemonsets", "replicasets", "services")
        found = {each["metadata"]["uid"] for kind in kinds for each in kube.all(kind).values()}
        return found | {
            pod["metadata"]["uid"] for name, pod in kube.all("pods").items() if not name.startswith("agent")
        }

    deploy("old")
    address, before = kube.get("services/shop/web")["spec"]["clusterIP"], lab.client().revision()
    kube.delete(widget, "deployments/shop/web", "statefulsets/shop/db", "daemonsets/shop/agent", "services/shop/web")
    until(lambda: not kube.all("pods") and not kube.all("secrets"), "the garbage collector")
    deploy("new")
    live = uids()

    done = typed(tool, lab, f"fleetrecover undelete --namespace shop --at {before} --replace", code=10)
    assert [each["name"] for each in done["not_back"]] == ["services/shop/web", "statefulsets/shop/db"]
    lab.shell("etcd1", "docker restart kube-controller-manager")
    kube.make(
        "configmaps/shop/probe", owned_by({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "uid": "0"}})
    )
    until(lambda: not kube.get("configmaps/shop/probe"), "the garbage collector")
    kube.await_renewals(30)
    assert live <= uids() and kube.get(widget)["spec"] == {"life": "old"}
    assert [password(kube, name) for name in ("db", "old", "new")] == ["old", "old", "new"]
    assert images(kube, "web") == ["new", "new", "old"] and images(kube, "agent") == ["old"]

    for conflict in done["not_back"]:
        delete, undelete = map(command_in, conflict["steps"])
        kube.type(delete)
        typed(tool, lab, undelete)
    assert kube.get("services/shop/web")["spec"]["clusterIP"] == address
    typed(tool, lab, f"fleetrecover undelete --namespace shop --at {before}")


@SLOW
def test_history_since_lists_one_rollout_among_cron_jobs_and_heartbeats_and_undelete_reverses_it(fleet):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    kube = Kube(lab)
    kube.make("namespaces/shop")
    kube.make("deployments/shop/web", spec=with_image("web", "right", strategy={"type": "Recreate"}))
    job = {"spec": {"template": {"spec": {**POD, "restartPolicy": "Never"}}}}
    kube.make(
        "cronjobs/shop/report", spec={"schedule": "* * * * *", "successfulJobsHistoryLimit": 1, "jobTemplate": job}
    )
    kube.await_renewals(3)
    since, finished = lab.client().revision(), set()
    kube.make("nodes/worker")
    kube.make("persistentvolumeclaims/shop/data", spec=CLAIM)
    kube.add_volumes(1)
    kube.patch("deployments/shop/web", spec={"template": with_image("web", "wrong")["template"]})

    def has_run_three_jobs():
        beat = {"type": "Ready", "status": "True", "lastHeartbeatTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        kube.patch("nodes/worker", status={"conditions": [beat]})
        for name in kube.all("pods").keys() - finished:
            if name.startswith("report"):
                kube.patch(f"pods/shop/{name}", status={"phase": "Succeeded"})
                finished.add(name)
        return len(finished) >= 3

    wait_until(has_run_three_jobs, "three jobs", 600, 2)
    for words in ((), ("--namespace", "shop")):
        history = document(tool, "history", "--since", str(since), *words)
        assert [(each["name"], each["parts"]) for each in history["changes"]] == [("deployments/shop/web", ["spec"])]
        assert history["deletions"] == []
    [change] = history["changes"]
    screen = tool.run("history", "--since", change["approximate_time"]).out
    assert "deploy/shop/web: spec" in screen and "wrong" not in screen

    typed(tool, lab, f"fleetrecover undelete --object deploy/shop/web --replace --at {change['revision']}")
    assert kube.get("deployments/shop/web")["spec"]["template"]["spec"]["containers"][0]["image"] == "right"
