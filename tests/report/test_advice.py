"""An advised command repeats the `--inventory` that was typed."""

import shlex
from io import StringIO
from pathlib import Path

import pytest

from fleetrecover.report.advice import add_inventory_option
from fleetrecover.report.tables import print_wrapped
from fleetrecover.report.terminal import SafeConsole
from tests.terminal import commands_in


@pytest.mark.parametrize(
    "text",
    [
        "run `fleetrecover recover --dead 'old host'{}`, then `fleetrecover verify{}`",
        "`fleetrecover undelete --prefix '/a`b; c'\"'\"'d'{}` brings it back",
        "next: `fab member-add --host n2{}`",
        "finish the undo first: fleetrecover undo ce62{}",
        "请先完成回滚：fleetrecover undo ce62{}",
        "make a new plan: fleetrecover plan{}; to change the plan, use --survivor",
    ],
)
def test_a_command_on_the_cluster_ends_with_the_inventory_only_if_one_was_typed(text):
    plain = text.replace("{}", "")
    assert add_inventory_option(plain, Path("my prod.toml")) == text.replace("{}", " --inventory 'my prod.toml'")
    assert add_inventory_option(plain, None) == plain


@pytest.mark.parametrize(
    "text",
    [
        "`fleetrecover diagnose --inventory other.toml`",
        "see `fleetrecover recover --help` or `fab --list`",
        "`fleetrecover lab down`, `fleetrecover init --from HOST`, `fleetrecover runs`",
        "n1: fleetrecover checks nothing there",
    ],
)
def test_prose_and_commands_that_need_no_inventory_stay_as_they_are(text):
    assert add_inventory_option(text, "prod.toml") == text


def test_a_command_that_the_option_makes_longer_than_a_line_can_be_pasted():
    out = SafeConsole(file=StringIO(), force_terminal=True, color_system=None, width=50, height=24)
    out.inventory = Path("/etc/fleetrecover/[all] clusters/prod.toml")
    print_wrapped(out, "then run `fleetrecover recover`")
    [command] = commands_in(out.file.getvalue())
    assert shlex.split(command) == ["fleetrecover", "recover", "--inventory", str(out.inventory)]
