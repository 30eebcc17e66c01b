"""etcd's binaries on a host, referred to like an image: `/usr/local/bin/etcd:v3.5.30`."""

import posixpath

from fleetrecover import bounds, limits
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.distributions import PROGRAMS
from fleetrecover.shell.syntax import double_quote, join, sh


def _split_path_and_version(reference: str) -> tuple[str, str]:
    program, found, version = reference.rpartition(":v")
    return (program, version) if found else (reference, "")


def probe_etcd_binary(reference: str) -> Probe[str | None]:
    """Check for the program in that version. The result is the reference, or None."""
    program, version = _split_path_and_version(reference)
    printed_version = t"$(env -i {program} --version 2>/dev/null | sed -n 's/^etcd Version: //p')"
    same = t'[ "{printed_version}" = {version} ]' if version else t"[ -x {program} ]"
    script = sh(t"if [ -x {program} ] && {same}; then echo {reference}; fi\n")
    return Probe(
        Command("has-program", script, timeout=limits.PEEK, shown=f"{program} --version"),
        lambda r: r.text.strip() or None,
    )


def export_etcd_binaries(reference: str) -> Command:
    """Write a tar of etcd and its installed tools to standard output."""
    home = posixpath.dirname(_split_path_and_version(reference)[0])
    listed = t"for f in {join(PROGRAMS)}; do if [ -f $f ]; then echo $f; fi; done"
    script = sh(t"cd {home} && {listed} | tar -chf - -T -\n")
    return Command(
        "program-save", script, timeout=limits.IMAGE, most=bounds.IMAGE, shown=f"tar -c {' '.join(PROGRAMS)}"
    )


def import_etcd_binaries(reference: str) -> Action:
    """Unpack the binaries from standard input. Fail instead of overwriting an installed etcd of another version."""
    program, __ = _split_path_and_version(reference)
    home = posixpath.dirname(program)
    refusal = double_quote(f"{program} is there in another version")
    work = f"{home}/.fleetrecover-new"
    return Action.from_lines(
        "program-load",
        t"if [ -e {program} ]; then echo {refusal} >&2; exit 1; fi",
        t"umask 022; rm -rf -- {work}; mkdir -p {work}",
        t"tar -xf - -C {work}",
        t"for f in {work}/*; do",
        t'  t={home}/${{f##*/}}; chown 0:0 "$f"; chmod 755 "$f"',
        t'  [ -e "$t" ] || mv "$f" "$t"',
        t"done",
        t"rm -rf -- {work}",
        timeout=limits.IMAGE,
        undo=_("the programs stay"),
        shown=f"tar -x -C {home}",
    )
