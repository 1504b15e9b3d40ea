"""Storage of the audit trail: `_evidence/<topic>/<subject>/<time>.<label>.json` in the stack's snapshots bucket.

The key contains enough information to decide from a listing whether a record needs to be read.

Reports are built from the cluster's `runs/`, `drills/`, `proofs/` and `reveals/`, and from the audit trail under
`_evidence/` in the stack's snapshots bucket. The audit trail records every version of the cluster files, the access
file and the stack's keys. It also records removals, alerts, reviews, issued reports and the authors of manual backups.
Retention removes none of these.

If a record cannot be written, the command still succeeds, with a warning. An hourly check records such changes as
"detected afterwards".
"""

import re
from collections.abc import Iterable, Iterator
from concurrent.futures import Executor
from dataclasses import dataclass, field
from datetime import datetime

from pydantic import TypeAdapter, ValidationError

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter, read_or_none
from holdfast.models.audit import AuditRecord

ROOT = "_evidence"
_KEY = re.compile(rf"{ROOT}/[^/]+/([^/]+)/([0-9]{{8}}T[0-9]{{6}}\.[0-9]{{6}}Z)\.([\w-]+)\.json")


@dataclass(frozen=True)
class TrailEntry:
    key: str
    subject: str
    at: datetime
    label: str


def append(trail: ObjectWriter, record: AuditRecord, label: str = "record") -> None:
    key = f"{ROOT}/{record.topic}/{record.subject}/{record.at:%Y%m%dT%H%M%S.%fZ}.{label}.json"
    trail.put(key, record.model_dump_json().encode())


def entries(trail: ObjectReader, kind: type[AuditRecord], subject: str = "") -> Iterator[TrailEntry]:
    """Yield the entries of one or all subjects, oldest first within each subject."""
    for info in trail.list(f"{ROOT}/{kind.topic}/{subject}/" if subject else f"{ROOT}/{kind.topic}/"):
        if match := _KEY.fullmatch(info.key):
            yield TrailEntry(info.key, match[1], datetime.fromisoformat(match[2]), match[3])


@dataclass
class Loader:
    """Reads JSON records in parallel, and collects the keys of invalid ones for the report."""

    pool: Executor
    unreadable: list[str] = field(default_factory=list)

    def load[T](self, reader: ObjectReader, kind: type[T], keys: Iterable[str]) -> list[T]:
        adapter = TypeAdapter(kind)
        records = []
        for key, body in self.pool.map(lambda key: (key, read_or_none(reader, key)), keys):
            try:
                records += [] if body is None else [adapter.validate_json(body)]
            except ValidationError:
                self.unreadable.append(f"{key}: invalid record")
        return records
