"""`history` and `undelete`: see what was deleted, and bring it back into the running cluster."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING, Annotated, TypeVar

import typer

from fleetrecover.cli.context import ask, moment_of, open_fleet, print_json, say, settings
from fleetrecover.cli.params import At, Yes
from fleetrecover.errors import Degraded, UsageError
from fleetrecover.language import _

if TYPE_CHECKING:
    from fleetrecover.cluster.objects import ObjectName
    from fleetrecover.flows.history import OpenHistory
    from fleetrecover.flows.undelete import UndeleteReport
    from fleetrecover.planning.undelete import Wanted

app = typer.Typer()
_T = TypeVar("_T", str, int)

_Namespace = Annotated[
    list[str] | None,
    typer.Option("--namespace", "-n", metavar="NS", help=_("A Kubernetes namespace, or that of --object. Repeatable.")),
]
_Object = Annotated[
    list[str] | None,
    typer.Option("--object", metavar="KIND/NS/NAME", help=_("An object, also as KIND/NAME. Repeatable.")),
]
_Prefix = Annotated[str | None, typer.Option("--prefix", metavar="P", help=_("The keys that start with P."))]
_SNAPSHOTS = _("`fleetrecover snapshot list` shows the snapshots; --from takes the objects from one of them")


def _progress(_what: str, done: int, whole: int) -> None:
    settings.waits.moved(done, whole)


@app.command()
def history(
    namespace: _Namespace = None,
    prefix: _Prefix = None,
    since: Annotated[
        str | None,
        typer.Option(
            "--since", metavar="REVISION|TIME", help=_("Leave out earlier deletions, and also list overwrites.")
        ),
    ] = None,
    named: _Object = None,
) -> None:
    """Show the moments that can be reached, and the latest deletions (changes no key).

    With --object, list that object's versions instead, without their values.
    """
    from fleetrecover.flows._earlier_snapshots import advice_for_objects, advising_snapshots
    from fleetrecover.flows.history import history_reader
    from fleetrecover.flows.undelete_selection import UndeleteOptions
    from fleetrecover.planning.undelete import Wanted
    from fleetrecover.survey.collect import take_survey

    start = moment_of(since, "--since")
    if named and prefix is not None:
        raise UsageError(_("give one of --namespace, --object and --prefix"))
    names = _object_names(_listed(named), _listed(namespace))
    with open_fleet() as (fleet, transport):
        events, survey = settings.events(fleet), take_survey(fleet, transport, logs=False)
        with history_reader(survey, transport, events, _progress) as reader:
            opened = reader.widest()
            first = opened.since(start) if start is not None else 0
            if names:
                wanted, *more = (Wanted(object=name) for name in names)
                options = UndeleteOptions(wanted, more=tuple(more))
                with advising_snapshots(reader, opened, options):
                    _show_versions(fleet.cluster, opened, names, first)
                if not settings.json and (advice := advice_for_objects(reader, opened, options)):
                    say(advice)
            else:
                _show_deletions(
                    fleet.cluster,
                    opened,
                    _listed(namespace),
                    os.fsencode(prefix or ""),
                    None if start is None else first,
                )


def _show_deletions(cluster: str, opened: OpenHistory, namespaces: list[str], prefix: bytes, since: int | None) -> None:
    from fleetrecover.cluster._changes import overwrites_in
    from fleetrecover.cluster.deletions import Scope, deletions_in
    from fleetrecover.cluster.objects import namespace_of
    from fleetrecover.diagnosis.terminating import terminating
    from fleetrecover.report.history import history_document, print_history

    scope = Scope(tuple(filter(None, namespaces)), prefix, since or 0)
    overwrites = None if since is None else overwrites_in(opened.keys, scope)
    found = deletions_in(opened.keys, opened.clock, scope)
    begun = [each for each in terminating(opened.keys) if each.key.startswith(prefix)]
    if scope.namespaces:  # their volumes are in no namespace
        begun = [each for each in begun if namespace_of(each.key) in ("", *namespaces)]
    if opened.failure and not (found or begun or overwrites) and scope.since < opened.keys.first:
        raise opened.refusal(_("the earlier history cannot be read, and may have deletions"), _SNAPSHOTS)
    if settings.json:
        print_json(history_document(cluster, opened, found, begun, scope=scope, overwrites=overwrites))
    else:
        print_history(
            settings.out,
            cluster,
            opened,
            found,
            whole=settings.verbose,
            begun=begun,
            scope=scope,
            overwrites=overwrites,
        )


def _show_versions(cluster: str, opened: OpenHistory, names: list[ObjectName], first: int) -> None:
    from fleetrecover.cluster.object_lookup import find_object, versions_of
    from fleetrecover.report.history import print_versions, versions_document

    versions = {}
    for name in names:
        key = find_object(opened.keys, name)
        if key is None:
            raise opened.refusal(_("{name} is not in the history", name=name), _SNAPSHOTS)
        versions[key] = [each for each in versions_of(opened.keys, key) if each.revision >= first]
    if settings.json:
        print_json(versions_document(cluster, opened, versions))
    else:
        print_versions(settings.out, cluster, opened, versions, whole=settings.verbose)


@app.command()
def undelete(
    namespace: _Namespace = None,
    named: _Object = None,
    prefix: _Prefix = None,
    at: At = None,
    snapshot: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="SNAPSHOT",
            help=_("Take the keys from this snapshot alone, or lost writes from a backup."),
        ),
    ] = None,
    yes: Yes = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help=_("List the objects, but change nothing."))] = False,
    deletion: Annotated[
        list[int] | None,
        typer.Option(
            "--deletion", metavar="REVISION", min=1, help=_("The row of `history` with this revision. Repeatable.")
        ),
    ] = None,
    replace: Annotated[
        bool, typer.Option("--replace", help=_("Also replace objects that were made again or overwritten."))
    ] = False,
    include: Annotated[
        list[str] | None,
        typer.Option("--include", metavar="KIND/NS/NAME", help=_("Also this object, in its last version. Repeatable.")),
    ] = None,
    without_dependencies: Annotated[
        bool,
        typer.Option(
            "--without-dependencies", help=_("Go on although a claim, Secret, ConfigMap or owner is missing.")
        ),
    ] = False,
) -> None:
    """Bring a deleted namespace, object or prefix back into the running cluster.

    The default moment is just before the last deletion began. The controller managers pause if needed. Run it again to resume.
    """
    from fleetrecover.flows import undelete as flow
    from fleetrecover.flows.undelete_selection import UndeleteOptions
    from fleetrecover.report.history import print_undelete_plan, print_undeleted, undelete_document

    dated = at is not None or snapshot is not None
    rows = _listed(deletion)
    wanted, *more = _wanted(
        _listed(namespace), _listed(named), prefix, bool(rows), dated=dated, backup=_is_backup(snapshot)
    )
    options = UndeleteOptions(
        wanted,
        at=moment_of(at, "--at"),
        snapshot=snapshot or "",
        dry_run=dry_run,
        more=tuple(more),
        deletion=rows[0] if rows else 0,
        replace=replace,
        more_deletions=tuple(rows[1:]),
        include=tuple(_object_names(_listed(include), [], "--include")),
        without_dependencies=without_dependencies,
    )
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


def _listed(given: list[_T] | _T | None) -> list[_T]:
    """Return the distinct values of an option. A program that calls the command's function may pass a single one."""
    if given is None:
        return []
    return list(dict.fromkeys(given)) if isinstance(given, list | tuple) else [given]


