"""A data folder's claim to be the only writer of a store."""

from holdfast.models.base import Sha256Hex, StoredModel, Utc
from holdfast.models.text import SafeText


class OwnerClaim(StoredModel):
    """Describes the folder to people. The claim's name decides who the owner is (catalogue/rules/ownership.py)."""

    host: SafeText
    path: SafeText
    key_sha256: Sha256Hex  # of the folder's public signing key
    at: Utc
