"""Build the snapshot that keeps the applications running: the backup, with the changes of planning/running.

The changes form one transaction at the raised revision, so a plain restore of the file needs no bump, and whatever
precedes that revision is the backup's. A mixture has no manifest and no entry in the catalogue. The plan has its hash.
"""

import hashlib
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryFile, gettempdir

from holdfast.engine.backups.readback import database_in, open_database
from holdfast.engine.backups.transfer import transfer_snapshot
from holdfast.engine.catalogue.signing import load_signed
from holdfast.engine.continuous.log import open_log
from holdfast.engine.continuous.merging import read_after
from holdfast.engine.objects.snapshot import Snapshot
from holdfast.engine.restore.history import read_history
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, TransientError
from holdfast.etcd.format.events import put_event, record_key
from holdfast.etcd.format.head import read_head
from holdfast.etcd.format.inventory import read_summary
from holdfast.etcd.format.live import live_keys
from holdfast.etcd.format.merge import merge, merged_records
from holdfast.etcd.format.record import TOMBSTONE_KEY_BYTES
from holdfast.etcd.format.source import PageSource
from holdfast.etcd.format.trailer import TRAILER_BYTES
from holdfast.etcd.format.writer import Record, write_snapshot
from holdfast.models.applications import Applications, Mixture, PodCounts
from holdfast.models.restore import RestorePlan
from holdfast.objects.etcd_key import ParsedKey, is_volatile
from holdfast.objects.key_names import key_label
from holdfast.planning.backups.parts import part_size
from holdfast.planning.continuous.merges import MAX_BASE_BYTES, merge_overrides
from holdfast.planning.naming import mixture_key
from holdfast.planning.restores.node_objects import is_lost_machine
from holdfast.planning.restores.restore_plan import mixture_of
from holdfast.planning.running.plans import mixture_revision, with_applications
from holdfast.planning.running.records import DoubtError, Records
from holdfast.planning.running.selection import Selection, select_running
from holdfast.planning.text.figures import human_bytes
from holdfast.planning.undoes.changes import StoredState

# Counted from the start of a function's call, which times out after five minutes.
TIME_LIMIT = timedelta(seconds=255)
_BLOCK_BYTES = 4 << 20
_ITEMS_PER_CHECK, _ATTEMPTS = 256, 3
_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class MixResult:
    """`added` are the objects that are kept although the backup lacks them, or has another machine's."""

    applications: Applications
    added: frozenset[ParsedKey] = frozenset()


def mix(
    services: Services, plan: RestorePlan, restored: StoredState, newest: StoredState, until: datetime, *, stores: bool
) -> MixResult:
    """Select the records and, with `stores`, upload the mixture. After any failure, the restore is exact."""
    try:
        return _with_retries(services, plan, until, lambda mixer: mixer.mix(restored, newest, stores=stores))
    except DoubtError as error:
        reason = str(error)
    except Exception as error:  # noqa: BLE001 - a fault in the selection must not block a restore
        cause = _cause(error)
        _LOG.warning("warning: could not combine the backup with %s: %s", newest, cause)
        reason = f"the backup could not be combined with {newest} ({cause})"
    return MixResult(Applications(exact_because=reason, basis=str(newest)))


def with_raised_snapshot(services: Services, plan: RestorePlan, restored: StoredState, until: datetime) -> RestorePlan:
    """Have an exact restore load a mixture without changes. After any failure, the plan keeps its warning."""
    try:
        mixture = _with_retries(services, plan, until, lambda mixer: mixer.raise_revision(restored))
    except Exception as error:  # noqa: BLE001 - as in `mix`
        _LOG.warning("warning: could not raise the revision of %s: %s", restored, _cause(error))
        return plan
    return with_applications(plan, (plan.applications or Applications()).model_copy(update={"mixture": mixture}))


def _with_retries[T](services: Services, plan: RestorePlan, until: datetime, work: "Callable[[_Mixer], T]") -> T:
    attempt = 1
    while True:
        try:
            with ExitStack() as stack:
                return work(_Mixer(services, plan, until, stack))
        except TransientError:
            if attempt == _ATTEMPTS or services.clock() > until:
                raise
            attempt += 1


def _cause(error: Exception) -> str:
    """Another error's message might quote a value."""
    return error.code if isinstance(error, HoldfastError) else type(error).__name__


class _Database:
    """Reads a database's objects by key, and holds only their positions. `check` raises when the time is up."""

    def __init__(self, source: PageSource, check: Callable[[], None]) -> None:
        self.source, parse = source, Snapshot(source).parse_key
        self._reads = _timed(count(), check)
        self.stored_keys: dict[ParsedKey, bytes] = {}
        self._places: dict[ParsedKey, tuple[int, int] | bytes] = {}
        digests, encryption_keys = {}, set()
        for each in _timed(live_keys(source), check):
            if is_volatile(each.key) or (key := parse(each.key)) is None:
                continue
            if key in digests:
                raise DoubtError("this etcd holds more than one cluster")
            digests[key], self.stored_keys[key] = hashlib.sha256(each.value).digest(), each.key
            self._places[key] = (each.offset, len(each.value)) if each.offset else each.value
            if label := key_label(each.value):
                encryption_keys.add(label)
        self.records = Records(digests, self._value, encryption_keys)

    def _value(self, key: ParsedKey) -> bytes:
        next(self._reads)
        place = self._places[key]
        return place if isinstance(place, bytes) else self.source.read(*place)


