"""Find unfinished multipart uploads, even on stores that list them only by exact key."""

from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.storage.failures import error_code
from holdfast.adapters.storage.s3_features import is_aws
from holdfast.common.naming import GZIPPED_SNAPSHOT, SNAPSHOT


def unfinished_uploads(client: Any, bucket: str, prefix: str) -> list[tuple[str, str]]:
    """Return (key, upload id) for each unfinished upload under the prefix.

    MinIO treats the prefix as a complete key, so on stores other than AWS we fall back to one query per key. We try
    the possible snapshot names, and the keys that an unfiltered listing returns.

    MinIO's unfiltered listing spans all buckets, but includes only the uploads that the responding server has seen
    since it started. MinIO itself removes an unfinished upload after a day.
    """
    uploads = _list_uploads(client, bucket, prefix)
    if (uploads and prefix) or is_aws(client):
        return uploads
    keys = {key for key, _ in _list_uploads(client, bucket, "") if key.startswith(prefix)}
    if prefix.endswith("/"):
        keys |= {prefix + SNAPSHOT, prefix + GZIPPED_SNAPSHOT}
    return [each for key in sorted(keys) for each in _list_uploads(client, bucket, key) if each[0] == key]


def _list_uploads(client: Any, bucket: str, prefix: str) -> list[tuple[str, str]]:
    pages = client.get_paginator("list_multipart_uploads").paginate(Bucket=bucket, Prefix=prefix)
    try:
        return [(each["Key"], each["UploadId"]) for page in pages for each in page.get("Uploads", ())]
    except ClientError as error:
        if error_code(error) != "NoSuchUpload":  # rclone's response if the bucket has never had one
            raise
        return []
