"""The pages of the site, together: those of docs/, and one for each command, exit code, error and finding, made of the code.

    python scripts/pages.py [DIR]     (out/pages)

In Chinese the generated ones say what the program says with `--lang zh`.
"""

from __future__ import annotations

import ast
import re
import shutil
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

ROOT = Path(__file__).parents[1]
sys.path.insert(0, str(ROOT))

from fleetrecover import errors  # noqa: E402
from fleetrecover.cli.group import EXAMPLES  # noqa: E402
from fleetrecover.cli.manpage import ManualEntry, all_entries  # noqa: E402
from fleetrecover.cli.root import program  # noqa: E402
from fleetrecover.language.reader import chinese  # noqa: E402
from fleetrecover.language.template import parse  # noqa: E402
from tests.language.extract import Text, of_expression  # noqa: E402

PACKAGE = ROOT / "fleetrecover"
LANGUAGES: dict[str, Callable[[str], str]] = {"": str, ".zh": chinese().told}
"""By the ending of a page's name, what says a text in its language."""

WORDS = {
    "": {
        "what": "What it says",
        "do": "What to do",
        "usage": "Usage",
        "options": "Options",
        "examples": "Examples",
        "code": "Exit code",
        "from": "Comes from",
        "commands": "Commands",
        "codes": "Exit codes",
        "errors": "Errors",
        "findings": "Findings",
        "severity": "Severity",
        "advice": "Each message says what to type next behind an arrow: →.",
        "none": "What is found is told in the message itself; `fleetrecover diagnose` shows it with its node.",
        "findings-are": "What `diagnose`, `check` and `verify` may find. The code stands in `--json`.",
        "errors-are": "Every way in which the program says no. But for one node's failures, each ends the command.",
    },
    ".zh": {
        "what": "提示内容",
        "do": "该怎么做",
        "usage": "用法",
        "options": "选项",
        "examples": "示例",
        "code": "退出码",
        "from": "来自",
        "commands": "命令",
        "codes": "退出码",
        "errors": "错误",
        "findings": "发现",
        "severity": "级别",
        "advice": "每条提示都会在箭头 → 之后说明接下来输入什么。",
        "none": "具体内容见提示本身；`fleetrecover diagnose` 会连同节点一起列出。",
        "findings-are": "`diagnose`、`check` 和 `verify` 可能给出的发现。代码出现在 `--json` 中。",
        "errors-are": "程序拒绝执行的每一种方式。除了单个节点的错误，命令都会以相应的退出码结束。",
    },
}

