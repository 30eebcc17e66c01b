"""Verify that the cluster is healthy and that nothing harmful is left over. It uses a fresh survey, never the record of a run."""

from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace

from fleetrecover.cluster.histories import (
    SeenRevision,
    highest_revision,
    highest_stopped_revision,
    hosts_discarded_by_run,
    hosts_discarded_for_survivor,
)
from fleetrecover.cluster.instances import (
    container_with_proper_name,
    instance_noun_for,
    original_restart_policy,
    own_container,
    own_instance_name,
)
from fleetrecover.cluster.members import live_members, quorum, split_hosts_by_quorum_hash, voting_members
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import find_misplaced_members
from fleetrecover.cluster.removed_members import find_split_brain_sides, runs_or_autostarts_etcd
from fleetrecover.cluster.runs import find_open_run, is_left_by_idle_restore
from fleetrecover.cluster.supervisors import is_recreated_by_blockable_unit
from fleetrecover.diagnosis.advice import alarm_advice, describe_missing_permission, format_ssh_line, format_ssh_lines
from fleetrecover.diagnosis.data_advice import save_and_restore_advice, would_new_member_replay_wal
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.reachability import unreachable_member_finding
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Container, Hashes, Proof, Role, Survey
from fleetrecover.language import _, format_commands, format_text, join_text, ngettext, pluralize
from fleetrecover.runtime import find_container_managers, manual, runtime_name_of, runtime_of
from fleetrecover.shell.node_programs import filter_required_programs


@dataclass(frozen=True)
class Expectation:
    """What this cluster must look like, beyond being healthy.

    `hosts` must be members, and `left_out` says why other hosts are not. `proof` is the survivor's state, and `before`
    the highest revision seen anywhere before the run. `policies` are the original restart policies by host. `dead` are
    the run's `--dead` names: a member that is neither among them nor on an inventory host is allowed to remain.
    """

    hosts: tuple[str, ...]
    left_out: Mapping[str, str]
    proof: Proof | None = None
    policies: Mapping[str, str] | None = None
    before: SeenRevision | None = None
    dead: frozenset[str] | None = None


