"""The artifact bucket that CloudFormation and Lambda read from.

Keys are content hashes, so nothing is uploaded twice and an unchanged build yields an empty change set.
"""

import hashlib
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from holdfast.adapters.aws import error_code, tag_list
from holdfast.errors import PermanentError
from holdfast.runtime.deploy.target import ERRORS, Target

# Smaller uploads finish too quickly to be worth a progress line.
MIN_PROGRESS_BYTES = 1_000_000


class Uploads:
    """Uploads artifacts. Raises PermanentError `deploy_bucket_unusable` if another account owns the bucket."""

    def __init__(self, target: Target, bucket: str | None = None) -> None:
        self.bucket = bucket or f"holdfast-artifacts-{target.account}-{target.region}"
        self._is_default = bucket is None
        self._target = target
        self._s3 = target.client("s3")

    def prepare(self, tags: Mapping[str, str] | None = None) -> None:
        """Create the default bucket with `tags` if it is missing. A bucket named by the user must already exist."""
        with ERRORS.translate(f"check the bucket {self.bucket}"):
            try:
                self._s3.head_bucket(Bucket=self.bucket, ExpectedBucketOwner=self._target.account)
            except self._s3.exceptions.ClientError as error:
                if error_code(error) not in ("404", "NoSuchBucket") or not self._is_default:
                    raise self._unusable(error_code(error)) from error
                self._create(tags or {})

    def _create(self, tags: Mapping[str, str]) -> None:
        region = self._target.region
        settings: dict[str, Any] = {} if region == "us-east-1" else {"LocationConstraint": region}
        if tags:  # in the same request, because an organization may deny creating untagged buckets
            settings["Tags"] = tag_list(tags)
        self._s3.create_bucket(Bucket=self.bucket, **({"CreateBucketConfiguration": settings} if settings else {}))

    def _unusable(self, code: str) -> PermanentError:
        reasons = {"404": "no such bucket", "403": "it belongs to another account, or access is denied"}
        return PermanentError(
            "deploy_bucket_unusable",
            f"cannot upload artifacts to the bucket {self.bucket}: {reasons.get(code, code)}",
            hint=f"pass --bucket with a bucket in account {self._target.account} and region {self._target.region}",
        )

    def send(self, files: Mapping[str, Path], keys: Mapping[str, str], progress: Callable[[str], None]) -> None:
        """Upload the files that the bucket lacks. Both mappings are by logical id."""
        with ThreadPoolExecutor(max_workers=4) as pool:
            list(pool.map(lambda name: self._send(name, files[name], keys[name], progress), files))

    def _send(self, name: str, path: Path, key: str, progress: Callable[[str], None]) -> None:
        if not self._exists(key):
            if path.stat().st_size > MIN_PROGRESS_BYTES:
                progress(f"uploading {name}, {path.stat().st_size / 1e6:.0f} MB")
            with path.open("rb") as content, ERRORS.translate(f"upload {name} to {self.bucket}"):
                self._s3.upload_fileobj(content, self.bucket, key, ExtraArgs=self._owner)

    def send_template(self, body: bytes) -> str:
        """Upload the template and return its URL. CloudFormation limits inline templates to 51,200 bytes."""
        key = _template_key(body)
        with ERRORS.translate(f"upload the template to {self.bucket}"):
            self._s3.put_object(Bucket=self.bucket, Key=key, Body=body, **self._owner)
        return f"{self._s3.meta.endpoint_url}/{self.bucket}/{key}"

    def remove_template(self, body: bytes) -> None:
        """Remove the template. The bucket stays, because S3 may refuse for a while to recreate a deleted one."""
        with ERRORS.translate(f"remove the template from {self.bucket}"):
            self._s3.delete_object(Bucket=self.bucket, Key=_template_key(body), **self._owner)

    def _exists(self, key: str) -> bool:
        with ERRORS.translate(f"check for artifacts in {self.bucket}"):
            try:
                self._s3.head_object(Bucket=self.bucket, Key=key, **self._owner)
            except self._s3.exceptions.ClientError as error:
                # Without permission to list the bucket, S3 returns 403 for a missing key.
                if error_code(error) not in ("404", "403", "NoSuchKey"):
                    raise
                return False
        return True

    @property
    def _owner(self) -> dict[str, Any]:
        return {"ExpectedBucketOwner": self._target.account}


def _template_key(body: bytes) -> str:
    return f"template/{hashlib.sha256(body).hexdigest()}.json"
