"""The programs that scripts run on a node: what each is for, whether it is required, and how to tell that it works.

A pipeline hides a missing program: its empty output reads as "no files" or "not running". So the shell on the node tests a
program before the first command that uses it (`remote/script.py`). A program that fails its test counts as missing. A
command that lacks a required program is not run, and exits with `NO_PROGRAM`. An optional program either has a substitute
here, or each script asks for it with `command -v`.
"""

from dataclasses import dataclass
from enum import StrEnum
from string.templatelib import Template

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.syntax import define_shell_function, find_command_names, join, load_node_script, quote, sh


class Need(StrEnum):
    """How much depends on a program."""

    REQUIRED = "required"
    OPTIONAL = "optional"
    RUNTIME = "runtime"  # part of what runs etcd on some hosts; that runtime's own probe reports its failure


@dataclass(frozen=True)
class Program:
    """One program. `test` is a quick, read-only shell line that succeeds if it works; without one it only has to exist.

    `substitute` names a script with a shell function that takes its place.
    """

    name: str
    need: Need
    purpose: str
    test: Template | None = None
    substitute: str = ""


def _build_output_test(line: Template, answer: str = "a") -> Template:
    return t'[ "$({line})" = {answer} ]'


def _define_required_programs(purpose: str, **tests: Template | None) -> tuple[Program, ...]:
    return tuple(Program(name, Need.REQUIRED, purpose, test) for name, test in tests.items())


PROGRAMS: tuple[Program, ...] = (
    *_define_required_programs(
        _("reading the host and its files"),
        awk=_build_output_test(t"echo a | awk '{{ print }}'"),
        basename=_build_output_test(t"basename /a"),
        cat=_build_output_test(t"echo a | cat"),
        cut=_build_output_test(t"echo ab | cut -c 1"),
        date=t'[ "$(date +%s)" -ge 0 ]',
        dirname=_build_output_test(t"dirname a/b"),
        du=t'[ -n "$(du -sk /dev/null)" ]',
        env=t"env true",
        find=_build_output_test(t"find /dev/null", "/dev/null"),
        grep=t"echo a | grep -q a",
        head=_build_output_test(t"echo ab | head -c 1"),
        id=t'[ "$(id -u)" -ge 0 ]',
        ls=_build_output_test(t"ls -d /", "/"),
        od=t'[ "$(printf a | od -An -tu1)" -eq 97 ]',
        readlink=_build_output_test(t"readlink -f /", "/"),
        sed=_build_output_test(t"echo b | sed s/b/a/"),
        sha256sum=t'[ -n "$(sha256sum </dev/null)" ]',
        sh=None,
        sleep=t"sleep 0",
        sort=_build_output_test(t"echo a | sort"),
        stat=t'[ "$(stat -c %s /)" -ge 0 ]',
        tail=_build_output_test(t"echo ba | tail -c +2"),
        tr=_build_output_test(t"echo b | tr b a"),
        uname=t'[ -n "$(uname -m)" ]',
        wc=t'[ "$(printf a | wc -c)" -eq 1 ]',
    ),
    # These have no harmless test. They run under `set -e`, so a failure is reported in their own words.
    *_define_required_programs(
        _("backing up and installing data"),
        chmod=None,
        chown=None,
        cp=None,
        dd=None,
        ln=None,
        mkdir=None,
        mkfifo=None,
        mktemp=None,
        mv=None,
        rm=None,
        rmdir=None,
        sync=None,
        touch=None,
        truncate=None,
    ),
    Program("diff", Need.REQUIRED, _("verifying a copy of the data"), t"diff /dev/null /dev/null"),
    Program("tar", Need.REQUIRED, _("copying etcd's programs, and reading the API server's configuration")),
    Program("base64", Need.OPTIONAL, _("sending files"), _build_output_test(t"echo YQ== | base64 -d"), "base64.sh"),
    Program("pgrep", Need.OPTIONAL, _("finding etcd's process"), t"pgrep -x sh || pgrep -f .", "pgrep.sh"),
    Program("timeout", Need.OPTIONAL, _("limiting a snapshot and a port test"), t"timeout -k 1 5 true", "timeout.sh"),
    Program(
        "openssl", Need.OPTIONAL, _("checking keys, copying from host to host, a faster election"), t"openssl version"
    ),
    Program("perl", Need.OPTIONAL, _("checking the WAL and the database on their host"), t"perl -e 'use strict'"),
    Program("gzip", Need.OPTIONAL, _("faster transfers"), t"gzip -c </dev/null"),
    Program("cmp", Need.OPTIONAL, _("finding the end of a WAL faster"), t"cmp /dev/null /dev/null"),
    Program("filefrag", Need.OPTIONAL, _("finding the end of a WAL faster")),
    Program("nsenter", Need.OPTIONAL, _("faster queries, and root for a user in the docker group"), t"nsenter true"),
    Program("setsid", Need.OPTIONAL, _("ending a command with its children at a timeout"), t"setsid true"),
    Program("bash", Need.OPTIONAL, _("testing peer ports"), t"bash -c true"),
    Program("nc", Need.OPTIONAL, _("testing peer ports without bash")),
    Program("flock", Need.OPTIONAL, _("telling whether another database is in use"), t"flock -n -s 0 </dev/null"),
    Program(
        "curl",
        Need.OPTIONAL,
        _("querying metrics, the API server, and k3s without etcdctl"),
        t"curl --version",
    ),
    Program("ip", Need.OPTIONAL, _("reading the addresses of a k3s or RKE2 server"), t"ip -o addr"),
    Program("chcon", Need.OPTIONAL, _("labelling data for SELinux")),
    Program("restorecon", Need.OPTIONAL, _("labelling data for SELinux")),
    Program("dmesg", Need.OPTIONAL, _("finding what stops etcd")),
    Program("journalctl", Need.OPTIONAL, _("reading the log of a systemd unit")),
    *(
        Program(name, Need.RUNTIME, _("managing etcd, where it runs it"))
        for name in ("docker", "podman", "systemctl", "ctr", "crictl", "crio", "kubelet", "etcd", "etcdctl", "etcdutl")
    ),
    Program("sudo", Need.RUNTIME, _("root, if the inventory asks for it")),
)

