"""Reading and extending a cluster's restore history (catalogue/rules/restore_history.py)."""

import re
from collections.abc import Iterable
from dataclasses import replace

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.rules.abandoned import FinalRestore, Proof, final_keys
from holdfast.catalogue.catalog import load_manifest, newest_verified, stored_backup_ids
from holdfast.catalogue.rules.restore_history import (
    MAX_REVISION,
    PastRestore,
    dropped_key,
    history_key,
    history_prefix,
    last_serial,
    next_serial,
    parse_history,
)
from holdfast.errors import PermanentError
from holdfast.models.data_copy import DataCopy
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.remainder import unplanned_losses
from holdfast.runs.services import Services

# The newest backups show the revisions of restores that are not in the history, such as manual ones.
_RECENT_BACKUPS = 5
_ETCD_ID = re.compile(r"[0-9a-f]{1,16}")


def read_history(reader: ObjectReader, cluster_id: str) -> tuple[PastRestore, ...]:
    return parse_history(cluster_id, (info.key for info in reader.list(history_prefix(cluster_id))))


def with_history(reader: ObjectReader, cluster_id: str, observed: ObservedCluster) -> ObservedCluster:
    """Add the last restore, and the highest revision that the cluster is known to have reached."""
    history = read_history(reader, cluster_id)
    recent = sorted(stored_backup_ids(reader, cluster_id), reverse=True)[:_RECENT_BACKUPS]
    revisions = [each.revision for each in history] + [backup_revision(reader, cluster_id, each) for each in recent]
    return replace(observed, last_restore=last_serial(history), highest_revision=max(revisions, default=0))


def backup_revision(reader: ObjectReader, cluster_id: str, backup: str) -> int:
    """Return a backup's revision, or 0 if it is unsealed or unreadable: one bad backup must not block a restore."""
    try:
        revision = load_manifest(reader, cluster_id, backup)[0].database.revision
    except PermanentError:
        return 0
    return revision if revision <= MAX_REVISION else 0


def record_restore(services: Services, plan: RestorePlan, history: tuple[PastRestore, ...]) -> None:
    """Add the run to `history`, which was read while holding the lease. Safe to repeat."""
    if any(each.run_id == plan.run_id for each in history):
        return
    found = plan.assumes.datastore.revision if plan.assumes and plan.assumes.datastore else 0
    entry = PastRestore(next_serial(history, services.clock()), max(found, restored_revision(plan)), plan.run_id)
    final = _final_restore(services.reader, plan, found)
    for key in (*final_keys(plan.cluster_id, final), history_key(plan.cluster_id, entry)):
        services.writer.put(key, b"", content_type="text/plain")


def _final_restore(reader: ObjectReader, plan: RestorePlan, found: int) -> FinalRestore:
    """`found` is the revision of the members that responded. If none did, only backups know their cluster id."""
    running = plan.assumes.datastore if plan.assumes else None
    backups = {plan.backup_id, newest_verified(reader, plan.cluster_id)}
    ids = {
        running.cluster_id if running else "",
        *(_etcd_id(reader, plan.cluster_id, name) for name in backups if name),
    }
    proof: Proof = "nodes"
    if restored_revision(plan) > plan.revision:
        proof = "revision"
    elif any(step.script == "rebuild" for step in plan.steps):  # with a new cluster token
        proof = "id"
    steps = () if plan.rancher else plan.steps
    return FinalRestore(
        run_id=plan.run_id,
        proof=proof,
        start=restored_revision(plan) or found,
        left_at=max(found, plan.revision),
        former_ids=frozenset(filter(_ETCD_ID.fullmatch, ids)),
        nodes=frozenset(command.node for step in steps if step.no_return for command in step.commands),
    )


def _etcd_id(reader: ObjectReader, cluster_id: str, backup: str) -> str:
    try:
        return load_manifest(reader, cluster_id, backup)[0].source.etcd_cluster_id
    except PermanentError:
        return ""


def record_dropped(services: Services, plan: RestorePlan, stored: Iterable[DataCopy]) -> None:
    """Have retention keep the stored part of the remainder, with what it has gained since the plan. Safe to repeat."""
    lost = (*(plan.lost.copies if plan.lost else ()), *unplanned_losses(plan, stored))
    for name in sorted({each.name for each in lost if each.is_stored and each.condition != "damaged"}):
        services.writer.put(dropped_key(plan.cluster_id, plan.run_id, name), b"", content_type="text/plain")
