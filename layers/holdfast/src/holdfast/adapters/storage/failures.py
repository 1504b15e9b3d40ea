"""Translate botocore exceptions into Holdfast errors, once botocore's retries are exhausted."""

import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    EndpointConnectionError,
    FlexibleChecksumError,
    HTTPClientError,
    IncompleteReadError,
    NoRegionError,
    ProxyConnectionError,
    ResponseStreamingError,
    SSLError,
)
from botocore.exceptions import (
    ConnectionError as BotoConnectionError,
)

from holdfast.adapters.aws import clock_skew_s, is_credentials_error
from holdfast.adapters.storage.s3_responses import NotS3ResponseError
from holdfast.errors import HoldfastError, PermanentError, TransientError

# S3 rejects requests whose timestamp differs from its own clock by more than 15 minutes.
_MAX_SKEW_SECONDS = 15 * 60

_MISSING_KEY = frozenset({"NoSuchKey", "NoSuchVersion"})
_DENIED = frozenset({"AccessDenied", "AllAccessDisabled", "AccountProblem", "403"})
_CREDENTIALS = frozenset(
    {
        "ExpiredToken",
        "ExpiredTokenException",
        "InvalidAccessKeyId",
        "InvalidToken",
        "SignatureDoesNotMatch",
        "TokenRefreshRequired",
        # Specific to Ceph RADOS Gateway.
        "UserSuspended",
    }
)
_REGION = frozenset(
    {"PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException", "301", "307"}
)
_BUSY = frozenset(
    {"SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "BandwidthLimitExceeded",
     "TooManyRequestsException", "InternalError", "ServiceUnavailable", "RequestTimeout", "OperationAborted",
     "ConditionalRequestConflict"}
)  # fmt: skip
_DIGEST = frozenset({"BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch"})
_EXPECTED_REGION = re.compile(r"expecting '([a-z0-9-]+)'")
_FULL = frozenset({"QuotaExceeded", "InsufficientStorage", "XMinioAdminBucketQuotaExceeded", "XMinioStorageFull"})
# Garage and Backblaze B2 report a full bucket as AccessDenied.
_FULL_MESSAGE = re.compile(r"quota is reached|storage cap exceeded", re.IGNORECASE)
# https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-with-s3-policy-actions.html
_PERMISSIONS = {
    **dict.fromkeys(("HeadBucket", "ListObjectsV2"), "s3:ListBucket"),
    **dict.fromkeys(("GetObject", "HeadObject"), "s3:GetObject"),
    **dict.fromkeys(("PutObject", "CreateMultipartUpload", "UploadPart", "CompleteMultipartUpload"), "s3:PutObject"),
    "DeleteObject": "s3:DeleteObject (with versioning, s3:DeleteObjectVersion)",
    "ListObjectVersions": "s3:ListBucketVersions",
    "ListMultipartUploads": "s3:ListBucketMultipartUploads",
    "ListParts": "s3:ListMultipartUploadParts",
    "AbortMultipartUpload": "s3:AbortMultipartUpload",
    **{
        name: f"s3:{name}"
        for name in ("GetObjectRetention", "PutObjectRetention", "GetObjectLegalHold", "PutObjectLegalHold")
    },
}


@contextmanager
def storage_errors(where: str) -> Iterator[None]:
    """Translate botocore exceptions. `where` ("s3://bucket/key") appears in the message."""
    try:
        yield
    except ClientError as error:
        raise _response_error(error, where) from error
    except BotoCoreError as error:
        raise _request_error(error, where) from error


def error_code(error: ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def error_message(error: ClientError) -> str:
    """Return the store's error message. Ceph sends no message, in which case botocore reports None."""
    return str(error.response.get("Error", {}).get("Message") or "")


def is_lock_error(error: ClientError) -> bool:
    """Return whether Object Lock rejected the request.

    Only the message shows this: "… protected by object lock" (S3), "forbidden by object lock" (Ceph) or "Object is WORM
    protected and cannot be overwritten" (MinIO).
    """
    message = error_message(error).lower()
    return (error_code(error) == "AccessDenied" and "object lock" in message) or "worm protected" in message


def status_of(error: ClientError) -> int:
    return int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))


def object_not_found(where: str) -> PermanentError:
    return PermanentError("object_not_found", f"{where} does not exist")


