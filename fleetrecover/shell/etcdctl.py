"""Queries to a running etcd, and membership changes.

All run `etcdctl` inside the node's own container (`CLI exec`), so the image needs no shell and no port has to be
reachable from the workstation. The endpoint and TLS files are passed as ETCDCTL_* variables, not as flags. RKE's containers
set those variables, and etcdctl 3.4 and later fails if a flag shadows one, even an empty one (pkg/flags/flag.go,
"conflicting environment variable").
"""

import re
from base64 import b64decode
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from fleetrecover import limits
from fleetrecover.etcd import etcdctl as answers
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.syntax import define_shell_function, join, load_node_script, printf, quote, sh, sh_lines

UNHEALTHY = "unhealthy cluster"
"""etcd's response to a membership change until all members have been connected for 5 s."""

PASSING = (
    UNHEALTHY,
    "re-configuration failed due to not enough started members",
    "too many learner members",
    "leader changed",
    "request timed out",
    _("no leader"),
    "context deadline exceeded",
)
"""Transient errors, after which a retry can succeed (etcdserver/errors.go, 3.3 to 3.5)."""

NOT_IN_SYNC = "in sync with leader"
"""The error of `member promote` for a learner that has not caught up yet."""

REFUSED = (
    UNHEALTHY,
    "re-configuration failed due to not enough started members",
    "too many learner members",
    NOT_IN_SYNC,
)
"""Errors which mean that a membership change was definitely not applied."""

SHADOWED = "shadowed by corresponding command-line flag"
"""The error of `endpoint health` in etcdctl 3.6.0 if any ETCDCTL_* variable is set (etcd-io/etcd#20118)."""

LOGIN = "_etcd_login"
"""The shell variable that holds `USER:PASSWORD`. The transport defines it (remote/etcd_login.py), and it is not exported."""

DENIED = ("permission denied", "user name is empty", "user not found", "user name not found")
"""etcd's errors for a client without the required role, without any identity, or with an unknown CN."""


def is_denial(error_text: str) -> bool:
    """Return whether etcd's authentication has denied a request. A file or a socket can say "permission denied" too."""
    return any(f"{source}: {text}" in error_text for source in ("etcdserver", "auth") for text in DENIED)


WRONG_PASSWORD = "authentication failed, invalid user ID or password"

LEADERLESS = 3
"""Exit code of `endpoint-status` if the member responds but has no leader."""
NOT_ACCEPTING = 4
"""Exit code of `endpoint-status` if the kernel shows that etcd listens for clients and has accepted none."""


ALARMED = "Active Alarm(s)"
"""What 3.5's `endpoint health` says of a member with an alarm, after its linearizable read has succeeded."""

NO_HASHKV = ("unknown flag: --rev", "unknown method HashKV")
"""What etcdctl 3.2, and etcd 3.2 through a newer etcdctl, answer to `endpoint hashkv`."""

KEY_PAGE = 5000
"""Keys in one page of a listing without values: about 1 MB of JSON."""

KEYS_PER_PAGE = 500
"""As many as Kubernetes' own clients list at once: etcd and etcdctl hold one page in memory."""

NEXT_PAGE = Script(r"""  next=$(printf '%s\n' "$last" | base64 -d | od -An -v -to1 | tr -d '\n' | sed 's/ 000.*//; s/ /\\/g')
  next=$(printf "$next.")
  [ "${next%.}" != "$from" ] || limit=$((limit * 2))
  from=${next%.}""")
"""Script lines that set `from` and `limit` for the page that follows the base64-encoded key `last`."""


