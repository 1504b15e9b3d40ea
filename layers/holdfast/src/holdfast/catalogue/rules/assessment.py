"""Decide which backups count. A backup's assessment is the list of its doubts; a good backup has none.

`latest`, retention, recovery, freshness, drills and restore plans all ask this module, and
tests/unit/test_assessment_owner.py forbids them to compare a backup's state themselves.

Facts choose `latest`: damage, a wipe, a future date, and having been undone by a restore. A fall in size is only a
guess. It counts as `data_loss` for `FALL_HOLD`, and afterwards as `shrunk`, which does not affect `latest`.

docs/reference/retention.md lists the doubts. A restore that names no backup never chooses an `inexact` one. It uses an
`uncommitted` one if no other backup has all the writes that etcd had committed.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from holdfast.catalogue.rules.suspicion import KEYS_KEPT_RATIO, DataLoss, data_losses
from holdfast.models.backup import BackupEntry, Doubt, DoubtCode, State
from holdfast.models.base import is_merged

# An accidental mass deletion is noticed within a day. After that, the work since the fall is worth more.
FALL_HOLD = timedelta(hours=24)
# No cluster writes this many revisions between two backups, but a restore skips more.
_RESTORE_JUMP = 500_000_000
# The doubts that make `latest` pass a backup over. With any other doubt, it is still the best state to return to.
_UNUSABLE: tuple[DoubtCode, ...] = ("damaged", "not_verified")
_MISLEADING: tuple[DoubtCode, ...] = (
    "future_dated",
    "data_loss",
    "undone",
    "stale",
    "inexact",
    "uncommitted",
    "foreign",
    "outvoted",
    "disputed",
)
_PROVISIONAL: dict[DoubtCode, str] = {
    "inexact": "was rescued with --best-effort, so objects may be missing, outdated or revived",
    "uncommitted": "was rebuilt for a plan, and ends with writes that the cluster may never have committed",
}
_CONTRADICTED: dict[DoubtCode, str] = {
    "outvoted": "is of a member whose data differed from the majority's",
    "disputed": "is of a member whose data differed from another's, and no majority supports it",
}
_STALE_MEMBER = "is of a member that was behind the previous backup"
_STALE_IMPORT = "has a lower revision than the previous backup, so it is older than its date"
# The doubts that a backup's state does not show by itself.
_LABELS: dict[DoubtCode, str] = {
    "data_loss": "data loss",
    "shrunk": "shrunk",
    "undone": "undone",
    "stale": "stale",
    "foreign": "foreign",
    "outvoted": "outvoted",
    "disputed": "disputed",
    "inexact": "inexact",
    "uncommitted": "uncommitted",
    "no_cluster": "no cluster",
    "future_dated": "future-dated",
    "failed_drill": "drill failed",
    "missing_kinds": "incomplete",
    "missing_bundle": "bundle missing",
    "unknown": "content unknown",
}


@dataclass(frozen=True)
class BackupAssessment:
    """A backup and its doubts, the most serious first. `loss` explains the doubts `data_loss` and `shrunk`."""

    entry: BackupEntry
    doubts: tuple[Doubt, ...] = ()
    loss: DataLoss | None = None

    @property
    def backup_id(self) -> str:
        return self.entry.backup_id

    def has(self, *codes: DoubtCode) -> bool:
        """Return whether the backup has any of these doubts."""
        return any(doubt.code in codes for doubt in self.doubts)

    @property
    def is_usable(self) -> bool:
        """Whether it is verified, and not known to be damaged."""
        return not self.has(*_UNUSABLE)

    @property
    def is_contradicted(self) -> bool:
        """Whether a comparison has found its member's data to differ, so that it may have wrong values."""
        return self.has(*_CONTRADICTED)

    @property
    def is_disproved(self) -> bool:
        """Whether it failed a drill that an earlier backup passed. A damaged bundle says nothing against its data."""
        return self.entry.follows_passed_drill and not self.entry.has_damaged_bundle

    @property
    def can_be_latest(self) -> bool:
        """Whether it is usable, and no doubt makes `latest` pass it over."""
        return not self.has(*self._objections)

    @property
    def _objections(self) -> tuple[DoubtCode, ...]:
        return (*_UNUSABLE, *_MISLEADING, "failed_drill") if self.is_disproved else (*_UNUSABLE, *_MISLEADING)

    @property
    def objection(self) -> str:
        """The text of the doubts for which `latest` passes it over, or ""."""
        return " and ".join(doubt.text for doubt in self.doubts if doubt.code in self._objections)

    @property
    def shortcomings(self) -> frozenset[tuple[str, str]]:
        """The doubts in a form that can be compared. Backups that lack different things have different doubts.

        An imported backup lacks the nodes' layout and files. That is no doubt, but it displaces only other imports.
        One with new keys displaces only others with new keys, because an older one may have the cluster's own.
        """
        bundles = "damaged" if self.entry.has_damaged_bundle else self.entry.bundle_gaps
        lacks = {"missing_kinds": self.entry.gaps_digest, "missing_bundle": bundles}
        origin = [("imported", "")] if self.entry.imported_at else []
        if self.entry.has_new_keys:
            origin.append(("new_keys", ""))
        return frozenset([*((doubt.code, lacks.get(doubt.code, "")) for doubt in self.doubts), *origin])

    def may_displace(self, other: "BackupAssessment") -> bool:
        """Return whether retention may count this backup against `other`, which must have at least its doubts.

        An unknown backup may be the worst of all, so it displaces none. An unsealed one can never be restored, so what
        a newer one lacks does not matter.
        """
        if other.entry.state == "unsealed":
            return self.can_be_latest and not self.has("failed_drill")
        return self.is_usable and not self.has("unknown") and self.shortcomings <= other.shortcomings


