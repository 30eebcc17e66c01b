"""Each kind of old name that the import hook serves."""

import inspect
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from fleetrecover import steps as s
from fleetrecover._legacy.moved import MOVED
from fleetrecover._legacy.renamed import ATTRIBUTES
from fleetrecover.commands.paths import RunPaths
from tests.compat.test_wrappers import released
from tests.fakes import surveys


def test_a_renamed_function_answers_to_its_old_module_name_and_keywords():
    effective = released("flows.observe", "effective")
    assert effective is released("flows.recovery.observe", "merge_dead_hosts")
    options = released("cluster.options", "RecoverOptions")(dead=frozenset({"n3"}))
    survey = surveys.survey(surveys.node(1))
    assert effective(wish=options, survey=survey).dead == {"n3"}


def test_a_renamed_field_is_read_set_and_replaced_under_its_old_name():
    wait = released("report.waits", "Wait")("n1", "a leader", 0.0, told=True)
    assert wait.told is wait.was_reported is True
    assert replace(wait, told=False).was_reported is False
    wait.told = False
    assert wait.was_reported is False


def test_a_method_that_is_overridden_under_its_old_name_is_still_called():
    class Louder(s.RemoveOurs):
        def told(self):
            return super().told().upper()

    arguments = ("n1", RunPaths("/d.fleetrecover", "r1"), "/d", ("etcd-reset",))
    assert Louder(*arguments).describe_result() == s.RemoveOurs(*arguments).describe_result().upper()
    assert Louder(*arguments).describe_result() != s.RemoveOurs(*arguments).describe_result()


def test_an_override_in_a_mixin_counts_only_if_the_mixin_comes_first():
    class Mixin:
        def told(self):
            return "mixed in"

    class First(Mixin, s.RemoveOurs): ...

    class Last(s.RemoveOurs, Mixin): ...

    arguments = ("n1", RunPaths("/d.fleetrecover", "r1"), "/d", ("etcd-reset",))
    assert First(*arguments).describe_result() == "mixed in"
    assert Last(*arguments).describe_result() == s.RemoveOurs(*arguments).describe_result()


def test_an_override_gets_the_keywords_of_its_own_release():
    driver = released("apply.driver", "Driver")

    class Old(driver):
        def act_all(self, step, acts, then=(), *, passing=True):
            return passing

    class New(driver):
        def run_actions(self, step, action_list, then_probes=(), *, retry_transient=True):
            return retry_transient

    class Grandchild(Old): ...

    for cls in (Old, New, Grandchild):
        made = cls(surveys.survey(surveys.node(1)), None, "token", None, None)
        assert made.run_actions(None, [], retry_transient=False) is False


def test_a_dataclass_that_adds_a_field_takes_old_and_new_keywords():
    @dataclass
    class WithTicket(released("report.waits", "Wait")):
        ticket: str = ""

    old = WithTicket("n1", "a leader", 0.0, told=True, ticket="T-1")
    assert old == WithTicket("n1", "a leader", 0.0, was_reported=True, ticket="T-1")
    assert replace(old, told=False).was_reported is False


@pytest.mark.long
def test_mypy_knows_the_old_names_of_the_documented_modules(tmp_path):
    lines = []
    for key in ("survivor.choice", "survivor.candidates", "etcd.wal", "etcd.log", "tasks"):
        names = MOVED.get(key, {}).get(key, "").split()
        names += [f"{cls}.{entry}" for cls, entries in ATTRIBUTES.get(key, {}).items() for entry in entries.split()]
        lines += [f"import fleetrecover.{key}", *(f"fleetrecover.{key}.{name.partition('=')[0]}" for name in names)]
    (tmp_path / "program.py").write_text("\n".join(lines))
    command = [sys.executable, "-m", "mypy", tmp_path / "program.py"]
    done = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


def test_a_star_import_has_the_old_names():
    namespace = {}
    exec("from fleetrecover.util.text import *", namespace)
    assert namespace["visible"] is namespace["escape_control_chars"]


def test_a_constructor_that_takes_old_arguments_shows_them_in_its_signature():
    cache = released("survey.reader", "ReadCache")
    arguments = inspect.signature(cache).bind(None, (), places={"n1": ("/d", "/w")}, attached="known")
    made = cache(*arguments.args, **arguments.kwargs)
    assert (made.hints.data_dirs, made.attached) == ({"n1": ("/d", "/w")}, "known")