def with_retries_on_node(command: Command, *, transient_errors: Sequence[str] = (), final_error: str = "") -> Command:
    """Return a command that retries on the node for limits.INSIST seconds, which saves a round trip per attempt.

    With `transient_errors`, only those errors are retried. The error `final_error` ends the retries. The command prints the last
    attempt's stderr, and its stdout if it succeeded.
    """
    ends = [sh(t"*{final_error}*) break ;;")] if final_error else []
    if transient_errors:
        if UNHEALTHY in transient_errors:
            ends += [sh(t"*{UNHEALTHY}*) sleep {limits.POLL_STRICT:g} 2>/dev/null || sleep 1 ;;")]
        ends += sh_lines(t"{sh(*(t'*{text}*' for text in transient_errors), sep='|')}) ;;", t"*) break ;;")
    script = sh(
        t"end=$(($(date +%s) + {limits.INSIST}))",
        t"while :; do",
        t"{{ said=$({{ out=$(",
        command.script.rstrip("\n"),
        t") && printf '%s\\n' \"$out\" >&9; }} 2>&1); }} 9>&1",
        t"code=$?",
        t'[ "$code" != 0 ] && [ "$(date +%s)" -lt "$end" ] || break',
        *(sh_lines(t"case $said in", *ends, t"esac") if ends else []),
        t"sleep {limits.POLL_HEALTH:g} 2>/dev/null || sleep 1",
        t"done",
        t"printf '%s\\n' \"$said\" >&2",
        t'exit "$code"',
        t"",
    )
    return replace(command, script=script, timeout=command.timeout + limits.INSIST, shown=command.display_text)


def _test_port_accepts_clients(endpoint: str) -> Script:
    """Return a command that fails if a local port has pending connections and has accepted none (proc(5)).

    Pending connections are in the listening socket's queue, and an accepted connection has an inode. A port in another
    network namespace is not listed, so the command succeeds.
    """
    port = re.search(r":(\d{1,5})/?$", endpoint)
    local = f":{int(port[1]) if port else 2379:04X}"
    waits = f"{local} [0-9A-F]*:0000 0A [0-9A-F]*:0*[1-9A-F]"
    inside = f"{local} [0-9A-F]*:[0-9A-F]* 01 ([^ ]+ +){{5}}[1-9]"
    files = t"/proc/net/tcp /proc/net/tcp6 2>/dev/null"
    return sh(t"{{ ! grep -qi {waits} {files} || grep -qiE {inside} {files}; }}")


class Executor(Protocol):
    """Runs a program with the network and files of an etcd instance."""

    @property
    def has_login(self) -> bool:
        """Whether the operator has given an etcd user and password."""
        ...

    @property
    def stretch(self) -> float:
        """The factor of etcdctl's timeouts."""
        ...

    def exec(
        self, name: str, environment: Sequence[tuple[str, str | None]], words: Sequence[str], *, stdin: bool = False
    ) -> tuple[str, ...]:
        """Return the argv that runs `words` there."""
        ...

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        """Return an equivalent script for read-only queries."""
        ...


