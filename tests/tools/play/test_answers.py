"""An answer whose commands have changed has a warning, until the user keeps the change.

No warning depends on what has run, so these tests send the page's requests to a script whose cluster is stopped.
test_page_detours.py tests the buttons.
"""

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tools.play.api import PlayApi
from tools.play.lessons import catalogue
from tools.play.live_script import LiveScript

SAVED_EARLIER = Path(__file__).with_name("saved-by-0.12.0")
"""What Save wrote in that release, after a typed command, an edit, or gossip."""

FIRST_STEPS = "\n".join([*catalogue()["first-steps"].lines, ""])
OWN = """\
# Stale reads
joinServer 0
joinServer 1
joinClient 10 0
joinClient 11 1

# What does client 10 read?
put 10 colour red
get 10 colour
# Answer: red.

# And client 11?
get 11 colour

# Answer: ERR_KEY, since
# nothing has moved.

# And now?
stabilize
printStore 1
# Answer: colour is red.
"""


class Page:
    """The requests of the page, and what it shows."""

    def __init__(self, api: PlayApi) -> None:
        self.api = api

    def post(self, path: str, **fields: Any) -> Any:
        return self.api.handle(f"/{path}", fields)

    def update(self) -> Any:
        return self.post("news", seen=0)

    def lines(self) -> list[str]:
        return self.api.script.lines()

    def open(self, text: str) -> None:
        self.api.open(text.encode(), "script.txt")

    def write(self, lines: list[str]) -> None:
        self.post("write", text="\n".join(lines), place=len(self.lines()))

    def edit(self, old: str, new: str) -> None:
        text = "\n".join([*self.lines(), ""])
        assert old in text
        self.write(text.replace(old, new, 1).splitlines())

    def save(self) -> str:
        return self.post("save", token=self.update()["token"])["text"]

    def slides(self) -> list[tuple[str, Any]]:
        """Return the text of each step, and its warning."""
        update = self.update()
        steps = enumerate(update["outline"]["steps"])
        return [(" ".join([*one["question"], *one["answer"]]), update["outdated"].get(at)) for at, one in steps]

    def warnings(self) -> str:
        """Return a character for each step with an answer: ! for a warning, ? for one without Restore, or a dot."""
        warnings = [warning for text, warning in self.slides() if "Answer:" in text]
        return "".join("." if not warning else "!" if warning["can_restore"] else "?" for warning in warnings)

    def restore(self, answer: int | None = None) -> None:
        self.post("restore-lesson", place=len(self.lines()), answer=answer)


@pytest.fixture(scope="module")
def page() -> Page:
    script = LiveScript(0)
    script.close()
    return Page(PlayApi(script, {}))


def is_command(line: str) -> bool:
    return line[:1] not in ("", "#")


def printed(commands: list[str]) -> list[object]:
    """Model two linked servers, with client 10 at the first and client 11 at the second."""
    stores: list[dict[str, tuple[int, str]]] = [{}, {}]
    output: list[object] = []
    for time, command in enumerate(commands):
        match command.split():
            case ["put", client, key, value]:
                stores[int(client) % 2][key] = time, value
            case ["get", client, key]:
                output.append(stores[int(client) % 2].get(key, (0, "ERR_KEY"))[1])
            case ["printStore", server]:
                output.append({key: value for key, (_, value) in stores[int(server)].items()})
            case ["stabilize"]:
                newest = dict(sorted((item for store in stores for item in store.items()), key=lambda item: item[1]))
                stores = [newest, newest.copy()]
    return output


