"""Assemble the site: the pages of docs/, plus a generated page for each command, exit code and finding.

    python scripts/pages.py [DIR]     (out/pages)

The generated Chinese pages use the same translations as `--lang zh`.
"""

import ast
import re
import shutil
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from importlib import import_module
from pathlib import Path

ROOT = Path(__file__).parents[1]
sys.path.insert(0, str(ROOT))

from fleetrecover import errors  # noqa: E402
from fleetrecover.cli.group import EXAMPLES, first_paragraph, first_sentence  # noqa: E402
from fleetrecover.cli.help import build_option_help_message  # noqa: E402
from fleetrecover.cli.manpage import ManualEntry, list_manual_entries  # noqa: E402
from fleetrecover.cli.root import build_click_group  # noqa: E402
from fleetrecover.diagnosis.finding import FindingType  # noqa: E402
from fleetrecover.language.message import parse_template  # noqa: E402
from fleetrecover.language.translator import load_chinese_translator  # noqa: E402
from fleetrecover.next_steps import NextStep  # noqa: E402

PACKAGE = ROOT / "fleetrecover"
LANGUAGES: dict[str, Callable[[str], str]] = {"": str, ".zh": load_chinese_translator().translate}
"""The translation function for each page suffix."""
FOR_DEVELOPERS = ("design.md", "formats.md", "test-suite.md")
"""The pages of docs/ that the site leaves out."""
EXAMPLE = "hosts.example.toml"

WORDS = {
    "": {
        "what": "Messages",
        "do": "What to do",
        "usage": "Usage",
        "options": "Options",
        "examples": "Examples",
        "code": "Exit code",
        "message": "Message",
        "commands": "Commands",
        "codes": "Exit codes and errors",
        "findings": "Findings",
        "severity": "Severity",
        "name": "Name",
        "meaning": "Meaning",
        "advice": "The message ends with the next step.",
        "none": "Run `fleetrecover diagnose` to see the message and the affected node.",
        "findings-are": "The findings of `diagnose`, `check` and `verify`, by their code in `--json`.",
        "codes-are": "The page of each exit code lists error messages that can come with it, and what to do about them.",
        "messages-are": "A word in ‹angle brackets› stands for a name or a value. An error that affects only one node "
        "may not end the command. Where a row has no advice, follow the advice above or on your screen.",
    },
    ".zh": {
        "what": "提示内容",
        "do": "该怎么做",
        "usage": "用法",
        "options": "选项",
        "examples": "示例",
        "code": "退出码",
        "message": "错误信息",
        "commands": "命令",
        "codes": "退出码与错误信息",
        "findings": "诊断项",
        "severity": "级别",
        "name": "名称",
        "meaning": "含义",
        "advice": "提示信息的末尾会给出下一步。",
        "none": "具体内容见提示本身；`fleetrecover diagnose` 会连同节点一起列出。",
        "findings-are": "`diagnose`、`check` 和 `verify` 可能给出的诊断项。代码出现在 `--json` 中。",
        "codes-are": "每个退出码的页面列出了可能随之出现的错误信息及处理方法。",
        "messages-are": "‹尖括号›中的词代表某个名称或值。只影响一个节点的错误不一定会使命令结束。"
        "没有给出处理方法的行，请参照上文或屏幕上的建议。",
    },
}

