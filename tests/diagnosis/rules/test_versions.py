"""An etcd version that cannot start on the data is reported before anything is stopped."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.versions import flags_rejected_by_version, image_version, images_with_misleading_tags
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.rules.versions import blocking_version_findings, recheck_images_for_survivor
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import V2Left
from fleetrecover.facts import RESEED, LastWrite, Survey
from tests.diagnosis.builders import container_with_flags
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey


def of_version(version: str, **more: object) -> DbFacts:
    return replace(database(10, applied=20), cluster_version=version, **more)  # type: ignore[arg-type]


def lost(images: dict[int, str], db: DbFacts) -> Survey:
    """One log is left, all are down; containers by the host's number."""
    down = [container("exited", image=image) for image in images.values()]
    first, *rest = (node(n, containers=(each,)) for n, each in zip(images, down, strict=True))
    return survey(replace(first, log=log(1, [(2, 20)]), db=db), *rest)


def codes(found: Survey) -> set[str]:
    return {finding.code for finding in blocking_version_findings(found)}


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("rancher/mirrored-coreos-etcd:v3.6.14-rancher1", (3, 6)),
        ("quay.io:5000/coreos/etcd:v3.5.16", (3, 5)),
        ("etcd:3.10.1", (3, 10)),
        ("registry.k8s.io/etcd:3.6.4-0", (3, 6)),
        ("etcd:latest", ()),
        ("host:3.5/etcd", ()),
        ("sha256:35a3", ()),
    ],
)
def test_the_version_of_an_image_is_that_of_its_tag(image: str, version: tuple[int, ...]) -> None:
    assert image_version(container(image=image)) == version


@pytest.mark.parametrize(
    ("image", "data", "why"),
    [
        ("3.5.16", "3.5.0", ""),
        ("3.6.14", "3.5.0", ""),
        ("3.7.1", "3.5.0", "etcd reads data from at most one minor version back"),
        ("3.5.30", "3.6.0", "an older etcd cannot read newer data"),
    ],
)
def test_an_image_reads_its_own_data_and_that_of_the_version_before(image: str, data: str, why: str) -> None:
    found = lost({1: f"etcd:v{image}", 2: f"etcd:v{image}", 3: f"etcd:v{image}"}, of_version(data))
    told = [each.message for each in blocking_version_findings(found) if each.code == "image-version"]
    assert bool(told) is bool(why) and all(each.endswith(f": {why}") for each in told)


def test_the_storage_version_takes_precedence_over_the_cluster_version() -> None:
    db = of_version("3.5.0", storage_version="3.6.0")
    assert "image-version" in codes(lost({1: "etcd:v3.6.1", 2: "etcd:v3.5.30"}, db))


def test_a_reset_with_too_new_an_image_is_refused_with_the_host_and_the_usable_versions() -> None:
    found = diagnose(lost(dict.fromkeys((1, 2, 3), "etcd:v3.7.1"), of_version("3.5.0")), RecoverOptions(frozenset()))
    refusal = found.forbidding_finding
    assert found.remedy is Remedy.RESET
    assert refusal is not None
    assert refusal.node == "etcd1"
    assert "3.7" in refusal.message
    assert "3.5 or 3.6" in refusal.advice


@pytest.mark.parametrize(
    ("version", "word", "unknown"),
    [
        ("3.5.16", "--enable-v2=true", False),
        ("3.6.14", "--enable-v2=true", True),
        ("3.6.14", "--proxy-read-timeout=1", True),
        ("3.6.14", "--experimental-initial-corrupt-check", False),
        ("3.7.1", "--experimental-initial-corrupt-check", True),
        ("3.7.1", "--snapshot-count=10", False),
        ("3.5.30", "--feature-gates=InitialCorruptCheck=true", True),
        ("3.6.14", "--feature-gates=InitialCorruptCheck=true,LeaseCheckpoint=true", False),
        ("3.6.14", "--feature-gates=LeaseCheckpoint=true,FastLeaseKeepAlive=false", True),
        ("3.7.1", "--feature-gates=FastLeaseKeepAlive=false", False),
    ],
)
def test_a_flag_unknown_to_the_images_version_is_a_barrier(version: str, word: str, unknown: bool) -> None:
    found = container_with_flags(version, word)
    assert found.config is not None, found
    assert bool(flags_rejected_by_version(found, image_version(found))) is unknown
    down = survey(node(1, log(1, [(2, 20)]), containers=(found,)))
    assert ("unknown-flag" in codes(down)) is unknown


