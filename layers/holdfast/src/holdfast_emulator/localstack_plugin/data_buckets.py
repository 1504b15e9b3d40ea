"""Serve the stack's two buckets from the data folder.

An object becomes visible only once its file is on disk, and is read from that file, so verifying a backup checks what
the next stack will find. Only an object's current version is kept.
"""

import json
import threading
import uuid
from datetime import UTC, datetime
from io import FileIO
from typing import Any

from localstack.aws.api.s3 import AccessDenied, NoSuchKey
from localstack.services.s3.models import S3DeleteMarker, S3Object, VersionedKeyStore
from localstack.services.s3.provider import generate_version_id
from localstack.services.s3.storage.ephemeral import EphemeralS3ObjectStore, EphemeralS3StoredObject, LockedFileMixin

from holdfast.runtime.workstation.data_files import BUCKET_FOLDERS, DataFiles


class FolderBackend(EphemeralS3ObjectStore):  # type: ignore[misc] # untyped base class
    """The contents of all objects. Other buckets and unfinished uploads stay in LocalStack's temporary files."""

    def __init__(self, temporary: str, files: DataFiles) -> None:
        super().__init__(temporary)
        self._files = files
        self._indexes: dict[str, _FolderIndex] = {}

    def attach(self, bucket: Any) -> None:
        """Give a new, empty bucket the objects in its folder."""
        bucket.objects = self._indexes[bucket.name] = _FolderIndex(self, self._files, bucket)

    def open(self, bucket: str, s3_object: Any, mode: str = "r") -> Any:
        if mode == "r" and bucket in self._indexes and self.upload_of(bucket, s3_object) is None:
            return self._indexes[bucket].open(s3_object.key)
        return super().open(bucket, s3_object, mode)

    def upload_of(self, bucket: str, s3_object: Any) -> Any:
        """Return the temporary file of an object that is not in the folder yet, or None."""
        return self._get_object_file(bucket, self._key_from_s3_object(s3_object))

    def save_lock(self, bucket: str, key: str) -> None:
        self._indexes[bucket].save_lock(key)


class _File(LockedFileMixin, FileIO):  # type: ignore[misc] # untyped base class
    """A file with the locks that LocalStack's readers expect."""


class _Reader(EphemeralS3StoredObject):  # type: ignore[misc] # untyped base class
    def close(self) -> None:
        super().close()
        self.file.close()


class _FolderIndex(VersionedKeyStore):  # type: ignore[misc] # untyped base class
    """The objects of one bucket. LocalStack calls `set` and `pop` before it responds to a request."""

    def __init__(self, backend: FolderBackend, files: DataFiles, bucket: Any) -> None:
        super().__init__()
        self._backend, self._files, self._bucket = backend, files, bucket
        self._folder = BUCKET_FOLDERS[bucket.name]
        self._lock = threading.Lock()  # keeps a file and its entry consistent
        for key in files.names(self._folder):
            super().set(key, self._load(key))

    def _load(self, key: str) -> Any:
        stat = self._files.path(self._name(key)).stat()
        encryption = (self._bucket.encryption_rule or {}).get("ApplyServerSideEncryptionByDefault", {})
        loaded = S3Object(
            key=key,
            etag=uuid.uuid4().hex,  # on AWS too, an encrypted object's ETag is not its MD5
            size=stat.st_size,
            version_id=generate_version_id("Enabled"),
            system_metadata={"ContentType": "binary/octet-stream"},
            encryption=encryption.get("SSEAlgorithm"),
            kms_key_id=encryption.get("KMSMasterKeyID"),
            bucket_key_enabled=True,
            owner=self._bucket.owner,
        )
        loaded.checksum_algorithm = None
        loaded.last_modified = datetime.fromtimestamp(stat.st_mtime, UTC)
        if text := self._files.read(self._lock_name(key)):
            try:
                lock = json.loads(text)
                loaded.lock_mode, loaded.lock_legal_status = lock["mode"], lock["hold"]
                loaded.lock_until = datetime.fromisoformat(lock["until"]) if lock["until"] else None
            except ValueError, KeyError, TypeError:  # a damaged lock must neither block a restore nor end early
                loaded.lock_legal_status = "ON"
        return loaded

    def open(self, key: str) -> Any:
        with self._lock:
            current, path = self.get(key), self._files.path(self._name(key))
            if current is None or not path.exists():
                raise NoSuchKey("The specified key does not exist.", Key=key)
            file = _File(path)
            # From this, LocalStack notices that the object was replaced during the request.
            file.internal_last_modified = current.internal_last_modified
            return _Reader(current, file)

    def set(self, object_key: str, s3_object: Any) -> None:
        if isinstance(s3_object, S3DeleteMarker):
            if current := self.get(object_key):
                if current.is_locked():
                    raise AccessDenied("Access Denied because object protected by object lock.")
                self.pop(object_key, current.version_id)
            return
        upload = self._backend.upload_of(self._bucket.name, s3_object)
        try:
            upload.seek(0)
            with self._files.stage(upload, s3_object.last_modified.timestamp()) as staged, self._lock:
                self._files.commit(staged, self._name(object_key))
                self._store[object_key] = {s3_object.version_id: s3_object}
                self._backend.remove(self._bucket.name, s3_object)
        except OSError:
            self._backend.remove(self._bucket.name, s3_object)
            raise
        self.save_lock(object_key)

    def pop(self, object_key: str, version_id: str | None = None, default: Any = None) -> Any:
        with self._lock:
            if version_id not in self._store.get(object_key, {}):
                return default
            self._files.remove(self._lock_name(object_key))
            self._files.remove(self._name(object_key))
            return super().pop(object_key, version_id)

    def save_lock(self, key: str) -> None:
        with self._lock:
            current = self.get(key)
            if current is None or not (current.lock_until or current.lock_legal_status == "ON"):
                self._files.remove(self._lock_name(key))
                return
            until = current.lock_until.isoformat() if current.lock_until else None
            lock = {"mode": current.lock_mode, "until": until, "hold": current.lock_legal_status}
            self._files.write(self._lock_name(key), json.dumps(lock).encode())

    def _name(self, key: str) -> str:
        return f"{self._folder}/{key}"

    def _lock_name(self, key: str) -> str:
        return f"locks/{self._name(key)}"
