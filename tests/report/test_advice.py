"""An advised command repeats the `--inventory` that was typed."""

import shlex
from io import StringIO
from pathlib import Path

import pytest

from fleetrecover.language import FabTask, Local, Ours, Rerun, _, format_commands
from fleetrecover.report.tables import Column, Row, print_table, print_wrapped
from fleetrecover.report.terminal import SafeConsole
from tests.terminal import commands_in


def printed(text, inventory):
    out = SafeConsole(file=StringIO())
    out.inventory = inventory
    print_wrapped(out, text)
    return out.file.getvalue().removesuffix("\n")


@pytest.mark.parametrize(
    "command",
    [
        Rerun(("recover",), ("old host",)),
        Ours(("undelete", "--prefix", "/a`b; c'd")),
        Ours(("undo",)),
        FabTask(("member-add", "--host", "n2")),
    ],
)
def test_a_command_on_the_cluster_ends_with_the_inventory_only_if_one_was_typed(command):
    text = _("run `{command}`, then `{verify}`", command=command)
    option = "--inventory 'my prod.toml'"
    assert printed(text, Path("my prod.toml")) == f"run `{command} {option}`, then `fleetrecover verify {option}`"
    assert printed(text, None) == text


@pytest.mark.parametrize(
    "text",
    [
        format_commands(Ours(("diagnose", "--inventory", "other.toml"))),
        format_commands(Ours(("recover", "--help")), Local("fab --list")),
        format_commands(Ours(("lab", "down")), Ours(("init", "--from", "HOST")), Ours(("runs",))),
        "n1: fleetrecover checks nothing there",
    ],
)
def test_prose_and_commands_that_need_no_inventory_stay_as_they_are(text):
    assert printed(text, Path("prod.toml")) == text


def test_a_command_that_the_option_makes_longer_than_a_line_can_be_pasted():
    out = SafeConsole(file=StringIO(), force_terminal=True, color_system=None, width=50, height=24)
    out.inventory = Path("/etc/fleetrecover/[all] clusters/prod.toml")
    print_wrapped(out, _("then run `{recover}`"))
    [command] = commands_in(out.file.getvalue())
    assert shlex.split(command) == ["fleetrecover", "recover", "--inventory", str(out.inventory)]


def test_a_command_in_the_note_of_a_row_has_the_inventory():
    out = SafeConsole(file=StringIO())
    out.inventory = Path("prod.toml")
    print_table(out, [Column("node")], [Row(("n1",), note=_("run `{snapshot_schedule}` again"))])
    assert "`fleetrecover snapshot schedule --inventory prod.toml`" in out.file.getvalue()
