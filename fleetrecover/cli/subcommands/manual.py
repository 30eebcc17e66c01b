"""`fleetrecover completion` and `fleetrecover manual`."""

import sys
from typing import Annotated

import typer

from fleetrecover.errors import UsageError
from fleetrecover.language import _
lazy from fleetrecover.cli import manpage

app = typer.Typer()


@app.command()
def completion(
    ctx: typer.Context, shell: Annotated[str, typer.Argument(metavar="SHELL", help=_("bash, zsh or fish."))]
) -> None:
    """Print a shell completion script."""
    if shell not in manpage.SHELLS:
        raise UsageError(
            _("{shell}: unsupported shell", shell=shell), hint=_("one of {shells}", shells=", ".join(manpage.SHELLS))
        )
    sys.stdout.write(manpage.render_completion_script(ctx.find_root().command, shell))


@app.command("manual")
def manual_(ctx: typer.Context) -> None:
    """Print the manual page: `fleetrecover manual | man -l -`."""
    sys.stdout.write(manpage.render_man_page(ctx.find_root().command))
