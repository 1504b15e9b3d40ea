"""Describe what a restore discards: how many writes, and which copies have them."""

from collections.abc import Iterator

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.data_loss import reaches_beyond
from holdfast.common.text.figures import moment
from holdfast.common.text.name_lists import summarize
from holdfast.formats.wal.report_text import salvage_loss
from holdfast.models.backup import Manifest
from holdfast.models.continuous import Timeline
from holdfast.models.data_copy import Condition, CopyKind, DataCopy, Remainder
from holdfast.models.data_loss import LostData
from holdfast.models.plan import Finding, info
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.lost_data import predates_loss
from holdfast.restore.source.rules.copy_choice import beyond_running_cluster, choose_copy
from holdfast.restore.source.rules.copy_list import named_copy, reported_copies
from holdfast.restore.source.rules.other_folders import folder_details, folder_name
from holdfast.restore.source.rules.rivals import OTHER_HISTORY_GAP
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP
from holdfast.runs.rules.node_facts import stray_failures

WRITTEN_SINCE = "written_since_backup"
NEWER_IN_LOG = "newer_in_log"
_NAMES: dict[CopyKind, str] = {
    "member": "the member on {}",
    "file": "the database on {}",
    "wal": "the write-ahead log on {}",
    "snapshot": "the server's own snapshot on {}",
    "backup": "backup {}",
    "import": "the imported backup {}",
    "log": "the continuous log",
}
_CONDITIONS: dict[Condition, str] = {"damaged": "damaged", "unreachable": "unreachable"}
_MAX_LINES = 8


def written_since(
    observed: ObservedCluster, backup: ChosenBackup | None, lost: Remainder | None = None
) -> Iterator[Finding]:
    """Count the writes since the backup, if a member responds. They cannot be counted across a revision bump.

    The finding's text is shown after the label "lost" in the plan's summary. It claims that nothing is lost only if
    the remainder is empty, which by default is that of the nodes alone.
    """
    statuses = observed.etcd.statuses if observed.etcd else ()
    if backup and backup.source and backup.is_own_data:
        yield info(WRITTEN_SINCE, _lost_from_own_data(observed, backup.source, lost or Remainder()))
        return
    if backup is None or not statuses:
        return
    if observed.lost_data:
        yield info(WRITTEN_SINCE, _written_around_loss(observed.lost_data, backup))
        return
    is_split = bool(stray_failures(observed.etcds))
    if is_split or any(
        status.is_sqlite != bool(backup.manifest.snapshot.sqlite) or not status.revision for status in statuses
    ):
        yield info(WRITTEN_SINCE, "everything written since the backup; the amount is unknown")
        return
    newest, backed_up = max(status.revision for status in statuses), backup.manifest.database.revision
    since = "since the point" if backup.point else "since the backup"
    lost = lost or choose_copy(reported_copies(observed), named_copy(backup, ()))
    has_quorum = observed.voters().has_quorum
    if newest - backed_up >= MIN_REVISION_BUMP:
        text = f"everything written {since}; the amount is unknown, because the cluster was restored in between"
    elif backup.point and (newest < backed_up or not backup.on_current_timeline):
        text = f"everything written {since}; the amount is unknown, because the log was interrupted after it"
    elif newest < backed_up:  # K3s and RKE2 restore without a revision bump
        text = f"everything written {since}; the amount is unknown, because the revision is below the backup's"
    elif newest > backed_up:
        writes = "1 write" if newest == backed_up + 1 else f"{newest - backed_up} writes"
        bound = "" if has_quorum else "at least "
        text = f"everything written {since}: {bound}{writes}, from revision {backed_up} to {newest}"
    elif lost.copies or not has_quorum:
        text = f"unknown: no writes {since} on the members that respond (revision {newest}), but maybe elsewhere"
    else:
        text = f"nothing: no writes {since} (the members are at revision {newest})"
    yield info(WRITTEN_SINCE, text)


