"""`StorageSpec`: the store and connection settings for a cluster or a whole installation.

See docs/reference/storage.md for the format. All clients are built from the same spec, so writing, listing, reading,
presigning and removal share one CA, proxy and set of keys.

Customer-provided keys (SSE-C) are refused, because nodes would need the key, and losing it would lose every backup.
"""

import ipaddress
import re
import ssl
from dataclasses import dataclass
from typing import Annotated, Any, Literal, Self
from urllib.parse import urlsplit

from pydantic import (
    AfterValidator,
    Field,
    SecretStr,
    StringConstraints,
    ValidationInfo,
    field_validator,
    model_validator,
)

from holdfast.models.base import Model
from holdfast.models.numbers import WholeNumber
from holdfast.models.pem import blocks, certificates

BucketKind = Literal["snapshots", "secrets"]
Checksums = Literal["sha256", "none"]

# The CA is sent with every node command, so its size is limited. In a stack parameter, the limit is lower: 4096
# characters.
MAX_CA_LENGTH = 16_384
# Where the secrets bundles are if there is only one bucket. No cluster id starts with an underscore.
SECRETS_FOLDER = "_secrets"
_NO_CUSTOMER_KEYS = (
    "customer keys (SSE-C) are not supported: losing the key would lose every backup, and each node's presigned "
    "request would have to carry it; use kind: kms, which never exposes the key"
)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def _split_address(url: str, label: str, expected_format: str) -> tuple[str, str]:
    """Return the scheme and host of a URL, which must be exactly SCHEME://HOST[:PORT]."""
    parts = urlsplit(url)
    if parts.username is not None or parts.password is not None:
        raise ValueError(f"{label} must not contain a user or password")
    if not re.fullmatch(r"https?://(?:[A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(?::\d{1,5})?/?", url) or not parts.hostname:
        raise ValueError(f"{label} must be {expected_format}, without a path")
    if parts.port == 0:
        raise ValueError(f"{label} must have a port from 1 to 65535")
    return parts.scheme, parts.hostname


def is_unencrypted(endpoint: str | None) -> bool:
    """Return whether requests to a store would cross the network as plain http."""
    parts = urlsplit(endpoint or "")
    return parts.scheme == "http" and not _is_loopback(parts.hostname or "")


def _endpoint(url: str, info: ValidationInfo) -> str:
    url = url.strip()
    scheme, _ = _split_address(url, "a store's endpoint", "https://HOST[:PORT]")
    fields = info.data or {}
    if is_unencrypted(url) and not fields.get("allow_http"):
        way_out = "; on a network that you trust, a data folder accepts `allow_http: true`"
        raise ValueError(
            "a store's endpoint must start with https:// (plain http would expose every Secret in transit)"
            + (way_out if "allow_http" in fields else "")
        )
    # Normalize it, because endpoints are compared to detect clusters with overlapping storage.
    return url.rstrip("/").lower().removesuffix(":443" if scheme == "https" else ":80")


def _proxy(url: str) -> str:
    url = url.strip()
    scheme, _ = _split_address(url, "a proxy", "http://HOST:PORT")
    if scheme != "http":
        raise ValueError("a proxy must be http://HOST:PORT; TLS to the store is tunnelled through it")
    return url.rstrip("/")


def _ca_certificates(text: str) -> str:
    """Accept only PEM certificates, so that a key pasted along with them is never sent to the nodes."""
    if {each.label for each in blocks(text)} - {"CERTIFICATE", "X509 CERTIFICATE"}:
        raise ValueError("contains more than certificates; include only the CA's certificate")
    pem = certificates(text)
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=pem)
    except (ssl.SSLError, ValueError) as error:
        raise ValueError("is not a valid X.509 certificate") from error
    return pem


def _secret_under(folder: str) -> AfterValidator:
    def check(name: str) -> str:
        if "-----BEGIN" in name or "\n" in name:
            raise ValueError("credentials must be the name of a stored secret, never the value itself")
        if not re.fullmatch(rf"{folder}/[A-Za-z0-9/_+=.@-]{{1,400}}", name):
            raise ValueError(f"the secret's name must start with {folder}/")
        return name

    return AfterValidator(check)


