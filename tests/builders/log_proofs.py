"""Run the Compare state for a cluster with a continuous log."""

import tempfile
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

from builders.continuous_log import CLUSTER, LoggedCluster
from holdfast.catalogue.catalog import load_manifest
from holdfast.continuous.proof import compare_backup
from holdfast.continuous.rules.proof import proof_key
from holdfast.models.comparison import CompareState
from holdfast.models.log_status import LogProof
from holdfast.models.run import BackupRun
from holdfast.runs.services import Services


def first_state(services: Services, backup: str) -> CompareState:
    manifest, _ = load_manifest(services.reader, CLUSTER, backup)
    started_at = services.runs.get(CLUSTER, manifest.run_id).started_at
    run = BackupRun(
        run_id=manifest.run_id, cluster_id=CLUSTER, backup_id=backup, kind=manifest.kind, started_at=started_at
    )
    return CompareState(run=run, plan_sha256=manifest.plan_sha256)


def poll(services: Services, state: CompareState) -> CompareState:
    with tempfile.TemporaryDirectory() as folder:
        return CompareState.model_validate_json(compare_backup(services, state, Path(folder)).model_dump_json())


def compare(cluster: LoggedCluster, backup: str, on_wait: Callable[[timedelta], object] | None = None) -> CompareState:
    """Poll until the state is done. By default, each wait ends with a capture."""
    state = poll(cluster.services, first_state(cluster.services, backup))
    while state.pending:
        (on_wait or cluster.capture)(timedelta(seconds=state.pending.wait_s))
        state = poll(cluster.services, state)
    return state


def proved_backup(cluster: LoggedCluster) -> LogProof:
    """Take a backup, compare it with the log, and return the stored proof."""
    return stored_proof(cluster, cluster.backup(cluster.capture))


def stored_proof(cluster: LoggedCluster, backup: str) -> LogProof:
    return LogProof.model_validate_json(cluster.services.bucket.read(proof_key(CLUSTER, backup)))


def lose_last_write(cluster: LoggedCluster) -> None:
    """Capture another value for the last write than the one that etcd has, and then write another key."""
    event = cluster.history[-1]
    cluster.history[-1] = event._replace(data=event.data[:-1] + b"?")
    cluster.capture()
    cluster.history[-1] = event
    cluster.put("/registry/configmaps/default/later")
