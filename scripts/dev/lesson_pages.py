"""Run the lessons in examples/ and render their pages for docs/lessons/.

A page collapses the output and the answer of each step, so that the reader can think first.
"""

import json
import re
import shutil
import textwrap
from collections.abc import Iterable, Iterator
from itertools import accumulate, groupby, pairwise
from pathlib import Path
from typing import NamedTuple

from base.diagnostics.tracing import read_run
from base.system.display import capital, listed
from checking.history.verdict import check_stream, format_verdict
from checking.outcomes.analysis import outcomes
from checking.outcomes.render import heading, line_text, schedule_of
from checking.simulator import measurements
from daadkvs import Answer, Run
from scripts.dev.driver import ROOT
from tools.play.lessons import ANSWER, REMOVE_DISK, UNLISTED, catalogue, is_command, title_of
from tools.play.outline import read_outline
from tools.report.builder import build_timeline
from tools.report.clocks import format_clock
from tools.report.svg import draw
from tools.report.timeline import MASTER, RunTimeline

EXAMPLES = ROOT / "examples"
PAGES = ROOT / "docs" / "lessons"

CLOCKS_LESSON = "3-concurrent-writes"

COLUMNS = 120

SEED = 3
"""Lossy links drop the same messages in every run, and with this seed at least one."""

MAX_TRACED_SERVERS = 20
"""A space-time diagram of more servers would be unreadable."""

MAX_REPEATS = 8
"""A longer run of one command is abbreviated."""

MAX_OUTPUTS = 10
"""The possible outputs of a script are listed only if there are no more than this."""

MARK_LEGENDS = {
    "killed": "A red cross marks where a server is killed, and the next triangle where it restarts.",
    "error": "A red square is an error.",
    "warning": "A brown square is a warning.",
    "conflict": "Two purple diamonds mark a conflict: the server keeps concurrent writes as siblings.",
    "resolved": "A purple Y marks a write that replaces the siblings.",
}

NumberedLines = list[tuple[int, str]]


class LessonRun(NamedTuple):
    """A lesson's script and the results of running it."""

    name: str
    script: str
    output: dict[int, list[str]]
    """The output and errors of each line that has any."""
    timeline: RunTimeline | None
    verdict: str
    """What the checker says about the history."""


def scripts() -> list[Path]:
    """Return the scripts of the lessons that have a page, in order: those with exercises."""
    return [EXAMPLES / f"{name}.txt" for name, lesson in catalogue().items() if lesson.exercises]


def run_lesson(path: Path, folder: Path) -> LessonRun:
    """Run a lesson one line at a time, with its files in *folder*, and check its history."""
    history, trace, stores = folder / "history", folder / "trace", folder / "stores"
    script = path.read_text("utf-8")
    is_traced = script.count("\njoinServer") <= MAX_TRACED_SERVERS
    options = ["--no-pipeline", f"--seed={SEED}", f"--history={history}", *([f"--trace={trace}"] if is_traced else [])]

    def without_paths(text: str) -> str:
        return text.replace(str(stores), "DIR")

    output: dict[int, list[str]] = {}
    with Run(*options, gossip_interval=0, data_dir=stores, trace=False) as run:
        for line in script.splitlines():
            if removal := REMOVE_DISK.fullmatch(line):
                shutil.rmtree(stores / removal[1])
            for answer in run.script(f"{line}\n", check=False):
                if printed := _wrapped(map(without_paths, _printed(answer))):
                    output[answer.line] = printed
    timeline = build_timeline(read_run(trace)) if is_traced else None
    with history.open("rb") as file:
        verdict = format_verdict("the script", *check_stream(file))
    verdict = _with_script_lines(verdict, history, script)
    return LessonRun(path.stem, script, output, timeline, without_paths(verdict))


def _with_script_lines(verdict: str, history: Path, script: str) -> str:
    """Replace the line numbers of the history, where each command has several lines, with those of the script."""
    commands = [number for number, line in enumerate(script.splitlines(), 1) if is_command(line)]
    _, *entries = map(json.loads, history.read_text("utf-8").splitlines())
    invoked = accumulate(entry["type"] == "invoke" for entry in entries)
    numbers = {str(number): commands[count - 1] for number, count in enumerate(invoked, 2)}
    return re.sub(r"\bline (\d+)", lambda match: f"line {numbers[match[1]]}", verdict)


