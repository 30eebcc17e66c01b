"""A saved survey gives the same diagnosis and plan as the live nodes."""

import ast
import json
from array import array
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.errors import FleetRecoverError, InputError
from fleetrecover.facts import EtcdStatus, Launcher, Survey
from fleetrecover.flows import offline
from fleetrecover.flows.offline import SavedSurvey
from fleetrecover.flows.recovery.observe import merge_dead_hosts
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records import redact
from fleetrecover.records.documents import diagnosis_document, plan_document, survey_document
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.steps import AssemblePair
from fleetrecover.util import codec
from fleetrecover.util.codec import Malformed, decode_json_value, encode_json_value
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.surveys import members, node, survey
from tests.flows.builders import PRIVATE_NAMES, survey_with_private_names
from tests.worlds.outages import draw

RUN, STARTED = "r20260101T000000Z-0001", "2026-01-01T00:00:00.000Z"


def all_told(held: SavedSurvey, wish: RecoverOptions) -> list[Any]:
    """Every document that a survey leads to, or the error that it ends with."""
    told: list[Any] = []
    try:
        found, conclusion = offline.conclude_saved_survey(held, wish)
        told += [
            survey_document(found),
            diagnosis_document(found, conclusion.diagnosis),
            decide_next_steps(found, conclusion.diagnosis).text,
        ]
        found, diagnosis, plan = offline.plan_from_saved_survey(held, wish, run=RUN, started=STARTED)
        told += [plan_document(found, diagnosis, plan) if plan else None]
    except FleetRecoverError as error:
        told += [type(error).__name__, error.message, error.hint]
    return told


def again(held: SavedSurvey) -> SavedSurvey:
    return offline.parse_saved_survey(offline.serialize_saved_survey(held).encode(), "s.json")


def steps_of_a_recovery(fleet: FakeFleet) -> Iterator[tuple[Survey, RecoverOptions]]:
    """The survey before each step of the plan, to the end."""
    wish = RecoverOptions(frozenset(each.name for each in fleet.nodes if not each.accessible))
    for _ in range(60):
        found = fleet.survey()
        yield found, wish
        told = diagnose(found, wish)
        try:
            plan = make_plan(found, told, wish, run=RUN, started=STARTED, tool="t")
        except FleetRecoverError:
            return
        left = list(plan.steps)
        if not left:
            return
        fleet.do(left[:1])


FLEETS = [
    pytest.param({"nodes": 3, "wiped": 2}, id="two disks lost"),
    pytest.param({"nodes": 3, "dead": 2}, id="two hosts lost"),
    pytest.param({"nodes": 3}, id="all can be started"),
    pytest.param({"nodes": 5, "wiped": 1, "dead": 2}, id="of five"),
    pytest.param({"nodes": 3, "wiped": 2, "wal": True}, id="a WAL directory of its own"),
]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("made", FLEETS)
def test_a_saved_survey_gives_the_same_result_at_each_step_of_a_recovery(made: dict[str, Any]) -> None:
    count = 0
    for found, wish in list(steps_of_a_recovery(FakeFleet.broken(**made)))[::4]:
        held = SavedSurvey(found)
        assert all_told(again(held), wish) == all_told(held, wish)
        count += 1
    assert count > 1


@pytest.mark.slow
def test_a_saved_survey_gives_the_same_result_in_generated_scenarios() -> None:
    verdicts = set()
    for seed in range(40):
        drawn = draw(seed)
        held = SavedSurvey(drawn.world.survey(True))
        for wish in (RecoverOptions(), *(RecoverOptions(frozenset([each.name])) for each in held.survey.nodes[:1])):
            told = all_told(held, wish)
            assert all_told(again(held), wish) == told, seed
        verdicts.add(told[1]["verdict"] if isinstance(told[1], dict) else "")
    assert {"degraded", "quorum-lost", "undetermined"} <= verdicts


def test_a_survey_is_unchanged_by_saving_and_reading() -> None:
    found = FakeFleet.broken(3, wiped=1).survey()
    held = SavedSurvey(found, None, Catalogue((), None, (("n1", "no answer"),)), "")
    read = again(held)
    assert read.snapshots == held.snapshots
    for mine, theirs in zip(found.nodes, read.survey.nodes, strict=True):
        assert mine.log == theirs.log and mine.run_dirs == theirs.run_dirs and mine.data == theirs.data
        assert [c.config for c in mine.containers] == [c.config for c in theirs.containers]


