"""Settings for every test: the random seeds, the `sampled` marker, and the order in which tests start."""

import gc
import importlib
import os
import random
import signal
from collections import Counter
from collections.abc import Iterator, Sequence

import pytest
from hypothesis import settings

from fleetrecover.lab import gobuild
from fleetrecover.language import set_language
from fleetrecover.util import secrets, signals

pytest.register_assert_rewrite("tests.e2e.builders", "tests.e2e.past", "tests.e2e.pods", "tests.worlds.undone")
pytest_plugins = ["tests.machine", "tests.slices"]

SEED = "FLEETRECOVER_SEED"
WORLDS = "FLEETRECOVER_WORLDS"
"""Which random worlds are tried: the same ones with every change, to judge it and not the dice; others at night."""

for _command in ("root", "subcommands.lab", "subcommands.snapshot"):
    # Import these now: a module that is first imported during a test would keep that test's patches for good.
    importlib.import_module(f"fleetrecover.cli.{_command}")


@pytest.fixture(autouse=True)
def _english() -> Iterator[None]:
    """Whatever language a test has spoken, the next one speaks English."""
    yield
    set_language("en")


@pytest.fixture(autouse=True)
def _no_ending_run() -> Iterator[None]:
    """A run that one test has closed absorbs no signal of the next."""
    yield
    signals.heed_signals()


@pytest.fixture(autouse=True)
def _no_known_passwords() -> Iterator[None]:
    """One test's passwords, such as "wrong", are not masked in the files of the next."""
    yield
    secrets.clear_secrets()


@pytest.fixture(autouse=True)
def _no_go_build(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fail a test that would compile etcd, unless it is marked `slow`."""

    def refuse(version: str, *_: object) -> None:
        pytest.fail(f"etcd {version} takes minutes to compile: mark this test slow")

    with pytest.MonkeyPatch.context() as patch:
        if not request.node.get_closest_marker("slow"):
            patch.setattr(gobuild, "build_etcd", refuse)
        yield


def pytest_configure(config: pytest.Config) -> None:
    """Leave out slow tests unless `-m` or FILE::TEST asks for them, and choose the seeds."""
    names_a_test = any("::" in argument for argument in config.args)
    if not config.option.markexpr and not names_a_test:
        config.option.markexpr = "not slow"
    os.environ.setdefault(SEED, str(random.SystemRandom().randrange(10**6)))
    os.environ.setdefault(WORLDS, "1")
    # Every machine draws CI's examples, with no deadline. `--hypothesis-seed=N` draws others.
    fixed = config.getoption("hypothesis_seed") is None
    settings.register_profile("everywhere", settings.get_profile("ci"), derandomize=fixed)
    settings.load_profile("everywhere")
    os.environ["LANGUAGE"] = "en"  # whoever runs them may have another locale


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Print the seed, so that a failure can be repeated. This runs before the workers start."""
    if not hasattr(session.config, "workerinput"):
        session.config.get_terminal_writer().line(f"{SEED}={os.environ[SEED]}")
        # A background job ignores Ctrl-C, and so would every process that a test interrupts.
        signal.signal(signal.SIGINT, signal.default_int_handler)


_cases: Counter[str] = Counter()


@pytest.hookimpl(tryfirst=True)
def pytest_itemcollected(item: pytest.Item) -> None:
    """Turn `sampled(first)` into `long` and `slow` on each case, early enough for `-m` to see them.

    The first `first` cases keep their tier. Of the others, one in ten is long and the rest are slow.
    """
    marker = item.get_closest_marker("sampled")
    if marker is None:
        return
    test = item.nodeid.partition("[")[0]
    beyond = _cases[test] - marker.kwargs["first"]
    _cases[test] += 1
    if beyond >= 0:
        item.add_marker(pytest.mark.slow if beyond % 10 else pytest.mark.long)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Iterator[None]:
    """Take a worker's labs down when it turns to other tests. Idle clusters would use the processor until the run ends."""
    labs = (getattr(item, "funcargs", None) or {}).get("labs", {})
    yield
    if nextitem is not None and nextitem.path != item.path and "labs" not in nextitem.fixturenames:
        while labs:
            labs.popitem()[1].down()


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Keep the garbage collector away from the modules and the collected tests, which live until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 20, 20)
        gc.enable()


def pytest_sessionfinish() -> None:
    """pytest collects garbage five times on its way out, which takes seconds with the syntax trees that tests have cached."""
    gc.freeze()


FLEET_WORKERS = 2
"""A cluster uses the processor for as long as it runs, so more of them at once make each test cost more."""
LONGEST = (
    "test_kubernetes.py",
    "test_undelete.py",
    "test_drill.py",
    "test_large_data.py",
    "test_recover.py",
    "test_lint.py",
    # These cache the parsed sources. At the head of a worker's part, no other worker takes half of them and parses again.
    "test_releases.py",
    "test_layers.py",
    "test_catalogue.py",
    "test_manual.py",
)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Start with the longest files, then the other lab tests, so that workers end together.

    The order within a file stays, and xdist keeps the whole order (--no-loadscope-reorder).
    """
    on_the_lab = {item.path for item in items if item.get_closest_marker("lab")}
    items.sort(key=lambda item: (item.path.name not in LONGEST, item.path not in on_the_lab))
    items[:] = dealt(items, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))


def dealt(items: Sequence[pytest.Item], workers: int) -> list[pytest.Item]:
    """Order the tests for xdist, which gives each worker one equal part: the first parts begin with the tests on a fleet.

    Those workers reuse their labs, and the others compute while a cluster waits. An idle worker takes over the end of a part.
    """
    files = list(
        dict.fromkeys(item.path for item in items if "fleet" in item.fixturenames and item.get_closest_marker("lab"))
    )
    place = {path: number % min(workers, FLEET_WORKERS) for number, path in enumerate(files)}
    rest = [item for item in items if item.path not in place]
    found: list[pytest.Item] = []
    for worker in range(workers):
        mine = [item for item in items if place.get(item.path) == worker]
        size = (len(items) - len(found)) // (workers - worker)
        free = min(len(rest), max(0, size - len(mine)))
        if mine:  # it gets the last tests, and leaves the other lab tests to workers that can start them now
            found += [*mine, *rest[len(rest) - free :]]
            del rest[len(rest) - free :]
        else:
            found += rest[:free]
            del rest[:free]
    return found