class RandomUser:
    """Remembers the commands before each answer when it first appeared, or when a change was last kept."""

    def __init__(self, page: Page, seed: int) -> None:
        self.page, self.rng, self.numbers = page, Random(seed), count()
        page.open(self.rng.choice([OWN, FIRST_STEPS]))
        self.first = dict(self.answers())
        self.has_reopened = False  # a file has only one earlier version
        self.earlier: list[dict[str, list[str]]] = []

    def answers(self) -> Iterator[tuple[str, list[str]]]:
        lines = self.page.lines()
        for index, line in enumerate(lines):
            if line.startswith("# Answer: "):
                yield line.removeprefix("# "), [*filter(is_command, lines[:index])]

    def act(self) -> None:
        actions = [self.type, self.edit, self.edit, self.edit, self.go_on, self.restore, self.reopen, self.undo]
        action = self.rng.choice([*actions, *actions, self.keep])
        print(action.__name__)  # pytest shows the sequence if it fails
        before, edition = self.first, self.page.update()["edition"]
        action()
        if action != self.undo and self.page.update()["edition"] != edition:
            self.earlier.append(before)
        self.first = dict(self.answers()) | self.first
        self.check()

    def check(self) -> None:
        answers = dict(self.answers())
        slides = self.page.slides()
        for text, warning in slides:
            shown = [(now, self.first[answer]) for answer, now in answers.items() if answer in text]
            assert warning or all(printed(now) == printed(first) for now, first in shown), f"no warning: {text}"
            assert not (warning and shown) or any(now != first for now, first in shown), f"needless warning: {text}"
        is_untouched = all(now == self.first[answer] for answer, now in answers.items())
        assert not is_untouched or not any(warning for _, warning in slides)

    def command(self) -> str:
        client = self.rng.choice([10, 11])
        put = f"put {client} colour {self.rng.choice(['red', 'pink'])}"
        return self.rng.choice([put, put, f"get {client} colour", f"printStore {client - 10}", "stabilize"])

    def type(self) -> None:
        self.page.post("do", lines=[self.rng.choice([self.command(), self.command(), "# my note"])])

    def edit(self) -> None:
        """Make one to three changes. Only those that write an answer touch the text of one."""
        lines, rng = self.page.lines(), self.rng
        for _ in range(rng.randint(1, 3)):
            comment, answer = f"# comment {next(self.numbers)}", f"# Answer: number {next(self.numbers)}."
            answers = [index for index, line in enumerate(lines) if line.startswith("# Answer: ")]
            gaps = [index for index, line in enumerate(lines) if not line or is_command(line)]
            at = rng.choice([index for index in gaps if lines[index]])
            gap = rng.choice([*gaps, len(lines)])
            start, end, new = rng.choice(
                [
                    (at, at + 1, [self.command()]),
                    (at, at + 1, [f"# {lines[at]}", self.command()]),
                    (at, at + 1, [] if sum(map(is_command, lines)) > 4 else [lines[at]]),
                    (gap, gap, [self.command()]),
                    (gap, gap, [comment]),
                    (len(lines), len(lines), [comment]),
                    (gap, gap, ["", comment, self.command(), answer, ""]),
                    (rewritten := rng.choice(answers), rewritten + 1, [answer]),
                ]
            )
            lines[start:end] = new
            if rng.random() < 0.1:
                moved = lines.pop(rng.choice([index for index, line in enumerate(lines) if is_command(line)]))
                lines.insert(rng.choice([index for index, line in enumerate(lines) if not line]), moved)
        self.page.write(lines)

    def go_on(self) -> None:
        self.page.post("go-on")

    def restore(self) -> None:
        offers = [warning["line"] for _, warning in self.page.slides() if warning and warning["can_restore"]]
        if offers:
            line = self.rng.choice(offers)
            answer = self.page.lines()[line].removeprefix("# ")
            before = dict(self.answers())[answer]
            self.page.restore(line)
            after = dict(self.answers())[answer]
            assert after == self.first[answer] or (self.has_reopened and after != before)

    def keep(self) -> None:
        if any(warning for _, warning in self.page.slides()):
            self.page.post("keep-changes")
            self.first = dict(self.answers())

    def reopen(self) -> None:
        lines, has_server = self.page.lines(), self.rng.random() < 0.5
        text = self.page.save() if has_server else self.page.update()["lesson_file"]
        self.page.open(text + self.rng.choice(["", "# added in another editor\n"]))
        self.has_reopened = True
        assert self.page.lines()[: len(lines)] == lines

    def undo(self) -> None:
        if self.earlier:
            self.page.post("undo")
            self.first = self.earlier.pop()


@pytest.mark.long
def test_false_answer_has_a_warning(page: Page, pytestconfig: pytest.Config) -> None:
    for seed in range(2 * pytestconfig.getoption("seeds")):
        print("seed", seed)
        user = RandomUser(page, seed)
        for _ in range(20):
            user.act()


