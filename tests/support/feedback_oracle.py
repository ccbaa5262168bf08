"""Checks what a student is told against what each command really printed. It uses no code of the grader.

`Run` is the truth about one planted program on one script. Each sentence is searched for the claims in `_CLAIMS`. If
what is left of it still mentions a line or a violation, it counts as false, so that new wording must get a rule here.
So does a sentence about the inside of the program, unless it is a question.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cached_property
from pathlib import Path
from typing import Any

from submissions.planted import CrashError, Gossips, Store, combine

from support.feedback_readers import CorrectRun, Output, Quote, Statement

GUARANTEE = (
    "Validity|Partition Isolation|Read Your Writes|Monotonic Reads|ERR_KEY instead of ERR_DEP|Eventual Consistency"
    "|Write Retention|Durability|Availability"
)

_INSIDE = re.compile(
    r"(?i)\bcrossed\b|\baccepted\b|\bcame from\b|\bstale\b|\bnot reached\b|\bit reached\b|\basked\b"
    r"|(?<!between )\bservers?(?: \d+)? (?:had|has|held|holds|lost|is missing)\b(?! no value\.|, and never)"
)
"""Words for what servers and clients did, apart from two general rules that have them."""


class Run:
    """What a program did on a script. Lines are numbered as in the script's file, and 0 is the exit."""

    def __init__(self, bugs: str, script: Path, stop: int = 0) -> None:
        """With a *stop*, the script ends before that line."""
        self.bugs, self.path = bugs, script
        lines = enumerate(script.read_text("utf-8").splitlines(), 1)
        self.script = {line: text for line, text in lines if text[:1] not in "#" and not 0 < stop <= line}
        numbers = [0, *self.script]
        self.store = store = combine(bugs)(lambda _: None)
        self.status, self.culprit = 0, None
        try:
            store.run(self.script.values())
        except CrashError as crash:
            self.status, self.culprit = store.exit_status(crash.status), numbers[crash.culprit]
        reference = (Gossips if isinstance(store, Gossips) else Store)(lambda _: None)
        reference.run(self.script.values())

        self.stdout = [text for _, text in store.printed]
        self.owners = [numbers[number] for number, _ in store.printed]
        self.printed: dict[int, list[str]] = {line: [] for line in numbers}
        for line, text in zip(self.owners, self.stdout, strict=True):
            self.printed[line].append(text)
        self.right = {numbers[number]: answer for number, answer in reference.computed.items()}
        self.due = {0: [], **self.right, **{numbers[number]: answer for number, answer in store.computed.items()}}

        self.wrong = {line for line in self.script if self.due[line] != self.right[line]}
        self.short = {line for line in self.script if len(self.printed[line]) < len(self.due[line])}
        self.late = {line for index, line in enumerate(self.owners) if 0 < line < max(self.owners[: index + 1])}
        self.misprinted = self.late | {line for line in numbers if self.printed[line] != self.due[line]}

    @cached_property
    def correct(self) -> Run:
        """The correct run that feedback describes, which is Daadkvs's without gossip."""
        return Run("AsksInOrder", self.path)

    @cached_property
    def before_crash(self) -> Run:
        """The run on the script up to the line that crashes. It has the output that the crash may have lost."""
        return Run(self.bugs, self.path, self.culprit) if self.culprit else self

    @property
    def first_fault(self) -> int:
        return min(self.before_crash.faulty or self.faulty)

    @property
    def faulty(self) -> set[int]:
        """The lines that feedback may blame."""
        return self.wrong | self.misprinted | {self.culprit} - {None}

    def count_faults(self) -> int:
        """Count the lines of output that are missing, extra or wrong. A late line is both missing and extra."""
        count = sum(2 * len(self.printed[line]) for line in self.late)
        for line, printed in self.printed.items():
            got, right = Counter(printed), Counter(self.right.get(line, ()))
            count += max((got - right).total(), (right - got).total())
        return count

    def has_fault_by(self, line: int, faults: set[int]) -> bool:
        return any(0 < fault <= line for fault in faults)

    def value(self, line: int, key: str) -> str | None:
        """Return the value that a line printed for a key, which may be shortened."""
        values = dict(text.partition(":")[::2] for text in self.printed[line])
        return next((value for name, value in values.items() if _is_same(key, name)), None)


