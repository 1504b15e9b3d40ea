"""Following a run: the execution provides the phase, and the record provides the progress and the outcome."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, Protocol, get_args

from holdfast.adapters.executions.base import Executions, ExecutionView
from holdfast.common.naming import is_named_after
from holdfast.errors import PermanentError, TransientError, none_on
from holdfast.models.run import Job, PhaseName, Progress, RunRecord
from holdfast.runs.services import Services

PHASES: tuple[str, ...] = get_args(PhaseName)
# Phases that only some runs go through.
OPTIONAL_PHASES = ("Secrets", "Lock")
# The phases of a re-verification.
_REVERIFY_PHASES = ("Started", "Verify", "Lock", "Finished")
POLL_S = 0.5
# A new run is briefly unknown: its execution is not visible yet, and its first state has not written the record.
MAX_POLLS_UNTIL_VISIBLE = 60
# An aborted execution's outcome is stored asynchronously.
MAX_POLLS_UNTIL_OUTCOME = 120
# How many consecutive transient errors to tolerate.
MAX_FAILED_POLLS = 10
_RECENT_RUNS = 10


@dataclass(frozen=True)
class Observation:
    """A run at one moment.

    `record` is None until the first state has written it. `execution` is None once Step Functions no longer keeps the
    execution.
    """

    record: RunRecord | None
    execution: ExecutionView | None

    @property
    def entered_phases(self) -> tuple[str, ...]:
        """The phases entered so far, in order."""
        reached = [index for index, phase in enumerate(self.phases) if phase in self._known_phases]
        return self.phases[: reached[-1] + 1] if reached else ()

    @property
    def phases(self) -> tuple[str, ...]:
        """The run's phases. Optional ones appear once they are entered."""
        possible = _REVERIFY_PHASES if self.record is not None and self.record.read_again else PHASES
        return tuple(phase for phase in possible if phase not in OPTIONAL_PHASES or phase in self._known_phases)

    @property
    def _known_phases(self) -> set[str]:
        known = set(self.execution.phases if self.execution else ())
        if self.record is not None:
            known.add(self.record.outcome.phase if self.record.outcome else self.record.progress.phase)
        return known

    def phase_started_at(self, phase: str) -> datetime | None:
        """Return when a phase began. Without the execution's history, only the first and last phases have a time."""
        if self.execution is not None and (entered_at := self.execution.entered_at(phase)):
            return entered_at
        if self.record is not None and phase == "Started":
            return self.record.started_at
        outcome = self.record.outcome if self.record else None
        return outcome.finished_at if outcome and phase == outcome.phase else None

    @property
    def phase(self) -> str:
        """The current phase, or "" before the first."""
        return self.entered_phases[-1] if self.entered_phases else ""

    @property
    def progress(self) -> Progress | None:
        """The current phase's progress, if it reports any."""
        if self.record is None or self.record.progress.phase != self.phase or not self.record.progress.total:
            return None
        return self.record.progress

    @property
    def ended(self) -> bool:
        """Whether the outcome is stored and the execution has ended."""
        closed = self.record is not None and self.record.outcome is not None
        return closed and not self.is_running

    @property
    def is_running(self) -> bool:
        return self.execution is not None and self.execution.status == "RUNNING"

    @property
    def known(self) -> bool:
        return self.record is not None or self.execution is not None


def observe(services: Services, cluster_id: str, run_id: str) -> Observation:
    """Poll a run's record and execution; either may be missing."""
    return Observation(
        record=none_if_run_unknown(lambda: services.runs.get(cluster_id, run_id)),
        execution=none_if_run_unknown(lambda: services.executions.view(run_id)),
    )


def none_if_run_unknown[T](lookup: Callable[[], T]) -> T | None:
    return none_on("run_unknown", lookup)


