"""The encrypted copy of a data folder: its settings, its index, and what the folder knows about it."""

from typing import NamedTuple

from pydantic import Field

from holdfast.models.base import Sha256Hex, StoredModel, Utc


class CopyAddress(StoredModel):
    """`location` is an absolute path, or s3://BUCKET[/FOLDER]. The other fields apply to a bucket."""

    location: str
    endpoint: str | None = None
    region: str | None = None
    ca: str | None = None

    @property
    def is_bucket(self) -> bool:
        return self.location.startswith("s3://")


class RecoveryKeys(StoredModel):
    """The public halves of a folder's recovery keys. `signing_key` is the SHA-256 that their files name, if known."""

    recipients: tuple[str, ...] = ()
    signing_key: str = ""


class CopySettings(StoredModel):
    """`signing_key` is the SHA-256 of the public key that the recovery key names."""

    address: CopyAddress
    recipients: tuple[str, ...]
    signing_key: Sha256Hex


class CopiedFile(NamedTuple):
    """A file of the folder, and the object that holds it. A folder has too many for a model each.

    `digest` is a keyed hash of the content, so that it reveals nothing. `recipients` is a hash of the public keys.
    """

    name: str
    size: int
    modified_ns: int
    digest: str
    recipients: str
    version: str
    stored_size: int
    stored_sha256: str

    @property
    def key(self) -> str:
        return f"files/{self.name}.{self.version}.age"


class IndexHead(StoredModel):
    """The files of a copy, as the changes to a full list. `at` is when the folder had them all."""

    generation: int
    serial: int
    at: Utc
    public_key: str  # of the signer, as PEM
    base: str
    base_sha256: Sha256Hex
    changed: tuple[CopiedFile, ...] = ()
    dropped: tuple[str, ...] = ()


class CopyFault(StoredModel):
    since: Utc
    code: str
    message: str
    hint: str = ""
    is_transient: bool = False
    # The new files have arrived, but the check or the clean-up has failed.
    is_of_upkeep: bool = Field(default=False, exclude_if=lambda value: not value)


class CopyState(StoredModel):
    """`writer` ends the version of each object that was sent under this state. `dropped` is as in the head."""

    writer: str
    claim: str = ""  # the name of the folder's last claim
    generation: int = 0
    serial: int = 0
    head: IndexHead | None = None  # the last one that was stored, without its changes
    dropped: tuple[str, ...] = ()
    unlisted_since: Utc | None = None  # since when some changes are in no stored head
    copied_at: Utc | None = None
    checked_at: Utc | None = None
    fault: CopyFault | None = None