@dataclass(frozen=True)
class CheckResult:
    """The result of one check. `hint` is the advice, if there is any.

    `unknown` means that it could not be made on every host. Such a check is `ok` if that does not fail the command.
    """

    name: str
    ok: bool
    detail: str
    hint: str = ""
    unknown: bool = False
    _: KW_ONLY
    compares_content: bool = field(default=False, compare=False, repr=False)
    has_caveat: bool = field(default=False, compare=False, repr=False)
    """Whether its detail has something for the operator to do, even if it passes."""
    unseen: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The unreachable hosts, if the check has passed on all others."""

    @property
    def status(self) -> str:
        """`ok`, `failed` or `unknown`."""
        return "unknown" if self.unknown else "ok" if self.ok else "failed"


@dataclass(frozen=True)
class Verification:
    """The results of all checks. `hash_equal` is None if there was nothing to compare.

    `outliers` are the hosts whose content differs from that of a quorum.
    """

    checks: tuple[CheckResult, ...]
    members: tuple[str, ...]
    revision: int
    hash_equal: bool | None
    _: KW_ONLY
    outliers: tuple[str, ...] = ()

    @property
    def ok(self) -> bool:
        """Whether every check passed."""
        return all(check.ok for check in self.checks)


def run_verification_checks(survey: Survey, hashes: Hashes | None, expected: Expectation) -> Verification:
    checks = [
        _check_membership(survey, expected),
        _check_members_at_peer_urls(survey),
        _check_members_healthy(survey, expected),
        _check_one_cluster_and_leader(survey, expected),
        replace(_check_hashes_match(survey, hashes), compares_content=True),
        _check_revision_not_behind(survey, hashes, expected),
        _check_no_alarms(survey),
        _check_no_force_new_cluster(survey),
        _check_restart_policies(survey, expected),
        _check_no_second_container(survey, expected),
        _check_no_returned_member(survey),
        *_check_backups_readable(survey),
    ]
    members = tuple(member.label for member in voting_members(live_members(survey, survey.healthy_nodes)))
    if hashes is None:
        return Verification(tuple(checks), members, _highest_healthy_revision(survey), None)
    return Verification(
        tuple(checks),
        members,
        _highest_healthy_revision(survey),
        hashes.are_equal,
        outliers=find_hash_outliers(survey, hashes),
    )


def _highest_healthy_revision(survey: Survey) -> int:
    """Return the highest revision of a healthy member, or 0 if there is none."""
    return max((status.revision for status in survey.healthy_statuses), default=0)


def _check_backups_readable(survey: Survey) -> list[CheckResult]:
    """Report data and backups that the login may not read. That is not a fault of the cluster, so it does not fail."""
    problems = [
        format_text("{}: {}", node.name, why)
        for node in survey.nodes
        if node.reachable and (why := describe_missing_permission(node.data, write=False))
    ]
    return (
        [
            CheckResult(
                _("kept by runs"), True, _("not checked: {details}", details=join_text("; ", problems)), unknown=True
            )
        ]
        if problems
        else []
    )


def _check_membership(survey: Survey, expected: Expectation) -> CheckResult:
    known = live_members(survey, survey.healthy_nodes)
    voters = {member.host for member in known if not member.learner and member.name}
    missing = [name for name in expected.hosts if name not in voters]
    elsewhere = [
        s
        for s in known
        if s.host is None and expected.dead is not None and unreachable_member_finding(survey, s, expected.dead)
    ]
    odd = [s.label for s in known if s.learner or not s.name or (s.host is None and s not in elsewhere)]
    odd += [str(member.host) for member in known if member.host in expected.left_out]
    if not known:
        return CheckResult("members", False, _("no healthy member returned a member list"))
    if missing or odd:
        problems = [_("not voting: {missing}", missing=", ".join(missing))] if missing else []
        problems += [_("unexpected or not a voter: {unexpected}", unexpected=", ".join(odd))] if odd else []
        return CheckResult("members", False, join_text("; ", problems))
    return CheckResult(
        "members",
        True,
        _("{count} members, all started, all voters", count=len(known))
        if len(known) != 1
        else _("1 member, started, a voter"),
    )


def _check_members_at_peer_urls(survey: Survey) -> CheckResult:
    """Check that each member runs on the host that its peer URL names, so that the others can reach it."""
    known = live_members(survey, survey.healthy_nodes)
    problems = [
        _(
            "{host} runs member {member} of {peer_urls}",
            host=one.host,
            member=one.member.name or hex_id(one.member.id),
            peer_urls=", ".join(one.member.peer_urls),
        )
        for one in find_misplaced_members(survey, known)
    ]
    if not known:
        return CheckResult(_("members in place"), True, _("no member list is available"), unknown=True)
    return CheckResult(
        _("members in place"),
        not problems,
        join_text("; ", problems) or _("each runs where its peer URL points"),
    )


def _check_members_healthy(survey: Survey, expected: Expectation) -> CheckResult:
    unhealthy = [name for name in expected.hosts if not survey.node(name).is_healthy]
    if unhealthy:
        away = [name for name in unhealthy if not survey.node(name).is_accessible]
        unreached = format_text(" ({})", _describe_unreachable_hosts(away)) if away else ""
        return CheckResult(
            "healthy",
            False,
            _("no linearizable read on {unhealthy}{details}", unhealthy=", ".join(unhealthy), details=unreached),
        )
    return CheckResult(
        "healthy", True, _("linearizable read succeeded on {members}", members=pluralize(len(expected.hosts), "member"))
    )


def _check_one_cluster_and_leader(survey: Survey, expected: Expectation) -> CheckResult:
    found = {node.status.cluster_id for node in survey.nodes if node.status and node.name in expected.hosts}
    leaders = {node.status.leader_id for node in survey.nodes if node.status and node.name in expected.hosts} - {0}
    if len(found) != 1 or len(leaders) != 1:
        ids = ", ".join(f"{cluster:x}" for cluster in sorted(found)) or "none"
        return CheckResult(
            _("one cluster"),
            False,
            _("cluster ids {ids}; {leaders} reported", ids=ids, leaders=pluralize(len(leaders), "leader")),
        )
    return CheckResult(_("one cluster"), True, _("cluster id {found:x}, one leader", found=next(iter(found))))


def find_hash_outliers(survey: Survey, hashes: Hashes) -> tuple[str, ...]:
    """Return the hosts whose content differs from that of a quorum that agrees. Empty if one of them may have more."""
    agreeing, differing = split_hosts_by_quorum_hash(survey, hashes)
    return () if any(_may_have_unique_writes(survey, hashes, name, agreeing) for name in differing) else differing


def _may_have_unique_writes(survey: Survey, hashes: Hashes, name: str, others: Sequence[str]) -> bool:
    """Return whether a member may hold the only copy of some writes, as when its WAL could not give them to new members."""
    run = find_open_run(survey)
    if run is not None and run.survivor == name:
        return True
    if name in hashes.keys:
        return hashes.keys[name].may_have_more
    # A survey that an earlier release saved has only counters, which were read at different moments.
    lead = {node.name: node.status.revision - node.status.commit for node in survey.nodes if node.status is not None}
    return all(lead[name] > lead[other] for other in others)


def describe_unique_writes(hashes: Hashes, *, with_key_names: bool = False) -> list[str]:
    """Describe what each member may have that its quorum lacks. `with_key_names` adds key names, which no journal may get."""
    descriptions = []
    for node, keys in hashes.keys.items():
        if keys.problem:
            descriptions.append(
                _("the keys of {node} could not be compared: {problem}", node=node, problem=keys.problem)
            )
        elif keys.own:
            text = ngettext(
                "{count:,} key is newer on {node} or only there",
                "{count:,} keys are newer on {node} or only there",
                keys.own,
                count=keys.own,
                node=node,
            )
            names = [*map(repr, keys.names), *["…"] * (keys.own > len(keys.names))]
            if with_key_names and keys.names:
                text = format_text("{} ({})", text, ", ".join(names))
            if others := keys.differing - keys.own:
                text = ngettext(
                    "{own}, and {count:,} key is missing or outdated there",
                    "{own}, and {count:,} keys are missing or outdated there",
                    others,
                    own=text,
                    count=others,
                )
            descriptions.append(text)
        elif keys.ahead:
            descriptions.append(_("{node} has applied more writes than the other members", node=node))
    return descriptions


def _check_hashes_match(survey: Survey, hashes: Hashes | None) -> CheckResult:
    if hashes is not None and hashes.behind:
        others = [name for name in hashes.found if name not in hashes.behind]
        lacking = ngettext(
            "{behind} lacks revision {revision}, which {others}",
            "{behind} lack revision {revision}, which {others}",
            len(hashes.behind),
            behind=", ".join(hashes.behind),
            revision=hashes.revision,
            others=ngettext("{hosts} has", "{hosts} have", len(others), hosts=", ".join(others)),
        )
        hint = hash_mismatch_advice(survey, hashes)
        return CheckResult(
            _("same content"), False, _("{lacking}, and replication will not deliver it", lacking=lacking), hint
        )
    if hashes is not None and hashes.are_equal is None and hashes.found and all(hashes.found.values()):
        detail = _("the hashes cannot be compared, because they were taken after different compactions")
        return CheckResult(_("same content"), False, detail, _("check again in a minute"), unknown=True)
    if hashes is None or hashes.are_equal is None:
        silent = [name for name, value in (hashes.found if hashes else {}).items() if value is None]
        detail = _(
            "no hash available{missing}", missing=_(" from {missing}", missing=", ".join(silent)) if silent else ""
        )
        lacked = {
            name
            for node in survey.nodes
            if node.name in silent
            for name in filter_required_programs(node.missing_programs)
        }
        if lacked:
            detail += _(" (missing there: {programs})", programs=", ".join(f"`{name}`" for name in sorted(lacked)))
        return CheckResult(_("same content"), False, detail, unknown=True)
    values = {value for value in hashes.found.values() if value is not None}
    if not hashes.are_equal:
        description = _describe_hashes(hashes)
        hint = hash_mismatch_advice(survey, hashes)
        if not hashes.keys:
            hint = _("`{verify}` checks again; if they still differ, {advice}", advice=hint)
        return CheckResult(
            _("same content"),
            False,
            _("the hashes at revision {revision} differ: {details}", revision=hashes.revision, details=description),
            hint,
        )
    return CheckResult(
        _("same content"),
        True,
        _(
            "hash {values} at revision {revision} on {members}",
            values=next(iter(values))[0],
            revision=hashes.revision,
            members=pluralize(len(hashes.found), "member"),
        ),
    )


def _describe_hashes(hashes: Hashes) -> str:
    """List the hosts by their hash."""
    hosts: dict[tuple[int, int] | None, list[str]] = {}
    for name, found in hashes.found.items():
        hosts.setdefault(found, []).append(name)
    return join_text(
        "; ",
        (
            _("{subject} on {hosts}", subject=found[0] if found else _("unknown"), hosts=", ".join(names))
            for found, names in hosts.items()
        ),
    )


def hash_mismatch_advice(survey: Survey, hashes: Hashes) -> str:
    """Return the advice for members whose content differs: replace the odd one, or choose the content to keep."""
    if find_hash_outliers(survey, hashes):
        return _("`{recover}` replaces this member")
    agreeing, differing = split_hosts_by_quorum_hash(survey, hashes)
    if not agreeing or not differing:
        # A member that has the revision is named only if all that have it agree.
        having = {found: name for name, found in reversed(list(hashes.found.items())) if found is not None}
        source = next(iter(having.values())) if hashes.behind and len(having) == 1 else "NAME"
        restore = save_and_restore_advice(survey, serves=True, source=source)
        if would_new_member_replay_wal(survey.healthy_nodes):  # `--survivor` would be refused
            return restore
        return _(
            "{restore}. To keep another member's content instead: `{choose}`",
            restore=restore,
            choose=recover_command_with_survivor("NAME"),
        )
    # `recover --survivor` would not do for the odd member: a new member may get the WAL, which lacks those writes.
    odd = next(name for name in differing if _may_have_unique_writes(survey, hashes, name, agreeing))
    ways = [
        _(
            "To keep the content of {hosts}: `{choose}`, which first lists what is lost",
            hosts=", ".join(agreeing),
            choose=recover_command_with_survivor(agreeing[0]),
        ),
        _(
            "To keep the content of {node}: {restore}",
            node=odd,
            restore=save_and_restore_advice(survey, serves=True, source=odd),
        ),
    ]
    keys = hashes.keys.get(odd)
    lacks_nothing = keys is None or (not keys.problem and keys.own == keys.differing)
    return join_text(". ", reversed(ways) if lacks_nothing else ways)


def _check_revision_not_behind(survey: Survey, hashes: Hashes | None, expected: Expectation) -> CheckResult:
    revision = _highest_healthy_revision(survey)
    proof, before = expected.proof, expected.before
    if revision == 0:
        return CheckResult("revision", False, _("no healthy member reported a revision"), unknown=True)
    # A bump must not hide that a disk had more than the cluster has now.
    bump = (
        proof.bump
        if proof is not None and before is not None and before.revision < proof.served_revision <= revision
        else 0
    )
    if before is not None and revision - bump < before.revision:
        return CheckResult(
            "revision",
            False,
            _(
                "revision {revision}; {host} had {before_revision}",
                revision=revision - bump,
                host=before.host,
                before_revision=before.revision,
            ),
        )
    if proof is not None and revision < proof.served_revision:
        return CheckResult(
            "revision",
            False,
            _(
                "revision {revision}; the survivor had {proof_revision}",
                revision=revision,
                proof_revision=proof.served_revision,
            ),
        )
    if proof is not None:
        return _check_hash_matches_survivor(survey, proof, hashes.then if hashes else None)
    comparison = (
        _(", not behind the {revision} that {host} had", revision=before.revision, host=before.host)
        if before is not None
        else ""
    )
    return CheckResult("revision", True, format_text("revision {}{}", revision, comparison))


def _check_hash_matches_survivor(survey: Survey, proof: Proof, then: tuple[int, int] | None) -> CheckResult:
    """Compare with the survivor's hash, since all members could agree on other content. A compaction prevents that."""
    revision = _highest_healthy_revision(survey)
    not_behind = _(
        "revision {revision}, not behind the survivor's {proof_revision}",
        revision=revision,
        proof_revision=proof.served_revision,
    )
    # The trial boot of a restore is no member, and has a history of its own.
    from_member = any(status.member_id == proof.member_id for status in survey.healthy_statuses)
    if not proof.hash or (then is None and not from_member):
        return CheckResult("revision", True, not_behind)
    if then is None or then[1] != proof.compact_revision:
        detail = _("{revision}; etcd no longer has the hash at that revision", revision=not_behind)
        return CheckResult("revision", True, detail, unknown=True)
    if then[0] != proof.hash:
        return CheckResult(
            "revision",
            False,
            _(
                "the hash at revision {proof_revision} is {found_hash}; the survivor's was {hash}",
                proof_revision=proof.served_revision,
                found_hash=then[0],
                hash=proof.hash,
            ),
        )
    return CheckResult(
        "revision",
        True,
        _(
            "revision {revision}; the hash at {proof_revision} matches the survivor's",
            revision=revision,
            proof_revision=proof.served_revision,
        ),
    )


