"""Matches what the operator typed to a run id, and locates a run's files on a node."""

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
"""Maps (run, naming, recorded host name) to the host's name in this inventory."""


def naming_of(fleet: Fleet) -> str:
    """Return a fingerprint of the inventory's host names and addresses."""
    hosts = "\n".join(sorted(f"{host.name}={host.address}" for host in fleet.hosts))
    return blake2b(hosts.encode(), digest_size=6).hexdigest()


def as_called_here(survey: Survey) -> Survey:
    """Return the survey with the host names in all run manifests translated to this inventory's names.

    Any bastion can finish a run, so each node's manifest may use another inventory's names. An unreachable host keeps
    its recorded name.
    """
    mine = naming_of(survey.fleet)
    others = [(node, run_dir.run, run_dir.pin) for node in survey.nodes for run_dir in node.keeps if run_dir.pin]
    now = {
        (run, manifest.naming, manifest.host): node.name for node, run, manifest in others if manifest.naming != mine
    }
    now |= _survivors(survey)
    if all(was == name for (*_, was), name in now.items() if was):
        return survey
    taken = {(run, naming, name) for (run, naming, was), name in now.items() if was != name} - now.keys()
    # An unreachable host may have been recorded under a name that now belongs to another host.
    now |= {(run, naming, name): f"{name} of run {run}" for run, naming, name in taken}
    nodes = [
        replace(node, keeps=tuple(_translate_names(node, run_dir, now) for run_dir in node.keeps))
        for node in survey.nodes
    ]
    return replace(survey, nodes=tuple(nodes))


def _survivors(survey: Survey) -> dict[tuple[str, str, str], str]:
    """Identify the survivors of runs by older releases, which record no host name: the survivor has the reset's proof."""
    return {
        (run_dir.run, run_dir.pin.naming, run_dir.pin.survivor): node.name
        for node in survey.nodes
        for run_dir in node.keeps
        if run_dir.pin is not None and not run_dir.pin.host and run_dir.proof is not None
    }


def _translate_names(node: NodeFacts, run_dir: RunDir, now: _Names) -> RunDir:
    if run_dir.pin is None:
        return run_dir
    manifest = run_dir.pin

    def here(was: str) -> str:
        return now.get((run_dir.run, manifest.naming, was), was) if was else was

    meant = tuple((word, here(member)) for word, member in manifest.meant)
    dead = tuple(here(word) for word in manifest.dead)
    return replace(
        run_dir, pin=replace(manifest, host=node.name, survivor=here(manifest.survivor), dead=dead, meant=meant)
    )


LAST = "--last"
"""Stands for the latest eligible run."""
MIN_SUFFIX = 4
"""The minimum length of a suffix that names a run."""
NEAREST = 5


def match_run(wanted: str, runs: Collection[str], *, where: str) -> str:
    """Return the id in `runs` that `wanted` names: exactly, else as a prefix, else as a suffix of at least four
    characters.

    Raises InputError if none or several match. `where` says in that error where the runs were found.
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
    if len(wanted) >= MIN_SUFFIX:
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
    """Return the five most similar run ids, best first. The later run wins a tie."""

    def alike(run: str) -> float:
        return max(difflib.SequenceMatcher(None, wanted, part).ratio() for part in (run, run[-len(wanted) :] or run))

    return tuple(sorted(sorted(runs, reverse=True), key=alike, reverse=True)[:NEAREST])


def run_paths(node: NodeFacts, run: str) -> RunPaths:
    """Return the paths of a run's files on the node."""
    return RunPaths.of(node.data, run)