@dataclass(frozen=True)
class Latest:
    """What `latest` means: `chosen`, or None if no backup is usable. `passed_over` has the newer ones, newest first."""

    chosen: BackupAssessment | None
    passed_over: tuple[BackupAssessment, ...] = ()

    def reasons(self) -> Iterator[str]:
        yield from (
            f"{assessment.backup_id}: passed over: it {assessment.objection}" for assessment in self.passed_over
        )
        yield f"{self.chosen.backup_id}: chosen" if self.chosen else "no backup is usable"


def assess_backups(
    entries: Sequence[BackupEntry],
    *,
    future_dated: Collection[str] = (),
    unknown: Collection[str] = (),
    now: datetime | None = None,
) -> tuple[BackupAssessment, ...]:
    """Return the assessment of each of a cluster's backups, newest first.

    `future_dated` has the ids of the backups that are dated later than their upload. `unknown` has the ids of those
    whose statistics could not be read. `now` defaults to the time of the newest backup.
    """
    if not entries:
        return ()
    losses = data_losses(entries)
    dated = [each for each in entries if each.backup_id not in future_dated] or entries
    settled = _settled_falls(entries, losses, now or max(each.taken_at for each in dated))
    stale = _stale_copies(dated)

    def assessment(entry: BackupEntry) -> BackupAssessment:
        backup, loss = entry.backup_id, losses.get(entry.backup_id)
        is_settled = backup in settled and not entry.imported_at
        doubts = tuple(_doubts(entry, loss, backup in future_dated, backup in unknown, is_settled))
        if backup in stale:
            doubts += (Doubt(code="stale", text=_STALE_IMPORT if entry.imported_at else _STALE_MEMBER),)
        return BackupAssessment(entry, doubts, loss)

    return tuple(map(assessment, sorted(entries, key=_position, reverse=True)))


def _position(entry: BackupEntry) -> tuple[str, float, str]:
    """Imports of one snapshot have the same date. The last is the one whose files the user has corrected."""
    return (
        entry.backup_id.rpartition("-")[0],
        entry.imported_at.timestamp() if entry.imported_at else 0,
        entry.backup_id,
    )


