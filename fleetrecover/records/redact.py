"""Remove identifying names, addresses and keys from a survey, without changing any decision made from it.

Each name and address gets one placeholder, used everywhere and in the same sort order, so that comparisons, counts and
sorting give the same results. Values that identify no one are kept (loopback addresses, words like `etcd` and `root`).
So are member, cluster and container ids, data paths and times, because the diagnosis depends on them.
"""

import ipaddress
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass, replace
from datetime import datetime
from enum import Enum
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Fleet, Host
from fleetrecover.util.text import is_ip_address

COMMON = frozenset(
    {
        *("etcd", "docker", "podman", "nerdctl", "host", "none", "bridge", "default", "always", "no", "unless-stopped"),
        *("on-failure", "running", "exited", "created", "paused", "restarting", "starting", "dead", "removing"),
        *("root", "admin", "ubuntu", "debian", "ec2-user", "centos", "core", "localhost", "cluster"),
        *("kubernetes", "rancher", "new", "existing", "unit", "cron", "simple", "notify", "forking"),
        *("oneshot", "exec", "true", "false", "yes", "http", "https", "data", "member", "wal", "snap", "db"),
    }
)
"""Words that are kept, because Docker, etcd or systemd give them a meaning or they are too common to identify anyone."""
PUBLIC = ("docker.io", "quay.io", "gcr.io", "registry.k8s.io", "k8s.gcr.io", "ghcr.io", "localhost")
_FOUR = re.compile(r"(?<![\dv])(?<!\d\.)\d{1,3}(?:\.\d{1,3}){3}(?!\.?\d|\.in-addr)")
_DASHED = re.compile(r"(?<=[A-Za-z]-)\d{1,3}(?:-\d{1,3}){3}(?!-?\d)")
"""An address in a name, as in RKE's `kube-etcd-10-1-2-3.pem` or AWS's `ip-10-1-2-3`."""
_SIX = re.compile(r"(?<![\w:.])(?=[0-9A-Fa-f:]*:[0-9A-Fa-f:]*:)[0-9A-Fa-f:]{3,39}(?![\w:])")


def map_strings(value: Any, change: Callable[[str], str]) -> Any:
    """Return a copy of the value with `change` applied to every string. Enums, numbers, times and field names are kept."""
    if isinstance(value, Enum | datetime) or value is None:
        return value
    if isinstance(value, str):
        return change(value)
    if isinstance(value, Path):
        return Path(change(str(value)))
    if is_dataclass(value) and not isinstance(value, type):
        return replace(value, **{f.name: map_strings(getattr(value, f.name), change) for f in fields(value) if f.init})
    if isinstance(value, Mapping):
        return {map_strings(key, change): map_strings(each, change) for key, each in value.items()}
    if isinstance(value, tuple | list):
        return type(value)(map_strings(each, change) for each in value)
    if isinstance(value, frozenset):
        return frozenset(map_strings(each, change) for each in value)
    return value


def iter_strings(value: Any) -> Iterator[str]:
    found: list[str] = []

    def collect(text: str) -> str:
        found.append(text)
        return text

    map_strings(value, collect)
    yield from found


@dataclass(frozen=True)
class Redactor:
    """A mapping of names and addresses to placeholders. Calling it redacts a string."""

    names: Mapping[str, str]
    addresses: Mapping[str, str]

    @classmethod
    def from_survey(cls, survey: Survey, more: Any = None) -> Redactor:
        """Build a redactor for the names and addresses in a survey, and the addresses in `more`."""
        words = {
            name
            for name in _host_and_member_names(survey)
            if name and name.lower() not in COMMON and not is_ip_address(name)
        }
        machines = {text for node in survey.nodes for text in (node.machine, node.boot) if text}
        names = (
            _numbered_placeholders(words, "node")
            | _numbered_placeholders(machines, "machine")
            | _numbered_placeholders(_private_registry_hosts(survey), "registry")
        )
        names |= _numbered_placeholders(
            (_inventory_user_names(survey.fleet) | _etcd_user_names(survey)) - words, "user"
        )
        if survey.fleet.cluster.lower() not in COMMON and survey.fleet.cluster not in names:
            names[survey.fleet.cluster] = "cluster"
        found = {each for text in iter_strings((survey, more)) for each in _find_ip_addresses(text)}
        return cls(names, _placeholder_addresses(found))

    @classmethod
    def from_documents(cls, cluster: str, documents: Any) -> Redactor:
        """Build a redactor for fleetrecover's JSON documents or journal events, from the values of their name keys."""
        words = {
            each for each in _names_in_document(documents) if each.lower() not in COMMON and not is_ip_address(each)
        }
        names = _numbered_placeholders(words - {cluster}, "node")
        if cluster.lower() not in COMMON:
            names[cluster] = "cluster"
        return cls(
            names,
            _placeholder_addresses({each for text in iter_strings(documents) for each in _find_ip_addresses(text)}),
        )

    def __call__(self, text: str) -> str:
        """Return the text with every name and address replaced."""
        text = _SIX.sub(lambda found: self.addresses.get(_canonical_ip_address(found[0]) or "", found[0]), text)
        return self._pattern.sub(lambda found: self._placeholders[found[0]], text)

    @cached_property
    def _placeholders_by_spelling(self) -> dict[str, str]:
        """The placeholder of each spelling of each address, in the same spelling."""
        found: dict[str, str] = {}
        for address, stand_in in self.addresses.items():
            found.update(zip(_address_spellings(address), _address_spellings(stand_in), strict=True))
        return found

    @cached_property
    def _placeholders(self) -> dict[str, str]:
        return {**self._placeholders_by_spelling, **self.names}

    @cached_property
    def _pattern(self) -> re.Pattern[str]:
        """One pattern for both, because a name can hold an address, and an address can begin with a name."""
        return re.compile(
            rf"(?<![0-9])(?:{_alternation_pattern(self._placeholders_by_spelling)})(?![0-9])|(?<![A-Za-z0-9])(?:{_alternation_pattern(self.names)})(?![A-Za-z0-9])"
        )


