"""Nothing that a run writes reaches another run or stays on the disk."""

import json
import os
import shutil
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, SHELL, UNSHARE, grade, hand_in, marks, require_namespaces, scores


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


def stateful(*paths: str | Path) -> str:
    """Return a program that is correct only if it can create these files, and none of them exists."""
    return f"#!/bin/sh\nset -eC\nfor path in {' '.join(map(str, paths))}; do echo state > $path; done\necho a:b\n"


def twins(folder: Path, program: str) -> list[str | Path]:
    """Return the options for grading two identical submissions, one after the other."""
    return ["--jobs", "1", "--submissions", *(hand_in(folder / name, {"master": program}) for name in ("ann", "bob"))]


def machine(tmp_path: Path, setup: str = "", unshare: tuple[str, ...] = UNSHARE) -> list[str]:
    """Return a wrapper that grades in private namespaces, where /media is tmp_path/disk and holds the home folders."""
    require_namespaces()
    accounts = "root:x:0:0::/media/home:/bin/sh\nteacher:x:54321:54321::/media/staff/teacher:/bin/sh\n"
    hand_in(tmp_path, {"passwd": accounts, "disk/home/old": "old\n"})
    mounts = f"cd {tmp_path}; mount --bind disk /media; mount --bind passwd /etc/passwd"
    return [*unshare, "sh", "-ec", f'{mounts}\n{setup}\nexec "$@"', "sh"]


@pytest.mark.long
def test_writes_are_discarded(tests: Path, tmp_path: Path) -> None:
    temporary = [Path(folder, f"daadkvs-{os.getpid()}.state") for folder in ("/tmp", "/var/tmp", "/dev/shm")]
    relative = ["data", "../data", "../../data", "../../../data", "$HOME/data"]
    program = stateful(*temporary, *relative, "~root/data", "/media/x/data", "'/media/x/a,b:c/data'", "/media/x/m/data")
    setup = "mkdir -p /media/x/a,b:c /media/x/m; mount -t tmpfs tmpfs /media/x/m"
    options = [*twins(tmp_path, program + "rm /media/home/old\n"), "--master", "env X=/media/x:/media/home ./master"]
    done = grade(tests, *options, "--fail-under", "100", wrapper=machine(tmp_path, setup))
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert "shared" not in done.stdout
    assert not [*filter(Path.exists, temporary), *tmp_path.rglob("data")]
    assert (tmp_path / "disk" / "home" / "old").exists()


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change the user")
@pytest.mark.parametrize("mode", [pytest.param(0o755, marks=pytest.mark.search), 0o711], ids=oct)
def test_home_of_ordinary_user(tests: Path, tmp_path: Path, mode: int) -> None:
    home = hand_in(tmp_path / "disk" / "staff" / "teacher", {})
    os.chown(home, 54321, 54321)
    home.parent.chmod(mode)
    wrapper = machine(
        tmp_path, "mkdir /media/staff/other; mount -t tmpfs tmpfs /media/staff/other", ("unshare", "--mount")
    )
    options = [*twins(tmp_path, stateful("/media/staff/teacher/data", "/media/staff/other/data")), "--user", "teacher"]
    options += ["--master", "env X=/media/staff/other ./master"]
    assert scores(tests, *options, wrapper=wrapper, TMPDIR="/tmp") == {"ann": 1, "bob": 1}
    assert not [*home.iterdir()]


@pytest.mark.long
def test_fallback_without_overlays(tests: Path, tmp_path: Path) -> None:
    """The kernel stacks at most two overlays, so it refuses the grader's on /media."""
    setup = """
        mkdir layers; mount -t tmpfs tmpfs layers; cd layers; mkdir -p lower/home lower/x middle u1 w1 u2 w2
        mount -t overlay overlay -o lowerdir=lower,upperdir=u1,workdir=w1,userxattr middle
        mount -t overlay overlay -o lowerdir=middle,upperdir=u2,workdir=w2,userxattr /media
    """
    setup += "echo a:b > /media/x/answer; mkdir /media/x/m; mount -t tmpfs tmpfs /media/x/m; mkdir /media/y\n"
    program = stateful("../../data", "~root/data", "/media/x/m/data").replace("echo a:b", "cat /media/x/answer")
    program += "for path in /media/x/answer /media/y/data; do ! (echo >> $path) 2>&- || echo wrote $path; done\n"
    options = [*twins(tmp_path, program), "--master", "env X=/media/x:/media/y ./master", "--json", "-"]
    done = grade(tests, *options, wrapper=machine(tmp_path, setup))
    assert done.stderr == "note: programs couldn't write to /media/y, because the kernel refuses an overlay there\n"
    assert [one["tests"][0]["passed"] for one in json.loads(done.stdout)["submissions"]] == [True, True]


@pytest.mark.long
@pytest.mark.parametrize("forbidden", [False, True], ids=["by option", "by the kernel"])
def test_fallback_without_namespaces(tests: Path, tmp_path: Path, forbidden: bool) -> None:
    wrapper = machine(tmp_path, "echo 0 > /proc/sys/user/max_user_namespaces") if forbidden else []
    options = twins(tmp_path, stateful("data", "../data", "$HOME/data"))
    if forbidden:
        refused = grade(tests, *options, "--csv", tmp_path / "marks.csv", wrapper=wrapper)
        assert (refused.returncode, refused.stdout) == (2, "") and "--no-namespaces" in refused.stderr
        assert not (tmp_path / "marks.csv").exists()
        assert scores(tests, "--master", "echo a:b", wrapper=wrapper) == {"echo": 1}
    done = grade(tests, *options, "--no-namespaces", "--fail-under", "100", wrapper=wrapper)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.count("note: the runs shared /dev/shm, /tmp, /var/tmp, the network") == 1


