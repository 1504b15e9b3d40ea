"""Measure what changing objects cost: the history that each backup stores, and a diff of two snapshot files."""

import hashlib
import os
import resource
import subprocess
import sys
import time
from itertools import batched
from pathlib import Path

from bench.catalogue import generate_backups
from bench.database import write_snapshot
from bench.problem import BenchError
from builders.services import START
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.sorted_file import SortedFile, write_sorted
from holdfast.common.naming import OBJECT_HISTORY, backup_key
from holdfast.objects.history import newest_history, write_history
from holdfast.objects.index import Entry, digest_of

CLUSTER = "prod-1"
CHANGING_OBJECTS, DIFF_OBJECTS, BYTES_PER_OBJECT = 2000, 100_000, 3040
# The last commit whose `snapshot diff` hashed and sorted every key of both files.
BASELINE = "0b74cdb6"
_ROOT, _SOURCE = Path(__file__).parents[1], "layers/holdfast/src"
_ROUNDS = 2


def measure_history(retained: int) -> dict[str, float]:
    """Fill the history, then take half as many backups again, each of which displaces the oldest."""
    ids = sorted(entry.backup_id for entry in generate_backups(CLUSTER, retained + max(retained // 2, 1), START))
    bucket = MemoryBucket()
    for batch in batched(enumerate(ids[:retained]), 100, strict=False):
        indexes = {backup: _index(number) for number, backup in batch}
        write_history(bucket, CLUSTER, newest_history(bucket, CLUSTER, ids[: batch[0][0]]), indexes, set(ids))
    sizes, seconds, files = [], [], 0
    for number in range(retained, len(ids)):
        indexes, existing = {ids[number]: _index(number)}, set(ids[number - retained + 1 : number + 1])
        started = time.process_time()
        base = newest_history(bucket, CLUSTER, existing, skip_damaged=True)
        write_history(bucket, CLUSTER, base, indexes, existing)
        seconds.append(time.process_time() - started)
        sizes.append(bucket.head(backup_key(CLUSTER, ids[number], OBJECT_HISTORY)).size / 1e6)
        files = max(files, len(base.files) if base else 0)
    return {
        "backups": retained,
        "mean_mb": round(sum(sizes) / len(sizes), 2),
        "largest_mb": round(max(sizes), 2),
        "mean_cpu_seconds": round(sum(seconds) / len(seconds), 2),
        "largest_cpu_seconds": round(max(seconds), 2),
        "most_files": files,
    }


def _index(backup: int) -> SortedFile:
    """Return an index in which every object has a new version."""
    revisions = enumerate(range(backup * CHANGING_OBJECTS, (backup + 1) * CHANGING_OBJECTS))
    entries = (Entry(b"/registry/minions/n%05d" % n, at, 9000, digest_of(b"%d" % at), n + 1) for n, at in revisions)
    bucket = MemoryBucket()
    write_sorted(bucket, "index", map(Entry.to_line, entries), str)
    return SortedFile(bucket, "index", bucket.head("index").size)


def measure_diff(folder: Path, objects: int = DIFF_OBJECTS) -> dict[str, float]:
    """Time `holdfast snapshot diff` now and at BASELINE. One object in a thousand is missing from the second file."""
    old, new = folder / "old.db", folder / "new.db"
    write_snapshot(old, objects * BYTES_PER_OBJECT)
    write_snapshot(new, objects * BYTES_PER_OBJECT, omit_every=1000)
    archive = subprocess.run(["git", "archive", BASELINE, _SOURCE], cwd=_ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise BenchError(f"this clone lacks commit {BASELINE}; run git fetch --unshallow")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    arguments = ("snapshot", "diff", str(old), str(new))
    rounds = [(_run(_ROOT, *arguments), _run(folder, *arguments)) for _ in range(_ROUNDS)]
    if any(now[1] != before[1] for now, before in rounds):
        raise BenchError(f"the diff differs from that of {BASELINE}")
    now_s, before_s = (min(each[side][0] for each in rounds) for side in (0, 1))
    started = time.process_time()
    for path in (old, new):
        with path.open("rb") as file:
            hashlib.file_digest(file, "sha256")
        path.unlink()
    return {
        "objects": objects,
        "cpu_seconds": round(now_s, 2),
        "baseline_cpu_seconds": round(before_s, 2),
        "ratio": round(now_s / before_s, 2),
        "sha256_ratio": round((time.process_time() - started) / before_s, 2),
        "startup_ratio": round(_run(_ROOT, "snapshot", "diff", "--help")[0] / before_s, 2),
    }


def _run(tree: Path, *arguments: str) -> tuple[float, bytes]:
    """Run the command line of a source tree. Return its CPU time and output."""
    command = [str(Path(sys.executable).with_name("holdfast")), *arguments]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    output = subprocess.check_output(command, env=os.environ | {"PYTHONPATH": str(tree / _SOURCE)})
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, output
