"""Hosts as directories, on which the real snapshot commands and scripts run with a fake clock and a fake etcdctl."""

import os
import shlex
import shutil
import subprocess
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

from fleetrecover.checks.snapshots import snapshot_findings
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.facts import DataDir
from fleetrecover.flows.check import collect_check_inputs
from fleetrecover.model import Result
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.shell.schedule import BUMP_STEP
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.kept import GivenUp, keep_marked_snapshots
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.marks import list_revisions_lost_by_restore, mark_snapshots_ahead_of_restore
from fleetrecover.snapshots.names import strip_kept_prefix
from fleetrecover.snapshots.newest import RIVALS
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes import surveys
from tests.fakes.local import LocalTransport, Quiet
from tests.fakes.nodes import make_container
from tests.snapshots.files import leased_at, snapshot_at

HOUR, DAY = 3600, 86400
TOP = "/proc/self/fd/7"
"""Each host's scripts have its directory open as file 7, so this one path is a different place on each."""
CRON_ENTRY = "etc/cron.d/fleetrecover-snapshot"

# The schedule's script sets its own PATH, so the fakes are functions, and `sh` passes them on.
_FAKES = """
exec 7<.
sh() { (file=$1; shift; set +eu; . "$file"); }
date() { case $* in *%s) form=${1#+}; echo "${form%??}$NOW" ;; *) echo "$STAMP" ;; esac; }
sync() { :; }
systemctl() { return 1; }
docker() {
  [ -z "$FAULT" ] || { echo "$FAULT" >&2; return 1; }
  case $* in
    *"get health"*) printf '"ClusterID" : %s\\n"Revision" : %s\\n' "$CLUSTER" "$REVISION"
      printf '"MemberID" : %s\\n"RaftTerm" : %s\\n' "$((CLUSTER + MEMBER))" "$TERM" ;;
    *"snapshot save"*) cp ../current "$onhost" && touch -d "@$NOW" "$onhost" ;;
  esac
}
"""


def stamp(moment, form="%Y-%m-%dT%H:%M:%SZ"):
    return datetime.fromtimestamp(moment, UTC).strftime(form)


