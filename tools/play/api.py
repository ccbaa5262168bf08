"""The requests that the page can make once it has the secret."""

from contextlib import suppress
from typing import Any

from base.formats.commands import Command, UnsupportedCommandError, is_command_name
from base.system.display import printable
from base.system.text import NotTextError, clean, is_blank_or_comment
from control.language import grammar
from control.language.advice import suggest_fix
from tools.play import goals, lessons
from tools.play.entries import ExerciseProgress, ScriptUpdate, Update
from tools.play.live_cluster import Json
from tools.play.live_script import LiveScript

NEW_SCRIPT = b"""\
joinServer 0
joinServer 1
joinServer 2
joinServer 3
joinServer 4
joinClient 10 0
joinClient 11 3
"""

LONG_POLL_SECONDS = 25.0

UNTITLED = "Play session"

PLAIN_REQUESTS = {
    "/undo": LiveScript.undo,
    "/redo": LiveScript.redo,
    "/go-on": LiveScript.advance,
    "/keep-changes": LiveScript.keep_changes,
    "/acknowledge": LiveScript.acknowledge,
}

INSTEAD_OF_COMMAND = {
    "status": "the diagram shows the cluster; click a node for its details",
    "report": "press Report",
    "reset": "press Open, then New script",
    "run": "press Open to run a file",
    "step": "press Open to run a file, then Pause and Step",
    "pausegossip": "switch Gossip off",
    "resumegossip": "switch Gossip on",
}
"""What the page offers in place of the interactive commands of the terminal, by their names in lower case."""


class InputError(Exception):
    """The user asked for something that cannot be done. The page shows the message."""


class PlayApi:
    """Applies the page's requests to a live script."""

    def __init__(self, script: LiveScript, summaries: dict[str, str]) -> None:
        """Create the API. *summaries* has a line of help for each command."""
        self.script = script
        self._summaries = summaries

    @property
    def title(self) -> str:
        """The title of the current lesson or exercise, or else the name of the script's file."""
        lines = self.script.lines()
        if exercise := lessons.find_exercise(lines):
            return f"{lessons.catalogue()[exercise.lesson].title} · exercise {exercise.number + 1}"
        return (lessons.is_lesson(lines) and lessons.title_of(lines)) or self.script.file_name or UNTITLED

    def open(self, data: bytes, file_name: str = "", adjusts_gossip: bool = False) -> None:
        """Load the contents of a script file. Raises NotTextError or UnsupportedCommandError.

        With *adjusts_gossip*, gossip is switched off for a lesson or an exercise that assumes none.
        """
        lines = _script_lines(data)
        if adjusts_gossip and lessons.assumes_no_gossip(lines):
            self.script.set_gossip(False)
        self.script.open(lines, file_name)

    def contents(self) -> Json:
        """Return the lessons and commands that the page offers."""
        listed = [lesson for lesson in lessons.catalogue().values() if lesson.name not in lessons.UNLISTED]
        return {
            "lessons": [(lesson.name, lesson.title, len(lesson.exercises)) for lesson in listed],
            "with_gossip": lessons.WITH_GOSSIP,
            "commands": [
                (grammar.usage(name), self._summaries[name]) for name in grammar.COMMANDS if is_command_name(name)
            ],
        }

    def handle(self, path: str, request: Any) -> Json | None:
        """Return the reply to a request, or None if the path is unknown.

        Raises InputError. A malformed request raises ValueError, TypeError, LookupError or AttributeError.
        """
        match path:
            case "/news":
                updates = self.script.updates(int(request["seen"]), LONG_POLL_SECONDS if request.get("wait") else 0.0)
                return {**self._describe(updates)}
            case "/do":
                self._insert(request)
            case "/write":
                lines = _script_lines(_encode(request["text"]))
                self.script.edit(lines, _line_count(request.get("place")), bool(request.get("is_at_question")))
            case "/save":
                return self._save(request["token"])
            case "/saved":
                self.script.mark_saved(int(request["edition"]))
            case "/restore-lesson":
                self.script.restore_lesson(max(0, int(request["place"])), _line_count(request.get("answer")) or 0)
            case "/go-back":
                self.script.go_back(max(0, int(request["lines"])))
            case "/gossip":
                self.script.set_gossip(bool(request["on"]))
            case "/lesson":
                self.script.open(lessons.catalogue()[request["name"]].lines)
            case "/exercise":
                self.script.open(lessons.catalogue()[request["name"]].exercises[int(request["number"])].setup())
            case "/solution":
                self._open_solution()
            case "/new":
                self.open(NEW_SCRIPT)
            case _ if path in PLAIN_REQUESTS:
                PLAIN_REQUESTS[path](self.script)
            case _:
                return None
        return {}

    def _insert(self, request: Any) -> None:
        lines = _validate_all(request["lines"])
        shown = request.get("shown_pulls")
        pulls = None if shown is None else [(int(source), int(target)) for source, target in shown]
        if (back_to := _line_count(request.get("back_to"))) is not None:
            self.script.insert_earlier(lines, back_to, pulls)
        else:
            self.script.insert(lines, _line_count(request.get("after")), pulls)

    def _save(self, token: str) -> Json:
        saved = self.script.save(token)
        if saved is None:
            raise InputError("nothing was saved: another script has been opened")
        return {**saved}

    def _open_solution(self) -> None:
        exercise = lessons.find_exercise(self.script.lines())
        if exercise is None:
            raise InputError("this script is not an exercise")
        self.script.open(exercise.solution())

    def _describe(self, update: ScriptUpdate) -> Update:
        """Add whether the script is a lesson or an exercise, and how to present it."""
        lines = self.script.lines()
        name, exercise = lessons.find_name(lines), lessons.find_exercise(lines)
        return {
            **update,
            "title": self.title,
            "name": name,
            "clocks": name in lessons.WITH_CLOCKS,
            "disks": name in lessons.WITH_DISKS,
            "lesson": lessons.is_lesson(lines),
            "exercise": self._progress(exercise) if exercise else None,
        }

    def _progress(self, exercise: lessons.Exercise) -> ExerciseProgress:
        missing = goals.find_missing_part(exercise, self.script.executed())
        return {"task": exercise.task, "missing": missing, "is_sample": exercise.is_solution_in(self.script.lines())}


