"""`drill`: build a lab, break it and recover it."""

from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import build_recover_environment, open_fleet, print_json, print_message, settings
from fleetrecover.cli.params import Binaries, Interactive, KubernetesVersion, Method, Seed, build_recover_options
from fleetrecover.errors import UsageError
from fleetrecover.language import Ours, _, code_to_message, format_text
lazy from fleetrecover.cli.offline import plan_from_survey_file, print_saved_survey_diagnosis
lazy from fleetrecover.flows.recovery.flow import recover
lazy from fleetrecover.flows.verification import verify_cluster
lazy from fleetrecover.lab import drill as rehearsal
lazy from fleetrecover.lab.drill import DrillResult
lazy from fleetrecover.lab.packages import choose_etcd_version
lazy from fleetrecover.lab.practice import run_practice_drill
lazy from fleetrecover.records.results import RecoveryReport
lazy from fleetrecover.report.console import print_name_value_pairs, print_stages

app = typer.Typer()


@app.command()
def drill(
    nodes: Annotated[int, typer.Option("--nodes", metavar="N", min=2, max=7, help=_("How many hosts."))] = 3,
    etcd: Annotated[str, typer.Option("--etcd", metavar="VERSION", help=_("etcd's version."))] = "3.4.23",
    etcd_binaries: Binaries = None,
    lose: Annotated[
        int | None, typer.Option("--lose", metavar="N", help=_("Number of disks to lose. Default: a majority."))
    ] = None,
    method: Method = "auto",
    keep: Annotated[bool, typer.Option("--keep", help=_("Keep the lab afterwards."))] = False,
    name: Annotated[str, typer.Option("--name", metavar="NAME", help=_("The lab's name."))] = "drill",
    runtime: Annotated[
        str,
        typer.Option(
            "--runtime", metavar="KIND", help=_("What runs etcd: docker, systemd, static-pod or static-pod-docker.")
        ),
    ] = "docker",
    interactive: Interactive = False,
    seed: Seed = None,
    kubernetes_version: KubernetesVersion = "",
) -> None:
    """Build a real cluster on this machine, break it, recover it and verify the result."""
    _refuse_conflicting_options(seed, kubernetes_version, interactive=interactive)
    try:
        rehearsal.require_root()
    except UsageError:
        if not settings.json:
            _print_recorded_outage(rehearsal.EXAMPLE, method)
        raise
    if interactive:
        run_drill_and_print_score(
            seed, nodes=nodes, version=choose_etcd_version(etcd, etcd_binaries), name=name, retain_lab=keep
        )

    def recover_lab_cluster(inventory: Path, cluster: str) -> RecoveryReport:
        settings.inventory = inventory
        with open_fleet() as (fleet, transport):
            return recover(
                build_recover_environment(fleet, transport, cluster, "drill"),
                build_recover_options(None, None, None, method),
            )

    proof = rehearsal.run_drill(
        recover_lab_cluster,
        print_message,
        nodes=nodes,
        version=choose_etcd_version(etcd, etcd_binaries),
        lose=lose,
        leave_running=keep,
        name=name,
        runtime=runtime,
        kubernetes_version=kubernetes_version,
    )
    _print_drill_result(proof)


def _refuse_conflicting_options(seed: int | None, kubernetes_version: str, *, interactive: bool) -> None:
    if seed is not None and not interactive:
        raise UsageError(_("--seed needs --interactive"), hint="fleetrecover drill --interactive")
    if interactive and kubernetes_version:
        raise UsageError(_("--kubernetes-version does not work with --interactive"), hint=_("leave one of them out"))


def _print_recorded_outage(saved: Path, method: str) -> None:
    """Print the diagnosis of a recorded outage, and the stages of its recovery."""
    options = build_recover_options(None, None, None, method)
    print_message(_("No lab can be built here, so this is a recorded outage."))
    print_saved_survey_diagnosis(saved, options)
    _survey, _diagnosis, plan = plan_from_survey_file(saved, options)
    assert plan is not None  # the example has lost quorum
    settings.out.print()
    print_message(
        _("`recover` would run these stages. For the commands: `{plan}`", plan=Ours(("plan", "--from", str(saved))))
    )
    print_stages(settings.out, plan.stages)


def _print_drill_result(proof: DrillResult) -> None:
    if settings.json:
        print_json(proof.document)
    else:
        print_name_value_pairs(settings.out, _("The proof"), proof.rows)


def run_drill_and_print_score(seed: int | None, *, nodes: int, version: str, name: str, retain_lab: bool) -> None:
    """Run the drill in which the operator does the recovery, and print the score."""

    def list_failed_checks(inventory: Path) -> list[str]:
        settings.inventory = inventory
        with open_fleet() as (fleet, transport):
            return [
                format_text("{}: {}", code_to_message(check.name), check.detail)
                for check in verify_cluster(fleet, transport)[1].checks
                if not check.ok
            ]

    score = run_practice_drill(
        print_message, list_failed_checks, seed=seed, nodes=nodes, version=version, name=name, leave_running=retain_lab
    )
    if settings.json:
        print_json(score.document)
    else:
        print_name_value_pairs(settings.out, _("The score"), score.rows)
    raise typer.Exit(score.exit_code)
