"""The autograder's setup.sh, with the real apt-get, dpkg and useradd on an image that is a temporary folder.

Only add-apt-repository is replaced, because it asks Launchpad for the PPA's key.
"""

import os
import pwd
import shutil
import subprocess
import sys
from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path

import pytest
from support.grades import hand_in

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.intake.interpreters import base_python

PROGRAMS = {
    name: shutil.which(name, path=f"{os.defpath}:/usr/sbin")
    for name in ("apt-get", "dpkg-deb", "chmod", "id", "sh", "useradd")
}

pytestmark = [pytest.mark.long, pytest.mark.skipif(not all(PROGRAMS.values()), reason="needs Debian or Ubuntu")]

TOOLS = {"software-properties-common", "gpg-agent"}

LOOKALIKES = ("postgresql-plpython3-14", "postgresql-plpython3-15", "python3.15-nogil", "libpython3.14")
"""apt-get takes an unknown name such as python3.14 for a regular expression. Ubuntu 22.04 has the first of these."""

APT_CONF = """\
Dir "{root}/";
Dir::State::status "{root}/var/lib/dpkg/status";
APT::Sandbox::User "{user}";
DPkg::Options {{ "--root={root}"; "--log={root}/dpkg.log"; "--force-not-root"; "--force-unsafe-io"; }};
"""

PYTHON = f"""\
#!/bin/sh
case "$*" in *ensurepip*) exit 1 ;; esac
exec {base_python()} "$@"
"""
"""Like Ubuntu's, it comes without ensurepip."""

ADD_APT_REPOSITORY = """\
#!/bin/sh -e
test "$*" = "-y ppa:deadsnakes/ppa"
command -v gpg-agent
echo "deb [trusted=yes] file:$AUTOGRADER_ROOT/ppa ./" >> "$AUTOGRADER_ROOT/etc/apt/sources.list"
apt-get update
"""


def publish(repository: Path, names: Iterable[str]) -> None:
    """Build a repository of packages, each of which installs one program."""
    entries = []
    for name in names:
        control = f"Package: {name}\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n"
        is_tool = name == "software-properties-common"
        program = {"bin/add-apt-repository": ADD_APT_REPOSITORY} if is_tool else {f"bin/{name}": PYTHON}
        tree = hand_in(repository / name, {"DEBIAN/control": control, **program})
        (tree / "DEBIAN").chmod(0o755)
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, f"{tree}.deb"], check=True, capture_output=True)
        data = Path(f"{tree}.deb").read_bytes()
        entries.append(f"{control}Filename: ./{name}.deb\nSize: {len(data)}\nSHA256: {sha256(data).hexdigest()}\n")
    hand_in(repository, {"Packages": "\n".join(entries)})


def set_up(root: Path, ubuntu: Iterable[str] = (), ppa: Iterable[str] = ()) -> subprocess.CompletedProcess[str]:
    """Run setup.sh with these packages on offer. None of this machine's Pythons is on its PATH."""
    publish(root / "ubuntu", [*TOOLS, *LOOKALIKES, *ubuntu])
    publish(root / "ppa", ppa)
    for folder in ("source", "etc/apt/preferences.d", "var/lib/dpkg", "var/cache/apt", "var/log/apt"):
        (root / folder).mkdir(parents=True, exist_ok=True)
    files = {
        "apt.conf": APT_CONF.format(root=root, user=pwd.getpwuid(os.getuid()).pw_name),
        "etc/apt/sources.list": f"deb [trusted=yes] file:{root}/ubuntu ./\n",
        "bin/useradd": f'#!/bin/sh\nexec {PROGRAMS["useradd"]} --prefix {root} --no-log-init "$@"\n',
    }
    hand_in(root, files | dict.fromkeys(("var/lib/dpkg/status", "etc/passwd", "etc/group"), ""))
    for name in ("apt-get", "chmod", "id", "sh"):
        (root / "bin" / name).symlink_to(str(PROGRAMS[name]))
    variables = {"PATH": f"{root}/bin", "AUTOGRADER_ROOT": str(root), "APT_CONFIG": f"{root}/apt.conf"}
    command = ["sh", ROOT / "tools/grading/gradescope/setup.sh"]
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)


def installed(root: Path) -> set[str]:
    lines = (root / "var/lib/dpkg/status").read_text().splitlines()
    return {line.removeprefix("Package: ") for line in lines if line.startswith("Package: ")}


def interpreter(root: Path) -> str:
    return Path((root / "source" / "interpreter").read_text().strip()).name


@pytest.mark.parametrize(
    ("ubuntu", "ppa", "python"),
    [
        pytest.param(["python3.14", "python3.15"], [], "python3.15", id="both in Ubuntu", marks=pytest.mark.search),
        pytest.param(["python3.14"], ["python3.15"], "python3.14", id="no PPA without need"),
        pytest.param([], ["python3.14", "python3.15"], "python3.15", id="both in the PPA"),
        pytest.param([], ["python3.14"], "python3.14", id="the older in the PPA", marks=pytest.mark.search),
    ],
)
def test_installs_one_python(tmp_path: Path, ubuntu: list[str], ppa: list[str], python: str) -> None:
    done = set_up(tmp_path, ubuntu, ppa)
    assert done.returncode == 0, done.stdout + done.stderr
    assert (interpreter(tmp_path), installed(tmp_path)) == (python, {python} if ubuntu else {python, *TOOLS})


def test_no_python_on_offer(tmp_path: Path) -> None:
    done = set_up(tmp_path)
    assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "error: Python 3.14 or later is not available")
    assert installed(tmp_path) == TOOLS


def test_prefers_an_installed_315(tmp_path: Path) -> None:
    hand_in(tmp_path / "bin", dict.fromkeys(("python3", "python3.14", "python3.15"), PYTHON))
    assert set_up(tmp_path).returncode == 0
    assert (interpreter(tmp_path), installed(tmp_path)) == ("python3.15", set())


def test_requirements_get_a_virtual_environment(tmp_path: Path) -> None:
    python = "python{}.{}".format(*sys.version_info)
    hand_in(tmp_path / "source", {"requirements.txt": ""})
    done = set_up(tmp_path, ppa=[python, f"{python}-venv"])
    assert done.returncode == 0, done.stdout + done.stderr
    assert installed(tmp_path) == {python, f"{python}-venv", *TOOLS}
    assert (tmp_path / "python" / "bin" / "python3").exists()


def test_adds_the_user(tmp_path: Path) -> None:
    if any(account.pw_name == "student" for account in pwd.getpwall()):
        pytest.skip("not applicable on a machine that has this user")
    hand_in(tmp_path / "bin", {"python3": PYTHON})
    assert set_up(tmp_path).stderr == ""
    assert (tmp_path / "etc" / "passwd").read_text().startswith("student:")
