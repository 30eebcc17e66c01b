"""Which container is a node's etcd, what its name is, and when the choice is ambiguous."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.instances import (
    certificate_paths_on_host,
    container_with_proper_name,
    find_ambiguous_instances,
    own_container,
    own_instance_name,
)
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import (
    ROLE_LABEL,
    RUN_LABEL,
    Container,
    NodeFacts,
    Role,
    RunDir,
    RunManifest,
    mark_permanent_containers,
)
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey

RUN = "r20260101T000000Z-abcd"


def opened(**more: object) -> RunDir:
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", (), "")
    return replace(RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", manifest), **more)  # type: ignore[arg-type]


def called(name: str, number: int = 1) -> NodeFacts:
    """A node whose only container has that name, its etcd being called etcdN."""
    config = EtcdConfig.from_spec(parse_docker_run_argv(["docker", "run", "etcd", "etcd", f"--name=etcd{number}"]))
    return node(number, containers=(container(name=name, config=config),))


@pytest.mark.parametrize(
    "name", ["etcd1", "prod-etcd-1", "kolla_etcd", "demo_etcd_1", "systemd-etcd", "etcd-member", "etcd-server-old-dc"]
)
def test_a_nodes_only_container_keeps_its_custom_name(name: str) -> None:
    one = called(name)
    seen = survey(one)
    assert own_container(seen, one) is one.containers[0]
    assert own_instance_name(seen, one) == name
    assert container_with_proper_name(seen, one) is one.containers[0]


@pytest.mark.parametrize("name", ["etcd-old", "etcd_bak", "etcd.orig-2", "etcd-broken", "etcd-old-58"])
def test_a_container_renamed_by_hand_gets_the_inventorys_name_back(name: str) -> None:
    one = called(name)
    assert own_instance_name(survey(one), one) == "etcd"
    assert container_with_proper_name(survey(one), one) is None


def test_a_host_without_a_container_takes_the_name_from_hosts_with_the_same_runtime() -> None:
    bare, unit = node(2, containers=()), called("etcd-events", 3)
    unit = replace(unit, host=replace(unit.host, runtime="systemd"))
    assert own_instance_name(survey(called("blue"), bare, unit), bare) == "blue"


def test_a_hosts_container_setting_overrides_the_fleets() -> None:
    both = (container(name="etcd", id="a" * 64), container(name="blue", id="b" * 64))
    one = node(1, containers=both)
    assert own_instance_name(survey(one), one) == "etcd"
    said = replace(one, host=replace(one.host, container="blue"))
    assert own_container(survey(said), said) is both[1]
    assert own_instance_name(survey(said), said) == "blue"


@pytest.mark.parametrize("before", ["etcd1", "prod-etcd-1"])
def test_a_container_fenced_by_an_open_run_keeps_its_original_name(before: str) -> None:
    aside = container("exited", name=f"{before}.fleetrecover-{RUN}", restart_policy="no")
    one = node(1, containers=(aside,), run_dirs=(opened(names={aside.id: before}),))
    assert own_container(survey(one), one) is aside
    assert own_instance_name(survey(one), one) == before


def test_a_joining_container_under_the_original_name_is_not_the_nodes_own() -> None:
    aside = container("exited", name=f"etcd1.fleetrecover-{RUN}", restart_policy="no")
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    joiner = container(id="j" * 64, name="etcd1", labels=labels)
    run_dirs = (opened(names={aside.id: "etcd1"}),)
    one = node(1, containers=mark_permanent_containers((aside, joiner), run_dirs), run_dirs=run_dirs)
    assert own_container(survey(one), one) is one.containers[0]
    assert container_with_proper_name(survey(one), one) is one.containers[1]


@pytest.mark.parametrize("fenced", [False, True])
def test_the_running_container_is_the_nodes_own_before_and_after_the_fence(fenced: bool) -> None:
    """After the fence, only the run's record distinguishes it from a newer leftover container."""
    lives = container(id="a" * 64, name="etcd1", created="2025-01-01T00:00:00Z")
    idle = container("exited", id="b" * 64, name="etcd1-copy", restart_policy="no", created="2026-01-01T00:00:00Z")
    run_dirs: tuple[RunDir, ...] = ()
    if fenced:
        run_dirs = (
            opened(names={lives.id: "etcd1", idle.id: "etcd1-copy"}, policies={lives.id: "always", idle.id: "no"}),
        )
        lives = replace(lives, name=f"etcd1.fleetrecover-{RUN}", state="exited", restart_policy="no")
    one = node(1, containers=(idle, lives), run_dirs=run_dirs)
    assert own_container(survey(one), one) is lives
    assert own_instance_name(survey(one), one) == "etcd1"


def bare(number: int) -> NodeFacts:
    return node(number, containers=())


