"""Runs survey.sh and etcd_facts.sh locally as a node would, and provides an etcd that runs outside a pod."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from builders.real_etcd import two_free_ports
from builders.shell import ETCDCTL_WARNS, Shell, toolbox
from builders.waiting import wait_for
from holdfast.adapters.transports.steps import assignments
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command, CommandResult
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.pki import CertificateAuthority, issue_ca


class NodeShell:
    """Runs commands in a shell with its own PATH. `without` names tools that the node lacks.

    With `as_root`, `id` reports root whoever runs the tests.
    """

    def __init__(self, folder: Path, shell: Shell, *, without: tuple[str, ...] = (), as_root: bool = False) -> None:
        self._folder, self._shell = folder, shell
        folder.mkdir()
        bin_folder = folder / "bin"
        self._path = toolbox(bin_folder, shell, without=without)
        if as_root and os.getuid() != 0:
            (bin_folder / "id").write_text("#!/bin/sh\necho 0\n")
            (bin_folder / "id").chmod(0o755)
        else:
            (bin_folder / "id").symlink_to(str(shutil.which("busybox" if shell == "busybox" else "id")))
        if "etcdctl" not in without:
            (bin_folder / "etcdctl").symlink_to(etcd_binary("etcdctl"))

    def run(self, command: Command, **values: str) -> CommandResult:
        script = self._folder / "script"
        script.write_text(assignments({**command.values, **values}) + command.script)
        shell = ("busybox", "sh") if self._shell == "busybox" else (self._shell,)
        # The interpreter needs an absolute path because it is not on the node's PATH.
        result = subprocess.run(
            [str(shutil.which(shell[0])), *shell[1:], str(script)],
            cwd=self._folder,
            env={"PATH": self._path, **(ETCDCTL_WARNS if self._shell == "busybox" else {})},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        return CommandResult(
            exit_code=result.returncode,
            stdout=result.stdout[:STDOUT_LIMIT],
            stderr=result.stderr[-STDERR_LIMIT:],
            truncated=len(result.stdout) > STDOUT_LIMIT,
        )


@contextlib.contextmanager
def etcd_configured_by_env(folder: Path) -> Iterator[tuple[subprocess.Popen[bytes], dict[str, str]]]:
    """Start a TLS member that is configured only through its environment, and yield (process, environment)."""
    pki = write_pki(folder / "pki", issue_ca())
    client, peer = two_free_ports()
    urls = f"https://127.0.0.1:{client}"
    environment = {
        "ETCD_NAME": "outside-1",
        "ETCD_DATA_DIR": str(folder / "data"),
        "ETCD_LISTEN_CLIENT_URLS": urls,
        "ETCD_ADVERTISE_CLIENT_URLS": urls,
        "ETCD_LISTEN_PEER_URLS": f"http://127.0.0.1:{peer}",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://127.0.0.1:{peer}",
        "ETCD_INITIAL_CLUSTER": f"outside-1=http://127.0.0.1:{peer}",
        "ETCD_INITIAL_CLUSTER_TOKEN": "a-token-that-stays-here",
        "ETCD_CERT_FILE": str(pki / "server.crt"),
        "ETCD_KEY_FILE": str(pki / "server.key"),
        "ETCD_TRUSTED_CA_FILE": str(pki / "ca.crt"),
        "ETCD_CLIENT_CERT_AUTH": "true",
        "ETCD_UNSAFE_NO_FSYNC": "true",
        "ETCD_LOG_LEVEL": "error",
    }
    with (
        (folder / "etcd.log").open("wb") as log,
        subprocess.Popen([str(etcd_binary("etcd"))], env=environment, cwd=folder, stdout=log, stderr=log) as process,
    ):
        try:
            health = [str(etcd_binary("etcdctl")), f"--endpoints={urls}", "--command-timeout=1s"]
            health += [f"--cacert={pki / 'ca.crt'}", f"--cert={pki / 'server.crt'}", f"--key={pki / 'server.key'}"]
            wait_for(
                lambda: subprocess.run([*health, "endpoint", "health"], capture_output=True).returncode == 0,
                "a healthy member",
            )
            yield process, environment
        finally:
            process.kill()


def write_pki(folder: Path, authority: CertificateAuthority) -> Path:
    folder.mkdir(parents=True)
    pair = authority.issue_member("server")
    for name, text in {"ca.crt": authority.certificate, "server.crt": pair.certificate, "server.key": pair.key}.items():
        (folder / name).write_text(text)
    return folder


def node_root(folder: Path, *, exposed: Path, process: int | None = None, cgroup: str = "0::/system.slice") -> Path:
    """Create a fake node root that has `exposed` at its real path, and at most one process in /proc."""
    proc = folder / "proc"
    proc.mkdir(parents=True)
    (folder / "var/lib").mkdir(parents=True)
    (proc / "sys").symlink_to("/proc/sys")
    (folder / exposed.parts[1]).symlink_to(f"/{exposed.parts[1]}")
    if process is not None:
        real, fake = Path(f"/proc/{process}"), proc / str(process)
        fake.mkdir()
        for name in ("comm", "cmdline", "environ", "root"):
            (fake / name).symlink_to(real / name)
        (fake / "cwd").symlink_to((real / "cwd").readlink())
        (fake / "cgroup").write_text(f"{cgroup}\n")
    return folder
