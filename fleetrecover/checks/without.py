"""`check --without HOST`: whether the quorum survives taking a host down, and whether a recovery would still be possible."""

from dataclasses import dataclass

from fleetrecover.cluster.members import ClusterMember, logs_needed_for_all_writes, quorum
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.errors import InputError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, join_text, ngettext, pluralize


@dataclass(frozen=True)
class Without:
    """The answer for one host. `left` counts the other healthy voters, and `spare` how many of them may also fail.

    `logs` counts the readable WALs of the other voters. `logs_needed` of them prove that no acknowledged write is lost
    if the host never comes back.
    """

    host: str
    allowed: bool
    voters: int
    quorum: int
    left: int
    spare: int
    logs: int
    logs_needed: int
    reasons: tuple[str, ...]

    @property
    def is_recoverable(self) -> bool:
        """Whether there would be a WAL to recover from if the other members lost their quorum."""
        return self.logs > 0

    @property
    def is_provably_complete(self) -> bool:
        """Whether the other members' WALs would prove that nothing was lost."""
        return self.logs >= self.logs_needed

    @property
    def answer_text(self) -> str:
        if not self.allowed:
            return _(
                "{host} must not be taken down now: {reasons}.", host=self.host, reasons=join_text("; ", self.reasons)
            )
        spare = (
            _("none of them may fail meanwhile")
            if not self.spare
            else _("{spare} of them may fail meanwhile", spare=self.spare)
        )
        availability = ngettext(
            "{voters} of {other_voters} is left",
            "{voters} of {other_voters} are left",
            self.left,
            voters=pluralize(self.left, "healthy voter"),
            other_voters=self.voters,
        )
        recovery = (
            _(
                "A recovery without {host} would have {wals}: it would be provably complete",
                host=self.host,
                wals=pluralize(self.logs, "WAL"),
            )
            if self.is_provably_complete
            else _(
                "A recovery without {host} would have {wals}: it could not be proven complete",
                host=self.host,
                wals=pluralize(self.logs, "WAL"),
            )
        )
        return _(
            "{host} may be taken down: {availability}, {quorum} make a quorum, and {spare}. {recovery}.",
            host=self.host,
            availability=availability,
            quorum=self.quorum,
            spare=spare,
            recovery=recovery,
        )


def assess_host_takedown(survey: Survey, conclusion: Conclusion, host: str) -> Without:
    """Decide whether a host may be taken down. Raises InputError if it is not in the inventory."""
    names = [node.name for node in survey.nodes]
    if host not in names and host not in survey.without_etcd:
        raise InputError(
            _("--without {host}: there is no such host in the inventory", host=host),
            hint=_("hosts: {hosts}", hosts=", ".join(names)),
        )
    voters = conclusion.diagnosis.voters
    others = [member for member in voters if member.host != host]
    healthy = [member for member in others if member.host is not None and survey.node(member.host).is_healthy]
    logs = [member for member in others if member.host is not None and _has_own_wal(survey.node(member.host), member)]
    enough = quorum(len(voters)) if voters else 0
    reasons = _reasons_against_takedown(survey, host, voters, healthy)
    return Without(
        host=host,
        allowed=not reasons,
        voters=len(voters),
        quorum=enough,
        left=len(healthy),
        spare=max(len(healthy) - enough, 0),
        logs=len(logs),
        logs_needed=logs_needed_for_all_writes(len(voters)) if voters else 1,
        reasons=reasons,
    )


def _has_own_wal(node: NodeFacts, member: ClusterMember) -> bool:
    return node.is_accessible and node.log is not None and node.log.node_id == member.id


def _reasons_against_takedown(
    survey: Survey, host: str, voters: tuple[ClusterMember, ...], healthy: list[ClusterMember]
) -> tuple[str, ...]:
    """Return the reasons against taking the host down, or () if there are none."""
    if not voters or not survey.healthy_nodes:
        return (_("the cluster has no quorum now"),)
    enough = quorum(len(voters))
    if any(member.host == host for member in voters) and len(healthy) < enough:
        return (
            ngettext(
                "{voters} of {count} is left, and {needed} make a quorum",
                "{voters} of {count} are left, and {needed} make a quorum",
                len(healthy),
                voters=pluralize(len(healthy), "healthy voter"),
                count=len(voters),
                needed=enough,
            ),
        )
    return ()
