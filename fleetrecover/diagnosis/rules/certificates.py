"""Findings about the certificate files that etcd's configuration names, and those of kubeadm's control plane."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import addresses_of, peer_addresses, quorum
from fleetrecover.diagnosis.advice import format_ssh_lines, is_rke, node_permission_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.installers import rke_rebuild_advice
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.facts import Certificate, FileFault, NodeFacts, Survey
from fleetrecover.language import N_, _, format_commands, join_text
from fleetrecover.next_steps import NextStep, then_again
from fleetrecover.runtime import manual
from fleetrecover.shell.causes import KUBEADM_DIRECTORY, KUBEADM_FILES, KUBELET_CONFIG
from fleetrecover.util.timestamps import format_utc_timestamp, parse_iso_timestamp

BAD_FILE = FindingType(
    "certificate-file",
    Severity.ERROR,
    "{node}: {path} {problem}",
    then_again(N_("restore the matching file from a backup, or reissue the certificate and key")),
    check="certificates",
    meaning=N_("a certificate or key that etcd needs is missing or unusable"),
)

NO_CERTIFICATES = BAD_FILE.with_wording(N_("{node} lacks the certificates that etcd needs: {paths}"), waits=True)

_TO_BE_COPIED = replace(
    BAD_FILE.with_wording(NO_CERTIFICATES.message, N_("`{recover}` copies them from {donor}")), fixed_in_passing=True
)

KEY_MISMATCH = FindingType(
    "certificate-key",
    Severity.ERROR,
    BAD_FILE.message,
    BAD_FILE.advice,
    check="certificates",
    meaning=N_("a private key does not match its certificate"),
)


def tls_file_findings(survey: Survey, node: NodeFacts) -> tuple[Finding, ...]:
    """Return an error for each file without which etcd would not start, and say where to get a good one."""
    found = tuple(_tls_file_finding(survey, node, fault) for fault in list_tls_file_faults(node))
    if not found or node.containers:
        return found
    paths = ", ".join(fault.path for fault in list_tls_file_faults(node))
    return (NO_CERTIFICATES.build_finding(node.name, paths=paths, advice=found[0].next_steps),)


_FROM_RKE = _(
    "put the files back from a backup, or give RKE's state file as --like cluster.rkestate. The state of a custom cluster "
    "is also in Rancher's own cluster, in a Secret of the namespace cattle-system"
)


def _tls_file_finding(survey: Survey, node: NodeFacts, fault: FileFault) -> Finding:
    # `list_tls_file_faults` adds only mismatched keys to the certificates' own faults. A certificate and its key belong to one
    # node, so a copy from another node would not help.
    if not any(fault in each.faults for each in node.certificates):
        return KEY_MISMATCH.build_finding(node.name, path=fault.path, problem=fault.what)
    faults = list_tls_file_faults(node)
    donor = next((name for name in fault.donors if all(name in each.donors for each in faults)), None)
    advice: str | None = None
    # A run copies only missing files, so the bad ones have to go first. If all are missing, the donor's do not fit.
    bad = [each.path for each in faults if not each.absent]
    if donor is not None and bad:
        moves = " && ".join(manual.move_file(path, f"{path}.bad") for path in bad)
        advice = _(
            "move the bad files away with `{move}`. Then `{recover}` copies them from {host}",
            move=OnHost(survey.fleet, node.host, moves),
            host=donor,
        )
    elif is_rke(survey) and own_container(survey, node) is None:
        advice = _("only RKE can issue its certificate, and only once the cluster is available without it")
        if len(survey.healthy_nodes) >= quorum(len(survey.nodes)):
            advice = _(
                "if {node} is new, delete the old node in Rancher and register this one. With RKE alone, put it in "
                "cluster.yml in place of the old host and run `{rke_up}`. Either issues its certificate and adds the member",
                node=node.name,
                rke_up=manual.rke_up(),
            )
        elif survey.healthy_nodes:
            advice = rke_rebuild_advice(survey, [each.name for each in survey.nodes if not each.is_healthy])
    if node.stored_state_problem and not bad:
        advice = join_text(". ", [advice or _FROM_RKE, node.stored_state_problem])
    return BAD_FILE.build_finding(node.name, path=fault.path, problem=fault.what, advice=advice)


RENEW = then_again(
    _("renew it (RKE: `{rotate}`, Rancher: Rotate Certificates)", rotate=manual.rke_rotate_certificates())
)


def _renewal_advice(survey: Survey, node: NodeFacts, path: str) -> NextStep:
    """Return how the platform that has issued a certificate renews it."""
    if is_rke(survey):
        return RENEW
    if path not in KUBEADM_FILES:
        return then_recover(_("renew it with the tool that issued it"))
    renewals, kubelets = [], []
    for each in survey.nodes:
        expired = {found.path: found for found in each.kubeadm_certificates}
        if (kubelet := expired.pop(KUBELET_CONFIG, None)) is not None:
            name, address = kubelet.subject.removeprefix("system:node:"), _advertised_address(each)
            kubelets.append((each.host, manual.kubeadm_renew_kubelet(KUBELET_CONFIG, name, address)))
        if expired or (each.name == node.name and path != KUBELET_CONFIG):
            renewals.append((each.host, manual.kubeadm_renew_certificates()))
    lines = format_ssh_lines(survey.fleet, [*renewals, *kubelets])
    # `recover` restarts the components that still use the old certificates.
    return then_recover(_("run {commands}", commands=format_commands(*lines, separator=_(" and "))))


def _advertised_address(node: NodeFacts) -> str:
    """Return the address of a kubeadm host's API server, which is also that of its etcd."""
    address, __ = peer_addresses([node]).get(node.name, (node.host.address, 0))
    return address


