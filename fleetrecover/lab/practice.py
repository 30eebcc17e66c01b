"""`drill --interactive`: break a cluster in an undisclosed way, let the operator recover it, and score the result.

One reachable disk always has every acknowledged write, so a missing write was lost during the recovery. A wrapper on
the shell's PATH records the fleetrecover commands that are typed.
"""

import os
import random
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from fleetrecover import limits
from fleetrecover.errors import CheckFailed, Refused, UsageError
from fleetrecover.lab import Lab
from fleetrecover.lab.breaks import (
    add_etcd_cron_job,
    delete_ca_certificate,
    rebootstrap,
    restore_data_copy,
    save_data_copy,
    swap_data_directories,
)
from fleetrecover.lab.client import Client, EtcdFailed, WriteAudit
from fleetrecover.lab.drill import query_leader
from fleetrecover.language import Ours, Typed, _, join_text

Say = Callable[[str], None]
CHANGES = ("recover", "undo", "clean", "restore", "prune")
"""Commands whose refusal counts against the score, since `diagnose` and `plan` would have shown the reason."""
NOTED = """#!/bin/sh
# notes what is typed and how it ends, for the drill's score
trap : INT
PYTHONPATH={packages} {python} -m fleetrecover "$@"
code=$?
# who cannot be asked is no worse off for it
if [ "$code" = 20 ] && ! [ -t 0 ]; then case " $* " in *" --yes"*) ;; *) echo "2 $*" >>{typed}; exit 20 ;; esac; fi
echo "$code $*" >>{typed}
exit "$code"
"""
KNOWS = """#!/bin/sh
case "$1" in
{logins}esac
exec {real} "$@"
"""
LOGIN = """{name}) shift; exec {argv} "$@" ;;
"""


@dataclass(frozen=True)
class Cast:
    """The roles in a scenario: the leader, which has every acknowledged write, one follower, and the others."""

    leader: str
    first: str
    rest: tuple[str, ...]


def _prepare_nothing(lab: Lab, cast: Cast) -> None:
    """Do nothing, for a scenario that needs no preparation."""


def _remove_etcd_and_data(lab: Lab, *names: str) -> None:
    for name in names:
        lab.remove_etcd(name)
        lab.wipe(name)


def _destroy_all_followers(lab: Lab, cast: Cast) -> None:
    _remove_etcd_and_data(lab, cast.first, *cast.rest)


def _copy_follower_data(lab: Lab, cast: Cast) -> None:
    save_data_copy(lab, cast.first)


def _roll_back_follower_disk(lab: Lab, cast: Cast) -> None:
    lab.remove_etcd(cast.first)
    _remove_etcd_and_data(lab, *cast.rest)
    lab.power_off(cast.first)
    restore_data_copy(lab, cast.first)
    lab.power_on(cast.first)


def _swap_leader_follower_disks(lab: Lab, cast: Cast) -> None:
    _remove_etcd_and_data(lab, *cast.rest)
    lab.power_off(cast.leader, cast.first)
    swap_data_directories(lab, cast.leader, cast.first)
    lab.power_on(cast.leader, cast.first)


def _delete_follower_ca(lab: Lab, cast: Cast) -> None:
    _remove_etcd_and_data(lab, *cast.rest)
    delete_ca_certificate(lab, cast.first)


def _wipe_follower_with_cron(lab: Lab, cast: Cast) -> None:
    _remove_etcd_and_data(lab, *cast.rest)
    add_etcd_cron_job(lab, cast.first)
    lab.wipe(cast.first)


def _rebootstrap_follower(lab: Lab, cast: Cast) -> None:
    _remove_etcd_and_data(lab, *cast.rest)
    rebootstrap(lab, cast.first)


@dataclass(frozen=True)
class Scene:
    """A failure scenario. `told` describes it in the score, and `before` prepares it before the writes begin."""

    told: str
    happen: Callable[[Lab, Cast], None]
    before: Callable[[Lab, Cast], None] = _prepare_nothing


SCENES = (
    Scene(_("all members but one were lost with their disks"), _destroy_all_followers),
    Scene(
        _("one member's disk was rolled back, and only one other member is left"),
        _roll_back_follower_disk,
        _copy_follower_data,
    ),
    Scene(_("two members' disks were swapped, and the other members were lost"), _swap_leader_follower_disks),
    Scene(_("one member lost its CA certificate, and only one other member is left"), _delete_follower_ca),
    Scene(_("cron restarts etcd on a wiped member, and only one other member is left"), _wipe_follower_with_cron),
    Scene(
        _("one member bootstrapped a new cluster on an empty disk, and only one other member is left"),
        _rebootstrap_follower,
    ),
)


def choose_random_scenario(seed: int) -> Scene:
    return random.Random(seed).choice(SCENES)


# --- the score ---


