"""Reads of what etcd's definition takes for granted on a host: its user, and its advertised address."""

from __future__ import annotations

import re

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.commands.shell import quote
from fleetrecover.facts import Container
from fleetrecover.model import Command
from fleetrecover.systemd.unit import UnitSpec

_DYNAMIC_USER = re.compile(r"^\s*DynamicUser\s*=\s*(yes|true|on|1)\b", re.MULTILINE | re.IGNORECASE)
"""systemd then creates the user at each start."""


def find_missing_user(instance: Container) -> Probe[str] | None:
    """Read the name of a service's user if the host lacks it, and else "". None if the instance needs no such account."""
    spec = instance.spec
    if not isinstance(spec, UnitSpec) or instance.state == "running" or _DYNAMIC_USER.search(spec.settings):
        return None
    name = spec.user
    if name in ("", "root") or name.isdecimal():
        return None
    # The probe fails if no user at all can be looked up.
    script = f"id -u root >/dev/null || exit 1\nid -u {quote(name)} >/dev/null 2>&1 || echo missing\n"
    return Probe(Command("etcd-user", script, timeout=limits.PEEK), lambda result: name if result.text.strip() else "")


def probe_address_unreachable(address: str, port: int) -> Probe[bool]:
    """Read whether nothing at all answers at an address. A refusal is an answer, and a failure to try proves nothing."""
    script = (
        f"said=$(LC_ALL=C timeout {limits.PORT} bash -c 'exec 3<>\"/dev/tcp/$0/$1\"' {quote(address)} {port} 2>&1)\n"
        'case $?:$said in 124:* | *"No route"* | *unreachable*) echo nowhere ;; esac\n'
    )
    return Probe(Command("own-address", script, timeout=limits.PORTS + limits.PORT), lambda r: "nowhere" in r.text)
