"""A pytest plugin: runs the suite once to see which test reaches which statement, then each mutant against just those tests.

A mutant lives in a forked child: its function's code is exchanged there, so nothing is imported anew and nothing is
written. Tests that are quick and about little else go first, and the sooner the more mutants they have killed. It is killed
by the first test that fails, or by taking far more of the processor than its tests did without it. One that outlives all the
tests that `timeout` allows for has lived: what is told is a lower bound of what the suite notices.

A test's first kill is believed only when the same tests pass in such a child without any mutant: one that cannot be run twice, or
after a fork, would else kill all that it reaches.
"""

import builtins
import functools
import gc
import importlib
import json
import mmap
import os
import random
import resource
import signal
import struct
import sys
import time
from bisect import bisect
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from itertools import accumulate
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any, TextIO

import hypothesis
import pytest
from _pytest.runner import runtestprotocol

from tests.mutation.operators import Mutant, mutants, mutated_code, name_of, watched_code
from tests.mutation.typed import refused

CodeKey = tuple[str, int, str]
Function = tuple[str, int]
"""Its file, and the line on which its code begins."""
Statement = tuple[str, int, int]
"""Its file, the line on which its function's code begins, and its own."""

KILLED, LIVED, NOT_MADE = 0, 3, 4
GLANCE = 1.0
"""Seconds of tests before the type checker is asked: of what lives so long it refuses half, and sooner than further tests do."""
TELL = 200
"""After so many mutants it is said how far it is: they are taken as they were drawn, so that a part is a sample, too."""
MORE_TIME = 5.0
"""A mutant with which a test takes so many times the processor's time (and some seconds) hangs; a busy machine does not."""
MEMORY = 6 << 30
"""Bytes that a child may have: a loop that a mutant has made endless must not take the machine down."""
REACHED = "__reached_by_a_test__"


@dataclass
class Trial:
    """A child at work. With `control` it runs the tests that have killed the mutant, without it."""

    mutant: Mutant
    tests: list[int]
    control: bool = False
    progress: mmap.mmap = field(default_factory=lambda: mmap.mmap(-1, 4))  # the child writes it

    @property
    def begun(self) -> list[int]:
        """The tests that the child has begun: the last is the one at which it has ended."""
        return self.tests[: struct.unpack("I", self.progress)[0]]


