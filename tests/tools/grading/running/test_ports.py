"""A mark depends neither on namespaces nor on the connections that earlier runs have left."""

import re
import socket
import sys
from pathlib import Path

import pytest
from support.grades import grade, hand_in, own_network, scores

pytestmark = pytest.mark.long

STORE = """\
import socket, sys, time

def bind(port):
    listener = socket.socket(socket.{family})
    if {reuse}:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind(("", port))
    return listener

def serve(listener):
    listener.listen()
    client = socket.create_connection(("127.0.0.1", listener.getsockname()[1]))
    listener.accept()[0].close()  # The side that closes first stays in TIME_WAIT.
    client.close()
    return listener

def reserve():
    for port in range(PORT, PORT + 2):
        try:
            return bind(port)
        except OSError:
            pass

PORT = {port}
for line in sys.stdin:
    if line.startswith("joinServer"):
        listeners = {start}
    elif line.startswith("killServer"):
        for listener in listeners:
            listener.close()
    elif line.startswith("get"):
        print("a:b", flush=True)
        {linger}
"""

START = "joinServer 0\n"
QUERY = "joinClient 5 0\nput 5 a b\nget 5 a\n"
RESTART = f"{START}killServer 0\n{START}{QUERY}"


def store(
    start: str = "[serve(bind(PORT))]", reuse: bool = False, family: str = "AF_INET", linger: str = "", port: int = 7311
) -> str:
    return STORE.format(start=start, reuse=reuse, family=family, linger=linger, port=port)


def in_another_language(program: str) -> dict[str, str]:
    """With -E, Python doesn't load the grader's sitecustomize.py, so it stands for C."""
    return {"master": f"#!/bin/sh\nexec {sys.executable} -E store\n", "store": program}


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    """They are hidden, because a failure would otherwise be rerun many times for its explanation."""
    hand_in(tmp_path / "tests", {"tests.toml": "[defaults]\nvisibility = 'hidden'\n"})
    scripts = {"first.txt": START + QUERY, "restart.txt": RESTART, "second.txt": START + QUERY}
    return hand_in(tmp_path / "tests", scripts)


@pytest.mark.parametrize("step", [1, pytest.param(-1, marks=pytest.mark.search)], ids=["forwards", "backwards"])
def test_marks_are_equal_with_and_without_namespaces_in_any_order(tests: Path, tmp_path: Path, step: int) -> None:
    submissions = {
        "reuses": {"master.py": store(reuse=True)},
        "forgets": {"master.py": store()},
        "probes": {"master.py": store("bind(PORT).close() or [serve(bind(PORT))]", family="AF_INET6")},
        "reserves": {"master.py": store("[*map(serve, [reserve(), reserve()])]")},
        "silent": {"master.py": "import sys; sys.excepthook = lambda *_: sys.exit(0)\n" + store()},
        "other": in_another_language(store(linger="time.sleep(1)")),
    }
    if not socket.has_dualstack_ipv6():
        submissions["probes"] = {"master.py": submissions["probes"]["master.py"].replace("AF_INET6", "AF_INET")}
    folders = [hand_in(tmp_path / "in" / name, files) for name, files in submissions.items()]
    expected = dict.fromkeys(submissions, 2) | {"reuses": 3}
    assert scores(tests, "--submissions", *folders, wrapper=own_network()) == expected
    done = grade(tests, "--submissions", *folders[::step], "--no-namespaces", "--csv", "-", wrapper=own_network())
    assert "TIME_WAIT" not in done.stderr
    rows = [line.split(",") for line in done.stdout.splitlines()]
    assert {row[0]: float(row[1]) for row in rows if row[0] in expected} == expected


def test_connections_from_the_shell_are_removed(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master.py": store()})
    wrapper = own_network(f"{sys.executable} {ann}/master.py < {tests}/first.txt > /dev/null")
    done = grade(tests, "--submissions", ann, "--no-namespaces", wrapper=wrapper)
    assert "ann: 2 of 3" in done.stdout and not done.stderr


def test_free_port_suggests_no_old_server(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"restart.txt": RESTART})
    ann = hand_in(tmp_path / "ann", {"master.py": store()})
    done = grade(tests, "--submissions", ann, "--no-namespaces", wrapper=own_network())
    assert "SO_REUSEADDR" in done.stdout and "earlier run" not in done.stdout