class BackedUpCluster(LocalTransport):
    """The hosts, their transport and the workstation. `fault` is etcdctl's error, and `skew` each host's clock error."""

    def __init__(self, directory, monkeypatch, capsys, hosts=2, shell=("sh",)):
        super().__init__(list(shell))
        self.directory, self.capsys = directory, capsys
        self.hosts = [f"etcd{number}" for number in range(1, hosts + 1)]
        self.now, self.skew = 1_800_000_000, dict.fromkeys(self.hosts, 0)
        self.cluster_id, self.fault, self.s3 = 9, "", None
        self.member_id, self.term = 1, 2
        self.instance, self.snapshots = "etcd", "rke/snapshots"
        self.run_dirs, self.rolling = (), ""
        self.more_facts = {}
        self.has_leases = False
        self.unlistable = set()  # the hosts whose listing of snapshots times out
        for host in self.hosts:
            self.replace_host(host)
        self.set_revision(100_000)
        clock = SimpleNamespace(now=lambda zone: datetime.fromtimestamp(self.now, zone))
        for target, fake in {
            "snapshots.listing.datetime": clock,
            "snapshots.schedule.take_survey": self.survey,
            "snapshots.prune.take_survey": self.survey,
            "cli.subcommands.snapshot.open_fleet": lambda: nullcontext((self.survey().fleet, self)),
            "flows.check.list_etcd_images": lambda _: (),
            "flows.check.flush_times_probe": lambda *_: None,
            "flows.check.probe_history_reach": lambda *_: None,
        }.items():
            monkeypatch.setattr(f"fleetrecover.{target}", fake)
        monkeypatch.setattr(settings, "_consoles", {})
        monkeypatch.setattr(settings, "json", False)
        monkeypatch.setenv("FLEETRECOVER_STATE", str(directory / "state"))

    def replace_host(self, host):
        shutil.rmtree(self.directory / host, ignore_errors=True)
        for part in ("etc/cron.d", "data/etcd", "data/events", self.snapshots):
            (self.directory / host / part).mkdir(parents=True)

    def set_revision(self, revision):
        self.revision = revision
        (self.directory / "current").write_bytes(self.snapshot())

    def snapshot(self):
        """Return a snapshot of this moment."""
        return leased_at(self.revision, self.now) if self.has_leases else snapshot_at(self.revision)

    def write(self):
        """Let a second and a write pass."""
        self.now += 1
        self.set_revision(self.revision + 1)

    def survey(self, *_, **__):
        nodes = []
        for number, host in enumerate(self.hosts, 1):
            status = surveys.status(number, healthy=not self.fault, leader=1)
            etcd = replace(make_container(number, 3), name=self.instance, data_path=f"{TOP}/data/{self.instance}")
            facts = {
                "status": replace(status, revision=self.revision, cluster_id=self.cluster_id),
                "members": surveys.members(1, 2),
                "containers": (etcd,),
                "clock_offset": float(self.skew[host]),
                "run_dirs": self.run_dirs,
                **self.more_facts,
            }
            nodes.append(surveys.node(number, **facts))
        seen = surveys.survey(*nodes)
        etcd = replace(seen.fleet.etcd, container=self.instance, snapshots=f"{TOP}/{self.snapshots}")
        return replace(seen, fleet=replace(seen.fleet, etcd=etcd, s3=self.s3), taken_at=stamp(self.now))

    def run(self, host, command, sent):
        answers = {"scheduler": "cron", "neighbours": self.rolling, "user-list": ""}
        if command.name in answers:
            return Result(command, 0, answers[command.name].encode(), self.fault.encode())
        if command.name == "snapshot-listing" and host.name in self.unlistable:
            return Result(command, TIMED_OUT, b"", b"")
        done = self.run_script(host.name, command.script.replace("/etc/", f"{TOP}/etc/"), sent)
        return Result(command, done.returncode, done.stdout, done.stderr)

    def run_script(self, host, script, sent=b""):
        now = self.now + self.skew[host]
        values = {
            "NOW": now,
            "STAMP": stamp(now),
            "FAULT": self.fault,
            "CLUSTER": self.cluster_id,
            "REVISION": self.revision,
            "MEMBER": self.member_id,
            "TERM": self.term,
        }
        environment = {name: str(value) for name, value in values.items()} | {"PATH": os.defpath}
        argv = [*self.shell, "-c", _FAKES + script]
        return subprocess.run(
            argv, input=sent, env=environment, cwd=self.directory / host, capture_output=True, check=False
        )

    def run_cron(self, host):
        entry = self.directory / host / CRON_ENTRY
        if entry.exists():
            self.run_script(host, entry.read_text().partition(" root /bin/")[2])

    def tick(self, seconds, times=1):
        for _ in range(times):
            self.now += seconds - 1
            self.write()
            for host in self.hosts:
                self.run_cron(host)

    def path_of(self, host, name):
        return self.directory / host / self.snapshots / name

    def store(self, host, name, data=None):
        """Leave a snapshot on a host, as another program does."""
        path = self.path_of(host, name)
        path.write_bytes(data or self.snapshot())
        os.utime(path, (self.now + self.skew[host],) * 2)

    def files(self, host="etcd1"):
        return {path.name for path in (self.directory / host / self.snapshots).glob("[!.]*")}

    def kept_files(self, host="etcd1"):
        """Return the names that the kept files had before."""
        kept = (self.directory / host / self.snapshots).parent.glob("fleetrecover/kept/[!.]*")
        return {strip_kept_prefix(path.name) for path in kept}

    def type(self, line):
        """Run `fleetrecover snapshot LINE` a second later. Return its exit code, and its output in one line."""
        self.write()
        self.capsys.readouterr()
        code = root.run_command_line(["snapshot", *shlex.split(line)])
        return code, " ".join("".join(self.capsys.readouterr()).split())

    def check(self):
        """Return the findings of `check` about snapshots."""
        survey = self.survey()
        return list(snapshot_findings(collect_check_inputs(survey.fleet, self, survey, None)))

    def latest_revision(self, **options):
        survey = self.survey()
        finder = SnapshotFinder(survey.fleet, self, Quiet(), ignore_progress, survey=survey, **options)
        return finder.find_and_fetch("latest", self.directory)[1].content.revision

    def advice(self):
        """Return what `recover` says of the snapshots if no WAL is readable."""
        survey = self.survey()
        found = list_snapshots(survey.fleet, self, survey=survey, newest=RIVALS, losses=False, seeks_latest=True)
        return snapshot_finding(found, log_readable=False)

    def restore(self, revision, taken, *, marks=True, run="r0"):
        """Do what a restore does to the snapshots and to etcd's answers. Return what its ending says of snapshots."""
        chosen = ChosenSnapshot("", "", "", 0, revision, taken=taken)
        self.more_facts.setdefault("data", DataDir(f"{TOP}/data/etcd", f"{TOP}/data/etcd", True, True, f"{TOP}/runs"))
        for host in self.hosts:
            (self.directory / host / "runs" / run).mkdir(parents=True, exist_ok=True)
        if marks:
            mark_snapshots_ahead_of_restore(self.survey(), self, Quiet(), chosen, run=run)
        self.cluster_id += 1
        self.set_revision(self.cluster_id * BUMP_STEP + revision % BUMP_STEP)
        given_up = GivenUp(list_revisions_lost_by_restore(chosen))
        return keep_marked_snapshots(self.survey(), self, ReadCache(), run, given_up).text
