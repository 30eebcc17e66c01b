"""Detect the format of an inventory file or directory, and pass it to the right reader."""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible import program as ansible_tool
from fleetrecover.inventory.ansible.convert import GROUP, draft_from_ansible
from fleetrecover.inventory.ansible.files import (
    check_inventory_limits,
    list_inventory_files,
    read_ansible_inventory,
    read_inventory_text,
)
from fleetrecover.inventory.ansible.groups import Groups
from fleetrecover.inventory.ansible.yaml import add_json_inventory, parse_ansible_yaml
from fleetrecover.inventory.draft import Draft
from fleetrecover.inventory.from_installers import draft_from_installer, error_suggesting_from_host
from fleetrecover.inventory.from_rke import draft_from_rke, find_rke_config, refuse_rancher_without_nodes
from fleetrecover.inventory.loader import validate_inventory_value
from fleetrecover.inventory.spelling import find_closest_word, ignored_key_note
from fleetrecover.language import _, format_text
from fleetrecover.util.files import is_directory

NODES, NO_WORD = "nodes", _("not an RKE key")
DOCUMENTS = (".yml", ".yaml", ".json", ".rkestate")
_KUBERNETES_OBJECT = re.compile(r"^apiVersion:", re.MULTILINE)
_ANSIBLE_SYNTAX = re.compile(
    r"""
    \bansible_\w+ | \A\$ANSIBLE_VAULT; | ^plugin: | ^all:
    | \b(?:hosts|children)["']?[ \t]*:                      # a group in YAML or JSON
    | ^[ \t]*\[(?:etcd\]\s*\Z|[^\]\s]+:\w+\]|[\w.-]+\.hosts\b)  # [etcd] alone, [group:vars], TOML's [group.hosts]
    | ^[ \t]*\[[^\]\s]+\].*\n (?:[ \t\r]*(?:[#;].*)?\n)*+     # [group], and then a host instead of KEY = VALUE
      [ \t]*[^\s=\[][^\s=]*+(?![ \t]*=)
    """,
    re.MULTILINE | re.VERBOSE,
)


def draft_from_path(path: Path, cluster: str | None, *, group: str = GROUP) -> Draft:
    """Read another tool's inventory. Raises InputError that names the file, the line, and what is wrong."""
    if _is_binary_file(path):
        check_inventory_limits(path)
        raise _unknown_format_error(path)
    if not is_directory(path) and (draft := draft_from_installer(read_inventory_text(path), path, cluster)):
        return draft
    document = _read_yaml_mapping(path)
    if document is not None:
        rke = find_rke_config(document)
        if rke is not None:
            return draft_from_rke(rke, path, cluster)
        refuse_rancher_without_nodes(document, path)
        _refuse_misspelled_nodes_key(document, path)
        if isinstance(document.get("_meta"), Mapping):
            return draft_from_ansible(_parse_ansible_list_output(document, path), path, cluster, group=group)
    if group == GROUP and not _may_be_ansible_inventory(path):  # --group says that it is Ansible's
        check_inventory_limits(path)
        raise _unknown_format_error(path)
    program = ansible_tool.find_ansible_inventory()
    if program is not None and path.suffix == path.suffix.lower():  # Ansible knows lower-case endings only
        check_inventory_limits(path)
        groups, notes = ansible_tool.query_ansible_inventory(program, path), [_("read with ansible-inventory")]
    else:
        groups, notes = read_ansible_inventory(path)
    return draft_from_ansible(groups, path, cluster, group=group, notes=notes)


def validate_draft_values(draft: Draft, path: Path) -> None:
    """Raise InputError for a value that no inventory may have, naming the file and line of `path` that it came from."""
    for owner, values in (("ssh", draft.ssh), *((row.name, asdict(row)) for row in draft.rows)):
        for key, value in values.items():
            if isinstance(value, str):
                try:
                    validate_inventory_value(path, owner, key, value)
                except InputError:
                    validate_inventory_value(*(_find_line_with_value(value, path) or (path, owner)), key, value)


def _find_line_with_value(value: str, path: Path) -> tuple[Path, str] | None:
    for each in list_inventory_files(path):
        for number, line in enumerate(read_inventory_text(each).split("\n"), 1):
            if value in line and not line.lstrip().startswith(("#", ";")):
                return each, _("line {number}", number=number)
    return None


def _read_yaml_mapping(path: Path) -> Mapping[str, Any] | None:
    """The file as a document of tables; None for a directory, and for a file that is not meant to be one."""
    if is_directory(path):
        return None
    text = read_inventory_text(path)
    begins = text.lstrip()[:1]
    if path.suffix.lower() not in DOCUMENTS and begins != "{":
        return None
    try:
        found = parse_ansible_yaml(text)
    except ValueError as error:
        if _KUBERNETES_OBJECT.search(text) and "cattle.io" not in text:  # a file of several documents
            raise _unknown_format_error(path) from error
        raise InputError(
            format_text("{}, {}", path, error) if str(error).startswith("line ") else format_text("{}: {}", path, error)
        ) from error
    if not isinstance(found, Mapping):
        raise _unknown_format_error(path)
    return found


def _unknown_format_error(path: Path) -> InputError:
    return error_suggesting_from_host(
        _("{path}: neither an RKE cluster.yml nor a file of Ansible, kubeasz, KubeKey or sealos", path=path)
    )


def _is_binary_file(path: Path) -> bool:
    """Return whether a file is no text, such as a snapshot. In UTF-16, which is text, zero bytes do not come in fours."""
    with suppress(OSError):  # `read_inventory_text` reports it
        if path.is_file():
            with path.open("rb") as file:
                return bytes(4) in file.read(512)
    return False


def _may_be_ansible_inventory(path: Path) -> bool:
    """Return whether a file, or one in a directory, is meant for Ansible, so that Ansible's errors apply to it."""
    for each in list_inventory_files(path) if is_directory(path) else [path]:
        text = read_inventory_text(each)
        is_script = text.startswith("#!") and os.access(each, os.X_OK)
        if is_script or (_ANSIBLE_SYNTAX.search(text) and not _KUBERNETES_OBJECT.search(text)):
            return True
    return False


def _refuse_misspelled_nodes_key(document: Mapping[str, Any], path: Path) -> None:
    """Raise InputError for a top-level list that looks like a misspelling of RKE's `nodes`. Ansible has no such lists."""
    for key, value in document.items():
        if isinstance(value, list) and find_closest_word(str(key), [NODES]) is not None:
            raise InputError(format_text("{}: {}", path, ignored_key_note(str(key), [NODES], NO_WORD)))


def _parse_ansible_list_output(document: Mapping[str, Any], path: Path) -> Groups:
    groups = Groups()
    try:
        add_json_inventory(document, groups)
    except ValueError as error:
        raise InputError(format_text("{}: {}", path, error)) from error
    return groups
