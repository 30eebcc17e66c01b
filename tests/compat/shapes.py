"""Print what a program can enumerate in a checkout: each module's `import *`, and each dataclass's fields.

    python tests/compat/shapes.py CHECKOUT > tests/compat/RELEASE.shapes.txt

Of the names that a module only imports, those classes of ours count that its functions' signatures have.
"""

import ast
import dataclasses
import sys
from importlib import import_module
from pathlib import Path


def star_import(module):
    namespace = {}
    exec(f"from {module} import *", namespace)
    return namespace


def defined_names(tree):
    for node in tree.body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            for target in getattr(node, "targets", None) or [node.target]:
                yield from (each.id for each in ast.walk(target) if isinstance(each, ast.Name))


def classes_in_signatures(tree, module):
    functions = [node for node in tree.body if isinstance(node, ast.FunctionDef) and not node.name.startswith("_")]
    for part in (part for function in functions for part in (function.args, function.returns) if part):
        for name in (each.id for each in ast.walk(part) if isinstance(each, ast.Name)):
            value = vars(module).get(name)
            if isinstance(value, type) and value.__module__.startswith("fleetrecover."):
                yield name


def main(checkout):
    sys.path.insert(0, str(checkout))
    for path in sorted(checkout.glob("fleetrecover/**/*.py")):
        name = ".".join(path.relative_to(checkout).with_suffix("").parts).removesuffix(".__init__")
        if "._" in name:
            continue
        module, tree = import_module(name), ast.parse(path.read_text())
        defined, classes = set(defined_names(tree)), set(classes_in_signatures(tree, module))
        starred = star_import(name).keys() & {*defined, *classes, *vars(module).get("__all__", ())}
        print(name, "*", *sorted(starred))
        if named := classes - starred - defined:
            print(name, "import", *sorted(named))
        for each in sorted(defined):
            value = vars(module).get(each)
            if isinstance(value, type) and dataclasses.is_dataclass(value) and not each.startswith("_"):
                print(name, each, *(field.name for field in dataclasses.fields(value) if field.name[0] != "_"))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
