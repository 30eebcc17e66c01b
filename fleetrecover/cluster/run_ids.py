"""PURE: what a run has written on the nodes, by the names that this inventory gives its hosts.

A run belongs to the nodes, and any bastion finishes it. Another one's inventory may call the hosts otherwise.
"""

from __future__ import annotations

import difflib
from collections.abc import Collection, Mapping
from dataclasses import replace
from hashlib import blake2b

from fleetrecover.commands.paths import RunPaths
from fleetrecover.errors import InputError
from fleetrecover.facts import NodeFacts, RunDir, Survey
from fleetrecover.model import Fleet

_Names = Mapping[tuple[str, str, str], str]
"""What a run, by an inventory's naming, calls a host, and how he is called now."""


def naming_of(fleet: Fleet) -> str:
    """Which inventory gives its hosts their names: the same for all bastions that have the same names and addresses."""
    said = "\n".join(sorted(f"{host.name}={host.address}" for host in fleet.hosts))
    return blake2b(said.encode(), digest_size=6).hexdigest()


def as_called_here(survey: Survey) -> Survey:
    """The survey, in which each run names its hosts as they are called now; who is silent keeps the name that he had.

    One run may have been written down by several bastions, with another naming on each host.
    """
    mine = naming_of(survey.fleet)
    others = [(node, keep.run, keep.pin) for node in survey.nodes for keep in node.keeps if keep.pin]
    now = {(run, pin.naming, pin.host): node.name for node, run, pin in others if pin.naming != mine}
    now |= _survivors(survey)
    if all(was == name for (*_, was), name in now.items() if was):
        return survey
    taken = {(run, naming, name) for (run, naming, was), name in now.items() if was != name} - now.keys()
    # who is silent may have been called so
    now |= {(run, naming, name): f"{name} of run {run}" for run, naming, name in taken}
    nodes = [replace(node, keeps=tuple(_called(node, keep, now) for keep in node.keeps)) for node in survey.nodes]
    return replace(survey, nodes=tuple(nodes))


def _survivors(survey: Survey) -> dict[tuple[str, str, str], str]:
    """Of runs that say no names, since a version before this one began them: who has the reset's proof was its survivor."""
    return {
        (keep.run, keep.pin.naming, keep.pin.survivor): node.name
        for node in survey.nodes
        for keep in node.keeps
        if keep.pin is not None and not keep.pin.host and keep.proof is not None
    }


def _called(node: NodeFacts, keep: RunDir, now: _Names) -> RunDir:
    if keep.pin is None:
        return keep
    pin = keep.pin

    def here(was: str) -> str:
        return now.get((keep.run, pin.naming, was), was) if was else was

    meant = tuple((word, here(member)) for word, member in pin.meant)
    dead = tuple(here(word) for word in pin.dead)
    return replace(keep, pin=replace(pin, host=node.name, survivor=here(pin.survivor), dead=dead, meant=meant))


# Which run is meant: its id, or enough of its beginning or its end.


LAST = "--last"
"""Stands for the youngest run that can be meant."""
ENOUGH = 4
"""So many characters of a run's end name it."""
NEAREST = 5


def match_run(wanted: str, runs: Collection[str], *, where: str) -> str:
    """The run that is meant by `wanted`, among the ids of `runs`; `where` says whose they are, for the error.

    An id that is whole wins; else one that begins with it, or ends with its four or more characters. Raises InputError
    where that is none or several, with the nearest five.
    """
    known = sorted(runs)
    if not known and wanted == LAST:
        raise InputError(
            f"there is no run {where} that is not undone",
            hint="`fleetrecover runs` lists those that this bastion has seen",
        )
    if not known:
        raise InputError(f"run {wanted} is not known: there is no run {where}", hint="`fleetrecover runs` lists them")
    if wanted == LAST:
        return known[-1]
    found = [run for run in known if run == wanted]
    found = found or [run for run in known if run.startswith(wanted)]
    if len(wanted) >= ENOUGH:
        found = found or [run for run in known if run.endswith(wanted)]
    if len(found) == 1:
        return found[0]
    if found:
        shown = ", ".join(found[-NEAREST:])
        raise InputError(
            f"run {wanted} is ambiguous: {len(found)} runs {where} are called so", hint=f"among them: {shown}"
        )
    near = ", ".join(nearest(wanted, known))
    raise InputError(
        f"run {wanted} is not known {where}", hint=f"the nearest: {near}; `fleetrecover runs` lists them all"
    )


def nearest(wanted: str, runs: Collection[str]) -> tuple[str, ...]:
    """The five runs whose ids are most like it, the most like first; of equals the youngest."""

    def alike(run: str) -> float:
        return max(difflib.SequenceMatcher(None, wanted, part).ratio() for part in (run, run[-len(wanted) :] or run))

    return tuple(sorted(sorted(runs, reverse=True), key=alike, reverse=True)[:NEAREST])


def run_paths(node: NodeFacts, run: str) -> RunPaths:
    """Where a run keeps its things on that node."""
    return RunPaths.of(node.data, run)