def bucket_not_found(where: str) -> PermanentError:
    hint = "check the bucket name and region; Holdfast does not create the bucket"
    return PermanentError("bucket_not_found", f"{where}: the bucket does not exist", hint=hint)


def unavailable(where: str, detail: str) -> TransientError:
    hint = "if this persists, check the store's health and the network"
    return TransientError("storage_unavailable", f"{where}: {detail}", hint=hint)


def bytes_changed(where: str, detail: str) -> TransientError:
    hint = "if this happens again, test this machine's memory and network: data was corrupted in transit"
    return TransientError("storage_bytes_changed", f"{where}: {detail}", hint=hint)


def clock_skew(where: str) -> PermanentError:
    hint = "synchronize this machine's clock (NTP); S3 tolerates at most 15 minutes of skew"
    return PermanentError(
        "storage_clock_skew", f"{where}: the store rejected the request because of clock skew", hint=hint
    )


def access_denied(where: str, detail: str = "", *, operation: str = "") -> PermanentError:
    """`operation` is the name of the denied request in the S3 API."""
    hint = (
        f"allow the role or the access keys {_PERMISSIONS.get(operation, 'this S3 action')} on the bucket, and "
        "kms:GenerateDataKey and kms:Decrypt if it has a KMS key; if the bucket policy requires encryption headers, "
        "set `encryption` in the storage settings (docs/reference/storage.md)"
    )
    text = f"{where}: access denied" + (f" for {operation}" if operation else "") + (f": {detail}" if detail else "")
    return PermanentError("storage_access_denied", text, hint=hint)


def _response_error(error: ClientError, where: str) -> HoldfastError:
    """Translate an error response. A HEAD response has no body, so its code is just the HTTP status."""
    code, status = error_code(error), status_of(error)
    if error.operation_name == "AssumeRole":
        return _role_error(error, code, status)
    message = error_message(error)
    is_skewed = code == "RequestTimeTooSkewed" or "Date is too old" in message  # the latter is Garage's
    if is_skewed or (code in _DENIED and _has_clock_skew(error)):
        return clock_skew(where)
    if code == "NoSuchBucket":
        return bucket_not_found(where)
    if code in _MISSING_KEY or (code == "404" and status == 404):
        return object_not_found(where)
    if code.startswith("KMS.") or "kms-keyid" in message:
        return _key_unusable(where, f"{code}: {message}".rstrip(": "))
    if code in _CREDENTIALS:
        return _credentials_error(where, message or code)
    if code in _FULL or _FULL_MESSAGE.search(message):
        hint = "raise the bucket's quota or free up space in the store; a restore needs a little room there too"
        return PermanentError("storage_full", f"{where}: {message or code}", hint=hint)
    if code in _DENIED:
        return access_denied(
            where, "" if message in ("Forbidden", "Access Denied") else message, operation=error.operation_name
        )
    if code in _DIGEST:
        return bytes_changed(where, f"the store received corrupted data ({code})")
    if code == "NoSuchUpload":
        hint = "start a new run: another run or a lifecycle rule aborted this upload"
        return TransientError("upload_gone", f"{where}: the multipart upload no longer exists", hint=hint)
    if code in _BUSY or status in (429, 500, 502, 503, 504):
        return unavailable(where, f"the store returned {status} {code}".rstrip())
    return _permanent_error(error, code, status, message, where)


def _permanent_error(error: ClientError, code: str, status: int, message: str, where: str) -> HoldfastError:
    if code in _REGION:
        setting = f"region: {redirect_region(error)}" if redirect_region(error) else "region"
        hint = f"set `{setting}` in the storage settings (docs/reference/storage.md), or AWS_REGION without any"
        return PermanentError(
            "storage_wrong_region",
            f"{where}: the bucket is in another region ({redirect_region(error) or message or code})",
            hint=hint,
        )
    if code == "InvalidObjectState":
        hint = "restore the object from the archive first, or keep backups out of archive storage classes"
        return PermanentError("object_archived", f"{where} is in an archive storage class", hint=hint)
    return PermanentError("storage_failed", f"{where}: the store returned {status} {code}: {message}".rstrip(": "))


