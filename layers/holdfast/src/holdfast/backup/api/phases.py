"""The Snapshot and Secrets states of a backup through the Kubernetes API.

No function may write to both buckets, and no payload may hold a secret. So Snapshot gets a new key from KMS and passes
it on in wrapped form, and Secrets unwraps it and stores it as the backup's secrets bundle.

Each backup has its own `aesgcm` key, kept in its secrets bundle as an EncryptionConfiguration. The key encrypts
Secrets, and other objects in which Holdfast recognizes a private key, an embedded Secret, a Helm release, or
credentials of OpenShift or Rancher. A password in a ConfigMap or an environment variable stays readable.
"""

import base64
import errno
import gzip
import io
import json
import shutil
import tarfile
from contextlib import closing
from datetime import timedelta
from functools import partial
from tempfile import TemporaryFile, gettempdir
from typing import BinaryIO

from holdfast.backup.api.access import open_backup_api
from holdfast.backup.api.client import PacedClient
from holdfast.backup.api.listing import list_cluster
from holdfast.backup.api.spool import Spool
from holdfast.backup.rules.parts import part_size
from holdfast.backup.transfer import transfer_snapshot
from holdfast.catalogue.bundles import store_one_file_bundle
from holdfast.common.naming import KEY_BUNDLE, SNAPSHOT, backup_key, backup_prefix
from holdfast.common.text.figures import human_bytes
from holdfast.common.text.listing import listing_warnings
from holdfast.errors import RefusedError
from holdfast.formats.kubernetes.listed import KEY_NAME
from holdfast.models.cluster import ClusterSpec
from holdfast.models.listing import ApiListing
from holdfast.models.run import BackupRun, BackupState
from holdfast.runs.progress import ProgressReporter
from holdfast.runs.services import Services

# The function times out after 15 minutes, and must still write and upload the snapshot.
TIME_LIMIT = timedelta(minutes=12)
_BLOCK_BYTES = 1 << 20


def snapshot_objects(services: Services, spec: ClusterSpec, state: BackupState) -> BackupState:
    """List the objects and upload them as a snapshot.

    Raises RefusedError `disk_short`, and the same errors as `list_cluster` and `transfer_snapshot`.
    """
    run, started_at = state.run, services.clock()
    services.writer.abort_uploads(backup_prefix(run.cluster_id, run.backup_id))
    data_key, wrapped_key = services.data_keys.generate(_key_owner(run))
    free = shutil.disk_usage(gettempdir()).free
    try:
        with TemporaryFile() as file:
            listing = _write_objects(services, spec, data_key, file)
            size = file.tell()
            file.seek(0)
            snapshot = transfer_snapshot(
                iter(partial(file.read, _BLOCK_BYTES), b""),
                services.writer,
                backup_key(run.cluster_id, run.backup_id, SNAPSHOT),
                part_bytes=part_size(size),
                clock=services.clock,
                progress=ProgressReporter(services, run, "Snapshot", size).report,
            )
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        text = f"the objects of {spec.id} need twice their size on disk, but the limit is {human_bytes(free)}"
        hint = "Delete objects that nothing uses. The function already has the largest disk that Lambda offers."
        if services.folder:
            hint = "Free some disk space, or delete objects that nothing uses."
        raise RefusedError("disk_short", text, hint=hint) from error
    return state.model_copy(
        update={
            "snapshot": snapshot.model_copy(update={"started_at": started_at}),
            "listing": listing,
            "wrapped_key": base64.b64encode(wrapped_key).decode(),
            "bundled": True,
            "notes": listing_warnings(listing),
        }
    )


def _write_objects(services: Services, spec: ClusterSpec, key: bytes, file: BinaryIO) -> ApiListing:
    with TemporaryFile() as records, TemporaryFile() as lines, closing(open_backup_api(services, spec)) as api:
        spool = Spool(records, lines, key)
        listing = list_cluster(PacedClient(api, services.clock, TIME_LIMIT), spool)
        spool.write(file, listing.resource_version, listing.reasons)
    return listing


def bundle_data_key(services: Services, state: BackupState) -> BackupState:
    """Store the snapshot's key in the secrets bucket, as an EncryptionConfiguration that kube-apiserver accepts."""
    run = state.run
    body = _key_archive(services.data_keys.unwrap(base64.b64decode(state.wrapped_key), _key_owner(run)))
    stored = store_one_file_bundle(services.secrets_writer, run, KEY_BUNDLE, body)
    bundle = stored.model_copy(update={"encryption_keys": (f"aesgcm:{KEY_NAME}",), "lists_all_keys": True})
    return state.model_copy(update={"bundles": (bundle,), "wrapped_key": ""})


def _key_owner(run: BackupRun) -> str:
    return f"{run.cluster_id}/{run.backup_id}"


def _key_archive(data_key: bytes) -> bytes:
    provider = {"aesgcm": {"keys": [{"name": KEY_NAME, "secret": base64.b64encode(data_key).decode()}]}}
    config = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["*.*"], "providers": [provider, {"identity": {}}]}],
    }
    content, archive = json.dumps(config, indent=2).encode(), io.BytesIO()
    member = tarfile.TarInfo("encryption-config.json")
    member.size, member.mode = len(content), 0o600
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(member, io.BytesIO(content))
    return gzip.compress(archive.getvalue(), mtime=0)
