"""Translates the host names in run manifests, which another workstation's inventory may have written."""

from collections.abc import Mapping
from dataclasses import replace
from hashlib import blake2b

from fleetrecover.facts import NodeFacts, RunDir, Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet

_Names = Mapping[tuple[str, str, str], str]
"""Maps (run, naming, recorded host name) to the host's name in this inventory."""


def inventory_fingerprint(fleet: Fleet) -> str:
    """Return a fingerprint of the inventory's host names and addresses."""
    hosts = "\n".join(sorted(f"{host.name}={host.address}" for host in fleet.hosts))
    return blake2b(hosts.encode(), digest_size=6).hexdigest()


def with_local_host_names(survey: Survey) -> Survey:
    """Return the survey with the host names in all run manifests translated to this inventory's names.

    Any workstation can finish a run, so each node's manifest may use another inventory's names. An unreachable host keeps
    its recorded name.
    """
    mine = inventory_fingerprint(survey.fleet)
    others = [
        (node, run_dir.run, run_dir.manifest) for node in survey.nodes for run_dir in node.run_dirs if run_dir.manifest
    ]
    now = {
        (run, manifest.naming, manifest.host): node.name for node, run, manifest in others if manifest.naming != mine
    }
    now |= _identify_legacy_survivors(survey)
    if all(was == name for (*__, was), name in now.items() if was):
        return survey
    taken = {(run, naming, name) for (run, naming, was), name in now.items() if was != name} - now.keys()
    # An unreachable host may have been recorded under a name that now belongs to another host.
    now |= {(run, naming, name): _("{name} of run {run}", name=name, run=run) for run, naming, name in taken}
    nodes = [
        replace(node, run_dirs=tuple(_translate_manifest_host_names(node, run_dir, now) for run_dir in node.run_dirs))
        for node in survey.nodes
    ]
    return replace(survey, nodes=tuple(nodes))


def _identify_legacy_survivors(survey: Survey) -> dict[tuple[str, str, str], str]:
    """Identify the survivors of runs by older releases, which record no host name: the survivor has the reset's proof."""
    return {
        (run_dir.run, run_dir.manifest.naming, run_dir.manifest.survivor): node.name
        for node in survey.nodes
        for run_dir in node.run_dirs
        if run_dir.manifest is not None and not run_dir.manifest.host and run_dir.proof is not None
    }


def _translate_manifest_host_names(node: NodeFacts, run_dir: RunDir, local_names: _Names) -> RunDir:
    if run_dir.manifest is None:
        return run_dir
    manifest = run_dir.manifest

    def local_name_of(was: str) -> str:
        return local_names.get((run_dir.run, manifest.naming, was), was) if was else was

    meant = tuple((word, local_name_of(member)) for word, member in manifest.meant)
    dead = tuple(local_name_of(word) for word in manifest.dead)
    return replace(
        run_dir,
        manifest=replace(manifest, host=node.name, survivor=local_name_of(manifest.survivor), dead=dead, meant=meant),
    )
