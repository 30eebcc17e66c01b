"""Read what an etcd instance needs from its host: its certificates, the other paths that it names, and its image."""

import hashlib
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key

from fleetrecover.cluster.certificates import is_certificate_for_host, is_certificate_usable
from fleetrecover.cluster.instances import certificate_paths_on_host
from fleetrecover.cluster.members import host_of_url
from fleetrecover.cluster.obstacles import ROOT, exclude_supplied_paths, has_misnamed_peer_certificate
from fleetrecover.errors import Unsupported
from fleetrecover.etcd.config import etcdctl_tls_files
from fleetrecover.facts import Certificate, Container, NodeFacts, Survey
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_name_of, runtime_of, uses_systemd_unit
from fleetrecover.shell import evidence, probes
from fleetrecover.shell.base import Probe
from fleetrecover.shell.causes import find_missing_user
from fleetrecover.survey.reader import NodeReader
lazy from fleetrecover.cluster.certificates import parse_and_check_certificate
lazy from fleetrecover.cluster.x509 import is_ca_certificate

Bundle = Mapping[str, bytes]
"""Certificates and keys in PEM that the operator has given, by file name."""


def instance_certificate_files(fleet: Fleet, host: Host, container: Container) -> tuple[evidence.CertificateFiles, ...]:
    """Return the host paths of etcdctl's and etcd's certificates, with key and CA, without duplicates."""
    return (*_etcdctl_certificate_files(fleet, host, container), *_etcd_certificate_files(fleet, host, container))


def _etcdctl_certificate_files(fleet: Fleet, host: Host, container: Container) -> tuple[evidence.CertificateFiles, ...]:
    """Return the certificate with which we query an etcd, if it is none of etcd's own, as with Kubespray."""
    config = container.config
    if container.spec is None or config is None or container.server is not None:
        return ()
    tls = etcdctl_tls_files(container.spec, config)
    if tls is None:
        return ()
    files = certificate_paths_on_host(fleet, host, container, tls.cert, tls.key, config.ca_file)
    return (files,) if files.cert and tls.cert not in (config.cert_file, config.peer_cert_file) else ()


def _etcd_certificate_files(fleet: Fleet, host: Host, container: Container) -> tuple[evidence.CertificateFiles, ...]:
    config = container.config
    if container.spec is None or config is None:
        return ()
    found = (
        certificate_paths_on_host(fleet, host, container, config.cert_file, config.key_file, config.ca_file),
        certificate_paths_on_host(
            fleet, host, container, config.peer_cert_file, config.peer_key_file, config.peer_ca_file
        ),
    )
    return tuple(dict.fromkeys(files for files in found if files.cert))


def parse_node_certificates(
    reader: NodeReader, node: NodeFacts, found: Sequence[evidence.CertificateBytes]
) -> tuple[Certificate, ...]:
    """Parse certificates, and check their dates by the node's clock."""
    at = datetime.fromtimestamp(datetime.now(UTC).timestamp() + (node.clock_offset or 0.0), UTC)
    return (
        reader.catch_parse_problem(
            "certificates", lambda: tuple(parse_and_check_certificate(each, at) for each in found)
        )[0]
        or ()
    )


def prerequisite_probes(fleet: Fleet, host: Host, instance: Container | None) -> dict[str, Probe[Any]]:
    """Return the probes of `collect_prerequisites`, by subject. An instance without an id is yet to be created."""
    # k3s and RKE2 write their own files at each start.
    if instance is None or instance.spec is None or instance.config is None or instance.server is not None:
        return {}
    rt, wanted = runtime_of(fleet, host), dict[str, Probe[Any]]()
    # The runtime creates a missing mount source, which is harmless only where etcd has run on that definition before.
    paths = {rt.on_host(instance.spec, path) for path in instance.config.tls_files}
    if not instance.id:
        paths.update(_required_host_paths(fleet, host, instance))
    if named := sorted(filter(None, paths)):
        wanted["paths"] = probes.find_missing_files(named)
    if (user := find_missing_user(instance)) is not None:
        wanted["user"] = user
    if not instance.id and (networks := rt.missing_networks(instance.spec)) is not None:
        wanted["networks"] = networks
    # Unlike a container, a manifest does not keep its image.
    if instance.id and runtime_name_of(fleet, host) == "static-pod":
        wanted["image"] = rt.has_image(instance.image)
    if not instance.id and uses_systemd_unit(fleet, host):
        wanted["image"] = rt.has_image(instance.image)
        wanted["program"] = rt.has_image(instance.image.rpartition(":v")[0] or instance.image)
    return wanted


