"""The runtimes that run etcd on a node: their interface (`base`), its implementations, and the detection of supervisors."""

from fleetrecover.commands.supervisors import starters
from fleetrecover.docker.rke import RkeEtcd, rke_container
from fleetrecover.runtime.base import LOOPBACK, Defined, InstanceState, Listed, MemberIdentity, Runtime
from fleetrecover.runtime.one_cluster import across_hosts
from fleetrecover.runtime.portable import with_flags, with_image, without_secrets
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR, has_etcd_program, is_rancher
from fleetrecover.runtime.registry import (
    ENGINE_UNITS,
    FENCES_FROM,
    KINDS,
    UNSUPPORTED_ENGINE,
    hand_of,
    kind_of,
    named_by_unit,
    runtime_of,
    wanted_name,
)
from fleetrecover.runtime.supervisors import (
    MANAGERS,
    Manager,
    lines_about,
    managers_of,
    on_again,
    remakes,
    starts_a_program,
)

__all__ = [
    "ENGINE_UNITS",
    "FENCES_FROM",
    "KINDS",
    "LOOPBACK",
    "MANAGERS",
    "STANDS_IN_FOR",
    "UNSUPPORTED_ENGINE",
    "Defined",
    "InstanceState",
    "Listed",
    "Manager",
    "MemberIdentity",
    "RkeEtcd",
    "Runtime",
    "across_hosts",
    "hand_of",
    "has_etcd_program",
    "is_rancher",
    "kind_of",
    "lines_about",
    "managers_of",
    "named_by_unit",
    "on_again",
    "remakes",
    "rke_container",
    "runtime_of",
    "starters",
    "starts_a_program",
    "wanted_name",
    "with_flags",
    "with_image",
    "without_secrets",
]
