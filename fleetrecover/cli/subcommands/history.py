"""`history` and `undelete`: see what was deleted, and bring it back into the running cluster."""

import os
import re
from typing import Annotated

import typer

from fleetrecover.cli.context import (
    open_fleet,
    parse_moment_option,
    print_json,
    print_message,
    require_confirmation,
    settings,
)
from fleetrecover.cli.params import At, Yes
from fleetrecover.errors import Degraded, UsageError
from fleetrecover.language import _
from fleetrecover.next_steps import NO_ADVICE, as_advice
lazy from fleetrecover.flows.history import OpenHistory, open_history_reader
lazy from fleetrecover.flows.undelete import flow
lazy from fleetrecover.flows.undelete.advice import add_snapshot_advice_on_error, earlier_snapshot_advice
lazy from fleetrecover.flows.undelete.flow import UndeleteReport
lazy from fleetrecover.flows.undelete.selection import UndeleteOptions
lazy from fleetrecover.history.deletions import Scope, list_deletions_in_scope
lazy from fleetrecover.history.object_lookup import find_object_key, list_object_versions
lazy from fleetrecover.history.overwrites import find_overwrites
lazy from fleetrecover.history.terminating import list_terminating_objects
lazy from fleetrecover.history.undelete.history_listing import build_deletion_listing
lazy from fleetrecover.history.undelete.planner import Wanted
lazy from fleetrecover.kubernetes.objects import ObjectName, namespace_of
lazy from fleetrecover.report.history import (
    history_advice,
    history_document,
    print_history,
    print_undelete_plan,
    print_undelete_result,
    print_versions,
    replace_advice,
    undelete_document,
    versions_document,
)
lazy from fleetrecover.survey import collect

app = typer.Typer()

_Namespace = Annotated[
    list[str] | None,
    typer.Option("--namespace", "-n", metavar="NS", help=_("A Kubernetes namespace, or that of --object. Repeatable.")),
]
_Object = Annotated[
    list[str] | None,
    typer.Option("--object", metavar="KIND/NS/NAME", help=_("An object, also as KIND/NAME. Repeatable.")),
]
_Prefix = Annotated[str | None, typer.Option("--prefix", metavar="P", help=_("The keys that start with P."))]
_SNAPSHOTS = _("`{snapshot_list}` shows the snapshots; --from takes the objects from one of them")


def _report_transfer_progress(_what: str, done: int, total: int) -> None:
    settings.waits.record_bytes(done, total)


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
    """Show the latest deletions, and how far back `undelete` can go (changes no key).

    With --object, list that object's versions instead, without their values.
    """
    start = parse_moment_option(since, "--since")
    if named and prefix is not None:
        raise UsageError(_("give one of --namespace, --object and --prefix"))
    names = _parse_object_names(_distinct_option_values(named), _distinct_option_values(namespace))
    with open_fleet() as (fleet, transport):
        events, survey = settings.build_progress_reporter(fleet), collect.take_survey(fleet, transport, logs=False)
        with open_history_reader(survey, transport, events, _report_transfer_progress) as reader:
            opened = reader.open_longest_history()
            first = opened.first_revision_since(start) if start is not None else 0
            if names:
                wanted, *more = (Wanted(object=name) for name in names)
                options = UndeleteOptions(wanted, more=tuple(more))
                with add_snapshot_advice_on_error(reader, opened, options):
                    _print_object_versions(fleet.cluster, opened, names, first)
                if not settings.json and (advice := earlier_snapshot_advice(reader, opened, options)):
                    print_message(advice)
            else:
                _find_and_print_deletions(
                    fleet.cluster,
                    opened,
                    _distinct_option_values(namespace),
                    os.fsencode(prefix or ""),
                    None if start is None else first,
                )


def _find_and_print_deletions(
    cluster: str, open_history: OpenHistory, namespaces: list[str], prefix: bytes, since: int | None
) -> None:
    scope = Scope(tuple(filter(None, namespaces)), prefix, since or 0)
    overwrites = None if since is None else find_overwrites(open_history.keys, scope)
    found = list_deletions_in_scope(open_history.keys, open_history.clock, scope)
    begun = [each for each in list_terminating_objects(open_history.keys) if each.key.startswith(prefix)]
    if scope.namespaces:  # their volumes are in no namespace
        begun = [each for each in begun if namespace_of(each.key) in ("", *namespaces)]
    if open_history.failure and not (found or begun or overwrites) and scope.since < open_history.keys.first:
        raise open_history.build_out_of_range_error(
            _("the earlier history cannot be read, and may have deletions"), _SNAPSHOTS
        )
    if settings.json:
        advice = history_advice(open_history, build_deletion_listing(open_history.keys, found, begun, scope), scope)
        print_json(history_document(cluster, open_history, found, begun, scope=scope, overwrites=overwrites), advice)
    else:
        print_history(
            settings.out,
            cluster,
            open_history,
            found,
            verbose=settings.verbose,
            begun=begun,
            scope=scope,
            overwrites=overwrites,
        )