@pytest.mark.parametrize("lesson", [OWN, FIRST_STEPS], ids=["own", "bundled"])
@pytest.mark.parametrize(
    "new",
    ["# try another colour\nput 10 colour pink\nget 10 colour\n", "# get 10 colour\n", "printStore 0\n"],
    ids=["added", "commented out", "replaced"],
)
def test_change_is_restored_or_kept_also_in_a_file(page: Page, lesson: str, new: str) -> None:
    page.open(lesson)
    settled = page.warnings()
    page.edit("get 10 colour\n", new)
    page.write([*page.lines(), "# The end."])
    saved = page.save()
    page.restore()
    assert (page.lines(), page.warnings()) == ([*lesson.splitlines(), "# The end."], settled)

    page.open(saved)
    assert ({*page.warnings()}, page.save()) == ({"!"}, saved)
    page.restore()
    assert [*filter(is_command, page.lines())] == [*filter(is_command, lesson.splitlines())]
    assert page.warnings() == settled

    page.open(saved.replace("# The end.\n", ""))
    page.post("keep-changes")
    assert page.update()["unsaved"]
    page.open(page.save())
    assert page.warnings() == settled and new in "\n".join(page.lines())


def test_rewritten_answer_is_settled_and_has_its_own_commands(page: Page) -> None:
    page.open(OWN)
    page.edit("colour red", "colour pink")
    page.edit("since\n# nothing", "since nothing")
    assert page.warnings() == "!!!"  # the same words
    page.edit("has moved", "was copied")
    assert page.warnings() == "!.!"
    settled = page.lines()
    page.post("do", lines=["put 11 colour blue"])
    saved = page.save()
    page.restore(page.update()["outdated"][2]["line"])
    assert (page.lines(), page.warnings()) == (settled, "!.!")
    page.open(saved)
    page.restore()
    assert page.warnings() == ".?."  # the file had only the first version


def test_new_answer_is_settled_although_another_has_its_words(page: Page) -> None:
    page.open(OWN)
    step = "# Once more?\nget 10 colour\n# Answer: red.\n\n"
    page.write([*page.lines(), "", *step.splitlines()])
    assert page.warnings() == "...."
    page.edit("# And now?", f"{step}# And now?")
    assert page.warnings() == "...!!"
    page.restore()
    assert (page.warnings(), "\n".join(page.lines()).count("Once more")) == ("....", 1)


def test_new_title_or_moved_answer_hides_no_change(page: Page) -> None:
    page.open(OWN)
    page.write(OWN.replace("Stale", "Old").replace("What does", "Will").replace("r red", "r pink").splitlines())
    assert page.warnings() == "!!!"
    page.open(OWN)
    page.edit("get 10 colour\n# Answer: red.", "# Answer: red.\nget 10 colour")
    assert page.warnings() == "!.."
    page.restore()
    assert page.lines() == OWN.splitlines()


def test_other_spelling_or_a_command_after_the_last_answer_is_no_change(page: Page) -> None:
    page.open(OWN)
    page.edit("put 10", "PUT  010")
    for _ in range(3):
        page.post("go-on")
    page.post("do", lines=["put 10 colour pink"])
    page.open(page.save())
    assert (page.warnings(), page.update()["outline"]["problems"]) == ("...", [])


def test_comment_that_a_command_separates_from_an_answer_is_no_rewording(page: Page) -> None:
    page.open(OWN)
    page.edit("colour red", "colour pink")
    page.edit("# Answer: red.\n", "# Answer: red.\nstabilize\n# Look.\n")
    page.open(page.save())
    page.write([*page.lines(), "# The end."])
    assert page.warnings() == "!!!"


def test_adapted_copy_of_a_bundled_lesson_is_the_teachers_own(page: Page) -> None:
    page.open(FIRST_STEPS.replace("green", "mint").replace("Answer: no. A real", "Answer: not at all. A real"))
    assert page.warnings() == "......."
    page.open(FIRST_STEPS.replace(" red", " pink"))
    assert page.warnings() == "......."


@pytest.mark.parametrize(
    ("name", "warnings"),
    [("bundled-typed", ".!!!!!!"), ("bundled-edited", "!!!!!!!"), ("own-typed", ".!"), ("own-gossip", "!!")],
)
def test_file_of_an_earlier_release_has_its_warnings(page: Page, name: str, warnings: str) -> None:
    page.open((SAVED_EARLIER / f"{name}.txt").read_text() + "# One more comment.\n")
    assert page.warnings() == warnings
    page.open(page.save())
    assert page.warnings() == warnings
    page.restore()
    assert {*page.warnings()} == {"."}
