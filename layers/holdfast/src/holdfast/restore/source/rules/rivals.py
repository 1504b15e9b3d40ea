"""The rivals of a restore's source: the other states of the cluster, which may have writes that the source lacks.

The source has the highest revision, which proves nothing if the cluster once ran on from older data.
restore/source/divergence.py compares their records.

Holdfast compares the source's records with those of:

- each node's data;
- the last two backups, the last import, each emergency backup and the backup before it, and any backup after which the
  cluster went back;
- the ends of the continuous log's last two ranges, and of any range after which a capture saw another history.

Whatever was stored before the last restore or `retention accept` is left out.

If the histories have diverged, the plan takes the highest revision among the nodes' data and the newest stored state.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Self

from holdfast.catalogue.rules.assessment import BackupAssessment, assess_backups, is_restorable, is_verified
from holdfast.catalogue.rules.rewinds import find_rewinds
from holdfast.common.log_keys import parse_timeline_id
from holdfast.common.text.figures import minute
from holdfast.common.times import target_options
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import LogRange, RecoveryTarget, Timeline
from holdfast.models.data_copy import DataCopy
from holdfast.models.plan import Finding, warn
from holdfast.models.restore_source import NodeCopy, RestoreSource, SourceSearch
from holdfast.restore.source.rules.copy_list import backup_copies, log_copy, uploaded_copy

HISTORIES_DIVERGED = "histories_diverged"
OTHER_HISTORY_GAP = "the writes of another history do not come back"


@dataclass(frozen=True)
class Rival:
    """`command` restores it. A rival that `is_suspect` is shown unless the source is proved to have its writes."""

    name: str
    command: str
    data: NodeCopy | BackupEntry | LogRange
    is_suspect: bool = False

    @classmethod
    def of_backup(cls, entry: BackupEntry, *, is_suspect: bool) -> Self:
        name = f"the {'emergency ' if entry.emergency else ''}backup of {minute(entry.taken_at)}"
        command = restore_command(entry.cluster_id, entry.backup_id, needs_verification=not is_verified(entry.state))
        return cls(name, command, entry, is_suspect)


def restore_command(cluster_id: str, backup: str, *, needs_verification: bool = True) -> str:
    restore = f"holdfast restore run {cluster_id} {backup}"
    return f"holdfast backup verify {cluster_id} {backup} && {restore}" if needs_verification else restore


def rivals_on_nodes(cluster_id: str, search: SourceSearch, source: RestoreSource) -> Iterator[Rival]:
    """Yield the copies that lost only by their revision. They are suspect if the restore discards all nodes' data."""
    chosen = _chosen_copy(search, source)
    for copy in search.copies:
        if copy == chosen or copy.is_damaged or copy.contradiction == "outvoted" or not copy.revision:
            continue
        if not copy.problem or copy.revision < search.history.revision:
            is_suspect = chosen is None or search.is_split or copy.stays_apart or copy.history != chosen.history
            command = restore_command(cluster_id, copy.backup_id)
            yield Rival(f"the data on {copy.node}", command, copy, is_suspect)


def rival_backups(
    ranked: Sequence[BackupAssessment],
    source: RestoreSource,
    search: SourceSearch,
    was_restored_since: Callable[[BackupEntry], bool],
) -> Iterator[Rival]:
    """Yield the backups where a fork is likeliest: the last two, and those around an emergency or a rewind."""
    entries, chosen = _since_last_choice(ranked), _chosen_copy(search, source)
    contradicted = search.contradicted.get(chosen.history, ()) if chosen else ()
    # A restore starts a new write-ahead log, which then contradicts the very backup that it came from.
    suspects = [each for each in entries if each.backup_id in contradicted and not each.next_restore]
    suspects += (each.before for each in find_rewinds(entries) if each.is_recent)
    imported = [each for each in entries if each.imported_at]
    own = [each for each in entries if not each.imported_at]
    regular = [each for each in own if not each.emergency]
    suspects += filter(was_restored_since, regular[:1])
    emergencies = [each for each in own if each.emergency]
    before_emergencies = [older for newer, older in pairwise(own) if newer.emergency]
    wanted = {each.backup_id for each in (*regular[:2], *imported[:1], *emergencies, *before_emergencies, *suspects)}
    for entry in entries:
        if entry.backup_id in wanted and entry.backup_id != source.backup:
            yield Rival.of_backup(entry, is_suspect=entry in suspects)


