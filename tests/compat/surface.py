#!/usr/bin/env python3
"""What the user docs of an installed release of fleetrecover offer to programs, as JSON; and whether a later one still offers it.

    surface.py --venv VENV --source CHECKOUT > RELEASE.json
    surface.py --venv VENV --source CHECKOUT --check RELEASE.json

VENV has the release installed. CHECKOUT is its source, for what is not installed: fabfile.py, Makefile, hosts.example.toml,
docs/schema. A check prints each break, and their number as the last line; the exit code is 1 if there is any.
No host is connected to, and nothing is written to CHECKOUT.
"""

from __future__ import annotations

import argparse
import ast
import dataclasses
import enum
import functools
import importlib
import inspect
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

PACKAGE = "fleetrecover"
DOCUMENTED = {
    "fleetrecover.survivor.choice": ("choose_survivor", "Choice", "NoChoice", "ProofKind"),
    "fleetrecover.survivor.candidates": ("Candidate",),
    "fleetrecover.etcd.wal": (
        *("read_log", "try_read_log", "load_log", "Log", "Broken"),
        *("parse_segment_name", "oldest_segment_index", "choose_files_to_read"),
    ),
}
"""The Python names of docs/reference.md, and what they take and return. Its fourth module has the fab tasks."""
TARGETS = ("install", "drill", "test", "docs", "wheel", "archive", "deb")
"""The make targets that the user docs name."""
WORDS = {"ssh.client": ("paramiko", "openssh"), "etcd.runtime": ("docker", "podman", "systemd", "static-pod")}
"""The inventory's keys that take one of a few words."""
ANY_TITLE = r"\S[^\n]*"
UNLISTED = ("step",)
"""Commands that the manual has, and the help leaves out."""
Dump = dict[str, Any]


class Release:
    """The installed program and its source; `scratch` is its home and its working directory."""

    def __init__(self, source: Path, scratch: Path) -> None:
        self.source, self.scratch = source, scratch
        self.package = Path(importlib.import_module(PACKAGE).__path__[0])
        (scratch / "ssh_config").touch()
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(scratch),
            "LANG": "C.UTF-8",
            "FLEETRECOVER_SSH_CONFIG": str(scratch / "ssh_config"),
        }

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        argv = [str(Path(sys.executable).with_name(PACKAGE)), *words]
        how: Any = {"env": self.environment, "cwd": self.scratch, "stdin": subprocess.DEVNULL, "timeout": 300}
        return subprocess.run(argv, capture_output=True, text=True, check=False, **how)

    def takes(self, command: str, option: str, value: str) -> bool:
        """Whether the parser takes an option, shown in the help or not: an unknown one is refused before `--help` is answered."""
        sample = "2" if value in ("FD", "N") else value.split("|", maxsplit=1)[0]
        return self.run(*command.split(), "--help", option, *([sample] if value else [])).returncode == 0

    @functools.cache  # noqa: B019
    def help(self, command: str) -> str | None:
        done = self.run(*command.split(), "--help")
        return done.stdout if done.returncode == 0 else None

    @functools.cache  # noqa: B019
    def modules(self) -> dict[str, ast.Module]:
        paths = sorted(self.package.rglob("*.py"))
        names = [".".join(path.relative_to(self.package.parent).with_suffix("").parts) for path in paths]
        return {
            name.removesuffix(".__init__"): ast.parse(path.read_bytes())
            for name, path in zip(names, paths, strict=True)
        }

    @functools.cache  # noqa: B019
    def nodes(self) -> list[ast.AST]:
        return [node for tree in self.modules().values() for node in ast.walk(tree)]

    @functools.cache  # noqa: B019
    def strings(self) -> set[str]:
        return {node.value for node in self.nodes() if isinstance(node, ast.Constant) and isinstance(node.value, str)}


def side_by_side(work: Any, items: Any) -> list[Any]:
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(work, items))


# --- commands and options, from the help ---


def rows(text: str, title: str) -> list[tuple[str, str]]:
    """The terms of the sections of a help whose titles match, each with what is said of it."""
    sections = re.findall(rf"^(?:{title}):\n((?:  .*\n?)+)", text, re.M)
    found = [row for section in sections for row in re.split(r"^  (?=\S)", section, flags=re.M)[1:]]
    pairs = [re.split(r"  |\n", each, maxsplit=1) for each in found]
    return [(pair[0], " ".join("".join(pair[1:]).split())) for pair in pairs]


