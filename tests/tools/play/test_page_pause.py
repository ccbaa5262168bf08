"""Commands don't depend on how far the animation, or the cluster, has got."""

import random
from typing import Any

from support.play_page import (
    OpenPage,
    centre,
    drag,
    enter,
    expect,
    pause_at_a_message,
    press,
    run_step,
    shown,
    skip_steps,
    starting_with,
    texts,
)
from support.playing import INITIAL_LINES, SLOW_PUT, PlayProcess

from scripts.dev.driver import wait_until


def added_lines(page: Any, play: PlayProcess) -> list[str]:
    """Return the lines after those of a new script, once the page has sent them all."""
    enter(page, "# the end")
    expect(page, "#lines", "the end")
    return play.lines()[INITIAL_LINES:-1]


def check_closed_inspector_lets_escape_pass(page: Any) -> None:
    """A hidden element keeps the focus until the browser's next frame."""
    page.click("#lines :text('joinClient 10')")
    shown(page, INITIAL_LINES - 1)
    page.mouse.click(*centre(page, 0))
    page.evaluate(
        2 * "document.activeElement.dispatchEvent(new KeyboardEvent('keydown', {key: 'Escape', bubbles: true}));"
    )
    shown(page, INITIAL_LINES)


def check_gestures_in_a_pause(page: Any, play: PlayProcess) -> None:
    for server in (1, 2):
        page.click("#pause:text('Pause')")
        drag(page, centre(page, 10), centre(page, server))
        shown(page, INITIAL_LINES + 2 * server)
    page.mouse.click(*centre(page, 0))
    page.click("#inspector :text('Kill')")
    page.click("#add-client")
    page.click("#inspector :text('Restart')")
    assert added_lines(page, play) == [
        *("createConnection 10 1", "breakConnection 10 0", "createConnection 10 2", "breakConnection 10 1"),
        *("killServer 0", "joinClient 12 1", "joinServer 0"),
    ]


def check_two_commands_at_an_earlier_line_branch_once(page: Any, play: PlayProcess) -> None:
    page.click("#lines :text('joinClient 11')")
    page.locator("#add-server").evaluate("button => { button.click(); button.click(); }")
    assert added_lines(page, play) == ["joinServer 5", "joinServer 6"]


def check_command_stays_in_its_script(page: Any, play: PlayProcess) -> None:
    """The page has yet to hear that another tab has opened a lesson."""
    held: list[Any] = []
    page.route(
        "**/news", lambda route: held.append(route) if route.request.post_data_json.get("wait") else route.fallback()
    )
    with page.expect_request("**/news"):
        play.post("saved", edition=0)
    play.post("lesson", name="first-steps")
    lines = play.lines()
    enter(page, "put 10 k stray")
    expect(page, "#refusal", "another script")
    assert (play.lines(), page.input_value("#command")) == (lines, "put 10 k stray")
    for route in held:
        route.abort()


def test_commands_while_the_page_is_behind(page: Any, play: PlayProcess) -> None:
    check_closed_inspector_lets_escape_pass(page)
    check_gestures_in_a_pause(page, play)
    check_two_commands_at_an_earlier_line_branch_once(page, play)
    check_command_stays_in_its_script(page, play)


def test_gestures_during_a_slow_command(page: Any, play: PlayProcess) -> None:
    play.start(*SLOW_PUT)
    play.post("do", lines=["killServer 1"])
    for _ in range(2):
        page.click("#add-client")
    for server in (2, 4):
        shown(page)
        drag(page, centre(page, 11), centre(page, server))
    assert added_lines(page, play)[3:] == [
        *("joinClient 12 2", "joinClient 13 4"),
        *("createConnection 11 2", "breakConnection 11 3", "createConnection 11 4", "breakConnection 11 2"),
    ]
    assert play.is_running(SLOW_PUT[-1])


PREDICTIONS = """async (update) => {
    const [{Timeline, START}, {predict}] = await Promise.all([import("/timeline.js"), import("/prediction.js")]);
    const timeline = new Timeline();
    timeline.apply(update);
    const nodes = ({servers, clients}) => [...servers, ...clients];
    return timeline.entries.map(({text}, line) => [
        text,
        nodes(predict(START.state, timeline.entries.slice(0, line + 1))),
        nodes(timeline.frames[timeline.endOf(line)].state),
    ]);
}"""


