"""Every text of the package that can reach a person, as templates: read from the sources, so that nobody marks anything.

A text is taken where it has two words or more and is no code: neither a docstring (but a command's, which is its help) nor a
script. What stands between braces in an f-string is a place; what it will hold is told by how it is written.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from fleetrecover.language.message import FIELD
from fleetrecover.language.template import MARKUP, PLACE, core, numbered, written
from fleetrecover.util.text import counted, words

PACKAGE = Path(__file__).parents[2] / "fleetrecover"
SILENT = words(
    "commands language _compat _legacy cli/entry cli/manpage util/codec records/redact limits.py report/metrics "
    "report/events lab/__init__ lab/apt "
    "lab/break lab/client lab/crio lab/files lab/host lab/image lab/install lab/kinds lab/kube lab/layout lab/modules lab/pki "
    "lab/pods lab/rancher lab/rke lab/services lab/systemd"
)
"""What says nothing to a person, or in the words of a shell; of `commands` only how a deed is taken back is read."""

FIRST = (
    *words(
        "diagnosis/ survivor/ report/ cluster/ planning/ steps/ cli/ flows/ errors remote/ checks/ inventory/ apply/"
    ),
    *words("commands/ snapshots/ runtime/ docker/ etcd/"),
    "",
)
"""In which order a person meets them, by the beginning of the path."""

KEPT = words("""
    name names node host hosts path paths cluster run image address container unit file cli engine user url urls target source
    there directory place dir keep key keys version inventory command task member_id output yes
""")
"""Names and attributes that hold what no translation may touch."""

CODE = re.compile(
    r"\$\(|\$\{|&&|\|\||>/dev/null|\\b|\\d|\(\?|%\(|^#!|^[/<.&]|[|;] *$|</|<\w+ |/>|\{\{|^set -|=\"|@media|:-|printf|\$@"
)


@dataclass(frozen=True)
class Text:
    """A template, and where it stands: `place` is a path and a line, `holds` what each place was written as."""

    template: str
    place: str
    holds: tuple[str, ...]


THEIRS = (
    "Show this message and exit",
    "[default: {0}]",
    "No such option: {0:=}",
    "No such option: {0:=} Did you mean {1}?",
    "No such command {0:=}",
    "No such command {0:=}. Did you mean {1}?",
    "Missing command",
    "Missing argument {0:=}",
    "Option {0:=} requires an argument",
    "Got unexpected extra argument ({0})",
    "Got unexpected extra arguments ({0})",
    "Invalid value for {0:=}: {1}",
    "{0:=} is not a valid integer",
    "{0:=} is not in the range {1}",
)
"""What the parser of the command line says."""


def texts() -> list[Text]:
    """All of them, once each, in the order in which a person meets them."""
    found: dict[str, Text] = {}
    for path in sorted(PACKAGE.rglob("*.py"), key=_rank):
        name = str(path.relative_to(PACKAGE))
        for text in _of_file(path, name):
            found.setdefault(text.template, text)
    return [*found.values(), *(Text(text, "typer", ()) for text in THEIRS)]


def _rank(path: Path) -> tuple[int, str]:
    name = str(path.relative_to(PACKAGE))
    return next(at for at, start in enumerate(FIRST) if name.startswith(start)), name


def _of_file(path: Path, name: str) -> Iterator[Text]:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    _joined(tree)
    for node in ast.walk(tree):
        if isinstance(node, ast.keyword) and node.arg == "help":
            yield from _of(node.value, name)
        elif isinstance(node, ast.Call) and _called(node) == "counted":
            yield from _noun(node, f"{name}:{node.lineno}")
    skipped = _not_told(tree)
    _CHOSEN.clear()
    _CHOSEN.update(_chosen_words(tree))
    silent = name.startswith(SILENT)
    queue: list[ast.AST] = [tree]
    while queue:
        node = queue.pop(0)
        if silent:
            if isinstance(node, ast.keyword) and node.arg in ("undo", "hint", "help"):
                yield from _of(node.value, name)
            elif isinstance(node, ast.Call) and _called(node).endswith(("Error", "Refused", "Unsupported")):
                for each in node.args:
                    yield from _of(each, name)
            queue += ast.iter_child_nodes(node)
            continue
        if id(node) in skipped:
            continue
        if isinstance(node, ast.FunctionDef) and _is_command(node) and (told := ast.get_docstring(node)):
            for sentence in re.split(r"(?<=\.)\s+", re.sub(r"^\d+\. ", "", " ".join(told.split()))):
                yield Text(written(core(sentence)), f"{name}:{node.lineno}", ())
        if _is_text(node):
            yield from _of(node, name)
            queue += _held(node)
            continue
        queue += ast.iter_child_nodes(node)


def _held(node: ast.AST) -> list[ast.AST]:
    """What stands in a text's places: there may be texts in it."""
    if isinstance(node, ast.BinOp):
        return [*_held(node.left), *_held(node.right)]
    if isinstance(node, ast.JoinedStr):
        return [part.value for part in node.values if isinstance(part, ast.FormattedValue)]
    return [] if isinstance(node, ast.Constant) else [node]