def _check_no_returned_member(survey: Survey) -> CheckResult:
    """Check that there is no split brain, and that no removed member could start on its old data."""
    name = _("no returned member")
    sides = find_split_brain_sides(survey)
    if sides:
        side_names = join_text(_(" against "), (", ".join(side) for side in sides))
        return CheckResult(
            name, False, _("SPLIT BRAIN: healthy members report different member lists: {details}", details=side_names)
        )
    member_hosts = {member.host for member in live_members(survey, survey.healthy_nodes)}
    back = [
        node.name
        for node in survey.nodes
        if node.name not in member_hosts and node.has_member_data and runs_or_autostarts_etcd(node)
    ]
    if member_hosts and back:
        return CheckResult(
            name,
            False,
            _(
                "a {noun} could start on old data: {hosts}; together they may form the OLD quorum",
                noun=instance_noun_for(survey),
                hosts=", ".join(back),
            )
            if len(back) >= quorum(len(survey.nodes))
            else _("a {noun} could start on old data: {hosts}", noun=instance_noun_for(survey), hosts=", ".join(back)),
        )
    if not member_hosts:
        return replace(_build_no_fault_result(survey, name, _("no member list is available")), unknown=True, unseen=())
    return _build_no_fault_result(survey, name, _("no removed member could start on old data"))


