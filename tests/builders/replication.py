"""S3 Replication and an expiry rule, as the S3 User Guide describes them.

Only what is written after the rule exists is replicated, each write again, and no deletion. A replica keeps its
source's time. It expires at the first midnight UTC after that time plus the rule's days.
"""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

from holdfast.adapters.storage.memory import MemoryBucket, StoredObject
from holdfast.models.evidence import InstallationFacts

WITH_COPIES = InstallationFacts(copy_bucket="copies", copy_region="eu-north-1", copy_account="444455556666")


@dataclass
class Replication:
    """Create it when the rule is set up. Call `run` before anything is deleted that S3 would have copied."""

    source: MemoryBucket
    days_to_keep: int
    replica: MemoryBucket = field(default_factory=lambda: MemoryBucket("copies"))
    _seen: dict[str, StoredObject] = field(init=False)

    def __post_init__(self) -> None:
        self._seen = dict(self.source.objects)

    def run(self, now: datetime) -> None:
        written = {key: stored for key, stored in self.source.objects.items() if self._seen.get(key) is not stored}
        self._seen = dict(self.source.objects)
        self.replica.objects |= written
        for key in [key for key, stored in self.replica.objects.items() if self._expiry(stored) <= now]:
            del self.replica.objects[key]

    def _expiry(self, stored: StoredObject) -> datetime:
        due = stored.modified + timedelta(days=self.days_to_keep + 1)
        return due.replace(hour=0, minute=0, second=0, microsecond=0)
