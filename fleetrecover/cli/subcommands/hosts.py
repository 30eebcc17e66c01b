"""`fleetrecover hosts`."""

import typer

from fleetrecover.cli.context import print_json, settings

app = typer.Typer()


@app.command()
def hosts() -> None:
    """Show the SSH settings of each host, as `ssh -G` resolves them, without connecting."""
    from fleetrecover.flows.hosts import format_ssh_settings, resolve_ssh_targets, ssh_settings_document
    from fleetrecover.inventory.loader import load_fleet

    fleet = load_fleet(settings.inventory)
    reached = resolve_ssh_targets(fleet)
    if settings.json:
        print_json(ssh_settings_document(fleet, reached))
        return
    for line in format_ssh_settings(fleet, reached):
        settings.out.print(line, markup=False, soft_wrap=True)