CODES: dict[int, tuple[tuple[str, str], tuple[str, str]]] = {
    0: (
        ("Done; for `diagnose` and `verify`: healthy.", "Nothing."),
        ("已完成；对 `diagnose` 和 `verify` 而言：健康。", "无需任何操作。"),
    ),
    1: (
        ("A fault of the program itself.", "Run it again with `-v`, and send what `fleetrecover support RUN` packs."),
        ("程序自身的错误。", "加上 `-v` 再执行一次，并发送 `fleetrecover support RUN` 打包的内容。"),
    ),
    2: (("Wrong usage.", "See `fleetrecover --help`."), ("用法错误。", "见 `fleetrecover --help`。")),
    3: (
        ("The inventory or another input file is wrong.", "The message names the file, the table and the key."),
        ("清单或其他输入文件有误。", "提示会指出文件、表和键。"),
    ),
    10: (
        (
            "Degraded: quorum stands, something is missing or ill; also a `recover` that ended well with fewer members than the "
            "inventory has.",
            "`fleetrecover diagnose` says what; `fleetrecover recover` mends it without a reset.",
        ),
        (
            "降级运行：法定人数仍在，但有成员缺失或异常；`recover` 成功结束、但成员数少于清单时也是如此。",
            "`fleetrecover diagnose` 说明原因；`fleetrecover recover` 无需重置即可修复。",
        ),
    ),
    11: (
        ("Quorum is lost.", "`fleetrecover plan`, read it, then `fleetrecover recover`."),
        ("失去法定人数。", "先执行 `fleetrecover plan` 并阅读，再执行 `fleetrecover recover`。"),
    ),
    12: (
        (
            "Undetermined: a voter is neither reachable nor declared dead, or the evidence contradicts itself.",
            "Make the host reachable. Only if it is gone for good and switched off: `fleetrecover diagnose --dead NAME`.",
        ),
        (
            "无法判定：某个投票成员既无法连接也没有声明失效，或者证据自相矛盾。",
            "使该主机可以连接。只有当它已永久失效并已关机时，才使用 `fleetrecover diagnose --dead NAME`。",
        ),
    ),
    20: (
        (
            "Refused: doing it would not be safe; nothing was changed.",
            "Do what stands behind the arrow, then the same command.",
        ),
        ("拒绝执行：这样做不安全；未做任何更改。", "按箭头之后的提示处理，然后再次执行同一命令。"),
    ),
    21: (
        (
            "Stopped part-way; the message says what stands.",
            "The same command goes on. `fleetrecover undo --last` takes it back.",
        ),
        ("中途停止；提示会说明已完成的部分。", "再次执行同一命令即可继续。`fleetrecover undo --last` 会撤销它。"),
    ),
    22: (
        ("Done, but the final check failed.", "`fleetrecover verify` says which check, and what to do."),
        ("已完成，但最终检查未通过。", "`fleetrecover verify` 会说明是哪一项检查以及该怎么做。"),
    ),
    23: (
        ("Another run holds this cluster.", "Wait until it has ended, or end it there; a dead holder does not block."),
        ("该集群被另一个任务占用。", "等它结束，或在那里将它终止；已终止的占用者不会造成阻碍。"),
    ),
    130: (
        ("Interrupted by the operator.", "The message says what was in the middle; the same command goes on."),
        ("被操作者中断。", "提示会说明当时正在进行什么；再次执行同一命令即可继续。"),
    ),
}
"""INTERFACE.md's codes: in English and in Chinese what each means, and what to do."""


ERRORS_ZH = {
    "FleetRecoverError": "所有错误的基类。",
    "UsageError": "命令或选项用法错误。",
    "InputError": "清单或其他输入文件有误。",
    "FormatError": "字节的格式不符合要求。",
    "Degraded": "法定人数仍在，但有成员缺失或异常。",
    "QuorumLost": "失去法定人数。",
    "Undetermined": "有投票成员下落不明，或者证据自相矛盾。",
    "Refused": "这样做不安全。未做任何更改。",
    "Unsupported": "容器或 etcd 的某项设置无法重现；会指出是哪一项。",
    "StoppedPartWay": "停止之前已有更改；提示会说明已完成的部分和接下来执行什么。",
    "CheckFailed": "全部执行完毕，但最终检查未通过。",
    "Held": "该集群被另一个任务占用。",
    "Interrupted": "被操作者中断。",
    "RemoteError": "与某个节点之间的问题；会指出是哪一个。",
    "Unreachable": "无法建立连接，或在发送任何内容之前连接就中断了。",
    "HostKeyProblem": "主机密钥未知、已改变或已被吊销：绝不连接。",
    "LoginFailed": "主机没有接受我们的任何密钥。",
    "SudoFailed": "登录用户的 `sudo -n` 被拒绝。",
    "CommandFailed": "远程命令返回了意外的退出码。",
    "OutcomeUnknown": "远程命令可能已执行，也可能没有：超时或连接中断。",
    "SudoHangs": "`sudo -n` 在给定时间内既没有拒绝，也没有启动任何东西。",
    "TooMuch": "节点发送的内容超过接收上限，或持续发送的时间过长。",
    "OddAnswer": "节点有应答，但无法读懂其内容。",
}
"""What each error is, in Chinese; in English its docstring says it."""


@dataclass
class Told:
    """What the sources say under one name."""

    messages: dict[Text, None] = field(default_factory=dict)
    advice: dict[Text, None] = field(default_factory=dict)
    severities: dict[str, None] = field(default_factory=dict)


# --- reading the sources ---


