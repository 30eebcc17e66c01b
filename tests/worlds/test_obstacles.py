"""`Next`, typed in its order, gets every host back although two things are wrong."""

import pytest

from tests.worlds.builders import product  # noqa: F401
from tests.worlds.obstacles import EXPIRED, FULL, HOST_KEY, IMAGE, OUTAGES, Case, draw_cases, work


def faults_of(cases):
    return {case: shift.faults for case in cases if (shift := work(case)).faults}


@pytest.mark.long
@pytest.mark.parametrize("outage", OUTAGES)
def test_each_obstacle_and_each_pair_ends_well(outage):
    assert faults_of(case for case in draw_cases(1) if case.outage == outage) == {}


@pytest.mark.slow
def test_so_do_more_of_them_on_other_hosts():
    assert faults_of(draw_cases(8, seed=2)) == {}


def order_of(case, *words):
    screen = work(case).screens[0]
    return sorted(words, key=screen.index), screen.count("fleetrecover recover")


def test_a_cure_that_the_quorum_needs_stands_before_recover_and_another_after_it():
    case = Case("one wiped, the rest stopped", 3, ((FULL, "n2"), (EXPIRED, "n3")))
    assert order_of(case, "renew", "recover", "free") == (["free", "recover", "renew"], 2)


def test_the_cure_of_a_host_that_is_left_out_does_not_prolong_the_outage():
    assert order_of(Case("all stopped", 3, ((EXPIRED, "n3"),)), "renew", "recover") == (["recover", "renew"], 2)


def test_every_renewal_that_a_rebuild_needs_stands_before_it():
    assert faults_of([Case("majority gone", 5, ((EXPIRED, "n1"), (EXPIRED, "n2")))]) == {}


def test_the_certificate_of_a_wiped_host_waits_although_its_full_disk_cannot():
    case = Case("majority wiped", 3, ((FULL, "n3"), (EXPIRED, "n3")))
    assert order_of(case, "renew", "recover", "free") == (["free", "recover", "renew"], 2)


def test_recover_stands_once_if_it_would_do_nothing_without_the_cures():
    case = Case("one wiped", 5, ((HOST_KEY, "n4"), (HOST_KEY, "n5")))
    assert order_of(case, "recover", "10.0.0.5", "10.0.0.4") == (["10.0.0.4", "10.0.0.5", "recover"], 1)


def test_the_survivors_obstacle_is_named_before_hosts_are_declared_dead():
    assert order_of(Case("majority gone", 3, ((IMAGE, "n1"),)), "--dead", "docker pull") == (
        ["docker pull", "--dead"],
        1,
    )
