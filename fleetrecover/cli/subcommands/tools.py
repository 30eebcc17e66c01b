"""`run-config` and `inspect`: read-only tools for one container or one file."""

from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import open_fleet, print_json, settings
from fleetrecover.language import _
lazy from fleetrecover.etcd import describe
lazy from fleetrecover.facts import KEPT_INFIX, run_id_of_backup_name
lazy from fleetrecover.flows.inspect import inspect_local_path
lazy from fleetrecover.flows.run_config import read_run_config
lazy from fleetrecover.report.tables import print_wrapped

app = typer.Typer()


@app.command(name="run-config")
def run_config(
    host: Annotated[str, typer.Argument(metavar="HOST", help=_("The host's name in the inventory."))],
    container: Annotated[
        str | None,
        typer.Option("--container", metavar="NAME", help=_("Use this container instead of etcd's. It may be stopped.")),
    ] = None,
) -> None:
    """Print the `docker run` command that recreates a container (read only). It includes the environment.

    If the host has no etcd container, the command is derived from another host's.
    """
    with open_fleet(host) as (fleet, transport):
        found = read_run_config(fleet, transport, host, container)
    if settings.json:
        print_json(
            {
                "schema": 1,
                "host": found.host.name,
                "container": found.name,
                "state": found.state,
                "spec": found.document,
            }
        )
        return
    typer.echo(found.command.encode(errors="surrogateescape"), nl=False)  # the node's bytes, in every locale
    if found.like:
        print_wrapped(
            settings.err,
            _(
                "{host} has no etcd container: this one is derived from {like}'s, with {host}'s name and addresses",
                host=host,
                like=found.like,
            ),
        )
    if run := run_id_of_backup_name(found.name):
        own = found.name.partition(KEPT_INFIX)[0]
        notice = _(
            "run {run} has fenced it: its original name is {name}, and the run restores its restart policy at the end",
            run=run,
            name=own,
        )
        print_wrapped(settings.err, notice)


@app.command()
def inspect(
    path: Annotated[
        Path, typer.Argument(metavar="DIR-OR-FILE", help=_("A data directory, WAL file, database or snapshot."))
    ],
    full: Annotated[
        bool, typer.Option("--full", help=_("Read and hash every page of a database or snapshot."))
    ] = False,
) -> None:
    """Inspect a local data directory, WAL file, database or snapshot (read only)."""
    found = inspect_local_path(path, full=full)
    if settings.json:
        print_json({"schema": 1} | describe.inspection_to_json(found))
    else:
        settings.out.print(describe.describe_inspection(found), markup=False, soft_wrap=True)
