"""What an isolated run sees of the files on the machine."""

import os
import sys
import venv
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, SHELL, UNSHARE, hand_in, marks, require_namespaces, scores

from base.environment import ROOT


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


@pytest.mark.parametrize("how", ["beside it", "its interpreter", "on the path", "a link", "in a shell", "with a space"])
@pytest.mark.long
def test_needed_files_under_tmp(tests: Path, tmp_path: Path, how: str) -> None:
    """tmp_path is normally under /tmp, which a run otherwise sees empty."""
    folder = tmp_path / ("a program" if how == "with a space" else "program")
    main = hand_in(folder, {"main.py": f"#!{sys.executable}\nimport answer\n", "answer.py": CORRECT}) / "main.py"
    options = ["--master", f"{sys.executable} '{main}'"]
    variables = {}
    if how == "its interpreter":
        venv.create(folder, symlinks=True)
        handed_in = hand_in(tmp_path / "in", {"ann": f'#!{folder}/bin/python\nprint("a:b")\n'}) / "ann"
        options = ["--submissions", str(handed_in)]
    elif how == "on the path":
        options, variables = ["--master", "main.py"], {"PATH": f"{folder}:{os.environ['PATH']}"}
    elif how == "a link":
        (tmp_path / "link").symlink_to(main)
        options = ["--master", str(tmp_path / "link")]
    elif how == "in a shell":
        options = ["--master", f"sh -c 'cd {folder}&&./main.py'"]
    (found,) = marks(tests, *options, **variables).values()
    assert found["score"] == 1, found


@pytest.mark.long
@pytest.mark.parametrize(
    "wrapped", [pytest.param(False, marks=pytest.mark.search), True], ids=["direct", "wrapper in the course folder"]
)
def test_course_files_are_hidden(tests: Path, tmp_path: Path, wrapped: bool) -> None:
    require_namespaces()
    program = f"""\
#!/bin/sh
cat {tests}/one.out {tmp_path}/in/bob/notes {tmp_path}/class.csv
find ../.. -name notes
cat {tmp_path}/in/ann/answer
"""
    hand_in(tests, {"one.out": "a:b\n", "README.md": ""})
    hand_in(tmp_path, {"class.csv": "submission,name\nann,Ann\nbob,Bob\n", "wrapper": "#!/bin/sh\nexec ./master\n"})
    ann = hand_in(tmp_path / "in" / "ann", {"master": program, "answer": "a:b\n"})
    bob = hand_in(tmp_path / "in" / "bob", {"master": SHELL, "notes": "mine\n"})
    options = ["--master", tmp_path / "wrapper"] if wrapped else []
    results = marks(tests, "--submissions", ann, bob, "--class", tmp_path / "class.csv", *options)
    assert [result["tests"][0]["passed"] for result in results.values()] == [True, True], results


def check_view(tests: Path, shown: list[Path], hidden: list[Path], *options: str | Path, **keywords) -> None:
    """Grade a submission that passes only if it can read the *shown* files, and none of the *hidden* ones."""
    require_namespaces()
    lines = [f"test -s '{path}' || echo 'missing {path}'" for path in shown]
    lines += [f"test -s '{path}' && echo 'visible {path}'" for path in hidden]
    ann = hand_in(tests.parent / "in" / "ann", {"master": "\n".join(["#!/bin/sh", *lines, "echo a:b\n"])})
    (found,) = marks(tests, "--submissions", ann, *options, **keywords).values()
    assert [test["passed"] for test in found["tests"]] == [True], found  # An extra line would cost no points.


def create(folder: Path, *names: str) -> list[Path]:
    hand_in(folder, dict.fromkeys(names, "text\n"))
    return [folder / name for name in names]


