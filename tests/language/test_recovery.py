"""The common recovery, two of three disks lost, from the command to its report, in both languages."""

import io
import json
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from rich.cells import cell_len

from fleetrecover.cli import context, root
from fleetrecover.flows import session
from fleetrecover.flows.recovery import flow as recover
from fleetrecover.inventory import loader
from fleetrecover.language import LANGUAGES, set_language
from fleetrecover.records import documents
from fleetrecover.records.journal import Journal
from fleetrecover.report.support import build_support_files
from fleetrecover.report.terminal import SafeConsole
from tests.language.builders import english_in
from tests.worlds.builders import serving, wiped
from tests.worlds.harness import exchanged

pytestmark = pytest.mark.long

COLUMNS, ROWS = 80, 24
Terminal = Callable[..., list[str]]


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[Terminal]:
    """Return a function that runs a command on a simulated cluster, and returns the lines of an 80 x 24 terminal."""
    world = serving(3)
    wiped(world, "n2", "n3")
    world.settle()

    def run(*words: str) -> list[str]:
        screen = io.StringIO()
        console = SafeConsole(file=screen, force_terminal=True, width=COLUMNS, height=ROWS, color_system=None)
        patch.setattr(context.settings, "_consoles", {True: console, False: console})
        patch.setattr(sys, "stderr", screen)
        assert root.run_command_line(words) == 0, screen.getvalue()
        return screen.getvalue().splitlines()

    with exchanged(), pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLEETRECOVER_STATE", str(tmp_path))
        patch.setattr(loader, "load_fleet", lambda _path: world.fleet)
        patch.setattr(context, "connect_to_hosts", lambda *_: nullcontext(world))
        patch.setattr(
            session, "lock_nodes", lambda *_: nullcontext(SimpleNamespace(token="token", is_uncontended=True))
        )
        # Unlike the other tests on a simulated cluster, these write a journal.
        patch.setattr(session, "Journal", Journal)
        for name in ("diagnosis_document", "plan_document", "report_document"):
            patch.setattr(recover, name, getattr(documents, name))
        yield run


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_whole_recovery_fits_80_by_24(terminal: Terminal, language: str) -> None:
    """From the plan's headline to the next shell prompt, so that the data loss is still on the screen at the end."""
    lines = terminal("--lang", language, "recover", "--yes", "world")[1:]
    unseen = 3  # the question, the empty line above it, and the next shell prompt
    assert len(lines) + unseen <= ROWS, "\n".join(lines)
    assert max(map(cell_len, lines)) <= COLUMNS
    stages = [re.match(r"\[(\d+)/(\d+)\] ", line).groups() for line in lines if line.startswith("[")]
    assert stages == [(str(number), "5") for number in range(1, 6)]
    labels = {"en": ("Data loss:", "Rollback:", "Recovered:"), "zh": ("数据丢失：", "回滚：", "已恢复：")}[language]
    assert all(any(line.startswith(label) for line in lines) for label in labels)


def test_the_journal_is_english_and_its_reports_can_be_chinese(terminal: Terminal, tmp_path: Path) -> None:
    assert not english_in("\n".join(terminal("--lang", "zh", "recover", "--yes", "world")))
    [journal] = tmp_path.glob("world/*.jsonl")
    assert not re.search(r"[\u3400-\u9fff]", journal.read_text(encoding="utf-8"))

    page = tmp_path / "report.html"
    terminal("--lang", "zh", "report", "--last", "--html", str(page))
    body = page.read_text(encoding="utf-8").partition("<body>")[2]
    assert not english_in(re.sub(r"<pre>.*?</pre>|<[^>]*>", "\n", body, flags=re.DOTALL))
    assert not english_in("\n".join(terminal("--lang", "zh", "report", "--last")))


def test_the_templates_stay_out_of_the_support_archive(terminal: Terminal, tmp_path: Path) -> None:
    """A template's field may hold only part of a name, which redaction would not recognize."""
    terminal("recover", "--yes", "world")
    [journal] = tmp_path.glob("world/*.jsonl")
    assert any("templates" in json.loads(line) for line in journal.read_text(encoding="utf-8").splitlines())
    set_language("zh")
    for name, text in build_support_files(journal).items():
        assert '"templates"' not in text
        assert not re.search(r"\bn[123]\b", text), name
