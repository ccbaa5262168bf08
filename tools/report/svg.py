"""The space-time diagram of a story as a picture: SVG, which needs no script, and so is shown wherever pictures are.

May live here: what is drawn, where, and how it looks. May not: what has happened (tools/report/builder.py). A
report's diagram (tools/report/page/diagram.js) shows the same in the same colours, to be looked around in.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from html import escape

from tools.report.story import MASTER, Loss, Message, Story, StoryEvent

ROW = 24
"""Pixels between two events that have a mark."""
ARROW_END = 0.45
"""How many rows an event takes that is only the end of an arrow."""
HEAD = 46
LEFT = 78
"""Where the line of the first process is; left of it stand times."""
NEXT_TIME = 44
"""Pixels between two times, at least."""
MASTER_COLUMN = 250
LAST_COLUMN = 260
"""Its labels have no room beyond it."""
COLUMNS = (95, 170)
"""The narrowest and the widest column of any other process."""
WIDE = 1100
"""The picture is not wider than this, if the columns can be narrow enough."""
LETTERS = 34
"""The length of a label. No two marks are at one height, so it may reach over the next columns."""
BAND = 40
EDGE = 5

PAPER, INK, FAINT, BLUE, GREEN, RED, BROWN = "#fff", "#1d2430", "#5c6573", "#2563c9", "#15803d", "#c81e3a", "#a84d06"
PARTITIONS = (
    *("#4e79a7", "#f28e2b", "#e15759", "#76b7b2", "#59a14f"),
    *("#edc948", "#b07aa1", "#ff9da7", "#9c755f", "#bab0ab"),
)

CIRCLE = "m-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0 -9 0z"
SQUARE = "m-4 -4h8v8h-8z"
DIAMOND = "m0 -6.5l4.5 6.5l-4.5 6.5l-4.5 -6.5z"
TRIANGLE = "m0 -6l5.5 9.5h-11z"

MARKS = {
    # shape, fill, stroke
    "command": (SQUARE, INK, INK),
    "error": (SQUARE, RED, RED),
    "warning": (SQUARE, BROWN, BROWN),
    "put": (CIRCLE, BLUE, BLUE),
    "get": (CIRCLE, PAPER, BLUE),
    "ERR_DEP": (CIRCLE, RED, RED),
    "ERR_KEY": (CIRCLE, PAPER, BROWN),
    "learnt": (DIAMOND, GREEN, GREEN),
    "started": (TRIANGLE, GREEN, GREEN),
    "other": (CIRCLE, FAINT, FAINT),
}

SHOWN = ("command", "error", "warning", "operated", "executed", "undone", "learnt", "started", "killed")
"""The kinds of events that have a mark."""
LINKS = ("linked", "unlinked")
"""Those that have one if links are shown."""

ERRORS = ("refused", "uncertain", "unusable", "undone", "lost")


def draw(story: Story, *, links: bool = True, instead: Mapping[int, str] | None = None) -> str:
    """The picture, as the text of an SVG element.

    *links*: whether there are marks where links are made and cut; the colours of partitions tell of them as well.
    *instead*: what is said of some events, by number, in red and in place of their own text.
    """
    return _Drawing(story, SHOWN + LINKS if links else SHOWN, instead or {}).svg()


class _Drawing:
    """Where everything is."""

    def __init__(self, story: Story, shown: tuple[str, ...], instead: Mapping[int, str]) -> None:
        self._story = story
        self._instead = instead
        self._shown = shown
        between = max(1, len(story.processes) - 2)
        narrowest, widest = COLUMNS
        column = min(widest, max(narrowest, (WIDE - LEFT - MASTER_COLUMN - LAST_COLUMN) / between))
        self._x: list[float] = []
        x = float(LEFT)
        for name in story.processes:
            self._x.append(x)
            x += MASTER_COLUMN if name == MASTER else column
        self._width = (self._x[-1] if self._x else 0.0) + LAST_COLUMN
        self._arrows = [message for message in story.messages if self._is_shown(message)]
        self._losses = [loss for loss in story.losses if loss.name in ("execute", "pull")]
        ends = {end for message in self._arrows for end in (message.sent, message.received)}
        ends |= {loss.event for loss in self._losses}
        self._y: list[float] = []
        rows = before = 0.0
        for number, moment in enumerate(story.events):
            weight = 1.0 if self._has_mark(moment) or moment.kind == "stable" else ARROW_END if number in ends else 0.0
            rows += (weight + before) / 2
            before = weight
            self._y.append(HEAD + ROW / 2 + rows * ROW)
        self._height = (self._y[-1] if self._y else HEAD) + ROW

    @staticmethod
    def _is_shown(message: Message) -> bool:
        """Puts, gets, and what has brought a server something."""
        return message.name in ("execute", "execute_batch") or bool(message.writes)

    def _has_mark(self, moment: StoryEvent) -> bool:
        return moment.kind in self._shown

    def svg(self) -> str:
        """All of it."""
        size = f'width="{self._width:.0f}" height="{self._height:.0f}"'
        parts = [
            f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {self._width:.0f} {self._height:.0f}" '
            f'font-family="system-ui, sans-serif" font-size="12" fill="{INK}">',
            f'<rect width="100%" height="100%" fill="{PAPER}"/>',
            *self._partitions(),
            *self._lanes(),
            *self._stable(),
            *self._times(),
            *(self._arrow(message) for message in self._arrows),
            *(self._loss(loss) for loss in self._losses),
            *(self._mark(number) for number, moment in enumerate(self._story.events) if self._has_mark(moment)),
            *self._labels(),
            "</svg>",
        ]
        return "\n".join(parts) + "\n"

    # -- behind ----------------------------------------------------------------------------------------------

    def _partitions(self) -> Iterator[str]:
        """A band with an edge behind each server while there are several partitions."""
        story = self._story
        ends = [*(self._y[event] for event, _ in story.partitions[1:]), self._height]
        for (event, parts), colours, end in zip(story.partitions, story.colours, ends, strict=False):
            for number, part in enumerate(parts if len(parts) > 1 else ()):
                colour = PARTITIONS[colours[number] % len(PARTITIONS)]
                title = escape(f"partition {number + 1}: {', '.join(story.processes[server] for server in part)}")
                for server in part:
                    for width, opacity in ((BAND, ".16"), (EDGE, ".9")):
                        yield (
                            f'<rect x="{self._x[server] - BAND / 2:.1f}" y="{self._y[event]:.1f}" width="{width}" '
                            f'height="{max(1.0, end - self._y[event]):.1f}" fill="{colour}" opacity="{opacity}">'
                            f"<title>{title}</title></rect>"
                        )

    def _lanes(self) -> Iterator[str]:
        """A line for each process; of a server while it runs, and dotted in between."""
        for process, name in enumerate(self._story.processes):
            x = self._x[process]
            yield f'<text x="{x:.1f}" y="26" text-anchor="middle" font-weight="650">{escape(name)}</text>'
            lives = [life for life in self._story.lives if life.process == process]
            if not lives:
                yield _line(x, HEAD, x, self._height, FAINT, 'opacity=".55"')
            end = None
            for life in lives:
                began = self._y[life.began]
                if end is not None:
                    yield _line(x, end, x, began, FAINT, 'stroke-dasharray="1 6" opacity=".5"')
                end = self._height if life.ended is None else self._y[life.ended]
                yield _line(x, began, x, end, FAINT, 'opacity=".55"')
                if life.ended is not None:
                    cross = f"M{x - 6:.1f} {end - 6:.1f}l12 12m0 -12l-12 12"
                    yield f'<path d="{cross}" stroke="{RED}" stroke-width="2.5"/>'

    def _stable(self) -> Iterator[str]:
        for number, moment in enumerate(self._story.events):
            if moment.kind == "stable":
                y = self._y[number]
                yield _line(self._x[0] + 12, y, self._x[-1], y, GREEN, 'stroke-dasharray="5 4" opacity=".8"')

    def _times(self) -> Iterator[str]:
        last = float(-NEXT_TIME)
        for y, moment in zip(self._y, self._story.events, strict=True):
            if y - last >= NEXT_TIME:
                last = y
                yield f'<text x="8" y="{y + 4:.1f}" fill="{FAINT}" font-size="11">{_duration(moment.time)}</text>'

    # -- arrows and marks ------------------------------------------------------------------------------------

    def _arrow(self, message: Message) -> str:
        (x1, y1), (x2, y2) = self._place(message.sent), self._place(message.received)
        colour = GREEN if message.writes else BLUE
        length = max(1.0, ((x2 - x1) ** 2 + (y2 - y1) ** 2) ** 0.5)
        ux, uy = (x2 - x1) / length, (y2 - y1) / length
        tip = f"M{x2:.1f} {y2:.1f}l{-8 * ux - 3.5 * uy:.1f} {-8 * uy + 3.5 * ux:.1f}l{7 * uy:.1f} {-7 * ux:.1f}z"
        dashes = ' stroke-dasharray="4 3"' if message.answer and not message.writes else ""
        width = 2 if message.writes else 1
        return (
            _line(x1, y1, x2, y2, colour, f'stroke-width="{width}" opacity=".8"{dashes}')
            + f'<path d="{tip}" fill="{colour}"/>'
        )

    def _loss(self, loss: Loss) -> str:
        """An arrow that ends on the way, in a cross."""
        x1, y1 = self._x[loss.sender], self._y[loss.event]
        x2, y2 = 0.4 * x1 + 0.6 * self._x[loss.receiver], y1 + 9
        dashes = ' stroke-dasharray="4 3"' if loss.answer else ""
        return (
            _line(x1, y1, x2, y2, RED, f'opacity=".8"{dashes}')
            + f'<path d="M{x2 - 5:.1f} {y2 - 5:.1f}l10 10m0 -10l-10 10" stroke="{RED}" stroke-width="2">'
            + f"<title>{escape(self._story.events[loss.event].text)}</title></path>"
        )

    def _place(self, number: int) -> tuple[float, float]:
        return self._x[self._story.events[number].process], self._y[number]

    def _mark(self, number: int) -> str:
        moment = self._story.events[number]
        if moment.kind == "killed":
            return ""  # the cross on the server's line
        x, y = self._place(number)
        shape, fill, stroke = MARKS[self._look(number, moment)]
        said = [moment.text, moment.where, *self._why(moment)]
        title = escape("\n".join(line for line in said if line))
        return (
            f'<path d="M{x:.1f} {y:.1f}{shape}" fill="{fill}" stroke="{stroke}" stroke-width="1.6">'
            f"<title>{title}</title></path>"
        )

    def _look(self, number: int, moment: StoryEvent) -> str:
        if moment.kind in ("operated", "executed") and moment.operation is not None:
            done = self._story.operations[moment.operation]
            answer = done.outcome
            if moment.kind == "executed":
                answer = next((asked.answer for asked in done.asked if asked.event == number), "")
            if answer in ("ERR_DEP", "ERR_KEY"):
                return answer
            return "error" if answer in ERRORS else "put" if done.put else "get"
        return moment.kind if moment.kind in MARKS else "other"

    def _why(self, moment: StoryEvent) -> list[str]:
        if moment.kind != "operated" or moment.operation is None:
            return []
        return self._story.operations[moment.operation].why

    # -- labels ----------------------------------------------------------------------------------------------

    def _labels(self) -> Iterator[str]:
        """What happened, beside the marks."""
        for number, moment in enumerate(self._story.events):
            if not self._has_mark(moment) or not moment.text:
                continue
            x, y = self._place(number)
            look = self._look(number, moment)
            red = look in ("ERR_DEP", "error") or moment.kind == "killed" or number in self._instead
            colour = RED if red else FAINT if look == "other" else INK
            yield (
                f'<text x="{x + 11:.1f}" y="{y + 4:.1f}" fill="{colour}" stroke="{PAPER}" stroke-width="3" '
                f'paint-order="stroke">{escape(_fitted(self._instead.get(number, moment.text)))}</text>'
            )


def _line(x1: float, y1: float, x2: float, y2: float, colour: str, more: str) -> str:
    return f'<line x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}" stroke="{colour}" {more}/>'


def _duration(microseconds: float) -> str:
    return f"{microseconds / 1e6:.4g} s" if microseconds >= 1e6 else f"{microseconds / 1e3:.4g} ms"


def _fitted(text: str) -> str:
    """What has room, on one line; what came of an operation, at the end, is never cut."""
    text = " ".join(_printable(text).split())
    if len(text) <= LETTERS:
        return text
    begin, arrow, end = text.rpartition(" → ")
    if arrow and len(end) < LETTERS / 2:
        return f"{begin[: LETTERS - len(arrow + end) - 1]}…{arrow}{end}"
    return f"{text[: LETTERS - 1]}…"


def _printable(text: Iterable[str]) -> str:
    return "".join(c if c.isprintable() else " " for c in text)
