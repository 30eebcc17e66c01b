"""An ssh_config parser for workstations without ssh(1). It rejects unsupported lines by file and line number.

It returns what `ssh -G` would print (`resolve.Resolved`) or raises InputError. If a client is installed, that is
queried instead. It follows OpenSSH's readconf.c, whose function names are given in brackets:

- a line is a keyword, blanks or one `=`, and arguments in single or double quotes, up to a `#` (argv_split);
- the first value of a keyword wins, IdentityFile and CertificateFile add up;
- `Match final` makes a second pass over all files, in which Host and `Match host` see the name that HostName gave.

Refused, since they need a client: Match with exec, tagged, localnetwork …, CanonicalizeHostname, and keywords that
change where or how a connection is made (`_REFUSED`).
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.remote.config.resolve import Query, Resolved
from fleetrecover.remote.config.tokens import Tokens, expand_tilde_path, find_home_directory, find_login_name
from fleetrecover.util.files import read_bytes
from fleetrecover.util.text import is_ip_address

SYSTEM = Path("/etc/ssh/ssh_config")
DEFAULTS = tuple(f"~/.ssh/id_{kind}" for kind in ("rsa", "ecdsa", "ecdsa_sk", "ed25519", "ed25519_sk", "xmss", "dsa"))
_USER_HOSTS = ("~/.ssh/known_hosts", "~/.ssh/known_hosts2")
_GLOBAL_HOSTS = ("/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2")
_DEEPEST = 16

_LINE = re.compile(r'[ \t\r]*(?P<keyword>[^ \t\r="#][^ \t\r="]*)(?P<gap>[ \t\r]*=?[ \t\r]*)(?P<rest>.*)', re.DOTALL)
_SINGLE = frozenset(
    ("connecttimeout", "hostname", "user", "hostkeyalias", "identityagent", "bindaddress", "addressfamily", "port")
)
_FLAGS = frozenset(("identitiesonly", "batchmode", "hashknownhosts"))
_ADDING = frozenset(("identityfile", "certificatefile"))
_PATHS = frozenset(("userknownhostsfile", "globalknownhostsfile"))

_CHANGING = """bindinterface canonicaldomains canonicalizefallbacklocal canonicalizehostname canonicalizemaxdots
    canonicalizepermittedcnames ignoreunknown knownhostscommand pkcs11provider proxyusefdpass securitykeyprovider
    smartcarddevice tag"""
_REFUSED = frozenset(_CHANGING.split())
_HARMLESS = """addkeystoagent casignaturealgorithms channeltimeout checkhostip ciphers clearallforwardings compression
    connectionattempts controlmaster controlpath controlpersist dynamicforward enableescapecommandline
    enablesshkeysign escapechar exitonforwardfailure fingerprinthash forkafterauthentication forwardagent forwardx11
    forwardx11timeout forwardx11trusted gatewayports gssapiauthentication gssapidelegatecredentials
    hostbasedacceptedalgorithms hostbasedauthentication hostbasedkeytypes hostkeyalgorithms ipqos
    kbdinteractiveauthentication kbdinteractivedevices kexalgorithms localcommand localforward loglevel logverbose macs
    nohostauthenticationforlocalhost numberofpasswordprompts obscurekeystroketiming passwordauthentication
    permitlocalcommand permitremoteopen preferredauthentications pubkeyacceptedalgorithms pubkeyacceptedkeytypes
    pubkeyauthentication rekeylimit remotecommand remoteforward requesttty requiredrsasize revokedhostkeys sendenv
    serveralivecountmax serveraliveinterval sessiontype setenv stdinnull streamlocalbindmask streamlocalbindunlink
    stricthostkeychecking syslogfacility tcpkeepalive tunnel tunneldevice updatehostkeys verifyhostkeydns visualhostkey
    warnweakcrypto xauthlocation challengeresponseauthentication skeyauthentication
    gssapiclientidentity gssapikeyexchange gssapikexalgorithms gssapirenewalforcesrekey gssapiserveridentity
    gssapitrustdns"""
_IGNORED = frozenset(_HARMLESS.split())
"""Keywords that affect the session or its algorithms, but not the destination."""

_RAW = frozenset(("proxycommand", "localcommand", "remotecommand", "knownhostscommand", "proxyjump"))
"""Keywords that take the rest of the line verbatim, including quotes."""

_JUMP = re.compile(r"[A-Za-z0-9._@:\[\]/,%-]+")


def resolve_from_files(config: str | None, query: Query, system: Path = SYSTEM) -> Resolved:
    """Resolve one destination from the files alone. InputError, by file and line, for what is not supported."""
    reading = _Reading(query)
    reading.read_config_files(config, system)
    if reading.wants_final:
        reading.host = reading.resolve_hostname()
        # ssh holds on to the name of the first pass; a HostName of the second comes too late
        reading.values["hostname"] = (reading.host.replace("%", "%%"),)
        reading.final = True
        reading.read_config_files(config, system)
    return reading.to_resolved()


def is_same_for_all_hosts(config: str | None, system: Path = SYSTEM) -> bool:
    """Return whether these files certainly configure every host alike, so that ssh(1) can be queried only once."""
    user = find_home_directory() / ".ssh"
    files = [(user / "config", user), (system, system.parent)] if config is None else [(Path(config), user)]
    try:
        return (config or "").lower() == "none" or all(_is_host_independent(file, base, 0) for file, base in files)
    except InputError:
        return False  # ssh(1) reports the error better


def _is_host_independent(file: Path, base: Path, depth: int) -> bool:
    for place, keyword, raw in _read_config_lines(file, must_exist=False):
        if "%" in raw or "$" in raw or keyword == "match" or keyword.startswith(("canonical", "proxy")) or depth > 1:
            return False
        words = _split_arguments(raw, place)
        # A shared answer gets each host's own name as its HostName.
        if keyword == "hostname" or (keyword == "host" and words != ["*"]):
            return False
        included = [base / expand_tilde_path(word, "Include") for word in words] if keyword == "include" else []
        if not all(
            _is_host_independent(each, base, depth + 1)
            for path in included
            for each in Path(path.anchor).glob(str(path.relative_to(path.anchor)))
        ):
            return False
    return True


@dataclass(frozen=True)
class _Place:
    path: Path
    line: int

    def build_error(self, what: str) -> InputError:
        return InputError(
            _("{path}, line {number}: {error}", path=self.path, number=self.line, error=what),
            hint=_(
                "install the OpenSSH client. Without it only basic ssh_config is supported, so you can also put the "
                "settings of these hosts in a separate file and set $FLEETRECOVER_SSH_CONFIG to it"
            ),
        )


@dataclass
class _Reading:
    """One destination, and what the lines read so far say of it."""

    query: Query
    host: str = ""
    final: bool = False
    wants_final: bool = False
    values: dict[str, tuple[str, ...]] = field(default_factory=dict)
    active: bool = True

    def __post_init__(self) -> None:
        self.host = self.query.host
        for keyword, value in (("user", self.query.user), ("port", self.query.port), ("proxyjump", self.query.jump)):
            if value is not None:
                self.values[keyword] = (str(value),)
        if self.query.jump == "none":
            self.values["proxycommand"] = ("none",)

    def read_config_files(self, config: str | None, system: Path) -> None:
        """Read the file that is named, or the user's and the system's."""
        if config is not None:
            if config.lower() != "none":
                self._read_file(Path(config), 0, must_exist=True, base=find_home_directory() / ".ssh")
            return
        self._read_file(find_home_directory() / ".ssh" / "config", 0, base=find_home_directory() / ".ssh", check=True)
        self._read_file(system, 0, base=system.parent)

    def resolve_hostname(self) -> str:
        """Return the name that is connected to, as HostName has it."""
        given = self.query.host if is_ip_address(self.query.host) else self.query.host.lower()
        name = self.values.get("hostname", ("%h",))[0]
        name = re.sub(r"%(.)", lambda match: {"%": "%", "h": given}[match[1]], name)
        return name if is_ip_address(name) else name.lower()

    def to_resolved(self) -> Resolved:
        """Return the settings as `ssh -G` prints them."""
        host, user = self.resolve_hostname(), self.values.get("user", (find_login_name(),))[0]
        found = {"port": ("22",), **self.values, "hostname": (host,), "user": (user,)}
        if "hostkeyalias" in found:
            found["hostkeyalias"] = (found["hostkeyalias"][0].lower(),)
        tokens = Tokens(
            host=host,
            original=self.query.host,
            port=int(found["port"][0]),
            user=user,
            known_as=found.get("hostkeyalias", (self.query.host,))[0],
        )
        hosts = found.get("userknownhostsfile", _USER_HOSTS)
        found["userknownhostsfile"] = tuple(
            _expand_path_unless_none(path, tokens, "UserKnownHostsFile") for path in hosts
        )
        hosts = found.get("globalknownhostsfile", _GLOBAL_HOSTS)
        found["globalknownhostsfile"] = tuple(
            path if path.lower() == "none" else str(expand_tilde_path(path, "GlobalKnownHostsFile")) for path in hosts
        )
        agent = found.get("identityagent", ("",))[0]
        if agent not in ("", "none", "SSH_AUTH_SOCK") and not re.match(r"\$[^{]", agent):
            found["identityagent"] = (str(tokens.path(agent, "IdentityAgent")),)
        found.setdefault("identityfile", DEFAULTS)
        return Resolved(found, defaults=DEFAULTS)

    def _read_file(
        self,
        path: Path,
        depth: int,
        *,
        base: Path,
        must_exist: bool = False,
        never: bool = False,
        check: bool = False,
    ) -> None:
        self.active = not never
        if check or depth:
            _refuse_unsafe_permissions(path)
        for place, keyword, raw in _read_config_lines(path, must_exist=must_exist):
            words = _split_arguments(raw, place)
            if keyword == "host":
                self.active = self._host_matches(words, place) and not never
            elif keyword == "match":
                self.active = self._evaluate_match_line(raw, place, is_inactive=never) and not never
            elif keyword == "include":
                self._read_included_files(words, place, depth, base)
            else:
                self._apply_setting(keyword, raw, words, place)

    def _read_included_files(self, words: list[str], place: _Place, depth: int, base: Path) -> None:
        """Read the files in place; whatever Host lines they have end with them."""
        if depth >= _DEEPEST:
            raise place.build_error(
                _("Include is nested more than {deepest} deep. Look for a file that includes itself", deepest=_DEEPEST)
            )
        if not words:
            raise place.build_error(_("Include without a file"))
        before = self.active
        for word in words:
            if "%" in word or "$" in word:
                raise place.build_error(_("Include {word}: tokens and variables are not supported", word=word))
            path = expand_tilde_path(word, "Include")
            path = path if path.is_absolute() else base / path
            for each in sorted(Path(path.anchor).glob(str(path.relative_to(path.anchor)))):
                self._read_file(each, depth + 1, base=base, never=not before)
                self.active = before

    def _apply_setting(self, keyword: str, raw: str, words: list[str], place: _Place) -> None:
        if keyword in _REFUSED:
            if keyword.startswith("canonical") and [w.lower() for w in words] in (["no"], ["false"]):
                return
            raise place.build_error(_("{keyword} is not supported", keyword=keyword))
        if keyword in _IGNORED:
            return
        if keyword in _RAW:
            self._apply_raw_setting(keyword, raw, place)
        elif keyword in _SINGLE | _FLAGS:
            if len(words) != 1 or not words[0]:
                raise place.build_error(
                    _("{keyword} takes one value, and has {count}", keyword=keyword, count=len(words))
                )
            self._set_if_unset(keyword, (_validate_setting(keyword, words[0], place),))
        elif keyword in _ADDING:
            if len(words) != 1 or not words[0]:
                raise place.build_error(
                    _("{keyword} takes one path, and has {count}", keyword=keyword, count=len(words))
                )
            if self.active and words[0] not in self.values.get(keyword, ()):
                self.values[keyword] = (*self.values.get(keyword, ()), words[0])
        elif keyword in _PATHS:
            if not words or not all(words) or ("none" in (w.lower() for w in words) and len(words) > 1):
                raise place.build_error(
                    _("{keyword} needs one or more non-empty paths, or `none` alone", keyword=keyword)
                )
            self._set_if_unset(keyword, tuple(words))
        else:
            raise place.build_error(_("{keyword} is not a known keyword", keyword=keyword))

    def _apply_raw_setting(self, keyword: str, raw: str, place: _Place) -> None:
        value = raw.lstrip(" \t\r=")
        if keyword == "proxyjump":
            if not _JUMP.fullmatch(value):
                raise place.build_error(_("ProxyJump {value!r} is not of the form user@host:port", value=value))
            if "proxycommand" not in self.values:
                self._set_if_unset(keyword, (value,))
        elif self.values.get("proxyjump", ("none",))[0].lower() == "none":
            self._set_if_unset(keyword, (value,))

    def _set_if_unset(self, keyword: str, value: tuple[str, ...]) -> None:
        if self.active and keyword not in self.values:
            self.values[keyword] = value

    def _host_matches(self, words: list[str], place: _Place) -> bool:
        if not words or not all(words):
            raise place.build_error(_("Host without a pattern, or with an empty one"))
        matched = False
        for word in words:
            negated = word.startswith("!")
            if _matches_wildcard(word.removeprefix("!"), self.host):
                if negated:
                    return False
                matched = True
        return matched

    def _evaluate_match_line(self, raw: str, place: _Place, *, is_inactive: bool) -> bool:
        """Evaluate a Match line: all of its criteria must hold."""
        result, criteria = True, 0
        rest = raw
        while rest:
            name, rest = _split_next_word(rest, place)
            if not name or name.startswith("#"):
                break
            negated, name = name.startswith("!"), name.removeprefix("!").lower()
            if name == "all":
                following = _split_next_word(rest, place)[0] if rest else ""
                if criteria > 1 or (following and not following.startswith("#")):
                    raise place.build_error(_("Match all cannot be combined with other criteria"))
                return result and not negated
            criteria += 1
            if name in ("canonical", "final"):
                self.wants_final = self.wants_final or name == "final"
                holds = self.final
            else:
                argument, rest = _split_next_word(rest, place) if rest else ("", "")
                if not argument or argument.startswith("#"):
                    raise place.build_error(_("Match {name} without a pattern", name=name))
                if name == "exec" and (is_inactive or not result):
                    continue
                holds = self._evaluate_criterion(name, argument, place)
            result = result and holds is not negated
        if not criteria:
            raise place.build_error(_("Match without a criterion"))
        return result

    def _evaluate_criterion(self, name: str, argument: str, place: _Place) -> bool:
        user = self.values.get("user", (find_login_name(),))[0]
        if name == "host":
            return _matches_pattern_list(argument.lower(), self._hostname_for_match(place).lower())
        if name == "originalhost":
            return _matches_pattern_list(argument.lower(), self.query.host.lower())
        if name == "user":
            return _matches_pattern_list(argument, user)
        if name == "localuser":
            return _matches_pattern_list(argument, find_login_name())
        raise place.build_error(_("Match {name} is not supported", name=name))

    def _hostname_for_match(self, place: _Place) -> str:
        """Return the name that `Match host` tests: HostName, if a line above has set it."""
        if "hostname" not in self.values:
            return self.host
        host = self.host
        return re.sub(r"%(.)", lambda match: {"%": "%", "h": host}[match[1]], self.values["hostname"][0])


def _read_config_lines(path: Path, *, must_exist: bool) -> Iterator[tuple[_Place, str, str]]:
    """Yield place, keyword (lower case) and the rest of each line that is neither empty nor a comment."""
    try:
        text = read_bytes(path, bounds.SOURCE_FILE).decode("utf-8", "surrogateescape")
    except (FileNotFoundError, NotADirectoryError, PermissionError) as error:
        if must_exist:
            raise InputError(
                _("{path}: the ssh configuration cannot be read: {reason}", path=path, reason=error.strerror),
                hint="check $FLEETRECOVER_SSH_CONFIG",
            ) from error
        return
    except OSError as error:
        raise InputError(
            _("{path}: cannot be read: {reason}", path=path, reason=error.strerror),
            hint=_("it is part of the ssh configuration"),
        ) from error
    for number, line in enumerate(text.split("\n"), 1):
        place, shown = _Place(path, number), line.strip(" \t\r\f")
        if not shown or shown.startswith("#"):
            continue
        match = _LINE.fullmatch(line.rstrip(" \t\r\f"))
        if match is None or "\0" in line:
            raise place.build_error(_("{shown!r} is not a keyword and its value", shown=shown))
        if not match["rest"] or not match["gap"]:
            raise place.build_error(_("{keyword} has no value", keyword=match["keyword"]))
        yield place, match["keyword"].lower(), match["rest"]


def _refuse_unsafe_permissions(path: Path) -> None:
    """Raise InputError for a file that anyone but the user and root can write, as ssh does."""
    try:
        found = path.stat()
    except OSError:
        return
    if found.st_uid not in (0, os.getuid()) or found.st_mode & 0o022:
        raise InputError(
            _("Bad owner or permissions on {path}", path=path),
            hint=_(
                "the file must be owned by you or root, and not writable by others: `chmod go-w {path}`",
                path=shlex.quote(str(path)),
            ),
        )


def _split_arguments(text: str, place: _Place) -> list[str]:
    """Take the arguments of a line apart, up to a comment (argv_split)."""
    words: list[str] = []
    at = 0
    while at < len(text):
        if text[at] in " \t":
            at += 1
            continue
        if text[at] == "#":
            break
        word, quote = "", ""
        while at < len(text):
            letter, following = text[at], text[at + 1 : at + 2]
            if letter == "\\" and (following in ("'", '"', "\\") or (following == " " and not quote)) and following:
                word, at = word + following, at + 2
                continue
            if not quote and letter in " \t":
                break
            if not quote and letter in "\"'":
                quote = letter
            elif quote and letter == quote:
                quote = ""
            else:
                word += letter
            at += 1
        if quote:
            raise place.build_error(_("a quote is not closed"))
        words.append(word)
    return words


def _split_next_word(text: str, place: _Place) -> tuple[str, str]:
    """Return the next word of a Match line, which may end with one `=` or be double-quoted (strdelim)."""
    text = text.lstrip(" \t\r")
    if text.startswith('"'):
        word, closed, rest = text[1:].partition('"')
        if not closed:
            raise place.build_error(_("a quote is not closed"))
        return word, rest.lstrip(" \t\r")
    match = re.match(r'([^ \t\r="]*)([ \t\r]*=?[ \t\r]*)', text)
    assert match is not None
    rest = text[match.end() :]
    if not match[1] or (not match[2] and rest):
        raise place.build_error(_("{text!r} is not supported", text=text))
    return match[1], rest


def _validate_setting(keyword: str, value: str, place: _Place) -> str:
    if keyword == "port":
        if not value.isascii() or not value.isdigit() or not 1 <= int(value) <= 65535:
            raise place.build_error(_("Port {value!r} is not a port", value=value))
        return str(int(value))
    if keyword == "addressfamily" and value.lower() not in ("any", "inet", "inet6"):
        raise place.build_error(_("AddressFamily {value!r} is not any, inet or inet6", value=value))
    if keyword in _FLAGS and value.lower() not in ("yes", "no", "true", "false"):
        raise place.build_error(_("{keyword} {value!r} is not yes or no", keyword=keyword, value=value))
    if keyword == "hostname" and re.search(r"%(?![%h])", value):
        raise place.build_error(_("HostName {value!r} has an unsupported % token", value=value))
    if keyword in _FLAGS:
        return "yes" if value.lower() in ("yes", "true") else "no"
    return value.lower() if keyword == "addressfamily" else value


def _expand_path_unless_none(path: str, tokens: Tokens, keyword: str) -> str:
    return path if path.lower() == "none" else str(tokens.path(path, keyword))


def _matches_wildcard(pattern: str, text: str) -> bool:
    """Match `*` and `?`, nothing else (match_pattern)."""
    glob: Mapping[str, str] = {"*": ".*", "?": "."}
    return re.fullmatch("".join(glob.get(c, re.escape(c)) for c in pattern), text, re.DOTALL) is not None


def _matches_pattern_list(patterns: str, text: str) -> bool:
    """Match one of several patterns with commas between; `!` in front excludes (match_pattern_list)."""
    matched = False
    for pattern in patterns.split(","):
        negated = pattern.startswith("!")
        if _matches_wildcard(pattern.removeprefix("!"), text):
            if negated:
                return False
            matched = True
    return matched