def starting_record(services: Services, cluster_id: str, run_id: str) -> RunRecord | None:
    """Return a stand-in for the record of a run whose first state has not stored one yet, or else None."""
    stored = none_if_run_unknown(lambda: services.runs.get(cluster_id, run_id))
    if stored is not None or not is_named_after(run_id, cluster_id):
        return None
    machines: dict[Job, Executions] = {"backup": services.executions, "restore": services.restore_executions}
    for job, executions in machines.items():
        view = none_if_run_unknown(partial(executions.view, run_id))
        if view is not None and view.status == "RUNNING" and set(view.phases) <= {"Started"}:
            started_at = view.entered_at("Started") or services.clock()
            return RunRecord(run_id=run_id, cluster_id=cluster_id, job=job, status="running", started_at=started_at)
    return None


def is_change(services: Services, cluster_id: str, run_id: str) -> bool:
    """Return whether a run changes the cluster.

    If the run has no record, this checks whether the restore state machine has an execution with the run's id.
    """
    record = none_if_run_unknown(lambda: services.runs.get(cluster_id, run_id))
    if record is not None:
        return record.job != "backup"
    return none_if_run_unknown(lambda: services.restore_executions.view(run_id)) is not None


def running_backup(services: Services, cluster_id: str) -> str | None:
    """Return the id of a backup run that is in progress."""
    for record in services.runs.list(cluster_id, _RECENT_RUNS):
        if record.job == "backup" and not record.outcome and observe(services, cluster_id, record.run_id).is_running:
            return record.run_id
    return None


def public_record(record: RunRecord) -> dict[str, Any]:
    """Return the record without its task token, which would let anyone approve the run."""
    return record.model_dump(mode="json", exclude={"question": {"token"}})


def follow(
    services: Services, cluster_id: str, run_id: str, *, sleep: Callable[[float], None], just_started: bool = False
) -> Iterator[Observation]:
    """Yield observations until the run has ended.

    Raises PermanentError `run_unknown` (after a grace period if `just_started`) or `run_outcome_missing`.
    """
    return poll_until_ended(
        lambda: observe(services, cluster_id, run_id), cluster_id, run_id, sleep=sleep, just_started=just_started
    )


class RunObservation(Protocol):
    """Any kind of run at one moment."""

    @property
    def known(self) -> bool:
        """Whether the run has a record or an execution."""

    @property
    def is_running(self) -> bool: ...

    @property
    def ended(self) -> bool: ...


def poll_until_ended[S: RunObservation](
    poll: Callable[[], S],
    cluster_id: str,
    run_id: str,
    *,
    sleep: Callable[[float], None],
    just_started: bool,
    poll_s: float = POLL_S,
) -> Iterator[S]:
    """Yield the results of `poll` until the run has ended. Raises the same errors as `follow`."""
    unknown_polls = polls_since_end = failures = 0
    while True:
        try:
            observed = poll()
        except TransientError:
            failures += 1
            if failures > MAX_FAILED_POLLS:
                raise
            sleep(poll_s)
            continue
        failures = 0
        yield observed
        if observed.ended:
            return
        unknown_polls = 0 if observed.known else unknown_polls + 1
        if unknown_polls > (MAX_POLLS_UNTIL_VISIBLE if just_started else 0):
            raise _unknown_run_error(cluster_id, run_id)
        polls_since_end = 0 if observed.is_running else polls_since_end + 1
        if polls_since_end > MAX_POLLS_UNTIL_OUTCOME:
            raise _outcome_missing_error(run_id)
        sleep(poll_s)


def _unknown_run_error(cluster_id: str, run_id: str) -> PermanentError:
    return PermanentError(
        "run_unknown",
        f"cluster {cluster_id} has no run {run_id}",
        hint=f"List its runs: holdfast run list {cluster_id}",
    )


def _outcome_missing_error(run_id: str) -> PermanentError:
    return PermanentError(
        "run_outcome_missing",
        f"execution {run_id} ended without storing an outcome",
        hint="Find the cause in the log. To see where that is: holdfast explain run_outcome_missing",
    )