@pytest.mark.long
def test_toolchains_in_the_home_folder(tests: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    shown = create(home, "bin/tool", ".local/lib/module", ".pyenv/shims/tool", ".pyenv/versions/3/tool", "jdk/conf/x")
    shown += create(home, "linked/bin/tool", "linked/lib/x", "editable/module.py", "exam/bin/tool", "exam/script")
    hidden = create(home, "notes", ".local/share/notes", "exam/marks.csv", "go/src/solution.go", "go/pkg/x")
    hand_in(home, {"venv/lib/python3/site-packages/course.pth": f"{home}/editable\n{home}\n"})
    for name in ("linked/bin/tool", "exam/script"):
        (home / "bin" / name.replace("/", "-")).symlink_to(home / name)
    folders = ("", "bin", ".local/bin", ".pyenv/shims", "exam/bin", "go/bin", "venv/bin")
    path = ":".join([os.environ["PATH"], *(str(hand_in(home / name, {})) for name in folders)])
    check_view(tests, shown, hidden, HOME=str(home), PATH=path, JAVA_HOME=str(home / "jdk"))


@pytest.mark.long
def test_paths_in_the_settings(tests: Path, tmp_path: Path) -> None:
    shown = create(tmp_path, "exam/a.jar", "include/a.h", "jars/b.jar", "a b/data", "tools/helper", "by-script/data")
    hidden = create(tmp_path, "exam/marks.csv", "jars/notes", "in-a-comment/data")
    wrapper = f"#!/bin/sh\n# {tmp_path}/in-a-comment\ncd {tmp_path}; ls {tmp_path}/by-script >&2; cd - >&2; ./master\n"
    hand_in(tmp_path, {"tools/wrapper": wrapper})
    build = (
        f'true / /* /tmp /tmp/* -cp .:{tmp_path}/exam/a.jar -I{tmp_path}/include {tmp_path}/jars/*.jar "{tmp_path}/a b"'
    )
    hand_in(tests, {"tests.toml": f"[defaults]\nbuild = '{build}'\n"})
    check_view(tests, shown, [*hidden, tests / "one.txt"], "--master", tmp_path / "tools" / "wrapper")


@pytest.mark.long
@pytest.mark.parametrize("system", ["/opt", pytest.param("/usr/src", marks=pytest.mark.search), "/usr/local"])
def test_course_in_a_system_folder(tmp_path: Path, system: str) -> None:
    require_namespaces()
    python = Path(sys.base_prefix).resolve()
    links = [path.readlink() for path in Path(sys.executable).parent.glob("python*") if path.is_symlink()]
    needed = [Path(ROOT), *(link for link in links if not link.is_relative_to(python))]
    if not os.path.isdir(system) or python == Path(system) or any(path.is_relative_to(system) for path in needed):
        pytest.skip(f"not applicable: the test would cover {system}, which is missing or has Python or the checkout")
    shown = ["jdk/bin/java", "jdk/lib/x", "jdk/release", "java/release", "share/x", "tools/on-path", "jars/named.jar"]
    shown += ["gradle/8/bin/gradle", "gradle/8/lib/x"]
    hidden = ["course/marks.csv", "exam/tests/one.txt", "exam/lib/x", "marks.csv", "jars/notes"]
    root = hand_in(tmp_path / "system", {"course/tests/one.txt": SCRIPT})
    (root / "java").symlink_to(hand_in(root / "jdk", {}).name)
    create(root, *shown, *hidden)
    (root / "tools/gradle").symlink_to(f"{system}/gradle/8/bin/gradle")
    cover = f'mount --rbind "$0" {system}; cd {system}/course; exec "$@"'
    if python.is_relative_to(system):
        cover = f'mount --bind "{python}" "{hand_in(root / python.relative_to(system), {})}"; {cover}'
    wrapper = [*UNSHARE, "sh", "-ec", cover, str(root)]
    paths = ([Path(system, name) for name in names] for names in (shown, hidden))
    options = ["--master", f"env JAR={system}/jars/named.jar ./master"]
    check_view(root / "course/tests", *paths, *options, wrapper=wrapper, PATH=f"{system}/tools:{os.environ['PATH']}")


@pytest.mark.long
def test_launcher_in_the_course_folder(tests: Path, tmp_path: Path) -> None:
    """It brings what it uses, but not the rest of the course."""
    launcher = """\
#!/bin/sh
here=$(dirname "$0")  # unlike solution
for word in tests "$here"/*.jar "$here/my data"; do :; done
exec python3 "$here/harness.py"
"""
    harness = "import os, helpers.start, settings\nos.execv('./master', ['master'])\n"
    code = {"run.sh": launcher, "harness.py": harness, "helpers/start.py": "", "settings.py": "NAME = 'ports.json'\n"}
    hand_in(tmp_path, code)
    shown = create(tmp_path, "ports.json", "gson.jar", "my data/x")
    hidden = create(tmp_path, "solution/master.py", "private-tests/one.txt", "in/bob/master", "old-marks.csv", ".netrc")
    check_view(tests, shown, [*hidden, tests / "one.txt"], "--master", tmp_path / "run.sh")


@pytest.mark.long
def test_paths_through_a_hidden_folder(tests: Path, tmp_path: Path) -> None:
    venv.create(tmp_path / "env", symlinks=True)
    hidden = create(tmp_path, "a/notes", "b/notes", "c/notes", "d/notes")
    create(tmp_path, "lib.jar", "tools/tool", "jdk/release")
    shown = [tmp_path / name for name in ("a/../lib.jar", "b/../tools/tool", "c/../jdk/release")]
    variables = {"PATH": f"{os.environ['PATH']}:{shown[1].parent}", "JAVA_HOME": str(shown[2].parent)}
    check_view(tests, shown, hidden, "--master", f"env JAR={shown[0]} ./master", **variables)
    bob = hand_in(tmp_path / "bob", {"master.py": CORRECT})
    assert scores(tests, "--submissions", bob, "--python", tmp_path / "d/../env/bin/python") == {"bob": 1}


@pytest.mark.long
def test_students_cannot_name_paths(tests: Path, tmp_path: Path) -> None:
    require_namespaces()
    solution = hand_in(tmp_path / "solution", {"master": SHELL, "answer": "a:b\n", "lib/x": ""})
    programs = {
        "ann/master": f"#!{solution}/master\n",
        "bob/master": f"#!/bin/cat {solution}/answer\n",
        "eve/x.txt": "",
    }
    hand_in(tmp_path / "in", programs | {"joe/master": "#!/bin/sh\ncat answer\n"})
    (tmp_path / "in/eve/master").symlink_to(solution / "master")
    (tmp_path / "in/joe/answer").symlink_to(solution / "answer")
    results = marks(tests, "--submissions", *(tmp_path / "in").iterdir())
    assert not any(result["score"] for result in results.values()) and len(results) == 4
    assert "outside the submission" in results["eve"]["problem"]
    assert "it answered no get" in results["bob"]["problem"]


@pytest.mark.long
def test_program_in_place_sees_its_project(tests: Path, tmp_path: Path) -> None:
    require_namespaces()
    program = f"#!/bin/sh\ncat {tmp_path}/in/ann/answer {tmp_path}/in/bob/answer; true\n"
    hand_in(tmp_path / "in", {"ann/target/release/master": program, "ann/answer": "a:b\n", "bob/answer": "mine\n"})
    assert scores(tests, "--master", tmp_path / "in/ann/target/release/master") == {"master": 1}


@pytest.mark.long
def test_wrapper_brings_the_modules_of_its_program(tests: Path, tmp_path: Path) -> None:
    """But the paths in a Python program show nothing."""
    require_namespaces()
    main = f"#!{sys.executable}\nimport os, store\nassert not os.path.exists('{tmp_path}/notes') or print('visible')\n"
    wrapper = f"#!/bin/sh\nexec {sys.executable} {tmp_path}/kvs/main.py\n"
    hand_in(tmp_path, {"kvs/main.py": main, "kvs/store.py": CORRECT, "tools/master": wrapper, "notes": ""})
    master = ["--master", tmp_path / "tools/master"]
    assert scores(tests, *master) == {"master": 1}
    assert scores(tests, *master, "--submissions", hand_in(tmp_path / "ann", {"master": SHELL})) == {"ann": 1}
    assert scores(tests, "--master", tmp_path / "kvs/main.py") == {"main.py": 1}


def test_program_among_the_tests(tests: Path) -> None:
    hand_in(tests, {"master.py": "import store\n", "store.py": CORRECT}, executable=False)
    assert scores(tests, "--master", tests / "master.py") == {"master.py": 1}