_CHECKED = {program.name: program for program in PROGRAMS if program.need is not Need.RUNTIME}


def find_programs_in_script(script: str) -> tuple[Program, ...]:
    """Return the required and optional programs that a script runs or asks for."""
    return tuple(_CHECKED[name] for name in sorted(find_command_names(script)) if name in _CHECKED)


def filter_required_programs(names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name for name in names if name in _CHECKED and _CHECKED[name].need is Need.REQUIRED)


def _format_case_statement(lines: dict[str, Template]) -> Script:
    return sh(t"case $1 in", *(t"  {name}) {line} ;;" for name, line in lines.items()), t"esac")


_TESTS = _format_case_statement({program.name: program.test for program in PROGRAMS if program.test})
WORKS = define_shell_function("_works", t'command -v "$1" >/dev/null || return 1\n{_TESTS} </dev/null >/dev/null 2>&1')
"""The shell function `_works NAME`, which succeeds if the program exists and passes its test."""

SUBSTITUTE = define_shell_function(
    "_substitute",
    _format_case_statement(
        {each.name: t"printf %s {quote(load_node_script(each.substitute))}" for each in PROGRAMS if each.substitute}
    ),
)
"""The shell function `_substitute NAME`, which prints the definition of the program's substitute, if it has one."""


def find_missing_programs() -> Probe[tuple[str, ...]]:
    """Find the required and optional programs that the node lacks, or that fail their test."""
    # `find_command_names` does not look into `eval`, so no missing program keeps this from running.
    loop = t'for name in {join(_CHECKED)}; do _works "$name" || echo "$name"; done\n'
    script = sh(t"unset -f command {join(_CHECKED)}\neval {quote(WORKS)}\n{loop}")

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(name for name in _CHECKED if name in result.text.split())

    return Probe(Command("programs", script, timeout=limits.PEEK), parse)
