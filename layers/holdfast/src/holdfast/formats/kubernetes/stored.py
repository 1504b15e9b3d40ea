"""An etcd value: its encoding, and the kind and metadata of the object in it.

    k8s\\0           protobuf: a message with apiVersion and kind, then the object's own message
    {               JSON: custom resources, CustomResourceDefinitions, APIServices
    d9 d9 f7        CBOR: custom resources, with the feature gate CBORServingAndStorage
    k8s:enc:        encrypted at rest: provider, version and key name, then ciphertext

(Source: apimachinery `runtime/generated.proto` Unknown; apiserver `storage/value/encrypt`.)
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from sys import intern
from typing import Any

from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.cbor import SELF_DESCRIBED, read_cbor
from holdfast.formats.kubernetes.decoder import Decoder, SharedParts, Wanted, read_json
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.kubernetes.key_names import ENCRYPTED, key_label, key_name
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.messages import messages_of
from holdfast.formats.kubernetes.served import as_served
from holdfast.formats.kubernetes.wire import damaged, fields

_PROTOBUF = b"k8s\0"
PLAINTEXT_PREFIXES = (_PROTOBUF, b'{"', SELF_DESCRIBED)
# The metadata fields that a listing shows: name, namespace, uid, creation and deletion timestamps, labels.
_LISTING_FIELDS = frozenset((1, 3, 5, 8, 9, 11))
_BRIEF_FIELDS = _LISTING_FIELDS | {7, 12, 13}  # generation, annotations, owner references
_OWNERSHIP_FIELDS = {5: "uid", 9: "deletionTimestamp", 13: "ownerReferences"}


@dataclass(frozen=True, slots=True)
class ListingEntry:
    """An object's entry in a listing.

    `resource` comes from the etcd key, and `revision` is the etcd revision of the last change. For an encrypted object,
    `encryption` holds the provider and key name, and the kind, namespace and name come from the etcd key.
    """

    kind: str
    api_version: str
    resource: str
    namespace: str
    name: str
    created_at: str | None
    deleted_at: str | None
    labels: Mapping[str, str]
    uid: str
    revision: int
    size: int
    encryption: str | None


def encryption_of(value: bytes) -> str | None:
    """Return "provider:key name" of an encrypted value, otherwise None."""
    if not value.startswith(ENCRYPTED):
        return None
    label = key_label(value)
    return key_name(label) if label else "unknown"


def read_envelope(value: bytes) -> tuple[str, str, bytes]:
    """Return the apiVersion, the kind and the object's own message of a protobuf value."""
    parts = dict(fields(value[len(_PROTOBUF) :]))
    raw_type_meta, raw = parts.get(1, b""), parts.get(2, b"")
    if isinstance(raw_type_meta, int) or isinstance(raw, int) or parts.get(3):
        raise damaged("invalid object envelope")
    type_meta = {number: value for number, value in fields(raw_type_meta) if isinstance(value, bytes)}
    return type_meta.get(1, b"").decode(errors="replace"), type_meta.get(2, b"").decode(errors="replace"), raw