def test_predicted_links_are_those_of_the_cluster(open_page: OpenPage, play: PlayProcess) -> None:
    rng = random.Random(0)
    commands = ["joinServer {}", "killServer {}", "joinClient {} {}", "createConnection {} {}", "breakConnection {} {}"]
    commands += ["JOINSERVER\t00{}", "killServer {} {}", "createConnection {} {}", "shapeConnection {} {} 1ms"]
    ids = [0, 1, 2, 3, 10, 11, 12, 20]
    lines = [rng.choice(commands).format(*rng.choices(ids, k=2)) for _ in range(150)]
    play.post("write", text="\n".join([*play.lines(), *lines]))
    page = open_page()
    for text, predicted, actual in page.evaluate(PREDICTIONS, play.post("news", seen=0)):
        assert predicted == actual, text


@starting_with("1-partition")
def test_back_during_a_slow_command_and_its_replay(page: Any, play: PlayProcess) -> None:
    run_step(page)
    play.start(*SLOW_PUT)
    page.click("#add-server")
    page.click("#gossip")
    expect(page, "#notice", "Replaying")
    play.until_running(SLOW_PUT[-1])
    enter(page, *(f"get 10 key{number}" for number in range(6)))
    expect(page, "#lines", "get 10 key5")
    bottom = "node => node.getBoundingClientRect().bottom - lines.getBoundingClientRect().bottom"
    assert page.locator("#lines code").last.evaluate(bottom) <= 0
    assert play.is_running(SLOW_PUT[-1])
    page.click("#sentence")
    page.keyboard.press("PageUp")
    wait_until(lambda: not play.is_running(SLOW_PUT[-1]), "Back, before the put has ended", 60)


@starting_with("2-sessions")
def test_repeating_the_lines_of_a_lesson(open_page: OpenPage, play: PlayProcess) -> None:
    def step_from(line: str) -> None:
        page.click(f"#lines button:has-text('{line}')")
        shown(page)
        page.click("#step")
        shown(page)
        assert page.inner_text("#go-on") == "Resume"

    skip_steps(play, 2)
    page = open_page()
    answer, count = texts(page, "#narration p"), len(play.until_done())
    page.click("#step")  # at the present, it must not run the lesson's next step
    for control in ("Back to now", "Escape", "Resume"):
        step_from("breakConnection 0 1")
        expect(page, "#notice", "Paused")
        if control == "Escape":
            page.keyboard.press(control)
        else:
            page.click(f"button:text-is('{control}')")
        shown(page, count)
        assert (page.inner_text("#pause"), len(play.until_done())) == ("Pause", count), control
    run_step(page)
    step_from("createConnection 10 1")
    assert texts(page, "#narration p") == answer
    page.click("#pause")
    expect(page, "#sentence", "Answer: swordfish")
    expect(page, "#go-on", "Next")
    step_from("createConnection 10 1")
    press(page, "PageUp", "Run")
    assert "What does she get?" in page.inner_text("#sentence")


def test_command_acts_at_the_line_on_the_screen(open_page: OpenPage, play: PlayProcess) -> None:
    """Each way to a line is followed by a get, whose answer tells where it has run, and by Undo, which returns."""
    play.do(*(f"put 10 k {line}" for line in range(9, 13)))
    page = open_page()
    page.click("#lines :text('k 9')")
    page.keyboard.press("ArrowDown")
    expect(page, "#stores", "10")
    expect(page, "#notice", "After line 10.")
    for controls, line in (([9, "#step"], 10), ([9, "#step", 12], 12)):
        for control in controls:
            page.click(control if isinstance(control, str) else f"#lines :text('k {control}')")
            shown(page)
        enter(page, "get 10 k")
        expect(page, "#lines .answer", f"k:{line}")
        assert (play.lines()[line:], page.inner_text("#pause")) == (["get 10 k"], "Pause")
        page.click("#undo")
        page.locator("#lines .answer").wait_for(state="detached")
        shown(page, line)
    page.click("#lines :text('k 9')")
    page.click("#step")
    shown(page)
    pause_at_a_message(page)
    page.click("#pause")
    expect(page, "#notice", "Paused at line 11")
    enter(page, "get 10 k")
    expect(page, "#lines .answer", "k:11")


TWO_PAGES = """joinServer 0
# First?
joinClient 10 0
get 10 one
# Answer: none.
#
# More about it.

# Second?
get 10 two
# Answer: none again.
"""


def test_answer_of_two_pages(page: Any, play: PlayProcess) -> None:
    play.post("write", text=TWO_PAGES, place=0)
    expect(page, "#go-on", "Next")
    run_step(page)
    page.click("#go-on")
    page.reload()
    expect(page, "#sentence", "More about it.")
    page.click("#go-back")
    shown(page)
    assert texts(page, "#sentence, #go-on") == ["Answer: none.", "Next"], "Back turns one page of an answer"
    run_step(page)
    page.click("#lines button:has-text('joinClient')")
    shown(page)
    page.click("#step")
    shown(page)
    assert texts(page, "#context, #sentence") == ["First?", "Answer: none."], "a repeated one starts at its first page"
