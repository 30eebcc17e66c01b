"""An Ansible inventory in YAML (ansible-core 2.19's plugins/inventory/yaml.py), and the JSON that `--list` prints."""

from collections.abc import Mapping
from typing import Any

import yaml

from fleetrecover.inventory.ansible.groups import Groups, expand_host_pattern
from fleetrecover.language import _
from fleetrecover.util.documents import OverLimit, parse_yaml

SECTIONS = ("vars", "children", "hosts")
MOST_DEPTH = 50
"""The deepest nesting of groups. Anything deeper is a recursive YAML alias."""


class Vaulted(str):
    """A value that ansible-vault has encrypted; it is never shown, and cannot be read here."""

    __slots__ = ()


class Loader(yaml.SafeLoader):
    """SafeLoader with Ansible's own tags, so that a value that is not needed stops nothing."""


def _construct_vault_tag(loader: Loader, node: yaml.ScalarNode) -> Vaulted:
    return Vaulted(_("a value encrypted with ansible-vault"))


def _construct_unsafe_tag(loader: Loader, node: yaml.Node) -> Any:
    if isinstance(node, yaml.ScalarNode):
        return loader.construct_scalar(node)
    return loader.construct_sequence(node) if isinstance(node, yaml.SequenceNode) else None


Loader.add_constructor("!vault", _construct_vault_tag)
Loader.add_constructor("!vault-encrypted", _construct_vault_tag)
Loader.add_constructor("!unsafe", _construct_unsafe_tag)


def parse_ansible_yaml(text: str) -> Any:
    """Parse a YAML document. Raises ValueError with the line number, but not the line's content."""
    try:
        return parse_yaml(text, Loader)
    except OverLimit:
        raise
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        place = _("line {line}: ", line=mark.line + 1) if mark is not None else ""
        problem = getattr(error, "problem", None) or str(error).splitlines()[0]
        raise ValueError(_("{place}not YAML: {problem}", place=place, problem=problem)) from error
    except ValueError as error:  # a date or a number that Python cannot hold
        raise ValueError(_("not YAML: {error}", error=error)) from error


def add_yaml_inventory(data: Mapping[Any, Any], into: Groups) -> None:
    """Add the groups of a YAML inventory. Raises ValueError that names the group and what is wrong with it."""
    if data.get("plugin"):
        raise ValueError(_("this file configures an inventory plugin, which only Ansible can run"))
    for name, body in data.items():
        _add_group(str(name), body, into, 0)


def _add_group(name: str, body: Any, into: Groups, depth: int) -> None:
    if body is not None and not isinstance(body, Mapping):
        return  # Ansible skips what is no group, with a warning
    if depth > MOST_DEPTH:
        raise ValueError(
            _("group {name}: groups are nested deeper than {most_depth}", name=name, most_depth=MOST_DEPTH)
        )
    group = into.get_or_create_group(name)
    parts = {section: _require_section_mapping(name, section, (body or {}).get(section)) for section in SECTIONS}
    group.variables.update({str(key): value for key, value in parts["vars"].items()})
    for section in body or ():  # in their order: a port beside a host's name counts where the host is first named
        if section == "children":
            _add_child_groups(name, parts[section], into, depth)
        elif section == "hosts":
            _add_group_hosts(name, parts[section], into)


def _add_child_groups(name: str, children: Mapping[Any, Any], into: Groups, depth: int) -> None:
    for child, inner in children.items():
        into.get_or_create_group(name).children.setdefault(str(child))
        into.get_or_create_group(str(child))
        _add_group(str(child), inner, into, depth + 1)


def _add_group_hosts(name: str, found: Mapping[Any, Any], into: Groups) -> None:
    for pattern, variables in found.items():
        if not isinstance(pattern, str):
            raise ValueError(
                _("group {name}: the host {pattern!r} is not a string: write it in quotes", name=name, pattern=pattern)
            )
        if variables is not None and not isinstance(variables, Mapping):
            raise ValueError(
                _("group {name}: the variables of host {pattern} are not a mapping", name=name, pattern=pattern)
            )
        hosts, port = expand_host_pattern(pattern)
        for host in hosts:
            into.add_host(name, host, port, {str(key): value for key, value in (variables or {}).items()})


def _require_section_mapping(group: str, section: str, found: Any) -> Mapping[Any, Any]:
    if isinstance(found, str):
        return {found: None}
    if found is not None and not isinstance(found, Mapping):
        raise ValueError(
            _(
                'group {group}: "{section}" is a {kind}, but must be a mapping (one name per line, each ending in a '
                "colon)",
                group=group,
                section=section,
                kind=type(found).__name__,
            )
        )
    return found or {}


def add_json_inventory(data: Mapping[Any, Any], into: Groups) -> None:
    """Add what `ansible-inventory --list`, or an inventory script, has printed. Raises ValueError."""
    meta = data.get("_meta")
    variables = meta.get("hostvars") if isinstance(meta, Mapping) else None
    for name, body in data.items():
        if name == "_meta":
            continue
        group = into.get_or_create_group(str(name))
        table: Mapping[Any, Any] = (
            {"hosts": body} if isinstance(body, list) else body if isinstance(body, Mapping) else {}
        )
        for key in ("hosts", "children"):
            if not isinstance(table.get(key) or [], list | tuple | Mapping):
                raise ValueError(_('group {name}: "{key}" is not a list', name=name, key=key))
        for host in table.get("hosts") or ():
            into.add_host(str(name), str(host), None, {})
        for child in table.get("children") or ():
            group.children.setdefault(str(child))
            into.get_or_create_group(str(child))
        own = table.get("vars")
        group.variables.update(own if isinstance(own, Mapping) else {})
    for host, own in (variables or {}).items() if isinstance(variables, Mapping) else ():
        into.host_variables.setdefault(str(host), {}).update(own if isinstance(own, Mapping) else {})
