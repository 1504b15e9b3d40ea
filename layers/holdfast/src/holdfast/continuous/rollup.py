"""The hourly roll-up: replace a cluster's segments with signed files, and record its timelines.

A run signs and stores the roll-ups of new segments. A later run reads each one back, and only then deletes its
segments, so a reader that listed them can finish. Every decision follows from the bucket and the table, which makes a
run safe to kill, repeat or overlap with another.

With `lock`, a roll-up is locked until the same date as the backup that it continues; segments are never locked.

Until the segments are rolled up, a hash in DynamoDB protects them against changes. If the segment of 14:40 is lost
before its roll-up, that hash cannot be checked, so restoring an earlier point of that hour needs
`--allow log_unsigned`.

The hash covers events only. Someone who can overwrite a segment before its roll-up could change its poll times and
lease durations, so check the revision and the next changes that a plan shows.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import timedelta
from functools import cached_property, partial
from itertools import groupby

from holdfast.common.log_keys import damage_key, is_upload_key, log_key, signature_key
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.continuous.damage import mark_damaged_files
from holdfast.continuous.due_backup import request_backup
from holdfast.continuous.log import AuthenticLog, lapsed_marks, read_listing
from holdfast.continuous.records import store_records
from holdfast.continuous.rules.heads import head_of
from holdfast.continuous.rules.listing import LogListing
from holdfast.continuous.rules.recoverable import StoredLog, find_recoverable
from holdfast.continuous.rules.rollups import replaced_segments, segment_groups, undone_segments, without_replaced
from holdfast.continuous.signatures import sign_rollup
from holdfast.continuous.timeline import Trust, read_stored_log
from holdfast.errors import DamagedError, HoldfastError, RefusedError, none_on
from holdfast.formats.snapshot.log_file import encode_log_file, header_end, log_damaged
from holdfast.models.continuous import LogFile, LogHeader, LogRange, TimelineHead
from holdfast.models.rollup import RolledUp
from holdfast.runs.services import Services

# How long segments outlive their roll-up: longer than any function that may have listed them.
_GRACE = timedelta(minutes=20)
# Locks expire oldest first, so after this many, the newer segments are locked too.
_MAX_REFUSALS = 3
# A capture reads its upload within a minute, so an older one was abandoned.
_ABANDONED_AFTER = timedelta(minutes=5)
# The function's time is limited, and an earlier release may have left a month of versions.
_TIME_LIMIT = timedelta(minutes=5)


def roll_up(services: Services, cluster_id: str) -> RolledUp:
    """Roll up all timelines. Raises DamagedError `log_damaged` for a damaged file, after doing all the other work."""
    return _Run(services, cluster_id).run()


def _clear_lapsed_marks(services: Services, cluster_id: str) -> LogListing:
    """Return the listing, after removing the marks of damage from the files that are intact after all."""
    listing = read_listing(services.reader, cluster_id)
    lapsed = lapsed_marks(services.reader, services.signing, cluster_id, listing)
    if not lapsed:
        return listing
    none_on("object_locked", lambda: services.remover.remove(lapsed))
    return read_listing(services.reader, cluster_id)


class _Run:
    def __init__(self, services: Services, cluster_id: str) -> None:
        self._services, self._cluster_id = services, cluster_id
        self._spec = services.clusters.get(cluster_id)
        # Read before the listing, so that every segment up to the head is listed.
        self._state = services.captures.get(cluster_id)
        self._listing = _clear_lapsed_marks(services, cluster_id)
        self._written: list[str] = []
        self._damage: list[str] = []
        self._marked = {file.key for file in self._listing.damaged}
        self._deleted = self._unsigned = self._refusals = 0

    def run(self) -> RolledUp:
        for timeline, group in groupby(self._listing.files, key=lambda file: file.timeline):
            head = head_of(self._state, timeline)
            files = self._retire_segments(list(group), head)
            # Newest first: each roll-up then vouches for the segments before it, however long the backlog.
            for segments in reversed(segment_groups(without_replaced(files), head)):
                try:
                    files += self._roll_up(segments, self._log(files, head))
                except DamagedError as error:
                    self._note_damage(error, [*segments, *_named_rollups(files, error)])
        self._record_timelines()
        remove_uploads(self._services, filter(is_upload_key, self._listing.stored_at))
        if self._damage:
            raise log_damaged("; ".join(self._damage[:3]))
        return RolledUp(
            cluster_id=self._cluster_id, written=tuple(self._written), deleted=self._deleted, unsigned=self._unsigned
        )

    def _note_damage(self, error: DamagedError, suspects: Sequence[LogFile]) -> None:
        self._damage.append(error.message)
        self._marked.update(mark_damaged_files(self._services, self._cluster_id, suspects))

    def _record_timelines(self) -> None:
        """Store the records if they have changed, and ask for a backup if a loss has interrupted the log."""
        services, log = self._services, self._stored
        if self._damage:
            log = replace(log, listing=read_listing(services.reader, self._cluster_id))
        found = find_recoverable(log)
        if log.record_error:
            self._damage.append(log.record_error.message)
        has_changed = (found.records, services.signing.key is not None) != (log.records, log.records_are_signed)
        if (has_changed and (found.records or log.records)) or log.record_error:
            store_records(services.writer, services.signing, self._cluster_id, found.records)
        if any(gap.is_loss and gap.end is None for gap in found.timeline.gaps):
            request_backup(services, self._cluster_id)

    def _log(self, files: Sequence[LogFile], head: TimelineHead | None) -> AuthenticLog:
        services = self._services
        return AuthenticLog(services.reader, self._cluster_id, files, signing=services.signing, head=lambda: head)

    def _retire_segments(self, files: list[LogFile], head: TimelineHead | None) -> list[LogFile]:
        """Delete the segments of intact roll-ups. Return the files without the roll-ups that must be written again."""
        for rollup, segments in replaced_segments(files).items():
            if not self._was_checked(rollup):
                if not self._is_intact(rollup, head):
                    files.remove(rollup)
                    continue
                # Again, because a backup that was running at the time may have become its base.
                self._lock(rollup)
            if self._services.clock() - self._listing.stored_at[rollup.key] >= _GRACE:
                self._delete([segment.key for segment in segments])
        return files

    def _was_checked(self, rollup: LogFile) -> bool:
        """Return whether a later run has stored a roll-up. It checked this one first, and marked any damage."""
        stored_at = self._listing.stored_at
        if rollup in self._listing.unsigned and self._services.signing.key is not None:
            return False
        later = (each for each in self._rollups if each.timeline >= rollup.timeline)
        return any(stored_at[each.key] - stored_at[rollup.key] >= _GRACE for each in later)

    @cached_property
    def _rollups(self) -> list[LogFile]:
        return [file for file in reversed(self._listing.files) if file.kind == "rollup"]

    def _is_intact(self, rollup: LogFile, head: TimelineHead | None) -> bool:
        log = self._log([rollup], head)
        try:
            log.check(rollup)
        except DamagedError as error:
            self._note_damage(error, [rollup])
            return False
        return log.is_signed(rollup) or self._services.signing.key is None

    def _delete(self, keys: list[str]) -> None:
        if self._refusals >= _MAX_REFUSALS:
            return
        try:
            self._deleted += self._services.remover.remove(keys)
        except RefusedError as error:
            if error.code != "object_locked":  # by the default retention of a cluster's own bucket
                raise
            self._refusals += 1

    def _roll_up(self, segments: list[LogFile], log: AuthenticLog) -> list[LogFile]:
        """Store and return the roll-up of these segments, or nothing if the chain does not vouch for them."""
        after, last = segments[0].after, max(segment.last for segment in segments)
        try:
            joined = _joined(_headers(log, segments), after, log.link(after))
            header, body = encode_log_file(joined, log.events(after, last), rollup=True)
        except RefusedError as error:
            if error.code != "log_unsigned":
                raise
            for file in (*segments, *_named_rollups(log.files, error)):
                log.check(file)  # to report damage as such
            self._unsigned += len(segments)
            return []
        key = log_key(self._cluster_id, header.timeline, "rollup", after, last, header.until)
        sign_rollup(self._services.writer, self._services.signing, key, body[: header_end(body)])
        self._services.writer.put(key, body, content_type="application/octet-stream")
        if key in self._marked:
            self._services.remover.remove([damage_key(key)])
        self._written.append(key)
        rollup = LogFile(
            key=key, size=len(body), timeline=header.timeline, kind="rollup", after=after, last=last, until=header.until
        )
        self._lock(rollup)
        return [rollup]

    @cached_property
    def _stored(self) -> StoredLog:
        trust = Trust(self._services.signing, self._state)
        return read_stored_log(self._services.reader, self._cluster_id, trust, self._listing)

    @cached_property
    def _ranges(self) -> tuple[LogRange, ...]:
        return find_recoverable(replace(self._stored, needs_signature=False)).timeline.ranges

    def _lock(self, rollup: LogFile) -> None:
        """Lock a roll-up for as long as the newest base that needs it."""
        if self._spec.lock is None:
            return
        ranges = (each for each in self._ranges if each.timeline == rollup.timeline)
        base = [each.base_for(rollup.last) for each in ranges if each.first_revision <= rollup.last][-1:]
        if not base:
            return
        locks, manifest = self._services.locks, backup_key(self._cluster_id, base[0].backup_id, MANIFEST)
        state = none_on("object_not_found", lambda: locks.lock_state(manifest))
        if not (state and state.mode and state.until and state.until > self._services.clock()):
            return
        signatures = [signature_key(rollup.key)] if self._services.signing.key else []
        for key in (*signatures, rollup.key):  # in the order in which retention removes them
            none_on("lock_would_be_shorter", partial(locks.lock, key, state.mode, state.until))


def _named_rollups(files: Sequence[LogFile], error: HoldfastError) -> list[LogFile]:
    """Return the roll-ups that an error names. Rolling up segments also reads their neighbours in the chain."""
    return [file for file in files if file.kind == "rollup" and file.key == error.key]


def _headers(log: AuthenticLog, segments: Sequence[LogFile]) -> list[LogHeader]:
    """Return the segments' headers, without the polls that a restore has undone."""
    undone = undone_segments(log.files)
    return [log.open(each).header.model_copy(update={"polls": ()} if each in undone else {}) for each in segments]


def _joined(headers: Sequence[LogHeader], after: int, chain_before: str) -> LogHeader:
    """Return the header of these segments' roll-up, without its frames."""
    polls = {poll for header in headers for poll in header.polls}
    changes = {
        "after": after,
        "chain_before": chain_before,
        "polls": tuple(sorted(polls, key=lambda poll: (poll.started_at, poll.finished_at, poll.revision))),
        "key_changes": tuple(sorted({revision for header in headers for revision in header.key_changes})),
        "leases": {lease: ttl for header in headers for lease, ttl in header.leases.items()},
    }
    return max(headers, key=lambda header: header.until).model_copy(update=changes)


def remove_uploads(services: Services, keys: Iterable[str]) -> None:
    """Remove all versions of these uploads. One that a capture has yet to read waits for the next call.

    A capture can only empty an upload, which leaves its events in an old version.
    """
    deadline = services.clock() + _TIME_LIMIT
    for key in keys:
        if services.clock() >= deadline:
            return
        upload = none_on("object_not_found", partial(services.reader.head, key))
        if upload and (not upload.size or services.clock() - upload.modified >= _ABANDONED_AFTER):
            # The default retention of a cluster's own bucket may lock it.
            none_on("object_locked", partial(services.remover.remove, [key]))
