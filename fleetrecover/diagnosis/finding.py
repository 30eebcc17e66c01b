"""Findings, and the types that declare their text and their consequences."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import StrEnum

from fleetrecover.diagnosis.suggestions import render_advice
from fleetrecover.errors import SAME_COMMAND
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.language.message import Message, PluralTemplate, ngettext


class Severity(StrEnum):
    """How serious a finding is."""

    ERROR = "error"
    WARNING = "warning"
    INFO = "info"


@dataclass(frozen=True)
class Finding:
    """One thing that the operator should know, and what to do about it. Create one with `FindingType.build_finding`.

    `waits` is true if `recover` can do nothing about it until the operator acts, for example by bringing a host back or
    declaring it dead. `sides` are the hosts of each conflicting history, if `--survivor` may choose between them.
    """

    severity: Severity
    node: str | None
    code: str
    message: str
    advice: str = ""
    waits: bool = False
    sides: tuple[tuple[str, ...], ...] = field(default=(), compare=False, repr=False)
    _: KW_ONLY
    headline: bool = field(default=False, compare=False, repr=False)  # see `FindingType.headline`
    # the hosts whose own findings it quotes
    hosts: tuple[str, ...] = field(default=(), compare=False, repr=False)


Rule = Callable[[Survey], Iterable[Finding]]
"""A function that yields the findings of one subject. Each file in `rules/` lists its own in `RULES`."""

_TYPES: dict[str, FindingType] = {}


@dataclass(frozen=True)
class FindingType:
    """A kind of finding: its code, its text and its consequences. Declare it once, beside the rule that raises it.

    `message` and `advice` are templates with named fields, marked with `N_`. `{node}`, `{recover}` and `{again}` are
    always set.
    """

    code: str
    """Appears in JSON output, so it never changes once released."""
    severity: Severity
    message: str
    advice: str = ""
    _: KW_ONLY
    check: str = "cluster"
    """The row of `fleetrecover check` that shows it."""
    degrades: bool = True
    """Whether a warning or an error of this type makes an available cluster `degraded`."""
    forbids: tuple[str, ...] = ()
    """The remedies that are refused while there is an error of this type."""
    needs_repair: bool = False
    """Whether it calls for a repair of the membership, unless the finding waits for the operator."""
    fixed_in_passing: bool = False
    """Whether `recover` fixes it only as part of other work, so that the advice is void when `recover` would not run."""
    waits: bool = False
    """See `Finding.waits`."""
    headline: bool = False
    """Whether it is the cause of the outage if it blocks the recovery, and so is shown beside the verdict."""
    primary: bool = field(default=True, repr=False)
    """False for a variant, which does not register its code."""

    def __post_init__(self) -> None:
        """Register the code. Raises ValueError if another type has it."""
        if self.primary and _TYPES.setdefault(self.code, self) != self:
            raise ValueError(
                _("finding code {code!r} is declared twice; use with_wording() for another wording", code=self.code)
            )

    def with_wording(
        self, message: str, advice: str | None = None, *, severity: Severity | None = None, waits: bool | None = None
    ) -> FindingType:
        """Return a type with the same code and consequences, and another wording. What is not given is inherited."""
        return replace(
            self,
            message=message,
            advice=self.advice if advice is None else advice,
            severity=severity or self.severity,
            waits=self.waits if waits is None else waits,
            primary=False,
        )

    def build_finding(
        self,
        node: str | None,
        number: int = 1,
        /,
        *,
        severity: Severity | None = None,
        advice: str | None = None,
        **fields: object,
    ) -> Finding:
        """Return a finding about a node, or about the whole cluster if `node` is None.

        `number` selects the singular or plural of a message that was declared with `NN_`.
        Pass `severity` or `advice` where they depend on the state of the cluster. Build such advice with `render_advice`.
        """
        fields = {"node": node, "again": SAME_COMMAND, **fields}
        advice = render_advice(self.advice, **fields) if advice is None else advice
        if isinstance(self.message, PluralTemplate):
            message = ngettext(self.message, self.message.plural, number, **fields)
        else:
            message = Message(self.message, **fields)
        return Finding(severity or self.severity, node, self.code, message, advice, self.waits, headline=self.headline)


def finding_type_of(code: str) -> FindingType:
    """Return the type that declares a code. An undeclared code gets the default consequences and the message `{problem}`."""
    return _TYPES.get(code) or FindingType(code, Severity.WARNING, "{problem}", primary=False)


def finding_codes_of_check(check: str) -> frozenset[str]:
    """Return the codes that a row of `fleetrecover check` shows."""
    return frozenset(code for code, declared in _TYPES.items() if declared.check == check)


def sort_by_severity(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort by severity, worst first, and drop duplicates. Findings of equal severity keep their order."""
    order = {Severity.ERROR: 0, Severity.WARNING: 1, Severity.INFO: 2}
    return tuple(sorted(dict.fromkeys(findings), key=lambda finding: order[finding.severity]))


def find_error_forbidding_remedy(remedy: str, findings: Iterable[Finding]) -> Finding | None:
    """Return the first error that forbids this remedy, if there is one."""
    errors = (found for found in findings if found.severity is Severity.ERROR)
    return next((found for found in errors if remedy in finding_type_of(found.code).forbids), None)
