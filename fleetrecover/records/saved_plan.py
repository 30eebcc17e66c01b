"""Write and read the plan files of `plan -o` and `recover --plan`."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import InputError, Refused
from fleetrecover.language import Ours, _
from fleetrecover.util.documents import parse_json
from fleetrecover.util.files import read_text
from fleetrecover.util.secrets import redact_secrets
from fleetrecover.util.text import dump_safe_json


@dataclass(frozen=True)
class SavedPlan:
    """A plan saved by `plan -o`: its run id, its fingerprint, and its method, which is empty if it has none.

    `writable_first`: a quorum starts before the other hosts have the data. `first_format`: the file has no digest, and
    its fingerprint is computed by `first_format_fingerprint`.
    """

    run: str
    fingerprint: str
    method: str = ""
    writable_first: bool = False
    first_format: bool = False
    keep_revision: bool = False  # made with --keep-revision, or by a version that never raised the revision
    always_learners: bool = False  # made by a version that added every member as a learner
    bump: int = 0  # by how much it raises the revision
    _: KW_ONLY
    survivor: str | None = field(default=None, compare=False)  # the fingerprint covers it


FIRST_FORMAT = frozenset(
    ("schema", "cluster", "run", "remedy", "survivor", "fingerprint", "resumes", "left_out", "notes", "stages")
)
"""The keys of a plan saved before plans had a digest. A later plan has more, so removing its digest does not make it one."""


def plan_digest(document: Mapping[str, Any]) -> str:
    """Return the SHA-256 of a plan document without its `digest` key."""
    rest = {key: value for key, value in document.items() if key != "digest"}
    return hashlib.sha256(json.dumps(rest, sort_keys=True, ensure_ascii=True).encode()).hexdigest()


def format_plan_file(document: Mapping[str, Any]) -> str:
    """Return the text that `plan -o` writes. It includes a digest, so that an edited file is never mistaken for the plan."""
    document = redact_secrets(document)
    return dump_safe_json({**document, "digest": plan_digest(document)}, indent=2) + "\n"


def read_plan(path: Path) -> SavedPlan:
    """Read a plan saved by `plan -o`. Raises InputError if it is not a plan, and Refused if it was edited."""
    again = _("make one: {command}", command=Ours(("plan", "-o", "FILE")))
    try:
        document = parse_json(read_text(path, bounds.SAVED_FILE, hint=again))
    except ValueError as error:
        raise InputError(_("{path}: not a saved plan: {error}", path=path, error=error), hint=again) from error
    values = document if isinstance(document, dict) else {}
    run, found = values.get("run"), values.get("fingerprint")
    if not isinstance(run, str) or not isinstance(found, str):
        raise InputError(_("{path}: not a saved plan: it has no run or no fingerprint", path=path), hint=again)
    choice = values.get("survivor")
    survivor = choice.get("name") if isinstance(choice, dict) else None
    if values.keys() == FIRST_FORMAT:
        # reset was the only method for a lost quorum
        only = "reset" if values["remedy"] == "reset" else ""
        return SavedPlan(
            run, found, only, first_format=True, keep_revision=True, always_learners=True, survivor=survivor
        )
    if values.get("digest") != plan_digest(values):
        raise Refused(
            _(
                "{path} was edited after `{plan}` wrote it, and an edited plan cannot be run; nothing was changed",
                path=path,
                plan=Ours(("plan", "-o")),
            ),
            hint=_("{again}; to change the plan, use --survivor, --dead, --method or --work-dir", again=again),
        )
    method = values.get("method")
    earlier = "revision" not in values
    skips_bump = earlier or values["revision"] == {"action": "kept", "bump": 0}
    method = method if isinstance(method, str) else ""
    bump = change.get("bump") if isinstance(change := values.get("revision"), dict) else 0
    first = values.get("writable_first") is True
    return SavedPlan(
        run,
        found,
        method,
        first,
        keep_revision=skips_bump,
        always_learners=earlier,
        bump=bump if isinstance(bump, int) else 0,
        survivor=survivor,
    )
