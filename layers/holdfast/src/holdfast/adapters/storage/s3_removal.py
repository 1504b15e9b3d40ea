"""Delete objects with all their versions, since a delete marker alone would free no space."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from os.path import commonprefix
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.storage.failures import error_message, is_lock_error, status_of, storage_errors
from holdfast.adapters.storage.lock_rules import locked
from holdfast.adapters.storage.s3_features import has_version, is_aws, is_denied, lacks_feature


@dataclass
class _Stored:
    """The ids of one key's versions and delete markers. None stands for an object that is deleted without an id."""

    versions: list[str | None] = field(default_factory=list)
    markers: list[str | None] = field(default_factory=list)


class S3Remover:
    """With `plain_policy`, the permissions for versions are needed only if the bucket has versioning."""

    def __init__(self, client: Any, bucket: str, *, plain_policy: bool) -> None:
        self._client = client
        self._bucket = bucket
        self._plain_policy = plain_policy
        self.lists_versions = True

    def remove(self, keys: Sequence[str]) -> int:
        """Remove keys that are in one folder, such as a backup's files, and return how many existed."""
        # A string prefix rather than a path, to keep the listing as narrow as possible.
        prefix = commonprefix(keys)  # noqa: RUF071
        with storage_errors(self._uri(prefix)):
            stored_by_key = self._find(keys, prefix)
        removed = 0
        for key in keys:
            stored = stored_by_key.pop(key, _Stored())
            removed += bool(stored.versions)
            with storage_errors(self._uri(key)):
                for version_id in (*stored.versions, *stored.markers):
                    self._delete(key, version_id)
        return removed

    def _find(self, keys: Sequence[str], prefix: str) -> dict[str, _Stored]:
        if not self.lists_versions:
            return self._list_objects(keys, prefix)
        try:
            found = self._list_versions(keys, prefix)
        except ClientError as error:
            if lacks_feature(self._client, error):
                self.lists_versions = False
                return self._list_objects(keys, prefix)
            if not (self._plain_policy and is_denied(error)):
                raise
            found = self._list_objects(keys, prefix)
            if any(map(self._is_versioned, found)):
                raise
            return found
        # A store that ignores the query returns an ordinary listing, in which botocore finds no versions.
        if not found and self._plain_policy and not is_aws(self._client):
            return self._list_objects(keys, prefix)
        return found

    def _list_versions(self, keys: Sequence[str], prefix: str) -> dict[str, _Stored]:
        """Google Cloud Storage lists generations, which have no version id."""
        wanted = set(keys)
        found: dict[str, _Stored] = {}
        for page in self._client.get_paginator("list_object_versions").paginate(Bucket=self._bucket, Prefix=prefix):
            for entry in page.get("Versions", ()):
                if entry["Key"] in wanted:
                    found.setdefault(entry["Key"], _Stored()).versions.append(entry.get("VersionId"))
            for entry in page.get("DeleteMarkers", ()):
                if entry["Key"] in wanted:
                    found.setdefault(entry["Key"], _Stored()).markers.append(entry.get("VersionId"))
        return found

    def _list_objects(self, keys: Sequence[str], prefix: str) -> dict[str, _Stored]:
        pages = self._client.get_paginator("list_objects_v2").paginate(Bucket=self._bucket, Prefix=prefix)
        listed = {entry["Key"] for page in pages for entry in page.get("Contents", ())}
        return {key: _Stored(versions=[None]) for key in keys if key in listed}

    def _is_versioned(self, key: str) -> bool:
        try:
            return has_version(self._client, self._bucket, key)
        except ClientError as error:
            if status_of(error) != 404:
                raise
            return False

    def _delete(self, key: str, version_id: str | None) -> None:
        version = {"VersionId": version_id} if version_id else {}
        try:
            self._client.delete_object(Bucket=self._bucket, Key=key, **version)
        except ClientError as error:
            if is_lock_error(error):
                raise locked(self._uri(key), error_message(error)) from error
            # An object that was stored without versioning can also be deleted without the permission for versions.
            if not (self._plain_policy and version_id == "null" and is_denied(error)):
                raise
            if self._client.delete_object(Bucket=self._bucket, Key=key).get("DeleteMarker"):
                raise

    def _uri(self, key: str) -> str:
        return f"s3://{self._bucket}/{key}"
