"""The files of a k3s or RKE2 server around its etcd data: configuration, certificates, credentials and token."""

import base64
import posixpath
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.actions import InUseGuard
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.kubernetes import ApiServer, readiness_from_curl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import flush_path, load_node_script, quote, sh, sh_lines
from fleetrecover.shell.units import SETTINGS

ETCD = "db/etcd"
"""etcd's data directory, relative to the directory `server`."""
AUTHORITY = "tls/etcd/server-ca.crt"
"""etcd's CA, relative to the same directory."""
MOST_BYTES, MOST_FILES = 65_536, 32
BOOTSTRAP = sh(t"token cred tls")
"""What a server generates when it bootstraps a cluster. `tls` is removed last: a rerun recognizes such a server by its CA."""
PROGRAMS = ("etcd", "etcdctl", "etcdutl")
"""What a recovery needs on a server, and k3s and RKE2 do not bring."""
KEPT = "server-files"
"""The name of their backup in the run's directory."""
JOIN = "zz-fleetrecover-join.yaml"
"""The drop-in that tells a server whom to join. It is read last, and removed once the server is a voter."""

ETCDCTL_BY_CURL = load_node_script("etcdctl-by-curl.sh")
"""Script lines that stand in for `env "$@"`, a call of etcdctl, on a server that has none."""


def install_etcd_binaries(directory: str, minor_version: str) -> Command:
    """Unpack the workstation's binaries from standard input, unless they cannot run here or are not of that minor version."""
    work = quote(f"{directory}/.fleetrecover-new") + sh(t".$$")
    script = sh(t"""set -eu; umask 022
mkdir -p {work}; trap {quote(sh(t"rm -rf -- {work}"))} EXIT
tar -xf - -C {work}
found=$(env -i {work}/etcd --version | sed -n 's/^etcd Version: //p')
case $found in {minor_version}.*) ;; *) echo "etcd reports the version '$found'", not {minor_version} >&2; exit 1 ;; esac
{flush_path(work)}
for f in {work}/*; do [ -e {directory}/"${{f##*/}}" ] || mv "$f" {directory}/; done
""")
    return Command("program-install", script, timeout=limits.IMAGE, shown=f"tar -x -C {directory}")


def read_server_config(path: str) -> Probe[tuple[tuple[str, bytes], ...]]:
    """Read the configuration file and its drop-ins as (path, content), in the order in which the server reads them.

    They hold tokens, so `reading.DATA` lists this probe and its output is never quoted.
    """
    script = sh(t"""export LC_ALL=C
n=0
for f in {path} {path}.d/*; do
  case $f in {path}|*.[yY][aA][mM][lL]|*.[yY][mM][lL]) ;; *) continue ;; esac
  [ -f "$f" ] || continue
  [ -r "$f" ] || {{ echo "$f: permission denied" >&2; exit 1; }}
  n=$((n + 1))
  [ "$n" -le {MOST_FILES} ] || {{ echo "$f: more than {MOST_FILES} configuration files" >&2; exit 1; }}
  printf '%s %s\\n' "$(head -c {MOST_BYTES + 1} "$f" | base64 | tr -d '\\n')" "$f"
done
""")

    def parse(result: Result) -> tuple[tuple[str, bytes], ...]:
        lines = (line.partition(" ") for line in result.text.splitlines())
        try:
            return tuple((name, base64.b64decode(packed, validate=True)) for packed, __, name in lines)
        except ValueError:
            raise FormatError(_("the answer is not base64"), source=path) from None

    return Probe(Command("server-configuration", script, timeout=limits.PEEK), parse)


@dataclass(frozen=True)
class ServerFiles:
    """What a server has on disk. `authority` is the SHA-256 of its etcd CA certificate, or empty if it has none."""

    etcd_config: bool
    token: bool
    authority: str
    sqlite: bool


def probe_server_files(server: str) -> Probe[ServerFiles]:
    """Check which files exist in the directory `server`. No secret is read."""
    script = sh(t"""s={server}
[ ! -s "$s/{ETCD}/config" ] || echo config
[ ! -s "$s/token" ] || echo token
[ ! -s "$s/db/state.db" ] || echo sqlite
[ ! -s "$s/{AUTHORITY}" ] || echo "ca=$(sha256sum <"$s/{AUTHORITY}" | cut -c 1-64)"
""")

    def parse(result: Result) -> ServerFiles:
        values = dict(line.partition("=")[::2] for line in result.text.splitlines())
        return ServerFiles("config" in values, "token" in values, values.get("ca", "")[:64], "sqlite" in values)

    return Probe(Command("server-files", script, timeout=limits.PEEK), parse)


def probe_server_readiness(unit: str, server: str, port: int) -> Probe[ApiServer]:
    """Read whether the service has finished starting and, unless `port` is 0, whether its API server is ready."""
    script = sh(t"""state=$(systemctl is-active -- {unit})
if [ "$state" != active ] || [ {port} = 0 ] || ! command -v curl >/dev/null 2>&1; then echo "$state"; exit 0; fi
cd {server}/tls || exit 1
echo active
curl -q --silent --noproxy '*' --max-time {limits.API_REQUEST} --cacert server-ca.crt --cert client-admin.crt \\
  --key client-admin.key --output /dev/null --write-out '%{{http_code}}' https://127.0.0.1:{port}/readyz
echo " $?"
""")

    def parse(result: Result) -> ApiServer:
        state, *asked = result.text.split()
        own = ("https://127.0.0.1:2379",)
        if state != "active":
            return ApiServer(own, False, _("the service {unit} is {state}", unit=unit, state=state[:20]))
        if not asked:
            return ApiServer(own, True)
        *status, code = asked  # a curl that cannot start prints no status
        return ApiServer(own, *readiness_from_curl(int(code), int(status[0]) if status else 0))

    return Probe(Command("server-ready", script, timeout=limits.PEEK + limits.API_REQUEST), parse)