def command_of(text: str) -> Dump:
    """`arguments`: how many at least and at most; `options`: what each takes; `words`: what an argument may be."""
    usage = text.partition("\n\n")[0].partition("[OPTIONS]")[2].split()
    usage = [] if "COMMAND" in usage else usage
    most = 99 if any("..." in word for word in usage) else len(usage)
    found: Dump = {"arguments": [sum(not word.startswith("[") for word in usage), most], "options": {}}
    for term, said in (row for row in rows(text, ANY_TITLE) if row[0].startswith("-")):
        words = term.replace(",", " ").replace(" / ", " ").split()
        option = {"value": " ".join(word for word in words if not word.startswith("-"))}
        if default := re.search(r"\[default: ([^;\]]*)", said):
            option["default"] = default[1].replace("- ", "-")
        if "[required]" in said:
            option["required"] = "yes"
        found["options"] |= {word: option for word in words if word.startswith("-")}
    for _, said in rows(text, "Arguments"):
        if listed := re.search(r"One of: ([^.]*)", said):
            found["words"] = listed[1].replace("- ", "-").split(", ")
    return found


def subcommands(name: str, text: str) -> list[str]:
    if "COMMAND" not in text.partition("\n\n")[0]:
        return []
    listed = [term for term, _ in rows(text, ANY_TITLE) if re.fullmatch(r"[a-z][a-z-]*", term)]
    return listed if name else [*listed, *UNLISTED]


def commands(release: Release) -> Dump:
    found, level = {}, [""]
    while level:
        helps = dict(zip(level, side_by_side(release.help, level), strict=True))
        found |= {name: command_of(text) for name, text in helps.items() if text}
        level = [f"{name} {below}".strip() for name, text in helps.items() for below in subcommands(name, text or "")]
    if "recover" not in found or "--dead" not in found["recover"]["options"]:
        raise SystemExit("the layout of the help has changed, and this script no longer reads it")
    common = found[""]["options"]
    taken = side_by_side(lambda option: release.takes("runs", option, common[option]["value"]), common)
    found[""]["anywhere"] = [option for option, yes in zip(common, taken, strict=True) if yes]
    return found


def command_breaks(release: Release, old: Dump) -> Iterator[str]:
    for (name, was), text in zip(old.items(), side_by_side(release.help, old), strict=True):
        told = f"`{PACKAGE} {name}`".replace(" `", "`")
        if text is None:
            yield f"{told} is gone"
            continue
        now = command_of(text)
        if now["arguments"][0] > was["arguments"][0] or now["arguments"][1] < was["arguments"][1]:
            yield f"{told} took {was['arguments']} arguments (least, most), and takes {now['arguments']}"
        offered = set(re.findall(r"[\w-]+", re.sub(r"-\n\s+", "-", text)))
        yield from (f"{told} no longer offers {word}" for word in was.get("words", ()) if word not in offered)
        for option, before in was["options"].items():
            after = now["options"].get(option)
            if after is None:
                if not release.takes(name, option, before["value"]):
                    yield f"{told}: {option} is gone"
            elif bool(before["value"]) != bool(after["value"]):
                yield f"{told}: {option} {'no longer takes' if before['value'] else 'now needs'} a value"
            elif "|" in before["value"] and not set(re.findall(r"[\w-]+", before["value"])) <= offered:
                yield f"{told}: {option} took {before['value']}, and takes {after['value']}"
            elif before.get("default", after.get("default")) != after.get("default", before.get("default")):
                yield f"{told}: the default of {option} was {before['default']}, and is {after['default']}"
        for option, after in now["options"].items():
            if after.get("required") and not was["options"].get(option, {}).get("required"):
                yield f"{told}: {option} is required now"
    for option in old[""]["anywhere"]:
        if not release.takes("runs", option, old[""]["options"][option]["value"]):
            yield f"{option} can no longer stand after the command"


# --- fab, make, the environment, exit codes ---


def tasks(release: Release) -> Dump:
    """Each task's flags, and the arguments that it takes by position. Invoke deals out the short flags by their order."""
    from invoke import Collection

    sys.path.append(str(release.source))  # last: the installed package comes before the checkout's
    found = {}
    for task in Collection.from_module(importlib.import_module("fabfile")).to_contexts():
        flags = {name: f"{each.name}:{each.kind.__name__}" for each in task.args.values() for name in each.names}
        found[task.name] = {"flags": flags, "needs": [each.name for each in task.positional_args]}
    return found