@pytest.mark.long
@pytest.mark.parametrize(
    "rule",
    ["", "build = './master'", pytest.param("master = 'sh -c ./master'", marks=pytest.mark.search)],
    ids=["run", "build", "shell"],
)
def test_noexec_temporary_folder(tests: Path, tmp_path: Path, rule: str) -> None:
    hand_in(tests, {"tests.toml": f"[defaults]\n{rule}\n"})
    wrapper = machine(tmp_path, "mkdir noexec; mount -t tmpfs -o noexec tmpfs noexec; export TMPDIR=$PWD/noexec")
    done = grade(tests, "--submissions", hand_in(tmp_path / "ann", {"master": SHELL}), wrapper=wrapper)
    assert f"the temporary folder {tmp_path}/noexec is mounted noexec; set TMPDIR" in done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.parametrize("where", ["environment", "command"])
def test_builds_share_a_named_cache(tests: Path, tmp_path: Path, where: str) -> None:
    """It doesn't exist yet. The runs can read it, but not change it."""
    require_namespaces()
    cache = tmp_path / "new" / "cache"
    setting, variables = (f"GOCACHE={cache};", {}) if where == "command" else ("", {"GOCACHE": str(cache)})
    hand_in(tests, {"tests.toml": f"[defaults]\nbuild = '{setting} echo built >> $GOCACHE/log'\n"})
    program = f"#!/bin/sh\ngrep -q built {cache}/log && echo ran >> {cache}/log && echo a:b\n"
    assert scores(tests, *twins(tmp_path, program), **variables) == {"ann": 1, "bob": 1}
    assert (cache / "log").read_text() == "built\nbuilt\n"


@pytest.mark.long
def test_builds_are_isolated_but_have_the_network(tests: Path, tmp_path: Path) -> None:
    require_namespaces()
    course = hand_in(tmp_path, {"notes": "mine", "given/Makefile": ""})
    build = f"""\
#!/bin/sh -eC
test ! -e {course}/notes && test ! -e {tests}/one.txt && rm $1/Makefile && echo > /tmp/daadkvs-{os.getpid()}.state
test $? = 0 && test $(readlink /proc/self/ns/net) = '{os.readlink("/proc/self/ns/net")}'
"""
    hand_in(tests, {"tests.toml": f"[defaults]\nbuild = './build {course}/given'\n"})
    options = twins(tmp_path, SHELL)
    hand_in(tmp_path, {"ann/build": build, "bob/build": build})
    assert scores(tests, *options) == {"ann": 1, "bob": 1}
    assert (course / "given" / "Makefile").exists()


def test_absolute_paths_from_the_build(tests: Path, tmp_path: Path) -> None:
    """With two workers, one of the runs is on a worker that didn't build the submission."""
    require_namespaces()
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'echo cat $PWD/answer >> master'\nruns = 2\n"})
    ann = hand_in(tmp_path / "ann", {"master": "#!/bin/sh\n", "answer": "a:b\n"})
    assert scores(tests, "--submissions", ann, "--jobs", "2") == {"ann": 1}


def lab_machine(tmp_path: Path, hosts: str = "192.0.2.7 lab7.example.com lab7\n") -> list[str]:
    """Return a `machine` without a network whose host name is not a loopback address."""
    hand_in(tmp_path, {"hosts": f"127.0.0.1 localhost\n{hosts}"})
    return machine(tmp_path, "mount --bind hosts /etc/hosts; hostname lab7")


@pytest.mark.long
@pytest.mark.parametrize("hosts", ["192.0.2.7 lab7.example.com lab7\n", ""], ids=["listed", "unlisted"])
def test_host_name_works(tests: Path, tmp_path: Path, hosts: str) -> None:
    program = """\
import socket
for name in socket.gethostname(), socket.getfqdn():
    server = socket.create_server((name, 0))
    socket.create_connection(server.getsockname())
"""
    ann = hand_in(tmp_path / "ann", {"master.py": program + CORRECT})
    assert scores(tests, "--submissions", ann, wrapper=lab_machine(tmp_path, hosts)) == {"ann": 1}


JAVA = """\
import java.nio.file.*;
import java.rmi.registry.LocateRegistry;

public class Master {
    public static void main(String[] arguments) throws Exception {
        Files.createFile(Path.of(System.getProperty("user.home"), "data"));
        if (arguments.length > 0) {
            var registry = LocateRegistry.createRegistry(1099);
            LocateRegistry.getRegistry().rebind("store", registry);
        }
        System.out.println("a:b");
        System.exit(0);
    }
}
"""


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("javac"), reason="needs Java")
@pytest.mark.parametrize(
    "options",
    [["java Master rmi"], pytest.param(["java Master", "--no-namespaces"], marks=pytest.mark.search)],
    ids=["rmi", "fallback"],
)
def test_java_home_folder_and_rmi(tests: Path, tmp_path: Path, options: list[str]) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'javac -J-XX:TieredStopAtLevel=1 *.java'\nruns = 2\n"})
    ann = hand_in(tmp_path / "ann", {"src/Master.java": JAVA, "README": "text"})
    result = marks(tests, "--submissions", ann, "--master", *options, wrapper=lab_machine(tmp_path))["ann"]
    assert result["score"] == 1, result
    assert not [*tmp_path.rglob("data")]