def _stale_copies(entries: Sequence[BackupEntry]) -> set[str]:
    """Return the imports and single members' copies that are behind their predecessor in the same history.

    Without a quorum, a backup is taken from any member that is left. An import's date is only what the user said.
    """
    current = (each for each in verified_entries(entries) if each.revision and not (each.undone or each.is_foreign))
    stale, reached, imported = set(), dict[str, int](), dict[str, int]()
    for entry in sorted(current, key=lambda each: (each.taken_at, each.revision)):
        is_chosen = entry.accepted or entry.next_restore == entry.backup_id
        may_lag = (entry.may_lag or not entry.is_witness) and not is_chosen
        salvaged = imported.get(entry.identity, 0) if entry.is_witness else 0
        if may_lag and entry.revision < max(reached.get(entry.identity, 0), salvaged):
            stale.add(entry.backup_id)
        elif entry.is_witness:
            reached[entry.identity], imported[entry.identity] = entry.revision, 0
        elif not entry.provisional:
            imported[entry.identity] = max(entry.revision, imported.get(entry.identity, 0))
    return stale


def _settled_falls(entries: Sequence[BackupEntry], losses: Mapping[str, DataLoss], now: datetime) -> set[str]:
    """Return the backups whose fall no longer holds `latest` back: it is old, or a wipe or a restore followed it.

    A restore of the cluster's own data does not count. It ends an outage, and says nothing about the deletion.
    """
    wipes = (each.noticed_at for each in losses.values() if each.is_wipe and not each.first.imported_at)
    until = max([now - FALL_HOLD, *wipes])
    by_id = {each.backup_id: each for each in entries}

    def is_own_data(source: str) -> bool:
        return source in by_id and by_id[source].emergency

    def is_settled(loss: DataLoss) -> bool:
        if not loss.is_fall:
            return False
        before, source = by_id[loss.last_good], loss.first.next_restore
        # The revision shows a restore even if the catalogue has lost its marker, or the restore was manual.
        is_restored = is_bumped(before.revision, loss.first.revision)
        if loss.noticed_at <= until or (is_restored and not is_own_data(before.next_restore)):
            return True
        return (source in by_id or is_merged(source)) and not is_own_data(source)

    return {backup for backup, loss in losses.items() if is_settled(loss)}


def is_bumped(earlier: int, later: int) -> bool:
    """Return whether a restore has raised the revision in between. A revision of 0 is unknown."""
    return 0 < earlier <= later - _RESTORE_JUMP


def _doubts(
    entry: BackupEntry, loss: DataLoss | None, is_future_dated: bool, is_unknown: bool, is_settled: bool
) -> Iterator[Doubt]:
    if entry.state == "damaged":
        yield Doubt(code="damaged", text="is damaged")
    elif not is_verified(entry.state):
        yield Doubt(code="not_verified", text="has not been verified")
    if loss and not is_settled:
        yield Doubt(code="data_loss", text=f"was taken after a loss of data: {loss.evidence}")
    elif entry.lacks_cluster and not entry.accepted:
        yield Doubt(code="no_cluster", text="has no namespace kube-system")
    if is_future_dated:
        yield Doubt(code="future_dated", text="is dated in the future by a wrong clock")
    if entry.is_foreign:
        yield Doubt(code="foreign", text="was taken by a data folder that has been replaced")
    if entry.contradiction and entry.next_restore != entry.backup_id:
        yield Doubt(code=entry.contradiction, text=_CONTRADICTED[entry.contradiction])
    if entry.undone:
        yield Doubt(code="undone", text="holds changes that a later restore undid")
    if entry.provisional and not entry.restored:
        yield Doubt(code=entry.provisional, text=_PROVISIONAL[entry.provisional])
    if loss and is_settled:
        yield Doubt(code="shrunk", text=f"lacks much of what {loss.last_good} has: {loss.evidence}")
    if entry.failed_drill:
        yield Doubt(code="failed_drill", text="failed its last restore drill")
    if entry.incomplete:
        yield Doubt(code="missing_kinds", text="lacks kinds that could not be listed")
    if entry.has_damaged_bundle:
        yield Doubt(code="missing_bundle", text="has a secrets bundle that is damaged or gone")
    elif entry.bundle_gaps:
        yield Doubt(code="missing_bundle", text="lacks the secrets bundle of at least one node")
    if is_unknown:
        yield Doubt(code="unknown", text="is not in the catalogue, so a loss of data cannot be ruled out")


