"""Use `daadkvs play` through the requests of its page, without a browser or a web server."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from scripts.dev.driver import LIMIT_SECONDS
from tools.play.api import PlayApi
from tools.play.entries import DONE, WAITING
from tools.play.live_script import LiveScript

FAST_GOSSIP_SECONDS = 0.02


class Page:
    """The requests of the page, and what it shows."""

    def __init__(self, script: LiveScript) -> None:
        self.api = PlayApi(script, {})

    def post(self, path: str, **fields: Any) -> Any:
        return self.api.handle(f"/{path}", fields)

    def update(self) -> Any:
        return self.post("news", seen=0)

    def lines(self) -> list[str]:
        return self.api.script.lines()

    def entries(self) -> list[Any]:
        return [*self.update()["entries"].values()]

    def waiting(self) -> list[str]:
        """Return the lines that wait for Run."""
        return [entry["text"] for entry in self.entries() if entry["state"] == WAITING]

    def until_done(self, pulls: int = 0) -> list[Any]:
        """Wait until no line is queued or running and gossip has made so many pulls. Return the executed entries."""
        seen = 0
        while True:
            revision = self.api.script.updates(seen, LIMIT_SECONDS)["revision"]
            assert revision > seen, "stuck"
            seen, entries = revision, self.entries()
            has_pulls = sum(len(entry["memory"].get("pulls", ())) for entry in entries) >= pulls
            if has_pulls and all(entry["state"] in (WAITING, DONE) for entry in entries):
                return [entry for entry in entries if entry["state"] == DONE]

    def open(self, text: str, steps: int = 0) -> None:
        self.api.open(text.encode(), "script.txt")
        self.go_on(steps)

    def go_on(self, steps: int = 1) -> None:
        for _ in range(steps):
            self.post("go-on")

    def type(self, *lines: str) -> None:
        self.post("do", lines=lines)

    def write(self, lines: list[str]) -> None:
        self.post("write", text="\n".join(lines), place=len(self.lines()))

    def edit(self, old: str, new: str) -> None:
        text = "\n".join([*self.lines(), ""])
        assert old in text
        self.write(text.replace(old, new, 1).splitlines())

    def saved(self) -> Any:
        """Return the reply to Save."""
        return self.post("save", token=self.update()["token"])

    def save(self) -> str:
        return self.saved()["text"]

    def slides(self) -> list[tuple[str, Any]]:
        """Return the text of each step, and its warning."""
        update = self.update()
        steps = enumerate(update["outline"]["steps"])
        return [(" ".join([*one["question"], *one["answer"]]), update["outdated"].get(at)) for at, one in steps]

    def warnings(self, marker: str = "Answer:") -> str:
        """Return a character for each step with that text: ! for a warning, ? for one without Restore, or a dot."""
        warnings = [warning for text, warning in self.slides() if marker in text]
        return "".join("." if not warning else "!" if warning["can_restore"] else "?" for warning in warnings)

    def restore(self, answer: int | None = None) -> None:
        self.post("restore-lesson", place=len(self.lines()), answer=answer)


def stopped_page() -> Page:
    """Return a page whose cluster is stopped. Its lines can be changed and released, but none runs."""
    script = LiveScript(0)
    script.close()
    return Page(script)


@contextmanager
def running_page(gossip: bool = False) -> Iterator[Page]:
    """Return a page with a cluster, whose gossip is fast whenever it runs."""
    with closing(LiveScript(FAST_GOSSIP_SECONDS)) as script:
        script.set_gossip(gossip)
        yield Page(script)
