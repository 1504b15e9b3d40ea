"""Configure boto3 clients and server-side encryption for S3 and S3-compatible stores.

All store clients are created here.
"""

from collections.abc import Mapping
from typing import Any

from botocore.config import Config

from holdfast.adapters.aws import AwsSession
from holdfast.adapters.storage.machine_cas import machine_ca_file
from holdfast.adapters.storage.s3_responses import reject_non_s3_responses
from holdfast.errors import PermanentError
from holdfast.models.storage import Checksums, StorageSpec, StoreAddress

__all__ = [
    "MAX_CONNECTIONS",
    "Checksums",
    "disable_redirects",
    "encryption_parameters",
    "require_encryption",
    "s3_client",
    "s3_config",
]

MAX_CONNECTIONS = 16
# PUT headers and their boto3 parameters. UploadPart takes none of them:
# https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html
_ENCRYPTION_PARAMETERS = {
    "x-amz-server-side-encryption": "ServerSideEncryption",
    "x-amz-server-side-encryption-aws-kms-key-id": "SSEKMSKeyId",
}


def s3_config(spec: StoreAddress, *, custom_endpoint: bool = False) -> Config:
    """Build the client configuration, without changing process-wide settings.

    The environment's proxy applies unless the spec sets one. `custom_endpoint` marks a non-AWS endpoint, for which
    `addressing: auto` means path style.

    By default, botocore presigns with SigV2 and the global endpoint, which redirects requests for new buckets. We set
    the signature version and addressing style to get SigV4 and the regional endpoint. Bucket names with dots always use
    path style.
    """
    # botocore would add a CRC32 to requests that have only an MD5, and many stores reject that.
    is_aws = not (custom_endpoint or spec.endpoint)
    checksum_mode = "when_supported" if spec.checksums == "sha256" and is_aws else "when_required"
    style = spec.addressing
    if style == "auto":
        style = "virtual" if is_aws else "path"
    return Config(
        connect_timeout=spec.connect_timeout_s,
        read_timeout=spec.read_timeout_s,
        retries={"mode": "standard", "total_max_attempts": spec.attempts},
        tcp_keepalive=True,
        max_pool_connections=MAX_CONNECTIONS,
        request_checksum_calculation=checksum_mode,
        response_checksum_validation=checksum_mode,
        signature_version="s3v4",
        proxies={"http": spec.proxy, "https": spec.proxy} if spec.proxy else None,
        # Interface endpoints do not serve the global host.
        s3={"addressing_style": style, "us_east_1_regional_endpoint": "regional"},
    )


def s3_client(
    session: AwsSession,
    spec: StoreAddress | None = None,
    *,
    endpoint_url: str | None = None,
    ca_file: str | None = None,
    region: str | None = None,
) -> Any:
    """Create a thread-safe S3 client with the session's credentials.

    `endpoint_url` and `region` apply if the spec sets none. `ca_file` is the path of a file that contains `spec.ca`,
    since botocore accepts only a path. Without it, the machine's CAs may vouch for an endpoint.
    """
    spec = spec or StorageSpec()
    endpoint = spec.endpoint or endpoint_url
    if ca_file is None and endpoint and endpoint.startswith("https:"):
        ca_file = machine_ca_file(session)
    client = session.client(
        "s3",
        region_name=spec.region or region,
        endpoint_url=endpoint,
        verify=ca_file,
        config=s3_config(spec, custom_endpoint=endpoint is not None),
    )
    disable_redirects(client, "HeadBucket")
    reject_non_s3_responses(client)
    return client


def disable_redirects(client: Any, operation: str) -> None:
    """Let an operation fail if the bucket is in another region, instead of repeating it for that one."""
    client.meta.events.register(f"before-call.s3.{operation}", _disable_redirects)


def _disable_redirects(params: dict[str, Any], **_: Any) -> None:
    """Stop botocore from following HeadBucket redirects.

    When a redirect names no region, botocore sends HeadBucket to find it. If that request is redirected too, botocore
    recurses until the stack overflows (seen in 1.44). The first response already has the region, if there is one.
    """
    params["context"].setdefault("s3_redirect", {})["redirected"] = True


def encryption_parameters(headers: Mapping[str, str]) -> dict[str, str]:
    """Convert encryption headers to parameters for put_object and create_multipart_upload."""
    return {_ENCRYPTION_PARAMETERS[name]: value for name, value in headers.items()}


def require_encryption(parameters: Mapping[str, str], response: Mapping[str, Any], where: str) -> None:
    """Raise unless the response confirms the requested encryption. Ceph RADOS Gateway 16 silently ignores SSE-S3."""
    requested, reported = parameters.get("ServerSideEncryption"), response.get("ServerSideEncryption")
    if requested and reported != requested:
        raise PermanentError(
            "storage_encryption_ignored",
            f"{where}: requested {requested} encryption, but the store reported {reported or 'no encryption'}",
            hint="choose another encryption type in the storage settings (docs/reference/storage.md), or make the "
            "store encrypt everything",
        )
