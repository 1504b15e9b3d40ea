"""A K3s server on a real SQLite database, with a verified backup. kine and K3s are stand-ins."""

import json
import shutil
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from builders.machine import BackupMachine
from builders.node import require_nodes
from builders.node_services import CLUSTER, spec_over_ssh
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX, RestoreScene, RestoreServices, shorten_sleeps
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from holdfast.catalogue.catalog import load_manifest
from holdfast.models.cluster import SshTransport
from holdfast.models.run import Outcome
from holdfast_emulator.machines.k3s import PASSWORD, Server
from holdfast_emulator.machines.kine import KeyValue, Kine
from holdfast_emulator.pki import issue_ca

DATA = "/var/lib/rancher/k3s"
DB = f"{DATA}/server/db"


def kine_file(path: Path, values: Mapping[bytes, bytes]) -> Path:
    """Write a database with these keys."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with closing(Kine(path)) as kine:
        kine.database.execute("BEGIN")
        for key, value in values.items():
            kine.put(key.decode(), value)
        kine.database.execute("COMMIT")
    return path


def _object(kind: str, namespace: str, name: int) -> bytes:
    metadata = {"namespace": namespace, "name": str(name), "annotations": {"written": f"{time.monotonic():900}"}}
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": metadata}).encode()


def installed_server(folder: Path) -> Server:
    """Return a running machine on which K3s is installed, but has never run."""
    server = Server(folder, "s1", "127.0.0.1", "k3s", DATA, CLIENT.public)
    server.install(issue_ca("etcd-server-ca"), "v1.34.1+k3s1")
    shorten_sleeps([server])
    server.start()
    return server


@dataclass
class SqliteScene(RestoreScene):
    cluster: Server  # type: ignore[assignment]
    backed_up: dict[str, KeyValue] = field(default_factory=dict)  # the server's keys at the backup's revision

    def connect(self) -> None:
        spec = spec_over_ssh("k3s", (self.cluster,))
        assert isinstance(spec.transport, SshTransport)
        self.services.connect(spec.transport)
        self.services.clusters.put(spec, replace=True)

    def kine(self) -> closing[Kine]:
        return closing(Kine(self.cluster.path(f"{DB}/state.db")))

    def run_backup(self) -> Outcome:
        machine = BackupMachine(self.services, on_wait=lambda _seconds: time.sleep(0.2))
        return machine.execute(CLUSTER, datetime.now(UTC))

    def take_backup(self) -> None:
        with self.kine() as kine:
            for number in range(3):
                kine.put(f"{BACKED_UP_PREFIX}{number}", _object("ConfigMap", "kept", number))
        with self.busy_writer():
            outcome = self.run_backup()
        assert outcome.status == "succeeded", outcome.error
        self.backup = outcome.backup_id or ""
        revision = load_manifest(self.services.reader, CLUSTER, self.backup)[0].database.revision
        with self.kine() as kine:
            assert kine.revision() > revision
            self.backed_up = kine.items(revision=revision)

    @contextmanager
    def busy_writer(self) -> Iterator[None]:
        """Create, update and delete keys, and checkpoint the WAL often, until the block ends."""
        started, stop = threading.Event(), threading.Event()

        def write() -> None:
            with self.kine() as kine:
                kine.database.execute("PRAGMA wal_autocheckpoint = 20")
                while not stop.wait(0.01):
                    number = kine.revision()
                    kine.put(f"/registry/events/busy/{number % 50}", _object("Event", "busy", number % 50), ttl=3660)
                    kine.delete(f"/registry/events/busy/{number * 7 % 50}")
                    started.set()

        writer = threading.Thread(target=write)
        writer.start()
        try:
            assert started.wait(120)
            yield
        finally:
            stop.set()
            writer.join()

    def change(self) -> None:
        with self.kine() as kine:
            for number in range(3):
                kine.put(f"{ADDED_PREFIX}{number}", b"since")
                kine.delete(f"{BACKED_UP_PREFIX}{number}")

    def state(self) -> str:
        """Wait until K3s runs, and return "backed up" or "changed"."""
        self.repair()
        with self.kine() as kine:
            assert kine.database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            counts = len(kine.items(BACKED_UP_PREFIX)), len(kine.items(ADDED_PREFIX))
        return {(3, 0): "backed up", (0, 3): "changed"}[counts]

    def repair(self) -> None:
        ready = "k3s kubectl get --raw /readyz || true"
        wait_for(lambda: self.cluster.run("sh", "-c", ready) == "ok", "K3s to be ready", 120)

    def replace_machine(self) -> None:
        self.services.ssh_nodes.disconnect()
        self.cluster.stop()
        shutil.rmtree(self.cluster.folder)
        self.cluster = installed_server(self.cluster.folder.parent)
        self.connect()


@contextmanager
def sqlite_scene(
    folder: Path, values: Mapping[bytes, bytes] | None = None, keys: str = "the first keys\n"
) -> Iterator[SqliteScene]:
    """`values` are the database's first keys, and `keys` is the encryption configuration."""
    require_nodes()
    with s3_server() as url:
        scene = SqliteScene(installed_server(folder), RestoreServices().with_s3(url))
        try:
            scene.connect()
            server = scene.cluster
            server.write("/etc/rancher/k3s/config.yaml", "cluster-cidr: 10.52.0.0/16\n")
            server.write(f"{DATA}/server/token", PASSWORD, mode=0o600)
            server.write(server.encryption_file, keys, mode=0o600)
            kine_file(server.path(f"{DB}/state.db"), values or {})
            server.run("systemctl", "start", "k3s")
            scene.repair()
            scene.take_backup()
            yield scene
        finally:
            scene.services.ssh_nodes.disconnect()
            scene.cluster.stop()
