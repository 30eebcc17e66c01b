"""Say what a recovery may lose. These lines are never left out of a screen."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.histories import hosts_discarded_for_survivor
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.advice import is_content_chosen_by_operator
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.replicas import POSSIBLE_LOSS
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _, join_text, ngettext
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind
from fleetrecover.survivor.loss import LossWindow, find_loss_window


def is_rebuilt_from_survivor(diagnosis: Diagnosis) -> bool:
    """Return whether the cluster would be rebuilt from one member's data: now, or once the recovery is not blocked."""
    return diagnosis.remedy is Remedy.RESET or any(finding.code == POSSIBLE_LOSS.code for finding in diagnosis.findings)


def describe_data_loss(survey: Survey, diagnosis: Diagnosis, losses: Losses | None = None) -> list[str]:
    """Return the result first, then one sentence for each fact behind it. `losses` are the plan's, if they were listed."""
    choice = diagnosis.choice
    replaced = _find_discarded_nodes(survey, diagnosis)
    if replaced and losses is not None and all(node.name in losses.backed_up for node in replaced):
        return [_("none. The data of {hosts} is backed up first.", hosts=", ".join(node.name for node in replaced))]
    if replaced:
        return [_("yes (you chose the survivor)"), *_describe_discarded_content(survey, diagnosis, replaced)]
    rests = choice is not None and is_rebuilt_from_survivor(diagnosis)
    window = find_loss_window(choice if rests else None, survey, diagnosis.members)
    possible = _("possible (best available, not proven complete)")
    if choice is None or not rests:  # the run that rebuilt the cluster may still be open
        outliers = _describe_diverged_members(survey)
        if window is not None:
            return [possible, window.text, *outliers]
        if outliers:
            return [_("possible (the members' contents differ)"), *outliers]
        return _describe_loss_on_start(survey, diagnosis) if diagnosis.remedy is Remedy.START else [_("none")]
    if window is None:
        return [_("none (provably complete, {condition})", condition=CONDITION)]
    chosen = (
        [_("--survivor {survivor} loses data: {loss}.", survivor=choice.survivor, loss=choice.loses)]
        if choice.loses
        else []
    )
    result = _("yes (you chose the survivor)") if chosen else possible
    outdated = [_("This data is outdated: {removal}.", removal=choice.outdated)] if choice.outdated else []
    return [
        result,
        *chosen,
        *outdated,
        *_describe_survivor_damage(choice),
        *_describe_writes_at_risk(survey, diagnosis, choice, window),
    ]


def _describe_loss_on_start(survey: Survey, diagnosis: Diagnosis) -> list[str]:
    """Say what a plain start rests on. A quorum has every acknowledged write only if its disks are the current ones."""
    lines = [_("none (a quorum starts on its own data, {condition})", condition=CONDITION)]
    unread = [member.label for member in diagnosis.voters if not member.host or not survey.accessible_node(member.host)]
    if unread:
        lines.append(_("If the cluster went on with only {hosts}, those writes are lost.", hosts=", ".join(unread)))
    return lines


def _find_discarded_nodes(survey: Survey, diagnosis: Diagnosis) -> list[NodeFacts]:
    """Return the nodes with data that `--survivor` gives up for that of a serving cluster."""
    if survey.content_hashes or is_content_chosen_by_operator(survey):
        return [node for node in survey.healthy_nodes if node.damage]
    kept = [node.name for node in survey.healthy_nodes if node.name not in diagnosis.given_up]
    if not kept or diagnosis.remedy not in (Remedy.REPAIR, Remedy.RESET):
        return []
    hosts = {*diagnosis.given_up, *hosts_discarded_for_survivor(survey, kept[0])}
    return [node for node in survey.nodes if node.name in hosts and Replica.from_node(node).has_revisions]


def _describe_diverged_members(survey: Survey) -> list[str]:
    """Describe each member that is replaced for differing from a quorum, unless it has the same keys and values."""
    compared = survey.hashes.keys if survey.hashes is not None else {}
    lines = []
    for node in survey.healthy_nodes:
        if not node.damage or not survey.same_content:
            continue
        keys = compared.get(node.name)
        if keys is None:
            lines.append(_("The keys of {node} were not compared.", node=node.name))
        elif keys.differing:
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


def _describe_discarded_content(survey: Survey, diagnosis: Diagnosis, replaced: Sequence[NodeFacts]) -> list[str]:
    names = [node.name for node in replaced]
    lines = [_("Content that is only on {nodes} is discarded.", nodes=", ".join(names))]
    highest = max(Replica.from_node(node).revision or 0 for node in replaced)
    kept = max(node.status.revision for node in survey.healthy_nodes if node.status and node.name not in names)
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
    present = {member.label for member in diagnosis.members if member.host and survey.node(member.host).has_member_data}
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


def describe_loss_after_recovery(choice: Choice | None, window: LossWindow | None = None) -> Sequence[str]:
    """Return the reminder for the end of a recovery that may have lost writes."""
    damage = _describe_survivor_damage(choice) if choice is not None else []
    if window is not None and (choice is None or window.last_write is not None):
        return (*damage, window.text)
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return ()
    return (*damage, _("Any writes that never reached {survivor} are lost.", survivor=choice.survivor))
