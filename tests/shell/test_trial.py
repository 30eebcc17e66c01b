"""The cleanup of trials removes only containers that run on a copy beside this cluster's data."""

import subprocess

from fleetrecover.shell.trial import remove_trials

DOCKER = """#!/bin/sh
case $1 in
ps) echo own other ;;
inspect) echo " /etc/ssl {root}/$4.fleetrecover/trial-1/partial" ;;
rm) echo "$3" >>{root}/removed ;;
esac
"""


def test_another_clusters_trial_is_not_removed(tmp_path):
    docker = tmp_path / "docker"
    docker.write_text(DOCKER.format(root=tmp_path))
    docker.chmod(0o755)
    subprocess.run(["sh", "-c", remove_trials(str(docker), f"{tmp_path}/own.fleetrecover").command.script], check=True)
    assert (tmp_path / "removed").read_text() == "own\n"
