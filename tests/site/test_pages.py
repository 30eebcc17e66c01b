"""The pages: every command parses, every link resolves, quoted output is current, and Chinese matches English."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from fleetrecover import __version__, errors
from fleetrecover.cli.manpage import ManualEntry, list_manual_entries
from fleetrecover.cli.root import build_click_group
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab.system import wait_until
from tests.e2e import runbook
from tests.report.browser import browser
from tests.site import outputs
from tests.site.builders import ROOT, TEXT, WRITTEN, commands, playbook

pytestmark = pytest.mark.long

LINK = re.compile(r"(?<!!)\[[^\]]*\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
PATH = re.compile(r"[` ]((?:tests|benchmarks|deploy)/[\w/.-]+|fleetrecover/language/[\w.]+)")
MODULE = re.compile(r"python -m ([\w.]+)")
NUMBER = re.compile(r"\d+(?:[.,]\d+)+|\d{3,}")


@pytest.fixture(scope="module")
def pages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """All pages of the site, the generated ones too."""
    target = tmp_path_factory.mktemp("pages") / "all"
    subprocess.run([sys.executable, ROOT / "scripts" / "pages.py", target], check=True)
    return target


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
    entries = {entry.path: entry for entry in list_manual_entries(build_click_group())}
    wrong = []
    files = [*WRITTEN, *sorted((pages / "reference").rglob("*.md"))]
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


def test_every_path_that_a_page_names_exists() -> None:
    named = {path for page in WRITTEN for path in PATH.findall(page.read_text(encoding="utf-8"))}
    named |= {
        module.replace(".", "/") for page in WRITTEN for module in MODULE.findall(page.read_text(encoding="utf-8"))
    }
    assert len(named) > 10
    assert not [path for path in named if not (ROOT / path).exists() and not (ROOT / f"{path}.py").exists()]


def test_the_guides_show_the_current_output() -> None:
    assert outputs.guides()
    for guide in outputs.guides():
        text = guide.read_text(encoding="utf-8")
        assert text == outputs.refreshed(text), "refresh it: python -m tests.site.outputs"


@pytest.mark.parametrize("name", ["README.md", "README.zh.md"])
def test_the_readme_names_the_current_version_before_its_first_command(name: str) -> None:
    introduction = (ROOT / name).read_text(encoding="utf-8").partition("```")[0]
    assert re.findall(r"\d+\.\d+\.\d+", introduction) == [__version__]


def test_the_readme_takes_its_figures_from_the_benchmarks() -> None:
    figures = (ROOT / "README.md").read_text(encoding="utf-8").split("## Figures")[1].split("\n## ")[0]
    sources = (ROOT / "benchmarks/README.md").read_text(encoding="utf-8")
    assert set() < set(NUMBER.findall(figures)) <= set(NUMBER.findall(sources))


def anchors(text: str) -> list[str]:
    """What may stand behind a # in a link to a page, in the order of its headings."""
    found = []
    for heading in HEADING.findall(TEXT.sub("", text)):
        plain = re.sub(r"[^\w\s-]", "", re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading).lower()).strip()
        found.append(re.sub(r"[-\s]+", "-", plain))
    return found


def test_every_link_leads_to_a_page_in_a_checkout_and_in_the_site(pages: Path) -> None:
    wrong = []
    for path in sorted({*ROOT.glob("*.md"), *WRITTEN, *pages.rglob("*.md")}):
        for link in LINK.findall(TEXT.sub("", path.read_text(encoding="utf-8"))):
            name, _, anchor = link.partition("#")
            if "://" in link or link.startswith("mailto:"):
                continue
            there = (path.parent / name) if name else path
            if not there.exists():
                wrong.append(f"{path}: {link}")
            elif anchor and there.suffix == ".md" and anchor not in anchors(there.read_text(encoding="utf-8")):
                wrong.append(f"{path}: {link}: no such heading")
    assert not wrong, "\n".join(wrong)