Endpoint = Annotated[str, StringConstraints(max_length=255), AfterValidator(_endpoint)]
Proxy = Annotated[str, StringConstraints(max_length=255), AfterValidator(_proxy)]
CaCertificates = Annotated[str, StringConstraints(max_length=MAX_CA_LENGTH), AfterValidator(_ca_certificates)]
StoreSecret = Annotated[str, _secret_under("holdfast-store")]
Region = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9-]{0,62}$")]
# S3's naming rules: https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html
BucketName = Annotated[str, StringConstraints(pattern=r"^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$")]
Folder = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9_][A-Za-z0-9._-]{0,62}(?:/[A-Za-z0-9_][A-Za-z0-9._-]{0,62}){0,4}$")
]
# More permissive, for folders that other tools created.
ObjectFolder = Annotated[str, StringConstraints(pattern=r"^[^/\x00-\x1f\x7f][^\x00-\x1f\x7f]{0,500}$")]
KmsKey = Annotated[
    str, StringConstraints(pattern=r"^(?:arn:aws[a-z-]*:kms:[a-z0-9-]+:\d{12}:key/)?[A-Za-z0-9][A-Za-z0-9_-]{0,127}$")
]
RoleArn = Annotated[str, StringConstraints(pattern=r"^arn:aws[a-z-]*:iam::\d{12}:role/[A-Za-z0-9/_+=,.@-]{1,576}$")]
# The formats that sts:AssumeRole accepts.
ExternalId = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9+=,.@:/_-]{2,1224}$")]
SessionName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9+=,.@_-]{2,64}$")]


class RoleSpec(Model):
    """A role to assume for a bucket or for machines. Set `external_id` if its trust policy requires one."""

    arn: RoleArn
    external_id: ExternalId | None = None
    session_name: SessionName = "holdfast"


