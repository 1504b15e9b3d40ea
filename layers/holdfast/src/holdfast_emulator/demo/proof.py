"""Prove that the downloaded snapshot restores, and that the restored member matches the source."""

import time
from dataclasses import dataclass
from pathlib import Path

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.backup.inspect import inspect_file
from holdfast.errors import DamagedError
from holdfast.models.backup import Manifest, VerificationReport
from holdfast_emulator.demo.figures import Comparison
from holdfast_emulator.etcd_cluster import LocalEtcd, restore_throwaway


@dataclass(frozen=True)
class ComparisonResult:
    comparison: Comparison
    seconds: float


def restore_and_compare(
    snapshot: Path, folder: Path, source: EtcdCluster, manifest: Manifest, report: VerificationReport
) -> ComparisonResult:
    """Restore the snapshot, measure the time until the member is healthy, and compare it with the source.

    Raises DamagedError `demo_mismatch`.
    """
    started = time.monotonic()
    with restore_throwaway(snapshot, folder) as restored:
        seconds = time.monotonic() - started
        comparison = _compare(snapshot, source, manifest.source.endpoint, restored, report)
    if comparison.differences:
        raise DamagedError(
            "demo_mismatch", "; ".join(comparison.differences), hint="the backup differs from its source"
        )
    return ComparisonResult(comparison, round(seconds, 2))


def _compare(
    snapshot: Path, source: EtcdCluster, source_endpoint: str, restored: LocalEtcd, report: VerificationReport
) -> Comparison:
    database = inspect_file(snapshot)
    if database.hash_kv is None:
        raise DamagedError("demo_mismatch", "the snapshot was taken in the middle of a compaction: it has no HashKV")
    revision = database.hash_kv.revision
    throwaway, endpoint = restored.client(), restored.endpoints[0]
    return Comparison(
        revision=revision,
        hash_file=database.hash_kv,
        hash_source=source.hash_kv(source_endpoint, revision),
        hash_restored=throwaway.hash_kv(endpoint, revision),
        keys_verified=report.database.live_keys,
        keys_file=database.live_keys,
        keys_source=source.key_count(source_endpoint, "", revision=revision),
        keys_restored=throwaway.key_count(endpoint, "", revision=revision),
    )