def false_statements(run: Run, statements: list[Statement]) -> Iterator[str]:
    """Describe each statement that isn't true of the run."""
    for statement in dict.fromkeys(filter(lambda one: isinstance(one, str), statements)):
        rerun = re.search(f"{_RERUN}(?!crashed)|{_SHORTER_RUN}", statement)
        is_before_crash = rerun and int(rerun[1] or rerun[2]) in run.before_crash.script
        yield from _false_claims(run.before_crash if is_before_crash else run, statement)
        if inside := _INSIDE.search(re.sub(r"\b(?:Do|Does|Is|Are) [^.?]*\?", "", statement)):
            yield f"claim about the inside: {inside[0]} in {statement}"
    for statement in statements:
        match statement:
            case CorrectRun(text) if text:
                yield from _false_claims(run.correct, text)
            case Output(lines) if not _are_same(lines, run.stdout):
                yield "the output is not the program's"
            case Quote(line, answer, is_claimed=True) if not _are_same(answer, run.printed[line]):
                yield f"line {line} is quoted as {answer}, but printed {run.printed[line]}"
            case Quote(line, answer) if not all(any(_is_same(one, text) for text in run.stdout) for one in answer):
                yield f"the closest match for line {line}, {answer}, is not in the output"


def blamed_lines(statements: list[Statement]) -> list[int]:
    """Return the script lines that are named as a fault, without alternatives, in the order of the feedback."""
    lines = []
    for one in statements:
        if isinstance(one, Quote) and one.is_blamed:
            lines.append(one.line)
        elif isinstance(one, str):
            lines += (int(added or wrong) for added, wrong in re.findall(f"{_RERUN}|{_SHORTER_RUN}", one))
    return lines


def _is_same(quoted: str, text: str | None) -> bool:
    """Compare a text with a quotation, which may be shortened."""
    start, *rest = re.split(r"\.\.\.|…", quoted)
    return text is not None and (text.startswith(start) if rest else text == quoted)


def _are_same(quoted: list[str], lines: list[str]) -> bool:
    return _is_same("\n".join(quoted), "\n".join(lines))


def _false_claims(run: Run, text: str) -> Iterator[str]:
    text = re.sub(r"… \([\d,]+ bytes\)", "…", text)  # so that a shortened value is one word
    unread = [*text]
    for pattern, is_true in _CLAIMS:
        for match in re.finditer(pattern, text):
            unread[match.start() : match.end()] = " " * len(match[0])
            if not is_true(run, *map(_as_argument, match.groups())):
                yield f"false: {match[0]}"
    if re.search(r"(?i)\blines? \d|violat|\bsignal \d|\bstatus \d", "".join(unread)):
        yield f"unknown claim: {text}"


def _as_argument(group: str | None) -> str | int | None:
    return int(group) if group and re.fullmatch(r"[1-9]\d*", group) else group


# -- the claims ---------------------------------------------------------------------------------------------


def _also_printed(run: Run, line: int, quotes: str) -> bool:
    quoted = re.findall(r"'(.*?)'", quotes)
    is_faulty = line in run.misprinted | run.wrong
    return is_faulty and _are_same(quoted, run.printed[line][: len(quoted)])


def _printed_in_shorter_run(run: Run, line: int, quotes: str) -> bool:
    quoted = re.findall(r"'(.*?)'", quotes)
    return _are_same(quoted, run.printed[line][: len(quoted) if "more line" in quotes else None])


def _lists_the_fault(run: Run, alternatives: str) -> bool:
    """Check a list of faults, of which one is said to be the only one."""
    lines = {int(line) for line in re.findall(r"answer to line (\d+)", alternatives)}
    texts = {run.stdout[int(number) - 1] for number in re.findall(r"output line (\d+)", alternatives)}
    faulty_texts = {text for line in run.faulty for text in run.printed[line]}
    return bool(lines & run.short or texts & faulty_texts or "one of" in alternatives)


def _would_be_right(run: Run, answers: str, line: int) -> bool:
    is_first_fault = not run.has_fault_by(line - 1, run.faulty)
    is_listed = any(_is_same(answer, run.right[line][0]) for answer in answers.split(" or "))
    return is_listed or not is_first_fault or "one of" in answers


def _got(run: Run, client: object, key: object, value: object, line: int) -> bool:
    return _is_same(f"get {client} {key}", run.script[line]) and _is_same(str(value), run.value(line, str(key)))


def _showed(run: Run, line: int, key: object, value: object, server: object) -> bool:
    shown = run.value(line, str(key))
    is_quoted = shown is None if value is None else _is_same(str(value).strip("'"), shown)
    return run.script[line] == f"printStore {server}" and is_quoted


