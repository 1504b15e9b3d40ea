"""Detect a cluster that went back in time without a restore by Holdfast: same identity, lower revision or other writes.

Someone restored an old snapshot manually, or a stale disk came back. The new backups are states that the cluster really
had, and the change is often intended, so they have no doubt. But the lost writes are only in the last backup before
them, and the revision soon catches up, so retention keeps that backup for `KEPT_DAYS` or until an acceptance.

For example, a stale disk brings back Monday's data on Friday, and Thursday's backup has the lost writes. The revision
may have caught up by the next backup, so each verification also compares its records with those of the previous backup,
which it reads for that. This has the same limits as in a restore. A manual restore with a revision bump counts too,
unless the records prove that it dropped nothing.

Holdfast records the result of this comparison only with the first backup after the change, Friday's in the example. If
the catalogue is missing at that time, Holdfast does not notice the change. If Friday's backup is later found damaged,
Thursday's loses its 30 days of protection.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta

from holdfast.catalogue.rules.assessment import is_bumped, verified_entries
from holdfast.models.backup import BackupEntry
from holdfast.models.plan import Finding, warn

# Long enough for monthly jobs to miss their data. Like all ages in retention, it counts up to the newest backup.
KEPT_DAYS = 30


@dataclass(frozen=True)
class Rewind:
    """`after` is the first backup since then. `ahead` has the earlier ones with writes that it lacks, oldest first."""

    ahead: tuple[BackupEntry, ...]
    after: BackupEntry
    is_recent: bool

    @property
    def before(self) -> BackupEntry:
        return self.ahead[-1]


def find_rewinds(entries: Sequence[BackupEntry], future_dated: Collection[str] = ()) -> list[Rewind]:
    """Return the rewinds since the newest accepted backup, oldest first. `entries` may be in any order.

    The backups that a restore undid do not take part, nor do those whose place in the order a wrong clock decided.
    Nor do imported ones, whose date may be an estimate, or those of a corrupt member, which only look like a rewind.
    """
    dated = [
        each for each in verified_entries(entries) if each.backup_id not in future_dated and each.imported_at is None
    ]
    dated.sort(key=lambda each: (each.taken_at, each.revision))  # within one second, ids are in no order
    found: list[Rewind] = []
    by_identity: dict[str, list[BackupEntry]] = {}
    for entry in (each for each in dated if not each.undone):
        if entry.accepted:
            found, by_identity = [], {}
        is_corrupt = entry.contradiction and entry.next_restore != entry.backup_id
        if is_corrupt or not (entry.identity and entry.revision):
            continue
        earlier = by_identity.setdefault(entry.identity, [])
        if ahead := _ahead_of(entry, earlier):
            if entry.may_lag and not entry.diverged_from and entry.next_restore != entry.backup_id:
                continue  # it is one member's data; if the cluster ran on from it, the next backup shows that
            found.append(Rewind(ahead, entry, dated[-1].taken_at - entry.taken_at <= timedelta(days=KEPT_DAYS)))
        earlier.append(entry)
    return found


def _ahead_of(entry: BackupEntry, earlier: Sequence[BackupEntry]) -> tuple[BackupEntry, ...]:
    if earlier and entry.revision < earlier[-1].revision:
        return tuple(each for each in earlier if each.revision > entry.revision)
    if entry.diverged_from:
        return tuple(each for each in earlier if each.backup_id == entry.diverged_from)
    return ()


def newest_undisputed(entries: Sequence[BackupEntry]) -> BackupEntry | None:
    """Return the cluster's newest own backup since the last restore that no member has contradicted."""
    own = (each for each in verified_entries(entries) if not (each.imported_at or each.is_foreign))
    sound = (each for each in own if not (each.contradiction or each.undone or each.next_restore))
    return max(sound, key=lambda each: each.backup_id, default=None)


def predecessors_of(backup: str, identity: str, entries: Sequence[BackupEntry]) -> list[BackupEntry]:
    """Return the regular backups since the last restore whose writes a new one should have, newest first."""
    regular = (each for each in verified_entries(entries) if not (each.emergency or each.imported_at))
    current = (each for each in regular if each.identity == identity and not (each.undone or each.next_restore))
    found: list[BackupEntry] = []
    for entry in sorted((each for each in current if each.backup_id < backup), key=lambda each: each.backup_id):
        if not (found and entry.may_lag and entry.revision < found[-1].revision):
            found.append(entry)
    return found[::-1]


def rewind_findings(rewinds: Sequence[Rewind]) -> tuple[Finding, ...]:
    """Return a warning for each recent rewind."""
    return tuple(_finding(each.before, each.after) for each in rewinds if each.is_recent)


def _finding(before: BackupEntry, after: BackupEntry) -> Finding:
    event = f"the revision fell from {before.revision} to {after.revision}"
    has = "has"
    if is_bumped(before.revision, after.revision):
        event, has = "etcd was restored with a revision bump", "may have"
    elif after.revision >= before.revision:
        event = "the cluster went back to older data and ran on from there"
    cause = "the catalogue records no restore"
    if after.next_restore == after.backup_id:
        cause = "that state was restored"
    elif after.next_restore:  # which may have brought the writes back
        cause, has = "the cluster was restored later", "may have"
    text = (
        f"{after.backup_id}: {event}, and {cause}; "
        f"{before.backup_id} {has} writes that the cluster lost, and is kept for {KEPT_DAYS} days"
    )
    hint = (
        f"See what changed: holdfast object diff {after.cluster_id} {before.backup_id} {after.backup_id}. "
        f"If it was intended: holdfast retention accept {after.cluster_id} {after.backup_id}"
    )
    return warn("backup_revision_fell", text, hint)


def kept_for_rewinds(rewinds: Sequence[Rewind], kept: Collection[str]) -> dict[str, str]:
    """Return the backups to keep besides `kept`, each with its reason.

    The first backup after a rewind dates it. Without that backup, a later one would start the period again.
    """
    needed = {
        each.before.backup_id: f"the last backup before the revision fell, kept for {KEPT_DAYS} days"
        for each in rewinds
        if each.is_recent
    }
    for rewind in rewinds:
        if any(each.backup_id in kept or each.backup_id in needed for each in rewind.ahead):
            needed.setdefault(rewind.after.backup_id, "shows when the revision fell")
    return {backup: reason for backup, reason in needed.items() if backup not in kept}
