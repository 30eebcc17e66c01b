"""What fills a quota that compaction cannot free, and the two ways out. Only the operator deletes keys."""

from collections import Counter
from dataclasses import dataclass, field

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.supervisors import first_supervisor_of, units_recreating_container
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.kubernetes.losses import REGISTRY
from fleetrecover.language import Rerun, _, format_text, join_text, pluralize
from fleetrecover.next_steps import Advice, NextStep
from fleetrecover.runtime import is_rancher, manual, runtime_name_of, runtime_of
from fleetrecover.util.text import escape_control_chars

_GIB = 1 << 30
_SHOWN = 5
_VARIABLE = "ETCD_QUOTA_BACKEND_BYTES"
_CONFIG_FILE = "--config-file="


@dataclass
class KeyUsage:
    """The number and bytes of the current keys by prefix. `problem` says why not all of them were read."""

    counts: Counter[bytes] = field(default_factory=Counter)
    sizes: Counter[bytes] = field(default_factory=Counter)
    problem: str = ""

    def add(self, key: bytes, value: bytes) -> None:
        """Count one key."""
        prefix = _key_group_prefix(key)
        self.counts[prefix] += 1
        self.sizes[prefix] += len(key) + len(value)


def _key_group_prefix(key: bytes) -> bytes:
    """Return the prefix of an object's kind, or the first directory of any other key.

    >>> [_key_group_prefix(key) for key in (b"/registry/events/shop/e", b"/registry/lab.test/widgets/w", b"a/b/c", b"flat")]
    [b'/registry/events/', b'/registry/lab.test/widgets/', b'a/', b'']
    """
    directories = key.split(b"/")[:-1]
    depth = 2 if key.startswith(b"/") else 1
    if key.startswith(REGISTRY.encode()):
        has_group = b"." in key.split(b"/")[2]
        depth = 4 if has_group else 3
    return b"".join(name + b"/" for name in directories[:depth])


