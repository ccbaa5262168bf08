"""A random user of the page of `daadkvs play`, who checks after each action that it did no more than it should.

The script and the place come from the server, and the links from a model of the commands, so nothing here relies on the
page's own state. Most actions don't wait for the animation of earlier ones, and some don't wait for the cluster.
"""

import random
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from support.pages import wait_for_frame
from support.play_page import BRANCH_UNDO, centre, choose_file, drag, edit, enter, paste, shown, texts
from support.playing import PlayProcess
from support.topology import topology
from support.watched_page import SLOW_PUT, Script, WatchedPage
from tools.play.lessons import HEADER, NOTE

SLOW_LINES = ["joinClient 51 {}", "shapeConnection 51 {} 60s", SLOW_PUT]
"""On a running server, these take two minutes."""

WATCH_CAPTION = """() => {
    window.watcher?.disconnect();
    window.captions = [];
    window.watcher = new MutationObserver(() => captions.push([playing.textContent, topic.textContent]));
    for (const node of [playing, topic]) watcher.observe(node, { childList: true });
}"""


class PlayWalk(WatchedPage):
    """An action that may change the script sets `script` to what it expects. All others must leave it alone."""

    def __init__(self, page: Any, play: PlayProcess, seed: int, folder: Path) -> None:
        super().__init__(page, play)
        self.rng, self.folder = random.Random(seed), folder
        self.script = self.settle()
        self.is_lesson = bool(self.script.waiting)
        self.has_branched = False
        self.earlier: list[Script] = []
        self.undone: list[Script] = []

    def walk(self, count: int, has_slow_command: bool) -> None:
        actions = [self.reload, self.reopen, self.other_tab, self.leave_editor, self.escape, self.paste_a_typo]
        actions += [self.type_or_paste, self.edit, self.use_fields, self.move_client, self.click_link] * 2
        actions += [self.use_control, self.animate, self.select_line, self.use_button, self.undo, self.redo] * 3
        actions += [self.press_keys] * (8 if self.is_lesson else 2)
        actions += [self.repeat_lines] * (4 if self.is_lesson else 0)
        chosen = self.rng.choices(actions, k=count)
        if has_slow_command:
            start = self.rng.randrange(count - 5)
            chosen[start : start + 5] = [self.act_during_a_slow_command]
        for action in chosen:
            self.perform(action)

    def perform(self, action: Callable[[], None]) -> None:
        print(action.__name__)  # pytest shows the walk if it fails
        action()
        assert self.settle() == self.script, "the script or the place has changed"
        assert self.page.is_visible(BRANCH_UNDO) == self.has_branched, "the notice lasts until the script changes"
        assert self.page.is_enabled("#redo") == bool(self.undone), "Redo lasts until the script changes"

    def change(self, script: Script, is_branch: bool = False) -> None:
        """Expect a new version of the script."""
        self.earlier.append(self.script)
        self.script, self.undone, self.has_branched = script, [], is_branch

    # -- observing and pointing ------------------------------------------------------------------------------

    def lesson_page(self) -> list[str] | None:
        """Return the text of a lesson's page, unless the picture has yet to reach the present."""
        present = f'html[data-shown="{len(self.play.executed())}"]'
        if not self.is_lesson or not self.page.locator(present).count() or self.page.inner_text("#go-on") == "Skip":
            return None
        return texts(self.page, "#context, #sentence")

    def pick(self, selector: str, attribute: str) -> str | None:
        """Let the picture come to rest, unless it is paused, and return an attribute of a random element."""
        self.page.locator("html:is([data-shown], :has(#pause.main)) #stage[data-still=true]").wait_for()
        script = "(nodes, name) => nodes.map(node => node.getAttribute(name))"
        return self.rng.choice(self.page.locator(selector).evaluate_all(script, attribute) or [None])

    def use(self, selector: str) -> None:
        """Press a control with the mouse or the keyboard."""
        key = self.rng.choice([None, None, "Space", "Enter"])
        print(" ", key or "click", selector)
        if key:
            self.page.focus("#command")
            self.page.press(selector, key)
        elif selector.startswith("[data-id"):
            self.click_node(selector)
        else:
            self.page.click(selector)

    def click_node(self, selector: str) -> None:
        if self.page.locator(".message").count():  # it may cover the node
            self.page.click("#step")
            shown(self.page)
        self.page.locator(f"{selector} .body").click()

    def show_earlier_line(self, index: int) -> bool:
        """Select a line, and return whether it is shown as the past. It may be the last, or folded with others."""
        if not self.page.locator(row := f'[data-index="{index}"]').count():
            return False
        self.use(row)
        shown(self.page)
        return f"After line {index + 1}." in self.page.text_content("#notice")

    def add_lines(self, act: Callable[[], object], expected: list[str] | None = None) -> list[str]:
        """Check that an action only adds lines, at the shown one. Without *expected*, each must have an effect."""
        if "Playing at" in self.page.text_content("#notice"):  # the line on the screen must not move on
            self.page.locator("#pause").evaluate("button => button.textContent === 'Pause' && button.onclick()")
            wait_for_frame(self.page)
        selected = "".join(re.findall(r"line (\d+)", self.page.text_content("#notice p:last-child")))
        before, caption = self.script, self.lesson_page()
        step = self.page.inner_text("#topic").split(" · ")[:2]
        act()
        after = self.settle()
        if not expected and after == before:
            return []
        kept = int(selected) if selected else len(before.done)
        is_branch = selected and not self.is_lesson
        while not is_branch and kept < len(before.done) and before.done[kept][:1] in ("", "#"):
            kept += 1
        assert after.done[:kept] == before.done[:kept], "earlier lines were lost"
        assert after.waiting == ([] if is_branch else before.done[kept:] + before.waiting), "later lines were lost"
        self.change(after, bool(is_branch))
        if caption or (selected and self.is_lesson):
            self.check_detour(caption, step, after.done[kept:])
        if expected:
            typed = [line.replace(NOTE, "# ") for line in after.done[kept:]]
            assert typed == expected, "the page did not do what was typed"
        for end in () if expected else range(kept, len(after.done)):
            (name, *ids), cluster = after.done[end].split(), topology(after.done[:end])
            is_useful = frozenset(ids) in cluster[1] if name == "gossip" else topology(after.done[: end + 1]) != cluster
            assert is_useful, "a command is out of date"
        return after.done[kept:]

    def check_detour(self, caption: list[str] | None, step: list[str], lines: list[str]) -> None:
        """Check that the user's lines have left a lesson on its page, or at least its step, and show their result."""
        if not self.play.is_running(SLOW_PUT):
            self.page.evaluate("dispatchEvent(new KeyboardEvent('keydown', {key: 'Escape'}))")  # skips the animation
            self.page.locator(f'html[data-shown="{len(self.script.done)}"]').wait_for()
            if lines[-1].startswith(("get", "printStore")):
                assert f"{lines[-1]} → " in self.page.inner_text("#facts"), "the result is not shown"
        if caption:
            assert self.lesson_page() in (caption, None), "a command has turned the page"
        elif step[-1].startswith("step"):
            assert step[-1].partition(" of")[0] in self.page.inner_text("#topic"), "a command has left the step"

    # -- actions that must not change the script ---------------------------------------------------------------

    def reload(self) -> None:
        self.page.reload()

    def use_control(self) -> None:
        self.use(self.rng.choice(["#clocks", "#save", "#gossip", "#lessons", "#open", "#edit"]))
        if self.page.is_visible("dialog"):
            self.page.keyboard.press("Escape")
            assert self.page.is_hidden("dialog"), "there was nothing to ask"

    def animate(self) -> None:
        if self.rng.random() < 0.5:
            self.use("#pause")
        else:
            self.use("#step")
            shown(self.page)

    def select_line(self) -> None:
        if line := self.pick("#lines li:nth-last-child(-n+8) [data-index]", "data-index"):
            self.use(f'[data-index="{line}"]')

    def escape(self) -> None:
        for _ in range(2):  # the first may close a node's controls
            self.page.keyboard.press("Escape")
        if not self.page.is_checked("#gossip"):
            shown(self.page, len(self.script.done))

    def leave_editor(self) -> None:
        self.use("#edit")
        assert "# draft" not in self.page.input_value("textarea"), "Cancel discards a draft"
        self.page.keyboard.type("# draft")
        self.page.keyboard.press("Escape")
        assert self.page.is_visible("textarea"), "Escape keeps a draft"
        self.page.click("dialog button:text('Cancel')")

    def paste_a_typo(self) -> None:
        paste(self.page, "#command", "stabilize\nstabilise\n")
        self.settle()
        assert "stabilise" in self.page.text_content("#refusal"), "an invalid line is named"

    # -- actions that add lines ------------------------------------------------------------------------------

    def type_or_paste(self) -> None:
        if self.is_lesson:
            self.pick("#go-on", "id")
        lines = self.rng.sample(["put 10 tea green", "get 10 tea", "stabilize", "printStore 0"], 2)
        if self.rng.random() < 0.5:
            self.add_lines(lambda: enter(self.page, lines[0]), lines[:1])
        else:
            lines.insert(1, "# pasted")
            self.add_lines(lambda: paste(self.page, "#command", "\n".join(lines)), lines)

    def use_fields(self) -> None:
        if client := self.pick(".picture .client", "data-id"):
            self.use(f'[data-id="{client}"]')
            self.page.fill("[name=key]", "jam")
            self.page.fill("[name=value]", "wild plum")
            name, line = self.rng.choice([("key", f"get {client} jam"), ("value", f"put {client} jam wild plum")])
            self.add_lines(lambda: self.page.press(f"[name={name}]", "Enter"), [line])

    def use_button(self) -> None:
        if node := self.pick(".picture [data-id]", "data-id"):
            self.use(f'[data-id="{node}"]')
        for _ in range(2):
            label = self.rng.choice(texts(self.page, "#inspector [title]:is(button):visible, [id^=add-]:enabled"))
            assert self.add_lines(lambda label=label: self.use(f"button:text-is('{label}')")), "a button did nothing"

    def move_client(self) -> None:
        client, server = (self.pick(f".picture .{kind}", "data-id") for kind in ("client", "server"))
        if not client or self.page.locator(".message").count():
            return
        if self.add_lines(lambda: drag(self.page, centre(self.page, client), centre(self.page, server))):
            assert sum(client in link for link in topology(self.script.done)[1]) == 1, "a dragged client has one server"

    def click_link(self) -> None:
        ends = [self.pick(".picture .server", "data-id") for _ in range(2)]
        if all(ends):
            (x1, y1), (x2, y2) = (centre(self.page, end) for end in ends)
            self.add_lines(lambda: self.page.mouse.click((x1 + x2) / 2, (y1 + y2) / 2))

    def other_tab(self) -> None:
        caption = self.lesson_page()
        self.play.do("printStore 1")
        self.change(self.script._replace(done=[*self.script.done, "printStore 1"]))
        if caption:
            self.settle()
            self.check_detour(caption, [], ["printStore 1"])

    def act_during_a_slow_command(self) -> None:
        """Give commands, go back or open the script, and remove the slow lines, all before those have ended."""
        if not (running := topology(self.script.done)[0]):
            return
        self.escape()
        slow = [line.format(min(running)) for line in SLOW_LINES]
        self.play.start(*slow)
        self.change(self.script._replace(done=self.script.done + slow))
        self.settle()
        self.perform(self.use_button)
        self.perform(self.rng.choice([self.type_or_paste, self.use_fields, self.move_client, self.click_link]))
        self.perform(self.rng.choice([self.reopen, self.go_back] if self.is_lesson else [self.reopen, self.reload]))
        self.change(Script(*([line for line in lines if line not in slow] for lines in self.script)))
        self.earlier.clear()  # the slow lines must not return
        edit(self.page, "\n".join(self.play.lines()), "\n".join(self.script.done + self.script.waiting))

    def go_back(self) -> None:
        for _ in range(5):  # some presses only return to an earlier paragraph
            if SLOW_PUT in self.script.waiting or self.page.is_disabled("#go-back"):
                return
            self.use("#go-back")
            self.follow_lesson()
        raise AssertionError("Back does nothing")

    # -- actions that replace lines, or move in them -----------------------------------------------------------

    def undo(self) -> None:
        if self.earlier:
            self.use(BRANCH_UNDO if self.has_branched else "#undo")
            self.undone.append(self.script)
            self.script, self.has_branched = self.earlier.pop(), False

    def redo(self) -> None:
        if self.undone:
            self.use("#redo")
            self.earlier.append(self.script)
            self.script = self.undone.pop()

    def edit(self) -> None:
        """Add or remove a line in the setup, and another at the end if that has yet to run."""
        done, waiting = map(list, self.script)
        for lines, index in ((done, done.index("joinServer 0") + 1), (waiting, len(waiting))):
            if "killServer 99" in lines:
                lines.remove("killServer 99")
            elif lines:
                lines.insert(index, "killServer 99")
        edit(self.page, "\n".join(self.play.lines()), "\n".join(done + waiting))
        self.change(Script(done, waiting))

    def reopen(self) -> None:
        with self.page.expect_download() as download:
            self.use("#save")
        download.value.save_as(self.folder / "saved.txt")
        self.settle()
        self.use("#open")
        choose_file(self.page, self.folder / "saved.txt")
        self.page.locator("dialog").wait_for(state="hidden")
        done, waiting = self.script
        needs_header = done[0] != HEADER and any(line.startswith("shapeConnection") for line in done + waiting)
        self.change(Script([HEADER, *done] if needs_header else done, waiting))
        if self.is_lesson:
            self.follow_lesson()
            assert not self.page.is_checked("#gossip"), "a lesson switches gossip off"

    def press_keys(self) -> None:
        """Click something, and press the presenter's keys."""
        page = self.page
        node = self.pick(".picture [data-id]" if self.is_lesson else ".picture .server", "data-id")
        if node and self.rng.random() < 0.5:
            self.click_node(f'[data-id="{node}"]')
        else:
            others = ["#clocks", "#inspector [aria-label=Close]", "#lines [aria-current]", "#keys button", "#sentence"]
            page.click(self.rng.choice([*filter(page.is_visible, others)]))
        for key in self.rng.choices(["Space", "Space", "PageDown", "ArrowRight", "PageUp"], k=2):
            print(" ", key)
            self.pick("#go-on", "id")
            before = texts(page, "#narration, #go-on")
            is_forward = self.is_lesson and key != "PageUp"
            if is_forward and before[-1] in ("Next lesson", "More"):
                return
            count = len(self.script.done)
            page.keyboard.press(key)
            self.follow_lesson()
            assert len(self.script.done) <= count or (is_forward and before[-1] == "Run"), "only Run runs a step"
            assert not is_forward or texts(page, "#narration, #go-on") != before, "a key did not reach the lesson"

    def repeat_lines(self) -> None:
        """Run a lesson's next step, and repeat some lines. Each must have the step that it has when it is selected."""
        page = self.page
        self.escape()
        first = self.pick("#lines li:nth-last-child(-n+8):has(~ li [aria-current]) [data-index]", "data-index")
        for _ in range(5):
            if (label := page.inner_text("#go-on")) in ("Next", "Run"):
                self.use("#go-on")
                self.follow_lesson()
                self.escape()
            if label != "Next":
                break
        if not first or not self.show_earlier_line(int(first)):
            return
        page.evaluate(WATCH_CAPTION)
        for control in ["#step", *self.rng.choices(["#step", "#pause"], [9, 1], k=9)]:
            self.use(control)
            shown(page)
            if "Paused" not in page.text_content("#notice"):
                break
        for playing, topic in dict.fromkeys(map(tuple, page.evaluate("captions"))):
            if (number := re.match(r"line (\d+)", playing)) and self.show_earlier_line(int(number[1]) - 1):
                assert page.text_content("#topic") == topic, f"{playing} was shown under another step"

    def follow_lesson(self) -> None:
        before, self.script = self.script, self.settle()
        assert self.script.done + self.script.waiting == before.done + before.waiting, "the script has changed"