def _alternation_pattern(words: Iterable[str]) -> str:
    """Return an expression that matches the longest of these words; one that never matches if there is none."""
    return "|".join(map(re.escape, sorted(words, key=len, reverse=True))) or "(?!)"


def _address_spellings(address: str) -> list[str]:
    """Return the forms that an address takes in texts, file names, host names and URLs, except those that _SIX matches."""
    parsed = ipaddress.ip_address(address)
    if parsed.version == 4:
        forms = [address.replace(".", separator) for separator in ".-_"]
    else:
        forms = [form.replace(":", between) for form in (address, parsed.exploded) for between in ("-", "_", "%3A")]
    return [*forms, parsed.reverse_pointer]


def redact_survey(survey: Survey, redactor: Redactor) -> Survey:
    """Return the survey in a form that can be shared."""
    fleet = replace(
        survey.fleet,
        source=None,
        s3=None,
        etcd=replace(survey.fleet.etcd, password_file=None),
        ssh=replace(survey.fleet.ssh, key=None, known_hosts=None, gateway=None, gateway_key=None),
        hosts=tuple(map(_without_key_and_gateway, survey.fleet.hosts)),
    )
    bare: Survey = replace(survey, fleet=fleet, nodes=tuple(map(_redact_node_details, survey.nodes)))
    made: Survey = map_strings(bare, redactor)
    return made


def without_object_names(document: Any) -> Any:
    """Return a JSON document whose lists of losses keep only their totals. Namespaces and custom kinds are names too."""
    if isinstance(document, list):
        return [without_object_names(each) for each in document]
    if not isinstance(document, dict):
        return document
    if "groups" in document and "totals" in document:
        return {**document, "groups": [], "problem": "(hidden)" if document.get("problem") else None}
    return {key: without_object_names(value) for key, value in document.items()}


def _without_key_and_gateway(host: Host) -> Host:
    return replace(host, key=None, gateway=None, gateway_key=None)


def _redact_node_details(node: NodeFacts) -> NodeFacts:
    found = tuple(replace(each, subject="(hidden)" if each.subject else "") for each in node.certificates)
    expired = tuple(replace(each, subject="(hidden)", names=()) for each in node.kubeadm_certificates)
    node = replace(node, kubeadm_certificates=expired)
    check = replace(node.check, lost_keys=()) if node.check is not None else None
    # A made `.snap` file has the members' names and addresses, in hexadecimal.
    pair = replace(node.pair, made_snap="00") if node.pair is not None and node.pair.made_snap else node.pair
    if pair is not None:  # so do the patches of a snapshot that a cluster was restored from
        pair = replace(pair, base=replace(pair.base, patches=()))
    return replace(
        node, host=_without_key_and_gateway(node.host), certificates=found, raw_inspect={}, pair=pair, check=check
    )


def _host_and_member_names(survey: Survey) -> Iterator[str]:
    """Yield the names of hosts and members, from every field that can hold one."""
    if survey.fleet.s3 is not None:
        yield from (survey.fleet.s3.bucket, *(survey.fleet.s3.folder or "").split("/"))
    for node in survey.nodes:
        host = node.host
        yield from (host.name, host.address, host.etcd_address or "", node.hostname, *node.hostname.split(".")[:1])
        for container in node.containers:
            if container.config is not None:
                yield from (container.config.name, *container.config.initial_cluster)
                yield from _hostnames_of_urls((*container.peer_urls, *container.config.advertise_client_urls))
            yield from _hostnames_of_urls(
                url for urls in (container.config.initial_cluster.values() if container.config else ()) for url in urls
            )
        for live in node.members or ():
            yield from (live.name, *_hostnames_of_urls((*live.peer_urls, *live.client_urls)))
        for member in _members_on_disk(node):
            yield from (member.name, *_hostnames_of_urls((*member.peer_urls, *member.client_urls)))
        for found in node.certificates:
            yield from (name.removeprefix("*.") for name in found.names)
        if (plane := node.moved_control_plane) is not None:
            yield from (plane.endpoint, *(name.removeprefix("*.") for name in plane.names))
        yield from (
            word
            for run_dir in node.run_dirs
            if run_dir.manifest
            for word in (*run_dir.manifest.dead, run_dir.manifest.survivor)
        )
        yield from ((node.hold.host, node.hold.who) if node.hold else ())