CERTIFICATE_EXPIRED = FindingType(
    "certificate-expired",
    Severity.ERROR,
    N_("{node}: certificate {path} expired {time}"),
    check="certificates",
    headline=True,
)

_KUBEADM_EXPIRED = CERTIFICATE_EXPIRED.with_wording(N_("{node}: certificates in {directory} expired {time}: {files}"))

NOT_YET_VALID = CERTIFICATE_EXPIRED.with_wording(
    N_("{node}: certificate {path} is not valid before {time}"),
    then_again(N_("{node}'s clock shows {now}: correct it (chrony, timedatectl)")),
)

CA_EXPIRED = FindingType(
    "certificate-ca-expired",
    Severity.ERROR,
    N_("{certificate} was issued by a CA that expired {time}, so TLS connections with it fail for members and clients"),
    then_again(N_("renew the CA and its certificates")),
    headline=True,
)


def certificate_validity_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Yield an error for each certificate of a node that is not valid now, by the node's clock."""
    now = (parse_iso_timestamp(survey.taken_at) or 0.0) + (node.clock_offset or 0.0)
    of_kubeadm = {each.path for each in node.kubeadm_certificates}
    for found in node.certificates:
        where = _("{node}: certificate {path}", node=node.name, path=found.path)
        if found.problem:
            continue
        begins, ends = parse_iso_timestamp(found.not_before) or 0.0, parse_iso_timestamp(found.not_after) or 0.0
        # `expired` is from the time of the probe: the certificate may have become valid since.
        if found.expired and now < begins:
            yield NOT_YET_VALID.build_finding(
                node.name, path=found.path, time=found.not_before, now=format_utc_timestamp(now)
            )
        elif found.path in of_kubeadm:
            yield kubeadm_expiry_finding(survey, node)
        elif found.expired and now >= ends:
            advice = _renewal_advice(survey, node, found.path)
            yield CERTIFICATE_EXPIRED.build_finding(node.name, path=found.path, time=found.not_after, advice=advice)
        if found.ca_ended:
            yield CA_EXPIRED.build_finding(node.name, certificate=where, time=found.ca_ended)


def kubeadm_expiry_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return one finding for all of a host's expired certificates, because kubeadm issues and renews them together."""
    first = min(node.kubeadm_certificates, key=lambda each: each.not_after)
    files = ", ".join(each.path.removeprefix(KUBEADM_DIRECTORY) for each in node.kubeadm_certificates)
    advice = _renewal_advice(survey, node, first.path)
    return _KUBEADM_EXPIRED.build_finding(
        node.name, directory=KUBEADM_DIRECTORY, time=first.not_after, files=files, advice=advice
    )


def expired_quorum_finding(survey: Survey) -> Finding | None:
    """Return a certificate error if too few reachable hosts have valid certificates to form a quorum."""
    hosts = list_hosts_to_renew(survey)
    return next(certificate_validity_findings(survey, survey.node(hosts[0]))) if hosts else None


