"""`--from` and the options that go with it, which `init` and `recover` share."""

import os
import re
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import settings
from fleetrecover.errors import InputError
from fleetrecover.language import Ours, _, format_text
from fleetrecover.util.files import is_file
lazy from fleetrecover.inventory.ansible.convert import GROUP
lazy from fleetrecover.inventory.detect import draft_from_path, validate_draft_values
lazy from fleetrecover.inventory.draft import Draft
lazy from fleetrecover.model import Host

_SCHEME = "ssh://"
GIVEN = "node"
"""The name of the host of `--from` until the inventory names it."""
FILE_ENDS = (".yml", ".yaml", ".json", ".rkestate", ".ini", ".cfg", ".toml")
TARGET = re.compile(
    r"(?:(?P<user>[^\s@:]+)@)?(?:\[(?P<six>[^\]\s]+)\]|(?P<host>[^\s@:\[\]/-][^\s@:\[\]/]*))(?::(?P<port>\d{1,5}))?"
)

ClusterName = Annotated[str | None, typer.Option("--cluster", metavar="NAME", help=_("The cluster's name."))]
Sudo = Annotated[bool, typer.Option("--sudo", help=_("Run remote commands through sudo."))]
Gateway = Annotated[str | None, typer.Option("--gateway", metavar="HOST", help=_("A jump host."))]
Group = Annotated[
    str | None, typer.Option("--group", metavar="NAME", help=_("The Ansible group of the etcd hosts (default: etcd)."))
]
Key = Annotated[Path | None, typer.Option("-i", "--key", metavar="FILE", help=_("The private key to log in with."))]
Instance = Annotated[
    str | None,
    typer.Option("--instance", metavar="RUNTIME:NAME", help=_("Which etcd is meant, if the host has several.")),
]


@dataclass(frozen=True)
class ClusterSource:
    """A host or a file that leads to a cluster. The options go into the inventory, and override a file's settings."""

    origin: str
    cluster: str | None = None
    sudo: bool = False
    gateway: str | None = None
    group: str | None = None
    key: Path | None = None
    instance: str | None = None

    @property
    def is_file(self) -> bool:
        """Whether `origin` is meant as a path."""
        if not self.origin or self.origin.startswith(_SCHEME):
            return False
        return Path(self.origin).exists() or "/" in self.origin or self.origin.lower().endswith(FILE_ENDS)

    @property
    def bare_origin(self) -> str:
        """`origin` without `ssh://` and a trailing slash, as ssh(1) and RKE write them."""
        return self.origin.removeprefix(_SCHEME).rstrip("/")

    @property
    def ssh_settings(self) -> dict[str, str | bool]:
        """The options for the login that were given, as keys of `[ssh]`."""
        values: dict[str, str | bool] = {"sudo": self.sudo, "gateway": self.gateway or "", "key": str(self.key or "")}
        return {name: value for name, value in values.items() if value}

    @property
    def option_arguments(self) -> list[str]:
        """The options that were given beside `--from`, as they are typed."""
        words = []
        for name in ("cluster", "sudo", "gateway", "group", "key", "instance"):
            if value := getattr(self, name):
                words += [f"--{name}"] if value is True else [f"--{name}", str(value)]
        return words

    def recover_command_for_instance(self, instance: str) -> Ours:
        """Return the command that recovers another etcd of the same host, with an inventory of its own."""
        other = replace(self, cluster=None, instance=instance)
        inventory = f"{instance.partition(':')[2]}.toml"
        return Ours(("recover", "--from", self.origin, *other.option_arguments, "--inventory", inventory))

    def recover_command_for_host(self, address: str) -> Ours:
        """Return the command that recovers the cluster of another host, with the same login and an inventory of its own."""
        given, options = self.parse_host(), replace(self, cluster=None, instance=None).option_arguments
        origin = (f"{given.user}@" if given.user else "") + (f"[{address}]" if ":" in address else address)
        origin += f":{given.port}" if given.port else ""
        return Ours(("recover", "--from", origin, *options, "--inventory", f"{address}.toml"))

    def parse_host(self) -> Host:
        """Parse `[user@]host[:port]`. Raises InputError."""
        origin = self.bare_origin
        found = TARGET.fullmatch(origin)
        if found is None:
            user, __, address = origin.rpartition("@")
            if re.fullmatch(r"[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*(%\w+)?", address):
                written = (f"{user}@" if user else "") + f"[{address}]"
                command = Ours((settings.command or "init", "--from", written))
                raise InputError(
                    _("--from {origin}: put an IPv6 address in brackets", origin=origin),
                    hint=str(command) if command.arguments[0] == "init" else format_text("{}", command),
                )
            raise InputError(
                _("--from {origin}: not a host", origin=origin),
                hint=_("write it as [user@]host[:port], or name a file"),
            )
        port = int(found["port"]) if found["port"] else None
        if port is not None and not 1 <= port <= 65535:
            raise InputError(
                _("--from {origin}: {port} is not a port", origin=origin, port=port),
                hint=_("the default SSH port is 22"),
            )
        return Host(GIVEN, found["six"] or found["host"], user=found["user"], port=port)

    def read_inventory_draft(self) -> Draft:
        """Draft an inventory from the file, without connecting to any host. Raises InputError."""
        draft = draft_from_path(Path(self.origin), self.cluster, group=self.group or GROUP)
        rows, ssh = draft.rows, dict(draft.ssh)
        if self.gateway:
            rows = tuple(replace(row, gateway=None, gateway_key=None) for row in rows)
            ssh.pop("gateway_key", None)
        if self.key:
            rows = tuple(replace(row, key=None) for row in rows)
        draft = replace(draft, ssh=ssh | self.ssh_settings, rows=rows)
        validate_draft_values(draft, Path(self.origin))
        return draft


def resolve_key_file(key: Path | None) -> Path | None:
    """Return the absolute path of `--key`, since the inventory may be used from another directory. Raises InputError."""
    if key is None:
        return None
    key = Path(os.path.expanduser(key)).absolute()  # noqa: PTH111  # raises nothing for a home of nobody
    if not is_file(key):
        raise InputError(_("--key {key}: there is no such file", key=key), hint=_("name the private key's file"))
    return key
