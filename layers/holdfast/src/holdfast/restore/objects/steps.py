"""Running the steps of an approved object restore, in batches that fit in one function invocation.

The run's journal records each batch as one attempt, with the batch's results and the position at which the next batch
continues. Attempts are numbered across all steps. The last step compares the written objects with the backup. If it
finds objects that were not restored or are not ready, the run fails. Resuming the run then repeats the steps to retry
those objects.

An object that has to wait, for a webhook or for another object, is postponed. The step `converge` retries such objects
in rounds, and writes the admission gates once nothing else is left.

If the plan has parts, a batch ends with its part, and only that part's objects are in memory.
"""

import json
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cached_property, partial
from itertools import accumulate, groupby, takewhile
from pathlib import Path
from tempfile import gettempdir
from typing import Literal, Protocol

from holdfast.catalogue.damage import reporting_damage
from holdfast.catalogue.signing import load_signed
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.object_restore import ObjectPlan, ObjectReport, ObjectResult, PlannedObject, RestoredObject
from holdfast.models.restore import ChangePending, PhaseState, RestoreStep, StepRecord
from holdfast.models.run import ErrorInfo
from holdfast.objects.encryption_keys import keyring_from_bundles
from holdfast.objects.live.cluster import LiveCluster, Object
from holdfast.objects.live.connection import connect
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.comparison import version_of
from holdfast.objects.rules.identity import require_planned_cluster
from holdfast.objects.rules.readiness import was_ready
from holdfast.objects.rules.rounds import (
    OTHER_OBJECTS,
    Postponed,
    called_services,
    gate_awaits,
    is_gate,
    outstanding,
)
from holdfast.objects.rules.summary import (
    API_SERVER,
    AWAIT,
    CHECK,
    COMPARE,
    CONVERGE,
    LINK,
    SAVE,
    WRITE,
    tally,
)
from holdfast.objects.rules.workloads import STATEFUL_SET, claim_names, claim_spellings
from holdfast.objects.snapshot import Snapshot
from holdfast.objects.stored_backup import download_snapshot, open_backup
from holdfast.restore.objects.concurrent import in_order
from holdfast.restore.objects.parts import PartedSelection
from holdfast.restore.objects.readiness import ReadinessCheck
from holdfast.restore.objects.results import raise_for_failures, results_of
from holdfast.restore.objects.saved import file_name, save_copies, select_copies
from holdfast.restore.objects.selection import Selection, select
from holdfast.restore.objects.writer import (
    DIFFERS,
    LiveWriter,
    is_gone,
    is_unfinished,
    postponed,
    result_of,
    unlinked,
)
from holdfast.runs.services import Services

MAX_BATCH_TIME = timedelta(seconds=60)
# How long to wait for what the cluster sets up on its own: a restored CRD's kind, or a default ServiceAccount.
_ESTABLISH_TIMEOUT = timedelta(seconds=60)
# How long to check objects before processing them, so that the checks cannot use up every batch.
_MAX_CHECK_TIME = timedelta(seconds=10)
_MAX_SAVED_BYTES = 8_000_000
_UNWRITTEN_RESULTS: dict[str, ObjectResult] = {"keep": "kept", "skip": "skipped", "blocked": "failed", "lost": "lost"}
_DEFAULT_ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "name": "default"}
_DEFINITION = "CustomResourceDefinition"
_VERDICTS = ("objects_not_restored", "objects_not_ready")


class _Attempt(Protocol):
    @property
    def attempt(self) -> int: ...


class StepJournal(Protocol):
    """The part of a run's journal that the steps use."""

    def __iter__(self) -> Iterator[_Attempt]: ...

    def records(self) -> tuple[StepRecord, ...]: ...

    def append(self, record: StepRecord) -> None: ...


@dataclass
class _Batch:
    attempt: int
    cursor: int
    results: dict[int, RestoredObject] = field(default_factory=dict)
    saved: tuple[int, ...] = ()
    outstanding: int = 0


