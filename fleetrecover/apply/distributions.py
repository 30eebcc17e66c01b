"""Work on k3s and RKE2 servers: give them etcd's programs, and let one join the cluster."""

import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.instances import describe_instance_and_log
from fleetrecover.apply.waiting import StartWatch, poll_with_progress, wait_healthy
from fleetrecover.cluster.distributions import embedded_etcd_version, lacks_etcd_binaries
from fleetrecover.diagnosis.rules.distributions import require_etcd_binaries
from fleetrecover.errors import InputError, Refused
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.shell import distributions
from fleetrecover.shell.restore import RestoreTool
from fleetrecover.util.text import format_version, parse_version_numbers

_HOME = "/usr/local/bin"


def rejoin_server(driver: Driver, step: s.Rejoin) -> str:
    """Start a server that adds itself as a learner, and wait until the leader has promoted it."""
    begin, start, end = step.actions(driver.runtime_for(step.node))
    driver.pipe_between_hosts(
        step, step.leader, distributions.stream_server_token(step.leader_directory), begin, _("the token"), retry=True
    )
    driver.run_action_with_retries(step, start)
    watch = StartWatch(driver, step.node, step.name)

    def find_promoted_member() -> Member | None:
        watch.raise_if_failed()
        member = driver.find_member_by_peer_urls(step.leader, step.peer_urls)
        return member if member is not None and member.name and not member.learner else None

    member: Member = poll_with_progress(
        driver,
        find_promoted_member,
        what=_("{node} to join and become a voter", node=step.node),
        timeout=limits.SERVER,
        host=step.node,
        describe=lambda: describe_instance_and_log(driver, step.node, step.name),
    )
    wait_healthy(driver, step.node, step.name)
    driver.run_action(step, end)
    return _("voter {id:x}", id=member.id)


def predict_restore_tools(survey: Survey, nodes: Sequence[NodeFacts]) -> dict[str, RestoreTool]:
    """Return the restore tool of each node that `upload_missing_binaries` will supply. Raises Refused if a server has none."""
    require_etcd_binaries(survey)
    local = survey.binaries
    if local is None:
        return {}
    version = local.version or format_version(embedded_etcd_version(survey))
    tool = RestoreTool(
        "etcdutl" if "etcdutl" in local.names else "etcdctl", parse_version_numbers(version) >= (3, 5, 10), version
    )
    return {node.name: tool for node in nodes if lacks_etcd_binaries(survey, node)}


def upload_missing_binaries(
    survey: Survey, transport: Transport, events: Events, nodes: Sequence[NodeFacts] = ()
) -> None:
    """Copy `[etcd] binaries` to the servers that lack them, of `nodes` or of all. Raises Refused if that is impossible."""
    lacking = [node for node in nodes or survey.nodes if lacks_etcd_binaries(survey, node)]
    if not lacking:
        return
    require_etcd_binaries(survey)
    directory, local = survey.fleet.etcd.binaries, survey.binaries
    assert directory is not None and local is not None  # else there was a finding
    hosts = ", ".join(node.name for node in lacking)
    events.note(
        _("copying etcd's programs from {directory} to {home} on {hosts}", directory=directory, home=_HOME, hosts=hosts)
    )
    command = distributions.install_etcd_binaries(_HOME, format_version(embedded_etcd_version(survey) or (3,)))
    with tempfile.TemporaryFile() as packed:
        _write_binaries_tar(directory, local.names, packed)
        for node in lacking:
            packed.seek(0)
            result = transport.upload(node.host, command, packed)
            if not result.ok:
                raise Refused(
                    _(
                        "[etcd] binaries cannot be copied to {hosts}: {reason}",
                        hosts=node.name,
                        reason=result.error_text[-300:],
                    ),
                    hint=_("make /usr/local/bin writable there and free space in it, then run the same command again"),
                )


def _write_binaries_tar(directory: Path, names: Sequence[str], sink: IO[bytes]) -> None:
    try:
        with tarfile.open(fileobj=sink, mode="w") as archive:
            for name in names:
                entry = tarfile.TarInfo(name)
                entry.size, entry.mode = (directory / name).stat().st_size, 0o755
                with (directory / name).open("rb") as content:
                    archive.addfile(entry, content)
    except OSError as error:
        raise InputError(_("[etcd] binaries cannot be read: {error}", error=error)) from error