def _object_names(named: list[str], namespaces: list[str], option: str = "--object") -> list[ObjectName]:
    """Parse each --object. As in kubectl, --namespace then says where it is. Raises UsageError."""
    from fleetrecover.cluster.objects import ObjectName

    names = []
    for text in named:
        parts = text.split("/")
        if len(parts) not in (2, 3) or not all(parts):
            raise UsageError(_("{option} {text}: write it as KIND/NS/NAME or KIND/NAME", option=option, text=text))
        kind, *own, name = parts
        places = {*own, *namespaces}
        if len(places) > 1:
            raise UsageError(
                _("--object {text}: it cannot be in several namespaces", text=text),
                hint=_("leave --namespace out, and write each object as KIND/NS/NAME"),
            )
        names.append(ObjectName(kind, "".join(places), name))
    return names


def _is_backup(source: str | None) -> bool:
    """Return whether --from has the form of a run's backup, NODE:/PATH/original."""
    return re.fullmatch(r"[^/:]+:/.*/(original|discarded-[^/]+)/?", source or "") is not None


def _wanted(
    namespaces: list[str], named: list[str], prefix: str | None, deletion: bool, *, dated: bool, backup: bool
) -> list[Wanted]:
    """Validate the options that say what to bring back. Raises UsageError."""
    from fleetrecover.cluster.objects import ObjectName
    from fleetrecover.planning.undelete import Wanted

    hint = _("`fleetrecover history` lists the deletions")
    if deletion and dated:
        raise UsageError(_("--deletion has its own moment, so it takes neither --at nor --from"), hint=hint)
    selectors = bool(namespaces or named) + (prefix is not None)
    if (deletion or backup) and not selectors:
        return [Wanted()]
    if deletion and prefix is not None and namespaces and all(namespaces) and not named:  # as `history` takes both
        return [Wanted(namespace, prefix=os.fsencode(prefix)) for namespace in namespaces]
    if selectors != 1 or "" in namespaces:
        raise UsageError(_("give one of --namespace, --object and --prefix"), hint=hint)
    if prefix is not None:
        if not (dated or deletion):
            raise UsageError(_("--prefix needs --at or --from"), hint=hint)
        return [Wanted(prefix=os.fsencode(prefix))]
    if not named:
        return [Wanted(namespace) for namespace in namespaces]
    wanted = []
    for name in _object_names(named, namespaces):
        if ObjectName("namespaces", name.namespace, name.name).is_meant_by(name):
            wanted.append(Wanted(name.name))  # `kubectl delete ns/shop` took its contents too
        else:
            wanted.append(Wanted(object=name))
    return wanted