class ObjectSteps:
    """The steps of an object restore during one invocation of the phase function."""

    def __init__(
        self,
        services: Services,
        state: PhaseState,
        plan: ObjectPlan,
        journal: StepJournal,
        manifest_sha256: str = "",
        *,
        before_batch: Callable[[RestoreStep], None] = lambda _: None,
    ) -> None:
        """`before_batch` is called before each batch of a step, and raises if the run must not continue."""
        self._before_batch = before_batch
        self._services, self._run, self._plan, self._journal = services, state.run, plan, journal
        self._backup = plan.request.from_cluster or state.run.cluster_id, state.run.backup_id or ""
        self._manifest_sha256 = manifest_sha256
        self._since = state.pending.since if state.pending else services.clock()
        records = journal.records()
        self._deadline = services.clock() + MAX_BATCH_TIME
        self._starts = [0, *accumulate(each.count for each in plan.parts)] if plan.parts else [0, len(plan.items)]
        self._loaded: dict[int, Selection] = {}  # at most one part, by its number
        self._files = ExitStack()
        self._results = results_of(records)
        # A saved copy can be put back only while the run's record has its hash.
        saves = [each for each in records if each.report.get("saved")]
        bound = services.runs.get(state.run.cluster_id, state.run.run_id).bound if saves else {}
        self._saved = {
            position for each in saves if file_name(each.attempt) in bound for position in each.report["saved"]
        }
        last_failed = max((each.attempt for each in records if each.error and each.error.code in _VERDICTS), default=0)
        self._records = [each for each in records if each.attempt > last_failed or each.step == CHECK.name]
        self._waiting_for = ""
        self._postponed = Postponed()
        for position, result in self._results.items():
            self._postponed.update(plan.items[position], result)

    def advance(self, spec: ClusterSpec, steps: Sequence[RestoreStep]) -> ChangePending | None:
        """Continue with the first unfinished step. Return None when all are done.

        Raises PermanentError `objects_not_restored` or `objects_not_ready` after the comparison, RefusedError
        `plan_changed` if the backup differs from the approved one, `cluster_mismatch` if the cluster does, and any
        error from `connect`.
        """
        done = {each.step for each in self._records if each.status == "done"}
        if not (remaining := [step for step in steps if step.name not in done]):
            return None
        with connect(self._services, spec) as cluster, self._files:
            require_planned_cluster(spec.id, self._plan, cluster.uid(), cluster.route, cluster.server)
            for step in remaining:
                if not self._run_step(step, cluster):
                    line = self._waiting_for or tally(each.result for each in self._results.values())
                    return ChangePending(
                        step=step.name,
                        wait_s=self._poll_interval_s(step),
                        since=self._since,
                        steps=(),
                        progress_lines={API_SERVER: line},
                    )
        return None

    def _poll_interval_s(self, step: RestoreStep) -> int:
        if step.name == CONVERGE.name and self._waiting_for:  # each round adds to the journal
            return min(max(int(self._waited_s(step) / 5), 2), 60)
        return 10 if self._waiting_for and self._services.clock() - self._since > timedelta(seconds=30) else 2

    def _waited_s(self, step: RestoreStep) -> float:
        """Return how long the step has run. The time before the run was resumed does not count."""
        now = self._services.clock()
        began_at = min((each.at for each in self._records if each.step == step.name), default=now)
        return (now - max(began_at, self._since)).total_seconds()

    def _part_at(self, position: int) -> int:
        return min(bisect_right(self._starts, position), len(self._starts) - 1) - 1

    def _range_at(self, position: int) -> range:
        number = self._part_at(position)
        return range(self._starts[number], self._starts[number + 1])

    def _selection_at(self, position: int) -> Selection:
        if (number := self._part_at(position)) not in self._loaded:
            is_first, started_at = not self._loaded, self._services.clock()
            self._loaded.clear()
            self._loaded[number] = self._approved(self._read(number), number)
            if is_first:  # so that a slow download cannot starve every batch
                self._deadline += self._services.clock() - started_at
        return self._loaded[number]

    def _candidate(self, position: int) -> Candidate:
        return self._selection_at(position).candidates[position - self._range_at(position).start]

    def _read(self, number: int) -> Selection:
        services, request = self._services, self._plan.request
        if request.undo:
            return select_copies(services, services.runs.get(self._run.cluster_id, request.undo), with_secrets=True)
        if self._plan.parts:
            return self._parted.read_planned(self._plan.parts[number])
        return select(self._snapshot, request)

    @cached_property
    def _snapshot(self) -> Snapshot:
        keys = partial(keyring_from_bundles, self._services.secrets_reader) if self._plan.request.decrypt else None
        return self._files.enter_context(open_backup(self._services, *self._backup, load_keys=keys))

    @cached_property
    def _parted(self) -> PartedSelection:
        return PartedSelection(self._snapshot, self._plan.request)

    def _check_backup(self, batch: _Batch) -> None:
        """Select the objects again from the whole snapshot, because the signature does not cover the index."""
        signed = load_signed(self._services, *self._backup)
        if self._manifest_sha256 not in ("", signed.sha256):
            raise self._changed_error()
        with (
            reporting_damage(self._services, *self._backup, "restore"),
            download_snapshot(self._services.reader, signed.manifest.snapshot, Path(gettempdir())) as source,
        ):
            if not self._plan.parts:
                batch.cursor = len(self._approved(select(Snapshot(source), self._plan.request), 0).candidates)
                return
            parted = PartedSelection(Snapshot(source), self._plan.request)
            if len(parted) != self._plan.parts[-1].end:
                raise self._changed_error()
            for number in range(self._part_at(batch.cursor), len(self._plan.parts)):
                self._approved(parted.read_planned(self._plan.parts[number]), number)
                batch.cursor = self._starts[number + 1]
                if self._is_late():
                    return

    def _approved(self, selected: Selection, number: int) -> Selection:
        sha256 = self._plan.parts[number].sha256 if self._plan.parts else self._plan.contents_sha256
        if (selected.sha256, len(selected.candidates)) != (sha256, self._starts[number + 1] - self._starts[number]):
            raise self._changed_error()
        return selected

    def _changed_error(self) -> RefusedError:
        cluster_id, backup_id = self._backup
        return RefusedError(
            "plan_changed",
            f"the objects in backup {backup_id} are not the ones that were approved",
            hint=f"Check the backup: holdfast backup verify {cluster_id} {backup_id}",
        )

    def _run_step(self, step: RestoreStep, cluster: LiveCluster) -> bool:
        """Run batches until one stops before the end of its part, and return whether the step is done."""
        run_batch = self._run_round if step.name == CONVERGE.name else self._run_batch
        while (cursor := run_batch(step, cluster)) is not None:
            if cursor == len(self._plan.items):
                return True
        return False

    def _run_batch(self, step: RestoreStep, cluster: LiveCluster) -> int | None:
        """Run one batch of a step. Return the position after it, or None if it did not finish its part."""
        if self._is_late():
            return None
        records = [each for each in self._records if each.step == step.name]
        cursor: int = max((each.report.get("cursor", 0) for each in records), default=0)
        end = self._range_at(cursor).stop
        must_wait, process = self._handlers(step, cluster, cursor)
        # A poll that only waits leaves no record.
        if self._is_late() or (records and cursor < end and must_wait(cursor)):
            return None
        self._before_batch(step)
        with self._recorded(step, cursor) as batch:
            if step.name == CHECK.name:
                self._check_backup(batch)
            elif step.name == SAVE.name:
                self._save(batch, cluster, end)
            else:
                self._process(batch, range(cursor, end), process, cluster.concurrency, must_wait)
            if step.name == COMPARE.name and batch.cursor == len(self._plan.items):
                raise_for_failures(self._plan.items, self._results)
        return batch.cursor if batch.cursor >= end else None

    def _run_round(self, step: RestoreStep, cluster: LiveCluster) -> int | None:
        """Retry the postponed objects. Return the position to continue at, or None if the step has to wait."""
        if self._is_late():
            return None
        ended = (each for each in self._records if each.step == step.name and each.status != "started")
        last = max(ended, key=lambda each: each.attempt, default=None)
        report = ObjectReport.model_validate(last.report if last else {})
        waiting = sorted(position for position, each in self._results.items() if each.waits_for)
        waited_s, items = self._waited_s(step), self._plan.items
        others_wait = any(not is_gate(items[each]) for each in waiting)
        gate_wait = partial(self._gate_awaits, ReadinessCheck(cluster, items), waited_s, others_wait=others_wait)
        self._before_batch(step)
        with self._recorded(step, report.cursor) as batch:
            batch.outstanding = report.outstanding if report.cursor else outstanding(self._results.values())
            for _, group in groupby((each for each in waiting if each >= report.cursor), self._part_at):
                positions = list(group)
                retry = partial(self._retry, self._writer(cluster, positions[0]), gate_wait)
                if not self._process(batch, positions, retry, cluster.concurrency):
                    return None
            left = outstanding(self._results.values())
            is_stuck = left >= batch.outstanding
            is_over = not left or (is_stuck and waited_s >= self._plan.request.ready_timeout_s)
            batch.cursor = len(items) if is_over else 0
        if is_stuck and not is_over:
            awaited = (self._results[each].waits_for for each in waiting)
            self._waiting_for = f"waiting for {min(filter(None, awaited), key=lambda each: each == OTHER_OBJECTS)}"
            return None
        return batch.cursor

    def _process(
        self,
        batch: _Batch,
        positions: Sequence[int],
        process: Callable[[int], RestoredObject | None],
        workers: int,
        must_wait: Callable[[int], bool] = lambda _: False,
    ) -> bool:
        """Process the objects kind by kind, several at once. Return whether the batch got through all of them."""

        def work(position: int) -> tuple[RestoredObject | None] | None:
            return None if self._is_late() else (process(position),)

        for _, group in groupby(positions, lambda each: self._plan.items[each].kind if workers > 1 else each):
            same_kind = list(group)
            while same_kind:
                if not (ready := self._ready(same_kind, must_wait)):
                    return False
                with closing(in_order(work, ready, workers)) as outcomes:
                    for position, outcome in zip(ready, outcomes, strict=True):
                        if outcome is None:
                            return False
                        if result := outcome[0]:
                            batch.results[position] = self._results[position] = result
                            self._postponed.update(self._plan.items[position], result)
                        batch.cursor = position + 1
                del same_kind[: len(ready)]
        return True

    def _ready(self, positions: Sequence[int], must_wait: Callable[[int], bool]) -> list[int]:
        """Return the leading positions that need not wait, as far as there is time to check them."""
        clock = self._services.clock
        until = min(self._deadline, clock() + _MAX_CHECK_TIME)
        return list(takewhile(lambda each: not (clock() > until or must_wait(each)), positions))

    def _is_late(self) -> bool:
        return self._services.clock() > self._deadline

    @contextmanager
    def _recorded(self, step: RestoreStep, cursor: int) -> Iterator[_Batch]:
        clock = self._services.clock
        attempt, now = max((mark.attempt for mark in self._journal), default=0) + 1, clock()
        started = StepRecord(step=step.name, node=API_SERVER, attempt=attempt, status="started", at=now, started_at=now)
        self._journal.append(started)
        self._records.append(started)
        batch = _Batch(attempt, cursor)

        def record(status: Literal["again", "done", "failed"], error: ErrorInfo | None = None) -> None:
            report = ObjectReport(
                objects=batch.results, cursor=batch.cursor, saved=batch.saved, outstanding=batch.outstanding
            )
            changes = {"status": status, "at": clock(), "report": report.model_dump(mode="json", exclude_defaults=True)}
            self._records.append(started.model_copy(update=changes | {"error": error}))
            self._journal.append(self._records[-1])

        try:
            yield batch
        except HoldfastError as error:
            record("failed", ErrorInfo.of(error))
            raise
        record("done" if batch.cursor == len(self._plan.items) else "again")

    def _handlers(
        self, step: RestoreStep, cluster: LiveCluster, cursor: int
    ) -> tuple[Callable[[int], bool], Callable[[int], RestoredObject | None]]:
        """Return how a step tells that it has to wait at a position, and what it does there."""
        part = self._range_at(cursor)
        items = self._plan.items[part.start : part.stop]
        # Nothing is read from the backup for a part that is only left as it is.
        if step.name == WRITE.name and not any(each.writes for each in items):
            return lambda _: False, lambda _: None
        if step.name == LINK.name and not any(map(self._needs_link, part)):
            return lambda _: False, lambda _: None
        if step.name == WRITE.name:
            writer = self._writer(cluster, cursor)
            return partial(self._awaits_cluster, writer), partial(self._first_write, writer)
        if step.name == LINK.name:
            return lambda _: False, partial(self._link, self._writer(cluster, cursor))
        if step.name == AWAIT.name:
            return partial(self._awaits_readiness, ReadinessCheck(cluster, items)), lambda _: None
        if step.name == COMPARE.name:
            readiness = ReadinessCheck(cluster, items)
            return lambda _: False, partial(self._compare, self._writer(cluster, cursor), readiness)
        return lambda _: False, lambda _: None

    def _writer(self, cluster: LiveCluster, position: int) -> LiveWriter:
        request, selected = self._plan.request, self._selection_at(position)
        origin = "" if request.undo else self._backup[1]
        return LiveWriter(
            cluster, (*selected.candidates, *selected.context), origin, strict=not request.allow_unknown_fields
        )

    def _save(self, batch: _Batch, cluster: LiveCluster, end: int) -> None:
        """Save the objects to overwrite. One that has changed since the plan is neither saved nor overwritten."""
        copies: dict[int, tuple[Candidate, Object]] = {}
        position, size, writer = batch.cursor, 0, self._writer(cluster, batch.cursor)
        while position < end and size < _MAX_SAVED_BYTES and not self._is_late():
            candidate, item = self._candidate(position), self._plan.items[position]
            live = (
                writer.lookup.current(candidate) if item.action == "overwrite" and position not in self._saved else None
            )
            if live and version_of(live) == item.live_version:
                copies[position] = candidate, live
                size += len(json.dumps(live))
            position += 1
        if copies:
            save_copies(self._services, self._run, batch.attempt, list(copies.values()))
        batch.cursor, batch.saved = position, tuple(copies)
        self._saved.update(copies)

    def _first_write(self, writer: LiveWriter, position: int) -> RestoredObject | None:
        item, earlier = self._plan.items[position], self._results.get(position)
        if not item.writes or (earlier and earlier.written):
            return None
        return postponed(item, OTHER_OBJECTS) if is_gate(item) else self._write(writer, position)

    def _retry(self, writer: LiveWriter, gate_wait: Callable[[int], str], position: int) -> RestoredObject | None:
        item = self._plan.items[position]
        result = earlier = self._results[position]
        if not earlier.written:
            awaited = gate_wait(position) if is_gate(item) else ""
            result = postponed(item, awaited) if awaited else self._write(writer, position)
        if result.written and (result.waits_for or not result.linked):
            result = self._linked(writer, position, result)
        return None if result == earlier else result

    def _gate_awaits(self, readiness: ReadinessCheck, waited_s: float, position: int, *, others_wait: bool) -> str:
        timeout_s = self._plan.request.ready_timeout_s
        services = sorted(called_services(self._candidate(position))) if timeout_s else []
        unready = [each for service in services for each in readiness.unready_back_ends(*service)]
        return gate_awaits(unready, waited_s, timeout_s, others_wait=others_wait)

    def _write(self, writer: LiveWriter, position: int) -> RestoredObject:
        candidate, item = self._candidate(position), self._plan.items[position]
        if item.action == "create" and (claim := self._unrestored_claim(candidate)):
            return result_of(item, "failed", f"would start on a new, empty {claim}", "object_unsafe")
        if item.action == "create" and (awaited := self._postponed.prerequisite(candidate)):
            return postponed(item, awaited)
        result = writer.write(candidate, item, is_saved=position in self._saved)
        if result.code == "object_version_unserved" and self._is_written(_DEFINITION, candidate.key.resource):
            return postponed(item, f"the API server to serve {candidate.key.resource}")
        return result

    def _is_written(self, kind: str, name: str) -> bool:
        result = self._results.get(self._cluster_scoped.get((kind, name), -1))
        return bool(result and result.written)

    def _unrestored_claim(self, workload: Candidate) -> str:
        """Return a claim of a StatefulSet that could not be restored, and that its controller would create empty."""
        if workload.group_kind != STATEFUL_SET:
            return ""
        names = claim_names(workload.stored)
        for position, item in self._claims.get(workload.key.namespace, ()):
            result = self._results.get(position) if item.writes else _unwritten_result(item)
            if result and result.result == "failed" and claim_spellings(item.name) & names:
                return item.label
        return ""

    @cached_property
    def _claims(self) -> dict[str, list[tuple[int, PlannedObject]]]:
        claims: dict[str, list[tuple[int, PlannedObject]]] = {}
        for position, item in enumerate(self._plan.items):
            if item.kind == "PersistentVolumeClaim":
                claims.setdefault(item.namespace, []).append((position, item))
        return claims

    def _needs_link(self, position: int) -> bool:
        result = self._results.get(position)
        return bool(result and result.written and not result.linked)

    def _link(self, writer: LiveWriter, position: int) -> RestoredObject | None:
        if not self._needs_link(position):
            return None
        result = self._linked(writer, position, self._results[position])
        return None if result == self._results[position] else result  # keeps the journal small

    def _linked(self, writer: LiveWriter, position: int, written: RestoredObject) -> RestoredObject:
        candidate = self._candidate(position)
        if not written.linked and (owner := self._postponed.owner(candidate)):
            return unlinked(written, owner)
        return writer.link(candidate, self._plan.items[position], written)

    def _compare(self, writer: LiveWriter, readiness: ReadinessCheck, position: int) -> RestoredObject:
        candidate, item, result = self._candidate(position), self._plan.items[position], self._results.get(position)
        if result and result.result == "waiting":
            result = result.model_copy(update={"result": "failed"})
        elif result and is_unfinished(result) and not result.waits_for:
            result = writer.link(candidate, item, result)  # an operator may have recreated its owner by now
        if result and result.result == "created":
            result = writer.restore_revision(candidate, result)
        if result and result.written:
            result = writer.compare(candidate, item, result)
        elif (item.action, item.state) == ("keep", "present") and candidate.encryption and self._plan.request.decrypt:
            result = writer.compare_decrypted(candidate, item)
        result = result or _unwritten_result(item)
        if item.was_ready is None and candidate.encryption and result.written and self._plan.request.ready_timeout_s:
            # Only now is it known whether an encrypted custom resource has a Ready condition.
            return (
                readiness.judge(item.model_copy(update={"was_ready": True}), result) if was_ready(candidate) else result
            )
        return readiness.judge(item, result) if self._is_checked(position) and not is_gone(result) else result

    def _is_checked(self, position: int) -> bool:
        """Return whether the object's readiness is checked."""
        item, result = self._plan.items[position], self._results.get(position)
        is_absent = item.writes and result is not None and result.result in ("failed", "skipped", "waiting")
        return bool(self._plan.request.ready_timeout_s) and item.was_ready is not None and not is_absent

    def _awaits_readiness(self, readiness: ReadinessCheck, position: int) -> bool:
        item, left = self._plan.items[position], self._plan.request.ready_timeout_s - self._waited_s(AWAIT)
        is_pending = left > 0 and self._is_checked(position) and readiness.is_pending(item)
        self._waiting_for = f"waiting for {item.label}" if is_pending else ""
        return is_pending

    def _awaits_cluster(self, writer: LiveWriter, position: int) -> bool:
        """Return whether the object needs something that the cluster is still setting up for an earlier one."""
        candidate, item = self._candidate(position), self._plan.items[position]
        if not item.writes:
            return False
        if writer.lookup.resource(candidate) is None:
            needed = _DEFINITION, candidate.key.resource
        elif candidate.group_kind == "Pod" and not writer.lookup.owner(item.namespace, _DEFAULT_ACCOUNT):
            needed = "Namespace", item.namespace
        else:
            return False
        if not self._is_written(*needed):
            return False
        stops = (each for each in self._records if (each.step, each.status) == (WRITE.name, "again"))
        waits = [each.at for each in stops if self._plan.items[each.report.get("cursor", 0)].kind == item.kind]
        return not waits or self._services.clock() - min(waits) < _ESTABLISH_TIMEOUT

    @cached_property
    def _cluster_scoped(self) -> dict[tuple[str, str], int]:
        return {(each.kind, each.name): index for index, each in enumerate(self._plan.items) if not each.namespace}


def _unwritten_result(item: PlannedObject) -> RestoredObject:
    if item.state == "unchanged":
        return result_of(item, "unchanged")
    return result_of(
        item,
        _UNWRITTEN_RESULTS[item.action],
        DIFFERS if item.fields and not (item.code or item.needed_by) else "",
    )
