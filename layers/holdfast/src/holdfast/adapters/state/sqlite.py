"""The state contracts in a data folder's SQLite file. database.py has the tables."""

import builtins
import json
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from sqlite3 import Row
from typing import TYPE_CHECKING

from holdfast.adapters.sqlite import Database
from holdfast.adapters.state import failures, items
from holdfast.errors import PermanentError
from holdfast.models.approval import ApprovalRequest, RunDecision
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Announcements
from holdfast.models.run import Direction, Outcome, Progress, RunRecord

if TYPE_CHECKING:
    from holdfast.models.access import AccessSpec


def _sortable(moment: datetime) -> str:
    return items.started_at(moment)["S"]


def _spec(row: Row) -> ClusterSpec:
    return items.spec_from({"sk": {"S": row["id"]}, "spec": {"S": row["spec"]}})


class SqliteClusters:
    def __init__(self, database: Database) -> None:
        self._database = database

    def put(self, spec: ClusterSpec, *, replace: bool, instances: Mapping[str, str] | None = None) -> bool:
        with self._database.transaction():
            new = self._database.row("SELECT 1 FROM clusters WHERE id = ?", spec.id) is None
            if not new and not replace:
                raise failures.cluster_exists(spec.id)
            values = spec.id, spec.model_dump_json(), json.dumps(dict(instances or {}))
            self._database.change("INSERT OR REPLACE INTO clusters VALUES (?, ?, ?)", *values)
        return new

    def put_instances(self, cluster_id: str, instances: Mapping[str, str]) -> None:
        self._database.change("UPDATE clusters SET instances = ? WHERE id = ?", json.dumps(dict(instances)), cluster_id)

    def instances(self) -> dict[str, dict[str, str]]:
        rows = self._database.rows("SELECT id, instances FROM clusters WHERE instances != '{}'")
        return {row["id"]: json.loads(row["instances"]) for row in rows}

    def get(self, cluster_id: str) -> ClusterSpec:
        row = self._database.row("SELECT id, spec FROM clusters WHERE id = ?", cluster_id)
        if row is None:
            raise failures.cluster_unknown(cluster_id)
        return _spec(row)

    def readable(self) -> tuple[tuple[ClusterSpec, ...], dict[str, PermanentError]]:
        specs, errors = [], {}
        for row in self._database.rows("SELECT id, spec FROM clusters ORDER BY id"):
            try:
                specs.append(_spec(row))
            except PermanentError as error:
                errors[row["id"]] = error
        return tuple(specs), errors

    def remove(self, cluster_id: str) -> bool:
        return self._database.change("DELETE FROM clusters WHERE id = ?", cluster_id)

    def list(self) -> builtins.list[ClusterSpec]:
        return [_spec(row) for row in self._database.rows("SELECT id, spec FROM clusters ORDER BY id")]


