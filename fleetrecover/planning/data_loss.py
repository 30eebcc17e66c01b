"""Work out the `DataLoss` of a recovery or a restore, and refuse one that has outgrown its confirmation."""

from dataclasses import replace

from fleetrecover.cluster.histories import hosts_discarded_for_survivor
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import DataLoss, loss_of_replacing
from fleetrecover.diagnosis.advice import is_content_chosen_by_operator
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _


def assess_recovery_loss(survey: Survey, diagnosis: Diagnosis, losses: Losses | None = None) -> DataLoss:
    """Return what the remedy of a diagnosis loses. `losses` are the plan's keys, if they were listed."""
    counted = losses.lost_writes if losses is not None else None
    loss = loss_of_replacing(_find_given_up_nodes(survey, diagnosis), counted)
    choice = diagnosis.choice
    is_survivor_behind = diagnosis.remedy is Remedy.RESET and choice is not None and bool(choice.loses)
    if is_survivor_behind or find_outvoted_nodes(survey):
        return replace(loss, is_unknown=True)
    return loss


def assess_restore_loss(survey: Survey) -> DataLoss:
    """Return what a restore loses. `survey` is its own, which has read the directories that it replaces."""
    return loss_of_replacing(survey.nodes)


def refuse_grown_loss(shown: DataLoss, fresh: DataLoss) -> None:
    """Raise Refused if the plan now loses writes that the operator was not shown."""
    if fresh.exceeds(shown):
        problem = _("the cluster changed while you reviewed the plan, which would now lose writes that it did not show")
        raise Refused.with_nothing_changed(problem, hint=_("run the same command again"))


def find_outvoted_nodes(survey: Survey) -> list[NodeFacts]:
    """Return the members that are replaced for differing from a quorum, unless they have the same keys and values."""
    outvoted = [node for node in survey.nodes if node.is_outlier]
    if not survey.same_content:
        return outvoted
    compared = survey.hashes.keys if survey.hashes is not None else {}
    for node in survey.healthy_nodes:
        keys = compared.get(node.name)
        if node.damage and (keys is None or keys.differing):
            outvoted.append(node)
    return outvoted


def _find_given_up_nodes(survey: Survey, diagnosis: Diagnosis) -> list[NodeFacts]:
    """Return the nodes whose data `--survivor` gives up."""
    hosts = set(diagnosis.given_up)
    kept = [node.name for node in survey.healthy_nodes if node.name not in hosts]
    if survey.content_hashes or is_content_chosen_by_operator(survey):
        hosts.update(node.name for node in survey.healthy_nodes if node.damage)
    if kept and diagnosis.remedy in (Remedy.REPAIR, Remedy.RESET):
        hosts.update(hosts_discarded_for_survivor(survey, kept[0]))
    return [node for node in survey.nodes if node.name in hosts]
