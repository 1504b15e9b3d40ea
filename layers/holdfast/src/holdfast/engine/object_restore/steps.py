"""Running the steps of an approved object restore, in batches that fit in one function invocation.

The run's journal records each batch as one attempt, with the batch's results and the position at which the next batch
continues. Attempts are numbered across all steps. The last step compares the written objects with the backup. If it
finds objects that were not restored, the run fails. Resuming the run then repeats all steps to retry those objects.
"""

from collections.abc import Sequence
from datetime import timedelta
from functools import partial

from holdfast.engine.live.connection import connect
from holdfast.engine.object_restore.results import results_of
from holdfast.engine.object_restore.selection import select
from holdfast.engine.object_restore.writer import LiveWriter, result_of
from holdfast.engine.objects.encryption_keys import keyring_from_bundles
from holdfast.engine.objects.stored_backup import open_backup
from holdfast.engine.restore.journal import Journal, Status
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.object_restore import ObjectPlan, ObjectReport, ObjectResult, PlannedObject, RestoredObject
from holdfast.models.restore import ChangePending, PhaseState, RestoreStep, StepRecord
from holdfast.models.run import ErrorInfo
from holdfast.planning.object_restore.candidates import CRD_GROUP_KIND, Candidate
from holdfast.planning.object_restore.summary import API_SERVER, COMPARE, LINK, WRITE, format_reasons, tally
from holdfast.planning.text.figures import plural

MAX_BATCH_TIME = timedelta(seconds=60)
# How long to wait for the API server to serve the kind of a restored CustomResourceDefinition.
_ESTABLISH_TIMEOUT = timedelta(seconds=60)
_UNWRITTEN_RESULTS: dict[str, ObjectResult] = {"keep": "kept", "skip": "skipped", "blocked": "failed", "lost": "lost"}


class ObjectSteps:
    """The steps of an object restore during one invocation of the phase function."""

    def __init__(self, services: Services, state: PhaseState, plan: ObjectPlan, journal: Journal) -> None:
        self._services, self._plan, self._journal = services, plan, journal
        self._backup_id = state.run.backup_id or ""
        self._since = state.pending.since if state.pending else services.clock()
        records = journal.records()
        self._results = results_of(records)
        failed_comparisons = (
            each.attempt for each in records if each.error and each.error.code == "objects_not_restored"
        )
        last_failed = max(failed_comparisons, default=0)
        self._records = [each for each in records if each.attempt > last_failed]
        self._candidates: Sequence[Candidate] = ()

    def advance(self, spec: ClusterSpec, steps: Sequence[RestoreStep]) -> ChangePending | None:
        """Continue with the first unfinished step. Return None when all are done.

        Raises PermanentError `objects_not_restored` after the comparison, RefusedError `plan_changed` if the backup
        differs from the approved one, and any error from `connect`.
        """
        done = {each.step for each in self._records if each.status == "done"}
        if not (remaining := [step for step in steps if step.name not in done]):
            return None
        self._candidates = self._load(spec.id)
        strict = not self._plan.request.allow_unknown_fields
        with connect(self._services, spec) as cluster:
            for step in remaining:
                if not self._run_batch(step, LiveWriter(cluster, self._candidates, self._backup_id, strict=strict)):
                    progress_lines = {API_SERVER: tally(each.result for each in self._results.values())}
                    return ChangePending(step=step.name, wait_s=2, since=self._since, steps=(), said=progress_lines)
        return None

    def _load(self, cluster_id: str) -> Sequence[Candidate]:
        request = self._plan.request
        keys = partial(keyring_from_bundles, self._services.secrets_reader) if request.decrypt else None
        with open_backup(self._services, cluster_id, self._backup_id, load_keys=keys) as snapshot:
            selected = select(snapshot, request)
        if selected.sha256 != self._plan.contents_sha256:
            raise RefusedError(
                "plan_changed",
                f"the objects in backup {self._backup_id} are not the ones that were approved",
                hint=f"Check the backup: holdfast backup verify {cluster_id} {self._backup_id}",
            )
        return selected.candidates

    def _run_batch(self, step: RestoreStep, writer: LiveWriter) -> bool:
        """Run one batch of a step, and return whether the step is done."""
        clock, items = self._services.clock, self._plan.items
        cursor: int = max((each.report.get("cursor", 0) for each in self._records if each.step == step.name), default=0)
        attempt, now = max((mark.attempt for mark in self._journal), default=0) + 1, clock()
        started = StepRecord(step=step.name, node=API_SERVER, attempt=attempt, status="started", at=now, started_at=now)
        self._journal.append(started)
        batch: dict[int, RestoredObject] = {}

        def record(status: Status, error: ErrorInfo | None = None) -> None:
            report = ObjectReport(objects=batch, cursor=cursor).model_dump(mode="json", exclude_defaults=True)
            changes = {"status": status, "at": clock(), "report": report, "error": error}
            self._journal.append(started.model_copy(update=changes))

        try:
            while cursor < len(items):
                if clock() - now > MAX_BATCH_TIME or (
                    step.name == WRITE.name and self._awaits_definition(cursor, writer)
                ):
                    record("again")
                    return False
                if result := self._process(step, cursor, writer):
                    batch[cursor] = self._results[cursor] = result
                cursor += 1
            if step.name == COMPARE.name:
                self._raise_for_failures()
        except HoldfastError as error:
            record("failed", ErrorInfo.of(error))
            raise
        record("done")
        return True

    def _process(self, step: RestoreStep, position: int, writer: LiveWriter) -> RestoredObject | None:
        candidate, item, earlier = self._candidates[position], self._plan.items[position], self._results.get(position)
        if step.name == WRITE.name:
            return writer.write(candidate, item) if item.writes and not (earlier and earlier.written) else None
        if step.name == LINK.name:
            created = earlier and earlier.result == "created"
            return writer.link_owners(candidate, earlier) if earlier and created and candidate.owners else None
        if earlier and earlier.written:
            return writer.compare(candidate, item, earlier)
        return earlier or _unwritten_result(item)

    def _awaits_definition(self, position: int, writer: LiveWriter) -> bool:
        candidate = self._candidates[position]
        if not self._plan.items[position].writes or writer.lookup.resource(candidate):
            return False
        written = (self._candidates[index] for index, each in self._results.items() if each.written)
        defined = any((each.group_kind, each.key.name) == (CRD_GROUP_KIND, candidate.key.resource) for each in written)
        return defined and self._services.clock() - self._since < _ESTABLISH_TIMEOUT

    def _raise_for_failures(self) -> None:
        results = self._results.values()
        if failed := [each for each in results if each.result == "failed"]:
            written = sum(each.written for each in results)
            text = f"restored {written} of {plural(written + len(failed), 'object')}; failed: {format_reasons(failed)}"
            raise PermanentError("objects_not_restored", text)


def _unwritten_result(item: PlannedObject) -> RestoredObject:
    if item.state == "unchanged":
        return result_of(item, "unchanged")
    return result_of(
        item, _UNWRITTEN_RESULTS[item.action], "differs from the backup" if item.fields and not item.code else ""
    )
