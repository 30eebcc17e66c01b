"""The layout of the package: layers without cycles, a pure core, and one home for each concept and library."""

import ast
import graphlib
import re
import tomllib
from collections import Counter, defaultdict
from functools import cache
from importlib import metadata
from pathlib import Path, PurePath

import pytest

from fleetrecover import steps
from tests.sources import MODULES, PACKAGE, ROOT, layer_of, modules_of, nodes_of, tree_of

pytestmark = pytest.mark.long


READERS = ("survey", "inventory", "remote")
"""They read hosts and files. They lie below the layers that judge and plan, so that a survey knows nothing of plans."""

LAYERS = (
    *("__main__", "tasks", "cli", "report", "lab", "flows", "snapshots", "apply", "records"),
    *("checks", "endings", "planning", "history", "diagnosis"),
    *READERS,
    *("survivor", "kubernetes", "cluster", "steps", "runtime", "shell"),
    *(
        "facts",
        "systemd",
        "docker",
        "etcd",
        "model",
        "util",
        "limits",
        "bounds",
        "errors",
        "next_steps",
        "language",
        "__init__",
    ),
)
"""From top to bottom. A layer imports only from itself and from those after it."""

PURE = [layer for layer in LAYERS[LAYERS.index("checks") : LAYERS.index("model") + 1] if layer not in READERS]
"""The core: values in, values out."""


@cache
def imports_of(module):
    """Every module that a module imports: at its top, in a function or for type checking."""
    found = {alias.name for node in nodes_of(module, ast.Import) for alias in node.names}
    for node in nodes_of(module, ast.ImportFrom):
        for alias in node.names:
            submodule = f"{node.module}.{alias.name}"
            found.add(submodule if submodule in MODULES else node.module)
    return found - {module}


# --- layers ---


def test_every_package_has_a_layer_and_few_modules_are_loose():
    assert {layer_of(module) for module in MODULES} == set(LAYERS)
    assert {path.stem for path in PACKAGE.glob("*.py")} == {
        *("__init__", "__main__", "bounds", "errors", "facts", "limits", "model", "next_steps", "tasks")
    }


def test_no_module_hides_behind_an_underscore_and_the_main_folders_stay_small():
    """A shared function goes into the module of its concept."""
    assert [path.name for path in PACKAGE.rglob("_[a-z]*.py")] == []
    folders = Counter(
        path.parent for name in ("flows", "planning", "cluster") for path in (PACKAGE / name).rglob("*.py")
    )
    assert {folder: count for folder, count in folders.items() if count > 25} == {}


def test_no_import_runs_upward():
    upward = [
        f"{module} imports {other}"
        for module in MODULES
        for other in imports_of(module) & MODULES.keys()
        if LAYERS.index(layer_of(other)) < LAYERS.index(layer_of(module))
    ]
    assert upward == []


def test_no_imports_form_a_cycle():
    graph = {module: imports_of(module) & MODULES.keys() for module in MODULES}
    assert set(graphlib.TopologicalSorter(graph).static_order()) == set(MODULES)


def test_only_remote_imports_fabric_paramiko_and_tenacity():
    for module in set(MODULES) - set(modules_of("remote")):
        libraries = {name.split(".")[0] for name in imports_of(module)}
        assert not libraries & {"fabric", "paramiko", "tenacity", "invoke"}, module


def private_names_used(tree):
    """Yield each name with an underscore that code takes from another of our modules."""
    imports = [node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and "fleetrecover" in node.module]
    taken = {alias.asname or alias.name: f"{node.module}.{alias.name}" for node in imports for alias in node.names}
    attributes = (node for node in ast.walk(tree) if isinstance(node, ast.Attribute))
    through = [f"{taken[node.value.id]}.{node.attr}" for node in attributes if getattr(node.value, "id", "") in taken]
    for name in (*taken.values(), *through):
        if name not in MODULES and re.search(r"\._[A-Za-z]\w*$", name) and name.rpartition(".")[0] in MODULES:
            yield name


def test_a_name_with_an_underscore_stays_in_its_file():
    assert {f"{module}: {name}" for module in MODULES for name in private_names_used(tree_of(MODULES[module]))} == set()


