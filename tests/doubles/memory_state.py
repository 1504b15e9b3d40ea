"""In-memory state, for tests and for use without AWS. Each class supports fault injection."""

import builtins
from collections.abc import Mapping
from datetime import datetime
from threading import Lock

from holdfast.adapters.faults import FaultInjector
from holdfast.adapters.state import failures, items
from holdfast.errors import PermanentError
from holdfast.models.access import AccessSpec
from holdfast.models.approval import ApprovalRequest, RunDecision
from holdfast.models.chat import ChatMessage
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState
from holdfast.models.freshness import Announcements
from holdfast.models.run import Direction, Outcome, Progress, RunRecord


class MemoryClusters(FaultInjector):
    """A ClusterRegistry in a dict."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._specs: dict[str, ClusterSpec] = {}
        self._instances: dict[str, dict[str, str]] = {}
        self.unreadable: dict[str, PermanentError] = {}

    def put(self, spec: ClusterSpec, *, replace: bool, instances: Mapping[str, str] | None = None) -> bool:
        self._raise_injected("put")
        with self._lock:
            new = spec.id not in self._specs
            if not new and not replace:
                raise failures.cluster_exists(spec.id)
            self._specs[spec.id], self._instances[spec.id] = spec, dict(instances or {})
        return new

    def put_instances(self, cluster_id: str, instances: Mapping[str, str]) -> None:
        self._raise_injected("put_instances")
        self._instances[cluster_id] = dict(instances)

    def instances(self) -> dict[str, dict[str, str]]:
        self._raise_injected("list")
        return {name: each for name, each in self._instances.items() if each and name in self._specs}

    def get(self, cluster_id: str) -> ClusterSpec:
        self._raise_injected("get")
        if cluster_id not in self._specs:
            raise failures.cluster_unknown(cluster_id)
        return self._specs[cluster_id]

    def remove(self, cluster_id: str) -> bool:
        self._raise_injected("remove")
        return self._specs.pop(cluster_id, None) is not None

    def list(self) -> builtins.list[ClusterSpec]:
        self._raise_injected("list")
        return [spec for _, spec in sorted(self._specs.items())]

    def readable(self) -> tuple[tuple[ClusterSpec, ...], dict[str, PermanentError]]:
        """Return the specs, and the errors that a test put in `unreadable`."""
        self._raise_injected("readable")
        return tuple(spec for _, spec in sorted(self._specs.items())), dict(self.unreadable)


class MemoryAccess(FaultInjector):
    """An AccessFile in a variable."""

    def __init__(self) -> None:
        super().__init__()
        self._spec: AccessSpec | None = None

    def get(self) -> AccessSpec | None:
        self._raise_injected("get")
        return self._spec

    def put(self, spec: AccessSpec) -> None:
        self._raise_injected("put")
        self._spec = spec


class MemoryLeases(FaultInjector):
    """Leases in a dict of (owner, expiry)."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._held: dict[str, tuple[str, datetime]] = {}

    def acquire(self, cluster_id: str, owner: str, *, now: datetime, expires_at: datetime) -> None:
        self._raise_injected("acquire")
        with self._lock:
            holder, until = self._held.get(cluster_id, (owner, expires_at))
            if holder != owner and until > now:
                raise failures.lease_held(cluster_id, holder, until)
            self._held[cluster_id] = (owner, expires_at)

    def renew(self, cluster_id: str, owner: str, *, expires_at: datetime) -> None:
        self._raise_injected("renew")
        with self._lock:
            if self._held.get(cluster_id, ("", expires_at))[0] != owner:
                raise failures.lease_lost(cluster_id, owner)
            self._held[cluster_id] = (owner, expires_at)

    def release(self, cluster_id: str, owner: str) -> None:
        self._raise_injected("release")
        with self._lock:
            if cluster_id in self._held and self._held[cluster_id][0] == owner:
                del self._held[cluster_id]

    def holder(self, cluster_id: str) -> str | None:
        """Return the lease's owner, even if it has expired. For test assertions."""
        return self._held[cluster_id][0] if cluster_id in self._held else None


class MemoryFreshnessNotes(FaultInjector):
    """FreshnessNotes in a dict."""

    def __init__(self) -> None:
        super().__init__()
        self._reported: dict[str, tuple[str, ...]] = {}
        self._announcements: dict[str, Announcements] = {}

    def announcements(self) -> dict[str, Announcements]:
        self._raise_injected("announcements")
        return dict(self._announcements)

    def reported_codes(self) -> dict[str, tuple[str, ...]]:
        self._raise_injected("reported_codes")
        return dict(self._reported)

    def remember(self, cluster_id: str, codes: tuple[str, ...], announcements: Announcements | None = None) -> None:
        self._raise_injected("remember")
        self._reported.pop(cluster_id, None)
        if codes:
            self._reported[cluster_id] = codes
        self._announcements.pop(cluster_id, None)
        if announcements:
            self._announcements[cluster_id] = announcements


