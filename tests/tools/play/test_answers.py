"""An answer whose commands have changed has a warning, until the user keeps the change.

No warning depends on what has run, so these tests send the page's requests to a script whose cluster is stopped.
test_page_warnings.py tests the buttons, and test_restored_run.py the run after Restore.
"""

from collections.abc import Iterator
from itertools import count, filterfalse
from pathlib import Path
from random import Random

import pytest
from support.play_requests import Page, stopped_page

from tools.play.lesson_file import ADDED, KEPT
from tools.play.lessons import LET_GOSSIP, SAVE_NOTE, catalogue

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
NARRATED = f"{OWN}\n# Finally, client 11 reads red.\nstabilize\nget 11 colour\n"
"""Its last step has no answer."""


@pytest.fixture(scope="module")
def page() -> Page:
    return stopped_page()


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
        page.open(self.rng.choice([OWN, NARRATED, FIRST_STEPS]))
        self.first = dict(self.answers())
        self.has_reopened = False  # a file has only one earlier version
        self.ending, self.has_changed_ending, self.had_warning = self.read_ending(), False, False
        self.earlier: list[dict[str, list[str]]] = []

    def answers(self) -> Iterator[tuple[str, list[str]]]:
        lines = self.page.lines()
        for index, line in enumerate(lines):
            if line.startswith("# Answer: "):
                yield line.removeprefix("# "), [*filter(is_command, lines[:index])]

    def read_ending(self) -> list[str]:
        """Return the text and the commands from the last answer on."""
        lines = [line for line in self.page.lines() if line and not line.startswith(("#> ", "# Play"))]
        return lines[max(index for index, line in enumerate(lines) if line.startswith("# Answer: ")) :]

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
        self.check_ending(is_change=action in (self.type, self.edit))

    def check(self) -> None:
        answers = dict(self.answers())
        slides = self.page.slides()
        self.has_changed_ending |= self.read_ending() != self.ending
        last_answered = max(index for index, (text, _) in enumerate(slides) if "Answer: " in text)
        first_of_ending = min(last_answered + 1, len(slides) - 1) if self.has_changed_ending else len(slides)
        for index, (text, warning) in enumerate(slides):
            shown = [(now, self.first[answer]) for answer, now in answers.items() if answer in text]
            assert warning or all(printed(now) == printed(first) for now, first in shown), f"no warning: {text}"
            if warning and shown and index < first_of_ending:
                assert any(now != first for now, first in shown), f"needless warning: {text}"
        is_untouched = all(now == self.first[answer] for answer, now in answers.items())
        assert not is_untouched or not any(warning for _, warning in slides[:first_of_ending])

    def check_ending(self, is_change: bool) -> None:
        """Unless a change only appends commands, or touches the text too, the last step must have a warning."""
        old, new = self.ending, self.read_ending()
        self.ending = new
        has_same_text = [*filterfalse(is_command, old)] == [*filterfalse(is_command, new)]
        if is_change and has_same_text and new[: len(old)] != old and not self.had_warning:
            assert self.page.slides()[-1][1], "no warning after the last answer"
        self.had_warning = bool(self.page.slides()[-1][1])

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


def test_restore_keeps_comments_and_a_step_that_was_added_at_the_end(page: Page) -> None:
    step = ["", "# Once more?", "get 10 colour", "# Answer: who knows."]
    page.open(OWN)
    page.edit("get 11 colour", "get 11 shape")
    page.edit("And now?", "And after that?")
    page.write([*page.lines(), *step])
    page.restore()
    assert page.lines() == [*OWN.replace("And now?", "And after that?").splitlines(), *step]


def test_restore_brings_back_a_removed_step_with_its_warning(page: Page) -> None:
    page.open(OWN)
    page.edit("colour red", "colour pink")
    page.edit("colour is red", "colour is pink")
    earlier = page.lines()
    page.edit("# And client 11?\nget 11 colour\n\n# Answer: ERR_KEY, since\n# nothing has moved.\n\n", "")
    page.restore(page.lines().index("# Answer: colour is pink."))
    assert (page.lines(), page.warnings()) == (earlier, "!!.")


def test_restore_corrects_as_many_answers_as_agree(page: Page) -> None:
    page.open(OWN)
    page.edit("get 11 colour", "get 11 shape")
    page.edit("ERR_KEY, since", "no shape, since")
    page.edit("colour is red", "only colour")
    page.edit("stabilize", "gossip 0 1")
    page.edit("colour red", "colour pink")
    page.restore()
    assert (page.warnings(), page.lines()[7], page.lines()[12]) == ("...", "put 10 colour red", "get 11 shape")

    page.open(OWN)
    page.edit("colour red", "colour pink")
    page.edit("colour is red", "colour is pink")
    page.edit("stabilize", "gossip 0 1")
    page.restore()
    assert page.warnings() == "..!"


