"""The user that owns newly written data."""

from dataclasses import replace

import pytest

from fleetrecover.planning.ownership import choose_data_owner
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.nodes import FakeFleet


def nodes(*owners):
    found = FakeFleet.broken(3).survey().nodes
    return [replace(node, data=replace(node.data, owner=owner)) for node, owner in zip(found, owners, strict=False)]


@pytest.mark.parametrize(
    ("user", "own", "survivors", "expected"),
    [
        ("52034:52034", "0:0", "0:0", "52034:52034"),
        ("52034:52034", "7:7", "8:8", "52034:52034"),
        ("1001", "0:0", "1001:0", "1001:0"),
        ("1001", "0:0", "0:0", "1001:1001"),
        ("etcd", "0:0", "42413:42413", "42413:42413"),  # a name of the image
        ("", "0:0", "999:999", "999:999"),
        ("", "998:998", "999:999", "998:998"),
        ("1001:1001", "0:0", "101001:101001", "101001:101001"),  # a user namespace
        ("", "0:0", "0:0", ""),
    ],
)
def test_the_data_owner_follows_the_container_user_and_the_existing_directories(user, own, survivors, expected):
    node, survivor = nodes(own, survivors)
    assert choose_data_owner(replace(node.containers[0].spec, user=user), node, [survivor]) == expected


def test_a_units_user_is_looked_up_on_its_own_host():
    """The package creates the user with the next free uid, which differs between hosts."""
    node, survivor = nodes("0:0", "104:109")
    assert choose_data_owner(UnitSpec("etcd", ("etcd",), user="etcd", group="etcd"), node, [survivor]) == "etcd"
