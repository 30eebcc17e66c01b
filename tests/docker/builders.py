"""Real containers' definitions, and the commands that rebuild them."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from fleetrecover.docker.argv import format_docker_run
from fleetrecover.docker.inspect import parse_inspect
from fleetrecover.docker.rewrite import (
    Identity,
    derive_isolated_container,
    derive_joining_container,
    derive_normal_container,
    extract_member_identity,
    replace_member_identity,
)
from fleetrecover.etcd.config import EtcdConfig

CASES = Path(__file__).parent / "cases"
LABELS = {"fleetrecover.run": "r1"}
NEW = Identity("etcd-new", ("10.9.9.9",), "new")
INFO = {"Name": "node1", "LoggingDriver": "json-file", "DefaultRuntime": "runc"}


def commands(document: Mapping[str, Any]) -> dict[str, str]:
    """The commands of a case: as it is, the survivor's reset and start, a joiner from its own and from another's."""
    info = INFO | {"CgroupVersion": "2" if document["container"].get("ImageManifestDescriptor") else "1"}
    spec = parse_inspect(document["container"], document["image"], info)
    config = EtcdConfig.from_spec(spec)
    members = {name: ",".join(urls) for name, urls in config.initial_cluster.items()} or {config.name: "http://a:2380"}
    old = extract_member_identity(spec, document["container"])
    other, replaced = replace_member_identity(spec, old, NEW) if old.addresses else (spec, ())
    reset = derive_isolated_container(
        spec, name="etcd-reset", data_host_path="/work/copy", wal_host_path="/work/wal-copy", labels=LABELS
    )
    return {
        "command": format_docker_run(spec),
        "quarantine": format_docker_run(reset),
        "survivor": format_docker_run(derive_normal_container(spec, name="etcd", labels=LABELS)),
        "joiner": format_docker_run(
            derive_joining_container(spec, name="etcd", initial_cluster=members, labels=LABELS)
        ),
        "exchange": "".join(f"{item.text}\n" for item in replaced) + format_docker_run(other),
    }
