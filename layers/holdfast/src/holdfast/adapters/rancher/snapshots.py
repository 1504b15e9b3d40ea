"""Parse Rancher's snapshot objects."""

import json
import re
import zlib
from base64 import b64decode
from collections.abc import Iterable
from datetime import UTC, datetime

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.models import ManagedCluster, RancherSnapshot
from holdfast.adapters.rancher.parsing import number_at, section_at, text_at, value_at

SNAPSHOTS = "rke.cattle.io.etcdsnapshots"
# A cluster's configuration takes a few kB; anything that expands beyond this limit is invalid.
_MAX_CONFIG_BYTES = 4 << 20
MIN_TIME = datetime.min.replace(tzinfo=UTC)
# Where a server keeps its snapshots, relative to the folder `server` in its data directory.
FILES_DIR = "db/snapshots/"
_FILE_PATH = re.compile(rf"(?:.*/)?{FILES_DIR}([A-Za-z0-9][A-Za-z0-9._-]{{0,199}})", re.ASCII)


def file_name_in(path: str) -> str:
    """Return the name of the file if `path` leads into a server's snapshot folder, otherwise ""."""
    match = _FILE_PATH.fullmatch(path)
    return match[1] if match else ""


def snapshots_of(cluster: ManagedCluster, objects: Iterable[Object]) -> tuple[RancherSnapshot, ...]:
    """Return the cluster's snapshots, newest first. An imported cluster keeps them in its own namespace."""
    namespace, _, name = cluster.place.partition("/")
    owners = {(namespace, name), (cluster.id, cluster.id)}
    snapshots = [
        _snapshot(each)
        for each in objects
        if (text_at(each, "metadata", "namespace"), text_at(each, "spec", "clusterName")) in owners
    ]
    return tuple(sorted(snapshots, key=lambda each: (each.taken_at or MIN_TIME, each.name), reverse=True))


def _snapshot(resource: Object) -> RancherSnapshot:
    file = section_at(resource, "snapshotFile")
    s3 = section_at(file, "s3")
    bucket, folder = (text_at(s3, each).strip("/") for each in ("bucket", "folder"))
    return RancherSnapshot(
        name=text_at(resource, "metadata", "name"),
        file=text_at(file, "name"),
        node=text_at(file, "nodeName"),
        place=f"s3://{bucket}{f'/{folder}' if folder else ''}" if s3 else "on the server",
        taken_at=parse_time(text_at(file, "createdAt")),
        size=number_at(file, "size"),
        kubernetes=text_at(_configuration(text_at(file, "metadata")), "kubernetesVersion"),
        why_not=_unusable_reason(resource, file),
        # Servers do not always report the size, for example for copies in a bucket.
        warning="" if number_at(file, "size") else "Rancher does not know its size, so it may be empty",
    )


def parse_time(text: str) -> datetime | None:
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        return None
    return parsed.astimezone(UTC) if parsed.tzinfo else None


def _unusable_reason(resource: Object, file: Object) -> str:
    if value_at(resource, "status", "missing") is True:
        return "its file is missing"
    if text_at(file, "status").lower() == "failed":
        return " ".join(text_at(file, "message").split())[:200] or "it failed"
    return "" if text_at(file, "name") else "Rancher has no file name for it"


def _configuration(encoded: str) -> object:
    """Decode the cluster's configuration at snapshot time. The layers are base64, JSON, base64 and gzip."""
    try:
        outer = json.loads(b64decode(encoded, validate=True))
        inner = zlib.decompressobj(31).decompress(
            b64decode(text_at(outer, "provisioning-cluster-spec"), validate=True), _MAX_CONFIG_BYTES
        )
        return json.loads(inner)
    except ValueError, RecursionError, zlib.error:
        return None
