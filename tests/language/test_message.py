"""A Message keeps its template and fields, and is translated by them."""

import copy
import pickle

import pytest

from fleetrecover.language.catalogue import Translation
from fleetrecover.language.message import Message, field_values, joined, map_fields
from fleetrecover.language.reader import Translator


def test_braces_in_a_value_are_not_fields():
    message = Message("{node}: {problem}", node="n1", problem="bad {node} {{.Id}}")
    assert message == "n1: bad {node} {{.Id}}"
    for clone in (copy.deepcopy(message), pickle.loads(pickle.dumps(message))):
        assert (clone, clone.template, clone.fields) == (message, message.template, message.fields)


def test_a_missing_field_is_an_error():
    with pytest.raises(KeyError, match="size"):
        Message("{node} has {size} MB", node="n1")


def test_fields_survive_concatenation_and_can_be_changed():
    text = "first " + joined("; ", [Message("{count} keys", count=1), "plain"]) + " last"
    assert 1 in field_values(text)
    assert map_fields(text, lambda value: 2 if value == 1 else value) == "first 2 keys; plain last"


ENTRIES = [
    Translation("{address:=}:{port} {one:is|are} closed", "端口 {port} 在 {address} 上已关闭"),
    Translation("{0:=} is down", "{0} 已停机"),
    Translation("{node:=}: stop {node:=} because {reason}", "因为 {reason}，{node}：停止 {node}"),
]


def test_a_message_is_translated_by_its_own_fields():
    """Matching the finished text would split it at the first colon, inside the address."""
    text = Message("{address}:{port} {one:is|are} closed", address="[::1]", port=2380, one=True)
    assert Translator(ENTRIES).told(text) == "端口 2380 在 [::1] 上已关闭"


def test_a_message_inside_a_finished_sentence_is_still_translated():
    message = Message("{node}: stop {node} because {reason}", node="n1", reason="n2 is down")
    translator = Translator(ENTRIES)
    assert translator.told(message) == "因为 n2 已停机，n1：停止 n1"
    assert translator.told(f"n3 is down; {message}") == "n3 已停机；因为 n2 已停机，n1：停止 n1"