_NAMING = frozenset(
    {"node", "name", "host", "hostname", "address", "survivor", "dead", "missing", "left_out", "members"}
)
"""JSON keys whose value is the name of a host or member, or a list of such names."""
_OTHERS = frozenset({"stages", "checks", "container", "containers", "managers", "certificates"})
"""JSON keys of objects whose `name` is not that of a host or member."""
_OWN_EVENTS = ("stage", "command", "unknown")
"""Events whose `name` is that of one of our stages or commands."""


def _names_in_document(document: Any) -> Iterator[str]:
    """Yield the names of hosts and members in a document."""
    if isinstance(document, list):
        for each in document:
            yield from _names_in_document(each)
    if not isinstance(document, dict):
        return
    for key, value in document.items():
        if key in _NAMING and not (key == "name" and document.get("event") in _OWN_EVENTS):
            values = [value] if isinstance(value, str) else value if isinstance(value, list) else []
            yield from (text for text in values if isinstance(text, str) and text)
        if key == "left_out" and isinstance(value, dict):
            yield from value
        if key == "peer_urls" and isinstance(value, list):
            yield from _hostnames_of_urls(url for url in value if isinstance(url, str))
        yield from _names_in_document(
            [step for part in value for step in part.get("steps", ())] if key == "stages" else ()
        )
        if key not in _OTHERS:
            yield from _names_in_document(value)


def _members_on_disk(node: NodeFacts) -> Iterator[Member]:
    """Yield the members in a node's log and database."""
    if node.log is not None:
        yield from (*node.log.configuration.members, *node.log.configuration_at_end.members)
    yield from node.db.members if node.db is not None else ()


def _hostnames_of_urls(urls: Iterable[str]) -> Iterator[str]:
    for url in urls:
        try:
            yield urlsplit(url).hostname or ""
        except ValueError:
            yield ""


def _etcd_user_names(survey: Survey) -> set[str]:
    found = {name for node in survey.nodes for name in (node.etcd_user, *(node.db.admins if node.db else ()))}
    return {name for name in found if name and name.lower() not in COMMON}


def _inventory_user_names(fleet: Fleet) -> set[str]:
    found = {fleet.ssh.user, fleet.etcd.user, *(host.user for host in fleet.hosts)}
    return {user for user in found if user and user.lower() not in COMMON}


def _private_registry_hosts(survey: Survey) -> set[str]:
    images = {image for node in survey.nodes for image in node.images}
    images |= {each.image for node in survey.nodes for each in (*node.containers, *node.unidentified)}
    first = {image.partition("/")[0] for image in images if "/" in image}
    hosts = {each.partition(":")[0] for each in first if "." in each or ":" in each}
    return {each for each in hosts if each not in PUBLIC and not is_ip_address(each) and not each.startswith("sha256")}


def _numbered_placeholders(words: Iterable[str], kind: str) -> dict[str, str]:
    """Map each word to a numbered placeholder, preserving the sort order."""
    there = sorted(set(words))
    width = max(2, len(str(len(there))))
    return {word: f"{kind}{number:0{width}}" for number, word in enumerate(there, 1)}


def _find_ip_addresses(text: str) -> Iterator[str]:
    for pattern in (_FOUR, _DASHED, _SIX):
        for found in pattern.findall(text):
            address = _canonical_ip_address(found.replace("-", "."))
            if address is not None:
                yield address


def _canonical_ip_address(text: str) -> str | None:
    """Return the canonical form of an IP address; None for other text and for addresses that identify no one."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return None if address.is_loopback or address.is_unspecified or address.is_multicast else str(address)


def _placeholder_addresses(addresses: Iterable[str]) -> dict[str, str]:
    """Map addresses into the ranges reserved for testing and documentation, preserving their order."""
    there = sorted({ipaddress.ip_address(each) for each in addresses}, key=lambda each: (each.version, int(each)))
    four, six = int(ipaddress.IPv4Address("198.18.0.0")), int(ipaddress.IPv6Address("2001:db8::"))
    return {
        str(each): str(ipaddress.IPv4Address(four + n) if each.version == 4 else ipaddress.IPv6Address(six + n))
        for n, each in enumerate(there, 1)
    }
