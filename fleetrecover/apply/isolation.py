"""Query a copy of the data that was booted without a network, and record its revision and hash as the proof."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log
from fleetrecover.apply.isolated_access import etcdctl_for_isolated
from fleetrecover.apply.seed_source import BootResult
from fleetrecover.apply.waiting import poll_with_progress
from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Unreachable
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.facts import Proof
from fleetrecover.language import _, format_text
from fleetrecover.shell.base import Probe
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.survey.reader import NodeReader


def build_isolated_health_poll(
    driver: Driver, node: str, name: str, ctl: Etcdctl, exit_message: str, extra_probes: Sequence[Probe[Any]] = ()
) -> Callable[[], NodeReader | None]:
    """Return a poll function for an isolated etcd, which returns a reader once etcd is healthy and None until then.

    The reader also has the results of `extra_probes`. If the container exits, the function raises CommandFailed with the text
    `exit_message`.
    """

    def poll_health() -> NodeReader | None:
        reader, stands, healthy = (
            driver.reader(node),
            driver.runtime_for(node).state(name),
            ctl.query_health(insist=True),
        )
        try:
            reader.prefetch([stands, healthy, *(probe.only_after_success() for probe in extra_probes)])
            state, _ = reader.try_parse(stands, reader.run_batch([stands])[0])
            if state is not None and state.has_exited:
                raise CommandFailed(
                    node,
                    format_text("{}: {}", exit_message, describe_instance_and_log(driver, node, name)),
                    exit_code=1,
                )
            return reader if reader.read(healthy) else None
        except Unreachable, OutcomeUnknown, FormatError:
            return None

    return poll_health


def query_revision_and_hash(reader: NodeReader, ctl: Etcdctl, status: EndpointStatus, revision: int) -> Proof:
    """Return the proof of an isolated etcd, with its hash at `revision`. Raises FormatError, RemoteError.

    `revision` is usually the current one, but a lease may have expired since. If it was compacted and is no longer
    current, it cannot be hashed and the hash is 0.
    """
    content = reader.read(ctl.hashkv(0))
    if content.header.revision != revision:
        gone = revision <= content.compact_revision
        content = replace(content, hash=0) if gone else reader.read(ctl.hashkv(revision))
    return Proof(
        revision=revision,
        hash=content.hash,
        compact_revision=content.compact_revision,
        member_id=status.header.member_id,
        cluster_id=status.header.cluster_id,
        version=status.version,
    )


def await_revision_and_hash(
    driver: Driver, step: s.ResetInIsolation | s.ProveSeed, copy: BootResult | None = None
) -> Proof:
    """Wait until the isolated etcd responds as the survivor, and return the proof."""
    ctl = etcdctl_for_isolated(driver, step.node, step.container)
    reader, status = await_isolated_survivor(driver, step, (ctl.hashkv(0), *([copy.written] if copy else [])))
    revision = (
        status.header.revision
        if copy is None
        else max(step.min_revision, copy.read_revision_before_expiries(reader, status), 1)
    )
    return query_revision_and_hash(reader, ctl, status, revision)


def await_isolated_survivor(
    driver: Driver, step: s.ResetInIsolation | s.ProveSeed, extra_probes: Sequence[Probe[Any]] = ()
) -> tuple[NodeReader, EndpointStatus]:
    """Wait until the isolated etcd responds, and check its member id and revision.

    The reader has the results of `extra_probes`.
    """
    ctl = etcdctl_for_isolated(driver, step.node, step.container)
    prefetch_probes = (ctl.query_status(), ctl.list_members(), *extra_probes)
    reader = poll_with_progress(
        driver,
        build_isolated_health_poll(
            driver, step.node, step.container, ctl, _("the isolated etcd exited"), prefetch_probes
        ),
        what=_("the isolated etcd to respond"),
        timeout=limits.ISOLATED_BOOT,
        host=step.node,
        interval=limits.POLL_ISOLATED,
        longest=limits.POLL_ISOLATED,
        describe=lambda: describe_instance_and_log(driver, step.node, step.container),
    )
    status, members = reader.read(ctl.query_status()), reader.read(ctl.list_members())
    # The copy must boot as the survivor alone. Any other membership means that it is not the planned data.
    if [member.id for member in members] != [step.member_id] or status.header.member_id != step.member_id:
        member_ids = ", ".join(f"{member.id:x}" for member in members)
        raise CommandFailed(
            step.node,
            _(
                "after the reset the members are {details}; expected only {member_id:x}",
                details=member_ids,
                member_id=step.member_id,
            ),
            exit_code=0,
        )
    revision = status.header.revision
    # A lower revision means that the copy lost writes which the survivor had applied.
    if revision < step.min_revision:
        raise CommandFailed(
            step.node,
            _(
                "after the reset the revision is {revision}; its database was at {min_revision} before",
                revision=revision,
                min_revision=step.min_revision,
            ),
            exit_code=0,
        )
    return reader, status
