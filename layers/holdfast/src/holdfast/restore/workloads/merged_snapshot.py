"""Build the snapshot that keeps the applications running: the backup, with the changes of workloads/rules.

The changes form one transaction at the raised revision, so a plain restore of the file needs no bump, and whatever
precedes that revision is the backup's. A merged snapshot has no manifest and no entry in the catalogue. The plan has
its hash.

The run verifies both states against their signed manifests, and does not change the backup.

The plan has the merged snapshot's counts, but none of its contents. Retention removes a merged snapshot after three
days.
"""

import logging
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile, gettempdir

from holdfast.backup.readback import database_in, open_database
from holdfast.backup.rules.parts import part_size
from holdfast.backup.transfer import transfer_snapshot
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import merged_snapshot_key
from holdfast.common.text.figures import human_bytes
from holdfast.continuous.log import open_log
from holdfast.continuous.merging import read_after
from holdfast.continuous.rules.merges import MAX_BASE_BYTES, merge_overrides
from holdfast.errors import HoldfastError, TransientError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.snapshot.events import put_event, record_key
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.merge import merge, merged_records
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.snapshot.writer import Record, write_snapshot
from holdfast.models.applications import Applications, MergedSnapshot, PodCounts
from holdfast.models.restore import RestorePlan
from holdfast.restore.execution.rules.restore_plan import merged_snapshot_of
from holdfast.restore.impact.rules.access import BINDINGS
from holdfast.restore.impact.rules.changes import Effect, StoredState
from holdfast.restore.impact.rules.earlier_restores import restores_between, with_unrecorded_restores
from holdfast.restore.plan.rules.hosts.node_objects import is_lost_machine
from holdfast.restore.records.history import read_history
from holdfast.restore.records.run_state import unchecked_plan
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.plans import merged_snapshot_revision, name_operated, with_applications
from holdfast.restore.workloads.rules.records import DoubtError, UnusableStateError
from holdfast.restore.workloads.rules.selection import Selection, effects_of_exact, select_running, select_without_pods
from holdfast.restore.workloads.rules.settled import Rewind
from holdfast.restore.workloads.stored_records import StoredRecords, timed
from holdfast.runs.services import Services

# Counted from the start of a function's call, which times out after five minutes.
TIME_LIMIT = timedelta(seconds=255)
_BLOCK_BYTES = 4 << 20
_ATTEMPTS = 3
# What the comparison says about such a record no longer holds if the selection has changed it.
_DECIDED = ("secrets", "jobs", *BINDINGS, *kinds_with(Role.IDENTITY, Role.VOLUME, Role.CLAIM))
_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class MergeResult:
    """`added` are the objects that are kept although the backup lacks them, or has another version.

    `effects` are those of the selection. With `is_unusable`, the newer state is at fault, and an older one may do.
    `operated` are the objects that stay as an operator left them.
    """

    applications: Applications
    added: frozenset[ParsedKey] = frozenset()
    effects: Sequence[Effect] = ()
    is_unusable: bool = False
    operated: Collection[ParsedKey] = ()


def merge_snapshot(
    services: Services,
    plan: RestorePlan,
    restored: StoredState,
    newest: StoredState,
    until: datetime,
    *,
    stores: bool,
    is_current: bool = True,
) -> MergeResult:
    """Select the records and, with `stores`, upload the merged snapshot. After any failure, the restore is exact.

    Unless the newest state `is_current`, the cluster has run on after it.
    """
    try:
        work = partial(_SnapshotMerger.merge, restored=restored, newest=newest, stores=stores, is_current=is_current)
        return _with_retries(services, plan, until, work)
    except DoubtError as error:
        reason, is_unusable = str(error), isinstance(error, UnusableStateError)
    except Exception as error:  # noqa: BLE001 - a fault in the selection must not block a restore
        cause = _cause(error)
        _LOG.warning("warning: could not combine the backup with %s: %s", newest, cause)
        reason = f"the backup could not be combined with {newest} ({cause})"
        is_unusable = isinstance(error, HoldfastError)
    return MergeResult(Applications(exact_because=reason, basis=str(newest)), is_unusable=is_unusable)


