"""Findings, and the types that declare their text and their consequences."""

from collections.abc import Callable, Iterable
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import StrEnum

from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.language.message import Message, PluralTemplate, ngettext
from fleetrecover.next_steps import NO_ADVICE, Advice, Advised, NextStep, as_advice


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
    next_steps: Advice = NO_ADVICE
    waits: bool = False
    sides: tuple[tuple[str, ...], ...] = field(default=(), compare=False, repr=False)
    _: KW_ONLY
    headline: bool = field(default=False, compare=False, repr=False)  # see `FindingType.headline`
    # the hosts whose own findings it quotes
    hosts: tuple[str, ...] = field(default=(), compare=False, repr=False)
    built_from: FindingType | None = field(default=None, compare=False, repr=False)

    @property
    def advice(self) -> str:
        """The text of `next_steps`."""
        return self.next_steps.text

    @property
    def declared(self) -> FindingType:
        return self.built_from or finding_type_of(self.code)

    @property
    def is_fault(self) -> bool:
        """Whether it can be the reason why a member is down, or the cluster degraded."""
        return self.declared.degrades if self.severity is Severity.WARNING else self.severity is Severity.ERROR

    def with_advice(self, *advised: Advised) -> Finding:
        return replace(self, next_steps=as_advice(*advised))


Rule = Callable[[Survey], Iterable[Finding]]
"""A function that yields the findings of one subject. Each file in `rules/` lists its own in `RULES`."""

Explains = Callable[[Survey, Finding, Finding], bool]
"""A function that says whether its last finding explains the first, which is then only a symptom."""

_TYPES: dict[str, FindingType] = {}


@dataclass(frozen=True)
class FindingType:
    """A kind of finding: its code, its text and its consequences. Declare it once, beside the rule that raises it.

    `message` and `advice` are templates with named fields, marked with `N_`. `{node}` is always
    set. Advice that removes an obstacle is declared with `then_recover` or `then_again`.
    """

    code: str
    """Appears in JSON output, so it never changes once released."""
    severity: Severity
    message: str
    advice: str | NextStep = ""
    _: KW_ONLY
    meaning: str = ""
    """What the man page says of the code, if `message` does not tell without its values."""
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
    symptom_of: Explains | None = None
    """Which other findings explain it. A screen then only counts it."""
    always_shown: bool = False
    """Whether no screen may hide it, because nothing else would tell the operator."""
    is_raw_log: bool = False
    """Whether it only quotes etcd's log, which may be about anything. Only `-v` shows it."""
    is_caution: bool = False
    """Whether its advice is no step, and is shown as part of the message."""
    can_wait: bool = False
    """Whether its advice comes after every step that gets a member back."""
    lacks_access: bool = False
    """Whether it says why a host or its container runtime could not be queried."""
    lacks_member: bool = False
    """Whether it only says that a member is missing."""
    lacks_survivor: bool = False
    """Whether it says that no member's data can be used, and quotes the warnings about its `hosts`."""
    prevents_start: bool = False
    """Whether a start of that member would fail, although `recover` may try it."""
    is_data_loss: bool = False
    """Whether the row on data loss shows it, if the choice of the survivor has missing members."""
    primary: bool = field(default=True, repr=False)
    """False for a variant, which does not register its code."""

    def __post_init__(self) -> None:
        """Register the code. Raises ValueError if another type has it."""
        if self.primary and _TYPES.setdefault(self.code, self) != self:
            raise ValueError(
                _("finding code {code!r} is declared twice; use with_wording() for another wording", code=self.code)
            )

    def with_wording(
        self,
        message: str,
        advice: str | NextStep | None = None,
        *,
        severity: Severity | None = None,
        waits: bool | None = None,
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
        advice: Advised = None,
        **fields: object,
    ) -> Finding:
        """Return a finding about a node, or about the whole cluster if `node` is None.

        `number` selects the singular or plural of a message that was declared with `NN_`.
        Pass `severity` or `advice` where they depend on the state of the cluster.
        """
        fields = {"node": node, **fields}
        if advice is None:
            advice = self.advice
            if isinstance(advice, NextStep):
                advice = replace(advice, sentence=_fill_template(advice.sentence, fields))
            else:
                advice = _fill_template(advice, fields)
        if isinstance(self.message, PluralTemplate):
            message = ngettext(self.message, self.message.plural, number, **fields)
        else:
            message = Message(self.message, **fields)
        severity, steps = severity or self.severity, as_advice(advice)
        return Finding(severity, node, self.code, message, steps, self.waits, headline=self.headline, built_from=self)


def _fill_template(template: str, fields: dict[str, object]) -> str:
    is_filled = isinstance(template, Message) and template.fields
    return template if is_filled else Message(template, **fields)


def finding_type_of(code: str) -> FindingType:
    """Return the type that declares a code. An undeclared code gets the default consequences and the message `{problem}`."""
    return _TYPES.get(code) or FindingType(code, Severity.WARNING, "{problem}", primary=False)


def list_finding_types() -> list[FindingType]:
    """Return the type of each code that the imported modules declare, in the order of the codes."""
    return [_TYPES[code] for code in sorted(_TYPES)]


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
