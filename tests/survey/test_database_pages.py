"""The facts of a large database take two requests, and are the same without perl."""

import os

import pytest

from fleetrecover.etcd import bbolt
from fleetrecover.model import Host
from fleetrecover.shell.probes import WalFile
from fleetrecover.survey.reader import HEAD, NodeReader, make_remote_page_reader, read_remote_db
from tests.etcd.fuzz import reader as in_memory
from tests.etcd.writers import etcd_db
from tests.fakes.local import LocalTransport

HOST = Host("n1", "127.0.0.1")


@pytest.mark.parametrize("has_perl", [True, False])
def test_the_pages_with_the_facts_come_with_the_meta_pages(tmp_path, has_perl):
    data, path = etcd_db(5000) + bytes(HEAD), tmp_path / "db"
    if not has_perl:
        (tmp_path / "perl").symlink_to("/bin/false")
    node = LocalTransport(path=f"{tmp_path}:{os.environ['PATH']}")
    facts = read_remote_db(NodeReader(HOST, node), WalFile(str(path), path.write_bytes(data)))
    assert facts == bbolt.read_db_facts(in_memory(data))
    assert (node.count == 2) == has_perl


def test_pages_that_were_sent_ahead_do_not_outlast_a_commit(tmp_path):
    pages = make_remote_page_reader(NodeReader(HOST, LocalTransport()), str(tmp_path / "db"))
    for index in (12, 13):
        (tmp_path / "db").write_bytes(etcd_db(500, consistent_index=index))
        assert bbolt.read_db_facts(pages).consistent_index == index