def inspect_exact(
    services: Services,
    plan: RestorePlan,
    restored: StoredState,
    newest: StoredState | None,
    until: datetime,
    *,
    is_current: bool,
) -> tuple[list[Effect], list[str]]:
    """Return the stale locks and interrupted Services of an exact restore, and the plan's gaps. Raises nothing."""
    if len(plan.counts) > 1 and not plan.counts.get("pods"):  # an unverified backup has no counts by resource
        return [], []
    effects: list[Effect] = []
    unknown = "which leaders and Services an exact restore disturbs"
    try:
        with ExitStack() as stack:
            merger = _SnapshotMerger(services, plan, until, stack)
            backup = merger.open(restored)
            effects = effects_of_exact(backup, None, is_current=False)
            if newest:
                unknown = "which Services lose their endpoints"
                effects = effects_of_exact(backup, merger.open(newest), is_current=is_current)
    except Exception as error:  # noqa: BLE001 - as in `merge_snapshot`
        return effects, [f"Not known: {unknown} ({error if isinstance(error, DoubtError) else _cause(error)})."]
    return effects, []


def merge_without_pods(
    services: Services,
    plan: RestorePlan,
    restored: StoredState,
    newest: StoredState | None,
    until: datetime,
    *,
    stores: bool,
    is_current: bool,
) -> MergeResult | None:
    """Release the backup's stale locks, and keep what was settled since. Return None after a failure.

    There is a merged snapshot only with `stores`, and if that changes a record.
    """
    try:
        work = partial(
            _SnapshotMerger.merge_without_pods, restored=restored, newest=newest, stores=stores, is_current=is_current
        )
        return _with_retries(services, plan, until, work)
    except Exception as error:  # noqa: BLE001 - as in `merge_snapshot`
        _LOG.warning("warning: could not change any record of %s: %s", restored, _cause(error))
        return None


def with_raised_snapshot(services: Services, plan: RestorePlan, restored: StoredState, until: datetime) -> RestorePlan:
    """Have an exact restore load a merged snapshot without changes. After any failure, the plan keeps its warning."""
    try:
        merged_snapshot = _with_retries(services, plan, until, lambda merger: merger.raise_revision(restored))
    except Exception as error:  # noqa: BLE001 - as in `merge_snapshot`
        _LOG.warning("warning: could not raise the revision of %s: %s", restored, _cause(error))
        return plan
    return with_applications(
        plan, (plan.applications or Applications()).model_copy(update={"merged_snapshot": merged_snapshot})
    )


def _with_retries[T](
    services: Services, plan: RestorePlan, until: datetime, work: "Callable[[_SnapshotMerger], T]"
) -> T:
    attempt = 1
    while True:
        try:
            with ExitStack() as stack:
                return work(_SnapshotMerger(services, plan, until, stack))
        except TransientError:
            if attempt == _ATTEMPTS or services.clock() > until:
                raise
            attempt += 1


def _cause(error: Exception) -> str:
    """Another error's message might quote a value."""
    return error.code if isinstance(error, HoldfastError) else type(error).__name__


