"""Keep every data folder but one from changing a cluster's store. catalogue/rules/ownership.py has the rule.

<cluster>/recovery/owner/<generation>-<folder id>.json

A plan is stored before it is approved, with the backups that it needs. So a folder that may take over can write
*drafts* while it plans. An approval makes it the owner; if the run ends without one, the drafts are removed.
"""

import hashlib
import json
import shlex
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol

from holdfast.adapters.storage.base import Bucket, ObjectReader, read_or_none
from holdfast.catalogue.catalog import stored_backup_ids
from holdfast.catalogue.rules.catalog_key import takeover_key
from holdfast.catalogue.rules.ownership import (
    Claims,
    describe_owner,
    is_replaced,
    may_claim_unasked,
    may_take_over,
    parse_claim,
    parse_claims,
)
from holdfast.common.naming import cluster_prefix, reveals_prefix
from holdfast.errors import RefusedError
from holdfast.models.ownership import OwnerClaim
from holdfast.models.storage import StorageSpec

# A backup writes dozens of objects, so the owner does not list the claims before each one. It does before a removal.
_TRUSTED_FOR_S = 2.0
_RECOVERED, _TOOK_OVER = "recovered", "took over"


class _Notes(Protocol):
    def note(self, name: str) -> str | None: ...

    def put_note(self, name: str, value: str) -> None: ...


class _Identity(Protocol):
    @property
    def folder_id(self) -> str: ...

    @property
    def host(self) -> str: ...

    @property
    def path(self) -> str: ...


