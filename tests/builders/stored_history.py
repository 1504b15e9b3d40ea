"""Backups written directly to both buckets, which is fast and enough for retention: it reads only names and sizes."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.base import ObjectWriter
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.rules.catalog_key import accept_key, catalog_key, hold_key
from holdfast.common.naming import (
    DAMAGED,
    MANIFEST,
    RUNBOOK,
    SNAPSHOT,
    VERIFIED,
    backup_key,
    bundle_key,
    certificates_key,
)
from holdfast.models.backup import BackupEntry

CLUSTER = "prod-1"
_FILES = {
    "unsealed": (SNAPSHOT,),
    "sealed": (SNAPSHOT, MANIFEST, RUNBOOK),
    "verified": (SNAPSHOT, MANIFEST, VERIFIED, RUNBOOK),
    "damaged": (SNAPSHOT, MANIFEST, DAMAGED),
}


def services_with_backups(*entries: BackupEntry, cluster: str = CLUSTER, **retention: object) -> MemoryServices:
    """Return services with one cluster that has these backups and this retention rule.

    The buckets and their locks use the services' clock.
    """
    services = services_with(cluster_spec(cluster, retention=retention))
    services.bucket = MemoryBucket(clock=services.clock)
    services.secrets = MemoryBucket("secrets", clock=services.clock)
    store(services, entries)
    return services


def store(services: MemoryServices, entries: Iterable[BackupEntry]) -> None:
    write_backups(services.writer, services.secrets, entries)


def write_backups(writer: ObjectWriter, secrets: ObjectWriter, entries: Iterable[BackupEntry]) -> None:
    for entry in entries:
        for name in _FILES[entry.state]:
            body = b"x" * entry.size if name == SNAPSHOT else b"{}"
            writer.put(backup_key(entry.cluster_id, entry.backup_id, name), body)
        secrets.put(bundle_key(entry.cluster_id, entry.backup_id, "n1"), b"bundle")
        secrets.put(certificates_key(entry.cluster_id, entry.backup_id, "n1"), b"certificates")
        if entry.state != "unsealed":
            writer.put(catalog_key(entry), b"")
        if entry.held:
            writer.put(hold_key(entry.cluster_id, entry.backup_id), b"")
        if entry.accepted:
            writer.put(accept_key(entry.cluster_id, entry.backup_id), b"")


class Killed(BaseException):
    """Simulates a killed function: no Holdfast code runs after it."""


@dataclass
class Countdown:
    """Raises Killed before a key is removed, once `remaining` keys have been removed."""

    remaining: int | None = None
    keys: list[str] = field(default_factory=list)

    def tick(self, key: str) -> None:
        if self.remaining is not None:
            if self.remaining == 0:
                self.remaining = None
                raise Killed
            self.remaining -= 1
        self.keys.append(key)


class CountdownBucket(MemoryBucket):
    """Removes keys one at a time, as S3 does, until the countdown ends."""

    def __init__(self, countdown: Countdown, clock: Callable[[], datetime]) -> None:
        super().__init__(clock=clock)
        self._countdown = countdown

    def remove(self, keys: Iterable[str]) -> int:
        return sum(self._tick_and_remove(key) for key in keys)

    def _tick_and_remove(self, key: str) -> int:
        self._countdown.tick(key)
        return super().remove([key])


def with_kill_countdown(services: MemoryServices) -> Countdown:
    """Replace both buckets with CountdownBuckets, and return their shared countdown."""
    countdown = Countdown()
    for name in ("bucket", "secrets"):
        bucket = CountdownBucket(countdown, services.clock)
        bucket.objects = getattr(services, name).objects
        setattr(services, name, bucket)
    return countdown


def after_each_removal(*steps: Callable[[], object]) -> Callable[[int, int], None]:
    """Return a progress callback that runs the next of `steps` after each removal, to simulate concurrent changes."""
    remaining: Iterator[Callable[[], object]] = iter(steps)

    def progress(_done: int, _total: int) -> None:
        for step in remaining:
            step()
            break

    return progress
