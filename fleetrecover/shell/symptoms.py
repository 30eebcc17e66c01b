"""Reads of how a member is doing: its recent log, its flush times, its callers, why it stops, and the owners of its files."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address

from fleetrecover import limits
from fleetrecover.etcd.output import NEXT_LOG, extract_log_message
from fleetrecover.etcd.symptoms import (
    EVENTS,
    FLUSH_METRIC,
    RUN_ENDED,
    WARNINGS,
    WINDOW,
    FlushTimes,
    parse_wal_fsync_metrics,
)
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.paths import LAST_CLEANED_RUN
from fleetrecover.shell.pod_scripts import DIRECTORIES, ENGINE, SETTINGS
from fleetrecover.shell.syntax import join, load_node_script, sh

LOG_LINES = 3000
"""Enough for several starts of about a hundred lines each, among the warnings of a slow member."""

# The last 200 events and 30 warnings, in the order of the log. A start line is cut after its data directory.
# Of any other last line, only the time is sent: it shows where the log ends.
_FILTER = sh(t"awk -v events={EVENTS} -v warnings={WARNINGS} -v next_log={NEXT_LOG} ") + Script("""'
  function end_log(at) { if (!(at in line) && match(last, /^[^ ]* /)) line[at] = substr(last, 1, RLENGTH) "end of the log" }
  $0 == next_log { end_log(last_at); last = ""; line[NR] = $0; next }
  /^[@0-9]/ { last = $0; last_at = NR }
  $0 ~ events { line[NR] = $0; delete line[event[++e % 200]]; event[e % 200] = NR; next }
  $0 ~ warnings { line[NR] = $0; delete line[warning[++w % 30]]; warning[w % 30] = NR }
  END { end_log(last_at); for (n = 1; n <= NR; n++) if (n in line) print substr(line[n], 1, 600) }'
""")


# The start of process 1, which /proc gives in hundredths of a second after the kernel's.
_BOOT_TIME = '$1 == "btime" { kernel = $2 } sub(/^1 .*[)] /, "") { printf "@%d %s\\n", kernel + $20 / 100, text }'

# No list of fatal lines is complete, so this takes the last error of etcd, klog or logrus before systemd's remark.
_LAST_EXIT = Script("""awk '
  /"level":"(error|fatal|panic)"| [CE] [|] |^[EF][0-9]+ [0-9]+:|level=(error|fatal)|^panic: / { error = substr($0, 1, 1000) }
  /: [Mm]ain process exited, code=/ {
    ended = ""
    if (sub(/.*code=exited, status=/, "")) ended = ($0 + 0) " " error
    error = ""
  }
  END { print ended }'
""")


_SOCKETS = Script('  cat "${comm%/comm}/net/tcp" "${comm%/comm}/net/tcp6" 2>/dev/null || :\n')
# State 0A is LISTEN, and 01 ESTABLISHED. A socket for both families shows an IPv4 address behind a prefix.
_CALLERS = Script("""'
  { peer = $3; sub(/:.*/, "", peer); sub(/^0000000000000000(FFFF0000|0000FFFF)/, "", peer) }
  $4 == "0A" && $2 ~ port { listens = 1 }
  $4 == "01" && $2 ~ port { calls[peer] = 1 }
  $4 == "01" && $3 ~ port { called[peer] = 1 }
  END { for (peer in calls) if (!(peer in called) && ++count <= 32) print peer; exit !listens }'
""")


@dataclass(frozen=True)
class PodStops:
    """Whether the kubelet has replaced the sandbox of etcd's pod. `drivers` are (file, cgroup driver), if the two differ."""

    replaced: bool
    drivers: tuple[tuple[str, str], ...]


def read_log_and_file(log: Command, path: str, lines: int) -> Probe[str]:
    """Read a log, and then the last lines of a file, if it exists."""
    # A container writes that directory, so a link there must not lead us to a file of the host.
    return _append_log_source(log, sh(t"if [ -f {path} ] && [ ! -L {path} ]; then tail -n {lines} {path}; fi"))


def read_log_and_last_clean_time(log: Command) -> Probe[str]:
    """Read a log, and add a record for the end of the last run that `clean` has removed.

    A reboot deletes the file with that time. The run had ended before the boot, so the boot takes its place.
    """
    cleaned = t"stat -c {'@%Y ' + RUN_ENDED} {LAST_CLEANED_RUN}"
    booted = t"awk -v text={RUN_ENDED} {_BOOT_TIME} /proc/stat /proc/1/stat"
    return _append_log_source(log, sh(t"{{ {cleaned} || {booted} || :; }} 2>/dev/null"))


def _append_log_source(log: Command, line: Script) -> Probe[str]:
    script = sh(t"(\n{log.script}\n) || exit\nprintf '\\n%s\\n' {NEXT_LOG}\n{line}\n")
    return Probe(replace(log, script=script), lambda result: result.text)


def read_notable_log_lines(log: Command) -> Probe[str]:
    """Read a log, and send only its events and last warnings. The node fails if the log cannot be read."""
    script = sh(
        t"text=$(\n{log.script}\n) || {{ printf '%s\\n' \"$text\" >&2; exit 1; }}\nprintf '%s\\n' \"$text\" | {_FILTER}"
    )
    return Probe(replace(log, name="recent-log", script=script, ok_codes=(0,)), lambda result: result.text)


