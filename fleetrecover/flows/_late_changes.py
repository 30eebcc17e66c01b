"""Widen the selection of an `undelete` by the changes just before the deletion."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.cluster._changes import find_changes_before_deletion
from fleetrecover.cluster._releases import is_managed_by_helm
from fleetrecover.cluster.objects import object_name_of
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete_selection import UndeleteOptions
from fleetrecover.language import _, join_text
from fleetrecover.planning.undelete import UndeletePlan, Wanted, format_key_name
from fleetrecover.util.moments import Moment


def with_late_change_cautions(plan: UndeletePlan, history: OpenHistory, options: UndeleteOptions) -> UndeletePlan:
    """Add a caution for the wanted versions that were set shortly before their deletion, and so may be the wrong ones."""
    versions = (*plan.writes, *plan.back, *plan.equal, *(each.earlier for each in plan.conflicts))
    cautions = []
    for revision, changes in find_changes_before_deletion(history.keys, history.clock, versions).items():
        wanted, *more = (Wanted(object=object_name_of(each.key)) for each in changes)
        earlier = UndeleteOptions(wanted, Moment(revision), options.snapshot, more=tuple(more), replace=True)
        caution = _(
            "changed shortly before the deletion: {names}. If that was part of the accident, `{undelete}` puts back the "
            "content of {moment}",
            names=join_text(", ", [format_key_name(each.key) for each in changes]),
            undelete=earlier.build_rerun_command(revision),
            moment=history.format_revision_with_time(revision),
        )
        if any(is_managed_by_helm(history.keys.value_at(each.key, each.last)) for each in changes):
            caution += _(". If a Helm upgrade made that change, roll it back with Helm instead")
        cautions.append(caution)
    return replace(plan, cautions=(*plan.cautions, *cautions))