def test_the_snapshot_listing_of_a_saved_survey_is_used_in_the_diagnosis() -> None:
    lost = survey(*(node(n) for n in (1, 2, 3)))
    row = SnapshotRow(
        (SnapshotCopy("etcd1", "/opt/s/x", "x", 5, 1.0, SnapshotState.WHOLE, identity="a", revision=7),), newest=True
    )
    told = offline.conclude_saved_survey(again(SavedSurvey(lost, None, Catalogue((row,), None))), RecoverOptions())[1]
    assert "snapshot-instead" in {each.code for each in told.diagnosis.findings}
    unread = offline.conclude_saved_survey(again(SavedSurvey(lost, None, None, "no answer")), RecoverOptions())[1]
    assert "snapshots-unread" in {each.code for each in unread.diagnosis.findings}


# --- what is refused ---


def good() -> dict[str, Any]:
    document: dict[str, Any] = json.loads(
        offline.serialize_saved_survey(SavedSurvey(FakeFleet.broken(3, wiped=2).survey()))
    )
    return document


def refused(document: Any, *, seal: bool = True) -> str:
    if seal:
        document["digest"] = offline.checksum_of_body(document["saved"])
    with pytest.raises(InputError) as caught:
        offline.parse_saved_survey(json.dumps(document).encode(), "s.json")
    assert caught.value.hint
    return caught.value.message


def test_a_file_with_a_newer_schema_is_refused_with_the_version_that_wrote_it() -> None:
    document = good() | {"schema": 99, "tool": "fleetrecover 9.9"}
    told = refused(document)
    assert "s.json: schema: version 99, written by fleetrecover 9.9" in told


@pytest.mark.parametrize(
    ("change", "told"),
    [
        (lambda d: d["saved"]["survey"].pop("nodes"), "s.json: saved.survey: nodes is missing"),
        (
            lambda d: d["saved"]["survey"]["nodes"][1].update(odd=1),
            "s.json: saved.survey.nodes[1]: 'odd' is not a known key",
        ),
        (
            lambda d: d["saved"]["survey"]["nodes"][0].update(reachable=1),
            "saved.survey.nodes[0].reachable: expected bool, found int '1'",
        ),
        (
            lambda d: d["saved"]["survey"]["nodes"][0]["log"].update(node_id="x"),
            "saved.survey.nodes[0].log.node_id: expected int, found str",
        ),
        (
            lambda d: d["saved"]["survey"]["nodes"][0]["log"]["entries"].update(digests="AAA"),
            "entries.digests: not base64",
        ),
        (lambda d: d["saved"]["survey"]["nodes"].pop(), "saved.survey.nodes: expected one node for each host"),
        (lambda d: d.update(kind="x"), "s.json: not a saved survey: kind is not"),
        (lambda d: d.update(schema=True), "s.json: schema: 'True' is not a valid version"),
    ],
)
def test_a_malformed_file_is_refused_with_the_path_of_the_bad_value(change: Any, told: str) -> None:
    document = good()
    change(document)
    assert told in refused(document)