def task_breaks(release: Release, old: Dump) -> Iterator[str]:
    new = tasks(release)
    for name, was in old.items():
        if name not in new:
            yield f"`fab {name}` is gone"
            continue
        for flag, meant in was["flags"].items():
            if (means := new[name]["flags"].get(flag)) != meant:
                yield f"`fab {name}`: {'-' if len(flag) == 1 else '--'}{flag} was {meant}, and is {means or 'gone'}"
        if new[name]["needs"] != was["needs"]:
            yield f"`fab {name}` took {was['needs']} by position, and takes {new[name]['needs']}"


def targets(release: Release) -> list[str]:
    defined = re.findall(r"^([a-z][a-z0-9-]*):(?!=)", (release.source / "Makefile").read_text(), re.M)
    return sorted(set(defined) & set(TARGETS))


def variables(release: Release) -> list[str]:
    """Those that the package names, and tells of as `$NAME` or in a page; others are its own marks."""
    pages = [*release.source.glob("*.md"), *release.source.glob("docs/*.md")]
    told = " ".join(
        [*(page.read_text() for page in pages), *(text for text in release.strings() if "$" in text and " " in text)]
    )
    return [name for name in named_variables(release) if name in told]


def named_variables(release: Release) -> list[str]:
    return sorted(text for text in release.strings() if re.fullmatch(r"(FLEETRECOVER|XDG)_[A-Z_]+|NO_COLOR", text))


def exit_codes(release: Release) -> dict[str, int]:
    """The code of each error, wherever its class lies; and two that can be had without a fleet."""
    classes = [each for name in release.modules() if (module := imported(name)) for each in vars(module).values()]
    errors = [each for each in classes if isinstance(each, type) and issubclass(each, BaseException) and ours(each)]
    found = {
        each.__name__: each.code
        for each in errors
        if isinstance(getattr(each, "code", None), int) and each.__name__[0] != "_"
    }
    found["an unknown option"] = release.run("diagnose", "--no-such-option").returncode
    found["a missing inventory"] = release.run("diagnose", "--inventory", "missing.toml").returncode
    return found


def exit_code_breaks(release: Release, old: dict[str, int]) -> Iterator[str]:
    """1 is a fault of the program: what has another code now was corrected."""
    new = exit_codes(release)
    changed = [name for name, code in old.items() if code not in (1, new.get(name, code))]
    yield from (f"{name} ended with {old[name]}, and ends with {new[name]}" for name in changed)
    yield from (f"no error ends with {code} any more" for code in sorted(set(old.values()) - set(new.values())))


# --- the inventory ---


def inventory(release: Release) -> dict[str, list[Any]]:
    """The keys of hosts.example.toml, also those that are commented out, each with values. Addresses are ones that are none."""
    text = re.sub(
        r"^# \[.*\n(#.*\n)*", "", (release.source / "hosts.example.toml").read_text(), flags=re.M
    )  # optional tables
    text = re.sub(r"^# (\w+ = )", r"\1", text, flags=re.M)
    example = tomllib.loads(re.sub(r"\d+(\.\d+){3}|(?<=@)[\w.-]+", "host.invalid", text))
    example["hosts"] = example["hosts"][0]
    tables = {name: table for name, table in example.items() if isinstance(table, dict)}
    found = {f"{name}.{key}": [value] for name, table in tables.items() for key, value in table.items()}
    return found | {key: list(words) for key, words in WORDS.items() if key in found}


def inventory_breaks(release: Release, old: dict[str, list[Any]]) -> Iterator[str]:
    """Each value is tried with `hosts`, which connects to nothing; a release without it is taken at its example's word."""
    if release.help("hosts") is None:
        yield from (f"{key} is gone" for key in old if key not in inventory(release))
        return

    def refusal(case: tuple[int, tuple[str, Any]]) -> str:
        number, (key, value) = case
        tables: Dump = {"hosts": {"name": "etcd1", "address": "host.invalid"}}
        tables.setdefault(key.split(".")[0], {})[key.split(".")[1]] = value
        lines = ['cluster = "prod"']
        for name, table in tables.items():
            lines += [
                "[[hosts]]" if name == "hosts" else f"[{name}]",
                *(f"{k} = {json.dumps(v)}" for k, v in table.items()),
            ]
        (release.scratch / f"{number}.toml").write_text("\n".join(lines) + "\n")
        done = release.run("hosts", "--json", "--inventory", f"{number}.toml")
        return (
            f"{key} = {json.dumps(value)} is refused: {' '.join(done.stderr.split())[:160]}" if done.returncode else ""
        )

    yield from filter(None, side_by_side(refusal, enumerate((key, value) for key in old for value in old[key])))


