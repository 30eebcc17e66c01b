"""Disarm the alarm CORRUPT that a snapshot has brought with it. etcd stores its alarms in the database."""

from collections.abc import Collection

from fleetrecover.cluster.runs import run_paths_and_data_dir
from fleetrecover.cluster.symptoms import CORRUPT, raised_alarm_kinds
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.steps import DisarmAlarm, Stage, build_stage


def disarm_restored_alarm_stage(
    survey: Survey, verification: Verification, members: Collection[str], run: str
) -> Stage | None:
    """Return the stage that disarms CORRUPT, if all restored `members` were shown to have the same content."""
    serving = [node for node in survey.healthy_nodes if node.name in members]
    # etcdctl disarms every alarm at once, and nothing has freed the space for NOSPACE.
    if raised_alarm_kinds(serving) != {CORRUPT}:
        return None
    # Only the members that serve were hashed.
    if verification.hash_equal is not True or len(serving) < len(members):
        return None
    step = DisarmAlarm(serving[0].name, *run_paths_and_data_dir(serving[0], run))
    return build_stage("disarm", _("Disarm the alarm CORRUPT"), [[step]], [step.node])