class SqliteAccess:
    """Keeps the access file of a recovered installation, so that the audit trail does not record its loss."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def get(self) -> "AccessSpec | None":
        text = self._database.note("access")
        return items.access_from({"spec": {"S": text}}) if text else None

    def put(self, spec: "AccessSpec") -> None:
        self._database.put_note("access", spec.model_dump_json())


class SqliteLeases:
    def __init__(self, database: Database) -> None:
        self._database = database

    def acquire(self, cluster_id: str, owner: str, *, now: datetime, expires_at: datetime) -> None:
        with self._database.transaction():
            held = self._database.row("SELECT owner, expires_at FROM leases WHERE cluster = ?", cluster_id)
            if held and held["owner"] != owner and held["expires_at"] > now.timestamp():
                raise failures.lease_held(cluster_id, held["owner"], datetime.fromtimestamp(held["expires_at"], UTC))
            values = cluster_id, owner, expires_at.timestamp()
            self._database.change("INSERT OR REPLACE INTO leases VALUES (?, ?, ?)", *values)

    def renew(self, cluster_id: str, owner: str, *, expires_at: datetime) -> None:
        statement = "UPDATE leases SET expires_at = ? WHERE cluster = ? AND owner = ?"
        if not self._database.change(statement, expires_at.timestamp(), cluster_id, owner):
            raise failures.lease_lost(cluster_id, owner)

    def release(self, cluster_id: str, owner: str) -> None:
        self._database.change("DELETE FROM leases WHERE cluster = ? AND owner = ?", cluster_id, owner)


class SqliteFreshnessNotes:
    def __init__(self, database: Database) -> None:
        self._database = database

    def reported_codes(self) -> dict[str, tuple[str, ...]]:
        rows = self._database.rows("SELECT cluster, codes FROM freshness WHERE codes != '[]'")
        return {row["cluster"]: tuple(json.loads(row["codes"])) for row in rows}

    def announcements(self) -> dict[str, Announcements]:
        rows = self._database.rows("SELECT cluster, announcements FROM freshness WHERE announcements IS NOT NULL")
        return {row["cluster"]: Announcements.model_validate_json(row["announcements"]) for row in rows}

    def remember(self, cluster_id: str, codes: tuple[str, ...], announcements: Announcements | None = None) -> None:
        if not codes and not announcements:
            self._database.change("DELETE FROM freshness WHERE cluster = ?", cluster_id)
            return
        values = cluster_id, json.dumps(codes), announcements.model_dump_json() if announcements else None
        self._database.change("INSERT OR REPLACE INTO freshness VALUES (?, ?, ?)", *values)


def _run_item(row: Row) -> items.Item:
    spec: items.Item = {"spec": {"S": row["spec"]}} if row["spec"] else {}
    return {name: {"S": text} for name, text in json.loads(row["record"]).items()} | spec


class SqliteRuns:
    """A row's `record` has the attributes of a run's item in DynamoDB, so that both are parsed alike."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def _find(self, cluster_id: str, run_id: str) -> RunRecord | None:
        row = self._database.row("SELECT record, spec FROM runs WHERE cluster = ? AND id = ?", cluster_id, run_id)
        return items.run_from(_run_item(row)) if row else None

    def _store(self, record: RunRecord) -> None:
        attributes = {"record": record.model_dump_json(exclude={"outcome"})}
        attributes |= {f"{items.BOUND}{name}": digest for name, digest in record.bound.items()}
        if record.direction:
            attributes[items.DIRECTION] = record.direction
        if record.outcome:
            attributes["outcome"] = record.outcome.model_dump_json()
        values = record.cluster_id, record.run_id, _sortable(record.started_at), json.dumps(attributes), record.spec
        self._database.change("INSERT OR REPLACE INTO runs VALUES (?, ?, ?, ?, ?)", *values)

    def _update(
        self, cluster_id: str, run_id: str, changes: Callable[[RunRecord], Mapping[str, object]]
    ) -> RunRecord | None:
        with self._database.transaction():
            record = self._find(cluster_id, run_id)
            if record is not None:
                record = record.model_copy(update=changes(record))
                self._store(record)
        return record

    def open(self, record: RunRecord) -> None:
        with self._database.transaction():
            if self._find(record.cluster_id, record.run_id) is None:
                self._store(record)

    def reopen(self, record: RunRecord, *, was: RunRecord) -> bool:
        with self._database.transaction():
            current = self._find(record.cluster_id, record.run_id) or was
            unchanged = (current.execution, current.outcome is None) == (was.execution, was.outcome is None)
            if unchanged:
                self._store(record)
        return unchanged

    def ask(self, cluster_id: str, run_id: str, question: ApprovalRequest | None) -> None:
        self._update(cluster_id, run_id, lambda record: {} if record.outcome else {"question": question})

    def bind(self, cluster_id: str, run_id: str, name: str, sha256: str) -> None:
        self._update(cluster_id, run_id, lambda record: {"bound": record.bound | {name: sha256}})

    def settle(self, cluster_id: str, run_id: str, direction: Direction) -> Direction | None:
        settled = self._update(cluster_id, run_id, lambda record: {"direction": record.direction or direction})
        return settled.direction if settled else None

    def progress(self, cluster_id: str, run_id: str, progress: Progress) -> None:
        self._update(cluster_id, run_id, lambda _: {"progress": progress})

    def note(self, cluster_id: str, run_id: str, decision: RunDecision) -> None:
        values = cluster_id, run_id, _sortable(decision.at), decision.model_dump_json()
        self._database.change("INSERT INTO decisions VALUES (?, ?, ?, ?)", *values)

    def decisions(self, cluster_id: str, run_id: str) -> tuple[RunDecision, ...]:
        query = "SELECT decision FROM decisions WHERE cluster = ? AND run = ? ORDER BY at"
        return tuple(RunDecision.model_validate_json(row[0]) for row in self._database.rows(query, cluster_id, run_id))

    def close(self, outcome: Outcome) -> None:
        with self._database.transaction():
            record = self._find(outcome.cluster_id, outcome.run_id) or items.record_of(outcome)
            self._store(items.with_outcome(record, outcome))

    def get(self, cluster_id: str, run_id: str) -> RunRecord:
        record = self._find(cluster_id, run_id)
        if record is None:
            raise failures.run_unknown(cluster_id, run_id)
        return record

    def expire(self, now: datetime) -> None:
        """Remove the runs and decisions that DynamoDB's time to live would."""
        oldest = _sortable(now - items.RUN_TTL)
        self._database.change("DELETE FROM runs WHERE started_at < ?", oldest)
        self._database.change("DELETE FROM decisions WHERE at < ?", oldest)

    def list(
        self, cluster_id: str, limit: int, *, after: tuple[datetime, str] | None = None
    ) -> builtins.list[RunRecord]:
        before = (_sortable(after[0]), after[1]) if after else ("~", "")
        query = (
            "SELECT record, spec FROM runs WHERE cluster = ? AND (started_at, id) < (?, ?)"
            " ORDER BY started_at DESC, id DESC LIMIT ?"
        )
        rows = self._database.rows(query, cluster_id, *before, limit)
        return [record for row in rows if (record := items.readable_run(_run_item(row)))]