@dataclass
class Runner:
    """One run over the mutants of `paths`. `sample`: how many of them, drawn by `seed`; 0 means all.

    `timeout`: for how many seconds of tests a mutant is run, the quickest tests first. `again`: just those of these names
    (`name_of`). `types`: whether the type checker is asked, too.
    """

    paths: tuple[Path, ...]
    sample: int
    seed: int
    jobs: int
    out: Path
    timeout: float = 60.0
    again: frozenset[str] = frozenset()
    types: bool = True
    lines: Mapping[Path, Collection[int]] | None = None  # if given, only the mutants on these lines
    reached: dict[Statement, set[int]] = field(default_factory=lambda: defaultdict(set))
    took: dict[int, float] = field(default_factory=dict)
    wide: dict[int, int] = field(default_factory=dict)  # how many statements each test reaches
    killed: Counter[int] = field(default_factory=Counter)  # how many mutants each test has killed
    killed_in: dict[Function, set[int]] = field(default_factory=lambda: defaultdict(set))
    unfit: set[int] = field(default_factory=set)  # tests that fail without any mutant
    lived: list[Mutant] = field(default_factory=list)

    def pytest_configure(self, config: pytest.Config) -> None:
        """The mark of pytest-timeout, which is left out: its alarm is that of a mutant's child."""
        config.addinivalue_line("markers", "timeout(seconds): as pytest-timeout has it; not kept here")

    def pytest_sessionstart(self) -> None:
        """A failure need not be made small, and what kills must do so each time."""
        phases = (hypothesis.Phase.explicit, hypothesis.Phase.generate)
        hypothesis.settings.register_profile("mutants", deadline=None, phases=phases, derandomize=True)
        hypothesis.settings.load_profile("mutants")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Instead of pytest's own loop."""
        screen = os.fdopen(os.dup(2), "w", buffering=1)
        gc.unfreeze()  # what is frozen is not among its objects, and the functions are looked for there
        broken = self.watch(session)
        session.testsfailed = len(broken)
        for number in broken:
            self.dismiss(session, number, screen)
        chosen = self.choose()
        print(f"{len(chosen)} mutants, seed {self.seed}, {len(session.items)} tests", file=screen)
        lived = chosen
        if self.types:
            lived = self.run(session, lived, min(GLANCE, self.timeout), screen)
            untyped = set(refused(lived))
            print(f"{len(untyped)} of {len(lived)} that lived so far are refused by the type checker", file=screen)
            lived = [mutant for mutant in lived if mutant not in untyped]
        self.lived = lived = self.run(session, lived, self.timeout, screen)
        for mutant in lived:
            print(f"lived: {mutant.told}", file=screen)
        killed = len(chosen) - len(lived)
        share = 100 * killed / max(len(chosen), 1)
        print(f"{killed} of {len(chosen)} mutants killed, {share:.1f} %, seed {self.seed}", file=screen)
        for path in self.paths:
            of, living = (sum(1 for mutant in some if mutant.path == path) for some in (chosen, lived))
            if of:
                print(f"{path}: {of} mutants, {of - living} killed, {living} lived", file=screen)
        return True

    def dismiss(self, session: pytest.Session, number: int, screen: TextIO) -> None:
        """That test would kill every mutant."""
        print(f"fails without any mutant, so it judges none: {session.items[number].nodeid}", file=screen)
        self.unfit.add(number)

    # --- the first pass ---

    def watch(self, session: pytest.Session) -> set[int]:
        """Run every test, noting what it reaches and how long it takes. Returns which ones failed."""
        failed: set[int] = set()
        plain = self.tell_of_statements()
        for number, item in enumerate(session.items):
            places: set[Statement] = set()
            setattr(builtins, REACHED, places.add)
            following = session.items[number + 1] if number + 1 < len(session.items) else None
            begun = time.monotonic()
            reports = runtestprotocol(item, log=False, nextitem=following)
            self.took[number] = time.monotonic() - begun
            for report in reports:
                if report.failed:
                    failed.add(number)
                    print(report.longreprtext, file=sys.__stderr__)
            self.wide[number] = len(places)
            for place in places:
                self.reached[place].add(number)
        for function, code in plain:
            function.__code__ = code
        if not self.reached:
            raise pytest.UsageError("no test enters any function of these files: nothing would notice a mutant")
        return failed

    def tell_of_statements(self) -> list[tuple[FunctionType, CodeType]]:
        """Let every function of `paths` tell which of its statements are reached; returns what they were."""
        for path in self.paths:
            importlib.import_module(".".join(path.resolve().relative_to(Path.cwd()).with_suffix("").parts))
        functions = _functions()
        plain = []
        for path in self.paths:
            for code in watched_code(path, path.read_text(), REACHED).values():
                for function in functions.get(_key(code), []):
                    plain.append((function, function.__code__))
                    function.__code__ = code
        return plain

    def choose(self) -> list[Mutant]:
        found = [mutant for path in self.paths for mutant in mutants(path, path.read_text())]
        if self.lines is not None:
            found = [mutant for mutant in found if mutant.line in self.lines[mutant.path]]
        if self.again:
            return [mutant for mutant in found if name_of(mutant.told) in self.again]
        if self.sample and self.sample < len(found):
            found = random.Random(self.seed).sample(found, self.sample)
        return found

    # --- the mutants ---

    def run(self, session: pytest.Session, chosen: list[Mutant], timeout: float, screen: TextIO) -> list[Mutant]:
        """Those that outlive so many seconds of tests. Raises RuntimeError where one cannot be put in place."""
        gc.unfreeze()
        for cache in _caches():  # what they have answered without any mutant
            cache.cache_clear()
        functions = _functions()
        gc.freeze()  # a child's collection of garbage would copy every page
        running: dict[int, Trial] = {}
        lived: list[Mutant] = []
        done = 0
        waiting = list(reversed(chosen))
        with self.out.open("w", buffering=1) as out:
            while waiting or running:
                while waiting and len(running) < self.jobs:
                    mutant = waiting.pop()
                    begun = Trial(mutant, self.judges(mutant, timeout))
                    running[self.start(session, begun, functions)] = begun
                pid, status = os.wait()
                if pid not in running:
                    continue  # a child that a test has left behind
                trial, code = running.pop(pid), os.waitstatus_to_exitcode(status)
                if code == NOT_MADE:
                    raise RuntimeError(f"it could not be put in place: {trial.mutant.told}")
                if trial.control and code != LIVED:
                    self.dismiss(session, trial.begun[-1], screen)
                    waiting.append(trial.mutant)
                    continue
                if code != LIVED and not self.killed[trial.begun[-1]]:
                    control = Trial(trial.mutant, trial.begun, control=True)
                    running[self.start(session, control, functions)] = control
                    continue
                if code == LIVED and not trial.control:
                    lived.append(trial.mutant)
                    out.write(json.dumps({"lived": trial.mutant.told}, ensure_ascii=False) + "\n")
                else:
                    self.killed[trial.begun[-1]] += 1
                    self.killed_in[_function(trial.mutant)].add(trial.begun[-1])
                done += 1
                if done % TELL == 0:
                    print(f"{done} of {len(chosen)} done, {len(lived)} lived", file=screen)
        return sorted(lived, key=lambda mutant: (str(mutant.path), mutant.line, mutant.number))

    def start(self, session: pytest.Session, trial: Trial, functions: dict[CodeKey, list[FunctionType]]) -> int:
        """Fork a child for it; returns its pid."""
        pid = os.fork()
        if pid:
            return pid
        code = NOT_MADE
        try:
            os.setpgid(0, 0)
            null = os.open(os.devnull, os.O_RDWR)
            for stream in (0, 1, 2):
                os.dup2(null, stream)
            for kind in (signal.SIGALRM, signal.SIGPROF):
                signal.signal(kind, signal.SIG_DFL)
            resource.setrlimit(resource.RLIMIT_DATA, (MEMORY, MEMORY))
            if not trial.control:
                exchanged = mutated_code(trial.mutant, trial.mutant.path.read_text())
                for each in functions.get(_key(exchanged), []):
                    _exchange(each.__code__, exchanged, functions)
            code = KILLED  # also by what pytest does not take for a failure, as KeyboardInterrupt
            if self.passes(session, trial):
                code = LIVED
        finally:
            os._exit(code)

    def judges(self, mutant: Mutant, timeout: float) -> list[int]:
        """So many seconds of the tests that reach it. Those first that are quick, about little else, and have killed its like."""
        function = _function(mutant)
        tests = self.reached.get((*function, mutant.statement))
        if not tests:  # it may have run when its module was loaded, and what it made is used since
            code = mutated_code(mutant, mutant.path.read_text())
            makes = any(isinstance(each, CodeType) for each in code.co_consts)
            tests = {n for place, found in self.reached.items() if makes and place[0] == function[0] for n in found}
        near = self.killed_in[function]

        def cost(n: int) -> float:
            return (0.001 + self.took[n]) * self.wide[n] / (1 + self.killed[n]) / (100 if n in near else 1)

        ordered = sorted(tests - self.unfit, key=cost)
        return ordered[: max(1, bisect(list(accumulate(self.took[n] for n in ordered)), timeout))]

    def passes(self, session: pytest.Session, trial: Trial) -> bool:
        for at, number in enumerate(trial.tests, 1):
            struct.pack_into("I", trial.progress, 0, at)
            following = session.items[trial.tests[at]] if at < len(trial.tests) else None
            signal.setitimer(signal.ITIMER_PROF, MORE_TIME * self.took[number] + 5)
            signal.alarm(120)  # one that waits for ever takes no time of the processor
            if any(report.failed for report in runtestprotocol(session.items[number], log=False, nextitem=following)):
                return False
        return True


