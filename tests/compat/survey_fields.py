"""Record the fields of the present format of a saved survey: `python -m tests.compat.survey_fields`."""

import dataclasses
import enum
import typing
from pathlib import Path

from fleetrecover.flows import offline
from fleetrecover.util.codec import field_type_hints, stored_key

RECORD = Path(__file__).parent / f"survey-{offline.SCHEMA}.txt"


def saved_fields(hint, found: set[str]) -> set[str]:
    """Add the fields of every class that a saved value of this type can hold, as CLASS.KEY, and the values of its enums."""
    if isinstance(hint, type) and issubclass(hint, enum.Enum):
        found.update(f"{hint.__name__}={each.value}" for each in hint)
    for field in dataclasses.fields(hint) if dataclasses.is_dataclass(hint) else ():
        key = f"{hint.__name__}.{stored_key(field)}"
        if field.name in field_type_hints(hint) and key not in found:
            found.add(key)
            saved_fields(field_type_hints(hint)[field.name], found)
    for inner in typing.get_args(hint):
        saved_fields(inner, found)
    return found


if __name__ == "__main__":
    RECORD.write_text("".join(f"{name}\n" for name in sorted(saved_fields(offline.SavedSurvey, set()))))