# --- JSON, codes, metrics ---

KINDS = {
    dict: "object",
    list: "array",
    str: "string",
    bool: "boolean",
    int: "integer",
    float: "number",
    type(None): "null",
}


def flatten(schema: Any, root: Dump, path: str, into: dict[str, set[str]], depth: int = 0) -> None:
    """For each path (`/nodes/[]/name`, `*` for any key) its types, its `=values`, and `?` where it may be absent."""
    here = into.setdefault(path, set())
    if not isinstance(schema, dict) or not schema or depth > 24:
        here.add("any")
        return
    if "$ref" in schema:
        flatten(root["$defs"][schema["$ref"].rpartition("/")[2]], root, path, into, depth + 1)
    for each in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())):
        flatten(each, root, path, into, depth + 1)
    kinds = schema.get("type", [])
    here.update([kinds] if isinstance(kinds, str) else kinds)
    for value in schema.get("enum", [schema["const"]] if "const" in schema else []):
        here.update([KINDS[type(value)], *([] if value is None else [f"={value}"])])
    for key, each in schema.get("properties", {}).items():
        flatten(each, root, f"{path}/{key}", into, depth + 1)
        if key not in schema.get("required", ()):
            into[f"{path}/{key}"].add("?")
    if "object" in kinds and schema.get("additionalProperties") is not False:
        flatten(schema.get("additionalProperties"), root, f"{path}/*", into, depth + 1)
    if "array" in kinds:
        flatten(schema.get("items"), root, f"{path}/[]", into, depth + 1)


def joined(paths: dict[str, set[str]]) -> dict[str, str]:
    return {path: "|".join(sorted(words)) for path, words in paths.items() if path}


def schemas(release: Release) -> Dump:
    found = {}
    for file in sorted((release.source / "docs" / "schema").glob("*.json")):
        schema, paths = json.loads(file.read_text()), {}
        flatten(schema, schema, "", paths)
        found[file.stem] = joined(paths)
    return found


def schema_breaks(release: Release, old: Dump) -> Iterator[str]:
    new = schemas(release)
    for name, paths in old.items():
        if name not in new:
            yield f"{name}.json is gone"
            continue
        for path, was in paths.items():
            parent = path.rpartition("/")[0]
            if path not in new[name]:
                if (not parent or parent in new[name]) and was != "any":
                    yield f"{name}: {path} is gone"
                continue
            before, after = set(was.split("|")), set(new[name][path].split("|"))
            lost = {word for word in before - after if word.startswith("=")}
            wider = {word for word in after - before if not word.startswith("=")} - (
                {"integer"} if "number" in before else set()
            )
            if lost or (wider and "any" not in before):
                yield f"{name}: {path} was {was}, and is {new[name][path]}"


def assigned(tree: ast.AST) -> dict[str, list[ast.expr]]:
    """What each name is given anywhere in a module."""
    found: dict[str, list[ast.expr]] = {}
    for node in (node for node in ast.walk(tree) if isinstance(node, ast.Assign)):
        several = isinstance(node.targets[0], ast.Tuple) and isinstance(node.value, ast.Tuple)
        for name, value in (
            zip(node.targets[0].elts, node.value.elts, strict=False) if several else [(node.targets[0], node.value)]
        ):
            found.setdefault(getattr(name, "id", ""), []).append(value)
    return found


def words_of(value: ast.expr, names: dict[str, list[ast.expr]]) -> Iterator[str]:
    """The texts that an expression may be; of `f"managed-by-{…}"` its beginning."""
    if isinstance(value, ast.Constant) and isinstance(value.value, str):
        yield value.value
    elif isinstance(value, ast.JoinedStr):
        yield from words_of(value.values[0], {})
    elif isinstance(value, ast.IfExp):
        yield from (*words_of(value.body, names), *words_of(value.orelse, names))
    elif isinstance(value, ast.Name):
        yield from (word for each in names.get(value.id, ()) for word in words_of(each, {}))