class StoredObject:
    """The value of one key. Reading it raises DamagedError `object_damaged` if it is malformed."""

    def __init__(
        self,
        key: bytes,
        revision: int,
        value: bytes,
        *,
        decryption_error: PermanentError | None = None,
        normalized_key: bytes | None = None,
    ) -> None:
        self.key = key.decode(errors="backslashreplace")  # for messages and records
        self.parsed_key = parse_etcd_key(normalized_key or key)
        if self.parsed_key:
            resource, _, name = self.parsed_key
            self.key = self.key.removesuffix(name) + masked_name(kind_of(resource), name)
        self._revision, self._value = revision, value
        self.encryption = encryption_of(value)
        self._decryption_error = decryption_error

    @property
    def value(self) -> bytes:
        return self._value

    @property
    def resource(self) -> str:
        """The resource that the key names, or "" if it is not a Kubernetes key."""
        return self.parsed_key.resource if self.parsed_key else ""

    @property
    def decryption_error(self) -> PermanentError | None:
        """Why the value is still encrypted although there were keys."""
        return self._decryption_error

    def listing_entry(self) -> ListingEntry | None:
        """Return the object's listing entry, or None if it is not an API object, such as a port allocation range."""
        parsed_key = self.parsed_key
        if parsed_key is None:
            return None
        if self.encryption:
            api_version, kind, meta = "", kind_of(parsed_key.resource), dict[str, Any]()
        else:
            api_version, kind, meta = self._identity()
            if not meta.get("name"):
                return None
        return ListingEntry(
            kind=intern(kind),
            api_version=intern(api_version),
            resource=intern(parsed_key.resource),
            namespace=intern(meta.get("namespace") or "" if meta else parsed_key.namespace),
            name=meta.get("name", parsed_key.name),
            created_at=meta.get("creationTimestamp"),
            deleted_at=meta.get("deletionTimestamp"),
            labels={intern(name): intern(value) for name, value in (meta.get("labels") or {}).items()},
            uid=meta.get("uid") or "",
            revision=self._revision,
            size=len(self._value),
            encryption=self.encryption,
        )

    def brief_metadata(self) -> dict[str, Any]:
        """Return the metadata of a value that is not encrypted. It may lack managedFields, which are slow to decode."""
        return self._identity(_BRIEF_FIELDS)[2]

    def ownership(self) -> dict[str, Any]:
        """Return the kind, version, UID, owners and deletion time of a value that is not encrypted."""
        api_version, kind, meta = self._identity(frozenset(_OWNERSHIP_FIELDS))
        wanted = {name: meta[name] for name in _OWNERSHIP_FIELDS.values() if name in meta}
        return {"apiVersion": api_version, "kind": kind, "metadata": wanted}

    def defined_kind(self) -> str:
        """Return the kind that this CustomResourceDefinition defines."""
        match self._document:
            case {"spec": {"names": {"kind": str(kind)}}}:
                return kind
        raise damaged("the CustomResourceDefinition names no kind")

    def decoded(
        self, wanted: Wanted | None = None, shared: SharedParts | None = None
    ) -> tuple[dict[str, Any], list[str]]:
        """Return the object as the API serves it, and the paths of unknown fields.

        `wanted` may omit fields, which saves time. Raises PermanentError `object_encrypted` if it is encrypted.
        """
        if self._decryption_error:
            raise self._decryption_error
        if self.encryption:
            hint = "Pass --encryption-config FILE, or --decrypt to use the keys stored with a backup."
            raise PermanentError("object_encrypted", f"{self.key} is encrypted with {self.encryption}", hint=hint)
        unknown: list[str] = []
        if self._value.startswith(_PROTOBUF):
            api_version, kind, raw = self._envelope
            decoder = Decoder(messages_of(api_version), wanted, shared)
            obj = {"apiVersion": api_version, "kind": kind} | decoder.decode_object(kind, raw)
            unknown = decoder.unknown
        else:
            obj = self._document
        try:
            obj = as_served(obj)
        except (AttributeError, TypeError) as error:
            raise damaged(f"the fields do not match the kind {obj['kind']}") from error
        obj["metadata"] = obj.get("metadata", {}) | {"resourceVersion": str(self._revision)}
        return obj, unknown

    def _identity(self, only: frozenset[int] = _LISTING_FIELDS) -> tuple[str, str, dict[str, Any]]:
        if not self._value.startswith(_PROTOBUF):
            document = self._document
            return document["apiVersion"], document["kind"], document["metadata"]
        api_version, kind, raw = self._envelope
        meta = next((value for number, value in fields(raw) if number == 1), b"")
        if isinstance(meta, int):
            raise damaged("the metadata is a number, but should be a message")
        return api_version, kind, Decoder(messages_of("meta/v1")).decode("ObjectMeta", meta, only=only)

    @cached_property
    def _envelope(self) -> tuple[str, str, bytes]:
        return read_envelope(self._value)

    @cached_property
    def _document(self) -> dict[str, Any]:
        if self._value.startswith(SELF_DESCRIBED):
            document = read_cbor(self._value)
        elif self._value.startswith(b"{"):
            document = read_json(self._value, "")
        else:
            raise damaged("the value is not Kubernetes protobuf, JSON or CBOR")
        match document:
            case {"apiVersion": str(), "kind": str(), "metadata": {"name": str()} as meta} if _is_metadata(meta):
                return dict(document)
        raise damaged("the value lacks a valid apiVersion, kind or metadata")


def _is_metadata(meta: Mapping[str, Any]) -> bool:
    texts = [meta.get(name) or "" for name in ("namespace", "uid", "creationTimestamp", "deletionTimestamp")]
    for name in ("labels", "annotations"):
        values = meta.get(name) or {}
        texts += values.values() if isinstance(values, dict) else [None]
    return all(isinstance(text, str) for text in texts)
