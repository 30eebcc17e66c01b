"""From an Ansible inventory's groups and variables to hosts.toml. Nothing that matters for reaching a host is dropped.

Variables: those of Ansible's ssh connection and of `become` (the name with `ssh_` in it wins where both are given, as in
Ansible), Kubespray's `ip`, `access_ip`, `etcd_member_name`, `etcd_deployment_type`, and its group `bastion`.
kubeasz's `hosts` is recognized by its `bin_dir` and `ca_dir`.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible.files import is_vault_encrypted
from fleetrecover.inventory.ansible.groups import Groups
from fleetrecover.inventory.ansible.ssh_options import SshOptions, parse_ssh_options
from fleetrecover.inventory.draft import (
    Draft,
    HostRow,
    default_cluster_name,
    format_gateway,
    parse_ssh_port,
    renamed_host_notes,
    reserve_unique_name,
    sanitize_cluster_name,
    text_or_none,
    uncopied_password_note,
)
from fleetrecover.inventory.spelling import VERY_NEAR, find_closest_word, likely_typo_notes
from fleetrecover.language import _, format_text, join_text
from fleetrecover.shell.syntax import quote
from fleetrecover.util.text import split_words

GROUP = "etcd"
BASTION = "bastion"
YES = frozenset({"yes", "on", "1", "true", "t", "y", "1.0"})

_REACHING = ("host", "user", "port", "ssh_host", "ssh_user", "ssh_port", "ssh_private_key_file", "private_key_file")
_BECOMING = ("become", "become_user", "become_method")
_OTHERS = split_words(
    "ssh_private_key private_key private_key_passphrase ssh_private_key_passphrase ssh_executable ports"
    " ssh_password ssh_pass password become_pass become_password become_exe become_flags hostname"
    " ssh_host_key_checking ssh_timeout ssh_pipelining ssh_retries ssh_use_tty ssh_transfer_method user_id user_dir"
    " user_gid user_uid user_gecos user_shell ssh_password_mechanism sftp_extra_args scp_extra_args become_prompt"
    " become_plugin become_success hostnqn hosts form forks docker_extra_args"
)
"""Real Ansible variables and facts that resemble those above but are not typos."""
SSH_ARGUMENTS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
NO_SSH = ("local", "docker", "podman", "winrm", "psrp", "kubectl", "community.docker.docker")
PASSWORDS = ("ansible_password", "ansible_ssh_pass", "ansible_ssh_password")
SUDO_PASSWORDS = ("ansible_become_pass", "ansible_become_password", "ansible_sudo_pass")
MATTERS = (*(f"ansible_{name}" for name in (*_REACHING, *_BECOMING)), *SSH_ARGUMENTS, "access_ip")
"""Variables that determine how a host is reached. Near misses are reported, because Ansible silently ignores them."""
ANSIBLES_OWN = (*(f"ansible_{name}" for name in _OTHERS), "access_ip6")
_TEMPLATE = re.compile(r"\{\{\s*([A-Za-z_]\w*)\s*\}\}")
MOST_TURNS = 10


@dataclass
class _Host:
    """One host's variables, with templates that only name another variable filled in."""

    source: Path
    name: str
    variables: Mapping[str, Any]
    notes: list[str] = field(default_factory=list)

    def first_value(self, *names: str) -> Any:
        """The value of the first of these variables that has one. Raises InputError for a template that is not filled in."""
        for name in names:
            found = self.variables.get(name)
            if found in (None, ""):
                continue
            if is_vault_encrypted(found):
                raise InputError(
                    _(
                        "{source}: {host}: {key} is encrypted with ansible-vault, which fleetrecover cannot decrypt",
                        source=self.source,
                        host=self.name,
                        key=name,
                    ),
                    hint=_("write the host into hosts.toml by hand"),
                )
            return self._expand_templates(name, found)
        return None

    def first_text(self, *names: str) -> str | None:
        return text_or_none(self.first_value(*names))

    def is_truthy(self, *names: str) -> bool:
        return str(self.first_value(*names)).lower() in YES

    def _expand_templates(self, name: str, found: Any) -> Any:
        if isinstance(found, list | Mapping):
            raise InputError(
                _(
                    "{source}: {host}: {key} is a list, but must be a single value",
                    source=self.source,
                    host=self.name,
                    key=name,
                )
                if isinstance(found, list)
                else _(
                    "{source}: {host}: {key} is a table, but must be a single value",
                    source=self.source,
                    host=self.name,
                    key=name,
                )
            )
        if not isinstance(found, str) or "{" not in found:
            return found
        text = found
        for __ in range(MOST_TURNS):
            text, count = _TEMPLATE.subn(self._substitute_variable, text)
            if not count:
                break
        if "{{" in text or "{%" in text:
            raise InputError(
                _(
                    "{source}: {host}: {key} is a template ({found}) that fleetrecover cannot evaluate",
                    source=self.source,
                    host=self.name,
                    key=name,
                    found=found,
                ),
                hint=_("replace the template with its value"),
            )
        if text != found:
            self.notes.append(
                _(
                    "{host}: the template in {key} evaluates to {text}",
                    host=self.name,
                    key=name,
                    text=text,
                )
            )
        return text

    def _substitute_variable(self, match: re.Match[str]) -> str:
        magic_variables = {
            "inventory_hostname": self.name,
            "inventory_hostname_short": self.name.split(".")[0],
            "inventory_dir": str(self.source.absolute() if self.source.is_dir() else self.source.absolute().parent),
            "inventory_file": str(self.source.absolute()),
        }
        value = self.variables.get(match[1], magic_variables.get(match[1]))
        return (
            str(value)
            if isinstance(value, str | int) and not is_vault_encrypted(value)
            else match[0].replace("{{", "{{ ").strip()
        )