def codes(release: Release) -> list[str]:
    """The codes of findings, exclusions and the like: each word that is passed as a `code`, or stands in an enum `…Code`."""
    places: dict[str, set[int]] = {}
    found: set[str] = set()
    for node in release.nodes():
        taken = []
        if isinstance(node, ast.FunctionDef):
            taken = [each.arg for each in node.args.args if each.arg not in ("self", "cls")]
        elif isinstance(node, ast.ClassDef):
            taken = [ast.unparse(each.target) for each in node.body if isinstance(each, ast.AnnAssign)]
            if node.name.endswith("Code"):
                found.update(
                    word for each in node.body if isinstance(each, ast.Assign) for word in words_of(each.value, {})
                )
        if "code" in taken:
            places.setdefault(node.name, set()).add(taken.index("code"))
    given = [(tree, assigned(tree)) for tree in release.modules().values()]
    constants = {name: values for _, names in given for name, values in names.items() if name.isupper()}
    for tree, own in given:
        names = constants | own
        for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
            called = getattr(call.func, "id", getattr(call.func, "attr", ""))
            values = [call.args[at] for at in places.get(called, ()) if at < len(call.args)]
            values += [each.value for each in call.keywords if each.arg == "code"]
            found.update(word for value in values for word in words_of(value, names))
    return sorted(word for word in found if re.fullmatch(r"[a-z][a-z0-9-]*", word))


def code_breaks(release: Release, old: list[str]) -> Iterator[str]:
    """A code with a dash is no word of anything else: it counts wherever in the package it stands."""
    new = set(codes(release)) | {text for text in release.strings() if "-" in text}
    return (f"{code} is gone" for code in old if code not in new)


def metrics(release: Release) -> list[str]:
    return sorted(text for text in release.strings() if re.fullmatch(r"fleetrecover(_[a-z]+){2,}", text))


# --- Python ---


@functools.cache
def imported(name: str) -> Any:
    try:
        return None if name.endswith("__main__") else importlib.import_module(name)
    except ImportError:
        return None


def ours(kind: type) -> bool:
    return kind.__module__.partition(".")[0] == PACKAGE


def shape(value: Any) -> str:
    """`(a, b=, *, c=)` of what can be called; else nothing."""
    if not (inspect.isclass(value) or inspect.isroutine(value) or hasattr(value, "__wrapped__")):
        return ""
    if inspect.isclass(value) and (
        issubclass(value, enum.Enum) or not ours(value) or getattr(value, "_is_protocol", False)
    ):
        return ""
    if dataclasses.is_dataclass(value):
        dataclasses.fields(value)  # ours get their __init__ when they are first asked
    try:
        signature = inspect.signature(value)
    except ValueError:
        return ""
    bare = [
        p.replace(annotation=p.empty, default=p.empty if p.default is p.empty else 0)
        for p in signature.parameters.values()
    ]
    return str(inspect.Signature(bare)).replace("=0", "=").replace(" ", "")


def members(kind: Any) -> dict[str, str]:
    if not inspect.isclass(kind) or not ours(kind):
        return {}
    # What the source defines. 0.11.0 adds old names at import, and those are not promised.
    bodies = [ast.parse(inspect.getsource(base)).body[0].body for base in kind.__mro__ if ours(base)]
    stated = [node for body in bodies for node in body]
    names = {node.name for node in stated if isinstance(node, ast.FunctionDef)}
    names |= {node.target.id for node in stated if isinstance(node, ast.AnnAssign)}
    names |= set(getattr(kind, "__members__", ()))
    methods = {name: getattr(kind, name, None) for name in sorted(names) if not name.startswith("_")}
    return {
        name: shape(each) if inspect.isfunction(each) or inspect.ismethod(each) else ""
        for name, each in methods.items()
    }


def described(module: Any, names: Any) -> dict[str, str]:
    found = {}
    for name in sorted(name for name in names if not name.startswith("_") and hasattr(module, name)):
        found[name] = shape(getattr(module, name))
        found |= {f"{name}.{member}": told for member, told in members(getattr(module, name)).items()}
    return found


