"""Only a compaction may remove rows between a database's last two transactions."""

import pytest

from fleetrecover.etcd.commits import LastCommit
from fleetrecover.etcd.stored_keys import KeyVersion

KEY = b"/registry/pods/web"


def row(revision, value=b"spec"):
    return KeyVersion(key=KEY, revision=revision, value=value)


@pytest.mark.parametrize(
    ("removed", "newest", "changed"),
    [
        pytest.param(row(7), row(9), 0, id="a write that a later one supersedes"),
        pytest.param(row(7), row(7), 0, id="a write that another of the same transaction supersedes"),
        pytest.param(row(7), row(5), 7, id="the newest write, so that the key has an older value"),
        pytest.param(row(7), None, 7, id="the only write"),
        pytest.param(row(7, None), None, 0, id="the deletion of a key that stays deleted"),
        pytest.param(row(7, None), row(5, None), 0, id="a deletion after an earlier deletion"),
        pytest.param(row(7, None), row(5), 7, id="a deletion, so that the key is back"),
    ],
)
def test_a_removed_row_is_a_change_unless_a_compaction_explains_it(removed, newest, changed):
    commit = LastCommit(index=20, removed={KEY: removed})
    assert commit.find_damaged_revision({KEY: newest} if newest else {}) == changed


@pytest.mark.parametrize(("newest", "changed"), [(row(7), 7), (row(9), 0)])
def test_an_old_row_that_reappears_is_a_change_only_if_it_is_the_newest(newest, changed):
    assert LastCommit(index=20, added=(row(7),)).find_damaged_revision({KEY: newest}) == changed
