"""A driver whose --data-dir is older than the stores on its hosts."""

import pytest

from scripts.dev.driver import run
from scripts.dev.lab_ssh import SshCluster


@pytest.mark.long
@pytest.mark.parametrize("fresh_cluster", ["ssh"], indirect=True)
def test_put_beats_a_remote_store_that_joins_later(fresh_cluster: SshCluster) -> None:
    options = ("--hosts", "alpha,beta", "--data-dir", "/tmp/data")
    clock = fresh_cluster.driver.path("/tmp/data/clock")
    clock.parent.mkdir()
    clock.write_text(f"{4 * 10**15}\n")
    script = "joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k earlier\n"
    assert run(script, *options, prefix=fresh_cluster.prefix) == (b"", "", 0)
    clock.write_text("1\n")
    script = "joinServer 0\njoinClient 5 0\nput 5 k later\njoinServer 1\nstabilize\nprintStore 1\n"
    assert run(script, *options, prefix=fresh_cluster.prefix) == (b"k:later\n", "", 0)
