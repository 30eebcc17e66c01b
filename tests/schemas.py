"""Validate JSON output against docs/schema."""

import json
from functools import cache
from pathlib import Path

from jsonschema.validators import validator_for

HOME = Path(__file__).parents[1] / "docs" / "schema"


@cache
def schema(name):
    found = json.loads((HOME / f"{name}.json").read_text())
    validator_for(found).check_schema(found)
    return found


def violations(document, rules):
    """Return each place in which a document breaks a schema."""
    errors = validator_for(rules)(rules).iter_errors(document)
    return [f"{error.json_path}: {error.message}" for error in errors]


def check(name, document):
    """Raise AssertionError unless the document matches the named schema."""
    problems = violations(document, schema(name))
    assert not problems, "\n".join([name, *problems])
