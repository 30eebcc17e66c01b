"""deploy/kubernetes-cronjob.yaml runs on an image that has Python and no `ssh`."""

import json
import shutil
import subprocess

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def test_check_reaches_every_host_from_a_workstation_without_ssh(fleet, tmp_path):
    _, tool = fleet(3)
    estate = tmp_path / "estate"
    estate.mkdir()
    shutil.copy(tool.inventory, estate)
    argv = tool.argv("--json", "check", "--all", str(estate))

    def check(**variables):
        done = subprocess.run(argv, env=tool.environment | variables, capture_output=True, text=True, check=False)
        [cluster] = json.loads(done.stdout)["clusters"]
        return done.returncode, cluster["verdict"]

    code, verdict = check(PATH=str(estate))
    assert verdict == "healthy"
    assert (code, verdict) == check()
