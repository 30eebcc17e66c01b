"""What the bastion holds of a log that does not pack, as an encrypted cluster's: one segment, once."""

import os
import tracemalloc
from base64 import b64encode
from pathlib import Path

from fleetrecover.bounds import MIB
from fleetrecover.model import Host
from fleetrecover.shell.probes import WalFile
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log
from tests.etcd.writers import WalWriter, put
from tests.survey.builders import Conversing

ENTRIES, ENTRY = 64, MIB // 4


def test_a_wal_segment_is_held_in_memory_only_once(tmp_path: Path) -> None:
    writer = WalWriter(node_id=1, cluster_id=9).open()
    for index in range(1, 2 * ENTRIES + 1):
        writer.entry(1, index, put("k", b64encode(os.urandom(ENTRY * 3 // 4)).decode()))
        if index == ENTRIES:
            writer.state(1, 1, index).open(index + 1)
    files = [WalFile(str(tmp_path / name), (tmp_path / name).write_bytes(data)) for name, data in writer.done()]
    tracemalloc.start()
    try:
        log = read_remote_log(NodeReader(Host("etcd1", "10.0.0.1"), Conversing()), files)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert log.last.index == 2 * ENTRIES
    assert peak / (ENTRIES * ENTRY) < 1.7
