"""The buckets that a recovery reads. They are typed as readers, so a recovery cannot change them."""

from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime

from pydantic import SecretStr, TypeAdapter, ValidationError

from holdfast.adapters.storage.base import ObjectInfo, ObjectReader
from holdfast.adapters.storage.versions import BucketAsOf, History
from holdfast.catalogue.catalog import stored_backup_ids
from holdfast.models.audit import ACCESS, Configuration
from holdfast.models.base import ClusterId
from holdfast.models.storage import SECRETS_FOLDER, StorageSpec, is_unencrypted
from holdfast.runs.audit.trail import ROOT, entries

_CLUSTER_ID: TypeAdapter[str] = TypeAdapter(ClusterId)


@dataclass(frozen=True)
class Folder:
    """An ObjectReader for the objects in one folder of a bucket. "" is the whole bucket."""

    bucket: ObjectReader
    name: str

    @property
    def _prefix(self) -> str:
        return f"{self.name}/" if self.name else ""

    def head(self, key: str) -> ObjectInfo:
        return replace(self.bucket.head(self._prefix + key), key=key)

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        return self.bucket.read(self._prefix + key, start=start, end=end)

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        listing = self.bucket.list(self._prefix + prefix)
        return (replace(info, key=info.key.removeprefix(self._prefix)) for info in listing)

    def folders(self, prefix: str) -> Iterator[str]:
        return (name.removeprefix(self._prefix) for name in self.bucket.folders(self._prefix + prefix))


@dataclass(frozen=True)
class Source:
    """Another installation's buckets, or copies of them.

    `folder` holds the clusters in both buckets. `trusted` has the public keys (DER) that the operator passed.
    `access_keys` read `bucket` at `endpoint`, if they are permanent. `own_file` returns the operator's own file of a
    cluster, for a source that has none. With `as_of`, the readers show the buckets as they were then.
    """

    name: str
    snapshots: ObjectReader
    secrets: ObjectReader | None = None
    folder: str = ""
    trusted: tuple[bytes, ...] = ()
    bucket: str = ""
    endpoint: str | None = None
    access_keys: SecretStr | None = None  # as the JSON of a store's secret
    own_file: Callable[[str], Configuration | None] = lambda _: None
    secrets_bucket: str = ""
    region: str | None = None  # only if the operator has named it
    history: History | None = None
    secrets_history: History | None = None
    as_of: datetime | None = None
    secrets_folder: str = ""  # where a store with one bucket has the bundles

    def at(self, moment: datetime) -> "Source":
        """Return the source as it was then."""
        if self.history is None:
            raise ValueError(f"{self.name} has no versions")
        secrets = BucketAsOf(self.secrets_history, moment) if self.secrets_history else None
        return replace(self, as_of=moment, snapshots=BucketAsOf(self.history, moment), secrets=secrets)

    def with_own_bundles(self) -> "Source":
        """Return a store that has only one bucket, with the bundles in it."""
        folder = _secrets_folder(self.folder)
        if self.secrets is None and any(self.snapshots.folders(f"{folder}/")):
            return replace(self, secrets=self.snapshots, secrets_folder=folder)
        return self

    def bundles(self, folder: str) -> ObjectReader | None:
        """Return the secrets of the clusters in a folder."""
        return Folder(self.secrets, self.secrets_folder or folder) if self.secrets else None

    def bundle_history(self, folder: str) -> History | None:
        if self.secrets_history:
            return self.secrets_history.within(folder)
        return self.history.within(_secrets_folder(folder)) if self.history else None

    def is_store(self, storage: StorageSpec) -> bool:
        return (storage.endpoint, storage.bucket) == (self.endpoint, self.bucket)

    def as_store(self, storage: StorageSpec) -> StorageSpec:
        """Return a cluster's storage with this address, because the store has moved or this is a copy of it.

        Without `endpoint`, a profile may have set one, so nothing shows that the recorded one is wrong.
        """
        if not (self.bucket and storage.bucket) or (storage.endpoint and not self.endpoint):
            return storage
        address = {"endpoint": self.endpoint, "bucket": self.bucket, "folder": self.folder or None}
        if all(getattr(storage, name) == value for name, value in address.items()):
            return storage
        has_one_bucket = storage.bucket_of("secrets") == storage.bucket
        changes = {
            "secrets_bucket": None if has_one_bucket else self.secrets_bucket or storage.secrets_bucket,
            "region": self.region or storage.region,
            "allow_http": is_unencrypted(self.endpoint),
        }
        return StorageSpec.model_validate(storage.model_dump(exclude_defaults=True) | address | changes)

    def root(self) -> str:
        """Return the folder with the audit trail: `folder` if whole buckets were copied into it, otherwise ""."""
        return self.folder if any(Folder(self.snapshots, self.folder).folders(f"{ROOT}/")) else ""

    def has_audit_trail(self) -> bool:
        """A stack's bucket has one, but the store of a data folder's cluster does not."""
        return any(Folder(self.snapshots, self.root()).folders(f"{ROOT}/"))

    def cluster_ids(self) -> set[str]:
        """Return the clusters that have backups in `folder`."""
        reader = Folder(self.snapshots, self.folder)
        names = (name.removesuffix("/") for name in reader.folders(""))
        return {name for name in names if is_cluster_id(name) and stored_backup_ids(reader, name)}


def _secrets_folder(folder: str) -> str:
    return f"{folder}/{SECRETS_FOLDER}".removeprefix("/")


def is_cluster_id(name: str) -> bool:
    try:
        _CLUSTER_ID.validate_python(name)
    except ValidationError:
        return False
    return True


def recorded_subjects(trail: ObjectReader) -> dict[str, list[str]]:
    """Map each subject of the audit trail to the keys of its configuration records, newest first."""
    keys: dict[str, list[str]] = defaultdict(list)
    for entry in entries(trail, Configuration):
        keys[entry.subject].append(entry.key)
    return {subject: each[::-1] for subject, each in keys.items()}


def last_configuration(trail: ObjectReader, keys: list[str]) -> Configuration | None:
    """Return the record with a subject's last settings, or None if the subject was removed on purpose.

    A disappearance that only the hourly check noticed is the loss that a recovery undoes, and no command removes
    the access file. Raises ValidationError instead of falling back to an older record, which could bring back revoked
    access.
    """
    for key in keys:
        record = Configuration.model_validate_json(trail.read(key))
        if record.settings is not None:
            return record
        if not record.observed and record.subject != ACCESS:
            return None
    return None