@pytest.mark.parametrize(
    ("code", "is_found"),
    [
        ("from fleetrecover.etcd.bbolt import _page", True),
        ("from fleetrecover.etcd import bbolt; bbolt._page", True),
        ("from fleetrecover.etcd import pages; pages.Page", False),
        ("from fleetrecover.language import _", False),
    ],
)
def test_each_use_of_a_private_name_is_found(code, is_found):
    assert any(private_names_used(ast.parse(code))) is is_found


def test_the_test_extra_has_every_library_that_a_test_file_imports():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    wanted = [*project["dependencies"], *project["optional-dependencies"]["test"]]
    installed = set()
    while wanted:
        name = re.sub(r"[-_.]+", "-", re.match(r"[\w.-]+", wanted.pop())[0]).lower()
        if name not in installed:
            installed.add(name)
            wanted += [each for each in metadata.requires(name) or () if ";" not in each]
    providers = metadata.packages_distributions()
    imported = {
        (alias.name if isinstance(node, ast.Import) else node.module).partition(".")[0]
        for path in (ROOT / "tests").rglob("*.py")
        for node in tree_of(path).body
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    }
    needed = {re.sub(r"[-_.]+", "-", each).lower() for name in imported for each in providers.get(name, ())[:1]}
    assert needed - installed - {"fleetrecover"} == set()


# --- a pure core ---

PURE_LIBRARIES = """
    array base64 binascii bisect collections contextlib contextvars copy crc32c cryptography csv dataclasses
    datetime decimal difflib enum functools hashlib heapq ipaddress itertools json math operator pathlib re shlex struct
    string.templatelib tomllib traceback types typing unicodedata urllib.parse yaml zlib
    io.BytesIO io.StringIO mmap.mmap mmap.MAP_PRIVATE sqlite3.Connection sys.byteorder sys.intern sys.exc_info
    posixpath.basename posixpath.commonpath posixpath.dirname posixpath.isabs posixpath.join posixpath.normpath
    posixpath.split posixpath.splitext
""".split()  # noqa: SIM905
"""All that the core may use: whole libraries, and single names of those that can also reach the machine."""

IMPURE_BUILTINS = {"open", "print", "input", "eval", "exec", "__import__", "breakpoint"}
IMPURE_METHODS = {"now", "utcnow", "today", *set(dir(Path)) - set(dir(PurePath))} - {"replace", "group", "rename"}
"""The methods of `datetime` and `Path` that read the clock or the disk, but for three that other classes also have."""

EXCUSED = {
    "fleetrecover.shell.syntax": {"pkgutil.get_data"},  # reads our own scripts
    "fleetrecover.util.parsing": {"logging.getLogger"},  # records the traceback of an answer that cannot be parsed
}
READS_FILES = {"fleetrecover.etcd.local", "fleetrecover.etcd.describe"}
"""`fleetrecover inspect`, which is kept beside the readers of each format. The rest of the core must not import it."""


