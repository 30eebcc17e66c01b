"""Draw a run in SVG: a timeline with nodes as lanes and steps as bars, and the members before and after.

Colours come from the page's stylesheet, to suit light, dark and print. Colour is never the only cue: waits are hatched.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from xml.etree.ElementTree import Element, SubElement

from fleetrecover.language import _, format_text, join_text, pluralize
from fleetrecover.report.summary import list_members_before_after, parse_event_time
from fleetrecover.report.timeline import Session, StepRecord, Timeline
from fleetrecover.steps.labels import is_waiting_step, step_display_name

LANE, NAME, BAR = 44, 14, 20
"""The heights of a lane, of its node name and of its bars. Widths are percentages, so that they scale to a phone."""
_STAGE = 30
"""The height of a stage's row."""
BESIDE, LETTER = 60, 9
"""The width of the "Before" label next to the member boxes, and of one letter in a box."""
SHRINKS = 430
"""The maximum width that stays readable when scaled to a phone. A wider diagram scrolls."""
TICKS = 6
STEPS = (0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600)
"""The candidate seconds between ticks. The first that gives at most TICKS ticks is used."""
THINNEST = 0.4
"""The minimum width of a bar, in per cent of the diagram's width."""
GAP = 2.0
"""The seconds drawn between two sessions, however long the real pause was."""


@dataclass(frozen=True)
class Placed:
    """A step's bar, in seconds from the start of the diagram."""

    act: StepRecord
    start: float
    end: float


def lay_out_step_bars(story: Timeline) -> tuple[list[Placed], list[float], float]:
    """Return the bars, the start of each session and the total length. Pauses between sessions are drawn as GAP."""
    bars: list[Placed] = []
    begins: list[float] = []
    offset = 0.0
    for session in story.sessions:
        begins.append(offset)
        spans = _compute_step_spans(session)
        bars += [Placed(act, offset + start, offset + end) for act, start, end in spans]
        offset += max((end for _, _, end in spans), default=0.0) + GAP
    return bars, begins, max(offset - GAP, 1.0)


def _compute_step_spans(session: Session) -> list[tuple[StepRecord, float, float]]:
    """Return each step's start and end, in seconds from the session's first step. An unfinished step lasts to the end."""
    starts = [(act, found.timestamp()) for act in session.acts if (found := parse_event_time(act.at)) is not None]
    begin = min((start for _, start in starts), default=0.0)
    last = max((start + (act.seconds or 0.0) for act, start in starts), default=0.0) - begin
    spans = {id(act): start - begin for act, start in starts}
    return [
        (act, spans.get(id(act), 0.0), spans.get(id(act), 0.0) + act.seconds if act.seconds is not None else last)
        for act in session.acts
    ]


def draw_timeline(parent: Element, story: Timeline) -> None:
    """Add the timeline: a lane for each node, a bar for each step in the journal, and a named row for each stage."""
    bars, begins, length = lay_out_step_bars(story)
    nodes = sorted({bar.act.node for bar in bars})
    if not nodes:
        return
    stages = _group_bars_by_stage(bars)
    height = LANE * len(nodes) + _STAGE * len(stages) + 30
    about = _(
        "{steps} on {nodes} in {length:,.0f} s; the table below has each",
        steps=pluralize(len(bars), "step"),
        nodes=pluralize(len(nodes), "node"),
        length=length,
    )
    words = {"role": "img", "aria-label": _("Timeline: {about}", about=about), "class": "timeline"}
    svg = SubElement(parent, "svg", {"width": "100%", "height": str(height), **words})
    _add_hatch_pattern(svg)
    _draw_time_axis(svg, length, height)
    for begin in begins[1:]:
        _draw_vertical_line(svg, "session", 100 * begin / length, height)
    for lane, node in enumerate(nodes):
        SubElement(svg, "text", {"x": "0", "y": str(lane * LANE + NAME)}).text = node
        for bar in bars:
            if bar.act.node == node:
                _draw_step_bar(svg, bar, lane, 100 / length)
    for row, (title, steps) in enumerate(stages.items()):
        _draw_stage_row(svg, title, steps, LANE * len(nodes) + _STAGE * row, 100 / length)


def _group_bars_by_stage(bars: Sequence[Placed]) -> dict[str, list[Placed]]:
    """Group the bars by the title of their stage. A step that `fab` ran has no stage, and goes by its own name."""
    stages: dict[str, list[Placed]] = {}
    for bar in bars:
        stages.setdefault(bar.act.stage or step_display_name(bar.act.step), []).append(bar)
    return stages


