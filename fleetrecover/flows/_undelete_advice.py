"""What `undelete` advises for the objects that it does not replace, and for those that it never deletes."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.cluster._changes import find_changes_before_deletion
from fleetrecover.cluster.objects import NAMESPACES, object_name_of
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete_selection import UndeleteOptions
from fleetrecover.language import _
from fleetrecover.planning.undelete import UndeletePlan, Wanted
from fleetrecover.util.moments import Moment

_CREATED_STAYS = _("`undelete` deletes nothing. Objects that the accident created stay, so delete those yourself")


def with_replace_commands(plan: UndeletePlan, history: OpenHistory, options: UndeleteOptions) -> UndeletePlan:
    """Add the commands that replace the plan's conflicts. They name each object, so that the operator can leave some out.

    A version that was set shortly before its deletion may be part of the accident. Its caution has the only advice for it.
    """
    versions = [each.earlier for each in plan.conflicts if not each.protected]
    groups = find_changes_before_deletion(history.keys, history.clock, versions).values()
    keys = {write.key for write in versions} - {change.key for group in groups for change in group}
    by_moment: dict[int, list[Wanted]] = {}
    for key in sorted(keys | plan.companions if keys else ()):
        if object_name_of(key) is not None and not key.startswith(NAMESPACES):  # --object would mean all that is in it
            by_moment.setdefault(plan.moments[key], []).append(Wanted(object=object_name_of(key)))
    commands = []
    for moment, (wanted, *more) in sorted(by_moment.items()):
        named = UndeleteOptions(wanted, Moment(moment), options.snapshot, more=tuple(more), replace=True)
        commands.append(replace(named, without_dependencies=options.without_dependencies).build_rerun_command(moment))
    return replace(plan, next_commands=tuple(commands))


def with_created_objects_caution(plan: UndeletePlan, options: UndeleteOptions) -> UndeletePlan:
    """Say what stays, if the request reads as taking a whole namespace or prefix back to a moment."""
    if options.at is None or all(each.object for each in (options.wanted, *options.more)):
        return plan
    return replace(plan, cautions=(*plan.cautions, _CREATED_STAYS))
