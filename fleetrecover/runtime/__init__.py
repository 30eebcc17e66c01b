"""The runtimes that run etcd on a node: their interface (`base`), its implementations, and the detection of supervisors."""

from fleetrecover.docker.passwords import find_script_passwords, mask_script_passwords
from fleetrecover.docker.rke import RkeEtcd, build_rke_etcd_container
from fleetrecover.runtime.base import LOOPBACK, Defined, InstanceState, Listed, MemberIdentity, Runtime
from fleetrecover.runtime.one_cluster import select_own_instances_by_host
from fleetrecover.runtime.portable import with_flags, with_image, without_secrets
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR, has_etcd_program, is_rancher
from fleetrecover.runtime.registry import (
    ENGINE_UNITS,
    FENCES_FROM,
    KINDS,
    UNSUPPORTED_ENGINE,
    configured_instance_name,
    list_all_etcd_containers,
    manual_commands_of,
    passwords_of_definition,
    runs_as_non_root,
    runtime_name_of,
    runtime_of,
    uses_container_cli,
    uses_systemd_unit,
    with_grace,
)
from fleetrecover.runtime.supervisors import (
    MANAGERS,
    Manager,
    find_commands_for_container,
    find_container_managers,
    recreates_container,
    reenable_cron_lines_command,
    runs_etcd_without_container,
)
from fleetrecover.shell.supervisors import find_supervisors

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
    "build_rke_etcd_container",
    "configured_instance_name",
    "find_commands_for_container",
    "find_container_managers",
    "find_script_passwords",
    "find_supervisors",
    "has_etcd_program",
    "is_rancher",
    "list_all_etcd_containers",
    "manual_commands_of",
    "mask_script_passwords",
    "passwords_of_definition",
    "recreates_container",
    "reenable_cron_lines_command",
    "runs_as_non_root",
    "runs_etcd_without_container",
    "runtime_name_of",
    "runtime_of",
    "select_own_instances_by_host",
    "uses_container_cli",
    "uses_systemd_unit",
    "with_flags",
    "with_grace",
    "with_image",
    "without_secrets",
]
