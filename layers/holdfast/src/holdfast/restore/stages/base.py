"""What a stage is, and what the stages share."""

from collections.abc import Callable
from dataclasses import dataclass, fields
from datetime import datetime
from typing import ClassVar, Self

from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import MergedPoint
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan, Finding
from holdfast.models.restore import ChangeRequest, ChangeRun, NodeAnswers, RestorePlan, StartedPoll
from holdfast.models.restore_source import RestoreSource
from holdfast.models.run import Pending
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.source_plan import request_for
from holdfast.runs.services import Services


@dataclass(frozen=True)
class DryRun:
    """A dry run waits in place. Without `reads_snapshots`, its plan cannot say what it undoes."""

    wait: Callable[[StartedPoll], None]
    allow_parts: bool = True
    reads_snapshots: bool = True
    is_diagnosis: bool = False  # it asks no node again, and may not list the secrets bucket


@dataclass
class Job:
    """The request, and what the stages have found out so far.

    A run lasts for several calls of a function. Only `source`, `answers`, `replayed` and `machines` reach the next one.
    """

    services: Services
    request: ChangeRequest
    execution: str
    started_at: datetime
    dry_run: DryRun | None = None
    poll: StartedPoll | None = None  # of the stage that was waiting when this call began, until that stage has ended
    known_run: ChangeRun | None = None  # until the plan is stored, the run follows from the request
    known_spec: ClusterSpec | None = None
    has_lease: bool = False
    machines: Pending | None = None  # the survey of tagged machines, and then its verdict
    has_machines: bool = False  # whether the spec lists them
    source: RestoreSource | None = None  # if Holdfast chose it
    answers: NodeAnswers | None = None  # what the nodes reported when it did
    point: MergedPoint | None = None
    replayed: MergedPoint | None = None  # the point, if it is from a member's write-ahead log
    backup: ChosenBackup | None = None
    planned_at: datetime | None = None
    observed: ObservedCluster | None = None
    known_plan: RestorePlan | None = None
    emergency: BackupPlan | EndpointFailure | None = None  # the emergency backup to take, or why there is none

    @property
    def run(self) -> ChangeRun:
        if self.known_run:
            return self.known_run
        names = {"run_id": self.execution, "execution": self.execution, "cluster_id": self.request.cluster}
        return ChangeRun.model_validate(
            {**names, "job": self.request.job, "backup_id": self.request.backup, "started_at": self.started_at}
        )

    @property
    def spec(self) -> ClusterSpec:
        return _required(self.known_spec, "the cluster's spec")

    @property
    def plan(self) -> RestorePlan:
        return _required(self.known_plan, "a plan")

    @property
    def now(self) -> datetime:
        return _required(self.planned_at, "the plan's time")

    @property
    def needs_plan(self) -> bool:
        """Whether neither this call nor an earlier one has made the plan."""
        poll = self.poll
        return self.known_plan is None and not (poll and (poll.copies or poll.emergency or poll.preparing))

    @property
    def is_stored(self) -> bool:
        """Whether an earlier call has stored the plan, and released the lease."""
        return self.known_run is not None

    @property
    def is_down(self) -> bool:
        """Whether the search for a source has found that the cluster takes no writes."""
        return self.answers is not None

    @property
    def reads_snapshots(self) -> bool:
        return self.dry_run is None or self.dry_run.reads_snapshots

    def resume(self, poll: StartedPoll) -> None:
        """Take over what the stages of earlier calls have passed on."""
        self.answers, self.replayed, self.machines = poll.answers, poll.merged, poll.machines
        self.known_run = poll.preparing
        if poll.source:
            self.choose(poll.source)
        # The survey of tagged machines comes before a stage's own first poll.
        self.poll = None if poll.machines and poll.machines.tagged and not poll.merging else poll

    def choose(self, source: RestoreSource) -> None:
        self.source, self.request = source, request_for(self.request, source)

    def refuse(self, findings: tuple[Finding, ...]) -> None:
        """Raise RefusedError for the first refusal. A dry run goes on, and shows all of them in its plan."""
        if self.dry_run is None:
            raise_if_refused(findings)


def _required[T](value: T | None, name: str) -> T:
    if value is None:
        raise ValueError(f"a stage needs {name}, which no earlier stage has provided")
    return value


@dataclass(frozen=True, kw_only=True)
class Waiting:
    """A stage's own state between two polls. Its fields are those of `StartedPoll`, the form in which it is stored.

    A stored poll belongs to the stage if it has one of the fields in `marks`.
    """

    marks: ClassVar[tuple[str, ...]] = ()
    wait_s: int
    since: datetime

    @classmethod
    def load(cls, poll: StartedPoll) -> Self:
        return cls(**{each.name: getattr(poll, each.name) for each in fields(cls)})

    def stored(self) -> StartedPoll:
        return StartedPoll(**{each.name: getattr(self, each.name) for each in fields(self)})


@dataclass(frozen=True)
class Stage[S: Waiting]:
    """`advance` does the work, or as much of it as one poll can. It returns its state if it has to wait, or else None.

    A dry run leaves out a stage that `writes`. A stage that `repeats` provides what later ones need, so it also runs
    in the calls that poll those.
    """

    advance: Callable[[Job, S | None], S | None]
    applies: Callable[[Job], object] = lambda _: True
    waits_in: type[S] | None = None
    writes: bool = False
    repeats: bool = False

    def state_in(self, poll: StartedPoll | None) -> S | None:
        """Return the stage's state, if it is the one that was waiting."""
        if poll and self.waits_in and any(getattr(poll, each) for each in self.waits_in.marks):
            return self.waits_in.load(poll)
        return None


def stored(state: Waiting | None) -> StartedPoll | None:
    return state.stored() if state else None
