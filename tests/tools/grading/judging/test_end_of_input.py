"""The master's own end-of-input exception costs nothing, and its other exceptions are crashes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in, marks

pytestmark = pytest.mark.long


def passing(tmp_path: Path, submissions: dict[str, dict[str, str]], master: str, build: str = "true") -> set[str]:
    """Return the names of the submissions that pass. All the others must have crashed."""
    tests = hand_in(tmp_path / "tests", {"a.txt": SCRIPT, "tests.toml": f"[defaults]\nbuild = '{build}'\n"})
    folders = [hand_in(tmp_path / name, files) for name, files in submissions.items()]
    results = {
        name: one["tests"][0] for name, one in marks(tests, "--submissions", *folders, "--master", master).items()
    }
    assert all(test["passed"] or "It crashed" in str(test["notes"]) for test in results.values()), results
    return {name for name, test in results.items() if test["passed"]}


PYTHON = """\
import atexit, subprocess, sys
def server(code):
    subprocess.run([sys.executable, "server.py", code], stdin=subprocess.DEVNULL)
print("a:b")
sys.stdin.read()
"""


@pytest.mark.parametrize(
    ("master", "file"),
    [
        ("python3 main.py", "main.py"),
        ("python3 'my store (1).py'", "my store (1).py"),
        ("python3 -m store", "store/__main__.py"),
        ("python3 -m store.main", "store/main.py"),
        ("./launch", "main.py"),
        ("sh -c 'python3 m*.py'", "master.py"),
    ],
)
def test_python(tmp_path: Path, master: str, file: str) -> None:
    endings = {"ends": "atexit.register(server, '1 / 0')\ninput()", "crashes": "server('input()')\n1 / 0"}
    others = {
        "server.py": "import sys\neval(sys.argv[1])\n",
        "launch": "#!/bin/sh\ntest -f server.py\npython3 main.py  # starts server.py\n",
    }
    assert passing(tmp_path, {name: {file: PYTHON + end, **others} for name, end in endings.items()}, master) == {
        "ends"
    }


JAVA = """\
import java.util.*;
public class Main {
    static void server(String mode) throws Exception {
        new ProcessBuilder("java", "Server", mode).inheritIO().start().waitFor();
    }
    public static void main(String[] arguments) throws Exception {
        Scanner in = new Scanner(System.in);
        while (in.hasNextLine()) in.nextLine();
        System.out.println("a:b");
        %s;
    }
}
class Server {
    public static void main(String[] arguments) {
        new Scanner(arguments[0]).nextInt();
    }
}
"""


@pytest.mark.skipif(not shutil.which("javac"), reason="needs Java")
def test_java(tmp_path: Path) -> None:
    free = {
        "word": "in.next()",
        "logged": "new java.net.ConnectException().printStackTrace(); in.nextLine()",
        "server-crashed": 'server("word"); in.nextInt()',
    }
    crashes = {"iterator": "List.of().iterator().next()", "server-ended": 'server(""); arguments[0].trim()'}
    submissions = {name: {"Main.java": JAVA % end} for name, end in (free | crashes).items()}
    assert passing(tmp_path, submissions, "java Main", "javac Main.java") == free.keys()


GO = """\
package main
import ("fmt"; "io"; "os")
func main() {
    io.ReadAll(os.Stdin)
    fmt.Println("a:b")
    _, err := os.Stdin.Read(make([]byte, 1))
    fmt.Fprintln(os.Stderr, "Error: recovered from panic:", err)
    panic(%s)
}
"""


@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
def test_go(tmp_path: Path) -> None:
    submissions = {"ends": {"main.go": GO % "err"}, "crashes": {"main.go": GO % '"a bug"'}}
    assert passing(tmp_path, submissions, "./master", "go build -o master main.go") == {"ends"}


GO_WITH_SERVER = """\
package main
import ("fmt"; "io"; "os"; "os/exec")
func server(message string) {
    child := exec.Command("./server", message)
    child.Stderr = os.Stderr
    child.Run()
}
func main() {
    io.ReadAll(os.Stdin)
    fmt.Println("a:b")
    %s
}
"""
GO_SERVER = 'package main\nimport "os"\nfunc main() { panic(os.Args[1]) }\n'


@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
@pytest.mark.parametrize("layout", ["{}.go", "cmd/{}/main.go"])
def test_go_with_a_server(tmp_path: Path, layout: str) -> None:
    free = {
        "ends": 'server("a bug"); panic(io.EOF)',
        "goroutine": 'server("a bug"); go func() { panic(io.EOF) }(); select {}',
        "first-panic": 'println("Error: no peer"); server("EOF"); panic("a bug")',
    }
    crashes = {"crashes": 'server("a bug"); server("EOF"); panic("a bug")'}
    master, server = map(layout.format, ("store", "server"))
    submissions = {name: {master: GO_WITH_SERVER % end, server: GO_SERVER} for name, end in (free | crashes).items()}
    build = f"go build -o store {master} && go build -o server {server}"
    assert passing(tmp_path, submissions, "./store", build) == free.keys()