def _required_host_paths(fleet: Fleet, host: Host, instance: Container) -> set[str]:
    """Return the paths that a definition needs, except its data directories."""
    rt, spec, config = runtime_of(fleet, host), instance.spec, instance.config
    assert spec is not None and config is not None
    try:
        named = set(rt.files(spec))
    except Unsupported:
        return set()  # the planner reports why
    return named - {rt.on_host(spec, path) for path in (config.data_dir, config.separate_wal_dir) if path}


def collect_prerequisites(fleet: Fleet, reader: NodeReader, node: NodeFacts, instance: Container | None) -> NodeFacts:
    """Add what the host lacks for an instance, and the addresses that its peer certificate has to name."""
    if instance is None:
        return node
    # etcd does not use etcdctl's certificate, so that matters only if it keeps us from querying the member.
    of_etcdctl = {files.cert for files in _etcdctl_certificate_files(fleet, node.host, instance)}
    kept = (each for each in node.certificates if each.path not in of_etcdctl or each.faults or each.expired)
    node = replace(node, certificates=tuple(kept))
    wanted = prerequisite_probes(fleet, node.host, instance)
    results = reader.run_batch(list(wanted.values())) if wanted else []
    found = {}
    for (subject, probe), result in zip(wanted.items(), results, strict=True):
        value, problem = reader.try_parse(probe, result)
        if problem is None:
            found[subject] = value
    # To another login than root, a file in a closed directory looks missing.
    is_root = node.data is not None and node.data.who.endswith(ROOT)
    lacks_image = "image" in found and found["image"] is None
    return replace(
        node,
        certificates=_with_peer_hosts(fleet, node, instance),
        missing_paths=tuple(found.get("paths") or ()) if is_root else (),
        missing_user=found.get("user") or "",
        missing_networks=found.get("networks") or (),
        lacks_image=lacks_image,
        other_etcd=(found.get("program") or "") if lacks_image else "",
    )


def _with_peer_hosts(fleet: Fleet, node: NodeFacts, instance: Container) -> tuple[Certificate, ...]:
    """Return the node's certificates, with `peer_hosts` set on the one that other members will check."""
    config = instance.config
    if config is None or instance.server is not None or not node.certificates or len(fleet.hosts) == 1:
        return node.certificates
    *others, last = node.certificates  # the peer certificate comes last
    if last.path != certificate_paths_on_host(fleet, node.host, instance, config.peer_cert_file, "", "").cert:
        return node.certificates
    # With these settings, members expect another name than the address, or none.
    if any(config.given.get(flag) for flag in _OTHER_NAMES):
        return node.certificates
    hosts = tuple(host_of_url(url) for url in config.advertise_peer_urls if url.startswith("https://"))
    return *others, replace(last, peer_hosts=hosts)


_OTHER_NAMES = (
    "discovery-srv",
    "experimental-peer-skip-client-san-verification",
    "peer-skip-client-san-verification",
)


