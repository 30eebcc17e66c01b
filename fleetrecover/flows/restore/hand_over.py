"""Hand a restore over to RKE when its state has the address of none of the hosts.

With certificates from anyone, our restore brings back etcd. But `rke up` then stops, because it knows none of the hosts.
RKE's own restore accepts them. It needs the cluster's state file, and a zip with the entry `/backup/NAME` as `NAME.zip`
on a host.
"""

import hashlib
import os
import posixpath
import re
import shutil
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import IO

from fleetrecover import bounds
from fleetrecover.cluster.members import addresses_of
from fleetrecover.diagnosis.installers import rke_restore_advice
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import InputError, Refused
from fleetrecover.etcd.snapshot import has_checksum_trailer
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.rke_sources import list_rke_sources_in_snapshot, write_state_zip
from fleetrecover.language import Local, Rerun, _
from fleetrecover.language.message import join_paragraphs
from fleetrecover.records.journal import create_cluster_directory, state_directory
from fleetrecover.runtime import manual
from fleetrecover.shell.syntax import quote
from fleetrecover.snapshots.archive import ArchiveKind, Attachments, strip_archive_suffix, write_snapshot_zip
from fleetrecover.snapshots.transfer import Obtained
from fleetrecover.survey.rke_state import RkeSource, rke_source_from_state_file
from fleetrecover.util.files import read_bytes
from fleetrecover.util.signals import scratch_directory

_CA = "kube-ca.pem"


def find_state_without_hosts(nodes: Sequence[NodeFacts], attached: Attachments, like: Path | None) -> RkeSource | None:
    """Return RKE's state if the hosts get RKE's etcd, and no state has an etcd node at one of their addresses."""
    paths = [each.path for node in nodes for each in node.certificates]
    if not any(posixpath.basename(path).startswith("kube-etcd-") for path in paths):
        return None
    given = [_read_state_file(like)] if like is not None else []
    states, known = [], set()
    for source in (*given, *list_rke_sources_in_snapshot(attached)):
        if source.state_file and source.settings is not None and _CA in source.certificates:
            states.append(source)
            known |= {address for address, __ in source.settings.names}
    is_unknown = all(known.isdisjoint(addresses_of(node)) for node in nodes)
    return states[0] if states and is_unknown else None


def refuse_hosts_unknown_to_rke(
    survey: Survey,
    hosts: Sequence[str],
    file: Obtained,
    attached: Attachments,
    like: Path | None,
    *,
    dry_run: bool,
    etcd_only: Rerun | None = None,
) -> None:
    """Raise Refused with the steps of RKE's restore if its state has the address of none of these hosts.

    The files that RKE needs are written first. A dry run writes none, and so prints no steps.
    `etcd_only` is the command that restores etcd on the hosts all the same, if they can run it.
    """
    nodes = [survey.node(name) for name in hosts]
    state = find_state_without_hosts(nodes, attached, like)
    if state is None:
        return
    message = _(
        "the snapshot is intact, but RKE's state has no etcd node at the address of {hosts}. No host was changed",
        hosts=", ".join(hosts),
    )
    if dry_run:
        raise Refused(message, hint=_("run the command without --dry-run: it prepares the files for RKE's own restore"))
    title = _("give the hosts their old addresses, and run the same command again. If that is impossible:")
    advice = prepare_rke_restore(survey, nodes[0], file, attached, state, title=title)
    if etcd_only is not None:
        advice = join_paragraphs(
            [
                _("{sentence}.", sentence=advice),
                _("To restore only etcd, without Kubernetes: `{restore}`", restore=etcd_only),
            ]
        )
    raise Refused(message, hint=advice)


