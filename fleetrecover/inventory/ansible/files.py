"""Read an Ansible inventory from a file or a directory, with the group_vars and host_vars beside it."""

import os
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

import yaml

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible.groups import Groups, Variables
from fleetrecover.inventory.ansible.ini import parse_ini_inventory
from fleetrecover.inventory.ansible.yaml import Vaulted, add_json_inventory, add_yaml_inventory, parse_ansible_yaml
from fleetrecover.language import Local, _, format_text
from fleetrecover.util import files as input_files
from fleetrecover.util.documents import OverLimit, check_yaml_limits

MOST_FILES = 2000
IGNORED = (".pyc", ".pyo", ".swp", ".bak", "~", ".rpm", ".md", ".txt", ".rst", ".orig", ".cfg", ".retry")
"""The extensions that Ansible ignores in an inventory directory (INVENTORY_IGNORE_EXTS)."""
YAML_ENDS = (".yaml", ".yml", ".json")
VAULT = "$ANSIBLE_VAULT;"


def read_inventory_text(path: Path) -> str:
    """A file's text, without a byte order mark. Raises InputError that names the file."""
    try:
        if not input_files.is_file(path):
            raise InputError(
                _("{path} is not a file", path=path) if path.exists() else _("{path}: there is no such file", path=path)
            )
    except OSError as error:
        raise input_files.unreadable_file_error(path, error) from error
    return input_files.read_text(path, bounds.SOURCE_FILE)


def list_inventory_files(path: Path) -> list[Path]:
    """Return the files of an inventory, with those of the group_vars and host_vars beside it. Raises InputError."""
    base = path if path.is_dir() else path.parent
    found = _list_within_file_limit(path, _iter_inventory_sources(path)) if path.is_dir() else [path]
    for folder in (base / "group_vars", base / "host_vars"):
        found += _list_within_file_limit(folder, _iter_vars_directory(folder)) if folder.is_dir() else []
    return found


def check_inventory_limits(path: Path) -> None:
    """Raise InputError if a file of an inventory is over a limit. Its syntax is left to Ansible."""
    for each in list_inventory_files(path):
        try:
            with suppress(yaml.YAMLError):
                check_yaml_limits(input_files.read_bytes(each, bounds.SOURCE_FILE).decode("utf-8", "replace"))
        except OverLimit as error:
            raise InputError(format_text("{}, {}", each, error)) from error
        except OSError as error:
            raise input_files.unreadable_file_error(each, error) from error


def _list_within_file_limit(folder: Path, files: Iterator[Path]) -> list[Path]:
    found = list(islice(files, MOST_FILES + 1))
    if len(found) > MOST_FILES:
        raise InputError(_("{folder} has more than {most_files} files", folder=folder, most_files=MOST_FILES))
    return found


def read_ansible_inventory(path: Path) -> tuple[Groups, list[str]]:
    """Return the inventory and notes on what was skipped. Raises InputError with the file and line."""
    groups, notes = Groups(), []
    files = _list_within_file_limit(path, _iter_inventory_sources(path)) if path.is_dir() else [path]
    if not files:
        raise InputError(_("{path}: there is no inventory in this directory", path=path))
    for each in files:
        _read_inventory_file(each, groups)
    loop = groups.find_group_cycle()
    if loop is not None:
        raise InputError(_("{path}: the group {loop} is its own ancestor", path=path, loop=loop))
    _attach_orphans_to_all(groups)
    base = path if path.is_dir() else path.parent
    notes += _read_group_and_host_vars(base, groups)
    return groups, notes


def _attach_orphans_to_all(groups: Groups) -> None:
    """Every group that has no parent is below `all`."""
    children = {child for group in groups.groups.values() for child in group.children}
    everything = groups.get_or_create_group("all")
    for name in list(groups.groups):
        if name != "all" and name not in children:
            everything.children.setdefault(name)


