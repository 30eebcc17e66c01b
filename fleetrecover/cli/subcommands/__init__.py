"""One module for each group of commands. Each has its own Typer app, which `cli.root` mounts."""
