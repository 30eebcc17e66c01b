"""States that no generator draws, from a fourth audit by hand: each was answered wrongly.

What real etcd does there was tried with 3.4.23 and 3.5.16, where a docstring says so.
"""

from __future__ import annotations

import ipaddress
import random
import re
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from fleetrecover.commands.evidence import CertificateBytes, CertificateFiles
from fleetrecover.commands.snapshots import RestoreState
from fleetrecover.decide.by_hand import to_stop
from fleetrecover.decide.certificates import read_certificate
from fleetrecover.decide.conclusion import combine
from fleetrecover.decide.dead import refuse_living_dead
from fleetrecover.decide.diagnosis import diagnose
from fleetrecover.decide.run_names import LAST
from fleetrecover.decide.surroundings import surroundings
from fleetrecover.decide.verdict import Hashes
from fleetrecover.decide.words import Remedy, Verdict, Wish
from fleetrecover.errors import FleetRecoverError, Refused, Undetermined
from fleetrecover.facts import Certificate, EtcdStatus, Problem, Survey
from fleetrecover.model import Fleet
from fleetrecover.snapshots.catalogue import make_catalogue, snapshot_finding
from fleetrecover.snapshots.prune import superfluous
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.planning.test_restore import make
from tests.planning.test_restore_resume import NEIGHBOURS, broken
from tests.snapshots.test_prune import HOURS, START, file, scheduled
from tests.worlds import lives
from tests.worlds.hosts import host_address, own_container
from tests.worlds.lives import on_disks
from tests.worlds.seams import Clock
from tests.worlds.typed import product, say, stopped, wiped  # noqa: F401 - pytest finds the fixture by its name
from tests.worlds.world import Hazard, World


def serving(size: int, writes: int = 20) -> World:
    return lives.serving(size, random.Random("a fourth audit"), writes)


# --- the best copy is hidden, and removed ---


