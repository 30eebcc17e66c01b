"""`fleetrecover hosts`: show the resolved SSH settings of each host in the inventory, without connecting."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Fleet, Host
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.fanout import fan_out
lazy from fleetrecover.runtime import mask_script_passwords


def resolve_ssh_targets(fleet: Fleet, settings: TargetResolver | None = None) -> list[tuple[Host, Target]]:
    """Resolve all hosts in parallel and return them in inventory order. Raises InputError for a bad SSH configuration."""
    resolver = settings or TargetResolver(fleet)
    found = fan_out(fleet.hosts, resolver.resolve_target)
    return [(host, target) for host in fleet.hosts if isinstance(target := found[host.name], Target)]


def ssh_settings_document(fleet: Fleet, host_targets: Sequence[tuple[Host, Target]]) -> dict[str, Any]:
    return {
        "schema": 1,
        "cluster": fleet.cluster,
        "hosts": [_host_document(host, target) for host, target in host_targets],
    }


def _host_document(host: Host, target: Target) -> dict[str, Any]:
    return {
        "name": host.name,
        "address": target.address,
        "port": target.port,
        "user": target.user,
        "keys": _paths_as_strings(target.keys),
        "certificates": _paths_as_strings(target.certificates),
        "agent": target.agent,
        "known_hosts": _paths_as_strings(target.known_hosts),
        "gateway": [_gateway_document(each) for each in target.gateways],
        "proxy_command": target.proxy_command and mask_script_passwords(target.proxy_command),
        "host_key_alias": target.alias,
    }


def _gateway_document(target: Target) -> dict[str, Any]:
    key = str(target.keys[0]) if target.keys else None
    return {"address": target.address, "port": target.port, "user": target.user, "key": key}


def _paths_as_strings(paths: Sequence[Path]) -> list[str]:
    return [str(path) for path in paths]


def format_ssh_settings(fleet: Fleet, host_targets: Sequence[tuple[Host, Target]]) -> list[str]:
    """Return the text output, with a paragraph for each host."""
    found: list[str] = []
    for host, target in host_targets:
        alias = _(", as {alias}", alias=target.alias) if target.alias else ""
        found += [
            format_text("{}: {}", host.name, target.ssh_destination),
            _("  through    {through}", through=_describe_ssh_route(target)),
            _("  keys       {keys}", keys=_describe_ssh_keys(target)),
            _(
                "  host keys  {paths}{alias}",
                paths=", ".join(_paths_as_strings(target.known_hosts)) or _("none are known"),
                alias=alias,
            ),
            _("  runs as    {permissions}", permissions=_describe_effective_user(fleet, host, target)),
        ]
    return [
        *found,
        _("SSH client: ssh(1)") if fleet.ssh.client == "openssh" else _("SSH client: Paramiko; bulk data by ssh(1)"),
    ]


def _describe_ssh_route(target: Target) -> str:
    if target.proxy_command is not None:
        return mask_script_passwords(target.proxy_command)
    return join_text(" → ", (gateway.ssh_destination for gateway in target.gateways)) or _("directly")


def _describe_effective_user(fleet: Fleet, host: Host, target: Target) -> str:
    """Describe the user that scripts run as, as far as that is known without connecting."""
    if fleet.ssh.sudo:
        return _("root, via sudo")
    if target.user == "root":
        return "root"
    if (cli := fleet.root_granting_cli(host)) is None:
        return _("{user}'s", user=target.user)
    return _("{user}; root via {cli}, if {user} may use it", user=target.user, cli=cli)


def _describe_ssh_keys(target: Target) -> str:
    own = [*_paths_as_strings(target.keys), *(_("{path} (certificate)", path=path) for path in target.certificates)]
    if target.agent is not None:
        own.append(
            (
                _("agent {agent}", agent=target.agent)
                if target.only_keys
                else _("agent {agent}, including its other keys", agent=target.agent)
            )
            if own
            else _("agent {agent}", agent=target.agent)
        )
    return join_text(", ", own) or _("none")
