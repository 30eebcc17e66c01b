"""If etcd's authentication is on, a command asks once for root's password, and starts over without a second SSH login."""

from dataclasses import replace

import pytest

import fleetrecover.flows.recovery.observe
import fleetrecover.flows.undelete.flow
from fleetrecover.cli.context import require_confirmation
from fleetrecover.errors import Refused
from fleetrecover.model import Command
from tests.cli.builders import CONFIRM, LOGIN, flat, type_on_terminal
from tests.fakes.transport import failed
from tests.golden.fleets import lost, serving, wiped_last
from tests.golden.stage import Situation

PASSWORD = "Password of etcd user root: "
DENIAL = "etcdserver: user name is empty"


def denying(survey):
    """The survey of an etcd without TLS, for a client that names no user."""
    nodes = (
        replace(node, status=replace(node.status, healthy=False, problem=DENIAL), members=None) if node.status else node
        for node in survey.nodes
    )
    return replace(survey, nodes=tuple(nodes))


def with_authentication(survey, certificate=""):
    nodes = (
        replace(node, etcd_user=certificate, db=node.db and replace(node.db, auth_enabled=True, admins=("root",)))
        for node in survey.nodes
    )
    return replace(survey, nodes=tuple(nodes))


def type_with_authentication(survey, line, password, directory, *, certificate="", **options):
    survey = with_authentication(survey, certificate)

    def take_survey(fleet, *_, **__):
        return replace(survey, fleet=fleet) if fleet.etcd.user or certificate else denying(survey)

    patches = [(fleetrecover.flows.recovery.observe, "take_survey", take_survey)]
    return type_on_terminal(Situation(survey), line, {PASSWORD: password}, directory, patches=patches, **options)


@pytest.mark.parametrize("fleet", [wiped_last(serving()), lost(), lost(wiped=0)], ids=["repair", "reseed", "start"])
def test_recover_asks_for_the_password_and_then_shows_its_plan(fleet, tmp_path):
    done = type_with_authentication(fleet.survey(), "recover", "s3cret-word\n", tmp_path)
    assert (done.code, done.asked, done.text.count(LOGIN)) == (20, (PASSWORD, CONFIRM), 1)
    assert "s3cret-word" not in done.text and "ETCDCTL_USER" not in done.text and done.echoes


@pytest.mark.parametrize("command", ["diagnose", "verify", "plan"])
def test_a_command_that_only_reads_asks_too(command, tmp_path):
    done = type_with_authentication(serving().survey(), command, "s3cret-word\n", tmp_path)
    assert (done.code, done.asked) == (0, (PASSWORD,))


@pytest.mark.parametrize(("has_terminal", "asked"), [(True, (PASSWORD,)), (False, ())])
def test_without_a_password_the_refusal_names_the_variable_and_stops_no_member(has_terminal, asked, tmp_path):
    done = type_with_authentication(serving().survey(), "recover", "\n", tmp_path, has_terminal=has_terminal)
    assert (done.code, done.asked) == (12, asked)
    assert "ETCDCTL_USER" in done.text and "stop" not in done.text


def test_a_certificate_with_the_root_role_needs_no_question(tmp_path):
    done = type_with_authentication(wiped_last(serving()).survey(), "recover", "", tmp_path, certificate="root")
    assert done.asked == (CONFIRM,)


@pytest.mark.parametrize(("error", "asked"), [(DENIAL, (PASSWORD,)), ("/ca.pem: permission denied", ())])
def test_any_command_that_is_refused_after_a_denial_starts_over_as_root(error, asked, tmp_path):
    def undelete(env, _options):
        env.transport.batch(env.fleet.hosts[0], [Command("read", "etcdctl get health")])
        raise Refused(f"refused as {env.fleet.etcd.user}")

    done = type_on_terminal(
        Situation(serving().survey()),
        "undelete --namespace shop",
        {PASSWORD: "s3cret-word\n"},
        tmp_path,
        patches=[(fleetrecover.flows.undelete.flow, "undelete_keys", undelete)],
        hosts={"n1": {"read": failed(1, error)}},
    )
    assert (done.code, done.asked) == (20, asked)
    assert ("refused as root" in flat(done)) == bool(asked)


def test_a_command_that_was_confirmed_does_not_start_over(tmp_path):
    def undelete(env, _options):
        require_confirmation("fake", None)
        env.transport.batch(env.fleet.hosts[0], [Command("read", "etcdctl get health")])
        raise Refused("denied")

    done = type_on_terminal(
        Situation(serving().survey()),
        "undelete --namespace shop",
        {PASSWORD: "s3cret-word\n", CONFIRM: "fake\n"},
        tmp_path,
        patches=[(fleetrecover.flows.undelete.flow, "undelete_keys", undelete)],
        hosts={"n1": {"read": failed(1, DENIAL)}},
    )
    assert (done.code, done.asked) == (20, (CONFIRM,))