def _printed(answer: Answer) -> Iterator[str]:
    """Yield the lines that a plain run prints for a command, on stdout and stderr."""
    fields = answer.json
    place = f"line {answer.line}: {fields['f']}"
    for event in answer.events:
        yield f"{'warning' if event.type == 'warning' else 'error'}: {place}: {event.text}"
    if answer.type != "ok":
        yield f"error: {place}: {answer.error}"
    elif fields["f"] == "get":
        yield f"{fields['key']}:{answer.error or fields['value']}"
    elif fields["f"] == "printStore":
        yield from [f"{key}:{value}" for key, value in fields["store"]] or ["(nothing)"]


def render_diagram(lesson: LessonRun) -> str:
    """Return the space-time diagram as SVG, or a chart of how a write spreads if there are too many servers."""
    if lesson.timeline is None:
        return measurements.picture()
    return draw(lesson.timeline, links=False, order=_reproducible_order(lesson.timeline))


def _reproducible_order(timeline: RunTimeline) -> list[int]:
    """Order the events as if parallel calls and pulls had run one after another.

    Without gossip, a call from the master causes every event, and only the timing of those calls varies between runs.
    """
    received = {message.received: message for message in timeline.messages}
    keys: list[tuple[int, ...]] = []  # for each event, the master's event that caused it and, in a pull, the neighbour
    serving: dict[int, tuple[int, ...]] = {}  # process -> the key of the call that it is serving
    pulls: dict[tuple[int, int], tuple[int, ...]] = {}  # (process, neighbour) -> key; a slow pull spans several calls
    command = 0
    for number, event in enumerate(timeline.events):
        message = received.get(number)
        if event.command is not None:
            command, pulls = number, {}
        if timeline.processes[event.process] == MASTER:
            serving[event.process] = (number,)
        elif event.kind == "started":
            serving[event.process] = (command,)
        elif message and not message.answer and message.name != "pull":
            serving[event.process] = keys[message.sent]
        key = serving.get(event.process, (number,))
        if message and message.answer and message.name == "pull":
            neighbour = timeline.id_of(timeline.events[message.sent].process)
            key = keys[message.sent] = pulls.setdefault((event.process, neighbour), (*key, neighbour))
        elif event.kind in ("learnt", "delayed", "lost") and event.peers:
            key = pulls.setdefault((event.process, event.peers[0]), (*key, *event.peers))
        keys.append(key)
    return sorted(range(len(keys)), key=keys.__getitem__)


def render_page(lesson: LessonRun) -> str:
    """Return a lesson's page as Markdown."""
    sections = (_steps, _what_happened, _outcomes, _verdict, _exercises, _try_it, _next_lesson)
    return "\n\n".join(block for section in sections for block in section(lesson)) + "\n"


# -- Markdown -----------------------------------------------------------------------------------------------