def begun_beside_the_run(writes: int) -> tuple[World, str]:
    """n2 and n3 were wiped; `recover` was interrupted while n1's data lay aside. Whatever looks after etcd (`rke up`,
    Rancher's agent) finds no container called etcd, and makes one on each host, as it always does; then clients write.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    for effects in range(1, 40):
        tried = made.copy()
        tried.hazard = Hazard(effects, "interrupt")
        run = say(tried, "recover").plans[-1].run
        aside = run in tried.host("n1").kept and "original" in tried.host("n1").kept[run].parts
        if aside and all(host.disk is None for host in tried.hosts):
            break
    else:
        raise AssertionError("it never comes to that")
    assert not any(host.named("etcd") for host in tried.hosts)
    for host in tried.hosts:
        made_anew = replace(own_container(host.number, 3, tried.version), id=f"rke{host.number}")
        host.containers.append(made_anew)
        tried.start(host, made_anew.id)
    tried.settle()
    assert tried.leader() is not None
    tried.client_writes(writes)
    return tried, run


def test_a_run_is_not_closed_over_its_survivors_data_when_an_empty_cluster_was_begun_beside_it() -> None:
    """GRAVE. All data lies in the open run's `original/`. `diagnose` and `verify`: 0, "all 3 members are voters, healthy
    and agree"; `recover`: 0, "recovered", and closes the run; `clean` removes the only copy, without a question, as soon
    as the new cluster has more revisions than the old one had.
    """
    made, run = begun_beside_the_run(writes=40)
    before = on_disks(made)
    looked, again = say(made, "diagnose"), say(made, "recover")
    closed = made.host("n1").kept[run].finished
    cleaned = say(made, "clean", run=run)
    lost = len(before - on_disks(made))
    told = f"diagnose {looked.code}, recover {again.code}, clean {cleaned.code}: {lost} writes are on no disk any more"
    assert looked.code != 0 and not closed and not lost, told


def test_an_empty_cluster_beside_an_open_runs_data_is_not_called_healthy() -> None:
    """The same while the new cluster has fewer revisions: `diagnose` and `verify` say 0, "healthy", and `recover` ends with
    22 ("revision 1; n1 had 21"), "the same command again", for ever. The way back is `undo`, once those containers are away.
    """
    made, run = begun_beside_the_run(writes=0)
    possible = made.copy()
    stopped(possible)
    for host in possible.hosts:
        host.containers = [each for each in host.containers if each.name != "etcd"]  # docker rm etcd
    assert (say(possible, "undo", run=run).code, say(possible, "recover").code) == (0, 0)
    assert possible.leader() is not None
    looked = say(made, "diagnose")
    codes = [say(made, "recover").code for _ in range(3)]
    assert looked.code != 0, f"diagnose {looked.code}, {looked.message}; recover {codes}"


def test_an_undo_says_what_to_do_about_a_container_that_was_made_meanwhile() -> None:
    """As above; somebody stops those etcds, and types `undo`. The data is back in place, and then "the name etcd is taken":
    "when that is mended, give the same command again". `recover`: "undo ends it". Neither says `docker rm etcd`, nor takes
    the container away, as a fence of ours does with whatever it finds.
    """
    made, run = begun_beside_the_run(writes=0)
    stopped(made)
    codes = [say(made, "undo", run=run).code for _ in range(2)]
    again, looked = say(made, "recover"), say(made, "diagnose")
    told = " ".join(text for answer in (again, looked) for text, _, _ in answer.hints)
    assert codes[-1] == 0 or "docker r" in told, f"undo {codes}; recover {again.code} -> {again.hints[:1]}"


def test_prune_does_not_take_snapshots_of_a_clock_that_was_ahead_for_the_youngest() -> None:
    """GRAVE. For six hours the clocks were a year ahead. `snapshot prune --keep 6` keeps just the six snapshots of those
    hours, and removes every one that was taken since; `snapshot list` marks one of them as the newest. The script of the
    schedule knows of this ("a name that is yet to come was given by a wrong clock: oldest"), the command does not.
    """
    ahead = [replace(file("etcd1", scheduled((hour + 8760) * HOURS)), revision=100 + hour) for hour in range(6)]
    since = [replace(file("etcd1", scheduled(hour * HOURS)), revision=100 + hour) for hour in range(6, 18)]
    found = make_catalogue([*ahead, *since])
    gone = superfluous(found, 6, 0, START + timedelta(hours=18), HOURS).rows
    assert max(row.first.revision or 0 for row in gone) < 117, "the last snapshot that was taken goes"


def test_the_youngest_snapshot_is_named_too_where_an_older_one_has_more_revisions() -> None:
    """A snapshot was restored two days ago, since bad data had been written; this etcd cannot raise revisions. Now all disks
    are lost. "the best whole snapshot is" the one from before that restore, with the bad data and without the two days;
    the same after an `undo` of a restore that had raised them by 10^9. The youngest is not mentioned.
    """
    files = [
        replace(file("etcd1", scheduled(0)), revision=50_000),
        replace(file("etcd1", scheduled(48 * HOURS)), revision=48_000),
    ]
    told = snapshot_finding(make_catalogue(files), log_readable=False)
    assert told is not None
    assert files[1].name in f"{told.message} {told.advice}"


# --- what serves ---


@pytest.mark.parametrize("how", ["slow", "mute"])
def test_a_restore_does_not_fence_what_may_be_serving_unless_that_is_said(how: str) -> None:
    """GRAVE. All three run and name a leader, but reads time out (a slow disk); or etcdctl does not work there. `diagnose`
    blocks ("a member that goes on naming one proves that it lives with a quorum behind it"); `snapshot restore` stops all
    of them and puts the snapshot in place, without --replace-living and without a word that the cluster may serve.
    """
    fleet = broken(3, 0, 0, 0)
    seen = fleet.survey()
    nodes = []
    for number, node in enumerate(seen.nodes, 1):
        up = replace(node, containers=tuple(replace(each, state="running") for each in node.containers))
        why = "etcdserver: request timed out"
        slow = EtcdStatus("3.4.23", number, 7, 1, 3, 50, 30, 1, is_learner=False, healthy=False, problem=why)
        mute = Problem("command", "endpoint-status: etcdctl: not found")
        nodes.append(replace(up, status=slow) if how == "slow" else replace(up, status_problem=mute))
    seen = replace(seen, nodes=tuple(nodes))
    assert diagnose(seen, Wish()).verdict is Verdict.UNDETERMINED
    with pytest.raises((Refused, Undetermined)):
        make(seen)


def test_members_that_have_lost_their_wal_and_apply_no_write_are_not_healthy() -> None:
    """GRAVE. The WALs had a disk of their own, which was lost on all three; etcd has begun new ones beside the old databases.
    It answers every read, and applies no write before its log is as long as the old one was: each put times out (tried on
    real etcd 3.4.23 and 3.5.16, from which these numbers are). `diagnose` and `verify`: 0, "healthy", "Nothing to do".
    """
    nodes = []
    for number in (1, 2, 3):
        said = replace(surveys.status(number, healthy=True, leader=1, commit=8), revision=31)
        known = {"status": said, "members": surveys.members(1, 2, 3), "alarms": (), "hostname": f"etcd{number}"}
        begun = log(number, [(1, 3), (2, 5)], commit=7, writes=0)
        nodes.append(surveys.node(number, begun, db=surveys.database(31, applied=38), **known))
    seen = surveys.survey(*nodes)
    alike = Hashes(31, {node.name: (7, -1) for node in seen.nodes}, ())
    found = combine(seen, diagnose(seen, Wish()), alike, Wish())
    assert found.exit_code != 0, found.diagnosis.why


# --- rings ---


def readdressed(moved: int) -> World:
    """The last hosts of three have got new addresses, and so have their etcds' commands and the inventory; nothing is lost."""
    made = serving(3)
    for host in made.hosts:
        made.power(host, "off")
    for host in made.hosts[3 - moved :]:
        host.number += 3
        host.containers = [own_container(host.number, host.number, made.version)]
    made.fleet = Fleet("world", tuple(host_address(host.number) for host in made.hosts))
    for host in made.hosts:
        made.power(host, "")
    return made


