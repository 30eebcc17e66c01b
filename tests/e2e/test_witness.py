"""The witness objects to each kind of false claim, and to no true one."""

import ast
import gzip
from base64 import b64encode
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.e2e import claims, witness
from tests.e2e.tool import Ran
from tests.e2e.witness import PREFIX, Witness, span

A, B, C = (claims.Write(key, "etcd1", revision, at) for key, revision, at in (("a", 1, 0), ("b", 2, 1), ("c", 3, 4)))
BEFORE = claims.Before(("recover",), at=2, writes=2, keys={"a", "b"})
AFTER = claims.After(
    code=0,
    screen="",
    at=5,
    election=1,
    writes=[A, B, C],
    later_writes=[claims.Write("d", "etcd1", 4, 6)],
    members={"etcd1": {"a", "b", "c"}, "etcd2": {"a", "b", "c"}},
    settled=set(),
    nowhere=set(),
    leaks=[],
)
LACKS_B = {"members": {"etcd1": {"a", "b", "c"}, "etcd2": {"a", "c"}}}
FELL = {"writes": [A, B, replace(C, revision=2, fell=True)]}
RAISED = "Revision: raised by 1,000, so that watchers list again Downtime: none added"
RESTORED = "Data loss: all writes after revision 1 Downtime: etcd is stopped"


@pytest.mark.parametrize(
    ("screen", "seen", "objection"),
    [
        ("Data loss: none", {}, ""),
        ("Data loss: none", LACKS_B, "etcd2 lacks 1 acknowledged"),
        ("Data loss: none", {"members": {"etcd1": {"a", "b"}}}, "such as c"),
        ("(provably complete)", LACKS_B, "etcd2 lacks 1 acknowledged"),
        ("Data loss: possible", LACKS_B, ""),
        ("Data loss: possible", {**LACKS_B, "settled": {"a", "b"}}, "two clusters"),
        ("Data loss: possible", {**LACKS_B, "settled": {"a"}}, ""),
        ("", {"inconsistent": ["etcd2"]}, "etcd2 has lost an update or a deletion"),
        ("", FELL, "the revision fell"),
        ("WARNING: the revision goes back down", FELL, ""),
        ("Data loss: possible", {"nowhere": {"b"}}, "neither the cluster nor a disk"),
        ("Downtime: none (the cluster stays available)", {}, ""),
        ("Downtime: none (the cluster stays available)", {"at": 60}, "no write was acknowledged for 56 s"),
        ("Downtime: none added", {"at": 60}, ""),
        ("2 members take writes.", {}, ""),
        ("1 member takes writes.", {}, "those that commit one"),
        ("No member takes writes.", {}, "those that commit one"),
        ("Recovered: 3 of 3 members healthy", {}, "those that commit one"),
        (RAISED, {}, "but the revision is 4"),
        (RAISED, {"later_writes": [replace(C, revision=1004)]}, ""),
        (RAISED, {"code": 21}, ""),
        ("Revision: unchanged Downtime:", {"later_writes": [replace(C, revision=10**9)]}, "but it rose"),
        ("Plan ab12: reset etcd1, then add etcd2, etcd3. Downtime:", {}, "['etcd3'] commit no write"),
        (RESTORED, {}, "differs from that revision"),
        (RESTORED, {"members": {"etcd1": {"a"}}}, ""),
        ("", {"leaks": ["the screen"]}, "a secret is in the screen"),
    ],
)
def test_a_claim_is_held_against_what_the_clients_saw(screen, seen, objection):
    found = claims.broken(BEFORE, replace(AFTER, screen=screen, **seen))
    assert [objection in line for line in found] == ([True] * len(found) if objection else [])
    assert bool(found) is bool(objection)


@pytest.mark.parametrize(
    ("accepted", "named", "is_excused"),
    [("2", "ab", True), ("1", "ab", False), ("unknown", "ab", True), ("unknown", "a", False), ("2", "", False)],
)
def test_accept_loss_excuses_only_what_its_refusal_named(accepted, named, is_excused):
    before = replace(BEFORE, words=("clean", "--accept-loss", accepted), named=set(named))
    assert (claims.broken(before, replace(AFTER, nowhere={"a", "b"})) == []) is is_excused


@pytest.mark.parametrize(
    "plan", ["reset etcd1, then add etcd2.", "reseed etcd1, etcd2 from etcd1.", "make etcd1 a one"]
)
@pytest.mark.parametrize(("stored", "objects"), [("ab", True), ("a", False)])
def test_a_key_that_the_survivor_had_may_not_be_lost(plan, stored, objects):
    before = replace(BEFORE, stored={"etcd1": set(stored), "etcd2": {"a", "b"}})
    found = claims.broken(before, replace(AFTER, screen=f"Plan ab12: {plan} Data loss: possible", **LACKS_B))
    assert ["the survivor etcd1 had" in line for line in found] == [True] * objects


@pytest.mark.parametrize(("serving", "objects"), [({"etcd2": {"a"}}, True), ({}, False)])
def test_a_cluster_that_served_was_not_already_down(serving, objects):
    before = replace(BEFORE, members=claims.Members(serving, set()))
    found = claims.broken(before, replace(AFTER, screen="Downtime: none added (the cluster is already down)"))
    assert ["already down" in line for line in found] == [True] * objects