def _printed(run: Run, line: int, answer: str) -> bool:
    return _is_same(answer, ", ".join(run.printed[line]) or "(nothing)")


def _has_wrong(run: Run, lines: object) -> bool:
    return any(int(line) in run.wrong for line in re.findall(r"\d+", str(lines)))


def _numbers(text: object) -> set[int]:
    return {int(number) for number in re.findall(r"\d+", str(text or ""))}


def _replay(run: Run, stop: int, is_skipped: Callable[[int, list[str]], bool]) -> Iterator[tuple[int, Store]]:
    """Yield a correct store after each command before line *stop*. It gets only the changes of the network."""
    store = Store(lambda _: None)
    for line, text in run.script.items():
        words = text.split()
        if line < stop and words[0].endswith(("Server", "Client", "Connection")) and not is_skipped(line, words):
            store.execute(*words)
        if line < stop:
            yield line, store


def _had_only(run: Run, line: int, client: object, servers: object, cited: object) -> bool:
    """Check a client's servers, and that they are the same without the changes of its links that aren't cited."""

    def is_not_cited(number: int, words: list[str]) -> bool:
        return words[0] != "joinServer" and number not in _numbers(cited) and not _is_restarted(run, number, line)

    for is_skipped in (lambda *_: False, is_not_cited):
        *_, (_, store) = _replay(run, line, is_skipped)
        if {int(one) for one in store.running if (str(client), one) in store.links} != _numbers(servers):
            return False
    return run.script[line].split()[1] == str(client)


def _is_restarted(run: Run, kill: int, stop: int) -> bool:
    join = run.script[kill].replace("killServer", "joinServer")
    return join != run.script[kill] and any(kill < line < stop and text == join for line, text in run.script.items())


def _had_no_path(
    run: Run, put: int, sources: object, without_clients: object, targets: object, cited: object, stop: int
) -> bool:
    """Flood the network from a put to the read, with only the cited breaks and kills."""

    def is_not_cited(line: int, words: list[str]) -> bool:
        return words[0] in ("breakConnection", "killServer") and line not in _numbers(cited)

    reached = {*map(str, _numbers(sources))}
    for line, store in _replay(run, stop, is_not_cited):
        nodes = store.running if without_clients else {one for one, _ in store.links} - {*store.stores} | store.running
        for _ in nodes if line >= put else ():
            reached |= {other for one, other in store.links if one in reached and {one, other} <= nodes}
    return reached.isdisjoint(map(str, _numbers(targets)))


def _is_isolated(run: Run, key: object, value: object, *facts: Any) -> bool:
    """The sentence needn't name the read, so it must hold for some wrong read of that value."""
    reads = [line for line in run.wrong if line > facts[0] and _is_same(str(value), run.value(line, str(key)))]
    return not reads or any(_had_no_path(run, *facts, line) for line in reads)


def _is_a(name: str) -> Callable[[Run, int], bool]:
    return lambda run, line: run.script[line].startswith(name)


def _diagram_shows(run: Run, line: int, label: object) -> bool:
    key = run.script[line].split()[2]
    return _are_same([] if label == "no answer" else [f"{key}:{label}"], run.printed[line])


_RERUN = r"With line (\d+) \([^)]*\) added as the last command, it "
_SHORTER_RUN = r"(?:There, l|L)ine (\d+) \([^)]*\) printed "
_NUMBERS = r"(\d+(?:(?:, | and | or line )\d+)*)"
_LINKS = rf"client (\d+) (?:was connected only to|could reach only) servers? {_NUMBERS} \(lines? {_NUMBERS}\)"