def test_an_unknown_environment_variable_is_not_an_unknown_flag() -> None:
    found = container_with_flags("3.7.1", environment=("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true",))
    assert flags_rejected_by_version(found, (3, 7)) == ()
    assert (
        flags_rejected_by_version(
            container_with_flags("3.5.30", environment=("ETCD_FEATURE_GATES=LeaseCheckpoint=true",)), (3, 5)
        )
        == ()
    )


def test_an_unknown_feature_gate_in_an_environment_variable_is_an_unknown_flag() -> None:
    found = container_with_flags("3.6.14", environment=("ETCD_FEATURE_GATES=PriorityRequest=true",))
    assert flags_rejected_by_version(found, (3, 6)) == ("feature-gates=PriorityRequest",)


def test_the_image_tag_of_a_healthy_member_is_not_checked() -> None:
    said = status(1, healthy=True, leader=1)
    serving = node(
        1, log(1, [(2, 20)], voters=(1,)), status=said, members=members(1), containers=(container(image="etcd:v3.3"),)
    )
    assert codes(survey(replace(serving, db=of_version("3.6.0")))) == set()


def test_an_enabled_downgrade_is_refused() -> None:
    db = of_version("3.6.0", downgrade="3.5.0")
    found = lost(dict.fromkeys((1, 2, 3), "etcd:v3.6.1"), db)
    assert codes(found) == {"downgrade-enabled"}
    told = diagnose(found, RecoverOptions(frozenset()))
    assert isinstance(told.forbidding_finding, Finding)
    assert told.forbidding_finding.code == "downgrade-enabled"
    assert "3.5.0" in told.forbidding_finding.message
    assert diagnose_and_verify(found, RecoverOptions(frozenset())).exit_code == 11


def test_of_two_downgrade_targets_the_higher_is_named() -> None:
    """A member that was unreachable may still record a downgrade that has ended."""
    dbs = {number: of_version("3.6.0", downgrade=to) for number, to in ((1, "3.4.0"), (2, "3.5.0"))}
    nodes = [node(n, log(n, [(2, 20)]), db=db, containers=(container("exited"),)) for n, db in dbs.items()]
    [told] = [each for each in blocking_version_findings(survey(*nodes)) if each.code == "downgrade-enabled"]
    assert "a downgrade to 3.5.0" in told.message


@pytest.mark.parametrize(
    ("tag", "made", "bad"),
    [
        ("3.4.0", "2026-01-01T00:00:00Z", False),
        ("3.4.0", "2026-01-03T00:00:00Z", True),
        ("3.7.0", "2026-01-01T00:00:00Z", True),  # that one does read what an older one has written
    ],
)
def test_an_old_tag_is_ignored_if_its_container_has_written_newer_data(tag: str, made: str, bad: bool) -> None:
    """A container that was created after the last write has not run on the data yet."""
    seen = lost(dict.fromkeys((1, 2, 3), f"someone/etcd:{tag}"), of_version("3.5.0"))
    first = seen.nodes[0]
    own = replace(first.containers[0], created=made)
    ran = replace(first, containers=(own,), signs=(LastWrite("db", 1767398400),))
    assert bool(list(blocking_version_findings(replace(seen, nodes=(ran, *seen.nodes[1:]))))) is bad


def test_a_custom_tag_below_the_supported_versions_is_ignored() -> None:
    assert codes(lost(dict.fromkeys((1, 2), "someone/etcd:3.1.0"), of_version("3.5.0"))) == set()


