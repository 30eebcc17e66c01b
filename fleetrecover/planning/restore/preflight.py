"""Refuse a restore while the old cluster may be serving, or if the snapshot does not belong here."""

import shlex
from collections.abc import Mapping

from fleetrecover.cluster.histories import find_nodes_ahead_of_cluster
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.versions import is_supported
from fleetrecover.diagnosis.rules.histories import ahead_of_cluster_finding
from fleetrecover.diagnosis.rules.members import access_denied_finding, leader_without_reads_finding
from fleetrecover.diagnosis.rules.reachability import unaccounted_voters_finding, unresponsive_finding
from fleetrecover.diagnosis.rules.unknown import absent_disk_findings
from fleetrecover.diagnosis.rules.versions import MANUAL_RECOVERY, SUPPORTED
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.language import Local, Rerun, _, format_commands, format_text, join_text, ngettext, pluralize
from fleetrecover.planning.restore.inputs import RestoreInputs, has_restore_moved_data, is_from_other_cluster
from fleetrecover.runtime import manual, uses_systemd_unit
from fleetrecover.shell.restore import RestoreTool
from fleetrecover.survivor.accounting import find_unaccounted_voters, find_unqueried_quorum
from fleetrecover.util.text import parse_version_numbers


def require_old_cluster_down(survey: Survey, inputs: RestoreInputs) -> None:
    """Raise Undetermined if a voter may be serving elsewhere, and Refused if the cluster is available or a disk is absent."""
    if has_restore_moved_data(inputs):
        return
    restore = inputs.replacing_command or Rerun(("snapshot", "restore", inputs.chosen.name, "--replace-living"))
    # A member that is not fenced could keep serving the old data beside the restored cluster.
    away = find_unaccounted_voters(survey, RecoverOptions(inputs.dead), inputs.members)
    hosts = {node.name for node in survey.nodes if not node.is_accessible} - inputs.dead
    missing = tuple(dict.fromkeys([*away, *sorted(hosts)]))
    if missing:
        so = ngettext(
            "{missing} is neither reachable nor declared dead, and may keep serving the old data",
            "{missing} are neither reachable nor declared dead, and may keep serving the old data",
            len(missing),
            missing=", ".join(missing),
        )
        again = shlex.join(word for word in restore.arguments if word != "--replace-living" or inputs.replace_living)
        found = unaccounted_voters_finding(survey, missing, inputs.members, so, dead=inputs.dead, command=again)
        raise Undetermined(_("{message}; nothing was changed", message=found.message), hint=found.next_steps)
    if inputs.replace_living:
        return

    def advise(first: str) -> str:
        return _("{advice}; to restore the snapshot anyway: `{restore}`", advice=first, restore=restore)

    living = [node.name for node in survey.healthy_nodes]
    better = find_nodes_ahead_of_cluster(survey)
    if better:
        raise Refused(
            _("{message}; nothing was changed", message=ahead_of_cluster_finding(survey, better).message),
            hint=advise(_("`{diagnose}` shows how to recover from that data", diagnose=Rerun(("diagnose",)))),
        )
    if living:
        raise Refused(
            _(
                "the cluster has quorum and is available ({hosts}), and a restore discards every write since the "
                "snapshot; nothing was changed",
                hosts=", ".join(living),
            ),
            hint=_("to restore the snapshot anyway: `{restore}`", restore=restore),
        )
    absent = next(absent_disk_findings(survey), None)
    if absent is not None:
        raise Refused.with_nothing_changed(absent.message, hint=advise(absent.advice))
    unresponsive = find_unqueried_quorum(survey, inputs.members)
    may_serve = (
        unresponsive_finding(survey, unresponsive)
        if unresponsive
        else leader_without_reads_finding(survey, inputs.members)
    )
    if may_serve is not None:
        may_serve = access_denied_finding(survey) or may_serve
        raise Undetermined.with_nothing_changed(may_serve.message, hint=advise(may_serve.advice))


def require_compatible_snapshot(survey: Survey, inputs: RestoreInputs) -> None:
    """Raise Refused for a snapshot that is from another cluster, or too new for an image.

    A snapshot is from another cluster if it shares no member id and no peer URL with this one. Names do not count,
    since RKE uses the same ones everywhere. Two clusters with the same peer URLs cannot be told apart.
    """
    chosen = inputs.chosen
    if has_restore_moved_data(inputs):
        return
    _require_compatible_versions(inputs)
    if not inputs.other_cluster and is_from_other_cluster(survey, inputs):
        theirs = join_text(
            ", ",
            (
                _("{member} at {peer_urls}", member=member.name or "?", peer_urls=", ".join(member.peer_urls))
                for member in chosen.members
            ),
        )
        raise Refused(
            _(
                "{snapshot} is from another cluster: none of its members ({others}) is known here; nothing was changed",
                snapshot=chosen.name,
                others=theirs,
            ),
            hint=_("if these hosts replace that cluster: --other-cluster"),
        )