def prepare_rke_restore(
    survey: Survey,
    node: NodeFacts,
    file: Obtained,
    attached: Attachments,
    state: RkeSource,
    *,
    title: str,
) -> str:
    """Write the files for RKE's restore beside the journals, and return its steps. `node` gets the zip. Raises InputError."""
    # The files hold the CA's key, and the directory of cluster.yml is often a git checkout.
    directory = state_directory().absolute() / survey.fleet.cluster
    try:
        create_cluster_directory(directory)
    except OSError as error:
        raise InputError(_("{path} cannot be written: {reason}", path=directory, reason=error.strerror)) from error
    name, placing = _prepare_zip(survey, node, file, directory)
    zip_has_state = not placing and bool(attached.rke_state)
    steps = [
        *([] if zip_has_state else _prepare_state_file(state, directory)),
        # RKE tells only the listed workers where the new API servers are.
        _("in cluster.yml, replace the lost hosts with the new ones, and keep the workers that still run"),
        *placing,
    ]
    return rke_restore_advice(title, steps, name)


def _read_state_file(path: Path) -> RkeSource:
    return rke_source_from_state_file(str(path), str(path), read_bytes(path, bounds.JSON))


def _prepare_state_file(state: RkeSource, directory: Path) -> list[str]:
    """Write a zip with RKE's state, and return the steps that put it beside cluster.yml. Raises InputError."""
    digest = hashlib.sha256(state.state_file).hexdigest()[:8]
    path = directory / f"{digest}-rkestate.zip"
    write_state_zip(path, state.state_file)
    return [
        # A failed restore by RKE leaves an empty state, from which RKE would make a new CA.
        _(
            "in the directory of cluster.yml, rename cluster.rkestate if there is one: `{rename}`",
            rename=manual.rename_rke_state(),
        ),
        _(
            "write the snapshot's state there: `{extract}`. Then delete that zip, which holds the cluster's private keys",
            extract=manual.extract_rke_state(str(path)),
        ),
    ]


def _prepare_zip(survey: Survey, node: NodeFacts, file: Obtained, directory: Path) -> tuple[str, list[str]]:
    """Return the name to give RKE, and the step that places a repacked zip unless a host has one that RKE accepts."""
    copy, own_name = file.original, strip_archive_suffix(posixpath.basename(file.name))
    is_rkes_zip = file.content.kind is ArchiveKind.ZIP and not file.content.notes  # a note names a misnamed entry
    if is_rkes_zip and copy and copy.node and copy.path == f"{manual.RKE_SNAPSHOTS}/{own_name}.zip":
        return own_name, []
    stem = re.sub(r"[^\w.-]+", "-", own_name, flags=re.ASCII).strip("-.")
    name = f"{stem}-{file.sha256[:8]}"
    path = directory / f"{name}.zip"
    _write_once(path, partial(_repack, file.path, name))
    receiving = OnHost(survey.fleet, node.host, manual.receive_private_file(path.name), as_login=True)
    step = _(
        "the snapshot was repacked for RKE as {path}, which holds the cluster's secrets. Copy it to {node}: "
        "`{send}`, then `{place}`",
        path=path,
        node=node.name,
        send=Local(f"{receiving} <{quote(str(path))}"),
        place=OnHost(survey.fleet, node.host, manual.place_rke_snapshot(path.name)),
    )
    return name, [step]


def _repack(database: Path, name: str, sink: IO[bytes]) -> None:
    """Write a zip for RKE, whose etcdctl rejects a database without a checksum."""
    with scratch_directory() as scratch:
        if not has_checksum_trailer(database.stat().st_size):
            database = Path(shutil.copy(database, scratch))
            with database.open("r+b") as copy:
                copy.write(hashlib.file_digest(copy, "sha256").digest())
        with database.open("rb") as source:
            write_snapshot_zip(source, sink, name, database.stat().st_size)


def _write_once(path: Path, write: Callable[[IO[bytes]], object]) -> None:
    """Create a file of mode 0600, which appears only when it is complete. One that exists stays. Raises InputError."""
    if path.exists():
        return
    try:
        with tempfile.NamedTemporaryFile(dir=path.parent, prefix=f".{path.name}.") as sink:
            write(sink)
            sink.flush()
            os.link(sink.name, path)
    except OSError as error:
        raise InputError(_("{path} cannot be written: {reason}", path=path, reason=error.strerror)) from error
