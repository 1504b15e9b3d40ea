"""Warn about data that the restore discards (the remainder in copy_choice.py), in its plan and at the gate."""

from collections.abc import Iterable, Sequence

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.errors import RefusedError
from holdfast.models.data_copy import DataCopy, Remainder
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.planner import Planner
from holdfast.restore.source.rules.copy_choice import beyond_running_cluster, choose_copy, undecided_import
from holdfast.restore.source.rules.copy_list import named_copy, planned_source, refined, reported_copies
from holdfast.restore.source.rules.copy_snapshots import own_snapshot_copies
from holdfast.restore.source.rules.restore_loss import copy_name
from holdfast.restore.source.rules.source_plan import NodeData, backup_alternative, data_on_nodes, logs_on_nodes

# A cluster that is backed up every five minutes has hundreds of backups since yesterday's, each a step to the next.
_MAX_ALIKE = 10


def remainder_of(
    stored: Sequence[DataCopy], observed: ObservedCluster, backup: ChosenBackup | None, source: RestoreSource | None
) -> Remainder | None:
    """Return what a plan loses, or None if only a run or a vendor's script finds out how far its source goes."""
    read = _with_identities(source.copies, stored) if source else []
    without_etcd = (
        {each.node for each in backup.surveys if not (each.etcd or backup.manifest.emergency)} if backup else set()
    )
    reported = [
        each for each in reported_copies(observed) if each.condition != "unreachable" or each.name not in without_etcd
    ]
    saved = {each.backup for each in read if each.is_on_node and each.backup}
    listed = (*reported, *own_snapshot_copies(observed, backup), *(each for each in stored if each.backup not in saved))
    copies = refined(listed, read, has_read_logs=any(each.is_on_node for each in read))
    if source and (source.kind == "vendor" or (source.is_own_data and not source.saved)):
        named = next((each for each in reported if (each.kind, each.name) == ("member", source.node)), None)
        if source.is_own_data:  # in a dry run; the run reads the other nodes' data too
            copies = list(stored)
    else:
        named = named_copy(backup, copies) if backup else None
    if named and source and source.is_own_data and source.saved:
        named = named.model_copy(update={"condition": "verified", "since": None})
    return _abridged(choose_copy(copies, named)) if named else None


def _with_identities(read: Sequence[DataCopy], stored: Sequence[DataCopy]) -> list[DataCopy]:
    """Only the verification of a node's rejected data shows whether it is another cluster's."""
    identities = {each.backup: each.identity for each in stored if each.backup and each.objection == "emptied"}
    return [each.model_copy(update={"identity": identities.get(each.backup or "", each.identity)}) for each in read]


def _abridged(lost: Remainder) -> Remainder:
    alike: dict[tuple[object, ...], list[DataCopy]] = {}
    for copy in lost.copies:
        alike.setdefault((copy.kind, copy.condition, copy.objection, copy.is_diverged), []).append(copy)
    omitted = {each.name for group in alike.values() for each in group[_MAX_ALIKE:] if each.kind == "backup"}
    return lost.model_copy(update={"copies": tuple(each for each in lost.copies if each.name not in omitted)})


def settle_imports(source: RestoreSource, lost: Remainder | None, request: ChangeRequest) -> RestoreSource:
    """An import that is ahead is neither chosen nor dropped unasked. Raises RefusedError `no_emergency_snapshot`."""
    imported = undecided_import(lost) if lost else None
    if imported is None:
        return source
    text = (
        f"{copy_name(imported)}, at revision {imported.revision}, "
        "may have newer data than the nodes and the other backups"
    )
    if "no_emergency_snapshot" in request.allow:
        alternatives = dict.fromkeys((backup_alternative(request.cluster, imported.name), *source.alternatives))
        return source.model_copy(update={"rejected": (text, *source.rejected), "alternatives": tuple(alternatives)})
    overrides = "".join(f" --allow {each}" for each in request.allow)
    hint = (
        f"To restore it: holdfast restore run {request.cluster} {imported.name}{overrides} --wait. "
        "To give its data up: --allow no_emergency_snapshot."
    )
    raise RefusedError("no_emergency_snapshot", text, hint=hint)


def data_to_save(planner: Planner, observed: ObservedCluster, plan: RestorePlan) -> list[NodeData]:
    """Return the files and logs that neither the search for the source nor a running member's backup covers."""
    if plan.source and planner.restores_own_data:
        return []
    files = [each for each in data_on_nodes(observed) if each.status is None]
    if plan.lost is None or not planner.restores_own_data:
        return files if observed.etcd is None else []
    unread = {each.kind for each in beyond_running_cluster(plan.lost) if each.condition == "unread"}
    if "wal" in unread:  # the files are its bases
        return [*files, *logs_on_nodes(observed)]
    return files if "file" in unread or observed.etcd is None else []


def unplanned_losses(plan: RestorePlan, copies: Iterable[DataCopy]) -> list[DataCopy]:
    """Return the copies by which the remainder has grown since the plan was made, newest first."""
    source, admitted = planned_source(plan), plan.lost.copies if plan.lost else ()
    made_at = plan.made_at.replace(microsecond=0)  # ids count seconds

    def is_new(copy: DataCopy) -> bool:
        if copy.stored_at and copy.stored_at < made_at:
            return False
        if copy.backup:
            return copy.backup not in (plan.emergency, *(each.backup for each in admitted))
        return all(each.revision != copy.revision for each in admitted)

    # Even if the catalogue has lost the backups that place it, a new copy does not precede the source.
    placed = (each.model_copy(update={"since": max(each.since or "", source.since or "")}) for each in copies)
    return list(_abridged(choose_copy(filter(is_new, placed), source, at_gate=True)).copies)
