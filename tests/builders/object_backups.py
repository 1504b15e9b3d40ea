"""Verified and indexed backups of real or invented Kubernetes objects."""

import hashlib
import io
import json
import tarfile
from collections import Counter
from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Self

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from builders.single_backup import CLUSTER, rewrite_manifest
from builders.stored_objects import DATA
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.unpacking import decompress
from holdfast.common.naming import bundle_key
from holdfast.errors import PermanentError

ENCRYPTION_CONFIG = DATA / "kubeadm-134-d.encryption.yaml"


def backups_of(*letters: str) -> tuple[MemoryServices, list[str]]:
    """Back up the real snapshots kubeadm-134-LETTER as prod-1, an hour apart. Return the services and backup ids."""
    services = services_with()
    files = (DATA / f"kubeadm-134-{letter}.db.zst" for letter in letters)
    return services, [back_up(services, b"".join(decompress([file.read_bytes()]))) for file in files]


def back_up(services: MemoryServices, snapshot: bytes) -> str:
    services.member.snapshot_file = snapshot
    services.clock.advance(timedelta(hours=1))
    outcome = BackupMachine(services).execute(CLUSTER, services.clock())
    assert outcome.status == "succeeded", outcome.error
    return str(outcome.backup_id)


def config_map(revision: int, name: str, namespace: str = "shop", **fields: Any) -> tuple[bytes, bytes]:
    """Return a record for `snapshot_of`."""
    obj = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}} | fields
    return put(revision, f"/registry/configmaps/{namespace}/{name}".encode(), json.dumps(obj).encode())


def snapshot_of(*records: tuple[bytes, bytes]) -> bytes:
    return with_checksum(etcd_database(sorted(records)))


def add_bundles(services: MemoryServices, backup: str, **nodes: Mapping[str, bytes]) -> None:
    """Give a backup one secrets bundle per node, with these files."""
    bundles = []
    for node, files in nodes.items():
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
            for path, content in files.items():
                member = tarfile.TarInfo(path)
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
        key, body = bundle_key(CLUSTER, backup, node), buffer.getvalue()
        services.secrets_writer.put(key, body)
        stored = {"key": key, "size": len(body), "object_sha256": hashlib.sha256(body).hexdigest()}
        bundles.append({"node": node, "compression": "gzip", "files": len(files), **stored})
    rewrite_manifest(services, backup, bundles=bundles)


class RestrictedBucket(MemoryBucket):
    """Counts the bytes fetched per key, and denies access to keys that contain `denied`."""

    def __init__(self, denied: str = "") -> None:
        super().__init__()
        self.denied = denied
        self.fetched: Counter[str] = Counter()

    @classmethod
    def install(cls, services: MemoryServices, denied: str = "") -> Self:
        """Replace the snapshots bucket, keeping its objects."""
        bucket = cls(denied)
        bucket.objects = services.bucket.objects
        services.bucket = bucket
        return bucket

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        self._check(key)
        data = super().read(key, start=start, end=end)
        self.fetched[key] += len(data)
        return data

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        self._check(key)
        return super().put(key, body, content_type=content_type)

    def _check(self, key: str) -> None:
        if self.denied and self.denied in key:
            raise PermanentError("storage_access_denied", key)


def reveal_records(services: MemoryServices) -> list[dict[str, str]]:
    return [json.loads(services.bucket.read(each.key)) for each in services.bucket.list(f"{CLUSTER}/reveals/")]