def draft_from_ansible(
    groups: Groups, source: Path, cluster: str | None, *, group: str = GROUP, notes: Iterable[str] = ()
) -> Draft:
    """The inventory of one group's hosts. Raises InputError where there is no such group, or a value cannot be read."""
    names = _require_group_hosts(groups, group, source)
    hosts = [_Host(source, name, groups.merge_host_variables(name)) for name in names]
    bastion = _find_bastion_host(groups, source)
    remarks: list[str] = [_("from the Ansible inventory {source}", source=source.name), *notes]
    taken: set[str] = set()
    rows = [
        replace(
            _build_host_row(host, reserve_unique_name(host.name, taken), bastion),
            runtime=_detect_etcd_runtime(host, groups),
        )
        for host in hosts
    ]
    remarks += _misspelled_bastion_notes(groups)
    remarks += _misspelled_variable_notes(hosts)
    sudo = [host.name for host in hosts if host.is_truthy("ansible_become")]
    remarks += _deduplicate_notes(
        host.notes + (_ansible_become_notes(host) if host.name in sudo else []) for host in hosts
    )
    if sudo and len(sudo) < len(hosts):
        remarks.append(
            _("sudo in hosts.toml applies to all hosts, but Ansible uses it only for {sudo}", sudo=", ".join(sudo))
        )
    remarks += bastion.notes if bastion else []
    remarks += [note for host, row in zip(hosts, rows, strict=True) for note in renamed_host_notes(host.name, row.name)]
    given = cluster or text_or_none(hosts[0].variables.get("cluster_name"))
    called, changed = sanitize_cluster_name(given, default_cluster_name(rows))
    return Draft(
        called,
        tuple(rows),
        ssh={"sudo": True} if sudo else {},
        notes=(*remarks, *changed),
    )