def choose_latest(ranked: Sequence[BackupAssessment]) -> Latest:
    """Choose the newest backup that can be `latest`. `ranked` is the result of `assess_backups`.

    If there is none, a doubted backup is better than no backup: the choice is the newest usable one, preferably with
    its data. The caller must then show its doubts. Unsealed backups are not backups yet, so they are not passed over.
    """
    usable = [each for each in ranked if each.is_usable]
    chosen = min(usable, key=_fallback_rank, default=None)
    newer = (each for each in ranked if chosen is None or _position(each.entry) > _position(chosen.entry))
    return Latest(chosen, tuple(each for each in newer if each.entry.state != "unsealed"))


def _fallback_rank(assessment: BackupAssessment) -> tuple[bool, bool, bool]:
    return assessment.has("data_loss"), assessment.has("outvoted"), not assessment.can_be_latest


def with_open_member_doubts(entries: Iterable[BackupEntry]) -> list[BackupEntry]:
    """Return the backups whose record of differing members still counts, oldest first. A restore ends it."""
    recorded = (entry for entry in entries if entry.has_member_doubts and not (entry.next_restore or entry.undone))
    return sorted(recorded, key=lambda entry: entry.backup_id)


def witnesses(ranked: Sequence[BackupAssessment], kept: Collection[str]) -> dict[str, str]:
    """Return the backups without which one of `kept` would be judged differently, each with the reason to keep it too.

    A loss of data shows only next to an earlier backup. An intended one looks like a loss without its acceptance, and
    so does a gradual decline without the backups along the way.
    """
    if all(each.backup_id in kept for each in ranked):
        return {}
    losses = data_losses([each.entry for each in ranked if each.backup_id in kept])
    needed = {
        each.loss.last_good: "the last backup before a loss of data"
        for each in ranked
        if each.loss and each.backup_id in kept and each.backup_id not in losses
    }
    for entry in with_open_member_doubts(each.entry for each in ranked if each.backup_id not in kept):
        needed[entry.backup_id] = "shows that the members hold different data"
    for entry in _links(ranked, {*kept, *needed}):
        needed[entry.backup_id] = (
            "accepted, which shows that the backups after it lost no data"
            if entry.accepted
            else "shows that the cluster shrank gradually since an older backup"
        )
    return needed


