"""A page that etcd has reused between two reads does not make a serving member's database look damaged."""

from dataclasses import replace

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.pages import read_meta
from fleetrecover.model import Host
from fleetrecover.shell.probes import WalFile
from fleetrecover.survey.live_file import read_member_db
from fleetrecover.survey.reader import NodeReader
from tests.fakes.surveys import status
from tests.flows.builders import ORIGINAL_WAL, LocalShell, write_member_dir


def test_the_root_page_is_read_with_the_meta_pages_and_the_revision_comes_from_etcd(tmp_path):
    write_member_dir(tmp_path / "member", ORIGINAL_WAL)
    path = tmp_path / "member/snap/db"
    with path.open("rb") as opened:
        meta, facts = (
            read_meta(snapshot.file_range_reader(opened)),
            bbolt.read_db_facts(snapshot.file_range_reader(opened)),
        )
    whole, root = path.read_bytes(), meta.root * meta.page_size
    reused = whole[:root] + bytes(meta.page_size) + whole[root + meta.page_size :]

    class TooLate(LocalShell):
        def batch(self, host, commands):
            path.write_bytes(whole if commands[0].name == "root-pages" else reused)
            return super().batch(host, commands)

    reader, file = NodeReader(Host("etcd1", "127.0.0.1"), TooLate()), WalFile(str(path), len(whole))
    serving = replace(status(1, healthy=True, leader=1), revision=777)
    assert read_member_db(reader, file, serving) == replace(facts, revision=777, stable=False)
    with pytest.raises(FormatError):
        read_member_db(reader, file, None)
