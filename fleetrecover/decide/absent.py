"""PURE: a host whose etcd container is gone, or is called otherwise: what to do about it."""

from __future__ import annotations

from shlex import quote

from fleetrecover.decide.by_hand import on_host
from fleetrecover.decide.managers import makers_of
from fleetrecover.decide.own import own_container, wanted_name
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.runtime import kind_of, named_by_unit, runtime_of


def no_container(survey: Survey, node: NodeFacts, *, needed: bool = True) -> str:
    """What to do where a node's etcd container was removed. `needed`: nothing goes on before there is one."""
    name = wanted_name(survey.fleet, node)
    key = "unit" if named_by_unit(survey.fleet, node.host) else "container"
    advice = f"if it has another name there, say so in the inventory: [etcd] {key} (now {name!r})"
    unit = next(makers_of(node, name), None)
    if unit is not None:  # a quadlet's is there only while it runs
        start = f"systemctl start {quote(unit.name)}"
        return f"the unit {unit.name} makes it: `{on_host(survey.fleet, node.host, start)}`"
    model = model_for(survey, node)
    if model is not None and not needed:
        return f"{advice}; if it was removed, `fleetrecover recover` makes one like {model.name}'s"
    if model is None:
        return (
            advice
            + f"; if it was removed, create it again as whatever made it does (RKE: `rke up`); {node.name}'s data stays"
        )
    prints, own = f"fleetrecover run-config {quote(node.name)}", own_container(survey, model)
    like = f"one like {model.name}'s, with {node.name}'s own name and addresses"
    rt = runtime_of(survey.fleet, node.host)
    if own is None or own.spec is None or runtime_of(survey.fleet, model.host) != rt or rt.created(own.spec) is None:
        return f"{advice}; if it was removed, create {like}: `{prints}` prints the command"
    return f"{advice}; if it was removed, `{prints} | {on_host(survey.fleet, node.host, 'sh')}` creates {like}"


def model_for(survey: Survey, node: NodeFacts) -> NodeFacts | None:
    """The host after whose etcd that of a host without one can be made: rather one of its runtime, then one with data."""
    able = [other for other in survey.nodes if other is not node and own_container(survey, other) is not None]
    alike = [other for other in able if kind_of(survey.fleet, other.host) == kind_of(survey.fleet, node.host)]
    return min(alike or able, key=lambda other: other.data is not None and not other.data.has_member, default=None)