def _check_no_alarms(survey: Survey) -> CheckResult:
    raised = sorted({alarm for node in survey.nodes for alarm in node.alarms or ()})
    alarmed = next((node for node in survey.nodes if node.alarms), None)
    hint = alarm_advice(survey, alarmed, [alarm.partition(" ")[0] for alarm in raised]) if alarmed is not None else ""
    if raised:
        return CheckResult(_("no alarm"), False, ", ".join(raised), hint)
    if all(node.alarms is None for node in survey.nodes):
        return replace(
            _build_no_fault_result(survey, _("no alarm"), _("no member could be queried")), unknown=True, unseen=()
        )
    return _build_no_fault_result(survey, _("no alarm"), _("none raised"))


def _build_no_fault_result(survey: Survey, name: str, detail: str) -> CheckResult:
    """A check that found no fault. It is unknown if a host or its container runtime was unreachable."""
    away = [node.name for node in survey.nodes if not node.is_accessible]
    return CheckResult(
        name,
        True,
        format_text("{}; {}", detail, _describe_unreachable_hosts(away)) if away else detail,
        unknown=bool(away),
        unseen=tuple(away),
    )


def _describe_unreachable_hosts(names: Sequence[str]) -> str:
    return _("{names} unreachable", names=", ".join(names))


