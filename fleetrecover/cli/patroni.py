"""A run that makes Patroni promote an earlier primary does not begin until the operator has named that primary.

Only the operator can know whether Patroni has failed over since. Deleting the leader key or revoking its lease saves no
row, because the old primary can still win the lock.
"""

from collections.abc import Sequence

from fleetrecover.diagnosis.suggestions import repeat_with_options
from fleetrecover.errors import Refused
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.language import FabTask, Ours, _
from fleetrecover.report.losses import format_stored_name
from fleetrecover.util.text import escape_control_chars

_OPTION = "--patroni-primary"


def list_unnamed_primaries(leased: LeasedKeys | None, named: Sequence[str]) -> list[tuple[str, str]]:
    """Return the key and the name of each primary that is not among the option's values, which may be lists."""
    if leased is None:
        return []
    given = {*named, *(name.strip() for word in named for name in word.split(","))}
    primaries = [(format_stored_name(each.key), format_stored_name(each.name)) for each in sorted(leased.primaries)]
    return [(key, name) for key, name in primaries if name not in given]


def describe_what_to_stop(names: str) -> str:
    """Return what the operator has to know or do before naming these primaries."""
    return _(
        "Unless you know that no other server has been the primary since, stop Patroni on {names} now, "
        "and keep it stopped until another member leads.",
        names=names,
    )


def describe_wrong_primary(name: str, answer: str) -> str:
    """Return what is wrong with an answer that must be this primary's name."""
    if answer == name:
        return ""
    return _('"{answer}" is not the name of that primary.', answer=escape_control_chars(answer))


def build_unnamed_primaries_refusal(
    names: Sequence[str], typed: Sequence[str], missing_yes: str | None, *, is_fab: bool
) -> Refused:
    """Return the refusal whose hint is the `typed` command line with the options that it lacks."""
    confirmation = ["--yes", missing_yes] if missing_yes else []
    command: Ours
    if is_fab and "step" in typed and typed[typed.index("step") + 1] == "fence":
        command = _build_fence_task(typed[typed.index("step") + 2 :], names, confirmation)
    else:
        added = [word for name in names for word in (_OPTION, name)]
        command = repeat_with_options(typed, *added, *confirmation)
    listed = ", ".join(names)
    return Refused.with_nothing_changed(
        _("Patroni would promote {names} again, which needs its own confirmation", names=listed),
        hint=_("{condition} Then run `{command}`", condition=describe_what_to_stop(listed), command=command),
    )


def _build_fence_task(options: Sequence[str], names: Sequence[str], confirmation: Sequence[str]) -> FabTask:
    """Return `fab fence` with the options of `step fence`. Fabric takes each option once, with a list as its value."""
    values: dict[str, list[str]] = {}
    for option, value in zip(options[::2], options[1::2], strict=True):
        values.setdefault(option, []).append(value)
    values.setdefault(_OPTION, []).extend(names)
    words = [word for option, each in values.items() for word in (option, ",".join(each))]
    return FabTask(("fence", *words, *confirmation))
