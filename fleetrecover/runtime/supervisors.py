"""Detect what would restart or recreate a stopped etcd, from container labels and from the host's units and cron jobs.

This is checked on every host, whatever runtime the inventory names. To support another container runtime, add its name
to `_ENGINE`; for another orchestrator, add its labels to `_LABELLED`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from itertools import pairwise

from fleetrecover.facts import Container, Supervisor, SupervisorKind
from fleetrecover.language import _
from fleetrecover.runtime import manual

MANAGERS = ("kubelet", "swarm", "scheduler", "unit", "cron", "compose")
"""All values of `Manager.code`."""


@dataclass(frozen=True)
class Manager:
    """Something that would start a container. `code` is its kind, and `name` its own name for the container.

    `harmless`: it acts only when a person asks. `starter`: the systemd unit, if it is one that can be blocked.
    `command`: the command on that host that carries out `advice`.
    """

    code: str
    name: str
    what: str
    advice: str
    harmless: bool = False
    starter: Supervisor | None = None
    command: str = ""


def _detect_kubelet(labels: Mapping[str, str]) -> Manager | None:
    pod = labels.get("io.kubernetes.pod.name") or labels.get("io.kubernetes.container.name")
    if pod is None:
        return None
    return Manager(
        "kubelet",
        pod,
        _("is part of the pod {pod}: the kubelet restarts it", pod=pod),
        _('set runtime = "static-pod" under [etcd] in hosts.toml'),
    )


def _detect_swarm(labels: Mapping[str, str]) -> Manager | None:
    service = labels.get("com.docker.swarm.service.name")
    if service is None and "com.docker.swarm.task.id" not in labels:
        return None
    name = service or labels["com.docker.swarm.task.id"]
    return Manager(
        "swarm",
        name,
        _("is a task of the swarm service {name}: swarm replaces it when it stops", name=name),
        _("scale the service {name} to 0, and run etcd as plain containers during the recovery", name=name),
    )


def _detect_other_orchestrator(labels: Mapping[str, str]) -> Manager | None:
    for label, what in (
        ("com.hashicorp.nomad.alloc_id", "Nomad"),
        ("com.amazonaws.ecs.task-arn", _("the ECS agent")),
        ("io.balena.service-name", _("balena's supervisor")),
        ("io.rancher.container.name", "Rancher 1.x"),
    ):
        if label in labels:
            return Manager(
                "scheduler",
                labels[label],
                _("is managed by {supervisor}, which restarts it", supervisor=what),
                _("stop it in {supervisor} first", supervisor=what),
            )
    return None


def _detect_podman_unit(labels: Mapping[str, str]) -> Manager | None:
    unit = labels.get("PODMAN_SYSTEMD_UNIT")
    if unit is None:
        return None
    return Manager(
        "unit", unit, _("belongs to the unit {unit}, which creates and removes it", unit=unit), _quadlet_advice(unit)
    )


def _detect_compose_project(labels: Mapping[str, str]) -> Manager | None:
    project = labels.get("com.docker.compose.project")
    if project is None:
        return None
    return Manager(
        "compose",
        project,
        _("was created by docker compose (project {project}), which only changes it on request", project=project),
        _("do not run `docker compose up` there until the cluster is healthy"),
        harmless=True,
    )


def _quadlet_advice(unit: str) -> str:
    return _(
        "stopping {name} removes the container, so save its command first (run-config prints it). Then stop the unit, "
        "move its .container file away and reload systemd. Recreate the container by hand on the same data, without "
        "--rm, and recover as usual",
        name=unit,
    )


BACK = _("once the cluster is healthy, re-enable the unit by running the same command with `enable`")


_LABELLED = (_detect_kubelet, _detect_swarm, _detect_other_orchestrator, _detect_podman_unit)


def find_container_managers(instance: Container, starters: Iterable[Supervisor]) -> Iterator[Manager]:
    """Yield what would start the container, including the host's `starters`. The restart policy does not count."""
    found = [_manager_from_supervisor(starter, instance) for starter in starters]
    units = {each.name for each in found if each is not None and each.starter is not None}
    # A quadlet's label adds nothing if systemd has already reported its unit.
    labels = [each for ask in _LABELLED if (each := ask(instance.labels)) is not None and each.name not in units]
    yield from (each for each in (*labels, *found, _detect_compose_project(instance.labels)) if each is not None)


def runs_etcd_without_container(starter: Supervisor) -> bool:
    """Return whether the supervisor runs etcd directly on the host, without a container."""
    firsts = [line.split()[0] for line in starter.commands.splitlines() if line.strip()]
    own = any(word.lstrip("-@:+!").rpartition("/")[2] == "etcd" for word in firsts)
    return own and not _ENGINE.search(starter.commands)


