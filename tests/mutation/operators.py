"""What a careless hand could change in one line: the mutants of a module, each one small change in one function.

Only what decides something is changed: comparisons, conditions, numbers, booleans, arithmetic, calls that act, what is
returned. Words for a person are left alone: whether a sentence is right is for the tests of the surface.
"""

import ast
import copy
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from types import CodeType

COMPARISONS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Eq: (ast.NotEq,),
    ast.NotEq: (ast.Eq,),
    ast.Lt: (ast.LtE, ast.GtE),
    ast.LtE: (ast.Lt, ast.Gt),
    ast.Gt: (ast.GtE, ast.LtE),
    ast.GtE: (ast.Gt, ast.Lt),
    ast.Is: (ast.IsNot,),
    ast.IsNot: (ast.Is,),
    ast.In: (ast.NotIn,),
    ast.NotIn: (ast.In,),
}
ARITHMETIC: dict[type[ast.operator], type[ast.operator]] = {
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.FloorDiv,
    ast.FloorDiv: ast.Mult,
    ast.BitOr: ast.BitAnd,
    ast.BitAnd: ast.BitOr,
    ast.LShift: ast.RShift,
    ast.RShift: ast.LShift,
    ast.Mod: ast.Mult,
}
SWAPPED_NAMES = {"min": "max", "max": "min", "any": "all", "all": "any"}


@dataclass(frozen=True)
class Mutant:
    """One change: in which function (`qualname`, and the line on which its code begins), where, and what was made of what.

    `number` counts the changes of the function, in the order in which `mutants` gives them; `statement` is the line on which the
    innermost statement begins that is changed.
    """

    path: Path
    number: int
    qualname: str
    first_line: int
    statement: int
    line: int
    before: str
    after: str
    nth: int = 0

    @property
    def change(self) -> str:
        """What was made of what, and which one it is where that is done several times under one function's name."""
        return f"{self.before}  →  {self.after}" + (f"  #{self.nth}" if self.nth else "")

    @property
    def told(self) -> str:
        """For a person: file, line, function, and the change."""
        return f"{self.path}:{self.line} {self.qualname}: {self.change}"


def name_of(told: str) -> str:
    """What is told of a mutant without its line, so that it is found again where code has moved."""
    return re.sub(r":\d+ ", " ", told, count=1)


Function = ast.FunctionDef | ast.AsyncFunctionDef


def mutants(path: Path, source: str) -> list[Mutant]:
    """All mutants of a module's functions."""
    found: list[Mutant] = []
    for function, qualname in _functions(ast.parse(source)):
        statements, first = dict(_statements(function, function.lineno)), _first_line(function)
        for number, (node, changed) in enumerate(_changes(function)):
            line = getattr(node, "lineno", function.lineno)
            place = (number, qualname, first, statements[id(node)], line)
            found.append(Mutant(path, *place, _short(node), _short(changed)))
    alike: dict[tuple[str, str], list[int]] = defaultdict(list)
    for at, mutant in enumerate(found):
        alike[mutant.qualname, mutant.change].append(at)
    for places in alike.values():
        for nth, at in enumerate(places if len(places) > 1 else (), 1):
            found[at] = replace(found[at], nth=nth)
    return found


def _statements(node: ast.AST, line: int) -> Iterator[tuple[int, int]]:
    """For each node below this one, by its `id`, the line on which its innermost statement begins."""
    for child in ast.iter_child_nodes(node):
        at = child.lineno if isinstance(child, ast.stmt) else line
        yield id(child), at
        yield from _statements(child, at)


def mutated_code(mutant: Mutant, source: str) -> CodeType:
    """The code object of the mutant's function, with the change made."""
    tree = ast.parse(source)
    function = _mutate(tree, mutant)
    if "super()" in mutant.before and "super()" not in mutant.after:
        function.body.append(ast.Expr(ast.Name("super", ast.Load())))  # the function keeps the cell of its class
    # the rest of the module is of no use, and takes longer than all else
    tree.body = [each for each in tree.body if _has(each, function.lineno)]
    code = compile(ast.fix_missing_locations(tree), str(mutant.path.resolve()), "exec")
    return _find(code, mutant.qualname, mutant.first_line)


