"""What is random in the tests is chosen once for all processes of a run, and told."""

from __future__ import annotations

import gc
import importlib
import os
import random
import re
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from hypothesis import settings

from fleetrecover.language import speak
from tests import long

settings.register_profile("no-clock", deadline=None)
settings.load_profile("no-clock")
"""No test fails by being slow: on a busy machine the first example of a test may take a second."""

SEED = "FLEETRECOVER_SEED"
WORLDS = "FLEETRECOVER_WORLDS"
"""Which random worlds are tried: the same ones with every change, to judge it and not the dice; others at night."""

LONGEST = ("e2e/test_snapshots", "e2e/test_recover", "e2e/test_faults", "e2e/test_undo", "e2e/", "lab/", "remote/")
"""The files that take longest, as measured, in the order in which they are begun: several processes end together then."""


MORE_OF_THE_SAME = re.compile(
    r"\[(?:.*-)?(?:bash|busybox)(?:-.*)?\]$"  # in one shell is enough for a minute
    r"|commands/test_wal_dir\.py::(?!test_in_every_shell)"
    r"|tests/test_seeding\.py"
    r"|decide/test_(?:resume|names_resume|reseed_resume|reseed_undo)\.py::.*(?:\[4-|3\.3\.25)"
    r"|decide/test_units\.py::test_undo_after_every_effect"
    r"|decide/test_undo\.py::test_undo_after_every_effect\[(?:4-|.*wal apart)"
    r"|deploy/test_deploy\.py::test_the_role_gathers"  # a real Ansible, twice
    r"|remote/test_ssh_worlds\.py|simulation/test_simulation\.py::test_(?:logs_that_are_read_by|the_old_electorates|disks_that_were)"
    r"|language/test_catalogue\.py::test_little"
    r"|site/test_pages\.py"  # every page is made for it
    r"|commands/test_snapshots\.py::test_(?:a_clock_that_was_ahead|ages_mean|it_removes_nothing_when|it_goes_on_where)"
    r"|worlds/test_worlds\.py::test_lives|report/test_in_a_browser\.py|mutation/test_(?:run\.py|equivalent\.py::test_every_entry)"
    r"|remote/test_script\.py::test_what_a_login|etcd/test_outcomes\.py.*wal, 3\.[67].*resealed"
)
"""What `make check` leaves to `make test`, to stay under a minute: tests whose like in small it has."""


AT_NIGHT = re.compile(
    r"(?:e2e/|etcd/test_real_).*\[(?:.*-)?3\.[67]\."  # these two are built from their sources, which takes minutes; the files
    r"|etcd/test_stores\.py::test_(?:promotions|what_3_5|v2_keys|a_ghost)"  # that they have written are read with every change
    r"|e2e/test_(?:"
    r"again\.py|faults\.py|faults_and_undo\.py|login_shells\.py|wal_dir\.py|old_servers\.py|offline\.py|snapshots_refused\.py"
    r"|breaks\.py::test_15|crio\.py|data_directories\.py"
    r"|distributions\.py::test_(?:two_disks_of_three_are_lost\[rke2|an_etcd)"
    r"|drill\.py::test_a_drill_beside"
    r"|fencing\.py::test_(?:two_that_were_declared|fenced_nodes|rke_that)"
    r"|findings\.py::test_a_disk_that"
    r"|logins\.py|names_and_managers\.py"
    r"|networks\.py::test_the_jump_host"
    r"|recover\.py::test_(?:two_of_three|three_of_five|an_unreachable|a_replaced_host|two_members_with)"
    r"|repair\.py::test_(?:a_wiped_member_is_replaced\[3\.5|a_stopped|two_of_three|all_three|one_wiped_and)"
    r"|reseed\.py::test_(?:a_majority_lost\[3-3\.6|one_that_remains)"
    r"|runtimes\.py::test_(?:two_disks|the_contract\[docker)"
    r"|several\.py::test_two_disks"
    r"|snapshots\.py::test_everything_lost\[3\.3"
    r"|snapshots_kept\.py::test_(?:onto|fewer|killed_and_undone)"
    r"|snapshots_scheduled\.py"
    r"|static_pod\.py::test_(?:two_disks_of_three_are_lost\[reset|one_that_lost|a_host_without|the_contract)"
    r"|systemd\.py::test_(?:two_disks_of_three_are_lost\[reseed|one_disk|a_new_host|the_same_command)"
    r"|trial\.py::test_what_a_killed"
    r"|undo\.py::test_(?:clean|undo_starts|a_killed_holder|two_operators)"
    r"|units\.py|versions\.py::test_what_joins"
    r")"
    r"|etcd/test_real_etcd\.py::.*(?:3\.3\.25|3\.4\.23|3\.5\.16)\]|etcd/test_real_seed\.py::.*3\.4\.23"
    r"|decide/test_(?:units|undo|undo_interrupted|reseed_undo|resume|reseed_resume)\.py::.*\[[456]-"
    r"|commands/test_wal_dir\.py::.*another filesystem|drafts/test_ansible_agrees\.py.*\[100\]"
    r"|decide/test_names_resume\.py::.*3\.3\.25|worlds/test_worlds\.py::test_worlds\[[123]\]"
    r"|test_audit\.py.*_real\]"
    r"|test_installed\.py|deploy/test_deploy\.py::test_the_role_gathers|simulation/test_simulation\.py::test_logs_that_are_read_by"
    r"|cases/test_own\.py::test_as_ansible_reads_it\[own-k-(?:host|option|vars)"
    r"|lab/test_real\.py::.*(?:version_that_is_not|\[when|\[while|another_version|everything_broken|minority|\[docker,systemd)"
    r"|test_seeding\.py::test_(?:what_lies_ready|the_connection_lost_at_every_command\[before)"
)
"""What `make test` leaves to `make nightly`, to end within 18 minutes on two cores: of each kind at least one stays."""

