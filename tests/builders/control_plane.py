"""A real etcd, kube-apiserver and kube-controller-manager on loopback. They need neither root nor nodes."""

import json
import os
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from builders.real_etcd import RealEtcd, running_etcd, two_free_ports
from builders.waiting import wait_for
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.models.credentials import EtcdTls, KubernetesAccess
from holdfast_emulator.pki import issue_ca
from lab.release import RELEASE

type Object = dict[str, Any]

PROGRAMS = RELEASE.kubernetes
TOKEN = "admin-token"
# The servers share their cores with other tests.
_TIMEOUT_S = 240


def require_programs(*names: str) -> None:
    """Skip the test, with the reason, unless these programs are installed."""
    if missing := [name for name in names if not (PROGRAMS / name).exists()]:
        pytest.skip(f"NOT TESTED without {', '.join(missing)}: `make test-rest` fetches them with micromamba")


@dataclass(frozen=True)
class ControlPlane:
    """A running API server. Its user is a cluster admin."""

    folder: Path
    etcd: RealEtcd
    server: str
    etcd_client: GrpcEtcdCluster | None = None

    @cached_property
    def api(self) -> KubernetesApi:
        return self.connect()

    def connect(self) -> KubernetesApi:
        ca = (self.folder / "apiserver.crt").read_text()
        return KubernetesApi(KubernetesAccess.model_validate({"server": self.server, "token": TOKEN, "ca": ca}))

    def run(self, program: str, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run kubectl or helm against this server."""
        home = {"HOME": str(self.folder), "XDG_CONFIG_HOME": str(self.folder)}
        environment = os.environ | home | {"KUBECONFIG": str(self.folder / "kubeconfig")}
        command = [str(PROGRAMS / program), *arguments]
        return subprocess.run(
            command, input=stdin, env=environment, text=True, capture_output=True, timeout=_TIMEOUT_S, check=False
        )

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        result = self.run("kubectl", *arguments, stdin=stdin)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def helm(self, *arguments: str) -> str:
        result = self.run("helm", *arguments)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def create(self, *objects: Object) -> None:
        self.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def get(self, path: str) -> Object:
        """Return the object or list at an API path, or {} if there is none. This is much cheaper than kubectl."""
        response = self.api.request("GET", path)
        if response.status == 429:  # from 1.37, while the cache of a new kind is filling
            time.sleep(1)
            return self.get(path)
        assert response.ok or response.status == 404, response.body
        return response.body if response.ok else {}

    def snapshot(self) -> bytes:
        return self.etcd.snapshot(self.folder / "snapshot.db").read_bytes()

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        wait_for(lambda: bool(condition()), what, _TIMEOUT_S)

    def is_ready(self) -> bool:
        """Return whether the server is ready and has its namespaces. A controller manager gives up after 10 s."""
        try:
            context = ssl.create_default_context(cafile=self.folder / "apiserver.crt")
            with closing(HTTPSConnection(self.server.removeprefix("https://"), timeout=20, context=context)) as server:
                server.request("GET", "/readyz", headers={"Authorization": f"Bearer {TOKEN}"})
                return server.getresponse().status == HTTPStatus.OK and bool(self.get("/api/v1/namespaces/default"))
        except OSError:
            return False


@contextmanager
def control_plane(
    folder: Path, *flags: str, controllers: Sequence[str] = (), etcd_tls: bool = False, port: int = 0
) -> Iterator[ControlPlane]:
    """Run an API server with extra `flags`, and these controllers (`*` for all), until the block ends.

    etcd's data is in `folder`/etcd, which may already hold a restored snapshot. The programs' logs are in `folder`.
    With `etcd_tls`, etcd also listens with TLS, for Holdfast's own client in `etcd_client`.
    """
    require_programs("kube-apiserver", "kube-controller-manager", "kubectl")
    folder.mkdir(parents=True, exist_ok=True)
    tls_flags, client = _etcd_over_tls(folder) if etcd_tls else ((), None)
    also_at = client.endpoints[0] if client else ""
    with running_etcd(folder / "etcd", *tls_flags, also_at=also_at) as etcd, ExitStack() as stack:
        port = port or two_free_ports()[0]
        plane = ControlPlane(folder, etcd, f"https://127.0.0.1:{port}", client)
        _write_credentials(plane)
        server = _start(stack, folder, "kube-apiserver", *_server_flags(etcd, port), *flags)
        plane.wait_until(lambda: server.poll() is not None or plane.is_ready(), "the API server")
        assert server.poll() is None, (folder / "kube-apiserver.log").read_text()[-2000:]
        stack.callback(plane.api.close)
        if controllers:
            stack.enter_context(running_controllers(plane, controllers))
        yield plane


@contextmanager
def running_controllers(plane: ControlPlane, controllers: Sequence[str], log: str = "") -> Iterator[None]:
    """Run a controller manager until the block ends. A second one needs another name for its `log`."""
    with ExitStack() as stack:
        flags = (*_CONTROLLER_FLAGS, "--controllers", ",".join(controllers))
        _start(stack, plane.folder, "kube-controller-manager", *flags, log=log)
        yield


_CONTROLLER_FLAGS = (
    *("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0", "--pvclaimbinder-sync-period=1s"),
    *("--service-account-private-key-file=accounts.key", "--root-ca-file=apiserver.crt"),
    *("--kube-api-qps=500", "--kube-api-burst=1000"),
)


def _etcd_over_tls(folder: Path) -> tuple[tuple[str, ...], GrpcEtcdCluster]:
    ca = issue_ca()
    member, client = ca.issue_member("etcd"), ca.issue_client()
    (folder / "etcd.crt").write_text(member.certificate)
    (folder / "etcd.key").write_text(member.key)
    tls = EtcdTls.model_validate({"ca": ca.certificate, "cert": client.certificate, "key": client.key})
    flags = (f"--cert-file={folder / 'etcd.crt'}", f"--key-file={folder / 'etcd.key'}")
    return flags, GrpcEtcdCluster([f"https://127.0.0.1:{two_free_ports()[0]}"], tls)


def _server_flags(etcd: RealEtcd, port: int) -> tuple[str, ...]:
    return (
        *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", f"--secure-port={port}", "--cert-dir=."),
        *(f"--etcd-servers={etcd.client_url}", "--token-auth-file=tokens", "--authorization-mode=RBAC"),
        *("--service-account-issuer=https://issuer.example", "--service-account-key-file=accounts.key"),
        *("--service-account-signing-key-file=accounts.key", "--endpoint-reconciler-type=none"),
        *("--service-cluster-ip-range=198.51.100.0/24", "--enable-priority-and-fairness=false"),
    )


def _write_credentials(plane: ControlPlane) -> None:
    key = ec.generate_private_key(ec.SECP256R1()).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )
    cluster = {"server": plane.server, "certificate-authority": str(plane.folder / "apiserver.crt")}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": TOKEN}}],
    }
    if not (plane.folder / "accounts.key").exists():  # a restored cluster keeps its key
        (plane.folder / "accounts.key").write_bytes(key)
    (plane.folder / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
    (plane.folder / "kubeconfig").touch(mode=0o600)
    (plane.folder / "kubeconfig").write_text(json.dumps(kubeconfig))


def _start(stack: ExitStack, folder: Path, program: str, *arguments: str, log: str = "") -> subprocess.Popen[bytes]:
    output = stack.enter_context((folder / f"{log or program}.log").open("wb"))
    command = [str(PROGRAMS / program), *arguments]
    process = stack.enter_context(subprocess.Popen(command, cwd=folder, stdout=output, stderr=output))
    stack.callback(process.kill)
    return process
