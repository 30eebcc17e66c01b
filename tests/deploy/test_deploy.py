"""What lies in deploy/: the role runs for real over local bastions, the job files are read by their own schemas."""

import importlib.util
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from fleetrecover.cli import root
from fleetrecover.report.metrics import Metrics

ROOT = Path(__file__).parents[2]
DEPLOY = ROOT / "deploy"
needs_ansible = pytest.mark.skipif(importlib.util.find_spec("ansible") is None, reason="ansible-core is not installed")


def estate(folder: Path, *clusters: str) -> Path:
    """Inventories whose one host refuses every connection; the last one is wrong."""
    folder.mkdir()
    for name in clusters:
        host = '[[hosts]]\nname = "etcd1"\naddress = "127.0.0.1"\nport = 1\n'
        (folder / f"{name}.toml").write_text(f'cluster = "{name}"\n{host}')
    (folder / "wrong.toml").write_text("cluster = 3\n")
    return folder


@pytest.mark.slow
@needs_ansible
def test_the_role_gathers_one_table_of_all_zones(tmp_path: Path) -> None:
    north, south = estate(tmp_path / "north", "alpha", "beta"), estate(tmp_path / "south", "gamma")
    table, metrics = tmp_path / "estate.txt", tmp_path / "north.prom"
    hosts = tmp_path / "bastions.ini"
    local = f"ansible_connection=local ansible_python_interpreter={sys.executable}"
    hosts.write_text(
        f"[bastions]\nnorth {local} fleetrecover_estate={north} fleetrecover_metrics={metrics}\n"
        f"south {local} fleetrecover_estate={south}\n"
        f"west ansible_host=127.0.0.1 ansible_port=1 ansible_ssh_common_args='-F /dev/null'\n"
    )
    given = f"{{fleetrecover_command: [{sys.executable}, -m, fleetrecover], fleetrecover_table: {table}}}"
    words = ["-i", str(hosts), "-e", given, str(DEPLOY / "ansible" / "check.yml")]
    environment = os.environ | {
        "PYTHONPATH": str(ROOT),
        "HOME": str(tmp_path),
        "LC_ALL": "C.UTF-8",
        "ANSIBLE_NOCOLOR": "1",
    }
    run = [sys.executable, "-m", "ansible", "playbook"]
    done = subprocess.run([*run, *words], capture_output=True, text=True, env=environment, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    rows = [re.split(r" {1,}", line)[:4] for line in table.read_text().splitlines()]
    assert rows[0][:4] == ["bastion", "cluster", "verdict", "exit"]
    assert [row[:2] for row in rows[1:-1]] == [
        ["north", "alpha"],
        ["north", "beta"],
        ["north", "wrong"],
        ["south", "gamma"],
        ["south", "wrong"],
        ["west", "-"],
    ]
    assert rows[1][2:4] == ["undetermined", "12"]
    assert table.read_text().splitlines()[-1] == "6 rows, 6 of them not well"
    assert 'cluster="alpha"' in metrics.read_text()
    failing = [*run, "-e", "fleetrecover_fail=true", *words]
    assert subprocess.run(failing, capture_output=True, env=environment, check=False).returncode == 2


def called(words: list[str]) -> None:
    """Read a command line with the program's own parser; see tests/golden/test_hints.py."""
    from tests.golden.builders import parsed

    parsed([word for word in root.hoist_global_options(words) if word != "--json"])


@pytest.mark.long
def test_the_cronjob_is_a_valid_kubernetes_manifest() -> None:
    checker = pytest.importorskip("kubernetes_validate", reason="kubernetes-validate is not installed")
    job = yaml.safe_load((DEPLOY / "kubernetes-cronjob.yaml").read_text())
    checker.validate(job, "1.30", strict=True)
    pod = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    [container] = pod["containers"]
    called(container["args"][1:])
    assert {mount["name"] for mount in container["volumeMounts"]} == {volume["name"] for volume in pod["volumes"]}


@pytest.mark.slow
def test_the_nomad_job_is_valid_hcl_and_calls_existing_commands() -> None:
    hcl = pytest.importorskip("hcl2", reason="python-hcl2 is not installed")
    text = (DEPLOY / "fleetrecover.nomad.hcl").read_text()
    assert hcl.loads(text)["job"]
    called(re.findall(r'"([^"]*)"', text.partition("args = [")[2].partition("]")[0]))


def test_a_documented_alert_watches_for_the_absence_of_a_sample_that_every_check_writes() -> None:
    [selector] = re.findall(r"(?m)^absent\((fleetrecover_\S*)\) ", (ROOT / "docs/check.md").read_text())
    metrics = Metrics()
    metrics.add_failure("prod", 3)
    assert f"\n{selector} 0\n" in metrics.render()
