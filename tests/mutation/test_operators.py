"""The mutants themselves: a judge that changes nothing would find that nothing is noticed."""

from pathlib import Path
from typing import Any

import pytest

from tests.mutation.operators import mutants, mutated_code, watched_code

SOURCE = """
from functools import cache

class Thing:
    @property
    def big(self):
        return self.size > 5

@cache
def quorum(n, *, dead=False):
    if not dead and n in (1, 2):
        return n // 2 + 1
    raise ValueError(f"{n + 1}")

def total(found):
    return max(each for each in found if each)
"""


def test_every_mutant_has_distinct_code() -> None:
    path = Path("thing.py")
    found = mutants(path, SOURCE)
    codes = {mutated_code(mutant, SOURCE) for mutant in found}
    assert len(codes) == len(found) > 10
    assert {mutant.qualname for mutant in found} == {"Thing.big", "quorum", "total"}
    assert not [mutant for mutant in found if "ValueError" in mutant.before and "raise" not in mutant.before]


GENERIC = """
class Box[T]:
    def holds[U](self, other: U) -> bool:
        return other in self.items

def first[T](found: list[T]) -> T:
    return found[0]
"""


def test_functions_with_type_parameters_have_mutants() -> None:
    found = mutants(Path("thing.py"), GENERIC)
    assert {mutated_code(mutant, GENERIC).co_qualname for mutant in found} == {"Box.holds", "first"}


TYPES = """
def read(data):
    def inner(n: A | B) -> C | D:
        return n
    found: A | B = cast(A | B, inner(data))
    kind = A | None
    return list(zip(found, data, strict=True))
"""


def test_type_annotations_are_not_mutated() -> None:
    assert not [each for each in mutants(Path("thing.py"), TYPES) if "|" in each.before or "False" in each.after]


@pytest.mark.parametrize("after", ["n // 2 - 1", "n * 2"])
def test_a_mutants_code_behaves_as_the_changed_function(after: str) -> None:
    space: dict[str, Any] = {}
    exec(compile(SOURCE, "thing.py", "exec"), space)
    mutant = next(each for each in mutants(Path("thing.py"), SOURCE) if each.after == after)
    function = space["quorum"].__wrapped__
    function.__code__ = mutated_code(mutant, SOURCE)
    assert function(2) == {"n // 2 - 1": 0, "n * 2": 5}[after]


BRANCHES = """
def grade(points):
    found = [each for each in points
             if each > 3]
    if len(found) > 5:
        return "many"
    elif found:
        for each in found:
            try:
                each + 1
            except TypeError:
                return "odd"
        else:
            return "few"
    return "none"
"""


def test_instrumented_statements_report_when_they_are_reached() -> None:
    """So that a mutant is only judged by those tests that reach it."""
    reached: list[tuple[str, int, int]] = []
    space: dict[str, Any] = {"told": reached.append}
    exec(compile(BRANCHES, "thing.py", "exec"), space)
    space["grade"].__code__ = watched_code(Path("thing.py"), BRANCHES, "told")[2]
    for points, said, lines in (([], "none", [3, 5, 7, 15]), ([4], "few", [3, 5, 7, 8, 9, 10, 14]), (["a"], None, [3])):
        reached.clear()
        if said is None:
            with pytest.raises(TypeError):
                space["grade"](points)
        else:
            assert space["grade"](points) == said
        assert [line for _, _, line in reached] == lines
    assert {line for *_, line in reached} <= {mutant.statement for mutant in mutants(Path("thing.py"), BRANCHES)}


def test_identical_changes_in_one_function_are_numbered() -> None:
    """`--again` finds a mutant by its change, so two changes must never read the same."""
    made = mutants(Path("thing.py"), "class Thing:\n    def big(self):\n        a = 0\n        return a, 0\n")
    assert [mutant.line for mutant in made if mutant.change == "0  →  1  #2"] == [4]
