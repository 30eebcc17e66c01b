"""`fleetrecover lab …`: manage a local practice cluster. Results go to stdout, and progress to stderr."""

import json
import os
import shlex
import sys
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.cells import cell_len, set_cell_size

import fleetrecover.lab as rehearsal
from fleetrecover.cli.group import CommandGroup
from fleetrecover.cli.params import KubernetesVersion
from fleetrecover.errors import UsageError
from fleetrecover.lab.breaks import BREAKAGES, FAULTS
from fleetrecover.lab.layout import MAX_NODES
from fleetrecover.lab.packages import DEFAULT_VERSION, choose_etcd_version
from fleetrecover.language import _, join_text, translate
lazy from fleetrecover.lab.control_plane import kubeconfig_path
lazy from fleetrecover.lab.fleet import LabStatus

app = typer.Typer(
    help=_("A practice cluster on this machine: real sshd and etcd on every host, run by dockerd or systemd."),
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    add_completion=False,
    no_args_is_help=True,
    cls=CommandGroup,
)

Name = Annotated[str, typer.Option("--name", metavar="NAME", help=_("The lab's name; several labs can run at once."))]
Binaries = Annotated[
    Path | None,
    typer.Option("--etcd-binaries", metavar="DIR", help=_("Use the etcd and etcdctl in DIR instead of --etcd.")),
]


def _print_to_stderr(text: str) -> None:
    print(translate(text), file=sys.stderr, flush=True)


@app.command()
def up(
    name: Name = "lab",
    nodes: Annotated[int, typer.Option("--nodes", metavar="N", min=1, max=MAX_NODES, help=_("How many hosts."))] = 3,
    etcd: Annotated[str, typer.Option("--etcd", help=_("etcd's version."), metavar="VERSION")] = DEFAULT_VERSION,
    etcd_binaries: Binaries = None,
    kubernetes: Annotated[bool, typer.Option("--kubernetes", help=_("Add mock control plane containers."))] = False,
    runtime: Annotated[
        str,
        typer.Option(
            "--runtime",
            metavar="KIND",
            help=_(
                "What runs etcd: docker, docker-systemd, podman, systemd, debian, static-pod, static-pod-docker, cri-o, k3s"
                " or rke2. KIND,KIND,…"
                " sets one for each host."
            ),
        ),
    ] = "docker",
    kubernetes_version: KubernetesVersion = "",
) -> None:
    """Build hosts and a healthy cluster; print the path of its hosts.toml."""
    version = choose_etcd_version(etcd, etcd_binaries)
    lab = rehearsal.Lab.up(
        name,
        nodes,
        version,
        progress=_print_to_stderr,
        kubernetes=kubernetes,
        runtime=runtime,
        kubernetes_version=kubernetes_version,
    )
    print(lab.inventory)
    for line in (
        "next:",
        f"  export FLEETRECOVER_INVENTORY={lab.inventory}",
        *([f"  export KUBECONFIG={kubeconfig_path(lab.state)}"] if kubernetes_version else []),
        "  fleetrecover diagnose",
        _("then break it and recover it:"),
        f"  fleetrecover lab break {lab.hosts[-1].name} wipe --name {name}",
        "  fleetrecover recover",
    ):
        _print_to_stderr(line)


@app.command()
def down(
    name: Name = "lab",
    everything: Annotated[bool, typer.Option("--all", help=_("Every lab on this machine."))] = False,
) -> None:
    """Remove a lab, including anything left by an interrupted `up`."""
    for each in rehearsal.Lab.names() if everything else [name]:
        rehearsal.Lab.clear(each)
        _print_to_stderr(_("lab {item} removed", item=each))


@app.command()
def status(
    name: Name = "lab",
    as_json: Annotated[bool, typer.Option("--json", help=_("One JSON document on stdout."))] = False,
) -> None:
    """Show every host as it is now."""
    now = rehearsal.Lab.load(name).status()
    print(json.dumps(lab_status_document(now), indent=2) if as_json else format_status_table(now))


def lab_status_document(lab_status: LabStatus) -> dict[str, Any]:
    """Return `lab status --json`. `dockerd` is true if the host runs Docker and its daemon responds."""
    hosts = [{**asdict(host), "dockerd": host.dockerd} for host in lab_status.hosts]
    return {"schema": 1, **asdict(lab_status), "hosts": hosts}


def format_status_table(lab_status: LabStatus) -> str:
    """Format the status as a plain-text table."""
    rows = [(_("HOST"), _("ADDRESS"), _("POWER"), _("CABLE"), _("RUNTIME"), "ETCD")]
    for host in lab_status.hosts:
        etcd = (
            (_("{etcd}, healthy", etcd=host.etcd) if host.healthy else _("{etcd}, not healthy", etcd=host.etcd))
            if host.etcd == "running"
            else host.etcd
        )
        power = "off" if host.pid is None else "on"
        rows.append((host.name, host.address, power, host.cable, host.runtime, etcd))
    shown = [[translate(cell) for cell in row] for row in rows]
    widths = [max(cell_len(row[column]) for row in shown) for column in range(len(shown[0]))]
    lines = ["  ".join(set_cell_size(*cell) for cell in zip(row, widths, strict=True)).rstrip() for row in shown]
    return join_text(
        "\n",
        [
            translate(
                _(
                    "lab {lab}: etcd {version}, {inventory}",
                    lab=lab_status.name,
                    version=lab_status.version,
                    inventory=lab_status.inventory,
                )
                if lab_status.complete
                else _(
                    "lab {lab} (not finished): etcd {version}, {inventory}",
                    lab=lab_status.name,
                    version=lab_status.version,
                    inventory=lab_status.inventory,
                )
            ),
            *lines,
        ],
    )


@app.command(context_settings={"ignore_unknown_options": True})
def ssh(
    host: Annotated[str, typer.Argument(help="etcd1, etcd2, …")],
    command: Annotated[list[str] | None, typer.Argument(help=_("What to run there, after --."))] = None,
    name: Name = "lab",
    user: Annotated[str, typer.Option("--user", metavar="USER", help=_("root, ops (may sudo) or nosudo."))] = "root",
) -> None:
    """Log in to a host, or run a command there."""
    words = command or []  # one argument is a shell command line; several are quoted as an argument list
    argv = rehearsal.Lab.load(name).ssh_argv(host, *(words if len(words) < 2 else [shlex.join(words)]), user=user)
    sys.stdout.flush()
    os.execvp(argv[0], argv)  # this process becomes ssh


@app.command(name="break")
def break_(
    host: Annotated[str, typer.Argument(help="etcd1, etcd2, …")],
    what: Annotated[str, typer.Argument(help=translate(_("One of: {faults}.", faults=", ".join(FAULTS))))],
    name: Name = "lab",
) -> None:
    """Inject a fault on a host, or clear one."""
    if what not in BREAKAGES:
        raise UsageError(
            _("unknown fault {fault!r}", fault=what), hint=_("one of: {choices}", choices=", ".join(FAULTS))
        )
    BREAKAGES[what](rehearsal.Lab.load(name, progress=_print_to_stderr), host)
    _print_to_stderr(_("{host}: {fault} done", host=host, fault=what))
