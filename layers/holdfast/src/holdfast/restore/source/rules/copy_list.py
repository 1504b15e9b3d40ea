"""List the copies of a cluster's data, each with its position and condition. copy_choice.py decides between them."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from holdfast.backup.rules.corruption import corrupt_members, has_unequal_members
from holdfast.catalogue.rules.assessment import BackupAssessment, choose_latest, is_bumped, is_verified
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import identity_digest
from holdfast.formats.node_output.etcd_log import shows_damaged_data
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import LogRange, RecoveryTarget
from holdfast.models.data_copy import Condition, CopyKind, DataCopy, Objection
from holdfast.models.data_loss import LostData
from holdfast.models.etcd import MemberStatus
from holdfast.models.restore import RestoreFacts, RestorePlan
from holdfast.models.restore_source import NodeCopy, SourceSearch
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.other_folders import chosen_folders, folder_copies, needs_other_data


def is_own_history(assessment: BackupAssessment) -> bool:
    """Return whether the cluster's data descends from a backup. Unlike `latest`, it may follow a recent fall."""
    is_wiped = assessment.loss is not None and not assessment.loss.is_fall
    is_aside = is_wiped or assessment.is_contradicted or assessment.has("undone", "future_dated", "stale")
    return assessment.is_usable and assessment.entry.is_witness and not is_aside


def last_good_backup(ranked: Sequence[BackupAssessment], loss: LostData | None) -> BackupAssessment | None:
    """Return the backup that counts whatever its doubts: the last before a loss of data, or else `latest`."""
    exact = [each for each in ranked if each.is_usable and not each.has("inexact")]
    good = next((each for each in exact if loss and each.backup_id == loss.last_good), choose_latest(exact).chosen)
    return None if good and good.loss and good.loss.is_wipe else good


def without_doubts(ranked: Sequence[BackupAssessment], good: BackupAssessment | None) -> list[BackupAssessment]:
    return [replace(each, doubts=()) if each is good else each for each in ranked]


def backup_copies(ranked: Sequence[BackupAssessment], loss: LostData | None = None) -> list[DataCopy]:
    """List the backups and imports, newest first."""
    copies: list[DataCopy] = []
    since = identity = ""
    good = last_good_backup(ranked, loss)
    for assessment in reversed(without_doubts(ranked, good)):
        entry = assessment.entry
        if entry.state == "unsealed":
            continue
        if _shows_whole_cluster(assessment, identity):
            since, identity = entry.backup_id, entry.identity
        copies.append(
            DataCopy(
                kind="backup" if entry.is_witness or entry.is_foreign else "import",
                name=entry.backup_id,
                condition=_condition(assessment),
                identity=entry.identity,
                since=since,
                revision=entry.revision,
                objection=_objection(assessment, good.entry.revision if good else 0),
                backup=entry.backup_id,
                stored_at=entry.imported_at or entry.uploaded_at or entry.taken_at,
            )
        )
    newest = next((each for each in copies if each.name == since), None)
    return [_if_backdated(each, newest) for each in reversed(copies)]


def _shows_whole_cluster(assessment: BackupAssessment, identity: str) -> bool:
    """One member's data and an import are placed by their revision instead, if that can be compared."""
    entry = assessment.entry
    is_chosen = entry.accepted or entry.next_restore == entry.backup_id
    if assessment.can_be_latest and (is_chosen or not entry.revision or entry.identity != identity):
        return True
    return is_own_history(assessment) and not entry.may_lag


def _if_backdated(copy: DataCopy, newest: DataCopy | None) -> DataCopy:
    """An import's date is only what the user said. If it arrived after the newest backup, it may be ahead of that."""
    if copy.kind != "import" or not (newest and newest.stored_at and copy.stored_at):
        return copy
    if copy.stored_at < newest.stored_at or copy.revision <= newest.revision:
        return copy
    follows_restore = copy.objection == "undone" and is_bumped(newest.revision, copy.revision)
    if copy.since == newest.since and not follows_restore:
        return copy
    return copy.model_copy(update={"since": newest.since, "objection": "unproved"})


