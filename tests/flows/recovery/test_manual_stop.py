"""An etcd that the operator stopped with the suggested command is still known, and starts again later."""

import re
import subprocess
from dataclasses import replace
from pathlib import Path

from fleetrecover.diagnosis.advice import format_stop_etcd_line
from tests.fakes.restore import broken
from tests.worlds.builders import (
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
)


def test_members_stopped_as_advised_and_recovered_start_after_a_reboot() -> None:
    """If their restart policy is still disabled, `verify` must fail."""
    made = serving(3)
    line = format_stop_etcd_line(made.survey(), made.survey().nodes[0])
    for host in made.hosts:
        for container in host.containers:
            if "--restart=no" in line:
                host.change(container.id, restart_policy="no")
            made.stop(host, container.id)
    made.settle()
    assert say(made, "recover").code == 0
    looked = say(made, "verify")
    for trouble in ("off", ""):
        for host in made.hosts:
            made.power(host, trouble)
    assert made.leader() is not None or looked.code != 0, f"verify {looked.code}, and nothing starts after a reboot"


def test_a_static_pod_stopped_as_advised_keeps_its_manifest_where_the_survey_looks(tmp_path: Path) -> None:
    seen = broken(1, 0, 0, 0).survey()
    seen = replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime="static-pod")))
    found = re.fullmatch(r'ssh \S+ "(.*)"', format_stop_etcd_line(seen, seen.nodes[0]))
    assert found is not None
    manifests = tmp_path / "manifests"
    (tmp_path / "root").mkdir()
    manifests.mkdir()
    (manifests / "etcd.yaml").write_text("kind: Pod")
    typed = found[1].replace("/etc/kubernetes/manifests", str(manifests)).replace("/root/", f"{tmp_path}/root/")
    done = subprocess.run(["sh", "-c", typed], capture_output=True, text=True, check=False)
    assert not (manifests / "etcd.yaml").exists()
    looked_at = (tmp_path / "manifests.fleetrecover" / "etcd.yaml").exists()
    assert done.returncode == 0 and looked_at, f"{found[1]}: {done.stderr.strip()}"