def query_flush_times(url: str, files: CertificateFiles) -> Probe[FlushTimes | None]:
    """Read etcd's flush times from its metrics at `url`, as a client with these files; None if that fails."""
    tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key) if files.cert else ()
    curl = join(("curl", "-q", "--silent", "--globoff", "--noproxy", "*", "--max-time", "5", *tls, f"{url}/metrics"))
    script = sh(t"command -v curl >/dev/null || exit 0\n{curl} | grep '^{FLUSH_METRIC}' || :\n")
    return Probe(
        Command("flush-times", script, timeout=limits.PEEK), lambda result: parse_wal_fsync_metrics(result.text)
    )


def find_peer_port_callers(port: int, *, on_host_network: bool) -> Probe[tuple[str, ...]]:
    """Find the addresses that are connected to etcd's peer port, and to whose own peer port the host is not connected.

    Members call each other, so these are no members, whatever names the peer URLs use. Every etcd keeps a connection open to
    probe each of its peers, also to one that rejects its requests. The node fails unless it sees the port listen.
    """

    def parse(result: Result) -> tuple[str, ...]:
        byte_order, *callers = result.text.split()
        return tuple(sorted({_decode_socket_address(each, is_swapped=byte_order == "6261") for each in callers}))

    processes = t"/proc/self/comm" if on_host_network else t"$(grep -lsx etcd /proc/[0-9]*/comm)"
    script = t"for comm in {processes}; do\n{_SOCKETS}done | awk -v port=:{port:04X} {_CALLERS}"
    return Probe(Command("peer-callers", sh(t"printf ab | od -An -tx2\n{script}"), timeout=limits.PEEK), parse)


def _decode_socket_address(digits: str, *, is_swapped: bool) -> str:
    """Decode an address of /proc/net/tcp or tcp6, which has words of four bytes in the host's byte order.

    >>> _decode_socket_address("0200000A", is_swapped=True)
    '10.0.0.2'
    """
    words = [bytes.fromhex(word) for word in re.findall(".{8}", digits)]
    return str(ip_address(b"".join(word[::-1] if is_swapped else word for word in words)))


def find_what_stops_etcd() -> Probe[tuple[str, ...]]:
    """Find what on the host has stopped etcd lately, or has a command that does. Each is a statement for the operator."""

    def parse(result: Result) -> tuple[str, ...]:
        found = []
        for line in result.text.splitlines()[:3]:
            kind, __, name = line[:200].partition(" ")
            statements = {
                "memory": _("the kernel has killed it for lack of memory"),
                "liveness": _("the kubelet reports that its liveness probe fails"),
                "cron": _("{file} has a command that stops it", file=name),
                "script": _("the running script {script} has a command that stops it", script=name),
                "process": _("process {pid} runs a command that stops it", pid=name),
            }
            if kind in statements:
                found.append(statements[kind])
        return tuple(found)

    script = load_node_script("local-paths.sh") + load_node_script("stoppers.sh", FR_SECONDS=int(WINDOW))
    return Probe(Command("stoppers", script, timeout=limits.PEEK), parse)


def read_last_unit_exit(unit: str) -> Probe[tuple[int, str]]:
    """Read the code with which a service last exited, and its last error before that; (0, "") if it was killed or stopped."""

    def parse(result: Result) -> tuple[int, str]:
        code, __, error = result.text.strip().partition(" ")
        return (int(code), extract_log_message(error)) if re.fullmatch("[1-9][0-9]{0,2}", code) else (0, "")

    journal = t"journalctl --quiet --no-pager --output cat --since '{int(WINDOW)} seconds ago' --unit {unit}"
    return Probe(Command("last-exit", sh(t"{journal} | {_LAST_EXIT}"), timeout=limits.PEEK), parse)


def read_pod_stop_causes() -> Probe[PodStops]:
    """Read why the kubelet may keep stopping etcd's static pod."""

    def parse(result: Result) -> PodStops:
        sandboxes, drivers = 0, []
        for line in result.text.splitlines():
            match line.split():
                case ["driver", "systemd" | "cgroupfs" as driver, file]:
                    drivers.append((file, driver))
                case [name] if name.isalnum():
                    sandboxes += 1
        differ = len({driver for __, driver in drivers}) > 1
        return PodStops(sandboxes > 1, tuple(drivers) if differ else ())

    script = DIRECTORIES + ENGINE + load_node_script("pod-stops.sh", FR_SETTINGS=SETTINGS)
    return Probe(Command("pod-stops", script, timeout=limits.PEEK), parse)


def find_files_not_owned_by(user: str, directories: Sequence[str], files: Sequence[str]) -> Probe[tuple[str, ...]]:
    """Find the directories in which `user` does not own everything that etcd writes, and the files that it does not own."""
    others = t"! -user {user} ! -perm -g+w"
    lines = [sh(t'foreign() {{ [ -z "$(find -H "$@" {others} -print | head -n 1)" ] || printf \'%s\\n\' "$1"; }}')]
    lines += [sh(t"foreign {path} -name .fleetrecover -prune -o -name lost+found -prune -o") for path in directories]
    lines += [sh(t"foreign {path}") for path in files]
    wanted = (*directories, *files)

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(path for path in wanted if path in result.text.splitlines())

    return Probe(Command("foreign-files", sh(*lines, t""), timeout=limits.PEEK), parse)
