"""The KMS calls that S3, SNS and Secrets Manager make on their caller's behalf. This module does no I/O.

Sources: "Protecting data with server-side encryption using AWS KMS keys" and the pages of HeadObject and
CreateMultipartUpload in the S3 documentation; "Encryption at rest" of Amazon SNS; "Secret encryption and decryption" of
Secrets Manager.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast_emulator.localstack_plugin.iam_actions import Call, Check


@dataclass(frozen=True)
class KeyUse:
    """A key's ARN, and the encryption context that the service passes."""

    key: str
    context: Mapping[str, str]


# The KMS actions for each operation on an encrypted object. Completing a multipart upload reads its parts.
S3_KEY_ACTIONS = {
    "CompleteMultipartUpload": ("Decrypt",),
    "CopyObject": ("GenerateDataKey",),
    "CreateMultipartUpload": ("GenerateDataKey",),
    "GetObject": ("Decrypt",),
    "GetObjectAttributes": ("Decrypt",),
    "PutObject": ("GenerateDataKey",),
    "UploadPart": ("Decrypt",),
    "UploadPartCopy": ("Decrypt",),
}


def key_checks(call: Call, use: KeyUse | None) -> list[Check]:
    """Return the call's KMS checks. `use` is the customer managed key that encrypts the resource, or None."""
    if use is None:
        return []
    context = {
        "kms:ViaService": f"{call.service}.{call.region}.amazonaws.com",
        "kms:CallerAccount": call.account,
        **{f"kms:EncryptionContext:{name}": value for name, value in use.context.items()},
    }
    return [Check(f"kms:{action}", use.key, context) for action in _actions(call)]


def _actions(call: Call) -> tuple[str, ...]:
    match call.service, call.operation:
        case "s3", "HeadObject":
            # The checksum of an encrypted object is kept encrypted.
            return ("Decrypt",) if call.parameters.get("ChecksumMode") == "ENABLED" else ()
        case "s3", operation:
            return S3_KEY_ACTIONS.get(operation, ())
        case "sns", "Publish" | "PublishBatch":
            return ("GenerateDataKey", "Decrypt")
        case "secretsmanager", "GetSecretValue":
            return ("Decrypt",)
        case _:
            return ()


def key_for_new_object(bucket: str, default: Mapping[str, Any] | None, request: Mapping[str, Any]) -> KeyUse | None:
    """Return the key that will encrypt a new object: the one in the request, or else the bucket's default."""
    rule = default or {}
    defaults = rule.get("ApplyServerSideEncryptionByDefault") or {}
    algorithm = request.get("ServerSideEncryption") or defaults.get("SSEAlgorithm") or ""
    key = request.get("SSEKMSKeyId") or defaults.get("KMSMasterKeyID")
    if not key or not algorithm.startswith("aws:kms"):
        return None
    return key_for_stored_object(
        bucket, str(request.get("Key", "")), key, with_bucket_key=bool(rule.get("BucketKeyEnabled"))
    )


def key_for_stored_object(bucket: str, key: str, kms_key: str, *, with_bucket_key: bool) -> KeyUse:
    """Return the key and encryption context of a stored object.

    With a bucket key the context is the bucket's ARN, otherwise the object's. Source: "Reducing the cost of SSE-KMS
    with Amazon S3 Bucket Keys".
    """
    return KeyUse(kms_key, {"aws:s3:arn": f"arn:aws:s3:::{bucket if with_bucket_key else f'{bucket}/{key}'}"})