def _condition(assessment: BackupAssessment) -> Condition:
    if assessment.has("damaged"):
        return "damaged"
    return "verified" if assessment.is_usable else "unread"


def _objection(assessment: BackupAssessment, reached: int) -> Objection:
    """A declined plan's replay has none if its committed writes go beyond the revision that `latest` has `reached`."""
    entry = assessment.entry
    if assessment.has("undone"):
        return "undone"
    if assessment.can_be_latest:
        return ""
    if assessment.loss and assessment.loss.is_wipe:
        return "emptied"
    if assessment.has("inexact", "future_dated") or entry.possibly_dirty:
        return "unproved"
    is_sound = not (assessment.has("data_loss") or assessment.is_disproved)
    adds_writes = is_own_history(assessment) and is_sound and entry.revision > reached
    return "" if adds_writes else "doubted"


def point_copies(merged: Sequence[BackupEntry], backups: Sequence[DataCopy]) -> Iterator[DataCopy]:
    """List the points from write-ahead logs, which outlive those logs. Only the user chooses one."""
    for entry in (each for each in merged if is_verified(each.state) and each.revision and not each.undone):
        earlier = (each for each in backups if each.stored_at and each.stored_at <= entry.taken_at)
        yield DataCopy(
            kind="backup",
            name=entry.backup_id,
            condition="verified",
            identity=entry.identity,
            since=max((each.since or "" for each in earlier), default=""),
            revision=entry.revision,
            objection="doubted",
            backup=entry.backup_id,
            stored_at=entry.taken_at,
        )


def log_copy(found: LogRange, backups: Sequence[DataCopy], target: RecoveryTarget | None = None) -> DataCopy:
    """Describe the end of a range. Its base may be later than its date says."""
    base = found.base_for(found.last_revision).backup_id
    earlier = (each for each in backups if each.name == base or (each.stored_at and each.stored_at <= found.end))
    return DataCopy(
        kind="log",
        name=found.timeline,
        condition="unread",
        since=max((each.since or "" for each in earlier), default=""),
        revision=found.last_revision,
        target=target or RecoveryTarget(at=found.end),
        stored_at=found.end,
    )


def named_copy(backup: ChosenBackup, copies: Sequence[DataCopy]) -> DataCopy:
    """Describe the backup or point that a plan restores. A point is placed after its base."""
    name, revision = backup.manifest.backup_id, backup.manifest.database.revision
    anchor = backup.point.base if backup.point else name
    unlisted = DataCopy(kind="backup", name=name, condition="unread", since=anchor, backup=name)
    listed = next((each for each in copies if each.backup == anchor), unlisted)
    if backup.point:
        listed = listed.model_copy(update={"kind": "log", "name": backup.point.timeline, "backup": name})
    return listed.model_copy(update={"revision": revision})


def planned_source(plan: RestorePlan) -> DataCopy:
    """Describe a plan's source. A plan of an earlier release has only its revision."""
    if plan.lost and plan.lost.source:
        return plan.lost.source
    return DataCopy(
        kind="backup", name=plan.backup_id or "", condition="unread", revision=plan.revision, backup=plan.backup_id
    )


