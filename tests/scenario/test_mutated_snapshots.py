"""Randomly damaged snapshots: each is either refused with a clear error or also accepted by etcd's own restore.

Half of the cases have a recomputed hash trailer, so only the reader's structural checks can detect the damage. Every
accepted snapshot is restored with etcdutl, and some are compared with an etcd started on the result.
"""

import io
import shutil
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pytest

from builders.bolt_writer import SMALL_BUCKETS, BoltWriter, Items, delete, etcd_buckets, put, with_checksum
from builders.compression import compress_snapshot
from builders.mutations import mutate
from builders.real_etcd import DATA, real_snapshot, restore, running_etcd
from holdfast.backup.inspect import inspect_file, unpack_stream
from holdfast.errors import DamagedError
from holdfast.models.backup import Compression
from holdfast.models.database import DatabaseSummary

CASES_PER_BATCH = 100
ETCD_STARTS_PER_BATCH = 2
OUTCOMES = {
    "sound",
    "snapshot_bucket_missing",
    "snapshot_compression_invalid",
    "snapshot_empty",
    "snapshot_hash_mismatch",
    "snapshot_hash_missing",
    "snapshot_meta_invalid",
    "snapshot_page_invalid",
    "snapshot_record_invalid",
    "snapshot_truncated",
}
SECONDS_PER_CASE = 10  # CPU time; a case normally takes a few milliseconds


# Builds a damaged snapshot from a seed.
type Make = Callable[[int], bytes]


@cache
def small_database() -> bytes:
    """About 300 KB: branches over leaves, overflow pages, deletions, leases, inline buckets, free pages."""
    records: Items = []
    for number in range(2, 260):
        key = b"/registry/%s/team-%d/name-%d" % (b"secrets" if number % 3 else b"pods", number % 5, number % 90)
        big = number % 50 == 0
        value = b"k8s:enc:aescbc:v1:key1:" + bytes([number % 256]) * (9_000 if big else number * 3)
        records.append(delete(number, key) if number % 11 == 0 else put(number, key, value, lease=number % 4))
    return BoltWriter(per_leaf=6, per_branch=9).database(etcd_buckets(records), inline=SMALL_BUCKETS, free=3)


FRAME_BYTES = 40_000


def plain(seed: int) -> bytes:
    return mutate(seed, with_checksum(small_database()))


def plain_resigned(seed: int) -> bytes:
    return with_checksum(mutate(seed, small_database()))


@cache
def sound_compressed(compression: Compression) -> bytes:
    return compress_snapshot(with_checksum(small_database()), FRAME_BYTES, compression)[0]


def compressed(seed: int) -> bytes:
    return mutate(seed, sound_compressed("zstd"))


def gzipped(seed: int) -> bytes:
    return mutate(seed, sound_compressed("gzip"))


def gzipped_at_its_end(seed: int) -> bytes:
    """Damage the last gzip member and the frame table, which must neither go unnoticed nor hide other damage."""
    sound = sound_compressed("gzip")
    return sound[:-600] + mutate(seed, sound[-600:])


def resigned_then_compressed(seed: int) -> bytes:
    return compress_snapshot(plain_resigned(seed), FRAME_BYTES)[0]


def resigned_then_gzipped(seed: int) -> bytes:
    return compress_snapshot(plain_resigned(seed), FRAME_BYTES, "gzip")[0]


def real_compressed(seed: int) -> bytes:
    return mutate(seed, (DATA / "kubeadm-a.db.zst").read_bytes())


def real_resigned(seed: int) -> bytes:
    return with_checksum(mutate(seed, real_snapshot("b")[:-32]))


@contextmanager
def no_hang() -> Iterator[None]:
    """Limit CPU time, so that a busy machine does not look like a hang. The suite's timeout catches blocking."""

    def stop(*_: object) -> None:
        raise AssertionError(f"still reading after {SECONDS_PER_CASE} seconds")

    previous_handler = signal.signal(signal.SIGPROF, stop)
    signal.setitimer(signal.ITIMER_PROF, SECONDS_PER_CASE)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, previous_handler)


def outcome(path: Path) -> DatabaseSummary | str:
    try:
        with no_hang():
            return inspect_file(path)
    except DamagedError as error:
        return error.code if error.message and error.hint else f"{error.code} without words"