for _command in sorted(Path(__file__).parents[1].glob("fleetrecover/cli*.py")):
    # a command is loaded when first typed: one that a test loads would keep what that test has put in place of `cli`'s
    importlib.import_module(f"fleetrecover.{_command.stem}")


@pytest.fixture(autouse=True)
def _english() -> Iterator[None]:
    """Whatever language a test has spoken, the next one speaks English."""
    yield
    speak("en")


def pytest_configure(config: pytest.Config) -> None:
    """Choose the seed before any worker is started; the workers see it in their environment."""
    os.environ.setdefault(SEED, str(random.SystemRandom().randrange(10**6)))
    os.environ.setdefault(WORLDS, "1")
    os.environ["LANGUAGE"] = "en"  # whoever runs them may have another locale


def pytest_sessionstart(session: pytest.Session) -> None:
    """Told at the beginning, so that a failure can be had again."""
    if not hasattr(session.config, "workerinput"):
        session.config.get_terminal_writer().line(f"{SEED}={os.environ[SEED]}")


_cases: Counter[str] = Counter()
_short = long.known()


@pytest.hookimpl(tryfirst=True)
def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark as long or slow what is more of the same; here, so that `-m` sees it."""
    test = item.nodeid.partition("[")[0]
    _cases[test] += 1
    beyond = _cases[test] - _short.get(test, sys.maxsize)
    if beyond > 0 or MORE_OF_THE_SAME.search(item.nodeid):
        item.add_marker(pytest.mark.long)
    if (beyond > 0 and beyond % 2 == 0) or AT_NIGHT.search(item.nodeid):  # of what is long, every second case
        item.add_marker(pytest.mark.slow)


def pytest_collection_finish() -> None:
    """Thousands of tests are there until the end: nothing gained by looking through them with every collection of garbage."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(50_000, 20, 20)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Begin with what takes longest; the order within a file stays. (xdist keeps it: --no-loadscope-reorder.)"""
    items.sort(key=lambda item: next((n for n, part in enumerate(LONGEST) if part in item.nodeid), len(LONGEST)))
    items[:] = dealt(items, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))


def dealt(items: Sequence[pytest.Item], workers: int) -> list[pytest.Item]:
    """In such an order that each of the parts, one a worker, into which xdist cuts it has its share of the files on the lab.

    They come first in each. Those wait for elections half of their time; what only computes is left for the end, when
    whoever is idle takes it from the others.
    """
    files = list(dict.fromkeys(item.path for item in items if item.get_closest_marker("lab")))
    place = {path: number % workers for number, path in enumerate(files)}
    rest = [item for item in items if item.path not in place]
    found: list[pytest.Item] = []
    for worker in range(workers):
        mine = [item for item in items if place.get(item.path) == worker]
        size = (len(items) - len(found)) // (workers - worker)
        free = max(0, size - len(mine))
        found += [*mine, *rest[:free]]
        rest = rest[free:]
    return found