@pytest.mark.parametrize(
    ("tag", "data", "refused"),
    [
        ("v3.1.12", "3.1.0", "3.1"),
        ("latest", "3.1.0", "3.1"),
        ("v3.0.17", "3.0.0", "3.0"),
        ("v3.8.0", "3.7.0", "3.8"),
        ("latest", "3.8.0", "3.8"),
        ("latest", "4.0.0", "4.0"),
        ("v3.2.24", "3.2.0", ""),
        ("v3.2.24", "3.1.0", ""),  # an upgrade to 3.2 that was under way
        ("latest", "3.0.0", ""),  # every cluster's first seconds
        ("v3.7.1", "3.7.0", ""),
    ],
)
def test_an_unsupported_etcd_is_refused_before_anything_is_stopped(tag: str, data: str, refused: str) -> None:
    first, *rest = lost(dict.fromkeys((1, 2, 3), f"etcd:{tag}"), of_version(data)).nodes
    at_end = replace(first.log.configuration_at_end, cluster_version=data)
    first = replace(first, log=replace(first.log, configuration_at_end=at_end))
    refusal = diagnose(survey(first, *rest), RecoverOptions()).forbidding_finding
    if not refused:
        assert refusal is None
        return
    assert refusal.code == "unsupported-version"
    assert f"supports etcd 3.2 to 3.7, but etcd1 has {refused}" in refusal.message


def test_an_unsupported_version_reported_by_a_running_etcd_is_a_barrier() -> None:
    running = node(1, status=replace(status(1), version="3.1.20"))
    assert "unsupported-version" in codes(survey(running))


# --- a rolling upgrade that was caught by the loss ---


def told(found: Survey, *dead: str, survivor: str | None = None) -> list[tuple[str | None, str]]:
    """What forbids the reset, each as (host, code)."""
    judged = diagnose(found, RecoverOptions(frozenset(dead), survivor=survivor))
    assert judged.remedy is Remedy.RESET
    return [(each.node, each.code) for each in judged.findings if each.code in ("image-version", "joiner-version")]


@pytest.mark.parametrize(
    ("images", "data", "refused"),
    [
        (("3.5.16", "3.6.14", "3.6.14"), "3.5.0", []),
        (("3.6.14", "3.6.14", "3.5.16"), "3.5.0", [("etcd3", "joiner-version")]),
        (("3.6.14", "3.5.16", "3.5.16"), "3.5.0", [("etcd2", "joiner-version"), ("etcd3", "joiner-version")]),
        (("3.6.14", "3.6.14", "3.5.16"), "3.6.0", [("etcd3", "image-version")]),
        (("3.6.14", "3.7.1", "3.7.1"), "3.6.0", []),
        (("3.7.1", "3.6.14", "3.7.1"), "3.6.0", [("etcd2", "joiner-version")]),
        (("3.6.14", "3.7.1", "3.6.14"), "3.5.0", [("etcd2", "image-version")]),
        (("3.5.16", "3.5.30", "3.5.16"), "3.5.0", []),
        (("3.6.14", "latest", "3.6.14"), "3.6.0", []),
    ],
)
def test_during_an_upgrade_each_image_that_cannot_read_the_data_or_join_is_refused(
    images: tuple[str, ...], data: str, refused: list[tuple[str, str]]
) -> None:
    """The first host is the survivor."""
    found = lost({n: f"etcd:v{image}" for n, image in enumerate(images, start=1)}, of_version(data))
    assert told(found) == refused


def test_the_image_of_a_dead_host_is_not_checked() -> None:
    found = lost({1: "etcd:v3.6.14", 2: "etcd:v3.6.14", 3: "etcd:v3.5.16"}, of_version("3.5.0"))
    assert told(found, "etcd3") == []


def test_a_host_whose_container_runtime_is_down_is_not_checked_as_a_joiner() -> None:
    found = lost({1: "etcd:v3.6.14", 2: "etcd:v3.5.16"}, of_version("3.5.0"))
    mute = replace(found, nodes=(found.nodes[0], replace(found.nodes[1], cli_version=None)))
    for seen, codes in ((found, ["joiner-version"]), (mute, [])):
        assert [each.code for each in recheck_images_for_survivor(seen, "etcd1", (), (), joins=True)] == codes


def test_a_reseed_checks_that_images_read_the_data_but_not_that_they_can_join() -> None:
    mixed = {1: "etcd:v3.6.14", 2: "etcd:v3.5.16", 3: "etcd:v3.5.16"}
    for data, codes in (("3.5.0", []), ("3.6.0", ["image-version", "image-version"])):
        judged = diagnose(lost(mixed, of_version(data)), RecoverOptions(method=RESEED))
        assert [each.code for each in judged.findings if each.code in ("image-version", "joiner-version")] == codes


