"""Describe what a recovery does about the revision."""

from fleetrecover.language import _
from fleetrecover.planning.plan import RevisionAction, RevisionChange


def summarize_revision_change(change: RevisionChange, *, verbose: bool = True) -> str:
    """Return one line for the confirmation prompt. Only the `verbose` one has an amount that the plan has chosen."""
    match change.action:
        case RevisionAction.RAISE if verbose or change.requested:
            return _("raised by {bump:,}, so that Kubernetes and other clients reload their data", bump=change.bump)
        case RevisionAction.RAISE:
            return _("raised, so that Kubernetes and other clients reload their data")
        case RevisionAction.NONE:
            return "unchanged"
    return _("not raised: it may fall, so watchers need a restart")


def explain_revision_change(change: RevisionChange) -> str:
    """Return the decision with its reason, for a plan."""
    match change.action:
        case RevisionAction.RAISE if change.requested:
            return summarize_revision_change(change)
        case RevisionAction.RAISE:
            return _(
                "raised by {bump:,} because acknowledged writes may be missing. Older revisions are marked compacted, "
                "so every watcher lists again.",
                bump=change.bump,
            )
        case RevisionAction.NONE:
            return _("unchanged, because the survivor is provably complete.")
    return _("not raised. {revision_warning}", revision_warning=format_revision_warning(change))


def format_revision_warning(change: RevisionChange | None) -> str:
    """Return what the operator must do because the revision may have fallen; empty if nothing."""
    match change.action if change is not None else None:
        case RevisionAction.KEEP:
            return _(
                "The revision may be lower than clients have seen. Watchers then miss writes and keep stale objects, "
                "without any error. Restart kube-apiserver, then the controllers, kubelets and every other client "
                "that watches."
            )
        case RevisionAction.RESTART:
            return _(
                "This run was started without a bump, so the revision may be lower than clients have seen. It "
                "restarts the containers in [kubernetes] restart. Restart the kubelets and every other client that "
                "watches."
            )
    return ""
