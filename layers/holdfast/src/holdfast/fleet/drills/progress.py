"""Building a drill's record while the drill runs."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any

from holdfast.catalogue.rules.drill_record_key import drill_time
from holdfast.errors import DamagedError
from holdfast.fleet.drills.rules.verdict import next_step, result_of
from holdfast.models.base import id_or_none
from holdfast.models.drill import DrillCheck, DrillRecord, DrillRequest, DrillStep
from holdfast.models.run import ErrorInfo
from holdfast.version import release


class DrillProgress:
    def __init__(
        self,
        clock: Callable[[], datetime],
        request: DrillRequest,
        drill_id: str,
        on_step: Callable[[str], object] | None = None,
    ) -> None:
        self._clock, self._on_step = clock, on_step
        self.requested_backup = request.backup  # perhaps a name
        now = clock()
        self.record = DrillRecord(
            cluster_id=request.cluster,
            drill_id=drill_id,
            backup_id=id_or_none(request.backup),
            target=request.target,
            requested_at=drill_time(drill_id),
            started_at=now,
            finished_at=now,
            started_by=request.started_by,
            reason=request.effective_reason,
            result="inconclusive",
            level="none",
            holdfast_version=release(),
        )

    def update(self, **fields: Any) -> None:
        self.record = DrillRecord.model_validate(dict(self.record) | fields, extra="forbid")

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Time a step, whether or not it succeeds."""
        if self._on_step:
            self._on_step(name)
        started = self._clock()
        try:
            yield
        finally:
            seconds = round((self._clock() - started).total_seconds(), 3)
            self.update(steps=(*self.record.steps, DrillStep(name=name, started_at=started, seconds=seconds)))

    def require(self, checks: Iterable[DrillCheck]) -> None:
        """Record checks up to the first one that fails, which raises DamagedError `drill_check_failed`."""
        for check in checks:
            self.update(checks=(*self.record.checks, check))
            if check.status == "failed":
                text = f"check {check.name} failed: expected {check.expected}, found {check.found}"
                raise DamagedError("drill_check_failed", text)

    def finish(self, error: ErrorInfo | None) -> DrillRecord:
        if error:
            record = self.record
            failed = next((each for each in record.checks if each.status == "failed"), None)
            hint = next_step(
                error, record.cluster_id, record.drill_id, record.backup_id, target=record.target, check=failed
            )
            error = error.model_copy(update={"hint": hint})
        self.update(result=result_of(error), error=error, finished_at=self._clock())
        return self.record
