"""The package's modules and their syntax trees, parsed once."""

import ast
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[1]
PACKAGE = ROOT / "fleetrecover"


def name_of(path):
    return ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")


MODULES = {name_of(path): path for path in sorted(PACKAGE.rglob("*.py"))}


def layer_of(module):
    return [*module.split("."), "__init__"][1]


def modules_of(*layers):
    return [module for module in MODULES if layer_of(module) in layers]


@cache
def tree_of(path):
    return ast.parse(path.read_text())


@cache
def all_nodes(path):
    return list(ast.walk(tree_of(path)))


def nodes_of(module, kind):
    return [node for node in all_nodes(MODULES[module]) if isinstance(node, kind)]
