"""Measure `holdfast snapshot salvage`: a generated base, and five full log files of a busy cluster.

python -m bench.salvage [--mb 1000] [--log-mb 64]     needs about three times the base's size on disk

Each salvage runs in a new process. The second base has the same size, but ten times as many keys. In the
scans, the base is a member's database that has lost both meta pages.
"""

import argparse
import json
import multiprocessing
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import islice
from pathlib import Path

from bench import database
from bench.command import describe_machine
from bench.continuous_merge import BUSY_EVENTS_PER_MINUTE, Figures, busy_events, peak_mb
from bench.problem import BenchError
from builders.wal_writer import WalWriter, delete_request, put_request
from holdfast.backup.data_folders import salvage_folders
from holdfast.backup.download import write_database
from holdfast.backup.inspect import open_file
from holdfast.continuous.rules.incident_text import salvage_command
from holdfast.continuous.salvaged_points import salvage_history, salvage_incidents
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import Event, put_event
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.writer import write_snapshot
from holdfast.models.continuous import RecoveryTarget

FILES = 5
_OVERLAP = 8  # the log starts with the base's last revisions
_RECORD_OVERHEAD_BYTES = 110
_DELETED = b"/registry/configmaps/bench/deleted"
_EVENTS_PER_RENEWAL = max(BUSY_EVENTS_PER_MINUTE // 120, 1)  # half of the events are Leases, so one a second


def measure(megabytes: int, log_bytes: int) -> dict[str, Figures]:
    with tempfile.TemporaryDirectory(prefix="salvage-") as name:
        folder = Path(name)
        database.write_snapshot(folder / "base.db", megabytes * 10**6)
        figures = {"base_alone": _run(folder, 0), "five_files": _run(folder, log_bytes)}
        figures["point"] = _run(folder, log_bytes, has_point=True)
        figures["list"] = _run(folder, log_bytes, is_listed=True)
        figures["scan"] = _run(folder, log_bytes, is_damaged=True)
        _write_small_keys(folder / "base.db", 10 * int(figures["five_files"]["keys"]), megabytes * 10**6)
        figures["ten_times_the_keys"] = _run(folder, log_bytes)
        return figures | {"scan_ten_times_the_keys": _run(folder, log_bytes, is_damaged=True)}


def _write_small_keys(path: Path, count: int, size: int) -> None:
    digits = max(size // count - _RECORD_OVERHEAD_BYTES, 10)
    events = (
        put_event(b"/registry/configmaps/namespace-%d/configuration-%d" % (n % 500, n), b"%0*d" % (digits, n), n)
        for n in range(count + 1, 1, -1)
    )
    with path.open("w+b") as file:
        write_snapshot(file, (each.record for each in events), revision=count + 1)


def _run(
    folder: Path, log_bytes: int, *, is_damaged: bool = False, has_point: bool = False, is_listed: bool = False
) -> Figures:
    with open_file(folder / "base.db") as snapshot:
        head, leaves = read_head(snapshot.source), BoltFile(snapshot.source).leaves(b"key")
        records = (data[start:end] for data, elements in leaves for _, start, end in reversed(elements))
        newest = [Event(0, 0, False, each) for each in islice(records, _OVERLAP)]
    log = WalWriter(index=max(head.consistent_index - _OVERLAP, 0))
    log.append(*(put_request(each.key, each.value) for each in reversed(newest)))
    revision = _fill(log, head.revision, log_bytes) if log_bytes else head.revision
    with tempfile.TemporaryDirectory(dir=folder) as wal:
        for name, content in log.files().items():
            Path(wal, name).write_bytes(content)
        if is_damaged:
            with (folder / "base.db").rename(Path(wal, "db")).open("r+b") as file:
                file.write(bytes(2 * head.page_size))
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            if is_listed:
                figures = pool.submit(_list_incidents, Path(wal), folder / "base.db").result()
            elif has_point:
                figures = pool.submit(_salvage_point, Path(wal), folder / "base.db", revision).result()
            else:
                base = None if is_damaged else folder / "base.db"
                figures = pool.submit(_salvage, Path(wal), base, revision).result()
    return {"keys": head.revision - 1, "entries": revision - head.revision} | figures


def _fill(log: WalWriter, after: int, file_bytes: int) -> int:
    """Append the transactions of an API server until the files are full, and return the last revision."""
    modified: dict[bytes, int] = {}
    files, events = 1, busy_events(after)
    while True:
        event = next(events)
        if b"-new-" not in event.key and event.revision % _EVENTS_PER_RENEWAL == 0:
            event = _renewal(event.revision, after)
        if event.deleted:
            log.append(delete_request(event.key))
        else:
            log.append(put_request(event.key, event.value, if_modified=modified.get(event.key, 0)))
            modified[event.key] = event.revision
        if log.size >= file_bytes:
            if files == FILES:
                log.append(put_request(_DELETED, b"{}"), delete_request(_DELETED))
                return event.revision + 2
            files += 1
            log.cut()


def _renewal(revision: int, first: int) -> Event:
    at = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=(revision - first) / BUSY_EVENTS_PER_MINUTE)
    lease = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": "kube-scheduler"},
        "spec": {"renewTime": str(at)},
    }
    return put_event(b"/registry/leases/kube-system/kube-scheduler", json.dumps(lease).encode(), revision)


def _salvage_point(wal: Path, base: Path, revision: int) -> Figures:
    """Find the log's last deletion, and write the state before it."""
    started = time.process_time()
    with salvage_history([wal], base, RecoveryTarget(before_deletion="configmap/deleted")) as (point, history):
        write_database(wal / "out.db", history.pages(point.revision))
    if point.revision != revision - 1:
        raise BenchError(f"the point is not at revision {revision - 1}: {point}")
    return {"cpu_seconds": round(time.process_time() - started, 1), "peak_mb": peak_mb()}


def _list_incidents(wal: Path, base: Path) -> Figures:
    started = time.process_time()
    report = salvage_incidents([wal], base, partial(salvage_command, "wal"), limit=20)
    if not any("configmap/deleted" in each.summary for each in report.incidents):
        raise BenchError(f"the list lacks the log's last deletion: {report}")
    return {"cpu_seconds": round(time.process_time() - started, 1), "peak_mb": peak_mb()}


def _salvage(wal: Path, base: Path | None, revision: int) -> Figures:
    started = time.process_time()
    with salvage_folders([wal], base, best_effort=base is None) as salvaged:
        write_database(wal / "out.db", salvaged.pages)
    if salvaged.report.revision != revision:
        raise BenchError(f"the salvage did not reach revision {revision}: {salvaged.report}")
    return {"cpu_seconds": round(time.process_time() - started, 1), "peak_mb": peak_mb()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mb", type=int, default=1000, help="size of the base (default 1000)")
    parser.add_argument("--log-mb", type=int, default=64, help="size of each log file (default 64)")
    arguments = parser.parse_args()
    print(json.dumps({"machine": describe_machine()} | measure(arguments.mb, arguments.log_mb * 10**6), indent=2))


if __name__ == "__main__":
    main()