def rivals_in_log(timeline: Timeline, ranked: Sequence[BackupAssessment]) -> Iterator[Rival]:
    """Yield the ends of the log's last two ranges, and of each range after which a capture saw another history."""
    ranges = timeline.ranges
    backups = {each.backup_id for each in _since_last_choice(ranked) if not each.next_restore}
    abandoned = [earlier for earlier, later in pairwise(ranges) if _starts_other_history(later, earlier)]
    for found in ranges:
        if found.bases[-1].backup_id in backups and found in (*abandoned, *ranges[-2:]):
            target = RecoveryTarget(at=found.end)  # unlike `latest`, it means the same after the restore
            command = f"holdfast restore run {timeline.cluster_id} {target_options(target)}"
            yield Rival(f"the continuous log up to {minute(found.end)}", command, found, found in abandoned)


def _starts_other_history(later: LogRange, earlier: LogRange) -> bool:
    if later.timeline == earlier.timeline:
        return False
    return parse_timeline_id(later.timeline)[1] == "restore" or later.first_revision < earlier.last_revision


def _chosen_copy(search: SourceSearch, source: RestoreSource) -> NodeCopy | None:
    return next((each for each in search.copies if each.backup_id == source.backup), None)


def _since_last_choice(ranked: Sequence[BackupAssessment]) -> list[BackupEntry]:
    """Return the backups since the user last chose a history, by a restore or an acceptance, newest first."""
    entries = []
    for each in ranked:
        entry = each.entry
        is_misleading = (each.loss and each.loss.is_wipe) or each.has("undone", "inexact", "future_dated")
        is_misleading = is_misleading or each.has("outvoted")  # it differs by its damage, not by its writes
        if not is_misleading and is_restorable(entry.state) and entry.next_restore in ("", entry.backup_id):
            entries.append(entry)
        if entry.accepted:
            break
    return entries


def with_rival(source: RestoreSource, rival: Rival, revision: int, *, is_proved: bool) -> RestoreSource:
    """Name a rival's writes as lost, and offer it first among the alternatives."""
    text = f"{rival.name}, at revision {revision}, {'has' if is_proved else 'may have'} writes that the source lacks"
    others = (each for each in source.alternatives if not each.endswith(rival.command))
    salvage = source.salvage
    if salvage and not (salvage.diverged or source.diverged):  # even a majority knows only its own history
        salvage = salvage.model_copy(update={"gap": "; ".join(filter(None, (OTHER_HISTORY_GAP, salvage.gap)))})
    copy = _as_copy(rival).model_copy(update={"revision": revision, "is_diverged": True})
    rest = (each for each in source.copies if (each.kind, each.name) != (copy.kind, copy.name))
    return source.model_copy(
        update={
            "copies": (copy, *rest),
            "diverged": (*source.diverged, text),
            "alternatives": (f"{rival.name}: {rival.command}", *others),
            "salvage": salvage,
        }
    )


def _as_copy(rival: Rival) -> DataCopy:
    match rival.data:
        case NodeCopy() as copy:
            return uploaded_copy(copy)
        case LogRange() as found:
            return log_copy(found, ())
        case entry:
            return backup_copies(assess_backups([entry]))[0]


def divergence_findings(source: RestoreSource | None) -> Iterator[Finding]:
    if source and source.diverged:
        hint = (
            "A restore brings back one history. To choose another, decline the plan and run its alternative. "
            "To see how they differ, use holdfast object diff; to take single objects, holdfast object restore."
        )
        yield warn(HISTORIES_DIVERGED, "; ".join(source.diverged), hint)