CODES: dict[int, tuple[tuple[str, str], tuple[str, str]]] = {
    0: (
        ("Success. For `diagnose` and `verify`: healthy.", "Nothing."),
        ("成功。对 `diagnose` 和 `verify` 而言表示健康。", "无需任何操作。"),
    ),
    1: (
        ("Internal error.", "Run the command again with `-v`, and report it with `fleetrecover support RUN`."),
        ("内部错误。", "加上 `-v` 再次执行，并在报告问题时附上 `fleetrecover support RUN` 生成的文件。"),
    ),
    2: (("Wrong usage.", "See `fleetrecover --help`."), ("用法错误。", "见 `fleetrecover --help`。")),
    3: (
        ("Invalid inventory or other input file.", "Correct the file and key that the message names."),
        ("清单或其他输入文件有误。", "修改提示中指出的文件和配置项。"),
    ),
    10: (
        (
            "Degraded: the cluster has quorum but needs attention. Also a recovery that ends with fewer members than the "
            "inventory.",
            "Run `fleetrecover diagnose` for the cause. `fleetrecover recover` repairs missing or unhealthy members.",
        ),
        (
            "降级：多数派仍在，但集群需要处理。恢复结束时成员数少于清单也属于此类。",
            "用 `fleetrecover diagnose` 查看原因。`fleetrecover recover` 可以修复缺失或不健康的成员。",
        ),
    ),
    11: (
        ("Quorum is lost.", "Read the output of `fleetrecover plan`, then run `fleetrecover recover`."),
        ("已失去多数派。", "先阅读 `fleetrecover plan` 的输出，再执行 `fleetrecover recover`。"),
    ),
    12: (
        (
            "Undetermined: a voter is neither reachable nor declared dead, or the evidence is contradictory.",
            "Restore access to the host. If it is gone for good and powered off, run `fleetrecover diagnose --dead NAME`.",
        ),
        (
            "无法判定：有投票成员既无法连接也未声明失效，或各节点的状态互相矛盾。",
            "恢复该主机的连接。如果它已永久失效并已关机，请执行 `fleetrecover diagnose --dead NAME`。",
        ),
    ),
    20: (
        (
            "Refused as unsafe, or not confirmed. Nothing was changed.",
            "Fix the cause that the message names, then run the command again.",
        ),
        ("因不安全或未确认而拒绝执行。未做任何更改。", "排除提示中指出的原因，再次执行该命令。"),
    ),
    21: (
        ("Stopped part-way.", "Run the same command again to resume. The message says whether you can undo instead."),
        ("中途停止。", "再次执行同一命令即可继续。提示会说明能否改为回滚。"),
    ),
    22: (
        ("Finished, but the final check failed.", "`fleetrecover verify` names the check and the fix."),
        ("已完成，但最终检查未通过。", "`fleetrecover verify` 会指出是哪一项以及如何处理。"),
    ),
    23: (
        ("Another run holds the lock.", "Wait for that run, or stop it. A lock whose owner has died is released."),
        ("锁被另一个任务持有。", "等待该任务结束，或将其终止。持有者已终止的锁会自动释放。"),
    ),
    130: (
        ("Interrupted with Ctrl-C.", "Run the same command again to resume."),
        ("被 Ctrl-C 中断。", "再次执行同一命令即可继续。"),
    ),
}
"""Each exit code's meaning and remedy, in English and Chinese."""


@dataclass
class Told:
    """What the sources say under one name."""

    messages: dict[str, None] = field(default_factory=dict)
    advice: dict[str, None] = field(default_factory=dict)
    severities: dict[str, None] = field(default_factory=dict)


# --- reading the sources ---


def shown(template: str, say: Callable[[str], str]) -> str:
    """Return a translated template with ‹name› in place of each field."""
    parts = (
        part if isinstance(part, str) else f"‹{part.name.replace('_', ' ')}›" for part in parse_template(say(template))
    )
    return "".join(parts).replace("|", "\\|").replace("\n", " ").replace("<", "&lt;")


def calls() -> Iterator[tuple[str, ast.Call, Callable[[ast.expr], list[str]]]]:
    """Every call in the package: who is called, the call, and what gives the texts of an argument, also by way of a name."""
    for path in sorted(PACKAGE.rglob("*.py")):
        tree = ast.parse(path.read_text(encoding="utf-8"))
        whole = _given(tree.body)
        for function in ast.walk(tree):
            if isinstance(function, ast.FunctionDef):
                here = whole | _given(ast.walk(function))
                for node in ast.walk(function):
                    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
                        yield node.func.id, node, partial(_texts, here)


