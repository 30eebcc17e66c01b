"""Each kind of old name that the import hook serves."""

import inspect
from dataclasses import replace

from fleetrecover import steps as s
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


def test_a_star_import_has_the_old_names():
    namespace = {}
    exec("from fleetrecover.util.text import *", namespace)
    assert namespace["visible"] is namespace["escape_control_chars"]


def test_a_constructor_that_takes_old_arguments_shows_them_in_its_signature():
    cache = released("survey.reader", "ReadCache")
    arguments = inspect.signature(cache).bind(None, (), places={"n1": ("/d", "/w")}, attached="known")
    made = cache(*arguments.args, **arguments.kwargs)
    assert (made.hints.data_dirs, made.attached) == ({"n1": ("/d", "/w")}, "known")