def _function(mutant: Mutant) -> Function:
    return str(mutant.path.resolve()), mutant.first_line


def _key(code: CodeType) -> CodeKey:
    """The code that evaluates a function's annotations or type parameters begins on the same line, under another name."""
    return code.co_filename, code.co_firstlineno, code.co_qualname


def _exchange(old: CodeType, new: CodeType, functions: dict[CodeKey, list[FunctionType]]) -> None:
    """Give every function of the old code the new one, and those that it has made the new one's."""
    inner = ([each for each in code.co_consts if isinstance(each, CodeType)] for code in (old, new))
    for function in functions.get(_key(old), []):
        if function.__code__ is old:
            function.__code__ = new
    for one, other in zip(*inner, strict=False):
        if (one.co_name, one.co_freevars) == (other.co_name, other.co_freevars):
            _exchange(one, other, functions)


def _caches() -> list[Any]:
    """Every cache of a function of ours."""
    found = [each for each in gc.get_objects() if isinstance(each, functools._lru_cache_wrapper)]
    return [each for each in found if str(each.__module__).partition(".")[0] in ("fleetrecover", "tests")]


def _functions() -> dict[CodeKey, list[FunctionType]]:
    """Every function object that is alive, by where its code begins; one may stand in several (a decorator's copies)."""
    found: dict[CodeKey, list[FunctionType]] = defaultdict(list)
    for each in gc.get_objects():
        if isinstance(each, FunctionType) and isinstance(each.__code__, CodeType):
            found[_key(each.__code__)].append(each)
    return found
