"""The time of a WAL's last committed Kubernetes Leases."""

from fleetrecover.etcd.wal import read_log
from tests.etcd.builders import renewing
from tests.etcd.writers import bytes_field, cluster, lease


def test_one_clock_that_is_ahead_does_not_move_the_time() -> None:
    assert read_log(renewing(100, 102, 104, 106, 9000).state(2, 1, 8).done()).renewed == 102


def test_a_fast_node_that_wrote_all_the_last_renewals_does_not_move_the_time() -> None:
    writer = renewing(100)
    for index in range(5, 11):
        put = bytes_field(1, b"/registry/leases/kube-node-lease/fast") + bytes_field(2, lease(700 + index))
        writer.entry(2, index, bytes_field(4, put))
    assert read_log(writer.state(2, 1, 10).done()).renewed == 100


def test_renewals_that_were_never_committed_do_not_count() -> None:
    assert read_log(renewing(100, 102, 104, 106, 108, 110).state(2, 1, 4).done()).renewed == 100


def test_renewals_that_a_new_leader_overwrote_do_not_count() -> None:
    assert read_log(renewing(100, 102, 104, 106, 108).entries(3, 5, 9).state(3, 2, 9).done()).renewed == 100


def test_a_log_without_leases_has_no_time() -> None:
    assert read_log(cluster().entries(2, 4, 6).state(2, 1, 6).done()).renewed is None