def quota_advice(survey: Survey, node: NodeFacts, size: int, usage: KeyUsage) -> Advice:
    """Return the advice for a member whose database still has `size` bytes after its defragmentation."""
    lines = []
    quota = (size * 3 // 2 // _GIB + 1) * _GIB  # whole GiB, with room to grow by half
    instances = [(each, own) for each in survey.nodes if each.status and (own := own_container(survey, each))]
    if any(is_rancher(own.spec) for __, own in instances):
        lines.append(_("Rancher starts this etcd itself, and fleetrecover knows no tested way to raise its quota."))
    else:
        lines.append(_("To keep all keys, raise the quota, one member at a time:"))
        lines += [
            format_text("  {}: {}", each.name, _raise_quota_advice(survey, each, own, quota)) for each, own in instances
        ]
    if lasting := _persist_quota_advice(survey, node, quota):
        lines.append(format_text("  {}", lasting))
    delete = manual.delete_prefix(
        runtime_of(survey.fleet, node.host).manual_commands, own_container(survey, node), "PREFIX"
    )
    lines.append(
        _(
            "To delete keys instead, first run `{save}`. Choose a PREFIX above, or a longer one with a namespace and its "
            "slash, for `{delete}`",
            save=Rerun(("snapshot", "save")),
            delete=OnHost(survey.fleet, node.host, delete),
        )
    )
    lines.append(_("Make one of these changes, then run the same command again"))
    largest = join_text("\n", _format_key_usage(usage))
    return Advice(facts=(largest,), steps=(NextStep(join_text("\n", lines)),))


def _persist_quota_advice(survey: Survey, node: NodeFacts, quota: int) -> str:
    """Return the installer's own setting, or "". Its next upgrade would put the quota back below the database's size."""
    own = own_container(survey, node)
    if is_rke(survey):
        return _("RKE keeps it only with quota-backend-bytes: {quota} under services.etcd.extra_args.", quota=quota)
    if own is None or own.server is not None:
        return ""
    kind = runtime_name_of(survey.fleet, node.host)
    if kind == "static-pod":
        return _(
            "An upgrade by kubeadm keeps it only with quota-backend-bytes under etcd.local.extraArgs in the ConfigMap "
            "kubeadm-config."
        )
    if kind == "systemd" or any(units_recreating_container(node, own.original_name)):
        return _("If Kubespray manages etcd, it keeps it only with etcd_quota_backend_bytes: {quota}.", quota=quota)
    return ""


def _format_key_usage(usage: KeyUsage) -> list[str]:
    if not usage.sizes and usage.problem:
        return [_("The keys could not be listed: {reason}", reason=usage.problem)]
    lines: list[str] = [_("The largest prefixes of the current keys:")]
    for prefix, size in usage.sizes.most_common(_SHOWN):
        name = escape_control_chars(prefix.decode("utf-8", "backslashreplace")) or _("keys without a slash")
        lines.append(format_text("  {}: {}, {:,.1f} MB", name, pluralize(usage.counts[prefix], "key"), size / 1e6))
    if usage.problem:
        read = pluralize(usage.counts.total(), "key")
        lines.append(_("This covers only the first {keys}: {reason}", keys=read, reason=usage.problem))
    return lines


def _raise_quota_advice(survey: Survey, node: NodeFacts, own: Container, quota: int) -> str:
    """Return the change to whatever defines this member, and how it takes effect."""
    kind, setting = runtime_name_of(survey.fleet, node.host), _format_quota_setting(own, quota)
    units = (
        [own.name] if kind == "systemd" else [each.name for each in units_recreating_container(node, own.original_name)]
    )
    if own.server is not None:
        return _(
            "add quota-backend-bytes={quota} to the list etcd-arg in {file}, then `{restart}`",
            quota=quota,
            file=own.server.config,
            restart=OnHost(survey.fleet, node.host, manual.restart_unit(own.name)),
        )
    if own.config is not None and own.config.opaque.startswith(_CONFIG_FILE):  # etcd ignores flags beside it
        file = own.config.opaque.removeprefix(_CONFIG_FILE)
        return _("set quota-backend-bytes: {quota} in etcd's file {file}, and restart etcd", quota=quota, file=file)
    if units:
        unit, restart = units[0], OnHost(survey.fleet, node.host, manual.restart_unit(units[0]))
        if setting.startswith(_VARIABLE):
            return _(
                "set {setting} in the unit {unit} or its EnvironmentFile, then `{restart}`",
                setting=setting,
                unit=unit,
                restart=restart,
            )
        return _(
            "set {setting} in the ExecStart of the unit {unit}, then `{restart}`",
            setting=setting,
            unit=unit,
            restart=restart,
        )
    if kind == "static-pod":
        return _(
            "set {setting} in its manifest (kubeadm: /etc/kubernetes/manifests/etcd.yaml). The kubelet then restarts etcd",
            setting=setting,
        )
    manager = first_supervisor_of(node, own)
    if manager is not None and manager.code == "compose":
        return _("set {setting} in its Compose file, and recreate the service", setting=setting)
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    return _(
        "copy the command from `{show}`, and set {setting} in it. Run it on that host after `{retire}`",
        show=Rerun(("run-config", node.name)),
        setting=setting,
        retire=OnHost(
            survey.fleet,
            node.host,
            manual.stop_and_rename_command(manual_commands, own.name, f"{own.name}-before-{quota // _GIB}g"),
        ),
    )


def _format_quota_setting(own: Container, quota: int) -> str:
    """Return the quota as a variable where etcd gets it so: since 3.4 it refuses to start with both that and the flag."""
    has_variable = own.spec is not None and _VARIABLE in own.spec.environment
    if has_variable or (own.config is not None and own.config.scripted):
        return f"{_VARIABLE}={quota}"
    return f"--quota-backend-bytes={quota}"
