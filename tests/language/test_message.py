"""A Message keeps its template and fields, and is translated by them."""

import copy
import json
import pickle

import pytest

from fleetrecover.errors import Unreachable
from fleetrecover.language import _, format_text, join_text, ngettext
from fleetrecover.language.message import Message, iter_field_values, map_fields
from fleetrecover.language.stored import extract_templates, restore_messages
from fleetrecover.language.translator import load_chinese_translator


def test_braces_in_a_value_are_not_fields():
    message = Message("{node}: {problem}", node="n1", problem="bad {node} {{.Id}}")
    assert message == "n1: bad {node} {{.Id}}"
    for clone in (copy.copy(message), copy.deepcopy(message), pickle.loads(pickle.dumps(message))):
        assert (clone, clone.template, clone.fields) == (message, message.template, message.fields)


def test_a_missing_field_is_an_error():
    with pytest.raises(KeyError, match="size"):
        Message("{node} has {size} MB", node="n1")


def test_fields_survive_concatenation_and_can_be_changed():
    keys = ngettext("{count} key", "{count} keys", 3, count=3)
    text = "first " + join_text("; ", [keys, "plain"]) + " last"
    assert 3 in iter_field_values(text)
    assert map_fields(text, lambda value: 4 if value == 3 else value) == "first 4 keys; plain last"


def test_the_text_of_an_error_is_still_a_message():
    assert "port 22" in iter_field_values(str(Unreachable("n1", _("{what} is closed", what="port 22"))))


def test_a_stored_message_has_only_what_its_text_shows():
    message = Message("{node}: token {token:.4}", node="n1", token="abcd-secret", unused="password")
    stored = json.dumps(extract_templates({"events": [{"error": message}]}))
    assert "abcd" in stored
    assert "secret" not in stored
    assert "password" not in stored


@pytest.mark.parametrize(
    "entry",
    [
        None,
        [],
        {"template": "{"},
        {"template": "{node}: down"},
        {"template": "{node.__class__}", "fields": {"node": "n1"}},
        {"template": "{node}: up", "fields": {"node": "n1"}},
        {"template": "{node}: down", "fields": {"node": 1}},
        {"template": "{node}: down", "fields": {"node": "n1"}, "number": "many"},
        {"template": "{node}: down", "fields": {"node": "n1"}, "removed_prefix": 1},
    ],
)
def test_a_damaged_stored_template_leaves_the_english_text(entry):
    assert type(restore_messages("n1: down", {"n1: down": entry})) is str


def test_a_stored_template_makes_the_text_a_message_again():
    text = format_text("{}: {}", "n1", _("no leader"))
    document = json.loads(json.dumps([text, extract_templates(text)]))
    assert restore_messages(*document).fields["1"].template == "no leader"


def test_a_stored_template_is_translated_after_its_fields_were_renamed():
    stored = Message("mark the earlier run {old_name} as finished", old_name="r1")
    current = Message("mark the earlier run {run} as finished", run="r1")
    document = json.loads(json.dumps([stored, extract_templates(stored)]))
    assert (
        load_chinese_translator().translate(restore_messages(*document))
        == load_chinese_translator().translate(current)
        != current
    )