def test_the_site_has_no_page_for_developers(pages: Path) -> None:
    assert {path.name for path in (ROOT / "docs").glob("*.md")} - {path.name for path in pages.glob("*.md")} == {
        "design.md",
        "formats.md",
        "test-suite.md",
    }


def test_the_inventory_page_names_every_key_of_the_example() -> None:
    keys = set(re.findall(r"(?m)^(?:# )?(\w+) = ", (ROOT / "hosts.example.toml").read_text(encoding="utf-8")))
    assert {"cluster", "path_style"} <= keys
    for name in ("inventory.md", "inventory.zh.md"):
        assert keys <= set(re.findall(r"`(\w+)`", (ROOT / "docs" / name).read_text(encoding="utf-8")))


@pytest.mark.parametrize("name", ["check.md", "check.zh.md"])
def test_the_page_on_checks_lists_every_metric(name: str) -> None:
    text = (ROOT / "docs" / name).read_text(encoding="utf-8")
    listed = re.findall(r"`(\w+)`", " ".join(re.findall(r"(?m)^\| (`[^|]+)\|", text)))
    written = set(re.findall(r'"fleetrecover_(\w+)":', (ROOT / "fleetrecover/report/metrics.py").read_text()))
    assert set(listed) == written
    assert set(re.findall(r"fleetrecover_(\w+)", text)) <= written


def test_each_command_and_exit_code_has_its_page_in_both_languages(pages: Path) -> None:
    base = pages / "reference"
    kinds = [
        each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, errors.FleetRecoverError)
    ]
    wanted = [
        f"commands/{entry.path.replace(' ', '-')}" for entry in list_manual_entries(build_click_group()) if entry.path
    ]
    wanted += [f"exit-codes/{kind.code}" for kind in kinds]
    for name in [*wanted, "findings/force-flag", "findings/unaccounted", "findings/ghost-member", "findings/host-key"]:
        for ending in (".md", ".zh.md"):
            assert (base / f"{name}{ending}").exists(), name + ending


def test_an_error_is_listed_by_its_message_with_its_advice_under_its_exit_code(pages: Path) -> None:
    usage = (pages / "reference/exit-codes/2.md").read_text(encoding="utf-8")
    assert "| unknown task: ‹task› | one of: ‹choices› |" in usage
    assert "UsageError" not in usage


def test_the_chinese_page_has_the_playbook_that_the_lab_runs() -> None:
    assert playbook("automation.zh.md") == playbook("automation.md")


def test_the_chinese_runbook_has_the_blocks_that_the_lab_types() -> None:
    assert runbook.blocks(ROOT / "docs/runbook.zh.md") == [runbook.BLOCK, runbook.DEAD_BLOCK]


@pytest.mark.parametrize("chinese", [page for page in WRITTEN if ".zh." in page.name], ids=lambda page: page.name)
def test_a_chinese_page_has_the_commands_figures_and_sections_of_the_english(chinese: Path) -> None:
    zh, en = (
        page.read_text(encoding="utf-8") for page in (chinese, chinese.with_name(chinese.name.replace(".zh", "")))
    )
    assert set(commands(zh)) == set(commands(en))
    assert set(NUMBER.findall(outputs.BLOCK.sub("", zh))) == set(NUMBER.findall(outputs.BLOCK.sub("", en)))
    assert len(HEADING.findall(TEXT.sub("", zh))) == len(HEADING.findall(TEXT.sub("", en)))


def linked_sections(page: Path) -> list[tuple[str, int]]:
    """The sections that a page links to, each as the name of its English page and the number of its heading."""
    found = []
    for name, anchor in re.findall(r"\]\(([\w./-]*)#([^)]+)\)", page.read_text(encoding="utf-8")):
        target = page.parent / name if name else page
        found.append((target.name.replace(".zh", ""), anchors(target.read_text(encoding="utf-8")).index(anchor)))
    return sorted(found)


