"""Contracts for state stored outside the bucket. tests/contract checks every implementation against them.

All methods may raise `state_unavailable` (transient), or `state_access_denied`, `state_table_missing` or
`state_refused` (permanent).
"""

import builtins
from collections.abc import Mapping
from datetime import datetime
from typing import Protocol

from holdfast.errors import PermanentError
from holdfast.models.access import AccessSpec
from holdfast.models.approval import ApprovalRequest, RunDecision
from holdfast.models.chat import ChatMessage
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState
from holdfast.models.freshness import Announcements
from holdfast.models.run import Direction, Outcome, Progress, RunRecord


class ClusterRegistry(Protocol):
    def put(self, spec: ClusterSpec, *, replace: bool, instances: Mapping[str, str] | None = None) -> bool:
        """Store the spec and return whether it is new. `instances` replace those of `put_instances`.

        Raises RefusedError `cluster_exists` for an existing id unless `replace` is set.
        """

    def put_instances(self, cluster_id: str, instances: Mapping[str, str]) -> None:
        """Record the machines that a cluster's tags stand for, by node. Does nothing for an unknown cluster."""

    def instances(self) -> dict[str, dict[str, str]]:
        """Return the recorded machines of each cluster that has any."""

    def get(self, cluster_id: str) -> ClusterSpec:
        """Return the spec. Raises PermanentError `cluster_unknown`."""

    def list(self) -> builtins.list[ClusterSpec]:
        """List all specs by id. Raises PermanentError `cluster_unreadable` if any is invalid."""

    def readable(self) -> tuple[tuple[ClusterSpec, ...], dict[str, PermanentError]]:
        """Return the valid specs, and an error for each invalid one, keyed by id. A bad spec does not hide the rest."""

    def remove(self, cluster_id: str) -> bool:
        """Delete the spec and return whether it existed. Backups and runs are kept."""


class AccessFile(Protocol):
    """The installation's access file."""

    def get(self) -> AccessSpec | None:
        """Return the access file, or None if there is none.

        Fails closed with PermanentError `access_unreadable` if this version cannot read it.
        """

    def put(self, spec: AccessSpec) -> None:
        """Replace the stored access file."""


class Leases(Protocol):
    def acquire(self, cluster_id: str, owner: str, *, now: datetime, expires_at: datetime) -> None:
        """Take the cluster's lease until `expires_at`, if it is free, expired or already ours.

        Otherwise raises LeaseHeldError `lease_held` with the current owner and expiry.
        """

    def renew(self, cluster_id: str, owner: str, *, expires_at: datetime) -> None:
        """Extend our lease until `expires_at`, even if it has expired.

        Raises RefusedError `lease_lost` if it was released or taken over. Unlike `acquire`, this never takes a free
        lease: otherwise a leftover task of an aborted run could take it and never release it.
        """

    def release(self, cluster_id: str, owner: str) -> None:
        """Release the lease, unless another run owns it."""


class FreshnessNotes(Protocol):
    """The freshness findings already reported for each cluster, so that none is reported twice.

    If these records are lost, the findings are simply reported again.
    """

    def reported_codes(self) -> dict[str, tuple[str, ...]]:
        """Map each cluster id to its reported codes, sorted. Clusters without codes are omitted."""

    def announcements(self) -> dict[str, Announcements]:
        """Map each cluster id to what people know of its findings. Earlier releases recorded only the codes."""

    def remember(self, cluster_id: str, codes: tuple[str, ...], announcements: Announcements | None = None) -> None:
        """Replace the cluster's entry. If there is nothing to record, remove it."""


class Captures(Protocol):
    """How far each cluster's continuous log has got."""

    def get(self, cluster_id: str) -> CaptureState | None: ...

    def all(self) -> dict[str, CaptureState]:
        """Map the id of each cluster that has a state to that state."""

    def advance(self, state: CaptureState) -> bool:
        """Store the state and return True if its serial follows the stored one's, or is 1 and none is stored."""

    def remove(self, cluster_id: str) -> None: ...


class ChatNotes(Protocol):
    """Deduplicates chat requests, and records where each run's message was posted."""

    def claim(self, name: str, now: datetime) -> bool:
        """Return True only to the first caller that claims `name`."""

    def release(self, name: str) -> None:
        """Allow `name` to be claimed again."""

    def message(self, run_id: str) -> ChatMessage | None:
        """Return the run's message, or None."""

    def remember(self, message: ChatMessage, now: datetime) -> None:
        """Store or replace the run's message."""


class Runs(Protocol):
    def open(self, record: RunRecord) -> None:
        """Create a run's record. An existing record is kept, so that Step Functions can retry the call."""

    def reopen(self, record: RunRecord, *, was: RunRecord) -> bool:
        """Resume a run: replace its record, clearing the outcome and the pending approval.

        `was` is the record as the caller last read it. Returns False without writing if the stored record has changed
        since then: it belongs to another execution, or it has gained or lost an outcome.
        """

    def ask(self, cluster_id: str, run_id: str, question: ApprovalRequest | None) -> None:
        """Set the pending approval, or clear it with None. Ignored if the run was never opened or has ended."""

    def bind(self, cluster_id: str, run_id: str, name: str, sha256: str) -> None:
        """Record the SHA-256 of the run's S3 object `name` (RunRecord.bound). Ignored for an unopened run."""

    def settle(self, cluster_id: str, run_id: str, direction: Direction) -> Direction | None:
        """Atomically set the run's direction unless it has one, and return the stored one. None for an unopened run."""

    def progress(self, cluster_id: str, run_id: str, progress: Progress) -> None:
        """Record progress. Ignored if the run was never opened: a missing record must not fail a backup."""

    def note(self, cluster_id: str, run_id: str, decision: RunDecision) -> None:
        """Record a user's decision, even before the run is opened. The decision is kept until it expires."""

    def decisions(self, cluster_id: str, run_id: str) -> tuple[RunDecision, ...]:
        """Return the run's decisions, oldest first."""

    def close(self, outcome: Outcome) -> None:
        """Store or replace the outcome, even for a run that failed before it was opened."""

    def get(self, cluster_id: str, run_id: str) -> RunRecord:
        """Return the record. Raises PermanentError `run_unknown`."""

    def list(
        self, cluster_id: str, limit: int, *, after: tuple[datetime, str] | None = None
    ) -> builtins.list[RunRecord]:
        """List runs, newest first. `after` is the (start time, id) of the previous page's last run."""
