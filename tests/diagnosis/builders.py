"""Nodes and surveys for the tests of the diagnosis."""

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import Container, Hashes, NodeFacts, Problem, Supervisor, SupervisorKind, Survey
from fleetrecover.lab import layout, rke
from fleetrecover.runtime.container_facts import parse_container_facts
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import finish
from tests.fakes.surveys import container, database, members, node, status

DOWN = (container("exited"),)


def assert_blocked(found: Diagnosis, code: str) -> None:
    """Assert that the diagnosis is blocked by a finding with this code."""
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED), found.why
    assert found.cause is not None
    assert found.cause.code == code
    assert found.cause in found.findings
    assert found.why == found.cause.message


def unreachable_node(number: int) -> NodeFacts:
    """A host that does not answer at all."""
    return node(
        number, None, reachable=False, cli_version=None, containers=(), problem=Problem("unreachable", "no route to it")
    )


def rebootstrapped_member(
    number: int, *, commit: int = 9, revision: int = 1, term: int = 2, salt: int = 7
) -> NodeFacts:
    """Return a healthy member of a new cluster that etcd2 and etcd3 bootstrapped under the original ids."""
    said = replace(status(number, healthy=True, leader=2, commit=commit, term=term), revision=revision)
    return node(
        number,
        log(number, [(1, 3), (term, commit - 3)], salt=salt, writes=max(0, revision - 1)),
        status=said,
        members=members(1, 2, 3),
        db=database(revision),
        made=1767355200.0,
    )


EQUAL_HASHES = Hashes(30, {"n1": (7, 0), "n2": (7, 0), "n3": (7, 0)})


def healthy_survey() -> Survey:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions(keep_revision=True))
    return fleet.survey()


def with_node_facts(seen: Survey, name: str, **more: object) -> Survey:
    nodes = tuple(replace(n, **more) if n.name == name else n for n in seen.nodes)  # type: ignore[arg-type]
    return replace(seen, nodes=nodes)


def with_container(seen: Survey, name: str, **more: object) -> Survey:
    """Return the survey with these fields of the node's container replaced."""
    [own] = seen.node(name).containers
    return with_node_facts(seen, name, containers=(replace(own, **more),))  # type: ignore[arg-type]


CRON_SUPERVISOR = Supervisor(SupervisorKind.CRON, "/etc/cron.d/etcd", "@reboot root docker start etcd")


HOST_DATA_DIR, CONTAINER_DATA_DIR = "/var/lib/etcd", "/var/lib/rancher/etcd"


def container_with_flags(version: str, *words: str, environment: tuple[str, ...] = ()) -> Container:
    """Return a stopped container like the lab's, with extra flags in its command."""
    spec = layout.build_host_specs("10.77.1.0/24", 1)
    flags = [*rke.build_rke_etcd_flags(spec[0], spec, "3.5.16"), *words]
    doc = {
        "Id": "a" * 64,
        "Name": "/etcd",
        "Image": "sha256:1",
        "Path": "/usr/local/bin/etcd",
        "Args": flags,
        "State": {"Status": "exited"},
        "Config": {
            "Image": f"etcd:v{version}",
            "Cmd": ["/usr/local/bin/etcd", *flags],
            "Env": [f"PATH={'/bin'}", *environment],
        },
        "HostConfig": {
            "NetworkMode": "host",
            "RestartPolicy": {"Name": "always"},
            "Binds": [f"{HOST_DATA_DIR}:{CONTAINER_DATA_DIR}"],
        },
        "Mounts": [{"Type": "bind", "Source": HOST_DATA_DIR, "Destination": CONTAINER_DATA_DIR, "RW": True}],
    }
    return parse_container_facts(doc, None)