def _iter_inventory_sources(folder: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        name = path.name
        if name.startswith((".", "group_vars", "host_vars", "vars_plugins")) or name.lower().endswith(IGNORED):
            continue
        if path.is_dir():
            yield from _iter_inventory_sources(path)
        else:
            yield path


def _read_inventory_file(path: Path, groups: Groups) -> None:
    text = read_inventory_text(path)
    if os.access(path, os.X_OK) and text.startswith("#!"):
        raise InputError(
            _("{path} is a dynamic inventory script, which fleetrecover does not run", path=path),
            hint=_(
                "run `{path} --list > inventory.json`, then give --from inventory.json",
                path=shlex.quote(str(path.absolute())),
            ),
        )
    if path.suffix.lower() == ".toml":
        raise InputError(
            _("{path}: only Ansible can read a TOML inventory", path=path),
            hint=_(
                "run `{export}`, then give --from inventory.json",
                export=Local(f"ansible-inventory -i {shlex.quote(str(path))} --list > inventory.json"),
            ),
        )
    try:
        if path.suffix.lower() in YAML_ENDS:
            _add_document_groups(parse_ansible_yaml(text), groups)
        elif path.suffix == "" and isinstance(found := _try_parse_yaml(text), Mapping):
            _add_document_groups(found, groups)
        else:
            parse_ini_inventory(text, groups)
    except ValueError as error:
        raise InputError(
            format_text("{}, {}", path, error) if str(error).startswith("line ") else format_text("{}: {}", path, error)
        ) from error


def _try_parse_yaml(text: str) -> Any:
    """The YAML of a file without an ending, if it is YAML; such a file may be INI as well."""
    try:
        return parse_ansible_yaml(text)
    except OverLimit:
        raise
    except ValueError:
        return None


def _add_document_groups(found: Any, groups: Groups) -> None:
    if not isinstance(found, Mapping):
        raise ValueError(_("neither an RKE cluster.yml nor an Ansible inventory"))
    if "_meta" in found:
        add_json_inventory(found, groups)
    else:
        add_yaml_inventory(found, groups)


# --- group_vars/ and host_vars/ ---------------------------------------------------------------------------------------


def _read_group_and_host_vars(base: Path, groups: Groups) -> list[str]:
    notes: list[str] = []
    budget = MOST_FILES
    into_groups = {name: group.from_files for name, group in groups.groups.items()}
    into_hosts = {name: groups.host_files.setdefault(name, {}) for name in groups.host_variables}
    for folder, targets in ((base / "group_vars", into_groups), (base / "host_vars", into_hosts)):
        if not folder.is_dir():
            continue
        for name, target in targets.items():
            for path in _find_vars_files(folder / name):
                budget -= 1
                if budget < 0:
                    raise InputError(
                        _("{folder} has more than {most_files} files", folder=folder, most_files=MOST_FILES)
                    )
                found, remarks = _read_vars_file(path)
                target.update(found)
                notes += remarks
    return notes


def _find_vars_files(stem: Path) -> Iterator[Path]:
    if stem.parent.name not in ("group_vars", "host_vars") or stem.name in ("", ".", ".."):
        return  # a name with a slash in it
    for end in ("", ".yml", ".yaml", ".json", ".YML", ".YAML", ".JSON", ".Yml", ".Yaml", ".Json"):
        path = stem.with_name(stem.name + end)
        if input_files.is_directory(path) and not end:
            yield from _iter_vars_directory(path)
            return
        if input_files.is_file(path):
            yield path
            return


def _iter_vars_directory(path: Path) -> Iterator[Path]:
    for each in sorted(path.iterdir()):
        if each.name.startswith(".") or each.name.endswith("~"):
            continue
        if each.is_dir():
            yield from _iter_vars_directory(each)
        elif each.suffix.lower() in ("", *YAML_ENDS):
            yield each


def _read_vars_file(path: Path) -> tuple[Variables, list[str]]:
    text = read_inventory_text(path)
    if text.startswith(VAULT):
        return {}, [
            _("{path} is encrypted with ansible-vault and was not read. Check it for connection settings", path=path)
        ]
    try:
        found = parse_ansible_yaml(text)
    except ValueError as error:
        raise InputError(
            format_text("{}, {}", path, error) if str(error).startswith("line ") else format_text("{}: {}", path, error)
        ) from error
    if found is not None and not isinstance(found, Mapping):
        raise InputError(
            _("{path}: expected a mapping of variables, found a {kind}", path=path, kind=type(found).__name__)
        )
    return {str(key): value for key, value in (found or {}).items()}, []


def is_vault_encrypted(value: Any) -> bool:
    """Whether a value is encrypted: Ansible's own output marks it by a table."""
    return isinstance(value, Vaulted) or (isinstance(value, Mapping) and "__ansible_vault" in value)
