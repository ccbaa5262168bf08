"""Tests that the bundle is all that an agent needs, even with another Python version and no packages."""

import json
import pickle
import subprocess
import sys
import zipfile
from importlib.util import MAGIC_NUMBER
from pathlib import Path

import pytest

from control.remote import bootstrap, bundle
from control.remote.bundle import Bundle
from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long

FOR_ANOTHER_PYTHON = bytes(len(MAGIC_NUMBER))
"""A bytecode magic number that this Python rejects."""

IMPORTING = """
import json, sys
sys.path[:] = json.loads(sys.argv[1])
from control.remote import agent
import client, watchdog, node.protocol.shaping, storage, base.rpc.tls, msgpack
own = {name: str(module.__file__) for name, module in sys.modules.items() if getattr(module, "__file__", None)}
print(json.dumps([own, msgpack.Packer.__module__]))
"""


@pytest.fixture(scope="module")
def code() -> Bundle:
    return bundle.build_bundle()


def unpack(code: Bundle, folder: Path, is_same: bool) -> list[str]:
    """Unpack the bundle as the same Python or a different one would see it. Return the module search path."""
    archive, packages = folder / "modules.zip", folder / "packages"
    archive.write_bytes(code.modules)
    with zipfile.ZipFile(archive) as packed:
        files = {name: packed.read(name) for name in packed.namelist()}
    if not is_same:
        with zipfile.ZipFile(archive, "w") as packed:
            for name, content in files.items():
                packed.writestr(name, content.replace(MAGIC_NUMBER, FOR_ANOTHER_PYTHON, 1))
    (folder / "packages.zip").write_bytes(code.packages)
    with zipfile.ZipFile(folder / "packages.zip") as packed:
        packed.extractall(packages)
    if not is_same:
        for extension in packages.rglob("*.so"):
            extension.unlink()
    return [str(archive), str(packages)]


@pytest.mark.parametrize("is_same", [True, False], ids=["the same Python", "another Python"])
@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: agents need Linux")
def test_bundle_is_self_contained(code: Bundle, is_same: bool, tmp_path: Path) -> None:
    python = [sys.executable, "-I", "-S", "-c"]
    library = subprocess.run(
        [*python, "import json, sys; print(json.dumps(sys.path))"], capture_output=True, check=True
    )
    path = json.dumps(unpack(code, tmp_path, is_same) + json.loads(library.stdout))
    done = subprocess.run([*python, IMPORTING, path], capture_output=True, check=False, cwd=tmp_path)
    assert done.stderr == b""
    own, packer = json.loads(done.stdout)
    bundled = {name: Path(file) for name, file in own.items() if file.startswith(str(tmp_path))}
    assert {"control.remote.agent", "server", "client", "rpyc", "msgpack", "setproctitle"} <= bundled.keys()
    assert bundled["server"].suffix == (".pyc" if is_same else ".py")
    assert packer == ("msgpack._cmsgpack" if is_same else "msgpack.fallback")
    assert "master" not in own


def test_failed_start_is_reported_and_cleaned_up(code: Bundle, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first agent has an empty configuration, and the second has no code."""
    monkeypatch.setattr(sys, "path", [entry for entry in sys.path if Path(entry) not in (ROOT, ROOT / "tests")])
    reports: list[str] = []
    checkout = "0123456789ab"
    bootstrap.run_agent(pickle.dumps((*code, b"{}", checkout)), reports.append, lambda: True)
    bootstrap.run_agent(pickle.dumps((b"no archive", code.packages, b"{}", checkout)), reports.append, lambda: True)
    first, second = (json.loads(line)["error"] for line in reports)
    assert "credentials" in first
    assert "No module named 'control'" in second
    assert list(Path("/tmp").glob(f"daadkvs-*-{checkout}-*")) == []