def list_hosts_to_renew(survey: Survey, preferred: Collection[str] = ()) -> list[str]:
    """Return the fewest hosts whose certificates must be renewed for a quorum of the reachable hosts to have valid ones."""
    there = [node for node in survey.nodes if node.is_accessible]
    late = [node.name for node in there if any(certificate_validity_findings(survey, node))]
    late.sort(key=lambda name: name not in preferred)
    lacking = quorum(len(there)) - (len(there) - len(late))
    return late[: max(lacking, 0)]


SOON = 30 * 86400.0
"""How long before its expiry a certificate gets a warning, in seconds."""


HIDDEN = FindingType(
    "certificate-hidden",
    Severity.INFO,
    "{certificate}: {problem}",
    check="certificates",
    meaning=N_("the login user may not read a certificate"),
)

UNREADABLE = FindingType(
    "certificate-unread",
    Severity.WARNING,
    "{certificate}: {problem}",
    check="certificates",
    degrades=False,
    meaning=N_("a certificate could not be read or parsed"),
)

EXPIRES_SOON = FindingType(
    "certificate-expires",
    Severity.WARNING,
    N_("{certificate} expires in {days:.0f} days, {time}"),
    check="certificates",
    degrades=False,
)

WRONG_CA = FindingType(
    "certificate-ca",
    Severity.ERROR,
    N_("{certificate} was not issued by the CA that etcd is configured to trust"),
    N_("use certificates from the same CA on all nodes"),
    check="certificates",
    headline=True,
)

OLD_CERTIFICATES = FindingType(
    "certificate-not-loaded",
    Severity.WARNING,
    N_("{node}: the certificates were replaced after the start of {names}"),
    N_("`{recover}` restarts {names}"),
    check="certificates",
    needs_repair=True,
    fixed_in_passing=True,
)


def certificate_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Yield every finding about a node's certificates."""
    now = (parse_iso_timestamp(survey.taken_at) or 0.0) + (node.clock_offset or 0.0)
    yield from tls_file_findings(survey, node)
    if source := node.donor or node.stored_state:
        yield _TO_BE_COPIED.build_finding(node.name, paths=", ".join(node.supplied_files), donor=source)
    yield from certificate_validity_findings(survey, node)
    if node.kubeadm_certificates:
        yield kubeadm_expiry_finding(survey, node)
    if node.runs_with_old_ca:
        yield OLD_CERTIFICATES.build_finding(node.name, names="etcd")
    if node.outdated_dependents:
        yield OLD_CERTIFICATES.build_finding(node.name, names=", ".join(node.outdated_dependents))
    for found in node.certificates:
        where = _("{node}: certificate {path}", node=node.name, path=found.path)
        if found.hidden:
            yield HIDDEN.build_finding(
                node.name, certificate=where, problem=found.problem, advice=node_permission_advice(node)
            )
            continue
        if found.problem and any(fault.path == found.path for fault in found.faults):
            continue  # `tls_file_findings` has reported it
        renew = _renewal_advice(survey, node, found.path)
        if found.problem:
            yield UNREADABLE.build_finding(node.name, certificate=where, problem=found.problem, advice=renew)
            continue
        if not found.expired and (ends := parse_iso_timestamp(found.not_after)) is not None and ends - now < SOON:
            yield EXPIRES_SOON.build_finding(
                node.name, certificate=where, days=(ends - now) / 86400, time=format_utc_timestamp(ends), advice=renew
            )
        if found.ca_matches is False:
            yield WRONG_CA.build_finding(node.name, certificate=where)
        yield from _wrong_names_findings(node, found, where)


WRONG_NAMES = FindingType(
    "certificate-names",
    Severity.WARNING,
    N_("{certificate} is valid for {names}, but not for {addresses}"),
    N_("peers and clients will reject it: issue one for this node's address"),
    check="certificates",
    degrades=False,
)


def _wrong_names_findings(node: NodeFacts, found: Certificate, where: str) -> Iterator[Finding]:
    wanted = addresses_of(node)
    if found.names and wanted and not wanted & set(found.names):
        yield WRONG_NAMES.build_finding(
            node.name, certificate=where, names=", ".join(found.names), addresses=", ".join(sorted(wanted))
        )