def documented(_: Release) -> Dump:
    return {name: described(imported(name), names) for name, names in DOCUMENTED.items()}


def callable_as(was: str, now: str) -> bool:
    """Whether every call that fitted `was` fits `now`, and means the same parameters."""
    if was == now or not was:
        return True
    if not now:
        return False
    old, new = (ast.parse(f"def f{text.replace('=', '=0')}: ...").body[0].args for text in (was, now))

    def placed(args: Any) -> list[str]:
        return [each.arg for each in (*args.posonlyargs, *args.args)]

    def named(args: Any) -> set[str]:
        return {each.arg for each in (*args.args, *args.kwonlyargs)}

    def needed(args: Any) -> set[str]:
        keywords = {
            each.arg for each, default in zip(args.kwonlyargs, args.kw_defaults, strict=True) if default is None
        }
        return keywords | set(placed(args)[: len(placed(args)) - len(args.defaults)])

    pairs = list(zip(placed(old), placed(new), strict=False))
    return (
        all(a == b for a, b in pairs[len(old.posonlyargs) :])
        and (len(pairs) == len(placed(old)) or new.vararg is not None)
        and (named(old) <= named(new) or new.kwarg is not None)
        and needed(new) - {b for a, b in pairs if a in needed(old)} <= needed(old)
        and (old.vararg is None or new.vararg is not None)
        and (old.kwarg is None or new.kwarg is not None)
    )


def python_breaks(_: Release, old: Dump) -> Iterator[str]:
    """Names are asked for where they were: one that is imported there counts."""
    for name, offered in old.items():
        module = imported(name)
        new = described(module, {each.partition(".")[0] for each in offered})
        for each, was in offered.items():
            if each not in new:
                if "." not in each or each.partition(".")[0] in new:
                    yield f"{name}:{each} is gone{'' if module else ', with its module'}"
            elif not callable_as(was, new[each]):
                yield f"{name}:{each} was {was}, and is {new[each] or 'not to be called'}"


# --- the whole ---


def gone(find: Any) -> Any:
    return lambda release, old: (f"{name} is gone" for name in sorted(set(old) - set(find(release))))


PARTS = {
    "command": (commands, command_breaks),
    "fab": (tasks, task_breaks),
    "make": (targets, gone(targets)),
    "environment": (variables, gone(named_variables)),
    "exit": (exit_codes, exit_code_breaks),
    "inventory": (inventory, inventory_breaks),
    "schema": (schemas, schema_breaks),
    "code": (codes, code_breaks),
    "metric": (metrics, gone(metrics)),
    "python": (documented, python_breaks),
}


def check(release: Release, old: Dump) -> int:
    counts: Counter[str] = Counter()
    for part, (_, breaks) in PARTS.items():
        if old.get(part):
            counts[part] = 0
            for told in breaks(release, old[part]):
                print(f"{part}: {told}", flush=True)
                counts[part] += 1
    print("breaks: " + ", ".join(f"{part} {count}" for part, count in counts.items()))
    print(counts.total())
    return int(counts.total() > 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--venv", type=Path, help="where the release is installed; else beside the Python that runs this"
    )
    parser.add_argument("--source", type=Path, default=Path(), help="its checkout; else the current directory")
    parser.add_argument("--check", type=Path, metavar="OLD.json", help="compare with this dump")
    args = parser.parse_args()
    python = args.venv.absolute() / "bin" / "python" if args.venv else Path(sys.executable)
    if not python.with_name(PACKAGE).exists():
        parser.error(f"there is no {python.with_name(PACKAGE)}; say --venv")
    if not (args.source / "fabfile.py").exists():
        parser.error(f"{args.source} is no checkout of {PACKAGE}; say --source")
    if not sys.flags.isolated:  # so that the installed package is found, and no checkout that happens to lie here
        os.execv(python, [str(python), "-I", "-B", __file__, *sys.argv[1:]])
    with tempfile.TemporaryDirectory() as scratch:
        release = Release(args.source.absolute(), Path(scratch))
        if args.check:
            return check(release, json.loads(args.check.read_text()))
        dump = {part: find(release) for part, (find, _) in PARTS.items()}
    lines = [
        f"{json.dumps(part)}:{json.dumps(found, separators=(',', ':'), sort_keys=True)}" for part, found in dump.items()
    ]
    print("{" + ",\n".join(lines) + "}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