def test_a_node_without_a_container_follows_the_naming_of_the_others() -> None:
    alike = survey(called("prod-etcd", 1), called("prod-etcd", 2), bare(3))
    assert own_instance_name(alike, alike.node("etcd3")) == "prod-etcd"
    logs = log(1, [(2, 20)])
    each = survey(replace(called("etcd1", 1), log=logs), called("etcd2", 2), bare(3))
    assert own_instance_name(each, each.node("etcd3")) == "etcd3"
    unknown = survey(called("etcd1", 1), called("etcd2", 2), bare(3))
    assert own_instance_name(unknown, unknown.node("etcd3")) == "etcd", "no log tells what its member is called"
    mixed = survey(called("blue", 1), called("green", 2), bare(3))
    assert own_instance_name(mixed, mixed.node("etcd3")) == "etcd"
    said = replace(bare(3), host=replace(bare(3).host, container="red"))
    assert own_instance_name(survey(*alike.nodes[:2], said), said) == "red"
    assert own_instance_name(survey(bare(1)), bare(1)) == "etcd"


def two(first: str | None = "/a", second: str | None = "/b") -> tuple[Container, Container]:
    return (
        container("exited", id="a" * 64, name="blue", data_path=first),
        container("exited", id="b" * 64, name="green", data_path=second),
    )


def test_two_containers_with_separate_data_directories_block_the_recovery() -> None:
    one = node(1, log(1, [(2, 20)]), containers=two())
    assert {each.name for each in find_ambiguous_instances(survey(one).fleet, one)} == {"blue", "green"}
    judged = diagnose(survey(one), RecoverOptions())
    assert (judged.verdict, judged.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert judged.cause is not None
    assert judged.cause.code == "which-container"
    assert 'container = "NAME"' in judged.cause.advice
    assert find_ambiguous_instances(survey(one).fleet, node(1, containers=two("/a", "/a"))) == ()
    assert find_ambiguous_instances(survey(one).fleet, node(1, containers=two("/a", None))) != ()


def test_a_container_name_in_the_inventory_resolves_the_ambiguity() -> None:
    one = node(1, containers=two())
    said = replace(one, host=replace(one.host, container="green"))
    assert find_ambiguous_instances(survey(said).fleet, said) == ()
    assert own_instance_name(survey(said), said) == "green"
    assert find_ambiguous_instances(survey(one).fleet, node(1, containers=(container(), *two()))) == ()


def test_only_a_variant_of_the_inventorys_name_counts_as_renamed_by_hand() -> None:
    one = called("blue-old")
    assert own_instance_name(survey(one), one) == "blue-old"


def test_the_container_name_is_not_cached_for_a_node_that_changed() -> None:
    seen = survey(called("blue"))
    assert [own_instance_name(seen, each) for each in (seen.nodes[0], called("green"))] == ["blue", "green"]


@pytest.mark.parametrize(("role", "name"), [(Role.JOINING, "green"), (Role.MEMBER, "green"), (Role.ISOLATED, "blue")])
def test_a_host_keeps_the_container_name_under_which_a_run_added_it(role: Role, name: str) -> None:
    two = node(2, containers=(container(name="green", labels={RUN_LABEL: RUN, ROLE_LABEL: role.value}),))
    assert own_instance_name(survey(called("blue"), two), two) == name


@pytest.mark.parametrize(
    ("others", "name"), [({}, "etcd"), ({1: "etcd1", 3: "blue"}, "etcd"), ({1: "etcd1", 3: "etcd3"}, "etcd2")]
)
def test_a_container_is_named_after_its_member_only_if_all_others_are(others: dict[int, str], name: str) -> None:
    bare = node(2, log(2, [(2, 20)]), containers=())
    assert own_instance_name(survey(bare, *(called(each, number) for number, each in others.items())), bare) == name


def test_a_wal_without_the_members_name_is_skipped() -> None:
    found = log(1, [(2, 9)])
    nameless = replace(found, configuration_at_end=replace(found.configuration_at_end, members=()))
    bare = node(2, log(2, [(2, 20)]), containers=())
    assert own_instance_name(survey(replace(called("etcd1"), log=nameless), bare, called("etcd3", 3)), bare) == "etcd2"


def test_each_host_with_a_members_data_gets_that_members_container_name() -> None:
    both = [node(number, log(2, [(2, 20)]), containers=()) for number in (2, 4)]
    seen = survey(called("etcd1"), called("etcd3", 3), *both)
    assert [own_instance_name(seen, each) for each in both] == ["etcd2", "etcd2"]


def test_an_unset_tls_path_does_not_resolve_to_the_services_working_directory() -> None:
    seen = survey(node(1))
    service = container(spec=UnitSpec("etcd", ("/usr/bin/etcd",), directory="/srv"))
    found = certificate_paths_on_host(
        seen.fleet, replace(seen.nodes[0].host, runtime="systemd"), service, "c.pem", "/k.pem", ""
    )
    assert (found.cert, found.key, found.ca) == ("/srv/c.pem", "/k.pem", "")