def _misspelled_variable_notes(hosts: Iterable[_Host]) -> list[str]:
    """Report likely misspellings of the relevant variables, each with the hosts that have it."""
    having: dict[str, list[str]] = {}
    for host in hosts:
        for warning in likely_typo_notes(host.variables, MATTERS, ANSIBLES_OWN, _("not an Ansible variable")):
            having.setdefault(warning, []).append(host.name)
    return [format_text("{}: {}", ", ".join(names), warning) for warning, names in having.items()]


def _misspelled_bastion_notes(groups: Groups) -> list[str]:
    """Report a group whose name looks like a misspelling of `bastion`."""
    if BASTION in groups.groups:
        return []
    near = [name for name in groups.groups if find_closest_word(name, [BASTION], least=VERY_NEAR)]
    return [
        _("there is no group {bastion} for the jump host. Did you mean the group {name}?", bastion=BASTION, name=name)
        for name in near
    ]


def _require_group_hosts(groups: Groups, group: str, source: Path) -> list[str]:
    if group not in groups.groups:
        known = ", ".join(sorted(name for name in groups.groups if name not in ("all", "ungrouped"))) or "none"
        raise InputError(
            _(
                "{source}: no group {group} in this Ansible inventory (groups: {groups})",
                source=source,
                group=group,
                groups=known,
            ),
            hint=_(
                "name the group of the etcd hosts with --group. If this is an RKE cluster.yml, its name must end in "
                ".yml"
            ),
        )
    names = groups.hosts_in_group(group)
    if not names:
        raise InputError(_("{source}: the group {group} has no hosts", source=source, group=group))
    return names


@dataclass
class _Bastion:
    gateway: str
    key: str | None
    name: str
    notes: list[str]


def _find_bastion_host(groups: Groups, source: Path) -> _Bastion | None:
    """The first host of Kubespray's group `bastion`, by which all others are reached."""
    names = groups.hosts_in_group(BASTION) if BASTION in groups.groups else []
    if not names:
        return None
    host = _Host(source, names[0], groups.merge_host_variables(names[0]))
    address = host.first_text("ansible_ssh_host", "ansible_host") or host.name
    user, port = (
        host.first_text("ansible_ssh_user", "ansible_user"),
        host.first_value("ansible_ssh_port", "ansible_port"),
    )
    key = host.first_text("ansible_ssh_private_key_file", "ansible_private_key_file")
    more = (
        [
            _(
                "the group {bastion} has more hosts ({names}). Only the first is used as the jump host",
                bastion=BASTION,
                names=", ".join(names[1:]),
            )
        ]
        if names[1:]
        else []
    )
    gateway = format_gateway(address, user, port)
    return _Bastion(
        gateway,
        key,
        names[0],
        [
            _("the jump host {gateway} comes from the group {bastion}", gateway=gateway, bastion=BASTION),
            *more,
            *host.notes,
        ],
    )


def _build_host_row(host: _Host, name: str, bastion: _Bastion | None) -> HostRow:
    address = host.first_text("ansible_ssh_host", "ansible_host") or host.name
    inner = host.first_text("access_ip", "ip") or address
    words = _merge_ssh_options(host)
    user = host.first_text("ansible_ssh_user", "ansible_user") or words.user
    key = host.first_text("ansible_ssh_private_key_file", "ansible_private_key_file") or words.key
    gateway, gateway_key = words.gateway, words.gateway_key
    if gateway is None and bastion is not None and bastion.name != host.name:
        gateway, gateway_key = bastion.gateway, bastion.key
    _note_unsupported_settings(host, words)
    return HostRow(
        name=name,
        address=address.strip("[]"),
        etcd_address=inner if inner != address else None,
        user=user,
        port=parse_ssh_port(host.first_value("ansible_ssh_port", "ansible_port") or words.port, host.source, host.name),
        key=key,
        gateway=gateway,
        gateway_key=gateway_key,
    )