def names_used(tree):
    """Yield the dotted name of everything that code takes from an import: `os.system`, also after `import os as o`."""
    aliases = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            aliases |= {alias.asname or alias.name.partition(".")[0]: alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)
    attributes = {node.value: node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and node.id in aliases:
            yield f"{aliases[node.id]}.{attributes[node]}" if node in attributes else aliases[node.id]


def impurities(tree):
    """Return what code uses that can reach a process, the network, a clock, the environment or a file."""
    allowed = tuple(f"{name}." for name in (*PURE_LIBRARIES, "fleetrecover"))
    found = {name for name in names_used(tree) if not f"{name}.".startswith(allowed)}
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        function, method = getattr(call.func, "id", ""), getattr(call.func, "attr", "")
        arguments = len(call.args) + len(call.keywords)
        local_zone = (method, arguments) in (("astimezone", 0), ("fromtimestamp", 1))
        if function in IMPURE_BUILTINS or method in IMPURE_METHODS or local_zone:
            found.add(f"{function or method}()")
    return found


def core_with_helpers():
    """Return the core's modules and every one of ours that they import, except those that load texts."""
    found, pending = set(), set(modules_of(*PURE)) - READS_FILES
    while pending:
        found |= pending
        pending = {other for module in pending for other in imports_of(module) & MODULES.keys()} - found
        pending -= set(modules_of("language", "__init__"))
    return found


def test_the_core_imports_no_reader():
    assert core_with_helpers() & set(modules_of(*READERS)) == set()


def test_the_core_and_its_helpers_reach_no_process_clock_environment_or_file():
    found = {module: impurities(tree_of(MODULES[module])) for module in core_with_helpers()}
    assert {module: names for module, names in found.items() if names} == EXCUSED


@pytest.mark.parametrize(
    "code",
    [
        "import os; os.system('true')",
        "import os as o; o.environ['HOME']",
        "from os import getenv",
        "import subprocess; subprocess.run(['true'])",
        "import urllib.request; urllib.request.urlopen(url)",
        "import random; random.random()",
        "from time import monotonic",
        "from datetime import datetime; datetime.now()",
        "from datetime import date; date.today()",
        "moment.astimezone()",
        "import sys; sys.argv",
        "import posixpath; posixpath.expandvars('$HOME')",
        "import sqlite3; sqlite3.connect('keys')",
        "open('hosts.toml')",
        "fleet.ssh.key.read_text()",
        "__import__('os')",
    ],
)
def test_each_way_out_of_the_core_is_found(code):
    assert impurities(ast.parse(code))


# --- remote commands ---

COMMAND_WORDS = re.compile(
    r"\betcd(ctl|utl) (?!etcd)|\bmember (add|remove|promote|update)\b|\bupdate --restart\b"
    r"|\bsystemctl \w|\brm -"
)


def commands_spelled(tree):
    """Return the texts that spell a remote command, as one string or word by word. Docstrings and messages are prose."""
    prose = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            prose.add(node.value)
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("_", "N_", "NN_", "ngettext"):
            prose.update(text for text in node.args if not ast.unparse(text)[1:].startswith("etcdctl member"))
    texts = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and node not in prose:
            texts.append(str(node.value))
        elif isinstance(node, ast.List | ast.Tuple):
            texts.append(" ".join(str(word.value) for word in node.elts if isinstance(word, ast.Constant)))
    return [text for text in texts if COMMAND_WORDS.search(text)]


def test_only_commands_and_the_lab_build_a_remote_command():
    builders = {
        module
        for module in set(MODULES) - set(modules_of("shell", "lab"))
        for call in nodes_of(module, ast.Call)
        if getattr(call.func, "id", getattr(call.func, "attr", "")) in ("Command", "Action")
    }
    assert builders == set()


def test_the_layers_that_decide_and_apply_spell_no_remote_command():
    """They name a step or ask the runtime, so that what is shown is what is run."""
    layers = ("flows", "apply", "checks", "endings", "planning", "history", "survivor", "kubernetes", "cluster")
    spelled = {module: commands_spelled(tree_of(MODULES[module])) for module in modules_of(*layers)}
    assert {module: texts for module, texts in spelled.items() if texts} == {}


@pytest.mark.parametrize(
    "code",
    [
        "ADD = 'etcdctl member add'",
        "run(f'{ctl} member add {name}')",
        "words = ['member', 'remove', member]",
        "_('etcdctl member add {name}', name=name)",
    ],
)
def test_each_spelling_of_a_remote_command_is_found(code):
    assert commands_spelled(ast.parse(code))


# --- one home for each concept ---


def test_a_class_name_has_one_meaning():
    homes = defaultdict(list)
    for module, path in MODULES.items():
        for node in tree_of(path).body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                homes[node.name].append(module)
    assert {name: modules for name, modules in homes.items() if len(modules) > 1} == {}


def test_only_a_finding_type_makes_a_finding():
    callers = {
        module
        for module in MODULES
        for call in nodes_of(module, ast.Call)
        if getattr(call.func, "id", getattr(call.func, "attr", "")) == "Finding"
    }
    assert callers == {"fleetrecover.diagnosis.finding"}


def test_diagnosis_asks_replicas_and_runs_instead_of_reading_their_facts():
    read = [
        f"{module}:{node.lineno} reads {node.attr}"
        for module in modules_of("diagnosis")
        for node in nodes_of(module, ast.Attribute)
        if node.attr in ("consistent_index", "run_dirs")
    ]
    assert read == []


def test_planners_and_step_handlers_inherit_no_behaviour_from_another_file():
    for module in modules_of("planning", "history", "apply"):
        ours = {
            alias.asname or alias.name
            for node in nodes_of(module, ast.ImportFrom)
            if node.module.startswith("fleetrecover") and node.module != "fleetrecover.errors"
            for alias in node.names
        }
        for node in nodes_of(module, ast.ClassDef):
            assert not ours & {ast.unparse(base).split(".")[0] for base in node.bases}, f"{module}:{node.name}"


def test_no_exception_is_swallowed():
    for module in MODULES:
        for handler in nodes_of(module, ast.ExceptHandler):
            assert not all(isinstance(statement, ast.Pass) for statement in handler.body), f"{module}:{handler.lineno}"


# --- the runtime interface ---

RUNTIME_LAYERS = ("docker", "systemd", "runtime", "shell")
INTERFACE = {f"fleetrecover.runtime.{name}" for name in ("manual", "identity", "one_cluster")}
"""The modules that work through the interface, or for every runtime."""


def test_layers_above_the_runtime_interface_import_no_implementation():
    hidden = (
        *("fleetrecover.docker", "fleetrecover.systemd", "fleetrecover.runtime."),
        *(f"fleetrecover.shell.{name}" for name in ("containers", "supervisors", "pods", "services", "programs")),
    )
    for module in set(MODULES) - set(modules_of(*RUNTIME_LAYERS, "facts", "lab")):
        names = imports_of(module) - INTERFACE
        assert not {name for name in names if name.startswith(hidden)}, module


MAY_NAME_DOCKER = {
    "inventory": "the values of hosts.toml, and the files that it is drafted from",
    "model": "the defaults of hosts.toml",
    "etcd": "`docker-init`, one of the programs that start another",
    "lab": "its hosts run a real Docker",
    "records.redact": "words that identify nobody",
    "util.secrets": "words that are not masked, even as a password",
    "cli.subcommands": "help texts, which are written before an inventory is read",
    "cli.params": "the same",
    "tasks": "the same",
}


def test_advice_above_the_runtime_interface_does_not_name_docker():
    """The runtime spells its own commands: the host may run podman or systemd."""
    allowed = tuple(f"fleetrecover.{name}" for name in (*RUNTIME_LAYERS, *MAY_NAME_DOCKER))
    named = [
        f"{module}:{node.lineno}"
        for module in MODULES
        if not module.startswith(allowed)
        for node in nodes_of(module, ast.Constant)
        if isinstance(node.value, str) and re.search("docker|podman", node.value, re.IGNORECASE)
    ]
    assert named == []


def test_only_the_runtime_reads_the_container_cli_setting():
    for module in set(MODULES) - set(modules_of("docker", "runtime", "lab", "model", "inventory")):
        assert ".etcd.cli" not in MODULES[module].read_text(), module


def test_the_mock_kubelet_does_not_import_fleetrecover():
    """It is copied to a lab host and runs there alone."""
    assert not [node for node in nodes_of("fleetrecover.lab.kubelet", ast.ImportFrom) if "fleetrecover" in node.module]


def test_steps_get_their_own_fields_by_keyword():
    """Many have several integers or booleans in a row, which mypy would let a caller swap."""
    names = {name for name, each in vars(steps).items() if isinstance(each, type) and issubclass(each, steps.Step)}
    positional = []
    for module in modules_of("planning", "flows", "apply"):
        for call in nodes_of(module, ast.Call):
            location = next((n + 1 for n, each in enumerate(call.args) if isinstance(each, ast.Starred)), 3)
            if len(call.args) > location and ast.unparse(call.func).removeprefix("s.") in names:
                positional.append(f"{module}:{call.lineno}")
    assert not positional
