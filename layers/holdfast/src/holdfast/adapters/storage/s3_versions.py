"""The versions in an S3 bucket. Reading them needs `s3:ListBucketVersions` and `s3:GetObjectVersion`."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.storage.failures import storage_errors
from holdfast.adapters.storage.s3_features import lacks_feature
from holdfast.adapters.storage.versions import Version, Versions
from holdfast.errors import InvalidInputError


@dataclass(frozen=True)
class S3History:
    """Raises InvalidInputError `input_invalid` if the store cannot list versions. `get` is `S3Bucket.read`."""

    client: Any
    bucket: str
    get: Callable[..., bytes]
    root: str = ""  # with its trailing slash

    def within(self, folder: str) -> "S3History":
        return replace(self, root=f"{self.root}{folder}/") if folder else self

    def read(self, version: Version, *, start: int = 0, end: int | None = None) -> bytes:
        return self.get(self.root + version.key, start=start, end=end, version_id=version.version_id)

    def folders(self, prefix: str) -> Iterator[str]:
        for page in self._pages(prefix, Delimiter="/"):
            yield from (entry["Prefix"].removeprefix(self.root) for entry in page.get("CommonPrefixes", ()))

    def versions(self, prefix: str, after: str = "") -> Iterator[Versions]:
        pending: dict[str, list[Mapping[str, Any]]] = defaultdict(list)
        for page in self._pages(prefix, **({"KeyMarker": self.root + after} if after else {})):
            # Both lists start with a key's newest entry. botocore has lost the order between the two.
            for entry in (*page.get("DeleteMarkers", ()), *page.get("Versions", ())):
                pending[entry["Key"]].append(entry)
            for key in sorted(pending)[:-1]:  # the next page may continue the last key
                yield self._oldest_first(pending.pop(key))
        yield from map(self._oldest_first, pending.values())

    def _oldest_first(self, entries: list[Mapping[str, Any]]) -> Versions:
        if any("VersionId" not in entry for entry in entries):  # Google Cloud Storage lists generations
            raise self._unsupported()
        entries.reverse()  # the sort keeps this order among those of the same second
        entries.sort(key=lambda entry: (entry.get("IsLatest", False), entry["LastModified"]))
        return tuple(
            Version(
                key=entry["Key"].removeprefix(self.root),
                version_id=entry["VersionId"],
                modified=entry["LastModified"],
                size=entry.get("Size", 0),
                etag=entry.get("ETag", ""),
                is_deletion="Size" not in entry,
            )
            for entry in entries
        )

    def _pages(self, prefix: str, **options: str) -> Iterator[Mapping[str, Any]]:
        paginator = self.client.get_paginator("list_object_versions")
        with storage_errors(f"s3://{self.bucket}/{self.root}{prefix}"):
            try:
                yield from paginator.paginate(Bucket=self.bucket, Prefix=self.root + prefix, **options)
            except ClientError as error:
                if lacks_feature(self.client, error):
                    raise self._unsupported() from error
                raise

    def _unsupported(self) -> InvalidInputError:
        text = f"the store of {self.bucket} does not list the versions of its objects"
        return InvalidInputError("input_invalid", text, hint="Omit --as-of.")