def test_commands_that_are_typed_at_the_end_stay_the_users_in_a_file(page: Page) -> None:
    page.open(OWN, steps=3)
    page.type("put 10 colour pink", "get 10 colour")
    saved = page.save()
    assert saved == f"{OWN}{ADDED}\nput 10 colour pink\n{ADDED}\nget 10 colour\n"
    page.open(saved)
    assert [entry["in_lesson"] for entry in page.entries()[-3:]] == [True, False, False]
    page.restore()
    assert page.lines() == OWN.splitlines()


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", "stabilize"),
        ("", "put 11 colour pink"),
        ("red.\nstabilize\nget 11 colour", "red.\nstabilize\nget 11 shape"),
        ("red.\nstabilize\nget 11 colour\n", "red.\n"),
    ],
    ids=["typed twice", "typed", "edited", "removed"],
)
def test_text_after_the_last_answer_has_the_warning(page: Page, old: str, new: str) -> None:
    page.open(NARRATED, steps=3)
    if old:
        page.edit(old, new)
    else:
        page.type(new)
    changed, saved = page.lines(), page.saved()
    assert saved["warned"] == [len(page.slides()) - 1]
    for is_reopened in (False, True):
        if is_reopened:
            page.open(saved["text"])
        assert (page.lines(), page.warnings("Finally"), page.warnings("").count("!")) == (changed, "!", 1)
        page.restore()
        assert (page.lines(), page.warnings("")) == (NARRATED.splitlines(), ".....")
    page.post("undo")
    page.post("keep-changes")
    assert page.save().splitlines() == changed and "!" not in page.warnings("")


def test_ending_can_be_reworded_and_extended(page: Page) -> None:
    page.open(NARRATED, steps=4)
    page.type("put 11 colour pink")
    page.write([*page.lines(), "get 11 colour"])
    assert page.warnings("") == "....."
    page.edit("put 11 colour pink", "put 11 colour blue")
    assert page.warnings("") == "....!"
    page.edit("reads red", "reads red and blue")
    assert page.warnings("") == "....."


def test_every_step_after_the_last_answer_has_the_warning(page: Page) -> None:
    page.open(f"{NARRATED}\n# So does client 10.\nget 10 colour\n", steps=3)
    page.type("put 11 colour pink")
    assert page.warnings("") == "....!!"


def test_saved_file_in_the_editor_has_its_warnings(page: Page) -> None:
    for steps, warnings in ((1, "..!!!"), (3, "....!")):
        page.open(NARRATED, steps)
        page.type("put 11 colour pink")
        saved, lines = page.save(), page.lines()
        page.post("keep-changes")
        page.write(saved.splitlines())
        assert (page.lines(), page.warnings(""), page.save()) == (lines, warnings, saved)


def test_save_names_the_steps_with_a_warning(page: Page) -> None:
    page.open(OWN)
    assert page.saved()["warned"] == []
    page.edit("get 11 colour", "get 11 shape")
    page.edit("colour is red", "only colour")
    assert page.saved()["warned"] == [2]


@pytest.mark.parametrize("below", [[], ["# Answer: it has."]], ids=["alone", "with an answer"])
def test_direction_applies_to_a_typed_stabilize(page: Page, below: list[str]) -> None:
    page.open(OWN, steps=3)
    page.type("stabilize")
    page.write([*OWN.splitlines(), "", LET_GOSSIP, "stabilize", *below])
    assert page.entries()[-1 - len(below)]["gossip"] == "step"


def test_typed_command_waits_with_its_step_once_it_is_the_lessons(page: Page) -> None:
    page.open(OWN, steps=1)
    page.type("put 11 colour pink")
    page.edit("Stale reads", "Old reads")
    assert page.waiting()[0] == "get 11 colour"
    page.post("keep-changes")
    assert page.waiting()[0] == "put 11 colour pink"

    page.open(OWN, steps=3)
    page.type("put 11 colour pink")
    page.write([*page.lines(), "", "# And then?", "get 11 colour", "# Answer: pink."])
    assert (page.waiting()[0], page.warnings()) == ("put 11 colour pink", "....")


