"""One life of a cluster for each row, under the witness. No command is typed twice in one state."""

import re
import shlex
from itertools import count

import pytest

from tests.combinations import rows
from tests.combinations.site import Site, break_cluster, built, objects
from tests.e2e.advice import ACCOUNT
from tests.e2e.conditions import etcd_exits
from tests.e2e.conftest import labs  # noqa: F401 - the fixture removes what a killed run has left
from tests.e2e.tool import Ran
from tests.e2e.witness import span
from tests.terminal import commands_in, with_backquotes

# On two busy cores, five static pods take over half an hour. So does large data on etcd 3.2, whose keys are read to be hashed.
pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(3600), pytest.mark.usefixtures("labs")]


@pytest.mark.parametrize("row", rows.ROWS, ids=str)
def test_a_life(row, tmp_path):
    with built(row, tmp_path) as site:
        life = Life(site)
        life.outage()
        life.back_to_full_size()
        life.clean_after_the_way_back()
        life.deletion()
        life.restore_and_undo()
        life.clean()
        life.reboot()
        life.support()


class Life:
    def __init__(self, site: Site) -> None:
        self.site, self.row, self.lab, self.witness = site, site.row, site.lab, site.witness
        self.desk = site.tool.inventory.parent
        self._numbers = count()
        self.cluster, self.names = self.lab.name, {host: host for host in site.hosts}  # as in the inventory

    def type(self, line: str, *codes: int) -> Ran:
        """Type a command, confirmed and traced. It must end with one of these codes."""
        words = shlex.split(line.removeprefix("fleetrecover "))
        if words[0] in ("recover", "undelete", "undo", "clean") or words[:2] == ["snapshot", "restore"]:
            words += ["--yes", self.cluster]
        file = self.desk / str(next(self._numbers))
        trace = self.desk / "0" if words[0] == "support" else file  # `support` packs the first command's trace
        ran = self.witness.run(self.site.tool, *words, "--trace", f"{trace}.trace", "--log", f"{file}.log")
        assert ran.code in codes
        return ran

    def assert_full_size(self) -> None:
        self.witness.wait_for_members(*self.site.hosts)
        checks = self.type("verify", 0).out.partition("Next:")[0]
        # A unit from `run-config` does not start at boot until the operator enables it.
        if advice := re.search(r'no restart policy on (\w+) .*`ssh .*"(?:sudo )?([^"]+)"`', checks):
            self.lab.shell(advice[1], advice[2])

    def outage(self) -> None:
        self.witness.wait_for_members(*self.site.hosts)
        on_every_disk = {write.key for write in self.witness.writes[: -2 * self.row.members]}
        recover = self.first_command()
        break_cluster(self.site)
        absent = self.site.lost if self.row.outage == rows.MACHINES_OFF else []
        if absent:
            self.recovered = self.type(f"{recover} --dead {','.join(self.names[host] for host in absent)}", 10)
        elif self.row.outage == rows.CONTAINERS_REMOVED and self.row.runtime != rows.RKE:
            self.recovered = self.recover_without_definitions()
        elif rows.HOST_FAILS in self.row.twists:
            absent = self.site.lost[-1:]
            with etcd_exits(self.lab, *absent):
                self.recovered = self.type(recover, 10)
        else:
            self.recovered = self.type(recover, 0)
        if self.row.outage != rows.CONTAINERS_REMOVED:
            assert re.search(r"Plan \w+: (reset)?", self.recovered.err)[1] == {rows.LARGE: "reset"}.get(self.row.data)
        members = self.witness.members()
        assert list(members) == [host for host in self.site.hosts if host not in absent]
        assert all(keys >= on_every_disk for keys in members.values())

    def first_command(self) -> str:
        """Without an inventory, `recover` names the cluster after its ID and the hosts after their members."""
        if rows.FROM not in self.row.twists:
            return "recover"
        with self.witness.connect("etcd1") as etcd:
            listed = etcd.ask("cluster/member/list")
        self.cluster = f"etcd-{int(listed['header']['cluster_id']):x}"[:11]
        for host in self.lab.hosts:
            [name] = [each["name"] for each in listed["members"] if f"//{host.address}:" in each["peerURLs"][0]]
            self.names[host.name] = name.removeprefix("etcd-")
        self.witness.aliases = {name: host for host, name in self.names.items()}
        return f"recover --from {ACCOUNT if self.row.login == rows.PASSWORD else 'root'}@{self.lab.hosts[0].address}"

    def recover_without_definitions(self) -> Ran:
        """`recover` creates a survivor's container, but leaves its unit or manifest to the operator."""
        ran = self.type("recover", 0, 20)
        if ran.code == 0:  # of two members, the one that was left can have every entry
            return ran
        [line] = commands_in(ran.error)
        host = line.split()[-1]
        self.lab.shell(host, self.type(line, 0).out)
        if self.row.runtime == rows.POD:  # the kubelet starts it at once
            self.witness.wait_for_members(host)
        return self.type("recover", 0)

    def back_to_full_size(self) -> None:
        """Follow the steps of the last screen. A host that returns with writes of its own needs a choice first."""
        screen = " ".join(with_backquotes(self.recovered.out).split())
        steps = re.findall(r"start (?:only )?([\w, ]+?), then run: `(fleetrecover recover[^`]*)`", screen)
        assert bool(steps) is (self.row.outage == rows.MACHINES_OFF)
        for hosts, line in steps:
            self.lab.power_on(*(host for host, name in self.names.items() if name in hosts.split(", ")))
            ran = self.type(line, 0, 10, 12, 20)
            if ran.code in (12, 20):
                kept = f"--survivor ({'|'.join(self.names[host] for host in self.witness.members())})"
                keep = next(each for each in commands_in(ran.err) if re.search(kept, each))
                self.type(keep, 0, 10)
        if rows.HOST_FAILS in self.row.twists:
            [line] = re.findall(r"remove the cause on \w+, then run: `(fleetrecover recover[^`]*)`", screen)
            self.type(line, 0)
        self.assert_full_size()

    def clean_after_the_way_back(self) -> None:
        """`clean` may refuse only if a backup has a write that the cluster lacks. The witness objects if it deletes one."""
        kept = set().union(*(self.witness.keys_on_disk(host, only_backups=True) for host in self.site.hosts))
        has_own_writes = not kept <= self.witness.members()["etcd1"]
        self.accept_losses(self.type("clean --finished", *((0, 20) if has_own_writes else (0,))))

    def deletion(self) -> None:
        self.type("snapshot save nightly", 0)
        with self.witness.connect("etcd1") as etcd:
            for key in objects("shop"):
                etcd.ask("kv/deleterange", **span(key))
        self.type("undelete --namespace shop", 0)
        assert self.objects() == objects("shop")

    def objects(self) -> dict[str, str]:
        with self.witness.connect("etcd1") as etcd:
            return etcd.read("/registry/")

    def restore_and_undo(self) -> None:
        before, acknowledged = self.objects(), self.witness.acknowledged - self.witness.outside
        self.type("snapshot restore nightly --replace-living", 0)
        assert self.objects() == objects("shop")
        self.witness.wait_for_writes()
        self.type("undo --last", 0)
        self.witness.wait_for_members(*self.site.hosts)
        assert self.objects() == before
        assert all(keys >= acknowledged for keys in self.witness.members().values())

    def clean(self) -> None:
        """The restored cluster took writes, so a backup has keys of its own."""
        self.accept_losses(self.type("clean --finished", 20))

    def accept_losses(self, ran: Ran) -> None:
        """Type what each refusal of `clean` advises, until no backup is left."""
        typed = set()
        while ran.code == 20:
            line = next(each for each in commands_in(ran.err) if "--accept-loss" in each)
            assert line not in typed
            typed.add(line)
            ran = self.type(line, 0, 20)
        assert [path for host in self.lab.hosts for path in host.path("/var/lib").glob("etcd*/**/original")] == []

    def reboot(self) -> None:
        acknowledged = self.witness.acknowledged - self.witness.outside
        self.lab.power_off(*self.site.hosts)
        self.lab.power_on(*self.site.hosts)
        self.assert_full_size()
        assert all(keys >= acknowledged for keys in self.witness.members().values())

    def support(self) -> None:
        run = re.search(r"Plan (\w+):", self.recovered.err)[1]
        self.type(f"support {run} -o {self.desk}/support.tar.gz", 0)
        self.type(f"report {run} --html {self.desk}/report.html", 0)
