"""`fleetrecover hosts`."""

from __future__ import annotations

import typer

from fleetrecover.cli.context import print_json, settings

app = typer.Typer()


@app.command()
def hosts() -> None:
    """Show the SSH settings of each host, as `ssh -G` resolves them, without connecting."""
    from fleetrecover.flows.hosts import document, lines, targets
    from fleetrecover.inventory.loader import load_fleet

    fleet = load_fleet(settings.inventory)
    reached = targets(fleet)
    if settings.json:
        print_json(document(fleet, reached))
        return
    for line in lines(fleet, reached):
        settings.out.print(line, markup=False, soft_wrap=True)
