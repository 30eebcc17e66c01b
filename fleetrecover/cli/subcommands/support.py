"""`fleetrecover support`."""

from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import print_json, settings
from fleetrecover.cli.subcommands.runs import MaybeRun
from fleetrecover.errors import UsageError
from fleetrecover.language import _
lazy from fleetrecover.records.journal import find_journal_path
lazy from fleetrecover.report.support import build_support_files, pack_support_archive
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.util.files import write_private_bytes

app = typer.Typer()


@app.command()
def support(
    run: MaybeRun = None,
    output: Annotated[
        Path | None,
        typer.Option(
            "-o", "--output", metavar="FILE", help=_("Where to write it. Default: ./fleetrecover-RUN.tar.gz.")
        ),
    ] = None,
) -> None:
    """Write a support archive of a run, without names and addresses. Connects to no node.

    With --trace FILE, the archive has that trace of an earlier command, and RUN is optional.
    """
    if run is None and settings.trace_file is None:
        raise UsageError(_("support needs a RUN, or --trace FILE"), hint=_("`{runs}` lists the runs"))
    journal = None if run is None else find_journal_path(run)
    files = build_support_files(journal, trace=settings.trace_file)
    run_id = journal.stem if journal else ""
    name = run_id or "trace"
    target = output or Path(f"fleetrecover-{name}.tar.gz")
    write_private_bytes(target, pack_support_archive(name, files))
    if settings.json:
        print_json({"schema": 1, "run": run_id, "file": str(target), "files": list(files)})
    else:
        print_wrapped(settings.out, _("written to {target}: {files}", target=target, files=", ".join(files)))