def _joined(tree: ast.AST) -> None:
    """Make one text of two where the second is added to a first that ends within a sentence."""
    for node in ast.walk(tree):
        body = getattr(node, "body", None)
        if not isinstance(body, list):
            continue
        for one, other in pairwise(body):
            if (
                isinstance(one, ast.Assign)
                and isinstance(other, ast.AugAssign)
                and ast.unparse(one.targets[0]) == ast.unparse(other.target)
                and _is_text(one.value)
                and re.search(r"[a-z] $", list(_pieces(one.value))[-1][0])
            ):
                one.value = ast.copy_location(ast.BinOp(one.value, ast.Add(), other.value), one.value)
                other.value = ast.copy_location(ast.Constant(0), other.value)


def _noun(call: ast.Call, place: str) -> Iterator[Text]:
    """A number and its noun, as `counted` writes them."""
    nouns = [str(ast.literal_eval(each)) for each in call.args[1:] if isinstance(each, ast.Constant)]
    if nouns:
        many = counted(2, *nouns).partition(" ")[2]
        yield Text(f"{{0:#}} {{1:{nouns[0]}|{many}}}", place, ("a number", "its noun"))


def _is_text(node: ast.AST) -> bool:
    if isinstance(node, ast.BinOp):
        return isinstance(node.op, ast.Add) and (_is_text(node.left) or _is_text(node.right))
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str))


def _is_command(node: ast.FunctionDef) -> bool:
    makers = ("command", "callback", "task")
    return any(maker in ast.unparse(each) for each in node.decorator_list for maker in makers)


def _called(node: ast.Call) -> str:
    return (
        node.func.attr
        if isinstance(node.func, ast.Attribute)
        else node.func.id
        if isinstance(node.func, ast.Name)
        else ""
    )


def _not_told(tree: ast.AST) -> set[int]:
    """Docstrings, what is compared, looked up, or an expression of `re`, and annotations."""
    found: set[int] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            found.add(id(node))
        elif isinstance(node, ast.Compare):
            found |= {id(each) for each in [node.left, *node.comparators]}
        elif isinstance(node, ast.Subscript):
            found.add(id(node.slice))
        elif isinstance(node, ast.Call) and _called(node) in (
            *("compile", "startswith", "endswith", "removeprefix", "removesuffix", "search", "match", "sub", "split"),
            *(
                "fullmatch",
                "partition",
                "getLogger",
                "TypeVar",
                "strftime",
                "finditer",
                "findall",
                "rpartition",
                "words",
                "encode",
            ),
        ):
            found |= {id(each) for each in node.args}
        elif isinstance(node, ast.AnnAssign):
            found.add(id(node.annotation))
        elif isinstance(node, ast.FunctionDef):
            found |= {id(each.annotation) for each in [*node.args.args, *node.args.kwonlyargs] if each.annotation}
    return found


def of_expression(value: ast.expr, name: str) -> Iterator[Text]:
    """The texts that an expression is, if it is one; `name`: of the file."""
    yield from _of(value, name)


def _of(node: ast.AST, name: str) -> Iterator[Text]:
    """The templates of a text: more than one where Rich's markup stands in it."""
    if not _is_text(node):
        return
    if isinstance(node, ast.Constant) and FIELD.search(str(node.value)):
        template = core(FIELD.sub(_named_field, str(node.value)))
        if _tells(numbered(template)[0]):
            yield Text(template, f"{name}:{node.lineno}", ())
        return
    pieces = list(_pieces(node))
    whole = ""
    holds: list[str] = []
    for text, held in pieces:
        if held is None:
            whole += text
        elif not (text == "{:}" and whole.endswith(":}") and holds and whole.endswith(f"{{{len(holds) - 1}:}}")):
            whole += text.replace("{:", f"{{{len(holds)}:", 1)
            holds.append(held)
    whole = whole.replace(":}", "}")
    place = f"{name}:{getattr(node, 'lineno', 0)}"
    for part in MARKUP.split(whole)[::2]:
        text = core(part)
        if _tells(text):
            yield Text(*_numbered(text, holds, place))


def _named_field(field: re.Match[str]) -> str:
    """Return a field of a `Message` template as the catalogue writes it. Its name and format give its kind."""
    name, spec = field[1], field[2] or ""
    if name == "noun":
        spec = "|".join(NOUNS)
    kind = spec if "|" in spec else "#" if spec else "=" if name in KEPT else ""
    return f"{{{name}:{kind}}}" if kind else f"{{{name}}}"


def _numbered(text: str, holds: Sequence[str], place: str) -> tuple[str, str, tuple[str, ...]]:
    """Places counted from 0 in each text."""
    order = [int(found[1]) for found in PLACE.finditer(text)]
    again = PLACE.sub(lambda f: f[0].replace(f[1], str(order.index(int(f[1]))), 1), text)
    return again, place, tuple(holds[at] for at in order)