_CLAIMS: list[tuple[str, Callable[..., object]]] = [
    # Citations
    (r"(?<!utput )[Ll]ine (\d+) \((?!'|with the)([^)]*)\)", lambda run, n, text: _is_same(text, run.script.get(n))),
    (r"[Oo]utput line (\d+) \('(.*?)'\)", lambda run, number, text: _is_same(text, run.stdout[number - 1])),
    (
        r"[Cc]lient (\d+) wrote (\S+) = (\S+) in line (\d+)",
        lambda run, c, k, v, n: _is_same(f"put {c} {k} {v}", run.script[n]),
    ),
    (
        r"(\S+) = (\S+) was put in line (\d+), when client (\d+)",
        lambda run, k, v, n, c: _is_same(f"put {c} {k} {v}", run.script[n]),
    ),
    (r"(?:was|later) put in line (\d+)", _is_a("put")),
    (r"[Tt]he (stabilize|put|get|printStore) in line (\d+)", lambda run, name, n: run.script[n].startswith(name)),
    (r"kill in line (\d+)", _is_a("killServer")),
    (r"during (\w+)[ \d]* in line (\d+)", lambda run, name, line: run.script[line].startswith(name)),
    (r'File "[^"]*", line \d+', lambda run: run.culprit is not None),
    # Connections
    (rf"[Ii]n line (\d+), (?:when )?{_LINKS}", _had_only),
    (
        rf"(\S+) = (\S+) was put in line (\d+), when [^(]* servers? {_NUMBERS} \([^)]*\), "
        rf"and no link( between servers)? has led from there to servers? {_NUMBERS} since(?: \(lines? {_NUMBERS}\))?",
        _is_isolated,
    ),
    (
        rf"links made in lines? {_NUMBERS}",
        lambda run, lines: all(run.script[n].startswith(("create", "joinServer")) for n in _numbers(lines)),
    ),
    # The end of the run
    (r"killed by signal (\d+)", lambda run, number: run.status == -number),
    (r"exited with status (\d+)", lambda run, status: run.status == status),
    (r"\bCrash\b", lambda run: run.status),
    (r"\bHang\b|the same error as in \S+|comes on stdin", lambda _: False),
    # Reruns
    (_RERUN + "crashed", lambda run, line: line == run.culprit),
    (_RERUN + "printed nothing more", lambda run, line: line in run.short and not run.printed[line]),
    (_RERUN + r"also printed (.*?)\.(?: [A-Z]|$)", _also_printed),
    (_SHORTER_RUN + r"(nothing|'.*?)\.(?: [A-Z]|$)", _printed_in_shorter_run),
    # The format
    (r"Wrong output format", lambda run: run.misprinted or "Validity" in run.store.breaks),
    (r"All answers are correct", lambda run: not run.wrong | run.short),
    (r"Only the output format is wrong", lambda run: not run.wrong | run.short),
    (r"At least (\d+) lines are missing", lambda run, count: run.count_faults() >= count),
    (r"first missing answer is at or before line (\d+)", lambda run, line: run.has_fault_by(line, run.short)),
    (r"the first is at or before line (\d+)", lambda run, line: run.has_fault_by(line, run.faulty)),
    (
        r"If only one line is wrong, it is (.*?)\.(?: |$)",
        lambda run, s: run.count_faults() > 1 or _lists_the_fault(run, s),
    ),
    # Guarantees
    (
        rf"(?<!older value \()({GUARANTEE})(?: violated| is violated( if)?)?",
        lambda run, name, is_conditional: run.wrong and (is_conditional or name in run.store.breaks),
    ),
    (r"Contradictory answers|it violates a guarantee|One possible division violates", lambda run: run.wrong),
    (
        r"Either a guarantee is violated, or the only fault is (.*?)\.(?: |$)",
        lambda run, faults: run.wrong or (run.count_faults() == 1 and _lists_the_fault(run, faults)),
    ),
    (rf"answers to lines {_NUMBERS} can't \w+ be right", _has_wrong),
    (rf"if the answers? to lines? {_NUMBERS} (?:is|are) right|lines? {_NUMBERS} impl", lambda *_: True),
    (r"With (\S+) in line (\d+), this contradiction", lambda run, answer, line: answer not in run.printed[line]),
    (r"Without (\S+) in line (\d+), this contradiction", lambda run, key, line: run.value(line, str(key))),
    (r"After the earlier answers, (.*?) would have been right in line (\d+)", _would_be_right),
    # Answers
    (r"[Cc]lient (\d+) read (\S+) = (\S+) in line (\d+)", _got),
    (
        r"[Cc]lient (\d+) got (\S+) for (\S+) in line (\d+)",
        lambda run, client, value, key, n: _got(run, client, key, value, n),
    ),
    (r"[Cc]lient (\d+) \w+ (\S+) = \S+ in line \d+, then (?:got|read the older|the older) (\S+) in line (\d+)", _got),
    (r"[Ll]ine (\d+) printed (?:no )?(\S+)(?: = (\S+))? for server (\d+)", _showed),
    (r"Line (\d+) printed (.*?) instead of", _printed),
    (r"The closest match for line (\d+) is", lambda run, line: line in run.script),
    (r"^line (\d+) shows (.*)", _diagram_shows),
]
"""Each pattern has a function that gets the run and the pattern's groups, with numbers as integers."""