def _given(nodes: Iterable[ast.AST]) -> dict[str, list[ast.expr]]:
    """What each name is given among some statements."""
    found: dict[str, list[ast.expr]] = defaultdict(list)
    for node in nodes:
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            found[node.targets[0].id].append(node.value)
    return found


def _texts(given: dict[str, list[ast.expr]], value: ast.expr, depth: int = 0) -> list[str]:
    if isinstance(value, ast.Name) and depth < 2:
        return [text for each in given.get(value.id, ()) for text in _texts(given, each, depth + 1)]
    if isinstance(value, ast.IfExp):
        return [*_texts(given, value.body, depth), *_texts(given, value.orelse, depth)]
    if isinstance(value, ast.Call) and getattr(value.func, "id", "") in ("_", "ngettext"):
        return [ast.literal_eval(value.args[0])]
    if isinstance(value, ast.Call) and getattr(value.func, "id", "") in ("then_again", "then_recover"):
        return _texts(given, value.args[0], depth)
    if isinstance(value, ast.BinOp):
        return _texts(given, value.left, depth)
    return []


def findings() -> dict[str, Told]:
    """Return the wordings of every declared finding type, by code."""
    found: dict[str, Told] = defaultdict(Told)
    for path in sorted(PACKAGE.rglob("*.py")):
        if "FindingType" not in (source := path.read_text(encoding="utf-8")) and ".with_wording(" not in source:
            continue
        for value in vars(import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))).values():
            for declared in _finding_types_in(value):
                told = found[declared.code]
                told.severities[declared.severity.name] = None
                told.messages |= dict.fromkeys([*_template_of(declared.meaning), *_template_of(declared.message)])
                advice = declared.advice.sentence if isinstance(declared.advice, NextStep) else declared.advice
                told.advice |= dict.fromkeys(_template_of(advice))
    return dict(sorted(found.items()))


def _finding_types_in(value: object) -> list[FindingType]:
    """A module declares a finding type by itself, or several in a tuple or a dict."""
    values = value.values() if isinstance(value, dict) else value if isinstance(value, tuple) else [value]
    return [each for each in values if isinstance(each, FindingType)]


def _template_of(template: str) -> list[str]:
    """Return the template in a list, or an empty list if it has no words of its own."""
    words = "".join(part for part in parse_template(template) if isinstance(part, str))
    return [template] if re.search("[a-z]", words) else []


def raised() -> dict[int, dict[tuple[str, str], None]]:
    """Return each error message with its advice, by exit code. The advice is empty unless the source has exactly one."""
    found: dict[int, dict[tuple[str, str], None]] = defaultdict(dict)
    for called, node, texts in calls():
        kind = getattr(errors, called, None)
        if isinstance(kind, type) and issubclass(kind, errors.FleetRecoverError):
            hints = [text for each in node.keywords if each.arg == "hint" for text in texts(each.value)]
            advice = hints[0] if len(hints) == 1 else ""
            for message in (text for each in node.args for text in texts(each)):
                found[kind.code] |= {(template, advice): None for template in _template_of(message)}
    return found


# --- writing the pages ---


def items(texts: dict[str, None], say: Callable[[str], str]) -> list[str]:
    """One line a text."""
    return [f"- {line}" for line in dict.fromkeys(shown(text, say) for text in texts)]


def command_page(entry: ManualEntry, ending: str, say: Callable[[str], str]) -> str:
    """What `--help` says of a command."""
    words = WORDS[ending]
    name = f"fleetrecover {entry.path}".strip()
    told = " ".join(say(" ".join(paragraph.split())) for paragraph in entry.help.split("\n\n"))
    lines = [
        f"# {name}",
        "",
        told,
        "",
        f"## {words['usage']}",
        "",
        "```sh",
        f"{name} {entry.usage}",
        "```",
        "",
        f"## {words['options']}",
        "",
    ]
    lines += [f"| {words['name']} | {words['meaning']} |", "|---|---|"]
    lines += [
        f"| `{written.replace('|', chr(92) + '|')}` | {say(build_option_help_message(help_)).replace('|', chr(92) + '|')} |"
        for written, help_ in entry.options
    ]
    if examples := EXAMPLES.get(entry.path):
        lines += ["", f"## {words['examples']}", "", "```sh", *(f"fleetrecover {each}" for each in examples), "```"]
    return "\n".join(lines) + "\n"