def _pieces(node: ast.AST) -> Iterator[tuple[str, str | None]]:
    """The parts of a text, also of one that is added up of several."""
    if isinstance(node, ast.JoinedStr):
        yield from map(_piece, node.values)
    elif isinstance(node, ast.BinOp):
        yield from _pieces(node.left)
        yield from _pieces(node.right)
    elif isinstance(node, ast.Constant):
        for at, part in enumerate(f"{node.value!s}".split("{}")):  # what `format` puts there
            if at:
                yield "{:}", "what is put there"
            yield written(part), None
    elif isinstance(node, ast.expr):
        yield _piece(ast.FormattedValue(node, -1, None))


def _piece(part: ast.expr) -> tuple[str, str | None]:
    """A part of an f-string as it stands in a template, and what it was written as if it is a place."""
    if isinstance(part, ast.Constant):
        return written(str(part.value)), None
    assert isinstance(part, ast.FormattedValue)
    return f"{{:{_kind(part)}}}", ast.unparse(part.value)


def _kind(part: ast.FormattedValue) -> str:
    """What will stand there: see `template`."""
    value = part.value
    words = _alternatives(value)
    if words is not None:
        return "|".join(words) if len(words) > 1 else f"{words[0]}|"
    spec = ast.unparse(part.format_spec) if part.format_spec is not None else ""
    if re.search(r"[\dn,][fgd,]|,'", spec) or (
        isinstance(value, ast.Call) and _called(value) in ("len", "sum", "round")
    ):
        return "#"
    last = value.attr if isinstance(value, ast.Attribute) else value.id if isinstance(value, ast.Name) else ""
    if isinstance(value, ast.Call) and _called(value) in ("quote", "join", "_names") and "name" in ast.unparse(value):
        return "="
    return "=" if last in KEPT else ""


NOUNS = ["container", "service", "pod"]
"""What an etcd is called by its runtime's `hand.noun`."""
ENGINES = ["container engine", "systemd", "container runtime"]
"""What runs it, by `hand.engine`."""


def _alternatives(value: ast.expr) -> list[str] | None:
    """The words of which one will stand there; None where that is not known."""
    if isinstance(value, ast.Constant) and isinstance(value.value, str):
        return [value.value] if not re.search(r"[{}|]", value.value) else None
    if isinstance(value, ast.Name):
        return _CHOSEN.get(id(value))
    if getattr(value, "attr", "") == "noun" or (isinstance(value, ast.Call) and _called(value) == "noun_for"):
        return NOUNS
    if isinstance(value, ast.Attribute) and value.attr == "engine" and "hand" in ast.unparse(value):
        return ENGINES
    if isinstance(value, ast.Call) and _called(value) == "_verb":
        return [str(each.value) for each in value.args if isinstance(each, ast.Constant)]
    if isinstance(value, ast.IfExp):
        one, other = _alternatives(value.body), _alternatives(value.orelse)
        return None if one is None or other is None else list(dict.fromkeys([*one, *other]))
    return None


_CHOSEN: dict[int, list[str]] = {}
"""Of the file that is being read: by the id of a name in it, the words of which it holds one."""


def _chosen_words(tree: ast.AST) -> dict[int, list[str]]:
    """Names such as `verb`, to which a function gives one of some words and nothing else."""
    found: dict[int, list[str]] = {}
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef):
            continue
        given: dict[str, list[list[str] | None]] = {}
        for node in ast.walk(function):
            if isinstance(node, ast.Assign):
                for name, words in _given(node.targets[0], node.value):
                    given.setdefault(name, []).append(words)
        known = {
            name: [word for each in all_ for word in each or ()] for name, all_ in given.items() if None not in all_
        }
        found |= {
            id(node): known[node.id] for node in ast.walk(function) if isinstance(node, ast.Name) and node.id in known
        }
    return found


def _given(target: ast.expr, value: ast.expr) -> Iterator[tuple[str, list[str] | None]]:
    if isinstance(target, ast.Name):
        yield target.id, _alternatives(value) if isinstance(value, ast.IfExp) else None
    elif isinstance(target, ast.Tuple):
        both = (value.body, value.orelse) if isinstance(value, ast.IfExp) else (value,)
        for at, each in enumerate(target.elts):
            if isinstance(each, ast.Name):
                parts = [one.elts[at] if isinstance(one, ast.Tuple) and len(one.elts) > at else None for one in both]
                words = [_alternatives(part) if part is not None else None for part in parts]
                yield each.id, None if None in words else [word for some in words for word in some or ()]


def _tells(text: str) -> bool:
    """Whether it is a text for a person."""
    bare = PLACE.sub(lambda found: " x " if not found[2] or "|" not in found[2] else found[2], text)
    words = [word for word in re.findall(r"[A-Za-z][a-z']+", bare) if word != "x"]
    if CODE.search(re.sub(r"`[^`]*`", "", text)) or not words:
        return False
    return (len(words) >= 2 and " " in text) or (bool(PLACE.search(text)) and " " in text)
