"""Advice as a value: what the operator must know, must not do, and has to do next."""

from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.language import Local, Suggestion, _
from fleetrecover.language.message import format_numbered_steps, join_paragraphs, map_fields


@dataclass(frozen=True)
class NextStep:
    """One thing to do. The commands of its sentence are fields, so that they can be changed without reading any text."""

    sentence: str
    _: KW_ONLY
    hosts: tuple[str, ...] = ()
    then: str = ""
    """The command to run afterwards. A step that has one is a cure, and several cures share one such command."""
    is_alternative: bool = False
    """Whether it is taken in place of the step before it."""
    is_routine: bool = False
    """Whether its command for another program is right without any decision by the operator."""
    unprinted: Suggestion | None = None
    """The command that the sentence only describes. A script gets it as it is."""

    @property
    def text(self) -> str:
        return _("{cure}, then run {again}", cure=self.sentence, again=self.then) if self.then else self.sentence


class CommandForHost(Local):
    """A field with a command that concerns one host. Steps that differ only in it are one step, with all their commands."""


def then_again(cure: str, *, is_routine: bool = False) -> NextStep:
    """Return a cure after which the command that has met the obstacle is repeated."""
    return NextStep(cure, then=_("the same command again"), is_routine=is_routine)


@dataclass(frozen=True, kw_only=True)
class Advice:
    """The end of a command, in the order in which it is shown. Only the `steps` are numbered."""

    facts: tuple[str, ...] = ()  # they ask for nothing, and stand above `Next`
    warnings: tuple[str, ...] = ()  # what must not be done
    steps: tuple[NextStep, ...] = ()
    later: tuple[NextStep, ...] = ()  # what can wait

    def __bool__(self) -> bool:
        return bool(self.facts or self.warnings or self.steps or self.later)

    def __add__(self, other: Advice) -> Advice:
        return Advice(
            facts=self.facts + other.facts,
            warnings=self.warnings + other.warnings,
            steps=self.steps + other.steps,
            later=self.later + other.later,
        )

    def postponed(self) -> Advice:
        """Return the advice as something that can wait."""
        return replace(self, steps=(), later=self.steps + self.later)

    def map_fields(self, change: Callable[[object], object]) -> Advice:
        """Return the advice with `change` applied to every field of its steps, such as a command."""

        def change_step(step: NextStep) -> NextStep:
            return replace(step, sentence=map_fields(step.sentence, change), then=map_fields(step.then, change))

        return replace(self, steps=tuple(map(change_step, self.steps)), later=tuple(map(change_step, self.later)))

    @property
    def step_texts(self) -> list[str]:
        """The text of each step, with its alternatives."""
        ways: list[list[str]] = []
        for step in self.steps:
            if step.is_alternative and ways:
                ways[-1].append(step.text)
            else:
                ways.append([step.text])
        return [_join_sentences(each) for each in ways]

    @property
    def text(self) -> str:
        """The advice as one message, for a journal or a key of JSON."""
        steps = self.step_texts
        if len(steps) > 1:
            steps = [format_numbered_steps("", steps)]
        return _join_sentences([*self.facts, *self.warnings, *steps, *(step.text for step in self.later)])


NO_ADVICE = Advice()

Advised = Advice | NextStep | str | None
"""What `as_advice` takes. Most advice is one sentence."""


def as_advice(*parts: Advised) -> Advice:
    """Return these parts as one advice, in their order. A sentence is one step, and an empty one is none."""
    advice = NO_ADVICE
    for part in parts:
        if isinstance(part, Advice):
            advice += part
        elif part:
            advice += Advice(steps=(part if isinstance(part, NextStep) else NextStep(part),))
    return advice


def _join_sentences(texts: Sequence[str]) -> str:
    """Join sentences. Each but the last gets a full stop if it has none."""
    if len(texts) < 2:
        return texts[0] if texts else ""
    closed = [text if text.endswith(".") else _("{sentence}.", sentence=text) for text in texts[:-1]]
    return join_paragraphs([*closed, texts[-1]])