def shown(text: Text, say: Callable[[str], str]) -> str:
    """A template as a person may read it: ‹name› where something else stands each time."""
    parts = []
    for part in parse(text.template).parts:
        if isinstance(part, str):
            parts.append(part)
        elif part.words:
            parts.append(next((word for word in part.words if word.strip()), ""))
        else:
            parts.append(f"‹{_called(text.holds[part.number])}›")
    return say("".join(parts)).replace("|", "\\|").replace("\n", " ").replace("<", "&lt;")


def _called(expression: str) -> str:
    words = [
        word
        for word in re.findall(r"[a-z_]+", expression)
        if word not in ("join", "name", "quote", "for", "in", "self")
    ]
    return words[-1].strip("_").replace("_", " ") if words else "name"


def calls() -> Iterator[tuple[str, ast.Call, Callable[[ast.expr], list[Text]]]]:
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


def _texts(given: dict[str, list[ast.expr]], value: ast.expr, depth: int = 0) -> list[Text]:
    if isinstance(value, ast.Name) and depth < 2:
        return [text for each in given.get(value.id, ()) for text in _texts(given, each, depth + 1)]
    if isinstance(value, ast.IfExp):
        return [*_texts(given, value.body, depth), *_texts(given, value.orelse, depth)]
    return list(of_expression(value, ""))


def findings() -> dict[str, Told]:
    """By code."""
    found: dict[str, Told] = defaultdict(Told)
    constants = _constants()
    for called, node, texts in calls():
        codes = [code for each in node.args for code in _codes(each, constants)]
        if called != "Finding" or not codes:
            continue
        for code in codes:
            told = found[code]
            told.severities |= dict.fromkeys(re.findall(r"Severity\.([A-Z]+)", ast.unparse(node.args[0])))
            told.messages |= dict.fromkeys(text for each in node.args[3:4] for text in texts(each))
            told.advice |= dict.fromkeys(text for each in node.args[4:5] for text in texts(each))
    return dict(sorted(found.items()))


def _constants() -> dict[str, str]:
    found = {}
    for path in PACKAGE.rglob("*.py"):
        for node in ast.parse(path.read_text(encoding="utf-8")).body:
            if (
                isinstance(node, ast.Assign)
                and isinstance(node.targets[0], ast.Name)
                and isinstance(node.value, ast.Constant)
            ):
                found[f"{path.stem}.{node.targets[0].id}"] = node.value.value
    return {name.partition(".")[2]: value for name, value in found.items() if isinstance(value, str)}


def _codes(value: ast.expr, constants: dict[str, str]) -> list[str]:
    if isinstance(value, ast.IfExp):
        return [*_codes(value.body, constants), *_codes(value.orelse, constants)]
    text = (
        value.value
        if isinstance(value, ast.Constant)
        else constants.get(value.id)
        if isinstance(value, ast.Name)
        else None
    )
    return [text] if isinstance(text, str) and re.fullmatch(r"[a-z]+(-[a-z]+)*", text) else []


def raised() -> dict[str, Told]:
    """By the name of the error."""
    found: dict[str, Told] = defaultdict(Told)
    for called, node, texts in calls():
        if isinstance(getattr(errors, called, None), type):
            found[called].messages |= {text: None for each in node.args for text in texts(each)}
            found[called].advice |= {
                text: None for each in node.keywords if each.arg == "hint" for text in texts(each.value)
            }
    return found


# --- writing the pages ---


def items(texts: dict[Text, None], say: Callable[[str], str]) -> list[str]:
    """One line a text."""
    return [f"- {line}" for line in dict.fromkeys(shown(text, say) for text in texts)]


