"""Writing the audit trail.

Failing to write a record never fails the action that it describes. The error is logged, and reports show the gap.

For the audit trail to record that you ran `cluster apply`, `cluster remove` or `access apply`, you need `s3:PutObject`
on `_evidence/configuration/*`, and `kms:GenerateDataKey` on the snapshots key. `RegistrarPolicy` has both.

S3 replicates only what is written after the copies were set up, and their expiry rule removes it again. Each backup
writes its cluster's file. A stack with copies writes the newest record of every other file again each hour: the access
file, and a cluster that has no recent backup at the top of this bucket. The keys stay, so the trail does not grow.
"""

import hashlib
import json
import logging
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import Any

from pydantic import BaseModel

from holdfast.common.naming import cluster_file_key
from holdfast.errors import HoldfastError
from holdfast.models.audit import ACCESS, INSTALLATION, Alert, AuditRecord, Configuration, ManualRun
from holdfast.runs.audit.trail import ROOT, TrailEntry, append, entries
from holdfast.runs.rules.recorded_settings import recorded_settings
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
# The label of a record that says that its subject vanished. Other configuration records are labelled with a digest.
_MISSING = "missing"
# Tells a stack that never had an access file from a copy that lacks it. Its name has no time, so it is not a record.
NO_ACCESS_FILE = f"{ROOT}/{Configuration.topic}/{ACCESS}/none.json"
_THREADS = 8


def record(services: Services, entry: AuditRecord, label: str = "record") -> None:
    try:
        append(services.audit_trail, entry, label)
    except HoldfastError as error:
        _LOG.warning("warning: not recorded in the audit trail: %s. See: holdfast explain evidence", error.message)


def caller(services: Services) -> str:
    """Return the caller's ARN, or "" if STS is unreachable."""
    try:
        return services.identity.caller()
    except HoldfastError:
        return ""


def record_configuration(
    services: Services, subject: str, spec: BaseModel | None, *, created: bool = False, recovered: bool = False
) -> None:
    """Record that the caller stored `spec` for `subject`. If `spec` is None, record that `subject` was removed."""
    settings = _settings(spec)
    change = Configuration(
        subject=subject,
        at=_time_after_last_record(services, subject),
        by=caller(services),
        settings=settings,
        created=created,
        recovered=recovered,
    )
    record(services, change, _digest(settings))


def _time_after_last_record(services: Services, subject: str) -> datetime:
    """The last record is what a recovery brings back, so one that a wrong clock has dated must not stay the last."""
    now = services.clock()
    try:
        recorded = entries(services.audit_trail, Configuration, subject)
        last = max((entry.at for entry in recorded), default=now)
    except HoldfastError:  # the caller may be allowed only to write records
        return now
    return last + timedelta(microseconds=1) if last > now else now


def record_if_unrecorded(services: Services, subject: str, spec: BaseModel) -> None:
    """Record a stored spec unless the newest record has it. The command that stored it may have been interrupted."""
    settings = _settings(spec)
    try:
        labels = [entry.label for entry in entries(services.audit_trail, Configuration, subject)]
    except HoldfastError as error:
        _LOG.warning("warning: could not check the audit trail: %s. See: holdfast explain evidence", error.message)
        return
    if labels[-1:] != [_digest(settings)]:
        observed = Configuration(subject=subject, at=services.clock(), settings=settings, observed=True)
        record(services, observed, _digest(settings))


def record_manual_run(services: Services, cluster_id: str, run_id: str, by: str) -> None:
    record(services, ManualRun(subject=cluster_id, at=services.clock(), by=by, run_id=run_id))


def record_alert(services: Services, cluster_id: str, codes: tuple[str, ...]) -> None:
    record(services, Alert(subject=cluster_id, at=services.clock(), codes=codes))


def reconcile(services: Services, installation: BaseModel) -> None:
    """Record any settings that changed without an audit record, and keep the newest records in the stack's copies."""
    # Read the clock first, so that the record of a concurrent change is dated later than the records written here.
    now = services.clock()
    specs, unreadable = services.clusters.readable()
    current = {INSTALLATION: installation, ACCESS: services.access.get()} | {spec.id: spec for spec in specs}
    recorded = {entry.subject: entry.label for entry in entries(services.audit_trail, Configuration)}
    for subject in (current.keys() | recorded.keys()) - unreadable.keys():
        settings = _settings(current.get(subject))
        label = _MISSING if settings is None else _digest(settings)
        if recorded.get(subject, _MISSING) not in (label, _digest(settings)):
            observed = Configuration(subject=subject, at=now, settings=settings, observed=True)
            append(services.audit_trail, observed, label)
    if getattr(installation, "copy_bucket", ""):
        _refresh_for_copies(services)


def _refresh_for_copies(services: Services) -> None:
    """Write the records again from which a recovery would take the settings."""
    trail, in_effect = services.audit_trail, dict[str, str]()
    for entry in entries(trail, Configuration):
        if has_settings(entry):
            in_effect[entry.subject] = entry.key
        elif is_removal(entry) and entry.subject != ACCESS:
            in_effect.pop(entry.subject, None)
    if not expected_subjects(services, ACCESS):
        trail.put(NO_ACCESS_FILE, b"{}")
    recent = services.clock() - timedelta(days=1)

    def refresh(subject: str, key: str) -> None:
        if not any(info.modified > recent for info in trail.list(cluster_file_key(subject))):
            trail.put(key, trail.read(key))

    with ThreadPoolExecutor(max_workers=_THREADS) as pool:
        list(pool.map(refresh, in_effect, in_effect.values()))


def record_missing(services: Services, subject: str) -> None:
    """Record that the table lacks a subject that it should have. Unlike `record`, this raises storage errors."""
    missing = Configuration(subject=subject, at=services.clock(), settings=None, observed=True)
    append(services.audit_trail, missing, _MISSING)


def expected_subjects(services: Services, subject: str = "") -> set[str]:
    """Return the subjects that were stored and not removed on purpose, using only LIST calls.

    No command removes the access file, so it is expected once it has any record.
    """
    newest = {entry.subject: entry for entry in entries(services.audit_trail, Configuration, subject)}
    return {name for name, entry in newest.items() if name == ACCESS or not is_removal(entry)}


def recorded_labels(services: Services, kind: type[AuditRecord], subject: str) -> set[str]:
    """Return the labels that were passed to `record` for a subject, using only LIST calls."""
    return {entry.label for entry in entries(services.audit_trail, kind, subject)}


def is_removal(entry: TrailEntry) -> bool:
    """Return whether a configuration record says that its subject was removed on purpose."""
    return entry.label == _digest(None)


def has_settings(entry: TrailEntry) -> bool:
    return entry.label != _MISSING and not is_removal(entry)


def _settings(spec: BaseModel | None) -> dict[str, Any] | None:
    return None if spec is None else recorded_settings(spec)


def _digest(settings: dict[str, Any] | None) -> str:
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()[:16]