@dataclass(frozen=True)
class Score:
    """The result of a drill. `seconds` is the time until all members stayed healthy, or None if they are not.

    `typed` has each command's exit code and arguments. `left` lists the problems that the final check found.
    """

    seed: int
    told: str
    seconds: float | None
    acknowledged: int
    found: int
    changed: int
    typed: tuple[tuple[int, str], ...]
    left: tuple[str, ...]

    @property
    def ok(self) -> bool:
        """Whether the cluster is fully recovered, with no remaining problem."""
        return self.seconds is not None and self.found == self.acknowledged and not self.changed and not self.left

    @property
    def wrong_steps(self) -> tuple[str, ...]:
        """The commands that were refused as unsafe."""
        refused = [words for code, words in self.typed if code == Refused.code and set(words.split()) & set(CHANGES)]
        return tuple(
            _("`{command}` was refused as unsafe", command=Typed(f"fleetrecover {words}")) for words in refused
        )

    @property
    def exit_code(self) -> int:
        """0, or that of a final check that failed."""
        return 0 if self.ok else CheckFailed.code

    @property
    def rows(self) -> tuple[tuple[str, str], ...]:
        return (
            (_("injected fault"), self.told),
            (
                _("all members available"),
                "no" if self.seconds is None else _("after {seconds:.0f} s", seconds=self.seconds),
            ),
            (
                _("writes lost"),
                _(
                    "{found:,} of {acknowledged:,}",
                    found=self.acknowledged - self.found + self.changed,
                    acknowledged=self.acknowledged,
                ),
            ),
            (_("unsafe commands"), join_text("; ", self.wrong_steps) or "none"),
            (_("remaining problems"), join_text("; ", self.left) or "nothing"),
            (_("repeat with"), f"fleetrecover drill --interactive --seed {self.seed}"),
        )

    @property
    def document(self) -> dict[str, object]:
        """For --json."""
        return {
            "schema": 1,
            "ok": self.ok,
            "seed": self.seed,
            "happened": self.told,
            "seconds_to_whole": None if self.seconds is None else round(self.seconds, 1),
            "keys_acknowledged": self.acknowledged,
            "keys_found": self.found,
            "keys_wrong": self.changed,
            "wrong_steps": list(self.wrong_steps),
            "left": list(self.left),
            "typed": [{"exit_code": code, "words": words} for code, words in self.typed],
        }


def parse_command_log(text: str) -> tuple[tuple[int, str], ...]:
    """Parse the wrapper's log: one line per command, with its exit code first."""
    parts = [line.partition(" ") for line in text.splitlines()]
    return tuple((int(code), words) for code, _, words in parts if code.isdigit())


class Watch:
    """Polls whether all members are healthy, and records since when they have been."""

    def __init__(self, serve: Callable[[], bool], now: Callable[[], float] = time.monotonic) -> None:
        self._serve, self._now = serve, now
        self._begun = now()
        self._since: float | None = None
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._poll_until_stopped, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def poll_health(self) -> None:
        asked = self._now()
        self._since = (self._since if self._since is not None else asked) if self._serve() else None

    def stop(self) -> float | None:
        """Poll a last time. Return the seconds until all members stayed healthy, or None if they are not now."""
        self._end.set()
        self._thread.join()
        self.poll_health()
        return None if self._since is None else self._since - self._begun

    def _poll_until_stopped(self) -> None:
        while not self._end.wait(limits.PRACTICE_POLL):
            self.poll_health()


# --- the shell that is handed over ---


def write_shell_wrappers(
    place: Path, inventory: Path, environment: Mapping[str, str], logins: Mapping[str, Sequence[str]]
) -> dict[str, str]:
    """Write the `fleetrecover` wrapper into `place`, and return an environment that has it first on PATH.

    Also write an `ssh` wrapper that knows the lab's hosts by name. `logins` has the command for each.
    """
    place.mkdir(mode=0o700, exist_ok=True)
    packages = Path(__file__).parents[2]
    words = {"packages": packages, "python": sys.executable, "typed": place / "typed"}
    program = place / "fleetrecover"
    program.write_text(NOTED.format(**{name: shlex.quote(str(word)) for name, word in words.items()}))
    program.chmod(0o700)
    client = place / "ssh"
    real = shutil.which("ssh", path=environment.get("PATH", os.defpath)) or "ssh"
    arms = [LOGIN.format(name=name, argv=shlex.join([real, *argv[1:]])) for name, argv in logins.items()]
    client.write_text(KNOWS.format(logins="".join(arms), real=shlex.quote(real)))
    client.chmod(0o700)
    path = f"{place}:{environment.get('PATH', os.defpath)}"
    return {**environment, "PATH": path, "FLEETRECOVER_INVENTORY": str(inventory), "PS1": "drill$ "}


