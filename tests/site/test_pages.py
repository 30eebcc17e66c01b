"""What the pages say can be typed, and leads somewhere: every `fleetrecover …` in them parses, every link has its page."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover import errors
from fleetrecover.cli.manpage import ManualEntry, all_entries
from fleetrecover.cli.root import program
from tests.report.browser import browser

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
COMMAND = re.compile(r"(?:^ *|`|\$ |then )fleetrecover ((?:[^`\n;|#<>&]|<(?=\w))*)", re.MULTILINE)
LINK = re.compile(r"(?<!!)\[[^\]]*\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
TEST = re.compile(r"`(tests/[\w/]+\.py)::(test_\w+)`")
TEXT = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


@pytest.fixture(scope="module")
def pages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """All pages of the site, the generated ones too."""
    target = tmp_path_factory.mktemp("pages") / "all"
    subprocess.run([sys.executable, ROOT / "scripts" / "pages.py", target], check=True)
    return target


def commands(text: str) -> Iterator[str]:
    """Every command line of ours in a page, without what follows it."""
    for found in COMMAND.finditer(text):
        yield found[1].strip()


def problem(words: list[str], entries: dict[str, ManualEntry]) -> str:
    """Why the parser would not take a command line; empty where it would."""
    names = [word for word in words if not word.startswith("-")]
    path = next((each for each in (" ".join(names[:2]), " ".join(names[:1])) if each in entries), None)
    if path is None or not names:
        return "there is no such command" if names else ""
    known = {*entries[path].flags, *entries[""].flags, "--help", "-h"}
    unknown = [word for word in words if word.startswith("-") and word != "-" and word.partition("=")[0] not in known]
    return f"{path} has no {unknown[0]}" if unknown and "--" not in words else ""


def test_every_command_in_the_pages_parses(pages: Path) -> None:
    entries = {entry.path: entry for entry in all_entries(program())}
    wrong = []
    files = [ROOT / "README.md", ROOT / "README.zh.md", *sorted(pages.rglob("*.md"))]
    for path in files:
        for line in commands(path.read_text(encoding="utf-8")):
            if re.match(r"[A-Z…\[‹]|COMMAND", line) or not line or not line.isascii():
                continue  # what stands for any command, and a line of a sentence
            try:
                words = shlex.split(line)
            except ValueError:  # a command that goes on, in the text of a message
                words = line.split()
            if told := problem([word for word in words if word not in ("…", "...")], entries):
                wrong.append(f"{path.name}: fleetrecover {line}: {told}")
    assert not wrong, "\n".join(wrong)


def test_every_test_that_a_page_names_is_there() -> None:
    """What is said to be held by a test is held by one that exists."""
    named = {
        found for page in (ROOT / "docs").rglob("*.md") for found in TEST.findall(page.read_text(encoding="utf-8"))
    }
    assert len(named) > 25
    assert not [
        f"{path}::{name}" for path, name in named if f"def {name}(" not in (ROOT / path).read_text(encoding="utf-8")
    ]


def anchors(text: str) -> set[str]:
    """What may stand behind a # in a link to a page."""
    found = set()
    for heading in HEADING.findall(TEXT.sub("", text)):
        plain = re.sub(r"[^\w\s-]", "", re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading).lower()).strip()
        found.add(re.sub(r"[-\s]+", "-", plain))
    return found


def test_every_link_leads_to_a_page(pages: Path) -> None:
    wrong = []
    for path in sorted(pages.rglob("*.md")):
        for link in LINK.findall(TEXT.sub("", path.read_text(encoding="utf-8"))):
            name, _, anchor = link.partition("#")
            if "://" in link or link.startswith("mailto:"):
                continue
            there = (path.parent / name) if name else path
            if not there.exists():
                wrong.append(f"{path.relative_to(pages)}: {link}")
            elif anchor and there.suffix == ".md" and anchor not in anchors(there.read_text(encoding="utf-8")):
                wrong.append(f"{path.relative_to(pages)}: {link}: no such heading")
    for name in ("README.md", "README.zh.md"):
        text = (ROOT / name).read_text(encoding="utf-8")
        wrong += [
            f"{name}: {link}"
            for link in LINK.findall(text)
            if "://" not in link and not (ROOT / link.partition("#")[0]).exists()
        ]
    assert not wrong, "\n".join(wrong)


def test_each_command_code_and_error_has_its_page_in_both_languages(pages: Path) -> None:
    base = pages / "reference"
    kinds = [
        each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, errors.FleetRecoverError)
    ]
    wanted = [f"commands/{entry.path.replace(' ', '-')}" for entry in all_entries(program()) if entry.path]
    wanted += [f"errors/{kind.__name__}" for kind in kinds] + [f"exit-codes/{kind.code}" for kind in kinds]
    for name in [*wanted, "findings/force-flag", "findings/unaccounted"]:
        for ending in (".md", ".zh.md"):
            assert (base / f"{name}{ending}").exists(), name + ending


def test_a_page_that_a_person_wrote_is_there_in_both_languages() -> None:
    for path in [ROOT / "docs" / f"{name}.md" for name in ("index", "runbook", "concepts", "comparison")] + [
        path for path in (ROOT / "docs" / "problems").glob("*.md") if not path.name.endswith(".zh.md")
    ]:
        other = path.with_suffix(".zh.md")
        assert other.exists()
        there, said = (sorted(set(commands(each.read_text(encoding="utf-8")))) for each in (path, other))
        assert {line.split("  ")[0] for line in there} <= {line.split("  ")[0] for line in said}, path.name


def for_a_phone(site: Path) -> list[Path]:
    """The pages that a person wrote, and of each kind of generated ones the first three and their list."""
    generated: dict[Path, list[Path]] = {}
    written = []
    for path in sorted(site.rglob("*.html")):
        if "reference" in path.parts or "decisions" in path.parts:
            generated.setdefault(path.parent, []).append(path)
        elif path.name != "404.html":  # a server's, which knows where the site begins
            written.append(path)
    return written + [
        path for some in generated.values() for path in [*some[:3], some[0].with_name("index.html")] if path.exists()
    ]


def check_in_a_browser(site: Path) -> None:
    """No page says anything on the console, asks another machine, or is wider than a phone."""
    with browser() as window:
        wrong = []
        for path in for_a_phone(site):
            window.open(path, 390)
            if (width := window.run("return document.documentElement.scrollWidth")) > 390:
                wrong.append(f"{path.relative_to(site)}: {width} wide")
            wrong += [f"{path.relative_to(site)}: {entry['message']}" for entry in window.said("browser")]
            elsewhere = [url for url in window.requests() if not url.startswith(("file:", "data:", "blob:"))]
            wrong += [f"{path.relative_to(site)}: {url}" for url in elsewhere]
        assert not wrong, "\n".join(wrong)


@pytest.mark.slow
def test_the_site_is_built_without_a_warning_and_loads_nothing_from_elsewhere() -> None:
    """`make docs` fetches what builds it; the pages themselves need no network."""
    subprocess.run(["make", "docs"], cwd=ROOT, check=True)
    for path in (ROOT / "site").rglob("*.html"):
        text = path.read_text(encoding="utf-8")
        assert not re.findall(
            r"<(?:script|img|iframe)[^>]+src=\"?https?:|<link[^>]+stylesheet[^>]+href=\"?https?:", text
        ), path
    check_in_a_browser(ROOT / "site")