def _merge_ssh_options(host: _Host) -> SshOptions:
    """Merge the ssh options in a host's variables. The first value wins, as in ssh."""
    found = SshOptions()
    for variable in SSH_ARGUMENTS:
        text = host.first_text(variable)
        if text is None:
            continue
        try:
            words = parse_ssh_options(text)
        except ValueError as error:
            raise InputError(
                format_text("{}: {}: {}: {}: {}", host.source, host.name, variable, error, text)
            ) from error
        for name in ("gateway", "user", "port", "key", "config"):
            if getattr(found, name) is None:
                setattr(found, name, getattr(words, name))
                if name == "gateway":
                    found.gateway_key = words.gateway_key
        found.unchecked = found.unchecked or words.unchecked
        found.left += [format_text("{}: {}", variable, left) for left in words.left]
    return found


def _note_unsupported_settings(host: _Host, words: SshOptions) -> None:
    """Add notes on settings that hosts.toml cannot express, with what to do instead."""
    if words.left:
        where = _(
            "add it under `Host {host}` in ~/.ssh/config, or in the file that $FLEETRECOVER_SSH_CONFIG names",
            host=host.name,
        )
        host.notes.append(_("not imported: {left}: {location}", left=join_text("; ", words.left), location=where))
    if words.config is not None:
        host.notes.append(
            _(
                "Ansible uses the ssh configuration {config}. To use it too: `export FLEETRECOVER_SSH_CONFIG={config}`",
                config=quote(words.config),
            )
        )
    if words.unchecked or host.variables.get("ansible_host_key_checking") in (False, "false", "False", "no"):
        host.notes.append(_("Ansible skips host key checks, but fleetrecover asks about each unknown key"))
    passwords = [name for name in PASSWORDS if host.variables.get(name)]
    if passwords:
        host.notes.append(uncopied_password_note(passwords[0]))
    connection = str(host.variables.get("ansible_connection") or "ssh")
    if connection in NO_SSH or connection.rsplit(".", 1)[-1] in NO_SSH:
        host.notes.append(
            _(
                "ansible_connection={connection}: ignored, because fleetrecover reaches every host over SSH",
                connection=connection,
            )
        )
    for name in ("ansible_ssh_executable", "ansible_scp_executable", "ansible_ssh_pkcs11_provider"):
        if host.variables.get(name):
            host.notes.append(_("not imported: {name}={variables}", name=name, variables=host.variables[name]))


def _detect_etcd_runtime(host: _Host, groups: Groups) -> str | None:
    """Return the runtime in which Kubespray or kubeasz runs etcd; None for Docker, and for any other inventory."""
    kind = "kubeadm" if host.is_truthy("etcd_kubeadm_enabled") else host.variables.get("etcd_deployment_type")
    if kind is None and "bin_dir" in host.variables and "ca_dir" in host.variables:
        host.notes.append(_("this is an inventory of kubeasz, which runs etcd as a systemd service"))
        return "systemd"
    if kind is None and "kube_control_plane" in groups.groups:
        host.notes.append(
            _('etcd_deployment_type is not set. For Kubespray\'s default, set runtime = "systemd" under [etcd]')
        )
    return {"host": "systemd", "kubeadm": "static-pod"}.get(str(kind))


def _ansible_become_notes(host: _Host) -> list[str]:
    found = []
    user, method = host.first_text("ansible_become_user"), host.first_text("ansible_become_method")
    if user not in (None, "root"):
        found.append(
            _("ansible_become_user={user}: ignored, because fleetrecover always uses sudo to become root", user=user)
        )
    if method not in (None, "sudo", "ansible.builtin.sudo"):
        found.append(
            _(
                "ansible_become_method={method}: only sudo is supported. Set sudo = false if you log in as root",
                method=method,
            )
        )
    found += [uncopied_password_note(name) for name in SUDO_PASSWORDS if host.variables.get(name)]
    return found


def _deduplicate_notes(notes: Iterable[Iterable[str]]) -> list[str]:
    found: dict[str, None] = {}
    for each in notes:
        for note in each:
            found.setdefault(note)
    return list(found)