def test_a_cluster_whose_hosts_have_all_got_new_addresses_is_brought_back() -> None:
    """GRAVE. No member finds another at the peer URLs that they know. "etcd runs, but could not be asked": "stop it, then run
    the same command again"; then "they can simply be started": "did not answer a linearizable read within 90 s": "run the
    same command again"; and from the beginning. `--survivor` does it in one go, and nobody says so.
    """
    made = readdressed(3)
    possible = made.copy()
    stopped(possible)
    assert say(possible, "recover", survivor="n5").code == 0
    answers = []
    for _ in range(3):
        stopped(made)  # as the hint says
        answers.append(say(made, "recover"))
    last = answers[-1]
    assert last.code == 0 or "--survivor" in last.hints[0][0], f"{last.code} {last.message} -> {last.hints[:1]}"


def test_a_member_whose_host_has_a_new_address_is_given_its_peer_url() -> None:
    """The same with two of three: where one of the two leads, it and the other never find each other (so on real etcd 3.4.23 and
    3.5.16). `recover` waits 90 s for the other and ends with 21, "run the same command again", each time. `member update` is
    all that is wanted, and quorum stands.
    """
    made = readdressed(2)
    while (leader := made.leader()) is None or leader.name == "n1":
        for trouble in ("off", ""):
            for host in made.hosts:
                made.power(host, trouble)
    codes = [say(made, "recover").code for _ in range(3)]
    assert codes[-1] == 0, codes


def test_who_was_stopped_as_we_say_starts_again_after_the_next_power_cut() -> None:
    """We say "`docker update --restart=no etcd && docker stop etcd`, then run the same command again" where etcd cannot be asked
    or is slow, or two sides serve. `recover` starts them and ends with 0, without a word; `verify`: 0, "Nothing to do". The next
    power cut takes the cluster away. Only a warning of `diagnose`, and a remark within a good check of `verify`, tell of it.
    """
    made = serving(3)
    line = to_stop(made.survey(), made.survey().nodes[0])
    for host in made.hosts:
        for container in host.containers:
            if "--restart=no" in line:
                host.change(container.id, restart_policy="no")
            made.stop(host, container.id)
    made.settle()
    assert say(made, "recover").code == 0
    looked = say(made, "verify")
    for trouble in ("off", ""):
        for host in made.hosts:
            made.power(host, trouble)
    assert made.leader() is not None or looked.code != 0, f"verify {looked.code}, and nothing starts after a reboot"


