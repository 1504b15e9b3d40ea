"""Copy a member's write-ahead log to the store, for a command that only reads. This takes no lease and is no run.

The copy lies among the uploads for imports, so retention removes it after a day.
"""

import secrets
from collections.abc import Callable
from contextlib import closing

from holdfast.backup.node_snapshot import ScratchKeys, poll_node_snapshot
from holdfast.backup.preflight.machines import find_machines
from holdfast.common.naming import backup_id, upload_key
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.backup import SnapshotObject
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import BackupPlan
from holdfast.models.replay import CopiedLog
from holdfast.models.restore import StartedPoll
from holdfast.models.run import BackupRun, BackupState
from holdfast.restore.inspection.observe import observe_for_restore, transport_of
from holdfast.restore.source.emergency import is_final
from holdfast.restore.source.node_copies import plan_node_copy
from holdfast.restore.source.rules.wal_points import log_to_copy
from holdfast.runs.services import Services


def copy_log(services: Services, cluster_id: str, sleep: Callable[[float], None]) -> CopiedLog:
    """Copy the best log that can be read. Raises RefusedError `point_unrecoverable`, or the transport's errors."""
    spec = find_machines(services, services.clusters.get(cluster_id), lambda pending: sleep(pending.wait_s))[0]
    query = f"log-{secrets.token_hex(6)}"
    observed = observe_for_restore(services, spec, query, None, None, skips_tool=True)
    while isinstance(observed, StartedPoll):
        sleep(observed.wait_s)
        observed = observe_for_restore(services, spec, query, observed, None, skips_tool=True)
    failed: dict[str, str] = {}
    while data := log_to_copy(observed, without=failed):
        backup = backup_id(services.clock(), "manual", secrets.token_hex(8))
        try:
            archive = _upload(services, spec, plan_node_copy(services, spec, observed, data, backup), sleep)
        except HoldfastError as error:
            if not is_final(error):
                raise
            failed[data.node] = f"the write-ahead log of {data.node} could not be copied: {error.message}"
        else:
            return CopiedLog(node=data.node, archive=archive)
    text = "; ".join(failed.values()) or f"{spec.id} has no continuous log, and no reachable node has a write-ahead log"
    raise RefusedError("point_unrecoverable", text, hint=f"Check the nodes: holdfast member status {spec.id}")


def _upload(services: Services, spec: ClusterSpec, plan: BackupPlan, sleep: Callable[[float], None]) -> SnapshotObject:
    keys = ScratchKeys(upload_key(spec.id, f"{plan.run_id}.wal"), upload_key(spec.id, f"{plan.run_id}.urls"))
    run = BackupRun(
        run_id=plan.run_id, cluster_id=spec.id, backup_id=plan.backup_id, kind="manual", started_at=plan.made_at
    )
    state = BackupState(run=run)
    try:
        with closing(services.nodes(transport_of(spec))) as transport:
            while state.snapshot is None:
                if state.pending:
                    sleep(state.pending.wait_s)
                state = poll_node_snapshot(services, transport, distribution_of(spec.driver), plan, state, scratch=keys)
    except HoldfastError:
        services.writer.abort_uploads(keys.upload)  # which also voids its URLs
        raise
    return state.snapshot