def await_corruption_check() -> Probe[None]:
    """Wait up to INITIAL_CHECK for a server's etcd to open its metrics port, 2381. It does so after that check."""
    script = sh(t"""tries=0
until grep -qsE ':094D 0+:0000 0A' /proc/net/tcp /proc/net/tcp6 || [ "$tries" -ge {limits.INITIAL_CHECK * 5} ]; do
  sleep 0.2; tries=$((tries + 1))
done
""")
    return Probe(Command("server-checked", script, timeout=limits.PEEK + limits.INITIAL_CHECK), lambda result: None)


def stream_server_token(server: str) -> Command:
    """Write the cluster's token to standard output, for `write_join_config` on another server."""
    return Command("server-token", sh(t"head -c {MOST_BYTES} {server}/token\n"), timeout=limits.PEEK)


def write_join_config(config: str, url: str, unit: str = "") -> Action:
    """Make a server without data join `url`, with the token from standard input. It would otherwise found a new cluster."""
    path = quote(f"{config}.d/{JOIN}")
    lines = sh_lines(
        t"""token=$(sed "s/'/''/g")""",
        t'[ -n "$token" ]',
        t"mkdir -p {config}.d",
        t"""printf "server: %s\\ntoken: '%s'\\n" {url} "$token" >{path}.new""",
        t"mv -f {path}.new {path}",
        flush_path(f"{config}.d"),
    )
    shown = f"write {path}: server: {url}, and the cluster's token"
    if unit:
        lines.append(
            load_node_script("override-server-flag.sh", unit=unit, url=url, override=_join_override_path(unit))
        )
        shown += f"\nif ExecStart has --server, write {_join_override_path(unit)}: the same with --server {url}"
    return Action.from_lines(
        "begin-join", *lines, undo=_("the file is removed once the server has joined"), shown=shown
    )


def remove_join_config(config: str, unit: str = "") -> Action:
    """Remove what `write_join_config` wrote. A server that has data needs neither setting."""
    lines = []
    if unit:
        override = _join_override_path(unit)
        lines.append(sh(t"if [ -e {override} ]; then rm {override}; systemctl daemon-reload; fi"))
    # last, because a resumed run recognizes an unfinished join by this file
    lines.append(sh(t"rm -f {quote(f'{config}.d/{JOIN}')}"))
    action = Action.from_lines("end-join", *lines)
    return action.with_outline(lines[-1])


def _join_override_path(unit: str) -> str:
    """Return the path of the drop-in that overrides a unit's `--server` during a join."""
    return f"{SETTINGS}/{unit}.d/zz-fleetrecover-join.conf"


def back_up_bootstrap_files(paths: RunPaths, data: str, server: str) -> Action:
    """Move another cluster's certificates, credentials and token into the run's directory, before new data is put in place.

    They are copied and compared first, since `server/db` may be a separate filesystem.
    """
    kept = quote(paths.path_of(KEPT))
    return Action.from_lines(
        "keep-server-files",
        # with data in place, the files are those that the server has restored from it
        t"[ ! -e {posixpath.join(data, 'member')} ] || exit 0",
        t"cd {server}",
        t"if [ ! -d {kept} ]; then",
        *_copy_bootstrap_files(kept),
        t"fi",
        t"rm -rf -- {BOOTSTRAP}",
        flush_path(server),
        undo=_("server/tls, cred and token are copied back from {path}", path=paths.path_of(KEPT)),
        shown=f"mv {quote(server)}/{{tls,cred,token}} {kept}/   (they are another cluster's)",
    )


def restore_bootstrap_files(in_use_guard: InUseGuard, paths: RunPaths, data: str, server: str) -> Action:
    """Undo `back_up_bootstrap_files`, if it was done.

    The files that the server has written since are kept in the run's directory.
    """
    kept = quote(paths.path_of(KEPT))
    return Action.from_lines(
        "restore-server-files",
        t"[ -d {kept} ] || exit 0",
        *in_use_guard(data, paths.wal),
        t"mkdir -p {server}; cd {server}",
        t'away={kept}-withdrawn; while [ -e "$away" ]; do away=$away-; done',
        *_copy_bootstrap_files(sh(t'"$away"')),
        t"rm -rf -- {BOOTSTRAP}",
        t'for f in {BOOTSTRAP}; do [ ! -e {kept}/"$f" ] || cp -a {kept}/"$f" .; done',
        flush_path(server),
        t'mv {kept} "$away/restored"',
        flush_path(paths.root),
        shown=f"cp -a {kept}/* {quote(server)}/   (if the run has moved them)",
    )


def _copy_bootstrap_files(target: str) -> list[Script]:
    """Return lines that atomically copy the bootstrap files of the current directory into a new directory."""
    return sh_lines(
        t"  rm -rf -- {target}.new; mkdir {target}.new",
        t"  for f in {BOOTSTRAP}; do",
        t'    [ -e "$f" ] || continue',
        t'    cp -a "$f" {target}.new/',
        t'    diff -rq "$f" {target}.new/"$f" >&2 || exit {DIFFERS}',
        t"  done",
        t"  {flush_path(sh(t'{target}.new'))}",
        t"  mv {target}.new {target}",
        t"  {flush_path(target)}",
    )