def test_step_that_is_added_after_the_place_waits_and_hides_no_change(page: Page) -> None:
    page.open(f"{OWN}\n# That is all.\n", steps=2)
    page.type("put 10 colour pink")
    page.go_on()
    page.edit("# That is", "# Any shape?\nget 10 shape\n# Answer: no.\n\n# That is")
    assert (page.waiting()[0], page.warnings()) == ("get 10 shape", "..!.")


def typed(page: Page) -> list[str]:
    return [entry["text"] for entry in page.entries() if not entry["in_lesson"]]


def test_typed_command_is_the_users_until_text_is_written_for_it(page: Page) -> None:
    page.open(NARRATED, steps=1)
    page.type("versions 0", "stabilize")
    page.go_on(2)
    page.type("get 10 shape")
    assert typed(page) == ["versions 0", "stabilize", "get 10 shape"]

    page.open(OWN, steps=1)
    page.type("versions 0", "stabilize")
    page.go_on(2)
    page.type("get 10 shape")
    page.post("keep-changes")
    page.write([*page.lines(), "", "#> a note"])
    assert typed(page) == ["versions 0", "get 10 shape"]
    page.write([*page.lines(), "# That was no colour."])
    assert typed(page) == ["versions 0"]


def test_restore_keeps_notes_spellings_and_a_step_before_the_closing_text(page: Page) -> None:
    lesson = f"{OWN}\n# That is all.\n"
    changes = ("put 10", "PUT 10"), ("# That is", "# Any shape?\nget 10 shape\n# Answer: no.\n\n# That is")
    page.open(lesson, steps=1)
    page.type("# my note")
    page.edit("printStore 1\n", "printStore 1\nprintStore 0\n")
    for old, new in changes:
        page.edit(old, new)
        lesson = lesson.replace(old, new)
    page.restore()
    assert page.lines() == lesson.replace("get 11 colour", "#> my note\nget 11 colour").splitlines()


def test_command_before_the_closing_text_is_a_change(page: Page) -> None:
    page.open(f"{OWN}\n# That is all.\n")
    page.edit("# That is", "put 11 colour pink\n# That is")
    assert page.warnings("That is all") == "!"


def test_comment_below_an_outdated_answer_comes_and_goes(page: Page) -> None:
    page.open(OWN)
    page.edit("colour red", "colour pink")
    page.edit("# Answer: red.\n", "# Answer: red.\n# Look.\n")
    page.edit("# Look.\n", "")
    assert page.warnings() == "!!!"


def test_changed_bundled_lesson_warns_also_if_it_is_pasted(page: Page) -> None:
    page.open("joinServer 0")
    page.write(FIRST_STEPS.replace("colour green", "colour mint").splitlines())
    assert page.warnings() == "......!"
    assert KEPT not in page.save()


def test_note_on_an_added_command_reaches_past_another(page: Page) -> None:
    text = OWN.replace("get 11", f"{ADDED}\n{SAVE_NOTE}gave something else\nget 10 shape\nget 11")
    page.open(OWN)
    page.write(text.splitlines())
    assert (page.warnings(), typed(page)) == (".!!", ["get 10 shape"])


def test_versions_is_no_change(page: Page) -> None:
    page.open(NARRATED, steps=1)
    page.type("versions 0")
    page.edit("get 10 colour\n", "get 10 colour\nVersions 10 colour\n")
    page.edit("reads red.\n", "reads red.\nversions 1\n")
    lines = page.lines()
    assert (page.warnings(""), page.waiting()[0]) == (".....", "get 11 colour")
    page.open(page.save())
    assert (page.warnings(""), page.lines()) == (".....", lines)


@pytest.mark.parametrize(
    ("name", "warnings", "restored"),
    [
        ("0.12.0/bundled-typed", ".!!!!!!", "......."),
        ("0.12.0/bundled-edited", "!!!!!!!", "......."),
        ("0.12.0/own-typed", ".!", ".."),
        ("0.12.0/own-gossip", "!!", ".."),
        ("0.13.0/typed", ".!!", "..."),
        ("0.13.0/reworded", "!.!", ".!."),
        ("0.13.0/versions", "!!!", "..."),
        ("0.13.0/bundled-kept", ".......", "......."),
    ],
)
def test_file_of_an_earlier_release_has_its_warnings(page: Page, name: str, warnings: str, restored: str) -> None:
    """Each file is what Save wrote in that release."""
    page.open((Path(__file__).parent / f"saved-by-{name}.txt").read_text() + "# One more comment.\n")
    assert page.warnings() == warnings
    page.open(page.save())
    assert page.warnings() == warnings
    page.restore()
    assert page.warnings() == restored