def _check_no_force_new_cluster(survey: Survey) -> CheckResult:
    forced = [
        _("{subject} on {hosts}", subject=c.name, hosts=node.name)
        for node in survey.nodes
        for c in node.containers
        if _can_start_with_force_flag(c)
    ]
    if forced:
        return CheckResult(_("no force flag"), False, join_text(", ", forced))
    return _build_no_fault_result(
        survey, _("no force flag"), _("not set on any {noun} that could start", noun=instance_noun_for(survey))
    )


def _can_start_with_force_flag(container: Container) -> bool:
    return container.forced and not container.is_inactive_backup


def _check_restart_policies(survey: Survey, expected: Expectation) -> CheckResult:
    wrong, none, away = list[str](), list[str](), list[str]()
    for host in expected.hosts:
        node = survey.node(host)
        name = own_instance_name(survey, node)
        container = node.find_container(name)
        wanted = (expected.policies or {}).get(host)
        if not node.is_accessible:
            away.append(host)
        elif container is None:
            wrong.append(_("{host} has no {noun} {name}", host=host, noun=instance_noun_for(survey, node), name=name))
        elif is_recreated_by_blockable_unit(node, container):
            continue  # the unit sets the policy, whatever the run's own container had
        elif any(manager.code == "kubelet" for manager in find_container_managers(container, ())):
            continue  # with a policy, Docker and the kubelet would both restart it
        elif wanted is not None and container.restart_policy != wanted:
            wrong.append(
                _(
                    "{host}: {restart_policy}, was {wanted}",
                    host=host,
                    restart_policy=container.restart_policy,
                    wanted=wanted,
                )
            )
        elif container.restart_policy in ("no", ""):
            none.append(host)
    description = _describe_restart_policies(
        {host: container_with_proper_name(survey, survey.node(host)) for host in expected.hosts},
        _("there is no etcd {noun}", noun=instance_noun_for(survey)),
    )
    if none:
        lines = [
            (
                node.host,
                manual.set_autostart(
                    runtime_of(survey.fleet, node.host).manual_commands, own_instance_name(survey, node), on=True
                ),
            )
            for node in map(survey.node, none)
        ]
        command = format_commands(*format_ssh_lines(survey.fleet, lines))
        description += _(
            "; as before, etcd has no restart policy on {hosts} and will not start after a reboot (unless something "
            "else starts it, run {command})",
            hosts=", ".join(none),
            command=command,
        )
    # A host that was merely unreachable may be fine, so no fix is suggested for it.
    unknown = bool(away) and not wrong
    hint = _("`{diagnose}` shows why it is unreachable") if unknown else ""
    wrong += [_describe_unreachable_hosts(away)] if away else []
    detail = join_text("; ", wrong) or description
    return CheckResult(
        _("restart policies"), not wrong, detail, hint, unknown, unseen=tuple(away), has_caveat=bool(none)
    )