def redirect_region(error: ClientError) -> str:
    """Return the region named in a redirect, or ""."""
    response = error.response
    headers = response.get("ResponseMetadata", {}).get("HTTPHeaders", {})
    details = response.get("Error", {})
    match = _EXPECTED_REGION.search(str(details.get("Message", "")))
    return str(headers.get("x-amz-bucket-region") or details.get("Region") or (match.group(1) if match else ""))


def _role_error(error: ClientError, code: str, status: int) -> HoldfastError:
    """Translate an STS error from assuming the storage role."""
    message = str(error.response.get("Error", {}).get("Message", "")) or code
    if code in _BUSY or status in (429, 500, 502, 503, 504):
        return unavailable("the storage role", f"STS returned {status} {code}")
    hint = (
        "allow the caller and the storage's external id in the role's trust policy; on AWS, also list the role in "
        "the parameter StoreRoleArns or SecretsStoreRoleArns"
    )
    return PermanentError("storage_role_refused", f"cannot assume the storage role: {message}", hint=hint)


def _request_error(error: BotoCoreError, where: str) -> HoldfastError:
    """Translate an error for a request that was not sent or got no response."""
    if is_credentials_error(error):
        return _credentials_error(where, str(error))
    if isinstance(error, NotS3ResponseError):
        hint = (
            "set the storage endpoint to the S3 API port, not the console (MinIO: 9000, not 9001), with no login "
            "page in front of it"
        )
        return PermanentError("storage_not_s3", f"{where}: {error}", hint=hint)
    if isinstance(error, NoRegionError):
        return PermanentError("storage_wrong_region", f"{where}: no region is set", hint="set AWS_REGION")
    if isinstance(error, SSLError):
        hint = "if the store uses a private CA, set `ca` in the storage settings (docs/reference/storage.md)"
        return PermanentError("storage_tls", f"{where}: cannot verify the store's certificate: {error}", hint=hint)
    if isinstance(error, EndpointConnectionError) and _is_unresolvable(error):
        hint = "check the host name (the storage's endpoint, AWS_ENDPOINT_URL or --endpoint-url) and the region"
        return PermanentError("storage_endpoint_unknown", f"{where}: {error}", hint=hint)
    if isinstance(error, ProxyConnectionError):
        hint = (
            "check that the proxy is running (set by `proxy` in the storage settings, else HTTPS_PROXY or HTTP_PROXY)"
        )
        return TransientError("storage_proxy_unreachable", f"{where}: {_first_line(error)}", hint=hint)
    if isinstance(error, FlexibleChecksumError):
        return bytes_changed(where, _first_line(error))
    if isinstance(error, HTTPClientError | BotoConnectionError | IncompleteReadError | ResponseStreamingError):
        return unavailable(where, _first_line(error))
    return PermanentError("storage_failed", f"{where}: {type(error).__name__}: {_first_line(error)}")


def _key_unusable(where: str, message: str) -> PermanentError:
    """Build the error for an unusable encryption key, which Ceph RADOS Gateway reports as InvalidAccessKeyId."""
    hint = "check that the bucket's KMS key exists, is enabled and allows this role"
    return PermanentError("storage_key_unusable", f"{where}: {message}", hint=hint)


def _credentials_error(where: str, message: str) -> PermanentError:
    hint = (
        "renew the keys of the store (docs/reference/storage.md#access-keys), or log in again and select a profile "
        "with access (AWS_PROFILE or the AWS_* variables)"
    )
    return PermanentError("storage_credentials", f"{where}: invalid credentials: {message}", hint=hint)


def _has_clock_skew(error: ClientError) -> bool:
    offset = clock_skew_s(error.response)
    return offset is not None and abs(offset) > _MAX_SKEW_SECONDS


def _is_unresolvable(error: BaseException) -> bool:
    """Return whether DNS resolution failed permanently. `EAI_AGAIN` is temporary."""
    cause: BaseException | None = error.kwargs.get("error") if isinstance(error, BotoCoreError) else error
    depth = 0
    while cause is not None and depth < 8:
        if isinstance(cause, socket.gaierror):
            return cause.errno != socket.EAI_AGAIN
        cause, depth = cause.__cause__ or cause.__context__, depth + 1
    return False


def _first_line(error: BaseException) -> str:
    return str(error).splitlines()[0] if str(error) else type(error).__name__