def probe_instance_prerequisites(
    survey: Survey, transport: Transport, instances: Mapping[str, Container], bundle: Bundle | None = None
) -> Survey:
    """Read the certificates and other prerequisites of these instances, by host, in one round trip.

    A missing file that `bundle` has is judged as if it were installed, and is listed in `supplied_files`.
    """
    fleet = survey.fleet

    def read_prerequisites(host: Host) -> NodeFacts:
        node, instance, reader = survey.node(host.name), instances[host.name], NodeReader(host, transport)
        files = instance_certificate_files(fleet, host, instance)
        certificates = [evidence.read_certificate_files(files)] if files else []
        reader.prefetch([*certificates, *prerequisite_probes(fleet, host, instance).values()])
        found = [each for probe in certificates for each in reader.read(probe)]
        completed = [_fill_missing_from_bundle(each, bundle or {}) for each in found]
        node = replace(node, certificates=parse_node_certificates(reader, node, [each for each, __ in completed]))
        node = collect_prerequisites(fleet, reader, node, instance)
        supplied = tuple(sorted({path for __, paths in completed for path in paths}))
        return replace(
            node,
            supplied_files=supplied,
            donor="",
            stored_state="",
            missing_paths=exclude_supplied_paths(node.missing_paths, supplied),
        )

    fresh = probe_hosts([survey.node(name).host for name in instances], read_prerequisites) if instances else {}
    known = {name: node for name, node in fresh.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(known.get(node.name, node) for node in survey.nodes)) if known else survey


def _fill_missing_from_bundle(
    found: evidence.CertificateBytes, bundle: Bundle
) -> tuple[evidence.CertificateBytes, list[str]]:
    """Return what would be read once the missing files that `bundle` has are installed, and their paths."""
    paths = found.files.cert, found.files.key, found.files.ca
    given = {
        path: bundle[posixpath.basename(path)]
        for path, state in zip(paths, found.states, strict=True)
        if state == "missing" and posixpath.basename(path) in bundle
    }
    cert_state, key_state, ca_state = (
        "there" if path in given else state for path, state in zip(paths, found.states, strict=True)
    )
    digest = _public_key_digest(given[found.files.key]) if found.files.key in given else found.key_digest
    cert, ca = given.get(found.files.cert, found.cert), given.get(found.files.ca, found.ca)
    return replace(found, cert=cert, ca=ca, key_digest=digest, states=(cert_state, key_state, ca_state)), list(given)


