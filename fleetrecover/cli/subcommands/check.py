"""`fleetrecover check`."""

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import open_fleet, open_fleet_transport, print_json, print_message, settings
from fleetrecover.errors import UsageError
from fleetrecover.language import Ours, _, format_text
lazy from fleetrecover.checks.cluster_row import worst_exit_code
lazy from fleetrecover.flows.check import check_cluster, check_clusters_in_directory
lazy from fleetrecover.flows.session import Environment
lazy from fleetrecover.flows.snapshot_trial import try_latest_snapshot
lazy from fleetrecover.report.checks import check_document, print_check_report
lazy from fleetrecover.report.clusters import advise_on_clusters, clusters_document, print_cluster_table
lazy from fleetrecover.report.metrics import Metrics
lazy from fleetrecover.util.files import write_private

app = typer.Typer()
READABLE = 0o644
"""The metrics file's mode. node_exporter runs as another user, and the file holds no secrets."""

WithoutHost = Annotated[
    str | None, typer.Option("--without", metavar="NAME", help=_("Check whether this host can be taken down safely."))
]
AllIn = Annotated[
    Path | None,
    typer.Option(
        "--all", metavar="DIR", help=_("Check every inventory (*.toml) in this directory, one row for each cluster.")
    ),
]
Textfile = Annotated[
    Path | None,
    typer.Option(
        "--prometheus", metavar="FILE", help=_("Write metrics for node_exporter's textfile collector (*.prom), too.")
    ),
]
WithTrial = Annotated[
    bool,
    typer.Option("--trial", help=_("Also restore the latest snapshot on one host, and start it without a network.")),
]


@app.command()
def check(
    without: WithoutHost = None, every: AllIn = None, prometheus: Textfile = None, trial: WithTrial = False
) -> None:
    """Check a healthy cluster for anything that would block a recovery (only --trial writes). Exit code 0, 10, 11 or 12."""
    if every is not None and without is not None:
        raise UsageError(_("--without asks about a host of one cluster, --all about many clusters; give one of them"))
    if every is not None and trial:
        raise UsageError(_("--trial tests the snapshot of one cluster, --all checks many clusters; give one of them"))
    if prometheus is not None and prometheus.suffix != ".prom":
        raise UsageError(
            _("--prometheus {prometheus}: node_exporter reads files called *.prom only", prometheus=prometheus),
            hint=format_text("{}", Ours(("check", "--prometheus", str(prometheus.with_suffix(".prom"))))),
        )
    raise typer.Exit(
        _check_all_clusters(every, prometheus)
        if every is not None
        else _check_one_cluster(without, prometheus, trial=trial)
    )


def _check_one_cluster(without: str | None, prometheus: Path | None, *, trial: bool) -> int:
    metrics = Metrics()
    with open_fleet() as (fleet, transport):
        run_trial = None
        if trial:
            env = Environment(fleet, transport, settings.build_progress_reporter(fleet))
            run_trial = partial(try_latest_snapshot, env)
        report = check_cluster(fleet, transport, without, run_trial=run_trial)
    metrics.add_report(report)
    _write_metrics_file(metrics.render(), prometheus)
    if settings.json:
        print_json(check_document(report), report.next_steps)
    else:
        print_check_report(settings.out, report, verbose=settings.verbose)
    return report.exit_code


def _check_all_clusters(directory: Path, prometheus: Path | None) -> int:
    metrics = Metrics()
    settings.inventory = None  # advice about one of these clusters must not name another inventory
    credentials = settings.credentials  # shared, so that a wrong password is not tried on every cluster
    rows = check_clusters_in_directory(
        directory, lambda fleet: open_fleet_transport(fleet, credentials), metrics.add_report
    )
    for row in rows:
        if not row.verdict:
            metrics.add_failure(row.cluster, row.exit_code)
    _write_metrics_file(metrics.render(), prometheus)
    if settings.json:
        print_json(clusters_document(rows), advise_on_clusters(rows))
    else:
        print_cluster_table(settings.out, rows)
    return worst_exit_code(rows)


def _write_metrics_file(text: str, path: Path | None) -> None:
    if path is not None:
        write_private(path, text, READABLE)
        print_message(_("written to {path}", path=path))
