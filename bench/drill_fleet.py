"""One simulated night of drills, with the product's own start times, retries and memory sizes."""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from bench import fleet_limits as limits
from bench import fleet_machine as machines
from bench.fleet_account import Clock, Lambda, Process
from bench.fleet_night import (
    CALL_S,
    DATABASES,
    FRESHNESS_CHECK_S,
    FRESHNESS_INTERVAL_S,
    NEW_ENVIRONMENT_S,
    THROTTLED,
    VARIATION,
)
from holdfast.continuous.rules.cost import Usage, monthly_dollars
from holdfast.fleet.drills.rules.schedule import TICK_MINUTES, slot_minute

# Assumptions about what bench.drill does not measure: the download from S3, and fetching and unpacking etcd.
COMPRESSION_RATIO, DOWNLOAD_MB_S, TOOLS_S = 0.124, 75, 2.0
DISK_GB, TRANSITIONS = 9.5, 5
DRILL_REQUESTS = Usage(s3_writes=6, s3_reads=15, key_requests=20, table_reads=1)
# Requests per cluster for the scheduler's hourly check, and the extra requests that drills add to each freshness check.
CHECK_REQUESTS = Usage(s3_writes=3, s3_reads=2, key_requests=2, table_reads=2)
FRESHNESS_REQUESTS = Usage(s3_writes=1.2)
# Two metrics are each written for 60 minutes. That period spans two clock hours, and CloudWatch bills both.
METRIC_HOURS = 4
# One drill of the newest backup every night, and one of an older backup every week.
DRILLS_PER_DAY = 8 / 7


@dataclass(frozen=True)
class Figures:
    functions_allowed: int
    clusters: int
    functions_at_once: int
    throttles: int
    abandoned_drills: int
    minutes_until_all_done: float
    dollars_per_drill: float
    dollars_per_cluster_month: float  # with weekly drills, the scheduler, freshness checks and metrics


class DrillNight:
    """`drill_seconds` returns the measured duration of a drill for a database size in MB."""

    def __init__(self, clusters: int, functions_allowed: int, drill_seconds: Callable[[float], float]) -> None:
        self._clusters, self._concurrency, self._drill_seconds = clusters, functions_allowed, drill_seconds
        self._task = machines.read_task("drill", "Drill")
        self._retrier = next(each for each in self._task.retriers if THROTTLED in each.errors)
        self._clock, self._lambda = Clock(), Lambda(machines.functions(), functions_allowed)
        self._random = Random(1)  # noqa: S311 - a repeatable simulation
        self._throttles = self._abandoned = 0
        self._busy_s = 0.0

    def run(self) -> Figures:
        for number in range(self._clusters):
            self._clock.start(self._drill(f"cluster-{number}"))
        self._clock.run()
        disk = self._busy_s * DISK_GB * limits.LAMBDA_DISK_GB_SECOND
        transitions = (TRANSITIONS * self._clusters + self._throttles) * limits.TRANSITION
        per_drill = (self._lambda.dollars + disk + transitions) / self._clusters + monthly_dollars(DRILL_REQUESTS)
        return Figures(
            functions_allowed=self._concurrency,
            clusters=self._clusters,
            functions_at_once=self._lambda.peak_concurrency,
            throttles=self._throttles,
            abandoned_drills=self._abandoned,
            minutes_until_all_done=round(self._clock.now / 60, 1),
            dollars_per_drill=round(per_drill, 5),
            dollars_per_cluster_month=round(30 * (per_drill * DRILLS_PER_DAY + self._daily_overhead()), 3),
        )

    def _drill(self, cluster_id: str) -> Process[None]:
        (database,) = self._random.choices(DATABASES, [each.share for each in DATABASES])
        seconds = self._drill_seconds(database.mb) + database.mb * COMPRESSION_RATIO / DOWNLOAD_MB_S + TOOLS_S
        seconds *= self._random.uniform(*VARIATION)
        yield slot_minute(cluster_id) * 60
        retries = 0
        while (cold := self._lambda.enter(self._task.function, self._clock.now)) is None:
            self._throttles += 1
            retries += 1
            if retries > self._retrier.attempts:
                self._abandoned += 1
                return
            yield self._retrier.wait(retries, self._random)
        seconds += NEW_ENVIRONMENT_S * cold
        yield seconds
        self._lambda.leave(self._task.function, seconds)
        self._busy_s += seconds

    def _daily_overhead(self) -> float:
        """Return what a cluster costs per day apart from its drills."""
        freshness_checks, ticks = 86_400 / FRESHNESS_INTERVAL_S, 24 * 60 / TICK_MINUTES
        processor_s = (2 * 24 + freshness_checks / 2) * FRESHNESS_CHECK_S + ticks * CALL_S / self._clusters
        # Lambda allots one processor per 1,769 MB.
        compute = processor_s * 1769 / 1024 * limits.LAMBDA_GB_SECOND
        requests = monthly_dollars(CHECK_REQUESTS * 24 + FRESHNESS_REQUESTS * freshness_checks)
        return compute + requests + METRIC_HOURS * limits.METRIC_HOUR