def _public_key_digest(pem: bytes) -> str:
    """Return the SHA-256 of a private key's public half. A key that cannot be read matches no certificate."""
    try:
        public = load_pem_private_key(pem, None).public_key()
    except ValueError, TypeError, UnsupportedAlgorithm:
        return ""
    return hashlib.sha256(public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()


def find_certificate_donors(survey: Survey, transport: Transport) -> Survey:
    """Judge each host that lacks certificates as if they were copied from another host, if one has files that fit."""
    survey = _locate_certificate_copies(survey, transport)
    lacking = [node.host for node in survey.nodes if node.is_accessible and _rank_certificate_donors(survey, node)]
    if not lacking:
        return survey
    fresh = probe_hosts(lacking, lambda host: _try_donor_certificates(survey, transport, survey.node(host.name)))
    known = {name: node for name, node in fresh.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(known.get(node.name, node) for node in survey.nodes))


def _rank_certificate_donors(survey: Survey, node: NodeFacts) -> list[NodeFacts]:
    """Return the hosts that have every file that a node lacks. Members come first, because their CA is the cluster's."""
    faults = [fault for each in node.certificates for fault in each.faults]
    # A host's files come from one source, and k3s and RKE2 write their own at each start.
    if not faults or node.supplied_files or any(each.server is not None for each in node.containers):
        return []
    having = [other for other in survey.nodes if all(other.name in fault.donors for fault in faults)]
    return sorted(having, key=lambda other: (not other.is_healthy, not other.has_member_data))


def _try_donor_certificates(survey: Survey, transport: Transport, node: NodeFacts) -> NodeFacts:
    """Return the node's facts with the first donor's files that etcd could run with. No private key is read for this."""
    reader = NodeReader(node.host, transport)
    probe = evidence.read_certificate_files([evidence.CertificateFiles(c.path, c.key, c.ca) for c in node.certificates])
    own = reader.read(probe)
    paths = tuple(sorted({fault.path for each in node.certificates for fault in each.faults}))
    for donor in _rank_certificate_donors(survey, node):
        theirs = NodeReader(donor.host, transport).read(probe)
        filled = list(map(_fill_missing_from_donor, own, theirs, strict=False))
        read = parse_node_certificates(reader, node, filled)
        if len(read) != len(node.certificates) or not all(map(is_certificate_usable, read)):
            continue
        if not all(_may_be_copied(node, paths, *pair) for pair in zip(filled, read, strict=True)):
            continue
        pairs = zip(read, node.certificates, strict=True)
        supplied = replace(
            node,
            certificates=tuple(replace(new, peer_hosts=old.peer_hosts) for new, old in pairs),
            supplied_files=paths,
            donor=donor.name,
            missing_paths=exclude_supplied_paths(node.missing_paths, paths),
        )
        if not has_misnamed_peer_certificate(supplied):
            return supplied
    return node


def _may_be_copied(
    node: NodeFacts, paths: Sequence[str], found: evidence.CertificateBytes, certificate: Certificate
) -> bool:
    """Return whether the only private key among these files that `paths` would copy is the host's own.

    The host that lacks a file chooses its path, so it could name any key of the donor. test_only_the_hosts_own_key_is_copied
    """
    files = found.files
    for path, content in ((files.cert, found.cert), (files.ca, found.ca)):
        if path in paths and path != files.key and b"PRIVATE KEY" in content:
            return False
    if files.key not in paths:
        return True
    # Without openssl on the donor, only its name shows whose key it is.
    stem = posixpath.splitext(files.cert)[0]
    is_its_key = certificate.key_matches or files.key in (files.cert, f"{stem}-key.pem", f"{stem}.key")
    return bool(is_its_key) and is_certificate_for_host(certificate, node) and not is_ca_certificate(found.cert)


def _fill_missing_from_donor(
    own: evidence.CertificateBytes, theirs: evidence.CertificateBytes
) -> evidence.CertificateBytes:
    """Return what would be read once the missing files are copied. A file that exists stays, however bad it is."""
    pairs = zip(own.states, theirs.states, strict=True)
    cert, key, ca = (theirs if pair == ("missing", "there") else own for pair in pairs)
    states = cert.states[0], key.states[1], ca.states[2]
    return replace(own, cert=cert.cert, key_digest=key.key_digest, ca=ca.ca, states=states)


def _locate_certificate_copies(survey: Survey, transport: Transport) -> Survey:
    """Name the hosts that have a copy of each faulty file. RKE keeps every member's certificate on every etcd host."""
    paths = sorted({fault.path for node in survey.nodes for each in node.certificates for fault in each.faults})
    if not paths:
        return survey
    hosts = [node.host for node in survey.nodes if node.reachable]
    lacking = probe_hosts(hosts, lambda host: NodeReader(host, transport).read(probes.find_missing_files(paths)))

    def has_usable_copy(other: NodeFacts, path: str) -> bool:
        missing = lacking.get(other.name)
        # kubeadm has one path for every host's certificate, and the other host's own would name the wrong address.
        unfit = {*(name for each in other.certificates for name in (each.path, each.key))}
        unfit |= {fault.path for each in other.certificates for fault in each.faults}
        return isinstance(missing, tuple) and path not in missing and path not in unfit

    def with_donor_names(certificate: Certificate) -> Certificate:
        faults = (
            replace(fault, donors=tuple(other.name for other in survey.nodes if has_usable_copy(other, fault.path)))
            for fault in certificate.faults
        )
        return replace(certificate, faults=tuple(faults))

    nodes = (replace(node, certificates=tuple(map(with_donor_names, node.certificates))) for node in survey.nodes)
    return replace(survey, nodes=tuple(nodes))
