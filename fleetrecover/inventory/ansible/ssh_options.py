"""Parse the ssh(1) options in Ansible's variables into the jump host, the login, and the remaining options."""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from fleetrecover.inventory.draft import format_gateway

WITH_VALUE = frozenset("BbcDEeFIiJLlmOopQRSWw")
"""ssh(1)'s options that take a value."""
QUIET = frozenset("46AaCfGgKkMNnqsTtVvXxYy")
"""Its options without a value. None of them affects the destination, route or user."""

HARMLESS = frozenset(
    {
        *(
            "controlmaster",
            "controlpath",
            "controlpersist",
            "serveraliveinterval",
            "serveralivecountmax",
            "compression",
        ),
        *(
            "connecttimeout",
            "connectionattempts",
            "batchmode",
            "loglevel",
            "tcpkeepalive",
            "forwardagent",
            "forwardx11",
        ),
        *("requesttty", "preferredauthentications", "sendenv", "setenv", "passwordauthentication", "visualhostkey"),
        *("kbdinteractiveauthentication", "challengeresponseauthentication", "numberofpasswordprompts", "retries"),
        *(
            "gssapiauthentication",
            "updatehostkeys",
            "addkeystoagent",
            "checkhostip",
            "escapechar",
            "clearallforwardings",
        ),
    }
)
"""Options that do not affect the destination, route or user."""

NO_CHECK = ("no", "off", "accept-new", "ask", "/dev/null", "none")


@dataclass
class SshOptions:
    """Parsed ssh(1) options. `left` are those that hosts.toml cannot express. `unchecked`: host key checks are off."""

    gateway: str | None = None
    gateway_key: str | None = None
    user: str | None = None
    port: str | None = None
    key: str | None = None
    config: str | None = None
    left: list[str] = field(default_factory=list)
    unchecked: bool = False


def parse_ssh_options(text: str) -> SshOptions:
    """Parse options as ssh does: the first value wins. Raises ValueError for an unclosed quote."""
    options = SshOptions()
    for letter, value in _iter_ssh_flags(shlex.split(text)):
        if letter == "o":
            _apply_o_option(options, value)
        elif letter == "J":
            _apply_proxy_jump(options, value)
        elif letter and letter in "ilpF":
            name = {"i": "key", "l": "user", "p": "port", "F": "config"}[letter]
            setattr(options, name, getattr(options, name) or value)
        elif letter not in QUIET:
            options.left.append(f"-{letter} {value}".rstrip() if letter else value)
    return options


def _iter_ssh_flags(words: Sequence[str]) -> Iterator[tuple[str, str]]:
    rest = list(words)
    while rest:
        word = rest.pop(0)
        if not word.startswith("-") or word == "-":
            yield "", word
            continue
        letters = word[1:]
        while letters:
            letter, letters = letters[0], letters[1:]
            if letter in WITH_VALUE:
                value = letters or (rest.pop(0) if rest else "")
                letters = ""
                yield letter, value
            else:
                yield letter, ""


def _apply_o_option(options: SshOptions, text: str) -> None:
    match = re.match(r"\s*([A-Za-z0-9]+)\s*(?:=|\s)\s*(.*)$", text, re.S)
    if match is None:
        options.left.append(f"-o {text}")
        return
    name, value = match[1].lower(), match[2].strip()
    if name == "proxyjump":
        _apply_proxy_jump(options, value)
    elif name == "proxycommand":
        _apply_proxy_command(options, value)
    elif name in ("user", "port"):
        setattr(options, name, getattr(options, name) or value)
    elif name == "identityfile":
        options.key = options.key or value.strip('"')
    elif name in _CHECKS:
        if value.lower() in NO_CHECK:
            options.unchecked = True
        elif name == "userknownhostsfile":
            options.left.append(f"-o {text}")
    elif name not in HARMLESS:
        options.left.append(f"-o {text}")


def _apply_proxy_jump(options: SshOptions, value: str) -> None:
    if value.lower() == "none" or options.gateway is not None:
        return
    options.gateway = value


def _apply_proxy_command(options: SshOptions, value: str) -> None:
    """`ssh … -W %h:%p … [user@]host` is a jump host; another command is left over."""
    if value.lower() == "none" or options.gateway is not None:
        return
    jump = parse_proxy_jump_host(value)
    if jump is None:
        options.left.append(f"-o ProxyCommand={_mask_sshpass_password(value)}")
        return
    options.gateway, options.gateway_key = jump


def _mask_sshpass_password(command: str) -> str:
    """The command as it may be shown: what `sshpass -p` is given is a secret."""
    return re.sub(r"(\bsshpass\s+-p\s*)(\"[^\"]*\"|'[^']*'|\S+)", r"\1…", command)


def parse_proxy_jump_host(command: str) -> tuple[str, str | None] | None:
    """The jump host (and its key) of a ProxyCommand that is `ssh -W %h:%p`; None for any other command."""
    try:
        words = shlex.split(command)
    except ValueError:
        return None
    if not words or words[0].rsplit("/", 1)[-1] != "ssh":
        return None
    ssh_options: dict[str, str] = {}
    hosts: list[str] = []
    for letter, value in _iter_ssh_flags(words[1:]):
        if letter == "":
            hosts.append(value)
        elif letter == "o":
            keyword, _, option_value = value.partition("=")
            ssh_options.setdefault(_keyword_to_flag_letter(keyword.strip().lower()), option_value.strip())
        elif letter not in QUIET:
            ssh_options.setdefault(letter, value)
    if (
        ssh_options.get("W") not in ("%h:%p", "[%h]:%p")
        or len(hosts) != 1
        or not set(ssh_options) <= {*"Wlpi", "harmless"}
    ):
        return None
    user, _, host = hosts[0].rpartition("@")
    return format_gateway(host, ssh_options.get("l") or user or None, ssh_options.get("p")), ssh_options.get("i")


def _keyword_to_flag_letter(keyword: str) -> str:
    """Return the option letter equivalent to a keyword, or `harmless` if it does not affect the connection."""
    if keyword in HARMLESS or keyword in _CHECKS:
        return "harmless"
    return {"user": "l", "port": "p", "identityfile": "i"}.get(keyword, keyword)


_CHECKS = ("stricthostkeychecking", "userknownhostsfile", "globalknownhostsfile")
