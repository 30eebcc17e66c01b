"""`init`: write an inventory by querying one node, or from another tool's file."""

from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import print_json, settings
from fleetrecover.cli.discovery import draft_inventory_from_host, print_draft_hosts_and_notes, print_draft_summary
from fleetrecover.cli.source import ClusterName, ClusterSource, Gateway, Group, Instance, Key, Sudo, resolve_key_file
from fleetrecover.errors import InputError, UsageError
from fleetrecover.language import Ours, _
from fleetrecover.language.message import join_paragraphs
from fleetrecover.next_steps import Advice, as_advice
lazy from fleetrecover.inventory.draft import Draft, hoist_shared_settings, render_inventory_toml
lazy from fleetrecover.remote.handover import share_connections
lazy from fleetrecover.report.ending import print_next_steps
lazy from fleetrecover.util.files import write_private

app = typer.Typer()

Origin = Annotated[
    str,
    typer.Option(
        "--from",
        metavar="HOST",
        help=_(
            "An etcd node ([user@]host[:port]), RKE's cluster.yml or .rkestate, an Ansible or kubeasz inventory (file, "
            "directory), or the cluster file of KubeKey or sealos."
        ),
    ),
]


@app.command()
def init(
    origin: Origin,
    output: Annotated[
        Path, typer.Option("-o", "--output", metavar="FILE", help=_("Where to write it; - for stdout."))
    ] = Path("hosts.toml"),
    cluster: ClusterName = None,
    sudo: Sudo = False,
    gateway: Gateway = None,
    group: Group = None,
    key: Key = None,
    instance: Instance = None,
) -> None:
    """Write an inventory from one node, or from the file of the tool that installed the cluster. Changes no node."""
    to_stdout = str(output) == "-"
    if not to_stdout and output.exists():
        raise InputError(
            _("{output} already exists; it was not changed", output=output),
            hint=_("name another file with -o, or - for stdout"),
        )
    source = ClusterSource(
        origin=origin,
        cluster=cluster,
        sudo=sudo,
        gateway=gateway,
        group=group,
        key=resolve_key_file(key),
        instance=instance,
    )
    if instance is not None and source.is_file:
        raise UsageError(_("--instance needs a host, but `init` only reads the file"), hint=_("give --from HOST"))
    with share_connections():
        draft = hoist_shared_settings(
            source.read_inventory_draft() if source.is_file else draft_inventory_from_host(source)
        )
    text = render_inventory_toml(draft, output)
    if settings.json:
        rows = [{"name": row.name, "address": row.address, "etcd_address": row.etcd_address} for row in draft.rows]
        print_json(
            {"schema": 1, "cluster": draft.cluster, "hosts": rows, "file": None if to_stdout else str(output)},
            _advise_on_draft(draft),
        )
    if to_stdout and not settings.json:
        typer.echo(text.encode(), nl=False)  # TOML is UTF-8 in every locale
    elif not to_stdout:
        write_private(output, text)
    if to_stdout:
        print_draft_hosts_and_notes(draft, "")
    else:
        print_draft_summary(draft, output)
    print_next_steps(settings.err, _advise_on_draft(draft))


def _advise_on_draft(draft: Draft) -> Advice:
    advice = [_("review it, then run `{diagnose}`")]
    if draft.snapshot:
        restore = Ours(("snapshot", "restore", draft.snapshot))
        advice.append(_("If no other host has the cluster's data, `{restore}` restores the snapshot.", restore=restore))
    return as_advice(join_paragraphs(advice))