class _SnapshotMerger:
    def __init__(self, services: Services, plan: RestorePlan, until: datetime, stack: ExitStack) -> None:
        self._services, self._plan, self._until, self._stack = services, plan, until, stack

    def merge(self, restored: StoredState, newest: StoredState, *, stores: bool, is_current: bool) -> MergeResult:
        backup, present = self.open(restored), self.open(newest)
        is_lost = partial(is_lost_machine, self._plan.hosts)
        rewind = self._rewind(restored, newest, backup, present)
        selection = select_running(backup, present, is_lost, is_current=is_current, rewind=rewind)
        is_needed = selection.changes or self._plan.merged_snapshot  # an outdated one must be replaced in any case
        applications = Applications(
            basis=str(newest),
            pods=selection.pods,
            not_kept=dict(selection.not_kept),
            merged_snapshot=self._store(backup, present, selection) if stores and is_needed else None,
            has_leaders=selection.has_leaders,
            operated=name_operated(selection.operated, backup, present),
        )
        return MergeResult(applications, _added(selection, backup), selection.effects, operated=selection.operated)

    def merge_without_pods(
        self, restored: StoredState, newest: StoredState | None, *, stores: bool, is_current: bool
    ) -> MergeResult:
        backup, present = self.open(restored), self.open(newest) if newest else None
        rewind = self._rewind(restored, newest, backup, present) if newest and present else None
        selection = select_without_pods(backup, present, is_current=is_current, rewind=rewind)
        merged_snapshot = self._store(backup, present or backup, selection) if stores and selection.changes else None
        return MergeResult(Applications(merged_snapshot=merged_snapshot), _added(selection, backup), selection.effects)

    def _rewind(
        self, restored: StoredState, newest: StoredState, backup: StoredRecords, present: StoredRecords
    ) -> Rewind:
        reader, plan = self._services.reader, self._plan
        history = read_history(reader, plan.cluster_id)
        earlier = restores_between(history, partial(unchecked_plan, reader, plan.cluster_id), restored.at, newest.at)
        revisions = read_head(backup.source).revision, read_head(present.source).revision
        override = " --allow backup_not_verified" if "backup_not_verified" in plan.allowed else ""
        return Rewind(
            source=f"{plan.cluster_id} {restored.arguments}{override}",
            deleted=plan.point.deleted.keys if plan.point and plan.point.deleted else (),
            fork=with_unrecorded_restores(earlier, history, (), revisions).fork,
        )

    def raise_revision(self, restored: StoredState) -> MergedSnapshot:
        backup = self.open(restored)
        return self._store(backup, backup, Selection({}, PodCounts(), {}))

    def _check_time(self, _done: int = 0) -> None:
        if self._services.clock() > self._until:
            raise DoubtError("the running pods could not be read in time")

    def open(self, state: StoredState) -> StoredRecords:
        """Download the whole snapshot, because only that can be compared with its signed manifest."""
        services, plan = self._services, self._plan
        signed = load_signed(services, plan.cluster_id, state.backup)
        if signed.signature == "missing" and "manifest_unsigned" not in plan.allowed:
            raise UnusableStateError(f"{state} is not signed")
        if signed.manifest.listing:
            raise UnusableStateError(f"{state} was taken through the Kubernetes API")
        if signed.manifest.snapshot.raw_size > MAX_BASE_BYTES:
            raise DoubtError(f"the database is larger than {human_bytes(MAX_BASE_BYTES)}")
        download = open_database(services.reader, signed.manifest.snapshot, Path(gettempdir()), self._check_time)
        if state.revision <= signed.manifest.database.revision:
            return StoredRecords(self._stack.enter_context(download), self._check_time)
        log = open_log(services, plan.cluster_id, state.timeline, merge_overrides(plan.allowed))
        file = self._stack.enter_context(TemporaryFile())  # noqa: SIM115 - the stack closes it
        with download as base:
            events = timed(log.newest_first(read_after(base, log), state.revision), self._check_time)
            merge(file, base, events, revision=state.revision, lease_ttls={})
        return StoredRecords(database_in(file), self._check_time)

    def _store(self, backup: StoredRecords, present: StoredRecords, selection: Selection) -> MergedSnapshot:
        services, plan = self._services, self._plan
        known = [
            read_head(present.source).revision,
            plan.assumes.datastore.revision if plan.assumes and plan.assumes.datastore else 0,
            *(each.revision for each in read_history(services.reader, plan.cluster_id)),
        ]
        revision = merged_snapshot_revision(plan, max(known), services.clock())
        with TemporaryFile() as file:
            records = timed(_records(backup, present, selection, revision), self._check_time)
            write_snapshot(file, records, revision=revision, base=backup.source)
            size = file.tell()
            file.seek(size - TRAILER_BYTES)
            summary = read_summary(database_in(file), file.read().hex(), size, lambda *_: self._check_time())
            file.seek(0)
            snapshot = transfer_snapshot(
                iter(partial(file.read, _BLOCK_BYTES), b""),
                services.writer,
                merged_snapshot_key(plan.cluster_id, plan.run_id, summary.sha256),
                part_bytes=part_size(size),
                clock=services.clock,
                progress=self._check_time,
            )
        return merged_snapshot_of(snapshot, summary, Counter(key.resource for key in sorted(selection.changes)))


def _added(selection: Selection, backup: StoredRecords) -> frozenset[ParsedKey]:
    return frozenset(key for key in selection.changes if key not in backup or key.resource in _DECIDED)


def _records(backup: StoredRecords, present: StoredRecords, selection: Selection, revision: int) -> Iterator[Record]:
    """Yield the merged snapshot's records, newest first."""
    stored_keys = {key: (backup if key in backup else present).stored_key(key) for key in selection.changes}
    written = [(key, version) for key in sorted(stored_keys) if (version := selection.changes[key])]
    for position, (key, version) in reversed(list(enumerate(written))):
        yield put_event(stored_keys[key], version.value(key), revision, sub=position).record
    replaced = set(stored_keys.values())
    for place, data in merged_records(backup.source, (), read_head(backup.source).revision):
        if len(place) != TOMBSTONE_KEY_BYTES and record_key(data) not in replaced:
            yield place, data