def run_operator_shell(environment: Mapping[str, str], say: Say) -> None:
    """Run an interactive shell. Without a terminal, print the environment for another shell and wait for Enter."""
    if sys.stdin.isatty():
        say(_("`exit` ends the drill and scores it"))
        shell = shutil.which("bash")
        argv = [shell, "--norc", "--noprofile", "-i"] if shell else ["sh", "-i"]
        subprocess.run(argv, env=dict(environment), stdout=sys.stderr, check=False)  # stdout is the score's
        return
    names = ("PATH", "FLEETRECOVER_INVENTORY")
    line = " ".join(f"{name}={shlex.quote(environment[name])}" for name in names)
    say(_("In another shell: `export {line}`; when you are done, press Enter here", line=line))
    sys.stdin.readline()


# --- running the drill ---


def run_practice_drill(
    say: Say,
    list_problems: Callable[[Path], Sequence[str]],
    *,
    seed: int | None = None,
    nodes: int = 3,
    version: str = "3.4.23",
    name: str = "drill",
    leave_running: bool = False,
    keys: int = 1000,
    run_shell: Callable[[Mapping[str, str], Say], None] = run_operator_shell,
) -> Score:
    """Build a lab, break it, hand it to the operator, and score the result. `list_problems` lists a cluster's problems."""
    if nodes < 3:
        raise UsageError(
            _("--nodes {nodes}: an interactive drill needs at least 3 nodes", nodes=nodes), hint=_("omit --nodes")
        )
    seed = random.SystemRandom().randrange(10_000) if seed is None else seed
    say(_("Building {nodes} hosts with etcd {version}, then injecting a hidden fault", nodes=nodes, version=version))
    Lab.clear(name)
    lab = Lab.up(name, nodes=nodes, etcd=version)
    try:
        return _run_and_score_scenario(
            lab, say, list_problems, scene=choose_random_scenario(seed), seed=seed, keys=keys, run_shell=run_shell
        )
    finally:
        if leave_running:
            say(_("The lab is still running. Remove it with `{down}`", down=Ours(("lab", "down", "--name", name))))
        else:
            lab.down()
            say(_("The lab is removed. For another fault, run `{drill}`", drill=Ours(("drill", "--interactive"))))


def _run_and_score_scenario(
    lab: Lab,
    say: Say,
    list_problems: Callable[[Path], Sequence[str]],
    scene: Scene,
    seed: int,
    keys: int,
    run_shell: Callable[[Mapping[str, str], Say], None],
) -> Score:
    client, acknowledged = lab.client(), write_keys_and_break(lab, scene, keys)
    names = [host.name for host in lab.hosts]
    place = lab.directory / "practice"
    environment = write_shell_wrappers(place, lab.inventory, os.environ, {host: lab.ssh_argv(host) for host in names})
    say(
        _(
            "\nThe cluster is down. {count:,} writes were acknowledged, and all of them can be recovered.\nRecover "
            "{names}. The inventory is set in this shell. Start with `{diagnose}`.\n`ssh {other_names}` logs in to a "
            "host, and `{ssh}` runs a command on it.\n",
            count=len(acknowledged),
            names=", ".join(names),
            other_names=names[0],
            ssh=Typed(f"ssh {names[0]} COMMAND"),
        )
    )
    watch = Watch(lambda: all(client.healthy(host, timeout=limits.PRACTICE_ANSWER) for host in names))
    watch.start()
    run_shell(environment, say)
    seconds = watch.stop()
    say(_("Checking the result"))
    verdicts = [seen for host in names if (seen := _audit_member_writes(client, acknowledged, host)) is not None]
    typed = place / "typed"
    return Score(
        seed=seed,
        told=scene.told,
        seconds=seconds,
        acknowledged=len(acknowledged),
        found=min((seen.expected - len(seen.missing) for seen in verdicts), default=0),
        changed=max((len(seen.wrong) for seen in verdicts), default=0),
        typed=parse_command_log(typed.read_text(errors="replace")) if typed.exists() else (),
        left=tuple(list_problems(lab.inventory)),
    )


def write_keys_and_break(lab: Lab, scene: Scene, keys: int) -> dict[str, str]:
    """Write with 8 clients, then apply the scenario. Return the acknowledged writes, all of which the leader has."""
    client, leader = lab.client(), query_leader(lab)
    first, *rest = [host.name for host in lab.hosts if host.name != leader]
    cast = Cast(leader, first, tuple(rest))
    scene.before(lab, cast)
    writer = client.writer(prefix="/drill/", threads=8)
    writer.start()
    writer.wait_for(keys)
    acknowledged = writer.stop()
    scene.happen(lab, cast)
    return acknowledged


def _audit_member_writes(client: Client, acknowledged: Mapping[str, str], host: str) -> WriteAudit | None:
    """Check the writes against one member's own data. Return None if it does not respond."""
    try:
        return client.verify(acknowledged, host, serializable=True)
    except EtcdFailed:
        return None
