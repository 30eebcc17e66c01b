"""A name or an address is printed as it is, whichever characters it has."""

import shlex

import pytest

from fleetrecover.language import FabTask, Rerun, format_text
from fleetrecover.report.tables import print_instructions, print_labelled_command, print_wrapped
from fleetrecover.report.terminal import SafeConsole

NAMES = [
    "etcd-`date +%F`.db",
    "etcd-`date -u -d now +%F`.db",
    "odd`.db",
    "`first.db",
    "last`",
    "it's `x`; y.db",
    "a:100:b.db",
    "2001:db8:1234:100::2",
]


@pytest.fixture
def console(monkeypatch):
    monkeypatch.setenv("FORCE_COLOR", "1")  # Rich then takes the stream for a terminal
    made = SafeConsole.for_stream(stderr=False, colours=False)
    made.width = 40
    return made


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("inventory", [None, "my `prod`.toml"])
@pytest.mark.parametrize("template", ["{} is intact: `{}`, then `fab verify`", "{} 完好：`{}`，然后 `fab verify`"])
@pytest.mark.parametrize("show", [print_instructions, print_wrapped])
def test_a_printed_command_gives_the_shell_the_whole_name(console, capsys, name, inventory, template, show):
    console.inventory = inventory
    show(console, format_text(template, name, Rerun(("snapshot", "restore", name))), first="", then="")
    lines = capsys.readouterr().out.splitlines()
    [command] = [line for line in lines if "fleetrecover" in line]
    options = ["--inventory", inventory] if inventory else []
    assert shlex.split(command) == ["fleetrecover", "snapshot", "restore", name, *options]
    assert lines[0].startswith(name)


@pytest.mark.parametrize("name", NAMES)
def test_a_labelled_command_gives_the_shell_the_whole_name(console, capsys, name):
    print_labelled_command(console, "Next:", Rerun(("snapshot", "restore", name)))
    assert shlex.split(capsys.readouterr().out)[-1] == name


def test_an_apostrophe_in_prose_hides_no_command(console, capsys):
    text = format_text("`etcd's data` is gone: `{}`, then n1's `{}`", FabTask(("fence",)), FabTask(("reset",)))
    print_instructions(console, text, first="", then="")
    assert {"  fab fence", "  fab reset"} <= set(capsys.readouterr().out.splitlines())