def reported_copies(observed: ObservedCluster) -> Iterator[DataCopy]:
    """List the members, database files and write-ahead logs as their nodes report them."""
    statuses = {each.node: each.status for each in observed.etcds}
    if not statuses and observed.etcd:
        statuses = {observed.nodes.get(each.member_id, each.endpoint): each for each in observed.etcd.statuses}
    yield from (
        _member_copy(observed, node, status) for node, status in statuses.items() if not observed.is_abandoned(node)
    )
    chosen = chosen_folders(observed)
    for copy in folder_copies(observed) if needs_other_data(observed) else ():
        is_eligible = copy in chosen.values() or copy.objection
        yield copy if is_eligible else copy.model_copy(update={"objection": "doubted"})
    for node in (each.node for each in observed.surveys if each.etcd and each.node not in chosen):
        if observed.is_abandoned(node):
            continue
        status, facts = statuses.get(node), observed.facts.get(node)
        if status is None and facts is None:
            yield DataCopy(kind="file", name=node, condition="unreachable")
        elif status is None and facts and (facts.db_size or facts.data_exists):
            yield file_copy(node, facts)
        if facts and facts.wal_size and (status is None or status.leader_id == "0"):
            yield DataCopy(kind="wal", name=node, condition="unread")
    unreached = {each.endpoint for each in observed.failures if observed.survey_of(each.endpoint) is None}
    yield from (DataCopy(kind="file", name=node, condition="unreachable") for node in sorted(unreached))


def _member_copy(observed: ObservedCluster, node: str, status: MemberStatus) -> DataCopy:
    contents = observed.contents.get(status.member_id)
    is_corrupt = status.member_id in corrupt_members(observed.etcd) or observed.doubt_about(node) == "outvoted"
    has_majority = observed.voters().has_quorum and not has_unequal_members(observed.etcd)
    return DataCopy(
        kind="member",
        name=node,
        condition="damaged" if is_corrupt else "unread",
        identity=identity_digest(contents.cluster_uid) if contents else "",
        revision=status.revision,
        objection="emptied" if observed.lost_data else "",
        is_complete=has_majority and status.leader_id != "0" and not is_corrupt,
    )


def file_copy(node: str, facts: RestoreFacts) -> DataCopy:
    """Describe a stopped member's database file."""
    probe = facts.health
    if probe and probe.data == "sound":
        return DataCopy(kind="file", name=node, condition="unread", revision=probe.revision)
    is_damaged = probe is not None and (probe.data == "damaged" or shows_damaged_data(probe.etcd_log))
    return DataCopy(kind="file", name=node, condition="damaged" if is_damaged else "unread")


def uploaded_copy(copy: NodeCopy) -> DataCopy:
    """Describe a node's data after the attempt to upload or replay it."""
    kind: CopyKind = "member" if copy.is_running else "file"
    condition: Condition = "damaged" if copy.is_damaged or copy.revision is None else "read"
    place = copy.folder.model_dump(include={"folder", "etcd_cluster_id", "stored_at"}) if copy.folder else {}
    return DataCopy(
        kind="wal" if copy.state.salvage else kind,
        name=copy.node,
        condition="unread" if copy.is_unread else condition,
        history=copy.history,
        revision=copy.revision or copy.reported_revision,
        objection="doubted" if copy.problem else "",
        backup=copy.backup_id if condition == "read" else None,
        **place,
    )


def searched_copies(search: SourceSearch) -> Iterator[DataCopy]:
    """List what a run has read of the nodes' data. The logs that were replayed are in their results."""
    for copy in search.copies:
        report = copy.state.salvage or search.salvage
        is_complete = report is not None and report.revision == copy.revision and not report.gap
        is_one_history = not search.is_split and all(each.history == copy.history for each in search.copies)
        yield uploaded_copy(copy).model_copy(update={"is_complete": is_complete and is_one_history})
    if search.has_unread_logs:
        yield DataCopy(kind="wal", name="the nodes", condition="unread", objection="doubted")


def refined(listed: Sequence[DataCopy], read: Sequence[DataCopy], *, has_read_logs: bool) -> list[DataCopy]:
    """Replace copies with what reading them has shown. A running member that has moved on since is a new copy."""
    revisions = {(each.kind, each.name, each.folder): each.revision for each in read}

    def is_replaced(copy: DataCopy) -> bool:
        if copy.kind == "wal":
            return has_read_logs
        revision = revisions.get((copy.kind, copy.name, copy.folder))
        return revision is not None and (copy.kind not in ("member", "log") or copy.revision == revision)

    return [*read, *(each for each in listed if not is_replaced(each))]