@pytest.mark.parametrize("chinese", [page for page in WRITTEN if ".zh." in page.name], ids=lambda page: page.name)
def test_a_chinese_page_links_to_the_same_sections_as_the_english(chinese: Path) -> None:
    assert linked_sections(chinese) == linked_sections(chinese.with_name(chinese.name.replace(".zh", "")))


def test_every_page_that_the_package_names_exists() -> None:
    files = [path for path in (ROOT / "fleetrecover").rglob("*") if path.suffix in (".py", ".toml")]
    named = {name for path in files for name in re.findall(r"docs/[\w-]+\.md", path.read_text(encoding="utf-8"))}
    named |= {"docs/lab.md", "docs/runtimes.md"}  # in a message and in the example inventory of earlier releases
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_every_toml_example_is_part_of_a_valid_inventory(tmp_path: Path) -> None:
    text = "".join(page.read_text(encoding="utf-8") for page in WRITTEN)
    examples = set(re.findall(r"```toml\n(.*?)```", text, re.DOTALL))
    assert examples
    for example in examples:
        name = "" if example.startswith("cluster =") else 'cluster = "prod"\n'
        (tmp_path / "hosts.toml").write_text(f'{name}{example}[[hosts]]\nname = "last"\naddress = "192.0.2.99"\n')
        load_fleet(tmp_path / "hosts.toml")


def test_a_chinese_page_links_to_chinese_where_there_is_one() -> None:
    links = [
        (page, link.partition("#")[0])
        for page in WRITTEN
        if ".zh." in page.name
        for link in LINK.findall(page.read_text(encoding="utf-8"))
        if link != "README.md"
    ]
    assert [
        link for page, link in links if link.endswith(".md") and (page.parent / link).with_suffix(".zh.md").exists()
    ] == []


def for_a_phone(site: Path) -> list[Path]:
    """The written pages, plus the index and first three pages of each generated section."""
    generated: dict[Path, list[Path]] = {}
    written = []
    for path in sorted(site.rglob("*.html")):
        if "reference" in path.parts:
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
        window.ask("url", {"url": f"{(site / 'index.html').as_uri()}?q=force-flag"})
        hits = "return [...document.querySelectorAll('.md-search-result__link')].map(link => link.href).join(' ')"
        wait_until(lambda: "findings/force-flag" in window.run(hits), "the search to find a finding")


@pytest.mark.slow
def test_the_site_is_built_without_a_warning_and_loads_nothing_from_elsewhere() -> None:
    """`make docs` fetches what builds it; the pages themselves need no network."""
    subprocess.run(["make", "docs"], cwd=ROOT, check=True)
    for path in (ROOT / "site").rglob("*.html"):
        text = path.read_text(encoding="utf-8")
        assert not re.findall(
            r"<(?:script|img|iframe)[^>]+src=\"?https?:|<link[^>]+stylesheet[^>]+href=\"?https?:", text
        ), path
    home = (ROOT / "site/index.html").read_text(encoding="utf-8")
    menu = re.findall(r'class="md-ellipsis">\s*([^<]+?)\s*<', home)
    assert {"Commands", "Exit codes and errors", "Findings"} <= set(menu)
    check_in_a_browser(ROOT / "site")


def test_every_module_that_the_design_names_exists() -> None:
    named = set(re.findall(r"`(?!tests/)([\w/]+\.py)`", (ROOT / "docs/design.md").read_text()))
    assert len(named) > 30
    assert [name for name in named if not (ROOT / "fleetrecover" / name).exists()] == []


def test_the_route_in_the_design_names_functions_that_exist() -> None:
    route = (ROOT / "docs/design.md").read_text().partition("## From `recover`")[2].partition("\n## ")[0]
    rows = [
        [re.findall(r"`([^`]+)`", cell) for cell in line.split("|")[1:3]]
        for line in route.splitlines()
        if ".py`" in line
    ]
    assert len(rows) > 10
    for files, functions in rows:
        source = "".join((ROOT / "fleetrecover" / file).read_text() for file in files)
        assert [name for name in functions if not re.search(rf"def {name}[(\[]", source)] == []