def mutated_function(mutant: Mutant, source: str) -> tuple[Function, int, int]:
    """The mutant's function with the change made, and the first and the last line of the one that it replaces."""
    tree = ast.parse(source)
    function = _mutate(tree, mutant)
    last = function.end_lineno
    assert last is not None
    return ast.fix_missing_locations(function), _first_line(function), last


def _mutate(tree: ast.Module, mutant: Mutant) -> Function:
    """Make the change in the module's tree; returns the function in which it is."""
    function = next(each for each, _ in _functions(tree) if _first_line(each) == mutant.first_line)
    node, changed = next(islice(_changes(function), mutant.number, None))
    _replace(function, node, changed)
    return function


def _has(statement: ast.stmt, line: int) -> bool:
    return statement.lineno <= line <= (statement.end_lineno or statement.lineno)


def watched_code(path: Path, source: str, call: str) -> dict[int, CodeType]:
    """Each function's code, by the line on which it begins, which tells of each statement when it is reached.

    It calls the builtin `call` with (file, line of the function, line of the statement).
    """
    tree = ast.parse(source)
    lines = []
    for function, qualname in _functions(tree):
        line = _first_line(function)
        _watch(function, ast.Name(call, ast.Load()), (ast.Constant(str(path.resolve())), ast.Constant(line)))
        lines.append((qualname, line))
    code = compile(ast.fix_missing_locations(tree), str(path.resolve()), "exec")
    return {line: _find(code, qualname, line) for qualname, line in lines}


def _watch(node: ast.AST, call: ast.Name, function: tuple[ast.expr, ...]) -> None:
    """Before each statement below a node, let it be told."""
    for child in ast.iter_child_nodes(node):
        _watch(child, call, function)
    for name in ("body", "orelse", "finalbody"):
        block = getattr(node, name, None)
        if not isinstance(block, list):
            continue  # a lambda's, or that of a conditional expression
        watched = []
        for statement in block:
            place = ast.Tuple([*function, ast.Constant(statement.lineno)], ast.Load())
            watched += [ast.copy_location(ast.Expr(ast.Call(call, [place], [])), statement), statement]
        setattr(node, name, watched)


def _functions(tree: ast.Module) -> Iterator[tuple[Function, str]]:
    """The functions at the top of the module and of its classes; those inside of them belong to them."""
    yield from _in(tree.body, "")


def _in(body: list[ast.stmt], prefix: str) -> Iterator[tuple[Function, str]]:
    for node in body:
        if isinstance(node, Function):
            yield node, prefix + node.name
        elif isinstance(node, ast.ClassDef):
            yield from _in(node.body, f"{prefix}{node.name}.")


def _first_line(function: Function) -> int:
    return min([function.lineno, *(decorator.lineno for decorator in function.decorator_list)])


def _find(code: CodeType, qualname: str, first_line: int) -> CodeType:
    """Type parameters have a scope of their own, which no qualified name shows, so every scope is searched."""
    scopes = [code]
    for scope in scopes:
        if (scope.co_qualname, scope.co_firstlineno) == (qualname, first_line):
            return scope
        scopes += [each for each in scope.co_consts if isinstance(each, CodeType)]
    raise LookupError(f"{qualname}, line {first_line}")


