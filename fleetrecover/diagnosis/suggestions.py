"""The commands that advice suggests for a node, and the ways out that `recover` offers."""

import re
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.language import RECOVER, Local, Rerun, Suggestion, format_text
from fleetrecover.language.message import iter_field_values
from fleetrecover.model import Fleet, Host
from fleetrecover.next_steps import Advice, NextStep
from fleetrecover.shell.syntax import join, quote

_SSH_DEFAULT_FILES = re.compile(r"/\.ssh/(?:id_(?:rsa|ecdsa|ed25519)|known_hosts)$")
"""Files that ssh reads without an option."""
ANY_ADDRESS = "0.0.0.0"
"""The placeholder for a host's address while lines are compared."""
_QUOTED = r"""(?:'[^']*'|"[^"]*")"""
_PART = re.compile(rf"((?:{_QUOTED}|.)+?)(?: && |$)")
"""One of the commands that `&&` joins."""


def _with_sudo(command: str) -> str:
    """Return a command that runs as root in all its parts.

    >>> print(_with_sudo("tail /var/log/pods/*.log"))
    sudo sh -c 'tail /var/log/pods/*.log'
    >>> print(_with_sudo("(pkill 'a.*' || true)"))
    (sudo pkill 'a.*' || true)
    """
    if command.startswith("(") and command.endswith(" || true)"):
        return f"({_with_sudo(command[1:].removesuffix(' || true)'))} || true)"
    # The login's own shell would expand a pattern, open a redirection and run a second command without root's rights.
    if set(re.sub(_QUOTED, "", command)) & set("*?;|<>"):
        return f"sudo sh -c {quote(command)}"
    return "sudo " + re.sub(rf"({_QUOTED})|\$\(", lambda found: found[1] or "$(sudo ", command)


@dataclass(frozen=True)
class OnHost(Suggestion):
    """A shell command to run as root on a host, printed as the `ssh` line to type on the workstation.

    `command` may consist of several commands joined by `&&`. sudo gets a terminal to ask for its password on, unless the
    line is `piped`: a terminal would change the data.

    >>> print(OnHost(Fleet("prod", ()), Host("etcd1", "10.0.0.1", user="ops"), "systemctl stop etcd && mv /a /b"))
    ssh -t ops@10.0.0.1 "sudo systemctl stop etcd && sudo mv /a /b"
    """

    fleet: Fleet
    host: Host
    command: str
    _: KW_ONLY
    piped: bool = False
    as_login: bool = False  # it needs no root

    @property
    def argv(self) -> list[str]:
        """The arguments of `ssh`, with the inventory's login options."""
        ssh, host, command = self.fleet.ssh, self.host, self.command
        user, port = host.user or ssh.user, host.port or ssh.port
        key, gateway = host.key or ssh.key, host.gateway or ssh.gateway
        key, known = (
            None if path is None or _SSH_DEFAULT_FILES.search(str(path)) else path for path in (key, ssh.known_hosts)
        )
        sudo = not self.as_login and (ssh.sudo or user not in (None, "root"))
        words = ["ssh", "-t"] if sudo and not self.piped else ["ssh"]
        words += ["-p", str(port)] if port not in (None, 22) else []
        words += ["-i", str(key)] if key is not None else []
        if known is not None:
            # ssh splits this option at blanks, into several files.
            words += ["-o", f'UserKnownHostsFile="{known}"' if " " in str(known) else f"UserKnownHostsFile={known}"]
        words += ["-J", gateway] if gateway not in (None, "none") else []
        words.append(f"{user}@{host.address}" if user else host.address)
        if sudo:
            command = " && ".join(_with_sudo(part) for part in _PART.findall(command))
        return [*words, command]

    def __str__(self) -> str:
        *words, command = self.argv
        # Double quotes are easier to read, but the workstation's shell would expand these characters inside them.
        return f"{join(words)} " + (quote(command) if set(command) & set('"$`\\!') else f'"{command}"')

    def in_loop_over(self, hosts: Sequence[Host]) -> Local:
        """Return the line that runs the command on each of these hosts, which have the same login."""
        line = str(replace(self, host=replace(self.host, address=ANY_ADDRESS))).replace(ANY_ADDRESS, "$host", 1)
        return Local(f"for host in {' '.join(host.address for host in hosts)}; do {line}; done")


def recover_command_with_survivor(survivor: str) -> Rerun:
    return Rerun(("recover", "--survivor", survivor))


def repeat_with_options(typed: Sequence[str], *options: str) -> Rerun:
    """Return the operator's command line with further options, which must stand before any `--`."""
    end = typed.index("--") if "--" in typed else len(typed)
    return Rerun((*typed[:end], *options, *typed[end:]))


def then_recover(cure: str, recover: Rerun = RECOVER, *, is_routine: bool = False) -> NextStep:
    """Return a cure that `recover` follows."""
    return NextStep(cure, then=format_text("`{}`", recover), is_routine=is_routine)


def add_dead_to_commands(advice: Advice, dead: tuple[str, ...]) -> Advice:
    """Add the hosts that the operator has declared dead to each suggested command that declares none itself."""

    def add_dead_hosts(value: object) -> object:
        return replace(value, dead=dead) if isinstance(value, Rerun) and not value.dead else value

    return advice.map_fields(add_dead_hosts) if dead else advice


def suggests_recover(advice: str) -> bool:
    """Return whether the advice suggests `recover` with no option but `--dead`."""
    return any(each.arguments == RECOVER.arguments for each in suggested_commands(advice))


def suggested_commands(advice: str | None) -> list[Rerun]:
    """Return the distinct ways out that the advice suggests, in order."""
    return list(dict.fromkeys(value for value in iter_field_values(advice) if isinstance(value, Rerun)))