def holding(version: str, v2: V2Left, image: str) -> Survey:
    """All are down, with that image; the survivor's log has something of the v2 store."""
    seen = lost(dict.fromkeys((1, 2, 3), f"etcd:v{image}"), of_version(version))
    chief = seen.nodes[0]
    assert chief.log is not None
    return replace(seen, nodes=(replace(chief, log=replace(chief.log, v2=v2)), *seen.nodes[1:]))


@pytest.mark.parametrize(
    ("version", "v2", "image", "bad"),
    [
        ("3.6.0", V2Left(last=4), "3.7.1", True),
        ("3.6.0", V2Left(last=4), "3.6.14", False),
        ("3.6.0", V2Left(kept=True), "3.7.1", False),
        ("3.5.0", V2Left(last=4), "3.6.14", False),
        ("3.5.0", V2Left(last=9, asked=4), "3.6.14", True),
        ("3.5.0", V2Left(kept=True), "3.6.14", True),
        ("3.5.0", V2Left(last=9, asked=4, kept=True), "3.5.30", False),
    ],
)
def test_an_image_that_cannot_start_on_leftover_v2_data_is_refused(
    version: str, v2: V2Left, image: str, bad: bool
) -> None:
    found = holding(version, v2, image)
    assert told(found) == ([(name, "image-version") for name in ("etcd1", "etcd2", "etcd3")] if bad else [])
    refusal = diagnose(found, RecoverOptions()).forbidding_finding
    assert (refusal is not None) is bad
    if refusal is not None:
        assert f"with an image of {version[:3]}" in refusal.advice


def test_the_advice_offers_either_image_or_a_reseed_if_both_versions_read_the_data() -> None:
    both = diagnose(
        lost({1: "etcd:v3.6.14", 2: "etcd:v3.5.16"}, of_version("3.5.0")), RecoverOptions(frozenset({"etcd3"}))
    )
    assert both.forbidding_finding is not None
    assert (both.forbidding_finding.node, both.forbidding_finding.code) == ("etcd2", "joiner-version")
    assert "give etcd2 a container with an image of 3.6" in both.forbidding_finding.advice
    assert "or etcd1 one of 3.5" in both.forbidding_finding.advice
    assert "--method reseed" in both.forbidding_finding.advice


def test_only_the_survivors_data_version_decides() -> None:
    found = lost({1: "etcd:v3.5.16", 2: "etcd:v3.5.16", 3: "etcd:v3.5.16"}, of_version("3.5.0"))
    behind = replace(found.nodes[1], log=log(2, [(2, 10)]), db=of_version("3.6.0", storage_version="3.6.0"))
    seen = replace(found, nodes=(found.nodes[0], behind, found.nodes[2]))
    assert "image-version" in codes(seen)
    assert told(seen) == []


def test_the_cluster_version_at_the_end_of_the_survivors_wal_counts() -> None:
    """Its database has not applied the change to 3.6 yet."""
    found = lost(dict.fromkeys((1, 2, 3), "etcd:v3.5.16"), of_version("3.5.0"))
    chief = found.nodes[0]
    assert chief.log is not None
    ends = replace(chief.log, configuration_at_end=replace(chief.log.configuration_at_end, cluster_version="3.6.0"))
    seen = replace(found, nodes=(replace(chief, log=ends), *found.nodes[1:]))
    assert "image-version" not in codes(seen)
    assert told(seen) == [(name, "image-version") for name in ("etcd1", "etcd2", "etcd3")]


def test_the_initial_cluster_version_3_0_is_not_a_barrier() -> None:
    assert codes(lost(dict.fromkeys((1, 2, 3), "etcd:v3.5.16"), of_version("3.0.0"))) == set()


def test_data_of_version_3_3_is_checked_against_the_image() -> None:
    assert codes(lost({1: "etcd:v3.5.16"}, of_version("3.3.0"))) == {"image-version"}


def test_a_dead_hosts_image_need_not_read_the_survivors_data() -> None:
    seen = lost({1: "etcd:v3.6.14", 2: "etcd:v3.5.16", 3: "etcd:v3.5.16"}, of_version("3.6.0"))
    assert [
        each.node
        for each in recheck_images_for_survivor(seen, "etcd1", {"etcd3"}, blocking_version_findings(seen), joins=True)
    ] == ["etcd2"]