def _line_count(field: Any) -> int | None:
    return None if field is None else max(0, int(field))


def _encode(text: str) -> bytes:
    """Encode a text from the page, replacing any lone surrogates."""
    return text.encode("utf-8", "replace")


def _split(data: bytes) -> list[str]:
    """Decode the lines of a file or a paste. Raises NotTextError if that would change a command.

    Replacing a command's invalid bytes could turn two keys into one.
    """
    lines = clean(data).removesuffix(b"\n").split(b"\n")
    for number, line in enumerate(lines, 1):
        try:
            line.decode()
        except UnicodeDecodeError:
            if not is_blank_or_comment(line):
                raise NotTextError(f"line {number} is not valid UTF-8; save the file as UTF-8") from None
    return [line.decode("utf-8", "replace") for line in lines]


def _script_lines(data: bytes) -> list[str]:
    """Split a script into lines. Raises NotTextError or UnsupportedCommandError; a typo is shown at its line."""
    lines = _split(data)
    for number, line in enumerate(lines, 1):
        with suppress(grammar.CommandError):
            if isinstance(command := grammar.parse_script_line(line.encode()), Command):
                command.check_known(f"line {number}")
    return lines


def _validate_all(texts: list[str]) -> list[str]:
    """Split typed or pasted texts into lines without surrounding whitespace.

    Raises NotTextError, or InputError, which names the invalid line if there are several lines.
    """
    lines = [line.strip(" \t") for text in texts for line in _split(_encode(text))]
    for number, line in enumerate(lines, 1):
        try:
            _validate(line)
        except (InputError, UnsupportedCommandError) as error:
            where = f"nothing was run: line {number} of {len(lines)} ({printable(line, 40)}): "
            raise InputError(f"{where if len(lines) > 1 else ''}{error}") from error
    return lines


def _validate(line: str) -> None:
    """Raise InputError or UnsupportedCommandError for an invalid line, which keeps typos out of the script."""
    try:
        if isinstance(command := grammar.parse_script_line(line.encode()), Command):
            command.check_known(where="")
    except grammar.CommandError as error:
        name = line.partition(" ")[0]
        if name.lower() in map(str.lower, grammar.INTERACTIVE_COMMANDS):
            instead = INSTEAD_OF_COMMAND.get(name.lower(), "it works only in the terminal")
            raise InputError(f"this page has no command {name}; {instead}") from error
        advice = suggest_fix(line.encode())
        raise InputError(f"{error}; {advice}" if advice else f"{error}") from error
