"""One simulated night: all schedules fire at midnight, and a restore begins when half of the backups are sealed."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from random import Random

from bench import fleet_limits as limits
from bench import fleet_machine as machines
from bench.fleet_account import Clock, Lambda, Process, TokenBucket
from holdfast.common.schedules.freshness import GRACE
from holdfast.continuous.rules.cost import monthly_dollars
from holdfast.fleet.registry.rules.demand import cluster_demand
from holdfast.runs.rules.waiting import next_wait

THROTTLED = "Lambda.TooManyRequestsException"


@dataclass(frozen=True)
class Database:
    """The time to back up and verify a database on two CPUs."""

    mb: int
    share: float  # of the fleet's clusters
    snapshot_s: float
    verify_s: float


# Measured with bench.backup on Ceph and etcd 3.5.1, which sends its database more slowly than later releases.
DATABASES = (Database(114, 0.7, 1.43, 0.62), Database(408, 0.25, 3.83, 2.83), Database(2016, 0.05, 15.56, 12.4))
# The duration of a call other than Snapshot or Verify, on one CPU. bench.node_path measured 4.0 s for 5 calls.
CALL_S = 0.8
# The import time in a new environment, on one CPU (bench.starts).
NEW_ENVIRONMENT_S = 0.92
# State transition time, during which another execution can take the function's concurrency slot.
STATE_S = 0.05
# Each duration is multiplied by a random number in this range.
VARIATION = (0.8, 1.5)
# The duration of one cluster's freshness check (bench.catalogue, Ceph), and the interval in seconds.
FRESHNESS_CHECK_S, FRESHNESS_INTERVAL_S = 0.0076, 900
# The duration of each of a restore's four phases (bench.restore: 108.6 s from the approval to the end).
RESTORE_PHASE_S = 27.2
# Rate-limited APIs that a phase may call.
APIS_BY_PHASE = {"Seal": ("Sign",)}
CAPTURE = "CaptureFunction"


class Product:
    """What the simulation reads from the product's files.

    `window_minutes` overrides the default schedule window, and `every` turns on continuous backup for all clusters.
    """

    def __init__(self, window_minutes: int | None = None, every: str | None = None) -> None:
        spec = machines.cluster_file(every)
        self.demand = cluster_demand(spec)
        self.capture_interval_s = max(60, spec.continuous.interval.total_seconds()) if spec.continuous else 0
        self.capture_max_age_s = machines.capture_max_age_s()
        self.functions = machines.functions()
        self.backup = machines.backup_machine()
        self.failed = machines.read_task("backup", "Failed")
        self.start_calls = machines.start_calls()
        self.call_attempts = machines.call_attempts()
        self.start_alarm = machines.alarm("StartFailedAlarm")
        default = machines.default_window_minutes()
        self.window_minutes = default if window_minutes is None else window_minutes
        phases = [each for _ in range(4) for each in _phase_polls()]
        other_tasks = [(machines.read_task("restore", name), 0) for name in ("Started", "Approval", "Report")]
        # The restore's function calls, each with the wait that follows it.
        self.restore = (*other_tasks[:2], *phases, other_tasks[2])


def _phase_polls() -> Iterator[tuple[machines.Task, int]]:
    work, elapsed = machines.read_task("phase", "Work"), 0
    while elapsed < RESTORE_PHASE_S:
        wait = next_wait(elapsed)
        elapsed += wait
        yield work, wait


@dataclass(frozen=True)
class Figures:
    """The results of a simulated night."""

    functions_allowed: int  # concurrency limit of the account and region
    clusters: int
    functions_at_once: int
    throttles: int
    retries: int
    failed_backups: int
    dropped_captures: int
    false_alarms: int
    minutes_until_all_sealed: float | None  # None if some backups never finished
    dollars_per_backup: float
    restore_held_up_s: int  # by throttling
    restore_gave_up: bool


@dataclass
class Execution:
    """A state machine execution, which times out at `deadline`."""

    deadline: float = float("inf")
    delay_s: float = 0.0
    gave_up: bool = False


@dataclass
class _Tally:
    throttles: int = 0
    retries: int = 0
    states: int = 0
    dropped_captures: int = 0
    sealed: dict[int, float] = field(default_factory=dict)  # seconds after midnight, by cluster
    verified: dict[int, float] = field(default_factory=dict)
    failed: set[int] = field(default_factory=set)
    start_errors: list[tuple[float, int]] = field(default_factory=list)
    freshness_checks: list[float] = field(default_factory=list)  # fleet-wide freshness checks


class Night:
    def __init__(self, product: Product, clusters: int, functions_allowed: int, seed: int) -> None:
        self._product = product
        self._clusters = self._unfinished = clusters
        self._concurrency = functions_allowed
        self._random = Random(seed)  # noqa: S311 - a repeatable simulation
        self._clock = Clock()
        self._lambda = Lambda(product.functions, functions_allowed)
        self._transitions, self._scheduler = TokenBucket(limits.TRANSITIONS), TokenBucket(limits.SCHEDULER)
        self._apis = {name: TokenBucket(quota) for name, quota in limits.API_CALLS.items()}
        self._restore_execution = Execution()
        self._tally = _Tally()

    def run(self) -> Figures:
        for cluster in range(self._clusters):
            self._clock.start(self._schedule(cluster))
            if self._product.demand.slots:
                self._clock.start(self._schedule_captures())
        self._clock.start(self._check_freshness())
        self._clock.run()
        tally = self._tally
        return Figures(
            functions_allowed=self._concurrency,
            clusters=self._clusters,
            functions_at_once=self._lambda.peak_concurrency,
            throttles=tally.throttles,
            retries=tally.retries,
            failed_backups=len(tally.failed),
            dropped_captures=tally.dropped_captures,
            false_alarms=self._false_alarms(),
            minutes_until_all_sealed=None if tally.failed else round(max(tally.sealed.values()) / 60, 1),
            dollars_per_backup=round(self._dollars() / self._clusters, 5),
            restore_held_up_s=round(self._restore_execution.delay_s),
            restore_gave_up=self._restore_execution.gave_up,
        )

    def _dollars(self) -> float:
        """Return the cost of the backups. Their requests count only toward it, not toward quotas."""
        requests = replace(self._product.demand.backup, invocations=0)  # those are simulated
        per_backup = limits.SCHEDULER_INVOCATION + monthly_dollars(requests)
        functions = self._lambda.dollars - self._lambda.dollars_of[CAPTURE]
        return functions + self._tally.states * limits.TRANSITION + self._clusters * per_backup

    def _schedule_captures(self) -> Process[None]:
        yield self._random.uniform(0, self._product.capture_interval_s)
        while self._unfinished:
            self._clock.start(self._capture())
            yield self._product.capture_interval_s

    def _capture(self) -> Process[None]:
        """Hold a slot for as long as the cluster's demand says. A throttled event is retried until it expires."""
        expires_at, wait = self._clock.now + self._product.capture_max_age_s, limits.ASYNC_FIRST_WAIT_S
        while self._lambda.enter(CAPTURE, self._clock.now) is None:
            self._tally.throttles += 1
            yield wait * self._random.uniform(0.5, 1)
            wait *= 2
            if self._clock.now > expires_at:
                self._tally.dropped_captures += 1
                return
        seconds = self._product.demand.slots * self._product.capture_interval_s
        yield seconds
        self._lambda.leave(CAPTURE, seconds)

    def _schedule(self, cluster: int) -> Process[None]:
        """Simulate a schedule: it invokes start_backup, which starts a backup execution."""
        yield self._random.uniform(0, self._product.window_minutes * 60)
        yield self._scheduler.reserve(self._clock.now)
        started = yield from self._invoke_async("StartBackupFunction", CALL_S, self._product.start_calls, cluster)
        if not (started and (yield from self._backup(cluster))):
            self._tally.failed.add(cluster)
        self._unfinished -= 1

    def _backup(self, cluster: int) -> Process[bool]:
        database = self._random.choices(DATABASES, [each.share for each in DATABASES])[0]
        seconds = {"Snapshot": database.snapshot_s, "Verify": database.verify_s}
        execution = Execution(deadline=self._clock.now + self._product.backup.timeout_s)
        for task in self._product.backup.tasks:
            done = yield from self._run_state(execution, task, seconds.get(task.name))
            if not done and task.name != "Compare":  # a failed Compare continues to Finished
                yield from self._run_state(execution, self._product.failed)
                return False
            if task.name == "Seal":
                self._seal(cluster)
            elif task.name == "Verify":
                self._tally.verified[cluster] = self._clock.now
        return True

    def _seal(self, cluster: int) -> None:
        self._tally.sealed[cluster] = self._clock.now
        if len(self._tally.sealed) == (self._clusters + 1) // 2:
            self._clock.start(self._restore())

    def _restore(self) -> Process[None]:
        for task, wait in self._product.restore:
            if not (yield from self._run_state(self._restore_execution, task)):
                self._restore_execution.gave_up = True
                return
            yield wait

    def _check_freshness(self) -> Process[None]:
        while self._unfinished:
            seconds = max(CALL_S, self._clusters * FRESHNESS_CHECK_S)
            if (yield from self._invoke_async("CheckFreshnessFunction", seconds, (), None)):
                self._tally.freshness_checks.append(self._clock.now)
            yield FRESHNESS_INTERVAL_S - self._clock.now % FRESHNESS_INTERVAL_S

    def _invoke_async(self, function: str, seconds: float, apis: Sequence[str], cluster: int | None) -> Process[bool]:
        """Invoke asynchronously. Lambda keeps the event until it succeeds, expires or fails three times."""
        queued_at, throttled = self._clock.now, 0
        error_waits = iter(limits.ASYNC_ERROR_WAITS_S)
        while self._clock.now - queued_at < limits.ASYNC_MAX_AGE_S:
            error = yield from self._call(function, seconds, apis)
            if not error:
                return True
            if error == THROTTLED:
                wait = min(limits.ASYNC_MAX_WAIT_S, limits.ASYNC_FIRST_WAIT_S * 2**throttled)
                throttled += 1
                wait *= self._random.uniform(0.5, 1)
            else:
                if cluster is not None:
                    self._tally.start_errors.append((self._clock.now, cluster))
                wait = next(error_waits, 0)
                if not wait:
                    return False
            self._tally.retries += 1
            yield wait
        return False

    def _run_state(self, execution: Execution, task: machines.Task, seconds: float | None = None) -> Process[bool]:
        """Run a state with its Retry list. Return False if retries are exhausted or the execution times out."""
        tries: Counter[machines.Retrier] = Counter()
        states = task.states
        while self._clock.now < execution.deadline:
            self._tally.states += states
            yield sum(STATE_S + self._transitions.reserve(self._clock.now) for _ in range(states))
            states = 1
            error = yield from self._call(task.function, seconds, APIS_BY_PHASE.get(task.name, ()))
            if not error:
                return self._clock.now < execution.deadline
            retrier = next((each for each in task.retriers if error in each.errors), None)
            if retrier is None or tries[retrier] == retrier.attempts:
                return False
            tries[retrier] += 1
            self._tally.retries += 1
            wait = retrier.wait(tries[retrier], self._random)
            execution.delay_s += wait
            yield wait
        return False

    def _call(self, name: str, seconds: float | None, apis: Sequence[str]) -> Process[str]:
        """Invoke a function once and return the error name, or "" on success.

        `seconds` is the duration on two CPUs. If it is None, the call takes CALL_S on one CPU.
        """
        cold = self._lambda.enter(name, self._clock.now)
        if cold is None:
            self._tally.throttles += 1
            return THROTTLED
        started_at = self._clock.now
        processors = self._product.functions[name].processors
        work = CALL_S / min(1, processors) if seconds is None else seconds * 2 / min(2, processors)
        yield work * self._random.uniform(*VARIATION) + (NEW_ENVIRONMENT_S / min(1, processors) if cold else 0)
        succeeded = True
        for api in apis:
            succeeded = succeeded and (yield from self._call_api(api))
        self._lambda.leave(name, self._clock.now - started_at)
        return "" if succeeded else "TransientError"

    def _call_api(self, api: str) -> Process[bool]:
        """Call an API with botocore's `standard` retry mode."""
        for attempt in range(self._product.call_attempts):
            if attempt:
                yield min(20.0, self._random.random() * 2 ** (attempt - 1))
            if self._apis[api].take(self._clock.now):
                return True
            self._tally.throttles += 1
        return False

    def _false_alarms(self) -> int:
        """Count the alarms about backups that eventually succeeded, plus one per hour without a freshness check."""
        tally, alarm = self._tally, self._product.start_alarm
        errors = Counter(int(at // alarm.period_s) for at, cluster in tally.start_errors if cluster not in tally.failed)
        firing = {period for period, number in errors.items() if number >= alarm.threshold}
        start_alarms = sum(period - 1 not in firing for period in firing)
        due = GRACE.total_seconds() + self._product.window_minutes * 60
        late = any(due <= checked_at < at for checked_at in tally.freshness_checks for at in tally.verified.values())
        checked_hours = {int(checked_at // 3600) for checked_at in tally.freshness_checks}
        unchecked_hours = sum(hour not in checked_hours for hour in range(int(self._clock.now // 3600)))
        return start_alarms + late + unchecked_hours