@pytest.mark.parametrize(("code", "objects"), [(12, False), (0, True)])
def test_only_a_refusal_may_leave_the_two_clusters_that_it_found(code, objects):
    split = claims.Members(LACKS_B["members"], {"a", "b"})
    after = replace(AFTER, code=code, members=split.keys, settled=split.settled)
    assert bool(claims.broken(replace(BEFORE, members=split), after)) is objects


@pytest.mark.parametrize(
    ("label", "keys", "unedited", "objection"),
    [
        ("none", "abc", "", None),
        ("none", "ac", "", "a replaced disk had"),
        ("none", "abc", "a", "an update or a deletion is lost"),
        ("yes", "ac", "a", None),
    ],
)
def test_no_loss_covers_each_write_of_a_returned_disk(label, keys, unedited, objection):
    serving = claims.Members({"etcd1": {"a"}}, set())
    before = replace(BEFORE, keys={"a"}, members=serving, stored={"etcd1": {"a"}, "etcd2": {"a", "b"}})
    after = replace(AFTER, screen=f"Data loss: {label}", writes=[A, replace(B, edits="a"), C])
    after = replace(after, members={host: set(keys) for host in AFTER.members}, unedited=frozenset(unedited))
    assert [objection in line for line in claims.broken(before, after)] == ([True] if objection else [])


NOT_CHOSEN = "left out another etcd on this host: container ledger (running), with its data in /var/lib/ledger"


@pytest.mark.parametrize(
    ("words", "screen", "state", "is_intact", "objection"),
    [
        ((), "Recovered", "running", True, None),
        ((), "Recovered", "exited", True, "ledger was changed on etcd1"),
        ((), "Recovered", "running", False, "takes no writes"),
        ((), "run `docker stop ledger`", "running", True, "the screen names ledger"),
        ((), NOT_CHOSEN, "running", True, "the screen names ledger"),
        (("--from", "etcd1"), NOT_CHOSEN, "running", True, None),
    ],
)
def test_the_bystander_may_be_neither_changed_nor_named(words, screen, state, is_intact, objection):
    before = replace(BEFORE, words=("recover", *words), bystander={"etcd1": "running"})
    after = replace(AFTER, screen=screen, bystander=claims.OtherCluster("ledger", {"etcd1": state}, is_intact))
    assert [objection in line for line in claims.broken(before, after)] == ([True] if objection else [])


def test_a_secret_is_found_in_every_spelling():
    secret = b"hunter2-hunter2"
    texts = {f"base64 after {offset}": b64encode(b"x" * offset + secret + b"y") for offset in range(3)}
    texts |= {"plain": secret, "hexadecimal": secret.hex().encode(), "archive.gz": gzip.compress(secret)}
    assert claims.leaks({**texts, "masked": b"***"}, [secret.decode()]) == list(texts)


@pytest.mark.parametrize("module", [witness, claims])
def test_the_witness_imports_only_the_lab_from_the_product(module):
    nodes = list(ast.walk(ast.parse(Path(module.__file__).read_text())))
    names = [node.module for node in nodes if isinstance(node, ast.ImportFrom)]
    names += [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    assert [name for name in names if name.startswith("fleetrecover") and not name.startswith("fleetrecover.lab")] == []


@pytest.mark.lab
@pytest.mark.slow
def test_the_witness_sees_planted_faults_on_a_real_cluster(fleet, tmp_path):
    lab, _ = fleet(2)

    def objection(screen, harm):
        """Return what the witness says of a command that does this harm and prints that screen."""
        liar = SimpleNamespace(run=lambda *_, **__: (harm(), Ran(0, screen, ""))[1])
        with pytest.raises(AssertionError, match="the witness objects") as caught:
            seen.run(liar, "recover")
        return str(caught.value)

    def delete_keys():
        with seen.connect("etcd1") as etcd:
            etcd.ask("kv/deleterange", **span(PREFIX))

    with Witness(lab, secrets=("hunter2-hunter2",), desk=tmp_path) as seen:
        said = objection("Revision: raised by 1,000,000 Downtime: none added", lambda: None)
        assert "but the revision is" in said
        said = objection("Downtime: none added (the cluster is already down)", lambda: None)
        assert "took writes" in said
        said = objection("Data loss: none", delete_keys)
        assert "lacks" in said and "neither the cluster nor a disk" in said
        said = objection("", lambda: (tmp_path / "journal").write_text("hunter2-hunter2"))
        assert f"a secret is in {tmp_path}/journal" in said

        def lose_quorum():
            lab.power_off("etcd2")
            stall = (claims.ELECTION_TIMEOUTS + 1) * seen.election
            lab.shell("etcd1", f"sleep {stall}")

        said = objection("Downtime: none (the cluster stays available). 1 member takes writes.", lose_quorum)
        assert "no write was acknowledged" in said and "those that commit one are []" in said


@pytest.mark.parametrize(
    ("pods", "objections"),
    [
        ({("etcd1", 10): {"web": 20}}, []),
        ({("etcd1", 10): {"web": 21}}, ["the pod web on etcd1 was restarted"]),
        ({("etcd1", 10): {}}, ["the pod web on etcd1 was stopped"]),
        ({("etcd1", 11): {"web": 21}}, []),
        ({}, []),
    ],
    ids=["running", "restarted", "stopped", "host rebooted", "host off"],
)
def test_a_workers_pods_must_keep_running(pods, objections):
    assert claims.broken(replace(BEFORE, pods={("etcd1", 10): {"web": 20}}), replace(AFTER, pods=pods)) == objections
