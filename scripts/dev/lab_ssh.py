"""Lab hosts that run a real sshd, with keys and configuration of their own."""

import os
import re
import shutil
import signal
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from scripts.dev.driver import wait_until
from scripts.dev.lab import Lab, LabHost, LabProcess
from scripts.dev.lab_cluster import LabCluster

FOLDER = "/tmp/ssh"
"""The folder for keys and configuration on each host. The user's own files are never used."""

SSHD_CONFIG = """
Port 22
ListenAddress {address}
ListenAddress 127.0.0.1
HostKey {folder}/host_key
AuthorizedKeysFile {folder}/authorized_keys
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitUserRC no
PermitUserEnvironment no
SetEnv PATH={path}
ForceCommand . {folder}/login; eval "$SSH_ORIGINAL_COMMAND"
"""
"""The sshd configuration. The `login` file stands in for a shell start-up file."""

PATH = f"{sys.base_prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The hosts' PATH, which has a Python without any packages."""

SSH_CONFIG = """
Host *
IdentityFile {folder}/user_key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile {folder}/known_hosts
GlobalKnownHostsFile /dev/null
"""

_SSHD_TITLE = re.compile(r"\bsshd\b.*\[listener\]")


def why_no_ssh() -> str | None:
    """Return why lab hosts can't run sshd here, or None if they can."""
    if os.geteuid() != 0:
        return "sshd needs root"
    missing = [program for program in ("ssh", "sshd", "ssh-keygen") if _program(program) is None]
    return f"no {', '.join(missing)}" if missing else None


def _program(name: str) -> str | None:
    return shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/sbin:/usr/bin")


@contextmanager
def ssh_lab(workers: Iterable[str], others: Iterable[str] = (), settings: str = "") -> Iterator[SshCluster]:
    """Create a lab whose driver reaches the workers by ssh.

    *others* are hosts outside the cluster, and *settings* are extra lines for each worker's sshd.
    """
    workers = [*workers]
    with Lab(["driver", *workers, *others]) as lab:
        yield SshCluster(lab, workers, "driver", settings)


class SshCluster(LabCluster):
    """Hosts with an sshd, and a driver whose user can reach them."""

    def __init__(self, lab: Lab, workers: Iterable[str], driver: str, settings: str = "") -> None:
        super().__init__(lab, workers, driver)
        self.options = ["--hosts", ",".join(host.name for host in self.workers)]
        self._make_driver()
        for host in self.workers:
            self.start_server(host, settings)
        self.record_baseline()

    def _make_driver(self) -> None:
        folder = self.driver.path(FOLDER)
        folder.mkdir(mode=0o700)
        self.configure("")
        self.driver.do("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{FOLDER}/user_key")
        (folder / "known_hosts").touch()
        (folder / "bin").mkdir()
        ssh = folder / "bin" / "ssh"
        ssh.write_text(f'#!/bin/sh\nexec {_program("ssh")} -F {FOLDER}/config "$@"\n')
        ssh.chmod(0o700)
        self.prefix = (*self.driver.prefix, "env", f"PATH={FOLDER}/bin:{os.environ['PATH']}")

    def configure(self, extra: str) -> None:
        """Replace the extra lines at the top of the driver's ssh configuration."""
        self.driver.path(f"{FOLDER}/config").write_text(extra + SSH_CONFIG.format(folder=FOLDER))

    def on_login(self, host: LabHost, script: str) -> None:
        """Set the shell commands that a host runs at each login."""
        host.path(f"{FOLDER}/login").write_text(script)

    def start_server(self, host: LabHost, settings: str = "") -> None:
        """Start a host's sshd with extra *settings*, and make the driver trust its key."""
        folder = host.path(FOLDER)
        if not (folder / "host_key").exists():
            folder.mkdir(mode=0o700, exist_ok=True)
            host.do("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{FOLDER}/host_key")
            host.do("sh", "-c", "mount -t tmpfs -o mode=755 tmpfs /run && mkdir -m 755 /run/sshd")
            host.do("sh", "-c", "for file in ~root/.*rc; do mount --bind /dev/null $file; done")  # hide the real ones
            shutil.copy(self.driver.path(f"{FOLDER}/user_key.pub"), folder / "authorized_keys")
            with self.driver.path(f"{FOLDER}/known_hosts").open("a") as known:
                known.write(f"{host.name},{host.address} {(folder / 'host_key.pub').read_text()}")
        (folder / "sshd_config").write_text(
            settings + SSHD_CONFIG.format(folder=FOLDER, address=host.address, path=PATH)
        )
        self.on_login(host, "echo Welcome!")
        host.start(_program("sshd") or "sshd", "-D", "-e", "-f", f"{FOLDER}/sshd_config", log=f"{FOLDER}/log")
        wait_until(host.listening, f"the sshd of {host.name}")

    def is_own(self, process: LabProcess) -> bool:
        """Count sshd's session processes too: they linger after a network failure."""
        return process.title.startswith(("sshd: ", "sshd-session: "))

    def leave(self, host: LabHost) -> None:
        host.signal(self.server(host), signal.SIGKILL)

    def server(self, host: LabHost) -> int:
        """Return the outside pid of a host's sshd."""
        (found,) = [each.pid for each in host.processes() if _SSHD_TITLE.search(each.title)]
        return found

    def connection(self, host: LabHost) -> int:
        """Return the outside pid of the sshd process that serves the run's login."""
        found = [each.pid for each in host.processes() if re.match(r"sshd(-session)?: \S+@notty", each.title)]
        return found[0]
