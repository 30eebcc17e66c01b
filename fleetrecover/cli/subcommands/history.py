"""`history` and `undelete`: see what was deleted, and bring it back into the running cluster."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Annotated

import typer

from fleetrecover.cli.context import ask, moment_of, open_fleet, print_json, say, settings
from fleetrecover.cli.params import At, Yes
from fleetrecover.errors import Degraded, UsageError
from fleetrecover.language import _

if TYPE_CHECKING:
    from fleetrecover.flows.undelete import UndeleteReport
    from fleetrecover.planning.undelete import Wanted

app = typer.Typer()

_Namespace = Annotated[str | None, typer.Option("--namespace", "-n", metavar="NS", help=_("A Kubernetes namespace."))]
_Prefix = Annotated[str | None, typer.Option("--prefix", metavar="P", help=_("The keys that start with P."))]


def _progress(_what: str, done: int, whole: int) -> None:
    settings.waits.moved(done, whole)


@app.command()
def history(
    namespace: _Namespace = None,
    prefix: _Prefix = None,
    since: Annotated[
        str | None, typer.Option("--since", metavar="REVISION|TIME", help=_("Leave out earlier deletions."))
    ] = None,
) -> None:
    """Show the moments that can be reached, and the latest deletions (read only)."""
    from fleetrecover.cluster.deletions import deletions
    from fleetrecover.flows.history import history_reader
    from fleetrecover.report.history import history_document, print_history
    from fleetrecover.survey.collect import take_survey

    start = moment_of(since, "--since")
    with open_fleet() as (fleet, transport):
        events, survey = settings.events(fleet), take_survey(fleet, transport, logs=False)
        with history_reader(survey, transport, events, _progress) as reader:
            opened = reader.widest()
            first = opened.since(start) if start is not None else 0
            found = deletions(opened.keys, opened.clock, namespace or "", os.fsencode(prefix or ""))
            found = [each for each in found if each.ended >= first]
            if opened.failure and not found and first < opened.keys.first:
                hint = _("`fleetrecover snapshot list` shows the snapshots; --from takes the objects from one of them")
                raise opened.refusal(_("the earlier history cannot be read, and may have deletions"), hint)
    if settings.json:
        print_json(history_document(fleet.cluster, opened, found))
    else:
        print_history(settings.out, fleet.cluster, opened, found, whole=settings.verbose)


@app.command()
def undelete(
    namespace: _Namespace = None,
    named: Annotated[
        str | None,
        typer.Option("--object", metavar="KIND/NS/NAME", help=_("One object. KIND/NAME if it has no namespace.")),
    ] = None,
    prefix: _Prefix = None,
    at: At = None,
    snapshot: Annotated[
        str | None, typer.Option("--from", metavar="SNAPSHOT", help=_("Take the keys from this snapshot alone."))
    ] = None,
    yes: Yes = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help=_("List the objects, but change nothing."))] = False,
) -> None:
    """Bring a deleted namespace, object or prefix back into the running cluster.

    It only creates keys that are absent. The default moment is just before the last deletion began. Run it again to resume.
    """
    from fleetrecover.flows import undelete as flow
    from fleetrecover.report.history import print_undelete_plan, print_undeleted, undelete_document

    wanted = _wanted(namespace, named, prefix, dated=at is not None or snapshot is not None)
    options = flow.UndeleteOptions(wanted, moment_of(at, "--at"), snapshot or "", dry_run)
    with open_fleet() as (fleet, transport):

        def confirm(planned: UndeleteReport) -> None:
            print_undelete_plan(settings.err, fleet.cluster, planned, whole=settings.verbose)
            ask(fleet.cluster, yes)

        report = flow.undelete(
            flow.UndeleteEnvironment(fleet, transport, settings.events(fleet), confirm, _progress), options
        )
    if settings.json:
        print_json(undelete_document(fleet.cluster, report))
    elif dry_run:
        print_undelete_plan(settings.out, fleet.cluster, report, whole=settings.verbose)
        say(_("Dry run: nothing was changed."))
    else:
        print_undeleted(settings.out, report, whole=settings.verbose)
    if report.plan.is_partial and not dry_run:
        raise typer.Exit(Degraded.code)


def _wanted(namespace: str | None, named: str | None, prefix: str | None, *, dated: bool) -> Wanted:
    """Validate the options that say what to bring back. Raises UsageError."""
    from fleetrecover.cluster.objects import ObjectName
    from fleetrecover.planning.undelete import Wanted

    hint = _("`fleetrecover history` prints the command for the latest deletion")
    if sum(each is not None for each in (namespace, named, prefix)) != 1 or namespace == "":
        raise UsageError(_("give one of --namespace, --object and --prefix"), hint=hint)
    if prefix is not None:
        if not dated:
            raise UsageError(_("--prefix needs --at or --from"), hint=hint)
        return Wanted(prefix=os.fsencode(prefix))
    if named is None:
        return Wanted(namespace or "")
    parts = named.split("/")
    if len(parts) not in (2, 3) or not all(parts):
        raise UsageError(_("--object {text}: write it as KIND/NS/NAME or KIND/NAME", text=named), hint=hint)
    return Wanted(object=ObjectName(parts[0], "".join(parts[1:-1]), parts[-1]))