@dataclass
class StoreOwner:
    """A data folder's view of who owns its clusters' stores. A cluster without a store needs no owner.

    `bucket` and `secrets` are the routed buckets, without this guard. `report` gets lines for the user.
    """

    bucket: Bucket
    storage_of: Callable[[str], StorageSpec]
    notes: _Notes
    identity: Callable[[], _Identity]
    public_key: Callable[[], bytes]
    clock: Callable[[], datetime]
    report: Callable[[str], None]
    _confirmed_at: dict[tuple[str, StorageSpec], float] = field(default_factory=dict)
    secrets: Callable[[], Bucket] | None = None
    on_recovered: Callable[[str], None] = lambda _cluster_id: None
    _drafting: set[str] = field(default_factory=set)  # the clusters for which this process plans
    _noting: threading.Lock = field(default_factory=threading.Lock)

    def before_change(self, key: str, *, is_removal: bool) -> None:
        """Raise RefusedError `store_owned` unless this folder owns the key's cluster, or can claim it unasked."""
        cluster_id = key.partition("/")[0]
        storage = self.storage_of(cluster_id)
        # Reading a Secret leaves a record, in any folder.
        if not storage.bucket or key.startswith(reveals_prefix(cluster_id)):
            return
        confirmed_at = self._confirmed_at.get((cluster_id, storage))
        if not is_removal and confirmed_at and time.monotonic() - confirmed_at < _TRUSTED_FOR_S:
            return
        self._confirmed_at.pop((cluster_id, storage), None)
        claims = self._claims(cluster_id)
        if may_claim_unasked(claims, is_recovered=self.is_recovered(cluster_id)):
            claims = self._claim(cluster_id, claims)
        if claims.is_owner(self.identity().folder_id):
            self._confirmed_at[cluster_id, storage] = time.monotonic()
        elif not (cluster_id in self._drafting and (is_removal or self._accept_draft(cluster_id, key))):
            raise self._refusal(cluster_id, claims)

    def allow_drafts(self, cluster_id: str) -> None:
        """Let this process plan a change. Raises RefusedError `store_owned` if its approval could not take over."""
        claims = self._blocking_claims(cluster_id)
        if claims is None:
            return
        if not self._may_take_over(cluster_id, claims):
            raise self._refusal(cluster_id, claims)
        self._drafting.add(cluster_id)

    def discard_drafts(self, cluster_id: str) -> None:
        """Remove what this folder has added to another's store. Call this when no plan waits for approval any more."""
        self._drafting.discard(cluster_id)
        if not (drafts := self._drafts(cluster_id)):
            return
        self.bucket.remove(drafts)
        if self.secrets:
            self.secrets().remove(drafts)
        self.notes.put_note(_drafts_note(cluster_id), "")

    def removable(self, keys: Sequence[str]) -> Sequence[str]:
        """A plan's backups clean up as all do, but must leave the owner's objects and uploads alone."""
        cluster_id = keys[0].partition("/")[0]
        if cluster_id not in self._drafting:
            return keys
        drafts = set(self._drafts(cluster_id))

        def is_own(key: str) -> bool:
            if not key.endswith("/"):
                return key in drafts
            return key != cluster_prefix(cluster_id) and all(info.key in drafts for info in self.bucket.list(key))

        return list(filter(is_own, keys))

    def _accept_draft(self, cluster_id: str, key: str) -> bool:
        """The owner's cluster file and log stay as they are. An object that exists is never removed as a draft."""
        if key.startswith((f"{cluster_prefix(cluster_id)}recovery/", f"{cluster_prefix(cluster_id)}log/")):
            return False
        with self._noting:
            drafts = self._drafts(cluster_id)
            if key not in drafts and all(info.key != key for info in self.bucket.list(key)):
                self.notes.put_note(_drafts_note(cluster_id), json.dumps([*drafts, key]))
        return True

    def _drafts(self, cluster_id: str) -> list[str]:
        drafts: list[str] = json.loads(self.notes.note(_drafts_note(cluster_id)) or "[]")
        return drafts

    def replacement(self, cluster_id: str) -> RefusedError | None:
        """Return the refusal if another folder has taken the store over from this one."""
        claims = self._blocking_claims(cluster_id)
        if claims and self._is_replaced(cluster_id, claims):
            return self._refusal(cluster_id, claims)
        return None

    def _is_replaced(self, cluster_id: str, claims: Claims) -> bool:
        return is_replaced(claims, self.identity().folder_id, is_recovered=self.is_recovered(cluster_id))

    def refusal(self, cluster_id: str) -> RefusedError | None:
        """Return the error that a write would raise, without writing."""
        claims = self._blocking_claims(cluster_id)
        return None if claims is None else self._refusal(cluster_id, claims)

    def take_over(self, cluster_id: str) -> None:
        """Become the owner. Raises RefusedError `store_owned` if this folder may not."""
        claims = self._blocking_claims(cluster_id)
        if claims is None:
            return
        if not self._may_take_over(cluster_id, claims):
            raise self._refusal(cluster_id, claims)
        former = self._read(cluster_id, claims)
        # Before the claim, so that no backup of a folder that ignores claims can ever count.
        newest = max(stored_backup_ids(self.bucket, cluster_id, merged=True), default="")
        self.bucket.put(takeover_key(cluster_id, newest), b"")
        claims = self._claim(cluster_id, claims)
        if not claims.is_owner(self.identity().folder_id):
            raise self._refusal(cluster_id, claims)
        self.notes.put_note(_note(cluster_id), _TOOK_OVER)
        self.notes.put_note(_drafts_note(cluster_id), "")
        self._drafting.discard(cluster_id)
        self.report(f"note: this folder has taken {cluster_id} over from {describe_owner(former)}")

    def note_recovered(self, cluster_id: str, source: ObjectReader) -> None:
        """Let the user's next backup or restore take over, and nothing else.

        `source` reads the store, because the folder may not have the cluster or its keys yet.
        """
        if not self._claims(cluster_id, source).is_owner(self.identity().folder_id):
            self.on_recovered(cluster_id)
            self.notes.put_note(_note(cluster_id), _RECOVERED)

    def schedule_key(self, cluster_id: str) -> str:
        """Return what sets this folder's scheduled runs apart from those of a replaced folder, or ""."""
        return self.identity().folder_id if self.notes.note(_note(cluster_id)) == _TOOK_OVER else ""

    def _blocking_claims(self, cluster_id: str) -> Claims | None:
        """Return the store's claims, or None if this folder may write without taking it over."""
        if not self.storage_of(cluster_id).bucket:
            return None
        claims = self._claims(cluster_id)
        if claims.is_owner(self.identity().folder_id):
            return None
        if may_claim_unasked(claims, is_recovered=self.is_recovered(cluster_id)):
            return None
        return claims

    def is_recovered(self, cluster_id: str) -> bool:
        return self.notes.note(_note(cluster_id)) == _RECOVERED

    def _may_take_over(self, cluster_id: str, claims: Claims) -> bool:
        owner = self._read(cluster_id, claims)
        return may_take_over(
            claims,
            self.identity().folder_id,
            is_recovered=self.is_recovered(cluster_id),
            has_owners_key=owner is not None and owner.key_sha256 == self._key_sha256(),
        )

    def _key_sha256(self) -> str:
        return hashlib.sha256(self.public_key()).hexdigest()

    def _claims(self, cluster_id: str, reader: ObjectReader | None = None) -> Claims:
        prefix = _claims_prefix(cluster_id)
        return parse_claims(info.key.removeprefix(prefix) for info in (reader or self.bucket).list(prefix))

    def _read(self, cluster_id: str, claims: Claims) -> OwnerClaim | None:
        if claims.current is None:
            return None
        return parse_claim(read_or_none(self.bucket, _claims_prefix(cluster_id) + claims.current))

    def _claim(self, cluster_id: str, claims: Claims) -> Claims:
        """Add this folder's claim, and return the claims that the store then has."""
        identity = self.identity()
        name = claims.next_name(identity.folder_id)
        claim = OwnerClaim(host=identity.host, path=identity.path, key_sha256=self._key_sha256(), at=self.clock())
        self.bucket.put(_claims_prefix(cluster_id) + name, claim.model_dump_json(indent=2).encode())
        # A store's listing may lag behind its writes.
        return parse_claims({name, *self._claims(cluster_id).names})

    def _refusal(self, cluster_id: str, claims: Claims) -> RefusedError:
        identity = self.identity()
        owner = describe_owner(self._read(cluster_id, claims), host=identity.host, path=identity.path)
        text = f"{cluster_id} belongs to {owner}, so this folder changes nothing in its store"
        backup = f"holdfast backup run {cluster_id} --wait"
        if self._may_take_over(cluster_id, claims):
            hint = f"In a rehearsal, leave it so. To replace that folder, start a restore or a backup here: {backup}"
            return RefusedError("store_owned", text, hint=hint)
        if self._is_replaced(cluster_id, claims):
            text = f"this folder was replaced: {cluster_id} belongs to {owner}, so it leaves that cluster alone"
        storage = self.storage_of(cluster_id)
        location = shlex.quote(f"{storage.bucket}/{storage.folder or ''}".removesuffix("/"))
        hint = (
            "If that folder has replaced this one, stop this machine's scheduler. To take the cluster back instead: "
            f"holdfast recover {cluster_id} --from {location}. Then: {backup}"
        )
        return RefusedError("store_owned", text, hint=hint)


def _claims_prefix(cluster_id: str) -> str:
    return f"{cluster_prefix(cluster_id)}recovery/owner/"


def _drafts_note(cluster_id: str) -> str:
    return f"drafts of {cluster_id}"


def _note(cluster_id: str) -> str:
    return f"store of {cluster_id}"