def test_the_last_run_is_the_one_that_was_last_also_where_a_bastions_clock_was_ahead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The first recovery was done from a laptop whose clock is some hours ahead, the second from the bastion. `undo --last`
    takes back the first, and both with it: the cluster is where it was before the first. The second alone cannot be undone:
    "came after": "undo the younger one first", which names the older.
    """
    made = serving(3, writes=10)
    for hours in (8, 0):
        monkeypatch.setattr(Clock, "count", hours * 60 + 10)
        wiped(made, "n2", "n3")
        assert say(made, "recover").code == 0
        made.client_writes(10)
    say(made, "undo", run=LAST)
    [disk] = [host.disk for host in made.hosts if host.disk is not None]
    assert len(disk.writes) >= 20, f"{len(disk.writes)} of the 20 writes from before the last run are in place"


def test_a_restore_is_finished_though_a_host_that_was_left_out_is_back() -> None:
    """n3 was declared dead; n1 and n2 serve the restored data, and the run is not closed yet (a check has failed, or it was
    interrupted). n3 is switched on. With `--dead n3`: "leave --dead n3 out"; without: "run r1 restores on n1, n2; now it would
    be n1, n2, n3": "undo r1, then restore anew"; `recover`: "finish it: the same snapshot restore again". Only an undo is
    left, which takes out what was written since.
    """
    fleet = broken(3, 0, 1, 0)
    fleet.do(fleet.plan(("n3",)).steps)
    assert all(fleet.node(name).serving for name in ("n1", "n2"))
    fleet.node("n3").accessible = True
    fleet.states["n3"], fleet.running["n3"] = RestoreState(), set(NEIGHBOURS)
    told = []
    for dead in ((), ("n3",)):
        try:
            refuse_living_dead(fleet.survey(), Wish(frozenset(dead)))
            fleet.plan(dead)
            return
        except FleetRecoverError as error:
            told.append(f"{error.message} -> {error.hint}")
    assert diagnose(fleet.survey(), Wish()).remedy is Remedy.BLOCKED
    pytest.fail("; ".join(told))


def test_a_static_pod_that_is_stopped_as_we_say_is_still_known(tmp_path: Path) -> None:
    """`mv …/manifests/etcd.yaml /root/ && mv …/manifests/etcd.yaml /root/`: the second one fails. And where it lies then we do
    not look: "n1 has no etcd pod, so its command is not known": "create it again as whatever made it does (RKE: `rke up`)".
    """
    seen = broken(1, 0, 0, 0).survey()
    seen = replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime="static-pod")))
    found = re.fullmatch(r'ssh \S+ "(.*)"', to_stop(seen, seen.nodes[0]))
    assert found is not None
    manifests = tmp_path / "manifests"
    (tmp_path / "root").mkdir()
    manifests.mkdir()
    (manifests / "etcd.yaml").write_text("kind: Pod")
    typed = found[1].replace("/etc/kubernetes/manifests", str(manifests)).replace("/root/", f"{tmp_path}/root/")
    done = subprocess.run(["sh", "-c", typed], capture_output=True, text=True, check=False)
    assert not (manifests / "etcd.yaml").exists()
    looked_at = (tmp_path / "manifests.fleetrecover" / "etcd.yaml").exists()
    assert done.returncode == 0 and looked_at, f"{found[1]}: {done.stderr.strip()}"


# --- certificates ---


def with_expired(seen: Survey) -> Survey:
    """Every host's certificate has expired, and so no etcdctl, and no peer, is let in."""
    late = Certificate(
        "/c.pem",
        "kube-etcd",
        not_before="2024-12-01T00:00:00Z",
        not_after="2025-12-01T00:00:00Z",
        expired=True,
        names=(),
        key_matches=True,
        ca_matches=True,
    )
    mute = Problem("command", "endpoint-status: x509: certificate has expired or is not yet valid")
    return replace(
        seen,
        nodes=tuple(
            replace(
                node,
                certificates=(late,),
                status=None,
                members=None,
                alarms=None,
                status_problem=mute if node.up else None,
            )
            for node in seen.nodes
        ),
    )


@pytest.mark.parametrize("runs", [True, False])
def test_expired_certificates_are_renewed_before_anything_is_stopped_or_started(runs: bool) -> None:
    """All certificates have expired; nothing else is wrong. "etcd runs, but could not be asked": "`docker update --restart=no
    etcd && docker stop etcd`, then run the same command again"; after that "they can simply be started", 90 s, and again.
    Where disks are lost, too, data is moved for a cluster that nobody can ask. A file that is missing blocks all of this.
    """
    made = serving(3)
    if not runs:
        stopped(made)
    found = diagnose(with_expired(made.survey()), Wish())
    first = found.refusal or found.cause
    assert first is not None and first.code == "certificate-expired", f"{found.remedy}: {first and first.advice}"
    assert found.verdict is (Verdict.UNDETERMINED if runs else Verdict.QUORUM_LOST)
    seen = with_expired(made.survey())
    one_less = replace(seen, nodes=(replace(seen.nodes[0], containers=()), *seen.nodes[1:]))
    assert diagnose(one_less, Wish()).verdict is found.verdict


def test_a_ca_that_has_expired_is_seen() -> None:
    """RKE1's and kubeadm's CAs live ten years, and a rotation gives certificates that outlive them. etcd refuses every peer and
    client then (tried on real etcd 3.5.16), and nothing is said of it: neither by `check`, nor by `diagnose`.
    """
    now = datetime(2026, 1, 2, tzinfo=UTC)
    authority, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())

    def issue(name: str, public: ec.EllipticCurvePublicKey, days: int) -> bytes:
        subject, issuer = (x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, each)]) for each in (name, "kube-ca"))
        built = x509.CertificateBuilder(issuer, subject, public, 7, now - timedelta(300), now + timedelta(days))
        named = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("10.0.0.1"))])
        return built.add_extension(named, critical=False).sign(authority, hashes.SHA256()).public_bytes(Encoding.PEM)

    files = CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    cert, ca = issue("kube-etcd", key.public_key(), 3000), issue("kube-ca", authority.public_key(), -1)
    read = read_certificate(CertificateBytes(files, cert, ca, None), now)
    seen = surveys.survey(surveys.node(1, certificates=(read,)))
    assert [found.code for found in surroundings(seen) if found.code.startswith("certificate")]
