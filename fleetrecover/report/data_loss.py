"""Say what a recovery may lose. These lines are never left out of a screen."""

from collections.abc import Sequence

from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import DataLoss, Replica
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.replicas import POSSIBLE_LOSS
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _, join_text, ngettext, pluralize
from fleetrecover.planning.data_loss import assess_recovery_loss, find_outvoted_nodes
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.survivor.loss import LossWindow, find_loss_window
lazy from fleetrecover.history.undelete.lost_writes import describe_writes_left_behind

_CHOSEN = _("yes (you chose the survivor)")


def is_rebuilt_from_survivor(diagnosis: Diagnosis) -> bool:
    """Return whether the cluster would be rebuilt from one member's data: now, or once the recovery is not blocked."""
    return diagnosis.remedy is Remedy.RESET or any(finding.code == POSSIBLE_LOSS.code for finding in diagnosis.findings)


def describe_data_loss(
    survey: Survey, diagnosis: Diagnosis, losses: Losses | None = None, *, runs_undelete: bool = False
) -> list[str]:
    """Return the result first, then one sentence for each fact behind it.

    `losses` are the plan's, if they were listed. `runs_undelete`: the command goes on to the `undelete` for them.
    """
    loss = assess_recovery_loss(survey, diagnosis, losses)
    if not loss.hosts:
        return _describe_loss_of_remedy(survey, diagnosis, loss)
    if loss.is_none:
        return [_describe_returning_keys(loss, runs_undelete=runs_undelete)]
    if losses is not None and losses.lost_writes == loss:
        return [_CHOSEN, _("{sentence}.", sentence=describe_writes_left_behind(loss))]
    has_serving_survivor = any(node.name not in loss.hosts for node in survey.healthy_nodes)
    if diagnosis.choice is not None and is_rebuilt_from_survivor(diagnosis) and not has_serving_survivor:
        return _describe_loss_of_remedy(survey, diagnosis, loss)  # missing disks may add to the loss
    return [_CHOSEN, *_describe_discarded_content(survey, diagnosis, loss.hosts)]


def _describe_loss_of_remedy(survey: Survey, diagnosis: Diagnosis, loss: DataLoss) -> list[str]:
    """Say what the choice of the survivor, a missing disk or a member with other content may cost."""
    choice = diagnosis.choice
    rests = choice is not None and is_rebuilt_from_survivor(diagnosis)
    window = find_loss_window(choice if rests else None, survey, diagnosis.members)
    possible = _("possible (best available, not proven complete)")
    outliers = _describe_diverged_members(survey)
    # Without a choice, the run that rebuilt the cluster may still be open.
    if choice is None or not rests or (outliers and window is None):
        if window is not None:
            return [possible, window.text, *outliers]
        if not loss.is_none:
            return [_("possible (the members' contents differ)"), *outliers]
        unread = [each.label for each in diagnosis.voters if not each.host or not survey.accessible_node(each.host)]
        if unread and diagnosis.remedy is Remedy.START:  # it may have been reset by force, or the others rolled back
            return [_("none, unless the cluster went on with only {hosts}", hosts=", ".join(unread))]
        return [_("none")]
    if window is None:
        return [_("none") if loss.is_none else _CHOSEN]
    chosen = (
        [_("--survivor {survivor} loses data: {loss}.", survivor=choice.survivor, loss=choice.loses)]
        if choice.loses
        else []
    )
    result = _CHOSEN if chosen or loss.hosts else possible
    outdated = [_("This data is outdated: {removal}.", removal=choice.outdated)] if choice.outdated else []
    return [
        result,
        *chosen,
        *outdated,
        *_describe_survivor_damage(choice),
        *_describe_writes_at_risk(survey, diagnosis, choice, window),
    ]


def _describe_returning_keys(loss: DataLoss, *, runs_undelete: bool) -> str:
    hosts = ", ".join(loss.hosts)
    if loss.returning and not runs_undelete:
        keys = pluralize(loss.returning, "key")
        return _("{keys}, until you run `undelete`. The data of {hosts} is backed up first.", keys=keys, hosts=hosts)
    return _("none. The data of {hosts} is backed up first.", hosts=hosts)


def _describe_diverged_members(survey: Survey) -> list[str]:
    """Describe each member that is replaced for differing from a quorum, unless it has the same keys and values."""
    compared = survey.hashes.keys if survey.hashes is not None else {}
    lines = []
    for node in find_outvoted_nodes(survey):
        keys = compared.get(node.name)
        if node.is_outlier:
            lines.append(_("{node}'s {damage}.", node=node.name, damage=node.damage))
        elif keys is None:
            lines.append(_("The keys of {node} were not compared.", node=node.name))
        else:
            lines.append(
                ngettext(
                    "{count:,} key differs on {node}, and is not newer there.",
                    "{count:,} keys differ on {node}, and none is newer there.",
                    keys.differing,
                    count=keys.differing,
                    node=node.name,
                )
            )
    # A key that is missing or older there does not show whether the member has missed a write or made one.
    return [*lines, _("Any deletion or update that only a replaced member applied is lost.")] if lines else []


def _describe_discarded_content(survey: Survey, diagnosis: Diagnosis, names: Sequence[str]) -> list[str]:
    lines = [_("Content that is only on {nodes} is discarded.", nodes=", ".join(names))]
    highest = max(Replica.from_node(survey.node(name)).revision or 0 for name in names)
    served = [node.status.revision for node in survey.healthy_nodes if node.status and node.name not in names]
    kept = max(served, default=highest)
    if kept < highest and diagnosis.remedy is not Remedy.RESET:
        lines.append(
            _(
                "The revision goes down from {highest} to {kept}. Restart etcd's clients afterwards.",
                highest=highest,
                kept=kept,
            )
        )
    return lines


def _describe_survivor_damage(choice: Choice) -> list[str]:
    return [_("On {survivor}, {loss}.", survivor=choice.survivor, loss=loss) for loss in choice.damage]


def _describe_writes_at_risk(survey: Survey, diagnosis: Diagnosis, choice: Choice, window: LossWindow) -> list[str]:
    """Say which writes may be lost: by their time if that is known, or else by the data that is missing."""
    if not choice.missing:
        return [window.text, *(_("Reason: {doubt}.", doubt=doubt) for doubt in choice.doubts if not choice.damage)]
    present = {
        member.label for member in diagnosis.members if member.host and _has_member_files(survey.node(member.host))
    }
    absent = [label for label in choice.missing if label not in present]
    if not absent:
        return [window.text]
    which = _(
        "{survivor} may lack the last writes that {hosts} accepted.",
        hosts=join_text(", ", absent),
        survivor=choice.survivor,
    )
    reattach = _("If a missing disk still exists, reattach it before you recover.")
    return [which if window.last_write is None else window.text, reattach]


def _has_member_files(node: NodeFacts) -> bool:
    """An etcd that keeps crashing on an empty directory creates `member/` there, but neither a WAL nor a key."""
    return node.has_member_data and (not node.has_no_wal or Replica.from_node(node).has_revisions)


def describe_loss_after_recovery(choice: Choice | None, window: LossWindow | None = None) -> Sequence[str]:
    """Return the reminder for the end of a recovery that may have lost writes."""
    damage = _describe_survivor_damage(choice) if choice is not None else []
    if window is not None and (choice is None or window.last_write is not None):
        return (*damage, window.text)
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return ()
    return (*damage, _("Any writes that never reached {survivor} are lost.", survivor=choice.survivor))
