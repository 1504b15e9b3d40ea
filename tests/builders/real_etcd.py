"""A real etcd on loopback, as a reference for Holdfast's own results.

Unlike `holdfast_emulator.etcd_cluster.LocalEtcd`, it starts from any data directory that etcdutl restored, and it is
queried with etcdctl rather than with Holdfast's client.
"""

import base64
import contextlib
import http.client
import json
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import zstandard

from holdfast.models.etcd import HashKV
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

DATA = Path(__file__).parents[1] / "data"


@cache
def supports_revision_bump() -> bool:
    """Return whether these etcd tools support a revision bump (3.4.27, 3.5.10 and later)."""
    command = [str(etcd_binary("etcdutl")), "snapshot", "restore", "--help"]
    return b"--bump-revision" in subprocess.run(command, capture_output=True, timeout=20, check=True).stdout


def two_free_ports() -> list[int]:
    """Return two distinct free ports, holding both open until both are known."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        return [opened.getsockname()[1] for opened in sockets]


class RealEtcd:
    def __init__(self, client_url: str) -> None:
        self.client_url = client_url

    def etcdctl(self, *arguments: str) -> Any:
        # By default a login has 2 s and a command 5 s, which a busy machine exceeds.
        patient = ("--dial-timeout=30s", "--command-timeout=30s")
        command = [str(etcd_binary("etcdctl")), f"--endpoints={self.client_url}", *patient, "-w", "json", *arguments]
        response = subprocess.run(command, capture_output=True, timeout=60, check=True).stdout
        return json.loads(response) if response.startswith((b"{", b"[")) else response

    def put(self, key: str, value: bytes) -> None:
        """Write a key through the JSON gateway, which is much faster than running etcdctl."""
        pair = {"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(value).decode()}
        connection = http.client.HTTPConnection(self.client_url.removeprefix("http://"), timeout=30)
        with contextlib.closing(connection):
            connection.request("POST", "/v3/kv/put", json.dumps(pair))
            assert connection.getresponse().status == http.HTTPStatus.OK

    def hash_kv(self) -> HashKV:
        (response,) = self.etcdctl("endpoint", "hashkv")
        result = response["HashKV"]
        revision = result["header"]["revision"]
        return HashKV(hash=result["hash"], revision=revision, compact_revision=result["compact_revision"])

    def live_keys(self) -> dict[bytes, int]:
        """Return every key with the length of its value."""
        response = self.etcdctl("get", "", "--prefix")
        decode = base64.b64decode
        return {decode(pair["key"]): len(decode(pair.get("value", ""))) for pair in response.get("kvs", [])}

    def snapshot(self, path: Path) -> Path:
        self.etcdctl("snapshot", "save", str(path))
        return path


@contextlib.contextmanager
def running_etcd(data_dir: Path, *flags: str, also_at: str = "") -> Iterator[RealEtcd]:
    """Run an etcd on `data_dir`, which is new or comes from `restore`, until the block ends.

    `also_at` is a second URL to listen on.
    """
    client, peer = (f"http://127.0.0.1:{port}" for port in two_free_ports())
    command = [str(etcd_binary("etcd")), f"--data-dir={data_dir}", "--unsafe-no-fsync", "--log-level=error", *flags]
    urls = ",".join(filter(None, (client, also_at)))
    command += [f"--listen-client-urls={urls}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    command += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]
    log = data_dir.parent / f"{data_dir.name}.log"
    with log.open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            etcd = RealEtcd(client)
            _wait_until_ready(etcd, process, log)
            yield etcd
        finally:
            process.kill()


def _wait_until_ready(etcd: RealEtcd, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + 30
    while process.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(subprocess.CalledProcessError):
            etcd.etcdctl("endpoint", "health", "--dial-timeout=1s", "--command-timeout=1s")
            return
    raise AssertionError(f"etcd did not start: {log.read_text()[-2000:]}")


def restore(snapshot: Path, data_dir: Path) -> subprocess.CompletedProcess[bytes]:
    """Run `etcdutl snapshot restore`. A refusal or a panic gives a non-zero return code."""
    command = [str(etcd_binary("etcdutl")), "snapshot", "restore", str(snapshot), f"--data-dir={data_dir}"]
    return subprocess.run(command, capture_output=True, timeout=60, check=False)


def real_snapshot(name: str) -> bytes:
    """Return the decompressed bytes of tests/data/kubeadm-<name>.db.zst."""
    with (DATA / f"kubeadm-{name}.db.zst").open("rb") as file:
        return zstandard.ZstdDecompressor().stream_reader(file).read()


@cache
def small_snapshot() -> bytes:
    """Return snapshot "a" without its workloads, for test nodes, which hash and copy it at every step.

    Keys that expire are also removed, so the content does not change while a test runs.
    """
    removed = ["configmaps/team-", "secrets/team-", "services/specs/team-", "services/endpoints/team-", "events/"]
    removed += ["deployments/", "replicasets/", "endpointslices/", "masterleases/"]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "real.db").write_bytes(real_snapshot("a"))
        restore(folder / "real.db", folder / "data").check_returncode()
        with running_etcd(folder / "data") as etcd:
            for prefix in removed:
                etcd.etcdctl("del", "--prefix", f"/registry/{prefix}")
            etcd.etcdctl("compact", "--physical", str(etcd.hash_kv().revision))
            etcd.put("compact_rev_key", b"0")  # etcd 3.5.1 cannot hash the revision that it was compacted at
            etcd.etcdctl("defrag")
            return etcd.snapshot(folder / "small.db").read_bytes()