def failing_to_bind(*protocols: str, binds_tcp: bool = False) -> str:
    errors = "\n".join(f"listen {name} 127.0.0.1:7311: bind: address already in use" for name in protocols)
    return f"import socket, sys\nif {binds_tcp}: socket.create_server(('127.0.0.1', 7312))\nsys.exit({errors!r})"


def test_udp_port_is_unknown(tests: Path, tmp_path: Path) -> None:
    """Only TCP ports are looked up, so a free one rules out nothing if the error is about UDP."""
    for name in ("restart.txt", "second.txt"):
        (tests / name).unlink()
    programs = {
        "udp.py": failing_to_bind("udp"),
        "udp4.py": failing_to_bind("udp4"),
        "capitals.py": failing_to_bind("UDP", binds_tcp=True),
        "both.py": failing_to_bind("tcp", "udp"),
        "tcp.py": failing_to_bind("tcp"),
    }
    folder = hand_in(tmp_path / "in", programs)
    done = grade(tests, "--submissions", *folder.iterdir(), "--no-namespaces", wrapper=own_network())
    hints = re.findall(r"^ *(\w+): .*A port was in use(.*)", done.stdout, re.MULTILINE)
    is_unknown = {name: "earlier run" in rest for name, rest in hints}
    assert is_unknown == {"udp": True, "udp4": True, "capitals": True, "both": True, "tcp": False}, done.stdout


@pytest.mark.parametrize("address", [pytest.param("127.0.0.2", marks=pytest.mark.search), "::"])
def test_listener_at_another_address_is_no_obstacle(tests: Path, tmp_path: Path, address: str) -> None:
    """The listener on :: accepts only IPv6."""
    if address == "::" and not socket.has_dualstack_ipv6():
        pytest.skip("not applicable without IPv6")
    listen = f"socket.create_server(({address!r}, 7311), family=socket.AF_INET{'6' * (address == '::')})"
    bystander = [sys.executable, "-c", f"import socket, subprocess, sys\nwith {listen}: subprocess.run(sys.argv[1:])"]
    ann = hand_in(tmp_path / "ann", {"master.py": store().replace('bind(("", ', 'bind(("127.0.0.1", ')})
    done = grade(tests, "--submissions", ann, "--no-namespaces", wrapper=[*own_network(), *bystander])
    assert "ann: 2 of 3" in done.stdout and not done.stderr


def test_kernel_that_keeps_time_wait(tests: Path, tmp_path: Path) -> None:
    (tests / "restart.txt").unlink()
    ann = hand_in(tmp_path / "ann", {"master.py": store()})
    bob = hand_in(tmp_path / "bob", {"master.py": store("[*map(serve, [reserve()])]")})
    wrapper = own_network("echo 1 > /proc/sys/net/ipv4/tcp_rfc1337")
    done = grade(tests, "--submissions", ann, bob, "--no-namespaces", "--fail-under", "100", wrapper=wrapper)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout


def test_unknown_port_is_waited_for(tests: Path, tmp_path: Path) -> None:
    """The old connection had SO_REUSEADDR, so it blocks only a program that doesn't set it."""
    for name in ("restart.txt", "second.txt"):
        (tests / name).unlink()
    earlier = hand_in(tmp_path, {"earlier.py": store(reuse=True)}) / "earlier.py"
    wrapper = own_network(f"{sys.executable} {earlier} < {tests}/first.txt > /dev/null")
    bob = hand_in(tmp_path / "bob", in_another_language(store()))
    done = grade(tests, "--submissions", bob, "--no-namespaces", wrapper=wrapper)
    assert "bob: 1 of 1" in done.stdout and done.stderr.count("TIME_WAIT") == 1


def test_failed_bind_without_old_connections_is_not_repeated(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master": "#!/bin/sh\necho 'bind: Address already in use' >&2; exit 1\n"})
    done = grade(tests, "--submissions", ann, "--no-namespaces", wrapper=own_network())
    assert "ann: no mark" in done.stdout and "note:" not in done.stderr
