"""An in-memory fleet with a month of successful, failed, damaged and missed backups, and a running restore."""

import math
from datetime import UTC, datetime, timedelta
from typing import Any

from builders import changes
from builders.backup_store import BackupStore, backup_store
from builders.drills import drill_record
from builders.fake_nodes import nodes_spec
from builders.runs import failed, run_record, succeeded
from builders.services import MemoryServices
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.rules.catalog_key import catalog_key
from holdfast.common.naming import parse_backup_id
from holdfast.models.backup import BackupEntry
from holdfast.models.run import Figures

NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
NIGHTLY = {"cron": "0 3 * * *", "flexible_minutes": 0}
DAYS = 30


def fleet(healthy: int = 5) -> MemoryServices:
    """Return a fleet of `healthy` healthy clusters and three with problems.

    prod-1, the first healthy cluster, has a running restore. late-1 has had no backup for three nights, damaged-1 had a
    damaged backup 12 days ago, and new-1 was never backed up.
    """
    names = [f"prod-{number}" for number in range(1, healthy + 1)]
    others = ["late-1", "damaged-1", "new-1"]
    store = backup_store(*(nodes_spec(name, schedule=NIGHTLY) for name in (*names, *others)))
    for index, name in enumerate(names):
        add_nightly_backups(store, name, cluster_index=index)
        _add_drill(store, name, restore_seconds=9.0 + index % 7)
    add_nightly_backups(store, "late-1", until=4)
    for nights_ago in (3, 2, 1):
        _add_failed_run(store, "late-1", NOW.replace(hour=3) - timedelta(days=nights_ago - 1))
    add_nightly_backups(store, "damaged-1", damaged=(12,), missed=(20, 19))
    _add_drill(store, "damaged-1", result="inconclusive")
    store.services.clock.now = NOW
    if healthy:
        changes.begin(store.services, started_at=NOW - timedelta(minutes=2))
        changes.record_approval(store.services)
        changes.set_progress(store.services, "Restore", 1, 4)
        changes.record_step(store.services, "stop-api")
        changes.record_step(store.services, "fetch", nodes=("n1", "n2"))
        changes.record_step(store.services, "fetch", nodes=("n3",), status="started")
    return store.services


def add_nightly_backups(
    store: BackupStore,
    cluster: str,
    *,
    cluster_index: int = 0,
    until: int = 1,
    damaged: tuple[int, ...] = (),
    missed: tuple[int, ...] = (),
) -> None:
    """Add a verified backup for each night up to `until`. Nights are counted backwards, and 1 is the latest."""
    for nights_ago in range(DAYS, until - 1, -1):
        if nights_ago in missed:
            continue
        moment = NOW.replace(hour=3, minute=cluster_index % 50) - timedelta(days=nights_ago - 1)
        size = int(380e6 + 9e6 * cluster_index + (DAYS - nights_ago) * 1.2e6 + 4e6 * math.sin(nights_ago))
        backup = store.put(cluster, moment, raw_size=size)
        if nights_ago in damaged:
            _mark_damaged(store, cluster, backup, size)
            continue
        run = f"{cluster}-{backup}"
        figures = Figures(
            raw_size=size, size=size // 9, snapshot_seconds=size / 130e6, verify_seconds=size / 200e6, live_keys=41_207
        )
        duration = timedelta(seconds=round(35 + size / 4e7 + 5 * math.cos(nights_ago)))
        ids = {"cluster_id": cluster, "backup_id": backup, "started_at": moment}
        store.services.runs.open(run_record(run, **ids))
        store.services.runs.close(succeeded(run, **ids, finished_at=moment + duration, figures=figures))


def _add_drill(store: BackupStore, cluster: str, **changes: Any) -> None:
    newest = list_backups(store.services.bucket, cluster)[0]
    write_record(store.services.bucket, drill_record(cluster, newest.backup_id, NOW.replace(hour=4), **changes))


def _add_failed_run(store: BackupStore, cluster: str, moment: datetime) -> None:
    run = f"{cluster}-{moment:%Y%m%dT%H%M%SZ}-r-1a2b3c"
    ids: dict[str, Any] = {"cluster_id": cluster, "backup_id": None, "started_at": moment}
    store.services.runs.open(run_record(run, **ids))
    store.services.runs.close(failed(run_id=run, **ids, finished_at=moment + timedelta(seconds=31)))


def _mark_damaged(store: BackupStore, cluster: str, backup: str, raw_size: int) -> None:
    taken_at, kind = parse_backup_id(backup)
    entry = BackupEntry(
        cluster_id=cluster,
        backup_id=backup,
        kind=kind,
        taken_at=taken_at,
        size=100,
        state="damaged",
        raw_size=raw_size,
    )
    bucket = store.services.bucket
    bucket.remove([info.key for info in bucket.list(f"{cluster}/catalog/{backup}.")])
    bucket.put(catalog_key(entry), b"")