def command_page(entry: ManualEntry, ending: str, say: Callable[[str], str]) -> str:
    """What `--help` says of a command."""
    words = WORDS[ending]
    name = f"fleetrecover {entry.path}".strip()
    told = " ".join(
        say(part) + ("" if part.endswith(".") or ending else ".")
        for part in re.split(r"(?<=\.)\s+", " ".join(entry.help.split()))
    )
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
    lines += ["| | |", "|---|---|"]
    lines += [
        f"| `{written.replace('|', chr(92) + '|')}` | {say(help_.strip()).replace('|', chr(92) + '|')} |"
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


def table(head: str, told: str, rows: list[tuple[str, str, str]]) -> str:
    """A page that lists others: link, name, what it is."""
    lines = [
        f"# {head}",
        "",
        told,
        "",
        "| | |",
        "|---|---|",
        *(f"| [{name}]({link}.md) | {what} |" for link, name, what in rows),
    ]
    return "\n".join(lines) + "\n"


def commands(base: Path) -> None:
    """A page for each command."""
    found = [entry for entry in all_entries(program()) if entry.path]
    for ending, say in LANGUAGES.items():
        rows = []
        for entry in found:
            link = entry.path.replace(" ", "-")
            write(base, link, ending, command_page(entry, ending, say))
            first = re.split(r"(?<=\.)\s+", " ".join(entry.help.split()))[0]
            rows.append((link, f"`{entry.path}`", say(first)))
        write(base, "index", ending, table(WORDS[ending]["commands"], "", rows))


def exit_codes(base: Path) -> None:
    """A page for each exit code."""
    kinds = [
        kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, errors.FleetRecoverError)
    ]
    for at, ending in enumerate(LANGUAGES):
        words = WORDS[ending]
        rows = []
        for code, told in CODES.items():
            what, act = told[at]
            lines = [f"# {words['code']} {code}", "", what, "", f"## {words['do']}", "", act, ""]
            by = [f"[{kind.__name__}](../errors/{kind.__name__}.md)" for kind in kinds if kind.code == code]
            write(
                base, str(code), ending, "\n".join([*lines, *([f"{words['from']}: {', '.join(by)}", ""] if by else [])])
            )
            rows.append((str(code), str(code), what))
        write(base, "index", ending, table(words["codes"], "", rows))


def error_pages(base: Path) -> None:
    """A page for each error."""
    told = raised()
    kinds = {
        name: kind
        for name, kind in vars(errors).items()
        if isinstance(kind, type) and issubclass(kind, errors.FleetRecoverError)
    }
    for ending, say in LANGUAGES.items():
        words = WORDS[ending]
        rows = []
        for name, kind in kinds.items():
            what = ERRORS_ZH.get(name, name) if ending else " ".join((kind.__doc__ or "").split("\n\n")[0].split())
            lines = [f"# {name}", "", what, "", f"{words['code']}: [{kind.code}](../exit-codes/{kind.code}.md)", ""]
            if told[name].messages:
                lines += [f"## {words['what']}", "", *items(told[name].messages, say), ""]
            lines += [f"## {words['do']}", "", *(items(told[name].advice, say) or [words["advice"]]), ""]
            write(base, name, ending, "\n".join(lines))
            rows.append((name, name, what))
        write(base, "index", ending, table(words["errors"], words["errors-are"], rows))


def finding_pages(base: Path) -> None:
    """A page for each finding."""
    found = findings()
    for ending, say in LANGUAGES.items():
        words = WORDS[ending]
        rows = []
        for code, told in found.items():
            severities = ", ".join(chinese().word(each.lower()) if ending else each.lower() for each in told.severities)
            lines = [f"# {code}", ""] + ([f"{words['severity']}: {severities}", ""] if severities else [])
            said = items(told.messages, say)
            lines += [f"## {words['what']}", "", *(said or [words["none"]]), "", f"## {words['do']}", ""]
            write(base, code, ending, "\n".join([*lines, *(items(told.advice, say) or [words["advice"]]), ""]))
            rows.append((code, f"`{code}`", said[0][2:] if said else ""))
        write(base, "index", ending, table(words["findings"], words["findings-are"], rows))


def main(target: Path) -> None:
    """Bring all pages together."""
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(ROOT / "docs", target, ignore=shutil.ignore_patterns("requirements.txt"))
    for path in target.rglob("*.md"):
        text = path.read_text(encoding="utf-8")
        path.write_text(_links(text), encoding="utf-8")
    for name, make in (
        ("commands", commands),
        ("exit-codes", exit_codes),
        ("errors", error_pages),
        ("findings", finding_pages),
    ):
        make(target / "reference" / name)


def _links(text: str) -> str:
    """Links to files of the repository beside docs/ are shown as their names: the site has no such pages."""
    return re.sub(r"\[([^\]\n]+)\]\((?:\.\./)+(?!decisions|schema)[^)]+\)", r"\1", text)


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "out" / "pages")
