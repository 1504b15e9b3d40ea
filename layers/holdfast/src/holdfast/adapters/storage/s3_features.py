"""Tell a feature that a store lacks from a request that failed.

AWS S3 has every feature, so nothing is ever given up there. A denied request proves nothing about a feature.
"""

from typing import Any
from urllib.parse import urlsplit

from botocore.exceptions import ClientError

from holdfast.adapters.storage.failures import error_code, status_of
from holdfast.adapters.storage.s3_upload import version_of

_AWS_DOMAINS = (".amazonaws.com", ".amazonaws.com.cn")
# What stores return with status 400 for a header that they do not know. A HEAD response has only its status.
_UNKNOWN_HEADER = frozenset({"400", "InvalidArgument", "InvalidRequest", "NotImplemented", "UnsupportedHeader"})


def is_aws(client: Any) -> bool:
    return (urlsplit(client.meta.endpoint_url).hostname or "").endswith(_AWS_DOMAINS)


def lacks_feature(client: Any, error: ClientError) -> bool:
    """Return whether the store may have rejected a request because it lacks one of the features that it uses."""
    if is_aws(client):
        return False
    status = status_of(error)
    return status in (405, 501) or (status == 400 and error_code(error) in _UNKNOWN_HEADER)


def is_denied(error: ClientError) -> bool:
    return error_code(error) == "AccessDenied"


def has_version(client: Any, bucket: str, key: str) -> bool:
    """Return whether an object is in a bucket with versioning. Without that, it has no older versions and no lock.

    This needs only the permission to read. Raises ClientError with status 404 for a missing object.
    """
    return version_of(client.head_object(Bucket=bucket, Key=key)) is not None