def _links(ranked: Sequence[BackupAssessment], kept: Collection[str]) -> list[BackupEntry]:
    """Return as few further backups as it takes for no good one of `kept` to look like a loss of data."""
    good = {each.backup_id for each in ranked if not each.loss}
    staying = [each.entry for each in ranked if each.backup_id in kept]
    if upcoming := _next_backup(ranked):
        good.add(upcoming.backup_id)
        staying.append(upcoming)

    def suffices(further: Sequence[BackupEntry]) -> bool:
        return good.isdisjoint(data_losses([*staying, *further]))

    def narrow(given: list[BackupEntry], candidates: list[BackupEntry]) -> list[BackupEntry]:
        """Bisect, preferring the first candidates, so that a backlog of thousands needs few comparisons."""
        if suffices(given):
            return []
        if len(candidates) <= 1:
            return candidates
        first, second = candidates[: len(candidates) // 2], candidates[len(candidates) // 2 :]
        second = narrow([*given, *first], second)
        return [*narrow([*given, *second], first), *second]

    # Acceptances first, then the oldest, so that the next run chooses the same ones.
    others = (each.entry for each in ranked if each.backup_id in good and each.backup_id not in kept)
    return narrow([], sorted(others, key=lambda entry: (not entry.accepted, entry.backup_id)))


def _next_backup(ranked: Sequence[BackupAssessment]) -> BackupEntry | None:
    """Imagine a slightly smaller backup after the newest, which needs a baseline too. None if it would be a loss."""
    newest = next((each.entry for each in ranked if each.can_be_latest and not each.entry.imported_at), None)
    if newest is None:
        return None
    sizes = {"live_keys": newest.live_keys, "lasting_keys": newest.lasting_keys, "raw_size": newest.raw_size}
    figures = {name: int(size * KEYS_KEPT_RATIO) for name, size in sizes.items() if size}
    upcoming = newest.model_copy(update={"backup_id": f"{newest.backup_id}+", "accepted": False, **figures})
    return None if upcoming.backup_id in data_losses([*(each.entry for each in ranked), upcoming]) else upcoming


def newest_with_fallbacks(
    ranked: Sequence[BackupAssessment], count: int, *, with_bundles: Collection[str] = ()
) -> set[str]:
    """Return the ids of the newest usable backups and, if these have doubts, of the best ones to fall back on.

    `with_bundles` has the ids of those that have a secrets bundle. An emergency backup has none, and no doubt for it.
    """
    usable = [each for each in ranked if each.is_usable]
    with_bundles = set(with_bundles).difference(each.backup_id for each in usable if each.entry.has_damaged_bundle)
    with_own_keys = [each for each in usable if each.backup_id in with_bundles and not each.entry.has_new_keys]
    fallbacks = (
        (each for each in usable if each.can_be_latest),
        (each for each in usable if each.can_be_latest and not each.has("failed_drill")),
        (each for each in usable if each.can_be_latest and each.backup_id in with_bundles),
        (each for each in with_own_keys if each.can_be_latest),
        (each for each in usable if each.can_be_latest and not each.entry.imported_at),
        (each for each in usable if not each.doubts),
        (each for each in usable if not each.doubts and each.backup_id in with_bundles),
        (each for each in usable if not each.shortcomings),
    )
    chosen = {each.backup_id for each in (*usable[:count], *(next(each, None) for each in fallbacks)) if each}
    # Without the first backup that shows it, an old fall would look recent, and hold `latest` back again.
    falls = (each.loss for each in usable if each.backup_id in chosen and each.loss and each.loss.is_fall)
    chosen |= {each.first.backup_id for each in falls} & {each.backup_id for each in usable}
    # Held backups are always recovered, so the others will be compared with them.
    return chosen | witnesses(ranked, chosen | {each.backup_id for each in usable if each.entry.held}).keys()


def describe_state(entry: BackupEntry) -> str:
    """Describe a listed backup's state and doubts for a table cell, such as `verified, data loss`."""
    names = _LABELS | {"missing_bundle": "bundle damaged"} if entry.has_damaged_bundle else _LABELS
    labels = [] if entry.state == "damaged" else [names[each.code] for each in entry.doubts if each.code in names]
    origins = {"imported": entry.imported_at, "emergency": entry.emergency}
    return ", ".join((entry.state, *labels, *(name for name, applies in origins.items() if applies)))


def is_verified(state: State) -> bool:
    """Return whether a backup's objects were read back intact. To choose among backups, use their assessments."""
    return state == "verified"


def is_restorable(state: State) -> bool:
    """Return whether a backup is whole as far as anyone knows, even if it has not been verified."""
    return state in ("sealed", "verified")


def own_or_imported(entries: Sequence[BackupEntry]) -> Sequence[BackupEntry]:
    """Return the entries that show whether backups work. An import hides no alarm, so it counts only if all are."""
    return [entry for entry in entries if not (entry.imported_at or entry.is_foreign)] or entries


def verified_entries(entries: Sequence[BackupEntry]) -> list[BackupEntry]:
    """Return the entries that `is_verified` accepts, in the same order."""
    return [entry for entry in entries if is_verified(entry.state)]