def write(base: Path, name: str, ending: str, text: str) -> None:
    """Put a page where it belongs."""
    path = base / f"{name}{ending}.md"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def table(words: dict[str, str], head: str, told: str, rows: list[tuple[str, str, str]]) -> str:
    """An index page. Each row is a link, a name and a description."""
    lines = [
        f"# {head}",
        "",
        told,
        "",
        f"| {words['name']} | {words['meaning']} |",
        "|---|---|",
        *(f"| [{name}]({link}.md) | {what} |" for link, name, what in rows),
    ]
    return "\n".join(lines) + "\n"


def commands(base: Path) -> None:
    """A page for each command."""
    found = [entry for entry in list_manual_entries(build_click_group()) if entry.path]
    for ending, say in LANGUAGES.items():
        rows = []
        for entry in found:
            link = entry.path.replace(" ", "-")
            write(base, link, ending, command_page(entry, ending, say))
            rows.append((link, f"`{entry.path}`", first_sentence(say(first_paragraph(entry.help)))))
        write(base, "index", ending, table(WORDS[ending], WORDS[ending]["commands"], "", rows))


def exit_codes(base: Path) -> None:
    """A page for each exit code, with the error messages that can come with it."""
    messages = raised()
    for at, (ending, say) in enumerate(LANGUAGES.items()):
        words = WORDS[ending]
        rows = []
        for code, told in CODES.items():
            what, act = told[at]
            lines = [f"# {words['code']} {code}", "", what, "", f"## {words['do']}", "", act, ""]
            if messages[code]:
                lines += [f"## {words['what']}", "", words["messages-are"], ""]
                lines += [f"| {words['message']} | {words['do']} |", "|---|---|"]
                lines += [
                    f"| {shown(message, say)} | {shown(advice, say) if advice else ''} |"
                    for message, advice in sorted(messages[code])
                ]
            write(base, str(code), ending, "\n".join([*lines, ""]))
            rows.append((str(code), str(code), what))
        write(base, "index", ending, table(words, words["codes"], words["codes-are"], rows))


def finding_pages(base: Path) -> None:
    """A page for each finding."""
    found = findings()
    for ending, say in LANGUAGES.items():
        words = WORDS[ending]
        rows = []
        for code, told in found.items():
            severities = ", ".join(say(each.lower()) for each in told.severities)
            lines = [f"# {code}", ""] + ([f"{words['severity']}: {severities}", ""] if severities else [])
            said = items(told.messages, say)
            lines += [f"## {words['what']}", "", *(said or [words["none"]]), "", f"## {words['do']}", ""]
            write(base, code, ending, "\n".join([*lines, *(items(told.advice, say) or [words["advice"]]), ""]))
            rows.append((code, f"`{code}`", said[0][2:] if said else ""))
        write(base, "index", ending, table(words, words["findings"], words["findings-are"], rows))


def main(target: Path) -> None:
    """Bring all pages together."""
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(ROOT / "docs", target, ignore=shutil.ignore_patterns("requirements.txt", *FOR_DEVELOPERS))
    for path in target.rglob("*.md"):
        text = path.read_text(encoding="utf-8")
        path.write_text(text.replace(f"(../{EXAMPLE})", "(reference/example.md)"), encoding="utf-8")
    example = (ROOT / EXAMPLE).read_text(encoding="utf-8")
    write(target / "reference", "example", "", f"# {EXAMPLE}\n\n```toml\n{example}```\n")
    for name, make in (
        ("commands", commands),
        ("exit-codes", exit_codes),
        ("findings", finding_pages),
    ):
        make(target / "reference" / name)


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "out" / "pages")
