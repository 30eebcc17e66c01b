"""Detection of the supervisors that start etcd: systemd units, cron, Compose and orchestrators."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.cluster.supervisors import find_supervised_instances, first_supervisor_of, units_running_etcd_directly
from fleetrecover.diagnosis.advice import format_ssh_line, runtime_down_advice
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.rules.supervisors import stop_supervisor_finding, supervisor_findings
from fleetrecover.facts import ROLE_LABEL, Problem, Supervisor, SupervisorKind
from fleetrecover.model import Result
from fleetrecover.runtime import find_commands_for_container, find_container_managers, reenable_cron_lines_command
from fleetrecover.shell.supervisors import MARK, find_supervisors
from tests.fakes.surveys import container, node, status, survey

UNIT = """units
Id=etcd.service
LoadState=loaded
ActiveState=active
UnitFileState=enabled
Restart=always
ExecStartPre={ path=/usr/bin/docker ; argv[]=/usr/bin/docker rm -f etcd1 ; ignore_errors=yes ; start_time=[n/a] ; pid=0 }
ExecStart={ path=/usr/local/bin/etcd ; argv[]=/usr/local/bin/etcd ; ignore_errors=no ; start_time=[n/a] ; pid=0 }

Id=gone.service
LoadState=not-found
ExecStart={ path=/usr/bin/docker ; argv[]=/usr/bin/docker start etcd1 ; ignore_errors=no }
script /usr/local/bin/etcd /usr/bin/docker run --restart=on-failure:5 --name=etcd2 quay.io/coreos/etcd "$@"
cron /etc/cron.d/etcd @reboot root /usr/bin/docker start etcd3
"""


def answered(text: str) -> tuple[Supervisor, ...]:
    probe = find_supervisors()
    return probe.parse(Result(probe.command, 0, text.encode(), b""))


def test_units_scripts_and_cron_are_read() -> None:
    unit, cron = answered(UNIT)
    assert (unit.kind, unit.name, unit.active, unit.enabled, unit.restarts) == (
        SupervisorKind.UNIT,
        "etcd.service",
        True,
        True,
        True,
    )
    assert "docker rm -f etcd1" in unit.commands
    assert "--name=etcd2" in unit.commands
    assert (cron.kind, cron.name) == (SupervisorKind.CRON, "/etc/cron.d/etcd")
    assert answered("runs k3s") == (Supervisor(SupervisorKind.ENGINE, "k3s", "", active=True),)


def test_a_compose_unit_is_read_with_its_working_directory() -> None:
    head = "Id={}.service\nLoadState=loaded\n"
    text = "\n".join(
        [
            "units",
            head.format("a") + "WorkingDirectory=/srv/a\nExecStart=docker start etcd\n",
            head.format("b") + "WorkingDirectory=!/srv/b\nExecStartPre=docker pull etcd\nExecStart=docker compose up\n",
            head.format("c") + "ExecStart=docker compose up\nUnitFileState=generated\nSourcePath=/etc/c\n",
            head.format("d") + "ExecStart=docker start etcd\nUnitFileState=generated\n",
        ]
    )
    found = answered(text)
    assert [each.commands.splitlines() for each in found] == [
        ["docker start etcd"],
        ["docker pull etcd", "docker compose up", "WorkingDirectory=/srv/b"],
        ["docker compose up"],
        ["docker start etcd"],
    ]
    assert [each.lasting for each in found] == [True, True, True, False]


@pytest.mark.parametrize(
    ("name", "code"), [("etcd1", "unit"), ("etcd2", "unit"), ("etcd3", "cron"), ("etcd", None), ("etcd22", None)]
)
def test_a_container_is_matched_to_the_unit_or_cron_job_that_names_it(name: str, code: str | None) -> None:
    where = node(1, containers=(container(name=name),), starters=answered(UNIT))
    manager = first_supervisor_of(where, where.containers[0])
    assert (manager.code if manager else None) == code


@pytest.mark.parametrize(
    ("line", "project"),
    [
        ("@reboot root /usr/bin/docker start etcd1", None),
        ("*/5 * * * * root for n in etcd1; do docker start $n; done", None),
        ("@reboot root docker start $NAME # etcd's", None),
        ("@reboot root cd /srv/etcd && docker compose up -d", "etcd"),
        ("@reboot root cd '/srv/etcd' && /usr/local/bin/docker-compose up -d", "etcd"),
    ],
)
def test_the_advice_comments_out_only_the_cron_line_that_starts_etcd(
    line: str, project: str | None, tmp_path: Path
) -> None:
    file = tmp_path / "it's etcd"
    file.write_text(f"MAILTO=root\n{line}\n@daily root du /\n")
    starter = Supervisor(SupervisorKind.CRON, str(file), line)
    compose = {"com.docker.compose.project": project, "com.docker.compose.project.working_dir": "/srv/etcd"}
    labels = {key: value for key, value in compose.items() if project and value}
    made = replace(container(name="etcd1"), labels=labels)
    manager = next(find_container_managers(made, [starter]))
    before = file.read_text()
    found = stop_supervisor_finding(survey(node(1)), node(1), made, manager)
    told = found.advice.split("`")[1]
    back = format_ssh_line(survey(node(1)).fleet, node(1).host, reenable_cron_lines_command(str(file)))
    for command, after in ((told, before.replace(line, MARK + line)), (back, before)):
        # what it does there, told by an `ssh` and a `sudo` that do it here
        here = f'ssh() {{ shift; sh -c "sudo() {{ \\"\\$@\\"; }}; $*"; }}; {command}'
        subprocess.run(here, shell=True, check=True)
        assert file.read_text() == after


def test_a_disabled_cron_line_is_reported_only_once_the_member_is_healthy() -> None:
    [off] = answered("off /etc/cron.d/etcd @reboot root docker start etcd\n")
    assert (off.kind, off.enabled) == (SupervisorKind.CRON, False)
    serving = node(1, containers=(container(),), starters=(off,), status=status(1, healthy=True, leader=1))
    [found] = supervisor_findings(survey(serving))
    give = "sed -i 's/^#fleetrecover://' /etc/cron.d/etcd"
    assert found.advice == f'`ssh {serving.host.address} "{give}"` enables it again'
    assert supervisor_findings(survey(replace(serving, status=None))) == []
    on = replace(serving, starters=(replace(off, enabled=True),))
    assert "switched-off" not in {each.code for each in supervisor_findings(survey(on))}


@pytest.mark.parametrize(
    ("line", "handles"),
    [
        ("/usr/bin/docker run --name=etcd1 quay.io/coreos/etcd", True),
        ("/usr/bin/docker run --name etcd1 quay.io/coreos/etcd", True),
        ("/usr/bin/docker run --name other -v /etcd1:/data etcd1", False),
        ('/usr/bin/docker run --name=etcd2 quay.io/coreos/etcd "$@"', False),
        ("/usr/bin/docker run --name=${NAME} quay.io/coreos/etcd", True),
        ("/usr/bin/docker run --name $NAME $OPTIONS quay.io/coreos/etcd", True),
        ("/usr/bin/docker run --name=${NAME} redis", False),
        ("/usr/bin/docker start -a $ETCD_CONTAINER # etcd", True),
        ("/usr/bin/docker rm -f ${CONTAINER}", False),
        ("/usr/bin/docker exec etcd1 etcdctl snapshot save", False),
        ("/usr/bin/dockerd run etcd1", False),
    ],
)
def test_a_command_manages_a_container_only_if_it_may_start_or_remove_it(line: str, handles: bool) -> None:
    """A name in a variable counts if the line mentions etcd, because holding one unit too many is harmless."""
    unit = Supervisor(SupervisorKind.UNIT, "x.service", line, active=True)
    assert bool(find_commands_for_container(unit, "etcd1")) is handles
    assert not find_commands_for_container(replace(unit, active=False, enabled=False), "etcd1")
    assert (
        bool(find_commands_for_container(replace(unit, active=False, enabled=False, held_by="r1"), "etcd1")) is handles
    )


def test_a_fenced_container_is_still_managed_by_its_unit() -> None:
    where = node(1, containers=(container(name="etcd1.fleetrecover-r1"),), starters=answered(UNIT))
    assert find_supervised_instances(where)


@pytest.mark.parametrize("change", [{"active": False, "enabled": False}])
def test_an_inactive_and_disabled_unit_is_not_a_supervisor(change: dict[str, bool]) -> None:
    [unit, _] = answered(UNIT)
    for active, enabled in ((True, False), (False, True), (False, False)):
        where = node(
            1, containers=(container(name="etcd1"),), starters=(replace(unit, active=active, enabled=enabled),)
        )
        assert bool(find_supervised_instances(where)) is (active or enabled)


def test_a_unit_that_runs_etcd_counts_if_it_is_active_or_enabled() -> None:
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/local/bin/etcd --name=n1")
    for active, enabled in ((True, False), (False, True), (False, False)):
        where = node(1, starters=(replace(unit, active=active, enabled=enabled),))
        assert bool(list(units_running_etcd_directly(where))) is (active or enabled)


LABELS = {
    "kubelet": {"io.kubernetes.pod.name": "etcd-n1", "io.kubernetes.container.name": "etcd"},
    "swarm": {"com.docker.swarm.task.id": "x"},
    "scheduler": {"com.hashicorp.nomad.alloc_id": "x"},
    "unit": {"PODMAN_SYSTEMD_UNIT": "etcd.service"},
}


@pytest.mark.parametrize("code", LABELS)
def test_a_supervisor_is_recognised_by_the_containers_labels(code: str) -> None:
    where = node(1, containers=(container(labels=LABELS[code]),))
    [finding] = supervisor_findings(survey(where))
    assert finding.code == f"managed-by-{code}"
    assert finding.severity is Severity.ERROR
    assert finding.advice
    assert [manager.code for _, manager in find_supervised_instances(where)] == [code]
    [well] = supervisor_findings(survey(replace(where, status=status(1, healthy=True))))
    assert (well.severity, well.advice) == (Severity.INFO, f"before any recovery of this node: {finding.advice}")


def test_a_compose_label_is_only_a_note() -> None:
    where = node(1, containers=(container(labels={"com.docker.compose.project": "demo"}),))
    [finding] = supervisor_findings(survey(where))
    assert finding.severity is Severity.INFO
    assert find_supervised_instances(where) == ()


def test_a_plain_container_and_a_runs_container_have_no_supervisor() -> None:
    ours = container(id="q", labels={ROLE_LABEL: "quarantine", **LABELS["kubelet"]})
    assert supervisor_findings(survey(node(1, containers=(container(), ours)))) == []
    assert find_supervised_instances(node(1, containers=(container(), ours))) == ()


def test_a_native_etcd_unit_is_an_error_if_active_and_a_warning_if_only_enabled() -> None:
    text = (
        "units\nId=etcd.service\nLoadState=loaded\nActiveState=%s\nUnitFileState=%s\n"
        "ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd ; x }\n"
    )
    for active, enabled, severity in (("active", "enabled", Severity.ERROR), ("inactive", "enabled", Severity.WARNING)):
        where = node(1, containers=(container(),), starters=answered(text % (active, enabled)))
        [finding] = supervisor_findings(survey(where))
        assert (finding.code, finding.severity) == ("etcd-unit", severity)
    assert (
        supervisor_findings(
            survey(node(1, containers=(container(),), starters=answered(text % ("inactive", "disabled"))))
        )
        == []
    )
    for active, found in (("active", ["etcd-unit"]), ("inactive", ["etcd-unit"])):
        alone = survey(node(1, containers=(), starters=answered(text % (active, "enabled"))))
        assert [each.code for each in supervisor_findings(alone)] == found


def test_without_docker_a_unit_that_runs_etcd_leads_to_advice_to_set_the_runtime() -> None:
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/bin/etcd", active=True)
    mute = Problem("cli", "docker: not found")
    where = replace(node(1, containers=(), starters=(unit,)), cli_version=None, cli_problem=mute)
    assert 'runtime = "systemd", unit = "etcd.service"' in runtime_down_advice(survey(where), where)
    said = replace(where, host=replace(where.host, runtime="systemd", unit="etcd.service"))
    assert "runs etcd as the unit" not in runtime_down_advice(survey(said), said)
    assert "set `cli`" in runtime_down_advice(survey(where), replace(where, starters=()))


COMPOSED = {
    "com.docker.compose.project": "kv",
    "com.docker.compose.project.working_dir": "/srv/kv",
    "com.docker.compose.project.config_files": "/srv/kv/docker-compose.yml",
}


@pytest.mark.parametrize(
    ("line", "manages"),
    [
        ("/usr/bin/docker compose up\nWorkingDirectory=/srv/kv", True),
        ("/usr/bin/docker compose up -d\nWorkingDirectory=/srv/other", False),
        ("/usr/local/bin/docker-compose -f /srv/kv/docker-compose.yml up", True),
        ("/usr/bin/docker compose -p kv up -d", True),
        ("/usr/bin/docker compose --project-directory=/srv/kv/ up -d", True),
        ("/bin/sh -c 'cd /srv/kv && docker-compose up -d'", True),
        ("/bin/sh -c 'cd /srv/web && docker-compose up -d'", False),
        ("/usr/bin/podman-compose up -d # etcd", True),
        ("/usr/bin/docker compose up -d", False),
        ("/usr/bin/docker compose -p kv logs -f", False),
    ],
)
def test_a_compose_unit_manages_only_the_containers_of_its_project(line: str, manages: bool) -> None:
    unit = Supervisor(
        SupervisorKind.UNIT, "x.service", line, active=True, enabled=True, service="oneshot", settings=True
    )
    where = node(1, containers=(replace(container(name="kv-etcd-1"), labels=COMPOSED),), starters=(unit,))
    assert bool(find_supervised_instances(where)) is manages
    assert not find_supervised_instances(replace(where, starters=(replace(unit, active=False, enabled=False),)))
    if manages:
        [told] = [each for each in supervisor_findings(survey(where)) if each.code == "managed-by-unit"]
        assert told.severity is Severity.ERROR
        assert "x.service" in told.message
        assert "systemctl disable --now x.service" in (told.advice or "")


def test_the_working_directory_of_a_compose_unit_is_read_without_its_prefix() -> None:
    said = (
        "units\nId=kv.service\nLoadState=loaded\nActiveState=active\nUnitFileState=enabled\nWorkingDirectory=!/srv/kv\n"
        "ExecStart={ path=/usr/bin/docker ; argv[]=/usr/bin/docker compose up ; ignore_errors=no }\n"
    )
    assert answered(said)[0].commands.splitlines()[-1] == "WorkingDirectory=/srv/kv"


PROGRAM = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/bin/etcd", active=True)


@pytest.mark.parametrize(
    ("active", "beside", "said", "severity"),
    [
        (True, True, "is running and starts a second etcd besides the container's", Severity.ERROR),
        (False, False, "is enabled at boot and starts etcd without a container", Severity.WARNING),
    ],
)
def test_the_finding_says_when_a_unit_starts_etcd_and_whether_a_container_exists(
    active: bool, beside: bool, said: str, severity: Severity
) -> None:
    where = node(1, containers=(container(),) if beside else (), starters=(replace(PROGRAM, active=active),))
    [found] = supervisor_findings(survey(where))
    assert (found.message, found.severity) == (f"etcd1: the unit etcd.service {said}", severity)


def test_under_systemd_the_finding_says_that_the_inventory_names_another_unit() -> None:
    where = node(1, containers=(), starters=(PROGRAM,))
    where = replace(where, host=replace(where.host, runtime="systemd", unit="etcd2"))
    [found] = supervisor_findings(survey(where))
    assert (
        found.message == "etcd1: the unit etcd.service is running and starts an etcd that the inventory does not name"
    )


def test_neither_the_nodes_own_service_nor_cron_is_a_unit_to_disable() -> None:
    assert not list(
        units_running_etcd_directly(node(1, containers=(container(id="etcd.service"),), starters=(PROGRAM,)))
    )
    assert not list(units_running_etcd_directly(node(1, starters=(replace(PROGRAM, kind=SupervisorKind.CRON),))))


@pytest.mark.parametrize(("network", "codes"), [("host", ["managed-by-unit"]), ("none", [])])
def test_the_supervisor_of_a_container_without_a_network_is_not_reported(network: str, codes: list[str]) -> None:
    where = node(1, containers=(container(name="etcd1", network=network),), starters=answered(UNIT))
    assert [found.code for found in supervisor_findings(survey(where))] == codes


def test_a_disabled_unit_is_not_reported_as_a_disabled_cron_line() -> None:
    where = node(1, status=status(1, healthy=True), starters=(replace(PROGRAM, active=False, enabled=False),))
    assert supervisor_findings(survey(where)) == []


@pytest.mark.parametrize(("ran", "runs", "start"), [(True, False, True), (True, True, False), (False, False, False)])
def test_the_advice_starts_a_held_unit_only_if_the_run_stopped_it(ran: bool, runs: bool, start: bool) -> None:
    where = node(1, starters=(replace(PROGRAM, held_by="r1", was_active=ran, active=runs),))
    [found] = [each for each in supervisor_findings(survey(where)) if each.code == "unit-held"]
    assert ("systemctl start etcd.service" in found.advice) is start