def check_encryption_keys(inputs: RestoreInputs) -> list[str]:
    """Raise Refused if an API server lacks a key that encrypts objects in the snapshot. Otherwise return any warnings.

    Only names are compared: etcd does not store the keys.
    """
    needed = inputs.chosen.encrypted
    if not needed or has_restore_moved_data(inputs):
        return []
    known = {host: keys.names for host, keys in inputs.api_keys.items() if keys.names is not None}
    hosts = [host for host, names in known.items() if needed.keys() - names]
    if not hosts:
        unchecked = _(
            "the snapshot's objects are encrypted with {keys}, which could not be compared with the keys of every API "
            "server. Check that each has them",
            keys=", ".join(needed),
        )
        return [] if known and len(known) == len(inputs.api_keys) else [unchecked]
    missing = [key for key in needed if any(key not in known[host] for host in hosts)]
    problem = _(
        "Kubernetes could not read {objects} of the snapshot: the API server on {hosts} lacks the encryption key {keys}",
        objects=pluralize(sum(needed[key] for key in missing), "object"),
        hosts=", ".join(hosts),
        keys=", ".join(missing),
    )
    if inputs.accept_missing_keys:
        return [problem]
    source = (
        _("The key is in the snapshot's zip, under currentState.encryptionConfig in its .rkestate file")
        if inputs.zip_keys.issuperset(missing)
        else _("The key is in the encryption configuration from the time of the snapshot (RKE: in cluster.rkestate)")
    )
    raise Refused(
        _("{message}; nothing was changed", message=problem),
        hint=_(
            "{source}. Add it to {file} after the current key, then run the same command again. Rewrite those objects "
            "before the key is removed again, as RKE's next run does. To restore without the key: --accept-missing-keys",
            source=source,
            file=inputs.api_keys[hosts[0]].file or "--encryption-provider-config",
        ),
    )


def _require_compatible_versions(inputs: RestoreInputs) -> None:
    chosen = inputs.chosen
    for name, tool in inputs.tools.items():
        if tool.version and not is_supported(tool.version):
            raise Refused(
                _(
                    "{supported}, but {name} has {version}; nothing was changed",
                    supported=SUPPORTED,
                    name=name,
                    version=tool.version,
                ),
                hint=MANUAL_RECOVERY,
            )
    too_old = {
        name: tool.version
        for name, tool in inputs.tools.items()
        if tool.version and parse_version_numbers(tool.version, 2) < parse_version_numbers(chosen.cluster_version, 2)
    }
    if too_old:
        details = join_text(
            ", ", (_("{name} has {version}", name=name, version=version) for name, version in too_old.items())
        )
        raise Refused(
            _(
                "{snapshot} is from etcd {cluster_version}, too new for the etcd images here ({details}), and etcd "
                "cannot downgrade its data; nothing was changed",
                snapshot=chosen.name,
                cluster_version=chosen.cluster_version,
                details=details,
            ),
            hint=_("choose a snapshot from before the upgrade, or install the newer image on the nodes"),
        )


def build_missing_etcdutl_error(survey: Survey, tools: Mapping[str, RestoreTool]) -> Refused:
    """Return the error for hosts whose etcd needs `etcdutl` for a restore, and has none. `tools` is by host."""
    hosts, version = [survey.node(name).host for name in tools], max(tool.version for tool in tools.values())
    problem = _(
        "etcd {version} restores a snapshot only with etcdutl, which is missing on {hosts}",
        version=version,
        hosts=", ".join(tools),
    )
    if not all(uses_systemd_unit(survey.fleet, host) for host in hosts):
        return Refused.with_nothing_changed(
            problem, hint=_("give etcd an image that has etcdutl, then run the same command again")
        )
    lines: list[str] = []
    for host in hosts:
        # sudo cannot ask for a password while the file is the standard input.
        receive = OnHost(survey.fleet, host, manual.receive_private_file("etcdutl"), as_login=True)
        install = OnHost(survey.fleet, host, manual.install_program("etcdutl"))
        lines += [format_commands(Local(f"{receive} <etcdutl")), format_text("`{}`", install)]
    hint = _(
        "put etcdutl from the release archive of etcd {version} into this directory, and install it: {commands}, "
        "then run the same command again",
        version=version,
        commands=join_text(", ", lines),
    )
    return Refused.with_nothing_changed(problem, hint=hint)
