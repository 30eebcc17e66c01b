"""Query a copy of the data that was booted without a network, and record its revision and hash as the proof."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance
from fleetrecover.apply.isolated_access import isolated_ctl
from fleetrecover.apply.seed_source import BootResult
from fleetrecover.apply.waiting import wait
from fleetrecover.commands.base import Probe
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Unreachable
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.facts import Proof
from fleetrecover.language import _, formatted
from fleetrecover.survey.reader import NodeReader


def isolated_answer(
    driver: Driver, node: str, name: str, ctl: Etcdctl, ended: str, more: Sequence[Probe[Any]] = ()
) -> Callable[[], NodeReader | None]:
    """Return a poll function for an isolated etcd, which returns a reader once etcd is healthy and None until then.

    The reader also has the results of `more`. If the container exits, the function raises CommandFailed with the text
    `ended`.
    """

    def answers() -> NodeReader | None:
        reader, stands, healthy = driver.reader(node), driver.rt(node).state(name), ctl.health(insist=True)
        try:
            reader.foresee([stands, healthy, *(probe.after_good() for probe in more)])
            state, _ = reader.attempt(stands, reader.batch([stands])[0])
            if state is not None and state.ended:
                raise CommandFailed(
                    node, formatted("{}: {}", ended, describe_instance(driver, node, name)), exit_code=1
                )
            return reader if reader.read(healthy) else None
        except (Unreachable, OutcomeUnknown, FormatError):
            return None

    return answers


def read_proof(driver: Driver, reader: NodeReader, ctl: Etcdctl, status: EndpointStatus, revision: int) -> Proof:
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


def await_proof(driver: Driver, step: s.Quarantine | s.ProveSeed, copy: BootResult | None = None) -> Proof:
    """Wait until the isolated etcd responds as the survivor, and return the proof."""
    ctl = isolated_ctl(driver, step.node, step.container)
    reader, status = await_survivor(driver, step, (ctl.hashkv(0), *([copy.written] if copy else [])))
    revision = status.header.revision if copy is None else max(step.min_revision, copy.revision(reader, status), 1)
    return read_proof(driver, reader, ctl, status, revision)


def await_survivor(
    driver: Driver, step: s.Quarantine | s.ProveSeed, more: Sequence[Probe[Any]] = ()
) -> tuple[NodeReader, EndpointStatus]:
    """Wait until the isolated etcd responds, and check its member id and revision. The reader has the results of `more`."""
    ctl = isolated_ctl(driver, step.node, step.container)
    soon = (ctl.status(), ctl.members(), *more)
    reader = wait(
        driver,
        isolated_answer(driver, step.node, step.container, ctl, _("the isolated etcd exited"), soon),
        what=_("the isolated etcd to respond"),
        timeout=limits.QUARANTINE,
        host=step.node,
        interval=limits.POLL_QUARANTINE,
        longest=limits.POLL_QUARANTINE,
        describe=lambda: describe_instance(driver, step.node, step.container),
    )
    status, members = reader.read(ctl.status()), reader.read(ctl.members())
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
