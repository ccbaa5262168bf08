"""What the master brings to hosts is all that an agent needs, also where there is another Python and no package."""

from __future__ import annotations

import json
import pickle
import subprocess
import sys
import zipfile
from importlib.util import MAGIC_NUMBER
from pathlib import Path

import pytest

pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")

from control.remote import bootstrap, bundle
from control.remote.bundle import Code

FOR_ANOTHER_PYTHON = bytes(len(MAGIC_NUMBER))
"""How compiled files begin that this Python can't use."""

IMPORTING = """
import json, sys
sys.path[:] = json.loads(sys.argv[1])
from control.remote import agent
import client, watchdog, protocol.shaping, storage, rpc.tls, msgpack
own = {name: str(module.__file__) for name, module in sys.modules.items() if getattr(module, "__file__", None)}
print(json.dumps([own, msgpack.Packer.__module__]))
"""


@pytest.fixture(scope="module")
def code() -> Code:
    return bundle.packed_code()


def unpack(code: Code, folder: Path, is_same: bool) -> list[str]:
    """Unpack the code as for this Python, or as another one has it; returns where modules are."""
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
def test_a_host_needs_nothing_but_python(code: Code, is_same: bool, tmp_path: Path) -> None:
    asked = [sys.executable, "-I", "-S", "-c"]
    library = subprocess.run([*asked, "import json, sys; print(json.dumps(sys.path))"], capture_output=True, check=True)
    path = json.dumps(unpack(code, tmp_path, is_same) + json.loads(library.stdout))
    done = subprocess.run([*asked, IMPORTING, path], capture_output=True, check=False, cwd=tmp_path)
    assert done.stderr == b""
    own, packer = json.loads(done.stdout)
    brought = {name: Path(file) for name, file in own.items() if file.startswith(str(tmp_path))}
    assert {"control.remote.agent", "server", "client", "rpyc", "msgpack", "setproctitle"} <= brought.keys()
    assert brought["server"].suffix == (".pyc" if is_same else ".py")
    assert packer == ("msgpack._cmsgpack" if is_same else "msgpack.fallback")
    assert "master" not in own


def test_what_is_wrong_is_told_in_one_line_and_nothing_is_left(code: Code, monkeypatch: pytest.MonkeyPatch) -> None:
    """Terms without anything in them: the agent ends, but it has been imported by then."""
    monkeypatch.setattr(
        sys, "path", [entry for entry in sys.path if Path(entry) not in (bundle.ROOT, bundle.ROOT / "tests")]
    )
    said: list[str] = []
    mark = "0123456789ab"
    bootstrap.deliver(pickle.dumps((*code, b"{}", mark)), said.append, lambda: True)
    bootstrap.deliver(pickle.dumps((b"no archive", code.packages, b"{}", mark)), said.append, lambda: True)
    first, second = (json.loads(line)["error"] for line in said)
    assert "credentials" in first
    assert "No module named 'control'" in second
    assert list(Path("/tmp").glob(f"daadkvs-*-{mark}-*")) == []
