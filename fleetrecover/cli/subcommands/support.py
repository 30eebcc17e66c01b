"""`fleetrecover support`."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import print_json, settings
from fleetrecover.cli.subcommands.runs import Run
from fleetrecover.language import _

app = typer.Typer()


@app.command()
def support(
    run: Run,
    output: Annotated[
        Path | None,
        typer.Option(
            "-o", "--output", metavar="FILE", help=_("Where to write it. Default: ./fleetrecover-RUN.tar.gz.")
        ),
    ] = None,
) -> None:
    """Write a support archive of a run, without names and addresses. Connects to no node."""
    from fleetrecover.records.journal import find_run
    from fleetrecover.report.support import files_of, packed
    from fleetrecover.report.tables import prose
    from fleetrecover.util.files import write_private_bytes

    journal = find_run(run)
    files = files_of(journal)
    target = output or Path(f"fleetrecover-{journal.stem}.tar.gz")
    write_private_bytes(target, packed(journal.stem, files))
    if settings.json:
        print_json({"schema": 1, "run": journal.stem, "file": str(target), "files": list(files)})
    else:
        prose(settings.out, _("written to {target}: {files}", target=target, files=", ".join(files)))