def _print_object_versions(cluster: str, open_history: OpenHistory, names: list[ObjectName], first: int) -> None:
    versions = {}
    for name in names:
        key = find_object_key(open_history.keys, name)
        if key is None:
            raise open_history.build_out_of_range_error(_("{name} is not in the history", name=name), _SNAPSHOTS)
        versions[key] = [each for each in list_object_versions(open_history.keys, key) if each.revision >= first]
    if settings.json:
        print_json(versions_document(cluster, open_history, versions))
    else:
        print_versions(settings.out, cluster, open_history, versions, verbose=settings.verbose)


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
    dated = at is not None or snapshot is not None
    rows = _distinct_option_values(deletion)
    wanted, *more = _parse_undelete_selectors(
        _distinct_option_values(namespace),
        _distinct_option_values(named),
        prefix,
        bool(rows),
        has_moment=dated,
        is_from_backup=_is_backup_path(snapshot),
    )
    options = UndeleteOptions(
        wanted,
        at=parse_moment_option(at, "--at"),
        snapshot=snapshot or "",
        dry_run=dry_run,
        more=tuple(more),
        deletion=rows[0] if rows else 0,
        replace=replace,
        more_deletions=tuple(rows[1:]),
        include=tuple(_parse_object_names(_distinct_option_values(include), [], "--include")),
        without_dependencies=without_dependencies,
    )
    with open_fleet() as (fleet, transport):

        def confirm(planned: UndeleteReport) -> None:
            print_undelete_plan(settings.err, fleet.cluster, planned, verbose=settings.verbose)
            require_confirmation(fleet.cluster, yes)

        report = flow.undelete_keys(
            flow.UndeleteEnvironment(
                fleet, transport, settings.build_progress_reporter(fleet), confirm, _report_transfer_progress
            ),
            options,
        )
    if settings.json:
        is_replaceable = any(not each.protected for each in report.plan.conflicts)
        print_json(
            undelete_document(fleet.cluster, report),
            as_advice(*replace_advice(report.plan)) if is_replaceable else NO_ADVICE,
        )
    elif dry_run:
        print_undelete_plan(settings.out, fleet.cluster, report, verbose=settings.verbose)
        print_message(_("Dry run: nothing was changed."))
    else:
        print_undelete_result(settings.out, report, verbose=settings.verbose)
    if report.plan.is_partial and not dry_run:
        raise typer.Exit(Degraded.code)


def _distinct_option_values[T: (str, int)](option_value: list[T] | T | None) -> list[T]:
    """Return the distinct values of an option. A program that calls the command's function may pass a single one."""
    if option_value is None:
        return []
    return list(dict.fromkeys(option_value)) if isinstance(option_value, list | tuple) else [option_value]


def _parse_object_names(object_options: list[str], namespaces: list[str], option: str = "--object") -> list[ObjectName]:
    """Parse each --object. As in kubectl, --namespace then says where it is. Raises UsageError."""
    names = []
    for text in object_options:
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


def _is_backup_path(source: str | None) -> bool:
    """Return whether --from has the form of a run's backup, NODE:/PATH/original."""
    return re.fullmatch(r"[^/:]+:/.*/(original|discarded-[^/]+)/?", source or "") is not None


def _parse_undelete_selectors(
    namespaces: list[str],
    object_options: list[str],
    prefix: str | None,
    has_deletion: bool,
    *,
    has_moment: bool,
    is_from_backup: bool,
) -> list[Wanted]:
    """Validate the options that say what to bring back. Raises UsageError."""
    hint = _("`{history}` lists the deletions")
    if has_deletion and has_moment:
        raise UsageError(_("--deletion has its own moment, so it takes neither --at nor --from"), hint=hint)
    selectors = bool(namespaces or object_options) + (prefix is not None)
    if (has_deletion or is_from_backup) and not selectors:
        return [Wanted()]
    # `history` accepts a prefix together with namespaces too.
    if has_deletion and prefix is not None and namespaces and all(namespaces) and not object_options:
        return [Wanted(namespace, prefix=os.fsencode(prefix)) for namespace in namespaces]
    if selectors != 1 or "" in namespaces:
        raise UsageError(_("give one of --namespace, --object and --prefix"), hint=hint)
    if prefix is not None:
        if not (has_moment or has_deletion):
            raise UsageError(_("--prefix needs --at or --from"), hint=hint)
        return [Wanted(prefix=os.fsencode(prefix))]
    if not object_options:
        return [Wanted(namespace) for namespace in namespaces]
    wanted = []
    for name in _parse_object_names(object_options, namespaces):
        if ObjectName("namespaces", name.namespace, name.name).matches_kubectl_name(name):
            wanted.append(Wanted(name.name))  # `kubectl delete ns/shop` took its contents too
        else:
            wanted.append(Wanted(object=name))
    return wanted