def test_the_data_version_of_other_disks_is_used_if_the_survivor_has_none() -> None:
    own = log(1, [(2, 20)])
    chief = node(1, replace(own, configuration_at_end=replace(own.configuration_at_end, cluster_version="")))
    seen = survey(chief, node(2, db=of_version("3.6.0"), containers=()))
    found = recheck_images_for_survivor(seen, "etcd1", (), blocking_version_findings(seen), joins=True)
    assert [(each.node, each.code) for each in found] == [("etcd1", "image-version")]


@pytest.mark.parametrize(("said", "refused"), [("3.6.14", []), ("", ["joiner-version"])])
def test_the_tag_is_used_if_a_running_etcd_reports_no_version(said: str, refused: list[str]) -> None:
    chief, other = lost({1: "etcd:v3.6.14", 2: "etcd:v3.5.16"}, of_version("3.5.0")).nodes
    seen = survey(chief, replace(other, status=replace(status(2), version=said)))
    assert [each.code for each in recheck_images_for_survivor(seen, "etcd1", (), (), joins=True)] == refused


@pytest.mark.parametrize(
    ("tag", "data", "wrong"),
    [("v3.4.23", "3.5.0", True), ("v3.5.16", "3.5.0", False), ("v3.3.25", "3.3.0", False), ("latest", "3.5.0", False)],
)
def test_a_tag_older_than_the_data_that_its_container_wrote_is_wrong(tag: str, data: str, wrong: bool) -> None:
    ran = node(
        1, db=of_version(data), containers=(container(image=f"etcd:{tag}"),), signs=(LastWrite("db", 1767398400),)
    )
    assert bool(images_with_misleading_tags(survey(ran))) is wrong


@pytest.mark.parametrize(("exit_code", "wrong"), [(137, True), (143, True), (1, False), (2, False)])
def test_a_container_that_had_to_be_killed_could_read_its_data(exit_code: int, wrong: bool) -> None:
    """An etcd that cannot read its data exits by itself. File times may be older than the container after a copy."""
    own = container("exited", image="someone/etcd:3.2.0", exit_code=exit_code)
    copied = node(1, db=of_version("3.5.0"), containers=(own,), signs=(LastWrite("db", 0),))
    assert bool(images_with_misleading_tags(survey(copied))) is wrong


def test_no_flag_is_unknown_if_the_version_is_unknown() -> None:
    assert flags_rejected_by_version(container_with_flags("3.6.14", "--feature-gates=LeaseCheckpoint=true"), ()) == ()


def test_a_setting_in_a_config_file_is_not_an_unknown_flag() -> None:
    own = container_with_flags("3.6.14", "--config-file=/etc/etcd.yml")
    assert own.spec is not None
    config = EtcdConfig.parse_for_reading(own.spec, "name: etcd1\nenable-v2: true\n")
    assert flags_rejected_by_version(replace(own, config=config), (3, 6)) == ()


def advice_for_old_image(images: tuple[str, ...], *flags: str, **more: object) -> str:
    own = container_with_flags("3.3.10", *flags, **more)
    one = node(1, log(1, [(2, 20)], voters=(1,)), db=of_version("3.4.0"), containers=(own,), etcd_images=images)
    return diagnose(survey(one), RecoverOptions()).forbidding_finding.advice


def test_an_image_of_the_datas_version_on_the_host_gets_a_command_that_starts_nothing() -> None:
    advice = advice_for_old_image(("etcd:v3.4.3", "etcd:v3.4.23", "other/etcd:v3.4.30", "etcd:v3.5.16", "etcd:v3.3.10"))
    assert "docker create --name=etcd " in advice and " etcd:v3.4.23 /usr/local/bin/etcd " in advice
    assert "docker rename etcd " in advice and "docker rm" not in advice and "`fleetrecover recover`" in advice


def test_no_command_recreates_a_container_without_an_image_or_with_a_secret_or_the_force_flag() -> None:
    in_words = "give etcd1 a container with an image of 3.4 or 3.5"
    assert advice_for_old_image(("etcd:v3.3.25", "etcd:latest")).startswith(in_words)
    assert advice_for_old_image(("etcd:v3.4.23",), environment=("ETCD_ROOT_PASSWORD=hunter22",)).startswith(in_words)
    assert advice_for_old_image(("etcd:v3.4.23",), "--force-new-cluster").startswith(in_words)