def _draw_stage_row(svg: Element, title: str, steps: Sequence[Placed], top: int, scale: float) -> None:
    SubElement(svg, "text", {"x": "0", "y": str(top + NAME)}).text = title
    y = str(top + NAME + 8)
    for step in steps:
        span = {"x1": f"{step.start * scale:.2f}%", "x2": f"{step.end * scale:.2f}%", "y1": y, "y2": y}
        SubElement(svg, "line", {"class": "stage", **span})


def _draw_step_bar(svg: Element, bar: Placed, lane: int, scale: float) -> None:
    act = bar.act
    waiting = not act.has_result or is_waiting_step(act.step)
    state = "failed" if act.error is not None or not act.has_result else "wait" if waiting else "done"
    width = max((bar.end - bar.start) * scale, THINNEST)
    place = {"x": f"{min(bar.start * scale, 100 - width):.2f}%", "y": str(lane * LANE + NAME + 5)}
    rect = SubElement(svg, "rect", {**place, "width": f"{width:.2f}%", "height": str(BAR), "class": f"bar {state}"})
    seconds = _("no result") if act.seconds is None else f"{act.seconds:.1f} s"
    SubElement(rect, "title").text = format_text(
        "{}: {}, {}: {}", act.node, step_display_name(act.step), seconds, act.result_text
    )


def _draw_time_axis(svg: Element, length: float, height: int) -> None:
    step = next((step for step in STEPS if length / step <= TICKS), length / TICKS)
    for tick in range(int(length / step) + 1):
        seconds = tick * step
        at = 100 * seconds / length
        _draw_vertical_line(svg, "grid", at, height)
        anchor = "start" if tick == 0 else "end" if at > 95 else "middle"
        place = {"x": f"{at:.2f}%", "y": str(height - 8), "text-anchor": anchor}
        SubElement(svg, "text", place).text = f"{seconds:,.{0 if step % 1 == 0 else 1}f} s"


def _draw_vertical_line(svg: Element, kind: str, at: float, height: int) -> None:
    SubElement(svg, "line", {"class": kind, "x1": f"{at:.2f}%", "x2": f"{at:.2f}%", "y1": "0", "y2": str(height - 24)})


def _add_hatch_pattern(svg: Element) -> None:
    attributes = {"width": "6", "height": "6", "patternUnits": "userSpaceOnUse", "patternTransform": "rotate(45)"}
    pattern = SubElement(SubElement(svg, "defs"), "pattern", {"id": "hatch", **attributes})
    SubElement(pattern, "path", {"class": "hatch-ground", "d": "M0 0h6v6H0z"})
    SubElement(pattern, "path", {"class": "hatch-line", "d": "M0 0h2v6H0z"})


def draw_members_before_after(parent: Element, story: Timeline) -> None:
    """Add a box for each member, before and after the run."""
    for title, nodes in zip(("Before", "After"), list_members_before_after(story), strict=True):
        if nodes:
            _draw_member_boxes(parent, title, nodes)


def _draw_member_boxes(parent: Element, title: str, nodes: Sequence[tuple[str, str, bool]]) -> None:
    about = join_text("; ", (format_text("{}: {}", name, state) for name, state, __ in nodes))
    width = max(LETTER * max(len(text) for name, state, __ in nodes for text in (name, state)) + 20, 100)
    whole = BESIDE + (width + 10) * len(nodes)
    svg = _add_scrollable_svg(parent, whole, 64, "members few" if whole <= SHRINKS else "members", title, about)
    SubElement(svg, "text", {"x": "0", "y": "36"}).text = title
    for at, (name, state, well) in enumerate(nodes):
        x = BESIDE + (width + 10) * at
        box = {"x": str(x), "y": "4", "width": str(width), "height": "54"}
        SubElement(svg, "path", {"class": "member well" if well else "member ill", "d": _format_box_path(box)})
        SubElement(svg, "text", {"x": str(x + 10), "y": "26", "class": "name"}).text = name
        SubElement(svg, "text", {"x": str(x + 10), "y": "46"}).text = state


def _format_box_path(box: dict[str, str]) -> str:
    """Return a box as a path, because `rect` is reserved for bars."""
    return f"M{box['x']} {box['y']}h{box['width']}v{box['height']}h-{box['width']}z"


def _add_scrollable_svg(parent: Element, width: int, height: int, kind: str, title: str, about: str) -> Element:
    """Add an SVG with a label for screen readers. If it is too wide it scrolls, also by keyboard."""
    around = SubElement(parent, "div", {"class": "scroll", "tabindex": "0", "role": "region", "aria-label": title})
    words = {"role": "img", "aria-label": format_text("{}: {}", title, about), "class": kind}
    return SubElement(around, "svg", {"viewBox": f"0 0 {width} {height}", "width": str(width), **words})