def _lost_from_own_data(observed: ObservedCluster, source: RestoreSource, lost: Remainder) -> str:
    node = source.node or "the member"
    if source.folder and observed.lost_data and observed.etcds:
        former = _lost_from_stopped_data(source, lost.model_copy(update={"copies": _from_before_loss(lost)}))
        return f"what the emptied cluster holds now; of the former data, {former}"
    if observed.voters().has_quorum:
        return f"whatever the running cluster has besides {node}'s copy, including the writes from now on"
    return _lost_from_stopped_data(source, lost)


def _from_before_loss(lost: Remainder) -> tuple[DataCopy, ...]:
    return tuple(each for each in lost.copies if each.objection != "emptied")


def _lost_from_stopped_data(source: RestoreSource, lost: Remainder) -> str:
    node = source.node or "the member"
    if source.diverged:
        return f"unknown: {source.salvage.gap if source.salvage else OTHER_HISTORY_GAP}"
    if lost.copies and not (source.salvage and source.salvage.gap):
        return f"unknown: any writes after revision {source.revision}, which is as far as {node} has got"
    if source.salvage:
        caveat = "; what was not compared may have writes of another history" if source.not_compared else ""
        return salvage_loss(source.salvage) + caveat
    if source.kind == "wal":
        return "no acknowledged write, if the logs of a majority can be replayed"
    last_moments = (
        ", except writes from its last moments that had not reached the file" if source.kind == "file" else ""
    )
    others = "; writes that only other members have do not come back" if source.left_out or source.rejected else ""
    return f"nothing that {node} has{last_moments}{others}"


def _written_around_loss(loss: LostData, backup: ChosenBackup) -> str:
    """Describe the writes without a count: the emptied cluster's revisions have nothing to do with the backup's."""
    source = "point" if backup.point else "backup"
    if not predates_loss(backup, loss):
        return f"everything written since the {source}"
    if backup.source and backup.point and backup.point.node:
        return "what the emptied cluster holds now"
    return f"what the emptied cluster holds now; writes between the {source} and the loss do not come back"


def newer_in_log(timeline: Timeline, manifest: Manifest) -> Iterator[Finding]:
    """Report that the continuous log can recover a later state than the backup's."""
    if not timeline.ranges:
        return
    newest = timeline.ranges[-1]
    if reaches_beyond(newest, manifest.backup_id, manifest.database.revision):
        yield info(
            NEWER_IN_LOG,
            f"the continuous log has newer writes, up to {moment(newest.end)} (revision {newest.last_revision})",
            "To keep them, replace the backup with --at latest, or with --at TIME for an earlier point.",
        )


def copy_name(copy: DataCopy) -> str:
    return _NAMES[copy.kind].format(copy.name)


def describe_remainder(lost: Remainder | None) -> list[str]:
    """Return the lines that follow the text of `written_since`, which already covers a running cluster's own past."""
    copies = beyond_running_cluster(lost) if lost else ()
    alike: dict[tuple[CopyKind, str], list[str]] = {}
    for copy in (each for each in copies if each.objection != "emptied" or each.kind != "member"):
        alike.setdefault((copy.kind, _details(copy)), []).append(copy.name)
    lines = [f"{_NAMES[kind].format(summarize(names))}: {details}" for (kind, details), names in alike.items()]
    if len(lines) > _MAX_LINES:
        return [*lines[: _MAX_LINES - 1], "further copies: see `lost` with -o json"]
    return lines


def _position(copy: DataCopy) -> str:
    if copy.kind == "log" and copy.stored_at:
        return f"up to {moment(copy.stored_at)}"
    if copy.folder:
        return f"in {folder_name(copy.folder)}, {folder_details(copy)}"
    return f"at revision {copy.revision}" if copy.revision else "revision unknown"


def _details(copy: DataCopy) -> str:
    details = (
        _CONDITIONS.get(copy.condition),
        _position(copy),
        copy.objection == "emptied" and "from after the loss",
        copy.is_diverged and "diverged",
        copy.is_on_node and copy.backup and f"saved as {copy.backup}",
    )
    return ", ".join(each for each in details if each)