class EncryptionSpec(Model):
    """The encryption to request on every upload. `kind: bucket` requests none, so the bucket's default applies.

    Snapshots and secrets never share a key, so that one lost or leaked key cannot affect both.
    """

    kind: Literal["bucket", "s3", "kms"] = "bucket"
    key: KmsKey | None = None
    secrets_key: KmsKey | None = None

    @model_validator(mode="before")
    @classmethod
    def _no_customer_keys(cls, value: Any) -> Any:
        if isinstance(value, dict) and (
            "customer_key" in value or str(value.get("kind", "")).lower() in ("c", "customer", "sse-c", "ssec")
        ):
            raise ValueError(_NO_CUSTOMER_KEYS)
        return value

    @model_validator(mode="after")
    def _check_keys(self) -> Self:
        if self.kind != "kms" and (self.key or self.secrets_key):
            raise ValueError("key and secrets_key require kind: kms")
        if self.kind == "kms" and not (self.key and self.secrets_key):
            raise ValueError("kind: kms needs key and secrets_key")
        if self.key and self.key == self.secrets_key:
            raise ValueError("key and secrets_key must differ: snapshots and secrets need separate keys")
        return self

    def headers(self, bucket_kind: BucketKind) -> dict[str, str]:
        """Return the HTTP encryption headers for a put, or {} for the bucket's default."""
        if self.kind == "bucket":
            return {}
        if self.kind == "s3":
            return {"x-amz-server-side-encryption": "AES256"}
        key = self.key if bucket_kind == "snapshots" else self.secrets_key
        return {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": str(key)}


class StoreAddress(Model):
    """An S3 store's address and connection settings.

    `attempts` includes the first try. `checksums: none` is for stores that reject SHA-256 checksums.
    """

    allow_http: bool = Field(default=False, exclude_if=lambda value: not value)  # before `endpoint`, which reads it
    endpoint: Endpoint | None = None
    region: Region | None = None
    addressing: Literal["auto", "path", "virtual"] = "auto"
    ca: CaCertificates | None = None
    proxy: Proxy | None = None
    connect_timeout_s: WholeNumber = Field(default=10, ge=1, le=60)
    read_timeout_s: WholeNumber = Field(default=60, ge=5, le=300)
    attempts: WholeNumber = Field(default=6, ge=1, le=10)
    checksums: Checksums = "sha256"

    @field_validator("region")
    @classmethod
    def _check_region(cls, region: str | None, info: ValidationInfo) -> str | None:
        """Allow capitals for other stores, such as OpenStack's RegionOne. The signature uses the name as written."""
        # An invalid endpoint is missing from `data`, and has its own error.
        if region and region != region.lower() and info.data.get("endpoint", "") is None:
            raise ValueError("an AWS region is lower-case, for example eu-central-1; another store needs `endpoint`")
        return region

    def check_ca_has_endpoint(self) -> None:
        """Reject a custom CA for AWS S3, because it would let a proxy intercept every snapshot."""
        if self.ca is not None and self.endpoint is None:
            raise ValueError("ca requires a custom endpoint: AWS's certificates are already trusted")


class StorageSpec(StoreAddress):
    """An S3 store and its buckets. The default is the installation's own storage.

    A data folder needs only `bucket`. AWS needs two buckets, each with its own role or keys (`problem_on_aws`).
    """

    bucket: BucketName | None = None
    secrets_bucket: BucketName | None = None
    folder: Folder | None = None
    credentials: StoreSecret | None = None
    secrets_credentials: Annotated[str, _secret_under("holdfast-store-secrets")] | None = None
    role: RoleSpec | None = None
    secrets_role: RoleSpec | None = None
    encryption: EncryptionSpec = EncryptionSpec()
    conditional_puts: bool = True
    object_lock: bool = True

    @model_validator(mode="before")
    @classmethod
    def _no_customer_keys(cls, value: Any) -> Any:
        if isinstance(value, dict) and "customer_key" in value:
            raise ValueError(_NO_CUSTOMER_KEYS)
        return value

    @model_validator(mode="after")
    def _check_consistency(self) -> Self:
        if self.bucket is None and self.secrets_bucket is not None:
            raise ValueError("secrets_bucket needs bucket")
        if self.credentials is None and self.secrets_credentials is not None:
            raise ValueError("secrets_credentials needs credentials")
        if self.role is None and self.secrets_role is not None:
            raise ValueError("secrets_role needs role")
        if self.role is not None and self.credentials is not None:
            raise ValueError("set either role or credentials, not both")
        self.check_ca_has_endpoint()
        if self.is_external and self.bucket is None:
            raise ValueError("`endpoint`, `region`, `role` or `credentials` selects another store: set its bucket too")
        return self

    @property
    def problem_on_aws(self) -> str:
        """Why an installation on AWS, whose roles keep snapshots and secrets apart, refuses these settings, or ""."""
        if self.bucket is None:
            return ""
        problems = {
            "allow_http needs a data folder": self.allow_http,
            "bucket and secrets_bucket must be set together": self.secrets_bucket is None,
            "bucket and secrets_bucket must differ: snapshots and secrets need separate buckets": (
                self.bucket == self.secrets_bucket
            ),
            "credentials and secrets_credentials must be set together: each bucket needs its own keys": (
                self.credentials and not self.secrets_credentials
            ),
            "role and secrets_role must be set together: each bucket needs its own role": (
                self.role and not self.secrets_role
            ),
            "role and secrets_role must differ: snapshots and secrets need separate roles": (
                self.role and self.secrets_role and self.role.arn == self.secrets_role.arn
            ),
            "a custom bucket needs role or credentials: the functions' roles cover only the stack's buckets": (
                not (self.role or self.credentials)
            ),
        }
        return "; ".join(text for text, applies in problems.items() if applies)

    @property
    def is_external(self) -> bool:
        """Whether objects are stored outside the stack's own buckets."""
        return any((self.endpoint, self.region, self.role, self.credentials, self.bucket))

    def role_of(self, bucket_kind: BucketKind) -> RoleSpec | None:
        return self.role if bucket_kind == "snapshots" else self.secrets_role or self.role

    def credentials_of(self, bucket_kind: BucketKind) -> str | None:
        """Return the secret with the access keys. A bucket without a role has one named after it by default."""
        if bucket_kind == "secrets" and self.secrets_credentials:
            return self.secrets_credentials
        if self.credentials is None and self.bucket and self.role is None:
            return f"holdfast-store/{self.bucket}"
        return self.credentials

    @property
    def secret_names(self) -> tuple[str, ...]:
        """The secrets with the access keys of both sides."""
        return tuple(dict.fromkeys(filter(None, (self.credentials_of("snapshots"), self.credentials_of("secrets")))))

    def bucket_of(self, bucket_kind: BucketKind) -> str | None:
        return self.bucket if bucket_kind == "snapshots" else self.secrets_bucket or self.bucket

    def folder_of(self, bucket_kind: BucketKind) -> str:
        """Return the prefix of the clusters' folders, without a trailing slash."""
        if bucket_kind == "secrets" and self.bucket is not None and self.bucket_of(bucket_kind) == self.bucket:
            return f"{self.folder}/{SECRETS_FOLDER}" if self.folder else SECRETS_FOLDER
        return self.folder or ""


class StoreKeys(Model):
    """Access keys for a store, from a secret.

    Keys with a `session_token` are temporary. Their issuer updates the secret, and Holdfast rereads the secret every
    few minutes.
    """

    access_key: Annotated[str, StringConstraints(pattern=r"^[\x21-\x7e]{1,128}$")]
    secret_key: SecretStr
    session_token: SecretStr | None = None

    @model_validator(mode="after")
    def _check_printable(self) -> Self:
        for name in ("secret_key", "session_token"):
            value = getattr(self, name)
            if value is not None and not re.fullmatch(r"[\x21-\x7e]+", value.get_secret_value()):
                raise ValueError(f"{name} must be one line of printable characters without spaces")
        return self


@dataclass(frozen=True)
class Buckets:
    """The two bucket names, each followed by the storage folder if there is one.

    If a name is empty, the runbook asks the operator to fill it in. `store` has the shell lines that point `aws` at a
    third-party store. If `is_encrypted`, they also define the filter `decrypt`.
    """

    snapshots: str = ""
    secrets: str = ""
    store: tuple[str, ...] = ()
    is_encrypted: bool = False

    @property
    def to_plain(self) -> str:
        """What to append to a command that prints a secrets bundle."""
        return " | decrypt" if self.is_encrypted else ""
