"""The members' definitions that are stored with a snapshot, so that it can be restored on hosts that have no etcd.

The document is JSON. A zip carries it as its archive comment, which RKE and earlier releases ignore. A bare snapshot has
it in a file next to it.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace

from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.errors import FormatError, Unsupported
from fleetrecover.facts import Definition, NodeFacts
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.runtime import runtime_name_of, with_image, without_secrets
from fleetrecover.util.codec import Malformed, decode_json_value, encode_json_value
from fleetrecover.util.parsing import load_json

SCHEMA = 1
KIND = "fleetrecover-members"
MAX_SIZE = 65535
"""The most bytes that a zip's comment can hold. A member takes about 2,000."""


@dataclass(frozen=True)
class MemberDefinition:
    """How one member was started. `host` is its name in the inventory, and `omitted` names the settings left out as secret."""

    host: str
    hostname: str
    runtime: str
    definition: Definition
    omitted: tuple[str, ...] = ()


def build_definitions_document(fleet: Fleet, nodes: Iterable[NodeFacts]) -> tuple[bytes, dict[str, str]]:
    """Return the document for these nodes, and by host the reason why a definition is not in it."""
    members: list[MemberDefinition] = []
    skipped: dict[str, str] = {}
    for node in nodes:
        own = own_container_in_fleet(fleet, node)
        if own is None:
            continue
        try:
            if own.spec is None or own.config is None or own.config.opaque or own.spec.unknown:
                raise Unsupported(own.spec_problem or _("its command cannot be read"))
            member = MemberDefinition(
                node.name, node.hostname, runtime_name_of(fleet, node.host), *without_secrets(own.spec)
            )
            if len(_encode_definitions([*members, member])) > MAX_SIZE:
                raise Unsupported(_("the definitions exceed {max_size} bytes", max_size=MAX_SIZE))
        except Unsupported as error:
            skipped[node.name] = error.message
        else:
            members.append(member)
    return _encode_definitions(members), skipped


def _encode_definitions(members: list[MemberDefinition]) -> bytes:
    return json.dumps(
        {"kind": KIND, "schema": SCHEMA, "members": encode_json_value(members)}, separators=(",", ":")
    ).encode()


def parse_member_definitions(data: bytes, source: str) -> tuple[MemberDefinition, ...]:
    """Read a document. Other data, such as another program's zip comment, has no members. Raises FormatError.

    The schedule adds the key `image`, because the image may have been upgraded since the definitions were recorded.
    """
    if KIND.encode() not in data:
        return ()
    document = load_json(data, source)
    schema = document.get("schema") if isinstance(document, dict) else None
    if schema != SCHEMA:
        raise FormatError(
            _(
                "its member definitions have version {schema}; this release reads {supported}",
                schema=schema,
                supported=SCHEMA,
            ),
            source=source,
        )
    try:
        members: tuple[MemberDefinition, ...] = decode_json_value(
            document.get("members"), tuple[MemberDefinition, ...], "members"
        )
        image: str = decode_json_value(document.get("image", ""), str, "image")
    except Malformed as error:
        raise FormatError(error.message, source=source) from error
    return tuple(replace(each, definition=with_image(each.definition, image)) if image else each for each in members)
