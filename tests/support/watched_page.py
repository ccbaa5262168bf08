"""Wait until the page of `daadkvs play` has finished an action, whatever that action was."""

from typing import Any, NamedTuple

from scripts.dev.driver import wait_until
from support.pages import wait_for_frame
from support.playing import PlayProcess
from tools.play.entries import DONE, WAITING
from tools.play.lessons import HEADER

SLOW_PUT = "put 51 tea slow"
"""A command that is not waited for. A test sends it over a slow link."""

WATCH_REQUESTS = """{
    const { fetch } = window;
    window.traffic = { pending: 0, seen: 0 };
    window.fetch = async (path, options) => {
        const { wait, seen } = path === "/news" ? JSON.parse(options.body) : {};
        if (wait) {
            traffic.seen = seen;
            return fetch(path, options);
        }
        traffic.pending++;
        const response = await fetch(path, options);
        const text = await response.text();
        setTimeout(() => traffic.pending--);
        return Object.assign(response, { json: async () => JSON.parse(text) });
    };
}"""


class Script(NamedTuple):
    """The lines that have run or are about to, and those that wait."""

    done: list[str]
    waiting: list[str]


class WatchedPage:
    """A page whose requests are counted, so that a test can wait for the end of any action."""

    def __init__(self, page: Any, play: PlayProcess) -> None:
        self.page, self.play = page, play
        page.add_init_script(WATCH_REQUESTS)
        page.reload()

    def settle(self) -> Script:
        """Wait until the page has sent its requests and drawn their results, and return the script."""

        def is_quiet() -> bool:
            revision = self.play.post("news", seen=0)["revision"]
            self.count_released()
            self.page.wait_for_function("revision => !traffic.pending && traffic.seen >= revision", arg=revision)
            return self.play.post("news", seen=revision)["revision"] == revision

        wait_until(is_quiet, "the end of the page's requests")
        wait_for_frame(self.page)
        lines = [HEADER if line.startswith(HEADER) else line for line in self.play.lines()]
        count = self.count_released()
        return Script(lines[:count], lines[count:])

    def count_released(self) -> int:
        """Wait until the cluster is idle or has reached the slow put, and count the lines that are not waiting."""
        while True:
            update = self.play.post("news", seen=0)
            released = [entry for entry in update["entries"].values() if entry["state"] != WAITING]
            pending = [entry["text"] for entry in released if entry["state"] != DONE]
            assert not any(one["text"] == SLOW_PUT and one["state"] == DONE for one in released), "the page has waited"
            if not pending or self.play.is_running(SLOW_PUT):
                return len(released)
            self.play.post("news", seen=update["revision"], wait=True)