class MemoryCaptures(FaultInjector):
    """Captures in a dict."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._states: dict[str, CaptureState] = {}

    def get(self, cluster_id: str) -> CaptureState | None:
        self._raise_injected("get")
        return self._states.get(cluster_id)

    def all(self) -> dict[str, CaptureState]:
        self._raise_injected("all")
        return dict(self._states)

    def advance(self, state: CaptureState) -> bool:
        self._raise_injected("advance")
        with self._lock:
            stored = self._states.get(state.cluster_id)
            follows = state.serial == (stored.serial if stored else 0) + 1
            if follows:
                self._states[state.cluster_id] = state
        return follows

    def remove(self, cluster_id: str) -> None:
        self._raise_injected("remove")
        self._states.pop(cluster_id, None)


class MemoryChatNotes(FaultInjector):
    """ChatNotes in a set and a dict."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._claimed: set[str] = set()
        self._messages: dict[str, ChatMessage] = {}

    def claim(self, name: str, now: datetime) -> bool:  # noqa: ARG002 - only DynamoDB expires claims
        self._raise_injected("claim")
        with self._lock:
            new = name not in self._claimed
            self._claimed.add(name)
        return new

    def release(self, name: str) -> None:
        self._raise_injected("release")
        self._claimed.discard(name)

    def message(self, run_id: str) -> ChatMessage | None:
        self._raise_injected("message")
        return self._messages.get(run_id)

    def remember(self, message: ChatMessage, now: datetime) -> None:  # noqa: ARG002 - as above
        self._raise_injected("remember")
        self._messages[message.run_id] = message


class MemoryRuns(FaultInjector):
    """Runs in a dict."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._records: dict[tuple[str, str], RunRecord] = {}
        self._decisions: dict[tuple[str, str], tuple[RunDecision, ...]] = {}

    def open(self, record: RunRecord) -> None:
        self._raise_injected("open")
        with self._lock:
            self._records.setdefault((record.cluster_id, record.run_id), record)

    def reopen(self, record: RunRecord, *, was: RunRecord) -> bool:
        self._raise_injected("reopen")
        with self._lock:
            current = self._records.get((record.cluster_id, record.run_id), was)
            if (current.execution, current.outcome is None) != (was.execution, was.outcome is None):
                return False
            self._records[record.cluster_id, record.run_id] = record
        return True

    def ask(self, cluster_id: str, run_id: str, question: ApprovalRequest | None) -> None:
        self._raise_injected("ask")
        self._update(cluster_id, run_id, {"question": question}, even_if_ended=False)

    def bind(self, cluster_id: str, run_id: str, name: str, sha256: str) -> None:
        self._raise_injected("bind")
        with self._lock:
            record = self._records.get((cluster_id, run_id))
            if record is not None:
                bound = record.bound | {name: sha256}
                self._records[cluster_id, run_id] = record.model_copy(update={"bound": bound})

    def settle(self, cluster_id: str, run_id: str, direction: Direction) -> Direction | None:
        self._raise_injected("settle")
        with self._lock:
            record = self._records.get((cluster_id, run_id))
            if record is None:
                return None
            settled = record.direction or direction
            self._records[cluster_id, run_id] = record.model_copy(update={"direction": settled})
        return settled

    def progress(self, cluster_id: str, run_id: str, progress: Progress) -> None:
        self._raise_injected("progress")
        self._update(cluster_id, run_id, {"progress": progress})

    def _update(self, cluster_id: str, run_id: str, changes: dict[str, object], *, even_if_ended: bool = True) -> None:
        with self._lock:
            record = self._records.get((cluster_id, run_id))
            if record is not None and (even_if_ended or record.outcome is None):
                self._records[cluster_id, run_id] = record.model_copy(update=changes)

    def note(self, cluster_id: str, run_id: str, decision: RunDecision) -> None:
        self._raise_injected("note")
        with self._lock:
            known = self._decisions.get((cluster_id, run_id), ())
            self._decisions[cluster_id, run_id] = tuple(sorted((*known, decision), key=lambda each: each.at))

    def decisions(self, cluster_id: str, run_id: str) -> tuple[RunDecision, ...]:
        self._raise_injected("decisions")
        return self._decisions.get((cluster_id, run_id), ())

    def close(self, outcome: Outcome) -> None:
        self._raise_injected("close")
        with self._lock:
            key = (outcome.cluster_id, outcome.run_id)
            record = self._records.get(key) or items.record_of(outcome)
            self._records[key] = items.with_outcome(record, outcome)

    def get(self, cluster_id: str, run_id: str) -> RunRecord:
        self._raise_injected("get")
        record = self._records.get((cluster_id, run_id))
        if record is None:
            raise failures.run_unknown(cluster_id, run_id)
        return record

    def list(
        self, cluster_id: str, limit: int, *, after: tuple[datetime, str] | None = None
    ) -> builtins.list[RunRecord]:
        self._raise_injected("list")
        records = [record for (cluster, _), record in self._records.items() if cluster == cluster_id]
        ordered = sorted(records, key=lambda record: (record.started_at, record.run_id), reverse=True)
        return [each for each in ordered if after is None or (each.started_at, each.run_id) < after][:limit]
