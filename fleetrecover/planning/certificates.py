"""Plan the installation of the certificates that another host, `--like cluster.rkestate` or the database supplies."""

from collections.abc import Sequence

from fleetrecover import steps as s
from fleetrecover.cluster.instances import own_container
from fleetrecover.facts import Definition, NodeFacts
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.ownership import SUBORDINATE, choose_data_owner
from fleetrecover.runtime import runs_as_non_root

_AFTER_THE_FENCE = (
    s.BackUpData,
    s.KeepElsewhere,
    s.ResetInIsolation,
    s.BootSeed,
    s.BumpSeed,
    s.InstallRestored,
    s.AddMember,
)
_STARTS = (s.StartOriginal, s.StartRebuilt, s.StartNew, s.Join, s.AwaitQuorum)


def with_certificates_stage(
    ctx: PlanContext, stages: Sequence[s.Stage | None], model: Definition | None = None
) -> list[s.Stage | None]:
    """Add the stage that installs the supplied certificates. `model` is the definition if no host has an instance.

    It comes before any data is moved or started, and after the fence: a crash-looping etcd would start as soon as it has them.
    """
    instances = [own for node in ctx.survey.nodes if (own := own_container(ctx.survey, node)) is not None]
    steps = []
    for node in ctx.reachable_nodes:
        if node.supplied_files and node.name not in ctx.left_out:
            own = own_container(ctx.survey, node) or next(iter(instances), None)
            owner = _choose_private_key_owner(own.spec if own is not None else model, node, ctx.survey.nodes)
            source = node.donor or node.stored_state or ctx.options.like or ""
            steps.append(
                s.InstallCertificates(
                    *ctx.step_location(node),
                    source=source,
                    files=node.supplied_files,
                    owner=owner,
                    from_host=bool(node.donor),
                )
            )
    for source in dict.fromkeys(step.source for step in steps):
        hosts = ", ".join(step.node for step in steps if step.source == source)
        ctx.notes.append(
            _(
                "the certificates that are missing on {hosts} are copied from {source}. No file is overwritten",
                hosts=hosts,
                source=source,
            )
        )
    title = _("Install the missing certificates")
    installing = s.build_stage("certificates", title, [[step] for step in steps], [step.node for step in steps])
    at = next(
        (at for at, part in enumerate(stages) if part is not None and _must_follow_certificates(part)), len(stages)
    )
    return [*stages[:at], installing, *stages[at:]]


def _choose_private_key_owner(definition: Definition | None, node: NodeFacts, others: Sequence[NodeFacts]) -> str:
    """Return the owner of a private key: empty for root, unless the definition or its image names a user.

    The owner of a data directory may be anybody, as after a copy by hand. test_a_key_is_roots_unless_etcd_has_a_user
    """
    owner = choose_data_owner(definition, node, others)
    uid = owner.partition(":")[0]
    is_remapped_root = uid.isdecimal() and int(uid) >= SUBORDINATE and owner == choose_data_owner(definition, node, ())
    return owner if is_remapped_root or (definition is not None and runs_as_non_root(definition)) else ""


def _must_follow_certificates(part: s.Stage) -> bool:
    """Return whether the certificates are installed before this stage. A repair fences and backs up in one stage."""
    fences = any(isinstance(step, s.Fence) for step in part.steps)
    later = _STARTS if fences else _AFTER_THE_FENCE + _STARTS
    return any(isinstance(step, later) for step in part.steps)