def _changes(function: Function) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Every node that is changed, with what it becomes."""
    quiet = set(map(id, _not_deciding(function)))
    for statement in function.body:
        for node in ast.walk(statement):
            if id(node) not in quiet:
                for changed in _changed(node):
                    yield node, changed


def _not_deciding(function: Function) -> Iterator[ast.AST]:
    """What no mutant is made of: words (what is raised or formatted), what only a type checker reads, asserts, zip's `strict`."""
    for node in ast.walk(function):
        if isinstance(node, ast.JoinedStr | ast.Assert):
            yield from ast.walk(node)
        elif isinstance(node, ast.Raise) and node.exc is not None:
            yield from ast.walk(node.exc)
        elif isinstance(node, ast.AnnAssign):
            yield from ast.walk(node.annotation)
        elif isinstance(node, ast.arguments):
            yield from ast.walk(node)
        elif isinstance(node, Function) and node.returns is not None:
            yield from ast.walk(node.returns)
        elif isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitOr) and _is_none(node.left, node.right):
            yield node
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "cast":
            yield from ast.walk(node.args[0])
        elif isinstance(node, ast.keyword) and node.arg in ("strict", "usedforsecurity"):
            yield node.value


def _changed(node: ast.AST) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(left=left, ops=[first, *more], comparators=comparators):
            for other in COMPARISONS.get(type(first), ()):
                yield ast.Compare(left, [other(), *more], comparators)
        case ast.BoolOp(op=op, values=values):
            yield ast.BoolOp(ast.Or() if isinstance(op, ast.And) else ast.And(), values)
            for at in range(len(values)):
                rest = values[:at] + values[at + 1 :]
                yield rest[0] if len(rest) == 1 else ast.BoolOp(op, rest)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield operand
        case ast.If(test=test) | ast.IfExp(test=test) if not isinstance(test, ast.Compare | ast.UnaryOp):
            changed = copy.copy(node)
            changed.test = ast.UnaryOp(ast.Not(), test)
            yield changed
        case ast.comprehension(ifs=[_, *_] as conditions):
            for at in range(len(conditions)):
                shorter = copy.copy(node)
                shorter.ifs = conditions[:at] + conditions[at + 1 :]
                yield shorter
        case ast.BinOp(left=left, op=op, right=right) if type(op) in ARITHMETIC and not _is_text(left, right):
            yield ast.BinOp(left, ARITHMETIC[type(op)](), right)
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value)
        case ast.Constant(value=int(value)):
            yield ast.Constant(value + 1)
        case ast.Call(func=ast.Name(id=name)) if name in SWAPPED_NAMES:
            yield ast.Call(ast.Name(SWAPPED_NAMES[name], ast.Load()), node.args, node.keywords)
        case ast.Expr(value=ast.Call()) | ast.AugAssign() | ast.Raise():
            yield ast.Pass()
        case ast.Continue():
            yield ast.Pass()
        case ast.Return(value=ast.Call() | ast.ListComp() | ast.GeneratorExp()):
            yield ast.Return(ast.Constant(None))


def _is_none(*sides: ast.expr) -> bool:
    """Whether it is the type `X | None`."""
    return any(isinstance(side, ast.Constant) and side.value is None for side in sides)


def _is_text(*sides: ast.expr) -> bool:
    return any(
        isinstance(side, ast.JoinedStr) or isinstance(getattr(side, "value", None), str | bytes) for side in sides
    )


def _replace(function: Function, old: ast.AST, new: ast.AST) -> None:
    class Replace(ast.NodeTransformer):
        def generic_visit(self, node: ast.AST) -> ast.AST:
            return ast.copy_location(new, old) if node is old else super().generic_visit(node)

    new_body = [Replace().visit(statement) for statement in function.body]
    function.body = new_body


def _short(node: ast.AST) -> str:
    if isinstance(node, ast.If | ast.IfExp):
        return f"if {ast.unparse(node.test)}"
    if isinstance(node, ast.comprehension):
        return f"for {ast.unparse(node.target)} … {' '.join('if ' + ast.unparse(each) for each in node.ifs)}".rstrip()
    text = " ".join(ast.unparse(node).split())
    # a statement has one mutant; those of an expression may differ in their last words alone
    return text[:97] + "…" if isinstance(node, ast.stmt) and len(text) > 100 else text
