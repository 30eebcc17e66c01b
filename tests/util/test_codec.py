"""What is saved of a survey can be read back, whatever sort of runtime a definition is of."""

import json

import pytest

from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.facts import Definition
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.codec import Malformed, decode_json_value, encode_json_value

UNIT = UnitSpec("etcd.service", ("/usr/local/bin/etcd",), (("ETCD_NAME", "etcd1"),))


@pytest.mark.parametrize("definition", [ContainerSpec("quay.io/coreos/etcd:v3.5.9", runtime="runc"), UNIT])
def test_a_definition_round_trips_with_its_type(definition: Definition) -> None:
    saved = json.loads(json.dumps(encode_json_value(definition)))
    assert decode_json_value(saved, Definition, "spec") == definition
    assert decode_json_value(saved, type(definition), "spec") == definition, "where only that one may stand"


def test_a_container_spec_is_encoded_without_a_type_tag() -> None:
    assert encode_json_value(ContainerSpec("etcd", name="etcd")) == {"image": "etcd", "name": "etcd"}


def test_an_unknown_definition_type_is_named() -> None:
    with pytest.raises(Malformed, match=r"spec.type: 'swarm' is not known"):
        decode_json_value({"type": "swarm"}, Definition, "spec")
    with pytest.raises(Malformed, match=r"spec: 'type' is not a known key"):
        decode_json_value({"type": "systemd", "image": "x"}, ContainerSpec, "spec")
