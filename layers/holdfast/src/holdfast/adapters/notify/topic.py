"""The events and messages that every notifier sends.

Only the topic, the bus and webhooks get these, unless `NotifyRoutine=yes`:

- scheduled backups that succeed, unless the previous one failed
- scheduled backups that fail in the same way as the previous one, or are refused because another run is in progress
- the alarms whose cause Holdfast announces itself: `BackupFailedAlarm`, `BackupSuspiciousAlarm`, `BackupGoneAlarm`,
  `ClusterDegradedAlarm`, `CopyMissingAlarm` and `DrillFailedAlarm`

The first backup that shows lost data is posted. Its status is `succeeded`, and `lost_data.command` has the restore
command.

`BackupStaleAlarm` does not depend on Holdfast's messages. That alarm covers the whole fleet, so it does not fire again
for a second cluster while the first is still late. If the check that feeds it stops, `FreshnessNotCheckedAlarm` fires.

Chats and webhooks skip a new alarm's first `OK`.

Alarms have no attributes, and the messages of `AlarmTopicArn` lack `outcome`. The attributes:

- `audience`: `people` for what people get, otherwise `programs`.
- `status`: `succeeded`, `failed`, `refused`, `running`, `freshness`, `deletion`; on a data folder also `copy`.
- `cluster`: the cluster's id (outcomes and deletions).
- `kind`: `recurring` if a schedule started the run, otherwise `manual` (outcomes only).
- `outcome`: the run's outcome as JSON (outcomes only).
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from datetime import datetime

from holdfast.adapters.notify import freshness_message, message
from holdfast.common.text.last_runs import is_routine_outcome
from holdfast.models.deletions import DeletionNotice
from holdfast.models.freshness import ClearedFreshness, Freshness, FreshnessChange
from holdfast.models.run import Outcome


class TopicNotifier(ABC):
    """Composes events and messages. A subclass sends them."""

    def publish(self, outcome: Outcome) -> None:
        try:
            self._send_events(
                outcome.run_id, message.detail_type(outcome), [(outcome.model_dump_json(), outcome.finished_at)]
            )
        finally:
            self._send_message(
                f"the message about {outcome.run_id}",
                message.subject(outcome),
                message.body(outcome),
                audience="programs" if is_routine_outcome(outcome) else "people",
                cluster=outcome.cluster_id,
                kind=outcome.kind,
                status=outcome.status,
                outcome=outcome.model_dump_json(),
            )

    def publish_freshness(self, change: FreshnessChange) -> None:
        details = [(each.model_dump_json(), change.checked_at) for each in _changed_clusters(change)]
        try:
            self._send_events("freshness", freshness_message.DETAIL_TYPE, details)
        finally:
            self._send_message(
                "the message about backup freshness",
                freshness_message.subject(change),
                freshness_message.body(change),
                audience="programs" if change.is_known else "people",
                status="freshness",
            )

    def publish_deletion(self, notice: DeletionNotice) -> None:
        self._send_message(
            f"the message about deletions in {notice.cluster_id}",
            message.subject_line(notice.subject),
            notice.text,
            audience="people",
            cluster=notice.cluster_id,
            status="deletion",
        )

    @abstractmethod
    def _send_events(self, description: str, detail_type: str, details: Sequence[tuple[str, datetime]]) -> None: ...

    @abstractmethod
    def _send_message(self, description: str, subject: str, text: str, **attributes: str) -> None: ...


def _changed_clusters(change: FreshnessChange) -> list[Freshness | ClearedFreshness]:
    cleared = [ClearedFreshness(cluster_id=cluster_id) for cluster_id in change.cleared]
    return [*change.worse, *cleared]
