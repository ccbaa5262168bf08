"""The scripts in tests/transcripts/*.txt, with their expected output, run against real processes.

A transcript is a script with what it prints:

    # A comment.
    @options --gossip-interval 0.01     options of the master; else --gossip-interval 0 (no gossip)
    get 5 colour                        a command
    + put 5 colour red                  a command that is sent together with the next one
    > colour:red                        what it prints on stdout, a line each
    ! get: client 5 is not running      its errors and warnings, without `error: line 3: `
    @kill server 3                      an external fault: @kill, @stop or @continue a process
    @await get 5 colour                 a command that is repeated until it prints the lines below
    @restart                            restart the master with the same options
    @damage server-3/log.0              flip a byte in the middle of a file below the data directory; where that is in
                                        the file depends on sizes, so what is reported reads `offset N: damage`
    @remove server-3                    remove a folder below the data directory

With a `{data}` in its options, a transcript has a data directory. Commands run one after another: each only when the
one before is done, unless they are sent together. At the end no process and no file may be left.

    python -m pytest tests/master/test_transcripts.py --rewrite

updates the files with the actual output. Review the diff before committing it.
"""

from pathlib import Path

import pytest
from support.batches import expecting_a_batch
from support.transcripts import TRANSCRIPTS, Backend, Transcript

QUICK = ("answers-", "gossip-crosses", "batches-print", "order-a-connection-broken-while-the-server-was-down")


@pytest.mark.parametrize(
    "path",
    [pytest.param(path, marks=() if path.stem.startswith(QUICK) else pytest.mark.long) for path in TRANSCRIPTS],
    ids=lambda path: path.stem,
)
def test_transcript(path: Path, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    lines = path.read_bytes().split(b"\n")
    actual = Transcript(lines, Backend(tmp_path / "data")).run()
    if pytestconfig.getoption("--rewrite"):
        path.write_bytes(b"\n".join(actual))
    else:
        assert actual == lines


@pytest.mark.long
@pytest.mark.parametrize("path", [path for path in TRANSCRIPTS if "batch" in path.stem], ids=lambda path: path.stem)
def test_commands_that_are_sent_together_form_a_batch(path: Path, tmp_path: Path) -> None:
    lines = [line for line in path.read_bytes().split(b"\n") if not line.startswith(b"@options")]
    with expecting_a_batch() as traced:
        Transcript([f"@options {traced}".encode(), *lines], Backend(tmp_path)).run()


def test_there_are_transcripts() -> None:
    assert len(TRANSCRIPTS) >= 25
