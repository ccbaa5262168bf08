"""The reference model that random scripts are compared with."""

import pytest

from scripts.dev.oracle import check
from scripts.dev.random_scripts import OBSERVER


def test_rejects_wrong_output() -> None:
    """It rejects a wrong byte, a missing or additional line, and a missing error."""
    script = [
        b"joinServer 0\n",
        b"joinServer 1\n",
        b"joinClient 5 0\n",
        b"put 5 k one\n",
        b"joinClient %d 1\n" % OBSERVER,
        b"get %d k\n" % OBSERVER,
        b"stabilize\n",
        b"get %d k\n" % OBSERVER,
        b"killServer 7\n",
    ]
    stderr = "error: line 9: killServer: server 7 is not running\n"
    check(script, b"k:ERR_KEY\nk:one\n", stderr, 1, gossip=False)
    check(script, b"k:one\nk:one\n", stderr, 1, gossip=True)
    wrong: list[tuple[bytes, str, int, bool]] = [
        (b"k:one\nk:one\n", stderr, 1, False),
        (b"k:ERR_KEY\nk:ERR_KEY\n", stderr, 1, True),
        (b"k:ERR_DEP\nk:one\n", stderr, 1, True),
        (b"k:ERR_KEY\n", stderr, 1, False),
        (b"k:ERR_KEY\nk:one\nk:one\n", stderr, 1, False),
        (b"k:ERR_KEY\nk:one", stderr, 1, False),
        (b"k:ERR_KEY\nk:one\n", "", 1, False),
        (b"k:ERR_KEY\nk:one\n", stderr + stderr, 1, False),
        (b"k:ERR_KEY\nk:one\n", stderr.replace("9", "8"), 1, False),
        (b"k:ERR_KEY\nk:one\n", stderr, 0, False),
    ]
    for stdout, message, status, gossip in wrong:
        with pytest.raises(AssertionError):
            check(script, stdout, message, status, gossip)
