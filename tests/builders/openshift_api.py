"""The OpenShift API double (holdfast_emulator.machines) on a real etcd, and the `oc` double, without a test machine."""

import base64
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

import holdfast
from builders.waiting import wait_for
from doubles.oc.client import Api
from doubles.oc.failures import OcError
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.pki import CertificateAuthority, issue_ca

PREFIX = "/kubernetes.io"
# The argv prefix that runs the `oc` double.
FAKE_OC = (
    *("env", f"PYTHONPATH={Path(__file__).parents[1]}:{Path(holdfast.__file__).parents[1]}", sys.executable, "-S"),
    *("-c", "from doubles.served import call; call()", f"{tempfile.gettempdir()}/oc-{os.getpid()}", "oc.__main__"),
)


@dataclass(frozen=True)
class ClientResult:
    """The result of a client command."""

    stdout: str
    stderr: str
    code: int


@dataclass(frozen=True)
class OpenShiftApi:
    """An API server.

    `kubeconfig` is for an administrator, and `unprivileged_kubeconfig` for a user without permissions. `etcd` holds the
    objects, and is None if tests cannot access it.
    """

    kubeconfig: Path
    unprivileged_kubeconfig: Path
    etcd: LocalEtcd | None = None

    @property
    def api(self) -> Api:
        return Api.from_kubeconfig(str(self.kubeconfig), timeout_s=20)

    def oc(self, *arguments: str, stdin: str = "", client: tuple[str, ...] = ()) -> ClientResult:
        """Run `oc`, or `client`, another program that takes the same arguments."""
        program = client or FAKE_OC
        return run([*program, f"--kubeconfig={self.kubeconfig}", *arguments], stdin)


def run(command: list[str], stdin: str = "") -> ClientResult:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
    return ClientResult(result.stdout, result.stderr, result.returncode)


@contextmanager
def openshift_api(folder: Path, members: int = 1) -> Iterator[OpenShiftApi]:
    """Start an empty API server that stores its objects below PREFIX in its own real etcd."""
    etcd = LocalEtcd.start(folder / "etcd", members=members)
    try:
        authority, port = issue_ca("localhost-serving-signer"), free_port()
        command = [sys.executable, "-m", "holdfast_emulator.machines.apiserver", *_files(folder, authority, etcd)]
        command += [f"--etcd-servers={','.join(etcd.endpoints)}", f"--etcd-prefix={PREFIX}"]
        command += ["--advertise-address=127.0.0.1", f"--secure-port={port}"]
        admin = _kubeconfig(folder / "admin.conf", port, authority, "system:admin", "system:masters")
        nobody = _kubeconfig(folder / "nobody.conf", port, authority, "nobody", "")
        server = OpenShiftApi(admin, nobody, etcd)
        with (folder / "api.log").open("wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                wait_for(lambda: _is_ready(server), "the API server")
                yield server
            finally:
                process.kill()
    finally:
        etcd.stop()


def _files(folder: Path, authority: CertificateAuthority, etcd: LocalEtcd) -> list[str]:
    """Write the certificate files and return the flags that name them."""
    server = authority.issue_member("kube-apiserver")
    texts = {"client-ca-file": authority.certificate}
    texts |= {"tls-cert-file": server.certificate, "tls-private-key-file": server.key}
    texts |= {"etcd-cafile": etcd.tls.ca.get_secret_value(), "etcd-certfile": etcd.tls.cert.get_secret_value()}
    texts |= {"etcd-keyfile": etcd.tls.key.get_secret_value()}
    for name, text in texts.items():
        (folder / name).write_text(text)
    return [f"--{name}={folder / name}" for name in texts]


def _is_ready(server: OpenShiftApi) -> bool:
    try:
        return server.api.raw("/readyz") == "ok"
    except OcError:
        return False


def _kubeconfig(path: Path, port: int, authority: CertificateAuthority, user: str, group: str) -> Path:
    pair = authority.issue_client(user, group=group)
    cluster = {"certificate-authority-data": _base64(authority.certificate), "server": f"https://127.0.0.1:{port}"}
    credentials = {"client-certificate-data": _base64(pair.certificate), "client-key-data": _base64(pair.key)}
    entries = {"clusters": [{"cluster": cluster, "name": "c"}], "users": [{"name": "u", "user": credentials}]}
    context = {"contexts": [{"context": {"cluster": "c", "user": "u"}, "name": "c"}], "current-context": "c"}
    path.write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "Config", **entries, **context}))
    return path


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
