"""Services with exactly one finished backup, and helpers that rewrite its manifest."""

import hashlib
import io
import json
from datetime import UTC, datetime
from typing import Any

from builders.compression import compress_snapshot
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from holdfast.backup.inspect import unpack_stream
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.catalog_index import mark_verified, rebuild_catalog, remove_catalog_keys
from holdfast.catalogue.signing import put_signature
from holdfast.common.naming import GZIPPED_SNAPSHOT, MANIFEST, VERIFIED, backup_key, bundle_key
from holdfast.models.backup import Manifest, SecretsBundle
from holdfast.models.node import Certificate

CLUSTER = "prod-1"


def one_backup() -> MemoryServices:
    services = services_with()
    assert BackupMachine(services).execute(CLUSTER, START).status == "succeeded"
    return services


def only_backup(services: MemoryServices) -> str:
    (entry,) = list_backups(services.bucket, CLUSTER)
    return entry.backup_id


def mark_unverified(services: MemoryServices, backup: str) -> None:
    """Return the backup to the sealed state, in the catalogue too."""
    services.bucket.remove([backup_key(CLUSTER, backup, VERIFIED)])
    remove_catalog_keys(services, CLUSTER, backup)
    rebuild_catalog(services, CLUSTER)


def rewrite_manifest(services: MemoryServices, backup: str, **changes: Any) -> None:
    """Change the manifest and sign it again, as Seal would."""
    body = tamper_with_manifest(services, backup, **changes)
    put_signature(services, CLUSTER, backup, body)


def tamper_with_manifest(services: MemoryServices, backup: str, **changes: Any) -> bytes:
    """Change the manifest without signing it, like an attacker who can write to the bucket but has no key."""
    key = backup_key(CLUSTER, backup, MANIFEST)
    body = json.dumps(json.loads(services.bucket.read(key)) | changes).encode()
    services.bucket.put(key, body)
    return body


def convert_to_gzip(services: MemoryServices, backup: str) -> Manifest:
    """Convert the backup to gzip, as a node without zstd would send it, and update the manifest."""
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    original = manifest.snapshot
    raw = io.BytesIO()
    unpack_stream([services.bucket.read(original.key)], raw)
    body, _ = compress_snapshot(raw.getvalue(), 40_000, "gzip")
    key = backup_key(CLUSTER, backup, GZIPPED_SNAPSHOT)
    services.bucket.put(key, body)
    services.bucket.remove([original.key])
    changes = {
        "key": key,
        "size": len(body),
        "object_sha256": hashlib.sha256(body).hexdigest(),
        "checksum": services.bucket.head(key).checksum,
        "compression": "gzip",
    }
    gzipped = manifest.model_copy(update={"snapshot": original.model_copy(update=changes)})
    rewrite_manifest(services, backup, **gzipped.model_dump(mode="json", include={"snapshot"}))
    mark_verified(services, load_report(services.bucket, CLUSTER, backup))
    return gzipped


def convert_to_ssh_backup(services: MemoryServices, backup: str) -> None:
    """Rewrite the manifest as a run over SSH would write it, with a source node and two secrets bundles."""
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    source = manifest.source.model_copy(update={"transport": "ssh", "node": "n2"})
    rewrite_manifest(
        services,
        backup,
        source=source.model_dump(mode="json"),
        bundles=[
            _bundle(backup, "n1", keys=("aescbc:key1", "identity:-")).model_dump(mode="json"),
            _bundle(backup, "n2", certificates=()).model_dump(mode="json"),
        ],
    )


_CERTIFICATES = (
    Certificate(path="pki/ca.crt", subject="CN=kubernetes", not_after=datetime(2036, 1, 1, tzinfo=UTC), is_ca=True),
    Certificate(path="pki/apiserver.crt", subject="CN=kube-apiserver", not_after=datetime(2027, 3, 4, tzinfo=UTC)),
)


def _bundle(
    backup: str, node: str, *, keys: tuple[str, ...] = (), certificates: tuple[Certificate, ...] = _CERTIFICATES
) -> SecretsBundle:
    return SecretsBundle(
        node=node,
        key=bundle_key(CLUSTER, backup, node),
        size=41_500,
        object_sha256="0" * 64,
        compression="gzip",
        files=31,
        certificates=certificates,
        encryption_keys=keys,
    )