@dataclass(frozen=True)
class Etcdctl:
    """How to reach one node's etcd: its instance (`container`), endpoint and TLS files.

    `tls` has the CA, certificate and key paths as the instance sees them. It is empty for plain HTTP.
    """

    via: Executor
    container: str
    endpoint: str
    tls: tuple[str, ...] = ()
    anonymous: bool = False  # do not log in, even if the operator has given a user
    stdin: bool = False  # etcdctl reads its standard input

    @property
    def logs_in(self) -> bool:
        """Whether etcdctl gets the operator's user and password. A login needs quorum."""
        return not self.anonymous and self.via.has_login

    @property
    def _extra_timeout(self) -> float:
        """The seconds that etcdctl may take beyond its command timeout."""
        return limits.ETCDCTL_MORE + (limits.ETCD_LOGIN if self.logs_in else 0)

    @property
    def environment(self) -> list[tuple[str, str]]:
        files = self.tls or ("", "", "")
        return [
            ("ETCDCTL_API", "3"),
            ("ETCDCTL_ENDPOINTS", self.endpoint),
            *zip(("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"), files, strict=True),
        ]

    def build_exec_argv(
        self, words: Sequence[str], *, timeout: float = limits.ETCDCTL, json: bool = True
    ) -> tuple[str, ...]:
        # The login is inherited by name. An ETCDCTL_PASSWORD of the container's own would override its password.
        login = [("ETCDCTL_USER", None), ("ETCDCTL_PASSWORD", "")] if self.logs_in else []
        argv = self._build_etcdctl_argv(words, timeout, json=json)
        return self.via.exec(self.container, [*self.environment, *login], argv, stdin=self.stdin)

    def _build_etcdctl_argv(self, words: Sequence[str], timeout: float, *, json: bool) -> tuple[str, ...]:
        output = ("-w", "json") if json else ()
        dial = limits.ETCD_LOGIN if self.logs_in else min(limits.DIAL, timeout)  # etcdctl logs in as part of dialling
        if (stretch := self.via.stretch) > 1:
            dial, timeout = round(dial * stretch, 1), round(timeout * stretch, 1)
        return ("etcdctl", f"--dial-timeout={dial}s", f"--command-timeout={timeout}s", *words, *output)

    def format_command_line(
        self, words: Sequence[str], *, timeout: float = limits.ETCDCTL, json: bool = True, wrapper: Sequence[str] = ()
    ) -> Script:
        """Return the shell command, with the login in its environment. `wrapper` is a program that runs it, such as timeout."""
        login = sh(t'ETCDCTL_USER="${LOGIN}" ' if self.logs_in else t"")
        return login + join([*wrapper, *self.build_exec_argv(words, timeout=timeout, json=json)])

    def build_query(
        self, name: str, words: Sequence[str], *, timeout: float = limits.ETCDCTL, json: bool = True
    ) -> Command:
        """Return a read-only command. The node kills it a few seconds after etcdctl's own timeout."""
        shown = self.format_command_line(words, timeout=timeout, json=json) + sh(t"\n")
        # The faster way of asking passes variables on a command line, where a password must not be.
        script = (
            shown
            if self.logs_in
            else self.via.ask(self.container, self.environment, self._build_etcdctl_argv(words, timeout, json=json))
        )
        return Command(name, script.rstrip("\n") + sh(t"\n"), timeout=timeout + self._extra_timeout, shown=shown)

    def build_change_command(self, name: str, words: Sequence[str], *, json: bool = True) -> Command:
        """Return a command that changes the membership, and is retried while etcd refuses it with a transient error."""
        script = self.format_command_line(words, timeout=limits.MEMBER_CHANGE, json=json) + sh(t"\n")
        change = Command(name, script, timeout=limits.MEMBER_CHANGE + self._extra_timeout)
        return with_retries_on_node(change, transient_errors=REFUSED)

    def query_status(self, timeout: float = limits.STATUS, *, insist: bool = False) -> Probe[answers.EndpointStatus]:
        """Read the member's `endpoint status`, which needs no quorum. With `insist`, retry until it names a leader.

        A member that has started without quorum listens, but accepts no client until it is published. It gets
        `timeout` seconds, unless the kernel shows after LET_IN seconds that no connection was accepted. With `insist`,
        the probe waits in that case too. The exit code is 0 only with a leader, so that queries which need one can
        follow in the same batch.
        """
        asked = self._build_status_query(timeout)
        first = sh(t"said=$({asked.script.strip()}) || exit 1\n")
        if not insist:
            soon = self._build_status_query(limits.LET_IN)
            accepts = _test_port_accepts_clients(self.endpoint)
            first = sh(t"said=$({soon.script.strip()}) || {{\n  {accepts} || exit {NOT_ACCEPTING}\n  {first}}}\n")
        script = sh(
            t"{first}printf '%s\\n' \"$said\"\ncase $said in *'\"leader\":'[1-9]*) ;; *) exit {LEADERLESS} ;; esac\n"
        )
        command = replace(asked, script=script, shown=asked.display_text, ok_codes=(0, LEADERLESS))
        return Probe(
            with_retries_on_node(command) if insist else command, lambda r: answers.parse_endpoint_status(r.text)[0]
        )

    def _build_status_query(self, timeout: float) -> Command:
        """Ask without logging in, which would need quorum. Log in only if etcd demands it, as recent versions do."""
        plain, as_user = (
            ctl.build_query("endpoint-status", ["endpoint", "status"], timeout=timeout)
            for ctl in (replace(self, anonymous=True), self)
        )
        if not self.logs_in:
            return plain
        script = (
            # A denied etcdctl still prints an empty list, which must not precede the real answer.
            sh(
                t"""{{ denied=$({{ out=$({plain.script}) && printf '%s\\n' "$out" >&7; }} 2>&1); }} 7>&1 && exit 0\n"""
                t"case $denied in ({sh(*(t'*{text}*' for text in DENIED), sep='|')}) {as_user.script};;\n"
                t"""(*) printf '%s\\n' "$denied" >&2; exit 1 ;; esac\n"""
            )
        )
        return replace(plain, script=script, timeout=as_user.timeout)

    def query_health(self, timeout: float = limits.STATUS, *, insist: bool = False) -> Probe[bool]:
        """Whether a linearizable read succeeds: this member has quorum."""
        asked = self.build_query("endpoint-health", ["endpoint", "health"], timeout=timeout, json=False)
        read = self.build_query("endpoint-health", ["get", "health", "--keys-only"], timeout=timeout, json=False)
        script = (  # the second is the read that the first does
            sh(
                t"said=$({{ {asked.script.strip()}\n}} 2>&1)\ncode=$?\ncase $said in *{SHADOWED}*)\n"
                t"  said=$({{ {read.script.strip()}\n}} 2>&1)\n  code=$?\n"
                t'  case $code$said in 0*|*"permission denied"*) said="it is healthy" code=0 ;; esac ;;\nesac\n'
                t'printf \'%s\\n\' "$said" >&2\nexit "$code"\n'
            )
        )
        # exit 1 is "unhealthy": an answer, not a failure
        asked = replace(asked, script=script, shown=asked.display_text, ok_codes=(0, 1))
        return Probe(with_retries_on_node(asked, final_error=ALARMED) if insist else asked, _reports_healthy)

    def list_members(self) -> Probe[tuple[Member, ...]]:
        """Read the member list, which is linearizable from 3.5 on."""
        return Probe(
            self.build_query("member-list", ["member", "list"]), lambda r: answers.parse_member_list(r.text).members
        )

    def list_alarms(self) -> Probe[tuple[str, ...]]:
        """Read the active alarms, as `NOSPACE 8e9e05c52164694d`."""
        return Probe(
            self.build_query("alarm-list", ["alarm", "list"]),
            lambda r: tuple(f"{alarm.kind} {hex_id(alarm.member_id)}" for alarm in answers.parse_alarm_list(r.text)),
        )

    def hashkv(self, revision: int) -> Probe[answers.HashKV]:
        """Read the content hash at a revision (0: the current one). This is slow on large databases.

        If etcdctl or etcd has no `endpoint hashkv` (3.2), fall back to `hash_keys`.
        """
        asked = self.build_query("hashkv", ["endpoint", "hashkv", f"--rev={revision}"], timeout=limits.HASH)
        script = (  # where it fails, its standard output (3.2's usage text) is kept with its errors
            sh(
                t"{{ said=$({{ out=$(\n{asked.script}); code=$?\n"
                t"""  if [ "$code" = 0 ]; then printf '%s\\n' "$out" >&9; else printf '%s\\n' "$out"; fi\n"""
                t'  exit "$code"; }} 2>&1); }} 9>&1 && exit 0\ncode=$?\n'
                t"case $said in {sh(*(t'*{text}*' for text in NO_HASHKV), sep='|')}) ;;\n"
                t"""  *) printf '%s\\n' "$said" >&2; exit "$code" ;;\nesac\n"""
            )
        )
        fallback = self.hash_keys(revision)
        command = replace(fallback.command, script=script + fallback.command.script, shown=asked.display_text)
        return replace(fallback, command=command)

    def hash_keys(self, revision: int, page: int = KEYS_PER_PAGE) -> Probe[answers.HashKV]:
        """A hash of the keys that exist at a revision (0: the present one), computed on the node, `page` keys at a time.

        It covers names, values, revisions and leases, but not the history, so it cannot be compared with etcd's own hash.
        """
        get = self.format_command_line(["get", "--from-key", "--consistency=s"], timeout=limits.HASH)
        script = define_shell_function("get", t'{get} "$@"') + define_shell_function("next_page", NEXT_PAGE)
        script += load_node_script("hash-keys.sh", rev=revision, limit=page, FR_OF_KEYS=answers.OF_KEYS)
        shown = f"{get} --rev={revision} --limit={page} KEY | sha256sum  # for each page\n"
        command = Command("hashkv", script, timeout=limits.HASH_KEYS, shown=shown)
        return Probe(command, lambda r: answers.parse_endpoint_hashkv(r.text)[0])

    def count_keys(self) -> Probe[int]:
        """Count the keys with a linearizable read. etcd counts all of them regardless of the limit."""
        words = ["get", "", "--prefix", "--limit=1", "--keys-only"]
        return Probe(
            self.build_query("key-count", words, timeout=limits.COUNT), lambda r: answers.parse_key_count(r.text)
        )

    def query_revision(self) -> Probe[int]:
        """The cluster's revision, by a linearizable read."""
        asked = self.build_query("revision", ["get", "health", "--keys-only"])
        return Probe(asked, lambda r: answers.parse_get(r.text).header.revision)

    def list_keys_from(self, start: bytes, revision: int) -> Probe[tuple[int, list[tuple[bytes, int]]]]:
        """The member's revision, and up to KEY_PAGE keys at `revision` (0: the current one), each with its mod_revision.

        It needs no quorum and reads no values. An argument cannot hold a NUL, so the page may begin before `start`.
        """

        def parse(result: Result) -> tuple[int, list[tuple[bytes, int]]]:
            page = answers.parse_get(result.text)
            return page.header.revision, list(zip(map(b64decode, page.keys), page.mod_revisions, strict=True))

        return Probe(self._build_page_query("key-page", ["--keys-only"], start, revision, KEY_PAGE), parse)

    def read_values_from(self, start: bytes, revision: int, limit: int) -> Probe[answers.KeyValues]:
        """Like `list_keys_from`, but up to `limit` keys with their values."""
        return Probe(
            self._build_page_query("value-page", [], start, revision, limit), lambda r: answers.parse_get(r.text)
        )

    def _build_page_query(self, name: str, flags: Sequence[str], start: bytes, revision: int, limit: int) -> Command:
        words = ["get", "--from-key", *flags, "--consistency=s", f"--limit={limit}", f"--rev={revision}"]
        get, first = self.format_command_line(words, timeout=limits.COUNT), printf(start.partition(b"\0")[0])
        return Command(
            name, sh(t'{get} -- "$({first})"\n'), timeout=limits.COUNT + self._extra_timeout, shown=f"{get} KEY\n"
        )

    def add_member(self, name: str, peer_urls: Sequence[str], *, learner: bool) -> Action:
        """Add a member, as a learner where etcd knows them (3.4 and later)."""
        words = ["member", "add", name, f"--peer-urls={','.join(peer_urls)}", *(["--learner"] if learner else [])]
        return Action(
            self.build_change_command("member-add", words),
            undo=_("member remove, while it has not started"),
        )

    def remove_member(self, member_id: int) -> Action:
        return Action(
            self.build_change_command("member-remove", ["member", "remove", hex_id(member_id)], json=False),
            undo=_("add it again, as a new member"),
        )

    def update_peer_urls(self, member_id: int, peer_urls: Sequence[str]) -> Action:
        """Change a member's peer URLs. etcd refuses a URL that another member has."""
        words = ["member", "update", hex_id(member_id), f"--peer-urls={','.join(peer_urls)}"]
        return Action(
            self.build_change_command("member-update", words, json=False),
            undo=_("member update with the previous URLs"),
        )

    def disarm_alarms(self) -> Action:
        return Action(
            self.build_change_command("alarm-disarm", ["alarm", "disarm"], json=False),
            undo=_("etcd raises it again by itself"),
        )

    def promote_learner(self, member_id: int) -> Action:
        """Make a learner a voter; etcd refuses until it has caught up."""
        return Action(
            self.build_change_command("member-promote", ["member", "promote", hex_id(member_id)], json=False),
            undo="member remove",
        )


def format_etcdctl_variables(endpoint: str, tls: Sequence[str]) -> list[str]:
    """Return the KEY=VALUE shell words that an operator needs to point etcdctl at an etcd.

    >>> format_etcdctl_variables("http://127.0.0.1:2379", ())
    ['ETCDCTL_API=3', 'ETCDCTL_ENDPOINTS=http://127.0.0.1:2379']
    """
    files = zip(("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"), tls, strict=False)
    return [f"{key}={quote(value)}" for key, value in (("ETCDCTL_API", "3"), ("ETCDCTL_ENDPOINTS", endpoint), *files)]


def _reports_healthy(result: Result) -> bool:
    """Tell from `endpoint health`: exit 0 and the word, on stdout (3.3, 3.4) or stderr (3.5).

    'https://10.0.0.1:2379 is healthy: successfully committed proposal: took = 2.1ms'

    3.5 calls a member with an alarm unhealthy, after its linearizable read has succeeded: it has quorum.

    'http://127.0.0.1:56491 is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE'
    """
    output = result.text + result.error_text
    return (result.exit_code == 0 and " is healthy" in output) or ALARMED in output
