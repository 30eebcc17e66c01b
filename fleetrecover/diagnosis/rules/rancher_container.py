"""Findings about Rancher's single container, which is never stopped or started, and the way to recover its data."""

from collections.abc import Iterator
from dataclasses import replace

from fleetrecover.cluster.instances import describe_instance, own_container
from fleetrecover.cluster.obstacles import unresolved_exit_error
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.rules.damage import damage_finding
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.language import N_, _
from fleetrecover.runtime import STANDS_IN_FOR, has_etcd_program, is_rancher, manual, manual_commands_of, runtime_of

STAND_IN = "rancher-etcd"
"""The name of the plain etcd container that runs on Rancher's data during a recovery."""

RANCHER_STOPPED = FindingType(
    "rancher-stopped",
    Severity.WARNING,
    N_("{node}: Rancher is stopped, and the temporary {instance} serves its data"),
    N_("`{command}` gives the data back to Rancher"),
    degrades=False,
    headline=True,
)


def rancher_advice(survey: Survey, node: NodeFacts, container: Container) -> str:
    """Return the way on for an etcd inside Rancher's container: start it, or recover its files in a plain container."""
    manual_commands = manual_commands_of(survey.fleet, node)
    if node.status is not None or container.data_path is None or node.data is None or not node.data.has_member:
        return ""
    if node.log is not None and not node.damage and (node.wrapper_failed or not unresolved_exit_error(node)):
        if container.is_running:
            return _("`{logs}` shows why", logs=OnHost(survey.fleet, node.host, manual_commands.logs(container.name)))
        return _(
            "`{start}`",
            start=OnHost(survey.fleet, node.host, manual.start_instance_command(manual_commands, container.name)),
        )
    own_image = has_etcd_program(container)
    cli = runtime_of(survey.fleet, node.host).cli
    swap = manual.swap_rancher_for_plain_etcd(
        manual_commands, cli, container, STAND_IN, container.image if own_image else "IMAGE"
    )
    steps = _(
        "stop Rancher and give its data to a plain etcd: `{swap}`. Then run `{recover}`. Once the cluster is healthy, "
        "`{diagnose}` prints the command that starts Rancher again",
        swap=OnHost(survey.fleet, node.host, swap),
    )
    if own_image:
        return steps
    return _(
        "{steps}. Rancher's image has no etcd program, so IMAGE must be an image of etcd {version}",
        steps=steps,
        version=_describe_data_version(node),
    )


def damaged_rancher_finding(survey: Survey) -> Finding | None:
    """Return the damage that keeps Rancher's etcd down. Every remedy needs the plain etcd first, so that is the advice."""
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is not None and is_rancher(own.spec) and node.damage and node.status is None:
            return replace(damage_finding(survey, node), headline=True).with_advice(rancher_advice(survey, node, own))
    return None


def _describe_data_version(node: NodeFacts) -> str:
    """Return the minor version of etcd that has written the data."""
    written = node.db.cluster_version if node.db is not None else ""
    if not written and node.log is not None:
        written = node.log.configuration_at_end.cluster_version
    return written.rpartition(".")[0] if written else _("in the version that Rancher's log names")


def temporary_rancher_etcd_findings(survey: Survey) -> Iterator[Finding]:
    """Report a healthy etcd that only stands in for Rancher's."""
    for node in survey.healthy_nodes:
        own = own_container(survey, node)
        if own is None or any(node.open_run_dirs()):
            continue
        if rancher := own.labels.get(STANDS_IN_FOR):
            back = manual.switch_back_to_rancher(manual_commands_of(survey.fleet, node), own.name, rancher)
            command = OnHost(survey.fleet, node.host, back)
            yield RANCHER_STOPPED.build_finding(
                node.name, instance=describe_instance(survey, node, own), command=command
            )
