"""On a terminal, `plan` reads like the runbook. Its commands are those of the exact scripts."""

import re
from pathlib import Path

import pytest

import fleetrecover.lab
from fleetrecover.cli import root
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import Fence, StartOriginal
from tests.fakes.nodes import Unit
from tests.golden import fleets
from tests.golden.stage import Situation, say
from tests.planning.builders import plan_for_survey

OUTAGE = str(Path(fleetrecover.lab.__file__).with_name("outage.json"))
DEAD = ("--dead", "n2", "--dead", "n3")


def screen(survey, *words):
    return say(Situation(survey), words).text


def test_the_reset_of_three_hosts_has_the_runbooks_commands_in_80_lines():
    text = screen(fleets.lost().survey(), "plan", "--from", OUTAGE, "--method", "reset")
    assert len(text.splitlines()) <= 80
    assert max(map(len, text.splitlines())) <= 80
    in_order = [
        "etcd1, etcd2, etcd3: stop and fence etcd",
        "docker stop -t 2 etcd",
        "mv /var/lib/etcd/member $DIR/original/member",
        "with --force-new-cluster and without a network",
        "its revision is raised by",
        "mv $DIR/reset/member /var/lib/etcd/member",
        "docker start etcd",
        "etcdctl member add etcd-node2",
        "rancher/mirrored-coreos-etcd",
        "--initial-cluster-state=existing",
        "etcdctl member add etcd-node3",
    ]
    assert re.search(".*".join(map(re.escape, in_order)), text, re.DOTALL)
    assert "--initial-cluster-token" not in text


def test_redirected_output_has_the_exact_scripts(capsys):
    assert root.run_command_line(["plan", "--from", OUTAGE, "--method", "reset"]) == 0
    text = capsys.readouterr().out
    assert "sync -f" in text and "--initial-cluster-token" in text and "$DIR" not in text


@pytest.mark.parametrize("wal", [False, True])
def test_each_outlined_docker_and_mv_command_is_in_the_steps_script(wal):
    survey = fleets.lost(wal=wal).survey()
    compared = 0
    for step in plan_for_survey(survey, RecoverOptions(method="reset")).steps:
        explained = step.explain(runtime_of(survey.fleet, step.node))
        script = "\n".join(explained.commands)
        # The scripts address a container by its id.
        name = getattr(step, "container", "etcd")
        by_name = script.replace('"$its"', name)
        if isinstance(step, Fence | StartOriginal):
            by_name = by_name.replace(survey.node(step.node).containers[0].id, name)
        for command in explained.outline:
            if isinstance(command, str) and command.startswith(("docker ", "mv ")):
                assert command in script or command in by_name
                compared += 1
    assert compared > 15


@pytest.mark.parametrize(
    ("survey", "method"),
    [
        pytest.param(fleets.lost().survey(), "reseed", id="reseed"),
        pytest.param(fleets.with_services(fleets.lost().survey()), "reset", id="systemd"),
        pytest.param(fleets.with_pods(fleets.lost().survey()), "reset", id="static-pod"),
        pytest.param(fleets.with_units(fleets.lost(), Unit()).survey(), "reset", id="unit"),
        pytest.param(fleets.lost(wal=True).survey(), "reset", id="wal-dir"),
    ],
)
def test_no_runtime_shows_guards_or_flushes(survey, method):
    text = screen(survey, "plan", "--method", method)
    assert "$DIR/original/member" in text
    assert not re.search(r"\|\||sync -f|umask|\$\(|dd of=|mv \$DIR/\w+ \$DIR", text)


@pytest.mark.parametrize("options", [(), DEAD], ids=["undetermined", "declared-dead"])
def test_with_two_machines_off_the_verdict_counts_the_reachable_members(options):
    text = screen(fleets.lost(wiped=0, dead=2).survey(), "diagnose", *options)
    assert "(1 of 3 members is reachable, 2 are needed)" in text
    assert ("2 notes hidden" in text) is bool(options)


def test_dead_hosts_share_a_line_and_the_survivor_is_not_reseeded_from_itself():
    text = screen(fleets.lost(wiped=0, dead=2).survey(), "recover", *DEAD)
    assert re.findall("Left out: +(.*?):", text) == ["n2, n3"]
    assert "a one-member cluster" in " ".join(text.split())