def _describe_restart_policies(found: Mapping[str, Container | None], none: str) -> str:
    """List the hosts by their present restart policy. A run may have set one where there was none."""
    hosts: dict[str, list[str]] = {}
    for host, container in found.items():
        if container is not None:
            hosts.setdefault(container.restart_policy or "no", []).append(host)
    return (
        join_text(
            "; ", (_("{subject} on {hosts}", subject=policy, hosts=", ".join(names)) for policy, names in hosts.items())
        )
        or none
    )


def _check_no_second_container(survey: Survey, expected: Expectation) -> CheckResult:
    odd, acts = [], []
    for node in survey.nodes:
        manual_commands = runtime_of(survey.fleet, node.host).manual_commands
        name = own_instance_name(survey, node)
        for container in node.containers:
            if is_left_by_idle_restore(survey, container):
                continue
            if container.role is Role.ISOLATED:
                odd.append(_("{node}: {container} is left over from a reset", node=node.name, container=container.name))
            elif container.name != name and container.restart_policy not in ("no", ""):
                odd.append(
                    _(
                        "{node}: {container} would start beside {name} (restart {restart_policy})",
                        node=node.name,
                        container=container.name,
                        name=name,
                        restart_policy=container.restart_policy,
                    )
                )
                acts.append(
                    format_ssh_line(
                        survey.fleet, node.host, manual.set_autostart(manual_commands, container.name, on=False)
                    )
                )
            elif container.name != name and container.is_running and node.name in expected.hosts:
                odd.append(
                    _("{node}: {container} runs beside {name}", node=node.name, container=container.name, name=name)
                )
                acts.append(
                    format_ssh_line(
                        survey.fleet, node.host, manual.stop_instance_command(manual_commands, container.name)
                    )
                )
    if not odd:
        return _build_no_fault_result(survey, _("no second container"), _("no other etcd would start"))
    return CheckResult(
        _("no second container"),
        False,
        join_text("; ", odd),
        _("check that nothing needs it, then {commands}", commands=format_commands(*acts)) if acts else "",
    )