class _Mixer:
    def __init__(self, services: Services, plan: RestorePlan, until: datetime, stack: ExitStack) -> None:
        self._services, self._plan, self._until, self._stack = services, plan, until, stack

    def mix(self, restored: StoredState, newest: StoredState, *, stores: bool) -> MixResult:
        backup, present = self._open(restored), self._open(newest)
        selection = select_running(backup.records, present.records, partial(is_lost_machine, self._plan.hosts))
        is_needed = selection.changes or self._plan.mixture  # an outdated mixture must be replaced in any case
        applications = Applications(
            basis=str(newest),
            pods=selection.pods,
            not_kept=dict(selection.not_kept),
            mixture=self._store(backup, present, selection) if stores and is_needed else None,
        )
        return MixResult(
            applications,
            frozenset(key for key in selection.changes if key not in backup.records or key.resource == "secrets"),
        )

    def raise_revision(self, restored: StoredState) -> Mixture:
        backup = self._open(restored)
        return self._store(backup, backup, Selection({}, PodCounts(), {}))

    def _check_time(self, _done: int = 0) -> None:
        if self._services.clock() > self._until:
            raise DoubtError("the running pods could not be read in time")

    def _open(self, state: StoredState) -> _Database:
        """Download the whole snapshot, because only that can be compared with its signed manifest."""
        services, plan = self._services, self._plan
        signed = load_signed(services, plan.cluster_id, state.backup)
        if signed.signature == "missing" and "manifest_unsigned" not in plan.allowed:
            raise DoubtError(f"{state} is not signed")
        if signed.manifest.listing:
            raise DoubtError(f"{state} was taken through the Kubernetes API")
        if signed.manifest.snapshot.raw_size > MAX_BASE_BYTES:
            raise DoubtError(f"the database is larger than {human_bytes(MAX_BASE_BYTES)}")
        download = open_database(services.reader, signed.manifest.snapshot, Path(gettempdir()), self._check_time)
        if state.revision <= signed.manifest.database.revision:
            return _Database(self._stack.enter_context(download), self._check_time)
        log = open_log(services, plan.cluster_id, state.timeline, merge_overrides(plan.allowed))
        file = self._stack.enter_context(TemporaryFile())  # noqa: SIM115 - the stack closes it
        with download as base:
            events = _timed(log.newest_first(read_after(base, log), state.revision), self._check_time)
            merge(file, base, events, revision=state.revision, lease_ttls={})
        return _Database(database_in(file), self._check_time)

    def _store(self, backup: _Database, present: _Database, selection: Selection) -> Mixture:
        services, plan = self._services, self._plan
        known = [
            read_head(present.source).revision,
            plan.assumes.datastore.revision if plan.assumes and plan.assumes.datastore else 0,
            *(each.revision for each in read_history(services.reader, plan.cluster_id)),
        ]
        revision = mixture_revision(plan, max(known), services.clock())
        with TemporaryFile() as file:
            records = _timed(_records(backup, present, selection, revision), self._check_time)
            write_snapshot(file, records, revision=revision, base=backup.source)
            size = file.tell()
            file.seek(size - TRAILER_BYTES)
            summary = read_summary(database_in(file), file.read().hex(), size, lambda *_: self._check_time())
            file.seek(0)
            snapshot = transfer_snapshot(
                iter(partial(file.read, _BLOCK_BYTES), b""),
                services.writer,
                mixture_key(plan.cluster_id, plan.run_id, summary.sha256),
                part_bytes=part_size(size),
                clock=services.clock,
                progress=self._check_time,
            )
        return mixture_of(snapshot, summary, Counter(key.resource for key in sorted(selection.changes)))


def _records(backup: _Database, present: _Database, selection: Selection, revision: int) -> Iterator[Record]:
    """Yield the mixture's records, newest first."""
    stored_keys = {key: backup.stored_keys.get(key) or present.stored_keys[key] for key in selection.changes}
    written = [(key, version) for key in sorted(stored_keys) if (version := selection.changes[key])]
    for position, (key, version) in reversed(list(enumerate(written))):
        yield put_event(stored_keys[key], version.value(key), revision, sub=position).record
    replaced = set(stored_keys.values())
    for place, data in merged_records(backup.source, (), read_head(backup.source).revision):
        if len(place) != TOMBSTONE_KEY_BYTES and record_key(data) not in replaced:
            yield place, data


def _timed[T](items: Iterable[T], check: Callable[[], None]) -> Iterator[T]:
    for number, each in enumerate(items, start=1):
        if number % _ITEMS_PER_CHECK == 0:
            check()
        yield each
