"""The results of checking a store, which backup/rules/store_findings.py evaluates."""

from typing import Annotated, Literal

from holdfast.models.base import JSON_NAMES, Model, json_name
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import BucketKind

FeatureState = Literal["on", "off", "unknown"]


class StoreFacts(Model):
    """One bucket as the caller sees it. `error` is set if it could not be checked at all.

    `listing`, `writing`, `uploading` (multipart), `reading` and `removing` each hold the error of one test, or None if
    it did not fail. `tried` means that the write tests ran. `denied` lists missing permissions, and `left` lists the
    test objects that could not be removed. `clock_off_s` is this machine's time minus the store's.
    """

    model_config = JSON_NAMES

    bucket_kind: Annotated[BucketKind, json_name("side")]
    bucket: str
    region: str = ""
    bucket_region: str = ""
    error: ErrorInfo | None = None
    clock_off_s: float | None = None
    denied: tuple[str, ...] = ()
    listing: ErrorInfo | None = None
    tried: bool = False
    writing: ErrorInfo | None = None
    uploading: ErrorInfo | None = None
    reading: ErrorInfo | None = None
    removing: ErrorInfo | None = None
    cleans_uploads: bool = True  # unfinished uploads can be found, and so aborted
    same_bytes: bool = True  # the test object was read back unchanged
    left: tuple[str, ...] = ()
    checksums: FeatureState = "unknown"
    # How the store handles conditional puts.
    conditions: Literal["honoured", "ignored", "refused", "unknown"] = "unknown"
    versioning: FeatureState = "unknown"
    object_lock: FeatureState = "unknown"
    default_lock: str = ""
    encryption: str | None = None
    key: str = ""
    key_state: str = ""
    public: bool = False
    public_blocked: FeatureState = "unknown"
