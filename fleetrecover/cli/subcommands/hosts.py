"""`fleetrecover hosts`."""

import typer

from fleetrecover.cli.context import print_json, settings
lazy from fleetrecover.flows.hosts import format_ssh_settings, resolve_ssh_targets, ssh_settings_document
lazy from fleetrecover.inventory import loader

app = typer.Typer()


@app.command()
def hosts() -> None:
    """Show the SSH settings of each host, as `ssh -G` resolves them, without connecting."""
    fleet = loader.load_fleet(settings.inventory)
    reached = resolve_ssh_targets(fleet)
    if settings.json:
        print_json(ssh_settings_document(fleet, reached))
        return
    settings.out.print(*format_ssh_settings(fleet, reached), sep="\n", markup=False, soft_wrap=True)