def _paragraph(text: str, indent: str = "") -> str:
    return textwrap.fill(text, COLUMNS, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def _wrapped(lines: Iterable[str]) -> list[str]:
    return [part for line in lines for part in textwrap.wrap(line, COLUMNS - 10, subsequent_indent="  ")]


def _fenced(lines: Iterable[str], language: str = "text") -> str:
    return "\n".join([f"```{language}", *lines, "```"])


def _collapsed(summary: str, blocks: Iterable[str]) -> str:
    return "\n\n".join([f'<details markdown="1"><summary>{summary}</summary>', *blocks, "</details>"])


def _transcript(commands: Iterable[tuple[str, list[str]]]) -> str:
    """Format commands with their output as comments, so that the block can be pasted."""
    return _fenced(line for command, output in commands for line in (command, *(f"# {text}" for text in output)))


def _listing(commands: NumberedLines) -> str:
    (first, _), (last, _) = commands[0], commands[-1]
    lines = [f"# line {first}" if first == last else f"# lines {first} {'and' if first + 1 == last else 'to'} {last}"]
    for _, similar in groupby((text for _, text in commands), key=lambda text: text.split()[0]):
        run = list(similar)
        lines += run if len(run) <= MAX_REPEATS else [*run[:2], f"# … and {len(run) - 3} more like these", run[-1]]
    return _fenced(lines)


# -- the sections of a page ---------------------------------------------------------------------------------


def _steps(lesson: LessonRun) -> Iterator[str]:
    lines = lesson.script.splitlines()
    yield f"# {title_of(lines)}"
    for step in read_outline(lines)["steps"]:
        yield from map(_paragraph, step["question"])
        if "gossip" in step["directions"]:
            yield (
                "([Play](../play.md) waits for gossip here, and times each hop. A script can't, "
                "so it uses `stabilize`.)"
            )
        block = range(step["commands"][0], step["commands"][-1] + 1)
        commands = [(index + 1, lines[index]) for index in block if lines[index].strip()]
        yield _listing(commands)
        pages = [capital(ANSWER.sub("", page, 1)) if ANSWER.match(page) else page for page in step["answer"]]
        yield from _answer(lesson, commands, *map(_paragraph, pages))


def _answer(lesson: LessonRun, commands: NumberedLines, *paragraphs: str) -> Iterator[str]:
    """Yield the collapsed output of a block of commands, with the reasons for any ERR_DEP."""
    printing = {str(number): (text, lesson.output[number]) for number, text in commands if number in lesson.output}
    blocks = list(paragraphs)
    if printing:
        yield f"**What will line{'s' * (len(printing) > 1)} {listed(list(printing))} print?**"
        blocks.insert(0, _transcript(printing.values()))
    for operation in lesson.timeline.operations if lesson.timeline else ():
        if operation.outcome == "ERR_DEP" and str(operation.line) in printing:
            blocks.append(f"Why does {operation.where} print `{operation.key}:ERR_DEP`?")
            blocks.append("\n".join(_paragraph(f"- {sentence}", "  ") for sentence in operation.why))
    if blocks:
        yield _collapsed("Answer", blocks)


def _what_happened(lesson: LessonRun) -> Iterator[str]:
    yield "## What happened"
    if lesson.timeline is None:
        yield f"![The number of servers that have the write, over time, for several topologies]({lesson.name}.svg)"
        yield _paragraph(measurements.LESSON_CAPTION)
        yield measurements.table()
        return
    yield f"![The space-time diagram of this run]({lesson.name}.svg)"
    yield _paragraph(" ".join(_legend(lesson.timeline)))
    labels = [f"server {label}" for label in lesson.timeline.replicas.values()]
    servers = "; ".join(labels) if any("," in label for label in labels) else listed(labels)
    rules = "" if lesson.name == CLOCKS_LESSON else f" [Lesson 3]({CLOCKS_LESSON}.md) has the rules."
    yield _paragraph(
        "Where an event changes the vector clock of a server or client, its label ends with the new clock. The entries "
        f"count the puts at {servers}.{rules}"
    )
    if "\nshapeConnection" in lesson.script:
        yield _paragraph(
            "A message on a slow link is drawn steeper, though not to scale, and labelled with the link's delay. One "
            "that ends in a cross is lost. [This chart](../staleness.svg) shows how long gossip alone takes over "
            "such links."
        )
    yield from _clocks(lesson.timeline)


def _legend(timeline: RunTimeline) -> Iterator[str]:
    """Explain the lines and marks that occur in this run's diagram."""
    kinds = {event.conflict_mark or event.kind for event in timeline.events}
    yield "Each vertical line is a process, and time runs downwards."
    yield "A solid blue arrow is a request, and a dashed blue arrow is its reply."
    yield "Green arrows carry writes between servers."
    if "stable" in kinds:
        yield "A horizontal dashed green line is not a message: it marks the end of a `stabilize`."
    if any(len(sides) > 1 for _, sides in timeline.partitions):
        yield "Coloured bands show a partition, with one colour for each side."
    if any(asked.verdict == "ERR_DEP" for operation in timeline.operations for asked in operation.asked):
        yield "A red circle marks an answer that the client rejects as too old."
    yield from (sentence for kind, sentence in MARK_LEGENDS.items() if kind in kinds)


def _clocks(timeline: RunTimeline) -> Iterator[str]:
    """Yield a table of the writes and their vector clocks, if any writes are concurrent."""
    if not any(timeline.concurrent_with(write) for write in timeline.writes):
        return
    yield "### The vector clocks"
    yield _paragraph(
        "A write has its server's clock just after the put. Write A happened before write B exactly if A's clock is at "
        "most B's in every entry. If each is ahead in some entry, they are concurrent, and a server that receives both "
        "keeps them as siblings. The rows are in timestamp order."
    )
    rows = ["| line | write | vector clock | concurrent writes to the key |", "|---|---|---|---|"]
    for write in sorted(timeline.writes, key=lambda write: write.rank):
        line = timeline.operations[write.operation].line if write.operation is not None else ""
        clock = format_clock(timeline, write.clock)
        rivals = ", ".join(rival.value for rival in timeline.concurrent_with(write))
        rows.append(f"| {line} | {write.key} = {write.value} | {clock} | {rivals or '–'} |")
    yield "\n".join(rows)


def _outcomes(lesson: LessonRun) -> Iterator[str]:
    possible = outcomes(lesson.script.encode())
    yield "## What else it could print"
    yield "This run had gossip turned off. `daadkvs outcomes` lists what the script can print with gossip on:"
    yield _fenced([heading(possible), *(line_text(answers) for answers in possible.lines if answers.depends)])
    if 1 < len(possible.outcomes) <= MAX_OUTPUTS and possible.is_complete:
        blocks = []
        for number, outcome in enumerate(possible.outcomes, 1):
            blocks.append(_paragraph(f"Output {number}: {'; '.join(schedule_of(outcome)) or 'no gossip'}"))
            blocks.append(_fenced(outcome.stdout.decode().splitlines()))
        yield _collapsed("Every output, with a gossip schedule that produces it", blocks)
    if REMOVE_DISK.search(lesson.script):
        yield "The analysis assumes that no disk is lost."


def _verdict(lesson: LessonRun) -> Iterator[str]:
    yield "## Was the run correct?"
    text = "`daadkvs check` tests a run's history against the guarantees, independently of the implementation"
    renumbered = ". It cites lines of the history, which are replaced here with those of the script"
    yield _paragraph(f"{text}{renumbered if 'line ' in lesson.verdict else ''}:")
    yield _fenced(_wrapped(lesson.verdict.splitlines()))
    if lesson.verdict.startswith("unknown"):
        yield "Server 1 lost a write. That is normally a violation, but after a lost disk the verdict is `unknown`."


def _exercises(lesson: LessonRun) -> Iterator[str]:
    exercises = catalogue()[lesson.name].exercises
    if exercises:
        yield "## Exercises"
    for number, exercise in enumerate(exercises, 1):
        yield _paragraph(f"{number}. {exercise.task}", "   ")
        yield _collapsed("A solution", [_transcript(exercise.lines)])


def _try_it(lesson: LessonRun) -> Iterator[str]:
    yield "## Try it yourself"
    if lesson.name not in UNLISTED:
        yield "To [watch the lesson in the browser](../play.md) and have your solutions to its exercises checked:"
        yield _fenced([f"./daadkvs play {lesson.name}"], "sh")
    removal = REMOVE_DISK.search(lesson.script)
    master = f"./master --gossip-interval 0{' --data-dir DIR' if removal else ''}"
    names = (line.partition(" ")[0] for line in lesson.script.splitlines())
    is_abridged = any(is_command(name) and len([*run]) > MAX_REPEATS for name, run in groupby(names))
    yield _paragraph(
        f"At the prompt of `{master}`, `step {lesson.name}` runs the script line by line, and `why` explains each "
        f"`ERR_DEP`.{'' if is_abridged else ' You can also paste the commands from this page.'}"
    )
    if removal:
        yield _paragraph(
            f"Use a new directory as `DIR`, and delete `DIR/{removal[1]}` from another terminal when told to. At the "
            "end, type `report` for an [HTML report](../trace.md)."
        )
    elif lesson.timeline is not None:
        yield "To run the script, check it, and write an [HTML report](../trace.md) to `lesson/report.html`:"
        yield _fenced([f"make lesson SCRIPT=examples/{lesson.name}.txt"], "sh")


def _next_lesson(lesson: LessonRun) -> Iterator[str]:
    successors = dict(pairwise(script.stem for script in scripts()))
    if name := successors.get(lesson.name):
        yield f"**Next lesson:** [{catalogue()[name].title}]({name}.md)"
    else:
        yield "This is the last lesson. **Next:** [the protocol](../protocol.md), which explains how the store works."
