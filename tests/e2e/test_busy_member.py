"""A member is read correctly although etcd commits, and reuses pages, between any two of our requests."""

from contextlib import closing
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.facts import RunDir
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.remote import open_transport
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import probe_run_backups

pytestmark = [pytest.mark.lab, pytest.mark.slow]


class Overtaken:
    """A transport that makes etcd commit several times before each read of its file."""

    def __init__(self, transport, lab):
        self.transport, self.lab, self.sent = transport, lab, set()

    def __getattr__(self, name):
        return getattr(self.transport, name)

    def batch(self, host, commands):
        names = {each.name for each in commands}
        self.sent |= names
        for __ in range(3 * ("ranges" in names)):
            self.lab.client().fill(f"/busy/{self.lab.client().revision()}/", 40, 1000)
            self.lab.client().compact()
        return self.transport.batch(host, commands)


def test_a_busy_members_database_is_surveyed_and_compared_with_a_backup(fleet):
    lab, __ = fleet(1, "3.5.16")
    lab.client().fill("/bulk/", 1500, 3000)
    lab.client().put("/mark", "the-same-value")
    lab.client().compact()
    for run in ("same", "other"):
        lab.shell("etcd1", f"mkdir -p /root/{run}; cp -a /var/lib/etcd /root/{run}/original")
    lab.shell("etcd1", "sed -i s/the-same-value/another--value/g /root/other/original/member/snap/db")
    inventory = load_fleet(lab.inventory)
    with closing(open_transport(inventory, inventory.hosts)) as plain:
        transport = Overtaken(plain, lab)
        for __ in range(3):
            survey = take_survey(inventory, transport)
            [node] = survey.nodes
            assert node.db_problem is None and len(node.db.members) == 1
            assert node.status.revision <= node.db.revision <= lab.client().revision()
        for run in ("same", "other"):
            keeping = replace(node, run_dirs=(RunDir(run, f"/root/{run}", None, original=True),))
            [data] = probe_run_backups(replace(survey, nodes=(keeping,)), transport, run).nodes[0].run_dir(run).kept
            assert (data.differs is None) == (run == "same")
        assert "key-page" in transport.sent
    lab.shell("etcd1", "rm -r /root/same /root/other")


def test_a_lease_between_the_reads_of_the_wal_and_the_database_is_no_lost_wal(fleet, monkeypatch):
    lab, __ = fleet(1, "3.5.16")
    lab.client().put("/mark", "x")
    inventory = load_fleet(lab.inventory)
    with closing(open_transport(inventory, inventory.hosts)) as transport:
        batch = transport.batch

        def with_a_lease(host, commands):
            if [each.name for each in commands[-2:]] != ["wal-file", "ranges"]:
                return batch(host, commands)
            before = batch(host, commands[:-1])
            assert lab.etcdctl("etcd1", "lease", "grant", "600").returncode == 0
            assert lab.etcdctl("etcd1", "endpoint", "hashkv").returncode == 0  # it commits the database
            return [*before, *batch(host, commands[-1:])]

        monkeypatch.setattr(transport, "batch", with_a_lease)
        survey = take_survey(inventory, transport)
    assert Replica.from_node(survey.nodes[0]).is_db_ahead_of_log
    assert diagnose(survey, RecoverOptions()).verdict is Verdict.HEALTHY


def test_a_history_with_a_denied_value_is_an_error(fleet, monkeypatch):
    """The denied creation and the permitted one have the same revision."""
    lab, tool = fleet(1, "3.5.16")
    for line in ("user add root:r", "role add root", "user grant-role root root", "user add app:a", "auth enable"):
        assert lab.etcdctl("etcd1", *line.split()).returncode == 0
    monkeypatch.setenv("ETCDCTL_USER", "root:r")
    assert "No deletions" in tool.run("history").out
    for user in ("app:a", "root:r"):
        text = f'create("/k") = "0"\\n\\nput /k {user}\\n\\n\\n'
        lab.shell("etcd1", f"printf '{text}' | docker exec -i etcd etcdctl --user={user} txn || true")
    assert "root:r" in lab.etcdctl("etcd1", "--user=root:r", "get", "/k").stdout
    ran = tool.run("history")
    assert ran.code == 20 and "etcd denied" in " ".join(ran.err.split()) and "No deletions" not in ran.out
