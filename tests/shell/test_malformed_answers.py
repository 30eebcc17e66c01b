"""Whatever a node answers to any probe, it is a value or a FormatError: nothing that could end a command for the others."""

import importlib
import inspect
import pkgutil
import random
from typing import Any

import pytest

from fleetrecover import shell
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.runtime.container_facts import parse_container_facts
from fleetrecover.shell import containers, evidence, probes, snapshots as snapshot_commands
from fleetrecover.shell.base import Probe
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import inspect_dependents, read_restore_progress
from tests.odd import SEED, answer, every_probe, odd_answer, odd_value

PROBES = dict(every_probe())
ROUNDS = 150


def test_no_module_with_probes_is_forgotten() -> None:
    """A module of `shell/` that spells a probe is one of those that are tried here."""
    tried = {name.partition(".")[0] for name in PROBES}
    for found in pkgutil.iter_modules(shell.__path__):
        module = importlib.import_module(f"fleetrecover.shell.{found.name}")
        if "-> Probe[" in inspect.getsource(module):
            assert found.name in tried, f"tests/odd.py, every_probe: {found.name} is not among its modules"
    assert len(PROBES) >= 30


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("name", PROBES)
def test_any_answer_is_a_value_or_a_format_error(name: str) -> None:
    rng, probe = random.Random(f"{SEED} {name}"), PROBES[name]
    for _ in range(ROUNDS):
        result = answer(probe, odd_answer(rng, probe.command.script), odd_answer(rng, ""))
        try:
            probe.parse(result)
        except FormatError as error:
            assert error.message


@pytest.mark.long
def test_any_inspect_output_gives_a_container_or_a_handled_error() -> None:
    rng = random.Random(f"{SEED} inspect")
    sound = {"Id": "a", "Name": "/etcd", "Config": {"Image": "etcd", "Cmd": ["etcd"]}, "State": {}, "HostConfig": {}}
    for _ in range(1500):
        value = odd_value(rng)
        document: dict[str, Any] = {**sound, **(value if isinstance(value, dict) else {"State": value})}
        try:
            parse_container_facts(document, document if rng.random() < 0.3 else None)
        except FleetRecoverError as error:
            assert error.message


ODD_LISTINGS = {
    "size infinite": "real=/d\nsize=inf\n",
    "free not a number": "real=/d\nfree=nan\n",
    "real is no path": "real=d\n",
}
ODD_RUN_DIRS = {
    "Id a list": 'before=[{"Id":[1]}]',
    "State a word": 'before=[{"Id":"a","State":"x"}]',
    "retries a word": (
        'before=[{"Id":"a","HostConfig":{"RestartPolicy":{"Name":"on-failure","MaximumRetryCount":"x"}}}]'
    ),
    "dead a number": 'pin={"run":"r","cluster":"c","survivor":"s","started":"t","kind":"k","dead":5}',
    "revision infinite": (
        'proof={"revision":1e999,"hash":1,"compact_revision":1,"member_id":1,"cluster_id":1,"version":"3"}'
    ),
    "nested": "pin=" + "[" * 100_000,
}


@pytest.mark.parametrize("what", ODD_LISTINGS)
def test_a_listing_that_cannot_be_read_is_a_format_error(what: str) -> None:
    probe = probes.list_data_dir("/d")
    with pytest.raises(FormatError, match=r"data|number|real"):
        probe.parse(answer(probe, ODD_LISTINGS[what].encode()))


@pytest.mark.parametrize("what", ODD_RUN_DIRS)
def test_a_malformed_run_file_affects_only_that_run(what: str) -> None:
    """The listing is read all the same: the other runs, the hold and the data do not depend on it."""
    probe = probes.list_data_dir("/d")
    found = probe.parse(answer(probe, f"real=/d\nkeep=/d.fleetrecover/r1\n{ODD_RUN_DIRS[what]}\n".encode()))
    [keep] = found.run_dirs
    assert keep.problem
    assert keep.manifest is None
    assert keep.proof is None
    assert not keep.policies


def test_an_unreadable_lock_record_still_counts_as_a_lock() -> None:
    """A record that cannot be read still means that somebody holds the node."""
    for text in ("{}", '{"pid": 1e999}', "[]", '{"token":"t","run":"r","who":"w","host":"h","pid":[],"since":"s"}'):
        probe = probes.list_data_dir("/d")
        hold = probe.parse(answer(probe, f"real=/d\nhold={text}\n".encode())).hold
        assert hold is not None
        assert "cannot be read" in hold.who


SMALL: dict[str, tuple[Probe[Any], bytes]] = {
    "uid not finite": (probes.read_machine_identity(), b"clock=1\nuid=inf\n"),
    "clock not finite": (probes.read_machine_identity(), b"clock=inf\nuid=0\n"),
    "restarts a word": (inspect_dependents("docker", ["x"]), b"/x id running always 2026 many\n"),
    "file size a word": (snapshot_commands.read_file_size("/x"), b"many\n"),
    "last written a word": (snapshot_commands.read_last_write_time("/x"), b"long ago\n"),
    "free a word": (snapshot_commands.list_snapshot_dir("/x"), b"real=/x\nfree=much\n"),
    "note nested": (read_restore_progress(RunPaths("/d", "r1")), b"note=" + b"[" * 100_000 + b"\n"),
    "pieces not hexadecimal": (probes.read_byte_ranges("/x", [(0, 4)]), b"xyz\n"),
    "inspect of words": (containers.inspect_etcd_containers("docker", "etcd"), b'["x"]'),
    "State a list": (containers.inspect_container("docker", "etcd"), b'[{"State":[1]}]'),
}


@pytest.mark.parametrize("what", SMALL)
def test_a_format_error_names_the_probe_or_its_source(what: str) -> None:
    probe, text = SMALL[what]
    with pytest.raises(FormatError) as caught:
        probe.parse(answer(probe, text))
    assert caught.value.source


def test_a_non_ascii_digit_is_not_parsed_as_a_time() -> None:
    probe = evidence.read_last_write_times("/d")
    assert probe.parse(answer(probe, "² x\n".encode())) == ()


def test_a_parser_bug_is_named_in_the_format_error() -> None:
    def broken(_: Any) -> None:
        raise ZeroDivisionError("a fault of ours")

    probe = Probe(probes.read_machine_identity().command, broken)
    with pytest.raises(FormatError, match=r"machine: .*ZeroDivisionError at .*\.py:\d+: a fault of ours") as caught:
        probe.parse(answer(probe, b""))
    assert isinstance(caught.value.__cause__, ZeroDivisionError)