def restore_with_etcdutl(snapshot: bytes, directory: Path) -> Path | None:
    """Return the data directory that etcdutl restores from the snapshot, or None if it refuses."""
    directory.mkdir()
    raw = io.BytesIO(snapshot)
    if not snapshot.startswith(bytes(8)):  # a database starts with the id of page 0
        unpack_stream([snapshot], raw := io.BytesIO())
    (directory / "snapshot.db").write_bytes(raw.getvalue())
    result = restore(directory / "snapshot.db", directory / "data")
    return None if result.returncode else directory / "data"


def run_batch(make: Make, seeds: range, directory: Path) -> Counter[str]:
    """Return how often each outcome occurred, including "sound"."""
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        snapshot = make(seed)
        path = directory / "case"
        path.write_bytes(snapshot)
        found = outcome(path)
        outcomes["sound" if isinstance(found, DatabaseSummary) else found] += 1
        if isinstance(found, DatabaseSummary):
            data_dir = restore_with_etcdutl(snapshot, directory / f"seed-{seed}")
            assert data_dir, f"accepted {make.__name__}({seed}), which etcdutl snapshot restore refuses"
            if outcomes["sound"] <= ETCD_STARTS_PER_BATCH:
                with running_etcd(data_dir) as etcd:
                    assert (found.hash_kv, found.live_keys) == (etcd.hash_kv(), len(etcd.live_keys()))
            shutil.rmtree(data_dir)
    return outcomes


def batch_of(make: Make, number: int, directory: Path) -> Counter[str]:
    outcomes = run_batch(make, range(number * CASES_PER_BATCH, (number + 1) * CASES_PER_BATCH), directory)
    assert outcomes.keys() <= OUTCOMES
    return outcomes


@pytest.mark.parametrize("number", range(2))
@pytest.mark.parametrize("make", [plain, compressed])
def test_damage_with_the_original_trailer_is_accepted_only_if_etcd_accepts_it(
    make: Make, number: int, tmp_path: Path
) -> None:
    outcomes = batch_of(make, number, tmp_path)
    assert outcomes["sound"] < 10  # damage outside the content: the frame table or an unused header flag
    assert outcomes["snapshot_hash_mismatch"] > 5


@pytest.mark.parametrize("number", range(5))
def test_damage_with_a_recomputed_trailer_is_accepted_only_if_etcd_accepts_it(number: int, tmp_path: Path) -> None:
    outcomes = batch_of(plain_resigned, number, tmp_path)
    assert outcomes["snapshot_page_invalid"] > 20
    assert outcomes["sound"] > 10


@pytest.mark.parametrize("make", [gzipped, gzipped_at_its_end])
def test_damage_to_gzip_members_is_accepted_only_if_etcd_accepts_it(make: Make, tmp_path: Path) -> None:
    """Each gzip member has its own checksum, which detects damage before the database's hash does."""
    outcomes = batch_of(make, 0, tmp_path)
    assert outcomes["snapshot_compression_invalid"] > 40
    assert outcomes["sound"] < 60  # the extra field, the timestamp or the OS byte


@pytest.mark.exhaustive
@pytest.mark.parametrize(("make", "number"), [(resigned_then_compressed, 5), (resigned_then_gzipped, 6)])
def test_damage_before_compression_is_accepted_only_if_etcd_accepts_it(make: Make, number: int, tmp_path: Path) -> None:
    outcomes = batch_of(make, number, tmp_path)
    assert outcomes["snapshot_page_invalid"] > 20
    assert outcomes["sound"] > 10


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("make", "code"), [(real_compressed, "snapshot_compression_invalid"), (real_resigned, "sound")]
)
def test_damage_to_a_real_snapshot_is_accepted_only_if_etcd_accepts_it(make: Make, code: str, tmp_path: Path) -> None:
    assert run_batch(make, range(50), tmp_path)[code] > 10


def test_base_snapshots_are_valid_before_mutation(tmp_path: Path) -> None:
    forms = [with_checksum(small_database()), sound_compressed("zstd"), sound_compressed("gzip")]
    for number, snapshot in enumerate(forms):
        path = tmp_path / "case"
        path.write_bytes(snapshot)
        assert isinstance(outcome(path), DatabaseSummary)
        assert restore_with_etcdutl(snapshot, tmp_path / str(number))