def find_commands_for_container(starter: Supervisor, name: str) -> list[str]:
    """Return the commands of an active, enabled or blocked supervisor that start, create, stop or remove that container."""
    if not (starter.active or starter.enabled or starter.held_by):
        return []
    return [line for line in starter.commands.splitlines() if _acts_on_container(line, name)]


def recreates_container(starter: Supervisor, name: str) -> bool:
    """Return whether the supervisor recreates the container on start, so that an existing one conflicts or is removed."""
    return any(re.search(r"\s(run|create|rm)\s", line) for line in find_commands_for_container(starter, name))


def _manager_from_supervisor(starter: Supervisor, container: Container) -> Manager | None:
    name = container.original_name
    lines = find_commands_for_container(starter, name)
    if not lines:
        return _detect_compose_supervisor(starter, container)
    if starter.kind is SupervisorKind.CRON:
        return Manager(
            "cron",
            starter.name,
            _("is started by {starter}: {lines}", starter=starter.name, lines=lines[0].strip()[:120]),
            OFF,
            command=_disable_cron_line_command(starter.name, lines[0], name),
        )
    return Manager(
        "unit",
        starter.name,
        _("is started by the unit {starter}", starter=starter.name),
        _("lets the container be recovered as usual; {afterwards}", afterwards=BACK),
        starter=starter,
        command=manual.disable_unit(starter.name),
    )


OFF = _("comments out that line; once the cluster is healthy, `{diagnose}` shows how to restore it")


def _disable_cron_line_command(file: str, line: str, word: str) -> str:
    """Return the command that comments out a cron line, matched by the container CLI and, if present, the word after it."""
    engine = next((name for name in ("docker", "podman", "nerdctl") if name in line), word)
    known = f"{engine}.*{word}" if re.search(f"{engine}.*{re.escape(word)}", line) else engine
    return manual.toggle_cron_lines(file, known)


def reenable_cron_lines_command(file: str) -> str:
    """Return the command that uncomments every line that `_disable_cron_line_command` disabled in the file."""
    return manual.toggle_cron_lines(file)


_COMPOSE = re.compile(
    r"(^|[\s/;&|('\"])(docker|podman)[\s-]compose\s(.*\s)?(up|start|restart|run|create|down|stop|rm)(\s|$|[;&|)'\"])"
)
_PROJECT = re.compile(
    r"\s(-f|--file|-p|--project-name|--project-directory)[\s=]|^WorkingDirectory=|(^|[\s;&|('\"])cd\s", re.M
)


def _detect_compose_supervisor(starter: Supervisor, container: Container) -> Manager | None:
    """Return the manager for a unit or cron line that runs Compose on this container's project.

    Such a unit is not blocked and stopped like others: Compose finds containers by label, so the unit's `down` would
    remove the container even after a rename.
    """
    project = container.labels.get("com.docker.compose.project")
    runs = [line for line in starter.commands.splitlines() if _COMPOSE.search(line)]
    if not project or not runs or not (starter.active or starter.enabled or starter.kind is SupervisorKind.CRON):
        return None
    places = [container.labels.get(f"com.docker.compose.project.{key}", "") for key in ("working_dir", "config_files")]
    named = {project, *(place for text in places for place in text.split(",") if place)}
    words = re.split(r"[\s;&|'\"()=]+", starter.commands)
    if not named & {word.rstrip("/") for word in words} and (
        _PROJECT.search(starter.commands) or "etcd" not in f"{starter.name} {starter.commands}"
    ):
        return None
    if starter.kind is SupervisorKind.CRON:
        what, advice, command = runs[0].strip()[:120], OFF, _disable_cron_line_command(starter.name, runs[0], "compose")
    else:
        command = manual.disable_unit(starter.name)
        what = _("runs docker compose on its project {project}", project=project)
        advice = _(
            "stops it. If that removes the container, the recovery creates another on the same data; {afterwards}",
            afterwards=BACK,
        )
    return Manager(
        "unit" if starter.kind is SupervisorKind.UNIT else "cron",
        starter.name,
        _("is started by {starter}: {lines}", starter=starter.name, lines=what),
        advice,
        command=command,
    )


_ENGINE = re.compile(r"(^|[\s/;&|(])(docker|podman|nerdctl)(\s|$)")
_VERB = re.compile(r"\s(run|start|restart|create|rm|stop)(\s|$)")


@lru_cache(1024)
def _acts_on_container(line: str, name: str) -> bool:
    """Return whether a container command acts on that name, or on a name in a variable in a line that mentions etcd."""
    if not _ENGINE.search(line) or not _VERB.search(line):
        return False
    words = re.split(r"[\s;&|'\"()]+", line)
    given = [word.partition("=")[2] for word in words if word.startswith("--name=")]
    given += [after for word, after in pairwise(words) if word == "--name"]
    named = given or words
    unknown = any("$" in word for word in named if word not in ("$@", "$*"))
    return name in named or (unknown and "etcd" in line)