def expect_all_hosts_as_members(survey: Survey) -> Expectation:
    """Expect every host of the inventory to be a member with its original restart policy."""
    wanted = expect_hosts_as_members(survey, tuple(node.name for node in survey.nodes), {}, None)
    return replace(wanted, before=highest_stopped_revision(survey))


def expect_hosts_as_members(
    survey: Survey, hosts: tuple[str, ...], left_out: dict[str, str], proof: Proof | None
) -> Expectation:
    """Expect these hosts to be members, with the restart policies that the open runs have recorded."""
    policies = {}
    for name in hosts:
        node = survey.node(name)
        own = own_container(survey, node)
        if own is not None and runtime_name_of(survey.fleet, node.host) == "static-pod":
            policies[name] = "always"  # its manifest belongs in the kubelet's directory, wherever it was before
        # A container with the force flag is recreated with the other members' policy, because its own was removed by hand.
        elif own is not None and not (own.forced and original_restart_policy(node, own) in ("no", "")):
            policies[name] = original_restart_policy(node, own)
    return Expectation(hosts=hosts, left_out=left_out, proof=proof, policies=policies)


def highest_retained_revision(
    survey: Survey, diagnosis: Diagnosis, options: RecoverOptions | None = None
) -> SeenRevision | None:
    """Return the highest revision that any disk or etcd reports, or None.

    Data that the operator gave up does not count: with `--survivor`, or through a run that has backed it up. An open
    run's own choice of a survivor is not such a decision.
    """
    choice, run = diagnosis.choice, diagnosis.open_run
    named = run is None or not run.has_moved_data or (options is not None and options.survivor is not None)
    if choice is not None and choice.overridden and named:
        return highest_revision([survey.node(choice.survivor)])
    spare = hosts_discarded_by_run(survey, diagnosis.open_run) | hosts_discarded_for_survivor(
        survey, options.survivor if options is not None else None
    )
    spare |= {*diagnosis.given_up}
    return highest_revision(
        [node for node in survey.nodes if node.name not in spare and not (node.is_healthy and node.damage)]
    )