def test_a_file_that_was_changed_or_cut_off_is_refused(tmp_path: Path) -> None:
    document = good()
    document["saved"]["survey"]["taken_at"] = "2030"
    assert "digest" in refused(document, seal=False)
    text = offline.serialize_saved_survey(SavedSurvey(FakeFleet.broken(3).survey()))
    for data in (text[: len(text) // 2].encode(), b"[]", b"\xff", b"", b"[" * 100_000, b'{"schema": NaN}'):
        with pytest.raises(InputError, match=r"s\.json"):
            offline.parse_saved_survey(data, "s.json")
    with pytest.raises(InputError, match="No such file"):
        offline.read_saved_survey(tmp_path / "nowhere")


def test_a_file_over_the_size_or_value_limit_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(codec, "VALUES", 1000)
    with pytest.raises(Malformed, match=r"more than the limit of 1,000 values"):
        decode_json_value([0] * 1001, tuple[int, ...], "x")
    monkeypatch.setattr("fleetrecover.bounds.SAVED_FILE", 10)
    (tmp_path / "s.json").write_text(offline.serialize_saved_survey(SavedSurvey(FakeFleet.broken(3).survey())))
    with pytest.raises(InputError, match="larger than the limit of 10 bytes"):
        offline.read_saved_survey(tmp_path / "s.json")


def test_the_codec_uses_no_pickle_eval_or_dynamic_import() -> None:
    text = Path(codec.__file__).read_text()
    called = {n.func.id for n in ast.walk(ast.parse(text)) if isinstance(n, ast.Call) and isinstance(n.func, ast.Name)}
    assert not called & {"eval", "exec", "__import__", "globals", "import_module"}
    assert "pickle" not in text


@dataclass(frozen=True)
class Sample:
    table: dict[int, frozenset[int]]
    numbers: array[int]
    flag: bool = False
    pairs: tuple[tuple[str, int | None], ...] = ()
    more: dict[str, str] = field(default_factory=dict)


def test_the_codec_round_trips_each_supported_type() -> None:
    value = Sample({3: frozenset({9, 1})}, array("I", [0, 2**32 - 1]), True, (("a", None), ("b", 4)), {"k": "v"})
    document = json.loads(json.dumps(encode_json_value(value)))
    assert document["table"] == {"3": [1, 9]}
    assert decode_json_value(document, Sample, "x") == value
    assert "more" not in encode_json_value(Sample({}, array("I")))


# --- secrets, and what strangers may see ---


def test_a_saved_survey_contains_no_secrets() -> None:
    text = offline.serialize_saved_survey(SavedSurvey(survey_with_private_names()))
    assert "hunter22" not in text and "DB_PASSWORD=***" in text and "*** is no flag" in text


def test_a_redacted_survey_has_no_private_names_and_gives_the_same_diagnosis() -> None:
    held = SavedSurvey(survey_with_private_names(), None, None, "10.20.30.2 gave no answer")
    made, called = offline.redact_saved_survey(held)
    text = offline.serialize_saved_survey(made, redacted=True)
    for name in (*PRIVATE_NAMES, "hunter22", "corp"):
        assert name not in text, name
    assert json.loads(text)["redacted"] is True
    assert offline.outline_diagnosis_and_plan(again(made))[:2] == offline.outline_diagnosis_and_plan(held)[:2]
    assert list(called) == ["berlin-7", "muenchen-2", "n3"] and len(set(called.values())) == 3
    assert [host.name for host in made.survey.fleet.hosts] == list(called.values())


@pytest.mark.long
def test_redaction_does_not_change_the_diagnosis_of_generated_scenarios() -> None:
    for seed in range(15):
        held = SavedSurvey(draw(seed).world.survey(True))
        made, _ = offline.redact_saved_survey(held)
        assert offline.outline_diagnosis_and_plan(made) == redact.map_strings(
            offline.outline_diagnosis_and_plan(held), redact.Redactor.from_survey(held.survey)
        ), seed
        assert made.survey.fleet.cluster != held.survey.fleet.cluster or held.survey.fleet.cluster in redact.COMMON


def test_redaction_keeps_the_order_of_addresses_and_leaves_generic_values() -> None:
    redactor = redact.Redactor({}, redact._placeholder_addresses(["10.0.0.9", "10.0.0.10", "fe80::1"]))
    assert redactor("https://10.0.0.9:2380,https://10.0.0.10:2380") == "https://198.18.0.1:2380,https://198.18.0.2:2380"
    assert (
        redactor("127.0.0.1 0.0.0.0 3.4.23 12:30:05 [fe80::1]:22")
        == "127.0.0.1 0.0.0.0 3.4.23 12:30:05 [2001:db8::3]:22"
    )


def test_a_saved_healthy_survey_without_hashes_gives_the_same_result() -> None:
    healthy = EtcdStatus("3.4.23", 1, 9, 1, 2, 20, 10, 4096, is_learner=False, healthy=True)
    one = node(1, make_log(1, 1, 5), status=healthy, members=members(1), alarms=())
    held = SavedSurvey(survey(one))
    assert all_told(again(held), RecoverOptions()) == all_told(held, RecoverOptions())
    assert merge_dead_hosts(RecoverOptions(), held.survey) == RecoverOptions()


def test_a_survey_of_the_first_format_gets_the_plan_of_the_release_that_saved_it() -> None:
    """Two of its hosts have no container: that release reset the cluster, and today's reseeds it."""
    first = offline.read_saved_survey(Path(__file__).parents[1] / "compat/stored/8c61c399/survey.json")
    current = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-2.json")

    def plan(saved: SavedSurvey, **options: Any) -> Any:
        return offline.plan_from_saved_survey(saved, RecoverOptions(**options), run=RUN, started=STARTED)[2]

    assert (first.version, current.version) == (1, 2)
    assert plan(first).method.name == "reset" and offline.EARLIER_RELEASE in plan(first).notes
    assert plan(first, method="reseed").method.name == "reseed"
    assert plan(current).method.name == "reseed" and offline.EARLIER_RELEASE not in plan(current).notes


def test_a_survey_of_the_fifth_format_says_what_fails_to_start_etcd() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-5.json")
    first = saved.survey.nodes[0]
    assert (saved.version, first.launcher) == (5, Launcher("kubelet", "failing", "running with swap on"))
    assert (first.runs_with_old_ca, first.outdated_dependents) == (True, ("kube-apiserver",))


def test_a_survey_of_the_sixth_format_has_missing_programs_symptoms_and_absent_disks() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-6.json")
    first, second, *_ = saved.survey.nodes
    assert (saved.version, first.missing_programs, first.symptoms.stalls) == (6, ("diff",), (6.1,))
    assert (second.data.absent.path, second.data.absent.source) == ("/var/lib/etcd", "/etc/fstab")


def test_a_survey_of_the_seventh_format_has_unused_mounts_and_the_source_of_certificates() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-7.json")
    first, second, *_ = saved.survey.nodes
    assert (saved.version, first.wrapper_failed, first.data.unused_mount.at_boot) == (7, True, False)
    assert second.donor == first.name


def test_a_survey_of_the_eighth_format_has_bypassed_disks_and_removed_members() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-8.json")
    first, second, *_ = saved.survey.nodes
    assert (saved.version, first.symptoms.removed, first.missing_user) == (8, True, "etcd")
    assert (second.data.absent.bypassed, second.lost_peer_addresses) == (True, ("198.18.0.9",))


def test_a_survey_of_the_ninth_format_has_hiding_mounts_and_members_outside_the_inventory() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-9.json")
    first, [sighting] = saved.survey.nodes[0], saved.survey.sightings
    assert (saved.version, first.data.hiding_mount, first.is_control_plane) == (9, "/var/lib/etcd", True)
    assert (sighting.address, sighting.has_open_etcd_port) == ("198.18.0.9", True)


def test_a_survey_of_the_tenth_format_has_unidentified_instances_and_identified_listeners() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-10.json")
    first, [sighting] = saved.survey.nodes[0], saved.survey.sightings
    assert (saved.version, [each.name for each in first.unidentified], first.is_secondary) == (10, ["shop"], True)
    assert sighting.is_this_cluster


def test_a_survey_of_the_fourth_format_says_why_etcd_exited() -> None:
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-4.json")
    first = saved.survey.nodes[0]
    assert (saved.version, first.last_error, first.lost_addresses) == (4, "walpb: crc mismatch", ("10.0.0.9",))


def test_a_survey_of_the_third_format_has_the_damage_and_the_pair() -> None:
    """Two members have a WAL and no usable database, and the third has only its database."""
    saved = offline.read_saved_survey(Path(__file__).parent / "saved/survey-format-3.json")
    _, diagnosis, plan = offline.plan_from_saved_survey(saved, RecoverOptions(), run=RUN, started=STARTED)
    assert saved.version == 3 and plan is not None
    assert {each.node for each in diagnosis.findings if each.code == "data-damaged"} == {"node04", "node06"}
    assert [step.pair.base.host for step in plan.steps if isinstance(step, AssemblePair)] == ["node05"]
