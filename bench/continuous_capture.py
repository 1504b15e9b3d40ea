"""Measure what a capture costs etcd, how many writes a lost cluster loses, and what a fleet pays."""

import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import islice
from random import Random
from typing import Any, cast

from bench.continuous_merge import BUSY_EVENTS_PER_MINUTE, Figures, busy_events, etcd_cpu_seconds, replay
from bench.fleet_account import Clock, Lambda, Process, TokenBucket
from bench.fleet_limits import DEFAULT_CONCURRENCY, SCHEDULER
from bench.fleet_machine import functions
from bench.problem import BenchError
from builders.continuous_log import CLUSTER, logged_cluster
from builders.services import MemoryServices
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import list_log
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.cost import Usage, base_reads, expected_usage, monthly_dollars
from holdfast.continuous.scheduled_capture import ScheduledCaptures
from holdfast.models.continuous import CaptureEvent
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast_emulator.etcd_cluster import LocalEtcd

_MINUTES_PER_MONTH, _HOURS_PER_MONTH = 30 * 24 * 60, 30 * 24
# Assumed, because the stores are in memory here: one request to AWS, and the start of a new environment.
_REQUEST_S, _COLD_START_CPU_S = 0.03, 1.5
_SIMULATED_S = 600
_REQUESTS = {
    "writer": {"put": "s3_writes", "put_if_absent": "s3_writes"},
    "reader": {"list": "s3_writes", "read": "s3_reads", "head": "s3_reads"},
    "remover": {"remove": "s3_writes"},
    "captures": {"get": "table_reads", "advance": "table_writes"},
    "clusters": {"get": "table_reads"},
}


class _Counting:
    """Forwards to the services, or to one of them, and counts the calls that AWS charges for."""

    def __init__(self, inner: object, counts: Counter[str], kinds: dict[str, str] | None = None) -> None:
        self._inner, self._counts, self._kinds = inner, counts, kinds

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._inner, name)
        if self._kinds is None:
            return _Counting(value, self._counts, _REQUESTS[name]) if name in _REQUESTS else value
        if name in self._kinds:
            self._counts[self._kinds[name]] += 1
        return value


def _services_on(etcd: LocalEtcd, every: str) -> MemoryServices:
    """Return services in memory whose log of the real etcd has started, on the real clock."""
    services: Any = logged_cluster(every=every).services
    services.bucket = MemoryBucket()
    services.captures.remove(CLUSTER)
    services.member, services.clock = etcd.client(), lambda: datetime.now(UTC)
    state = capture_once(services, CLUSTER, start_backup=False)
    services.captures.advance(state.model_copy(update={"serial": state.serial + 1, "due_backup": None}))
    return cast("MemoryServices", services)


def measure_poll(etcd: LocalEtcd, revisions: int) -> Figures:
    """Write a minute's revisions, then capture them as the scheduled function does in a warm environment."""
    services, counts = _services_on(etcd, "1m"), Counter[str]()
    captures, counted = ScheduledCaptures(), cast("Any", _Counting(services, counts))
    captures.run(counted, CaptureEvent(cluster=CLUSTER, scheduled_time=datetime.now(UTC)))
    counts.clear()
    last = replay(etcd, list(islice(busy_events(1), revisions)))
    time.sleep(2)  # until etcd has committed the writes
    event = CaptureEvent(cluster=CLUSTER, scheduled_time=datetime.now(UTC))
    etcd_before, own_before = etcd_cpu_seconds(etcd), time.process_time()
    state = captures.run(counted, event)
    etcd_s, own_s = etcd_cpu_seconds(etcd) - etcd_before, time.process_time() - own_before
    if state is None or state.revision != last:
        raise BenchError(f"the capture did not reach revision {last}")
    return {
        "revisions": revisions,
        "etcd_percent_of_a_core": round(100 * etcd_s / 60, 2),
        "cpu_seconds": round(own_s, 3),
        "stored_bytes": list_log(services.bucket, CLUSTER)[-1].size,
        **counts,
    }


def measure_loss(etcd: LocalEtcd, seconds: int) -> Figures:
    """At `every: 10s`, find the longest time for which a write exists only in etcd. A second invocation takes over."""
    services, writer, stop = _services_on(etcd, "10s"), etcd.writer(), threading.Event()

    def sleep(duration: float) -> None:
        if stop.wait(duration):
            raise InterruptedError

    def invoke(delay: float) -> None:
        sleep(delay)
        ScheduledCaptures(sleep).run(services, CaptureEvent(cluster=CLUSTER, scheduled_time=datetime.now(UTC)))

    written: list[tuple[int, float]] = []
    worst, end = 0.0, time.monotonic() + seconds
    with ThreadPoolExecutor() as pool:
        invocations = [pool.submit(invoke, delay) for delay in (0, seconds / 2)]
        while time.monotonic() < end:
            written.append((writer.put(b"/bench/clock", b"tick"), time.monotonic()))
            time.sleep(0.1)
            captured = max(file.last for file in list_log(services.bucket, CLUSTER))
            worst = max(worst, time.monotonic() - written[0][1])
            written = [each for each in written if each[0] > captured]
        stop.set()
    for error in (each.exception() for each in invocations):
        if error is not None and not isinstance(error, InterruptedError):
            raise BenchError(f"a capture failed: {error}")
    return {"observed_seconds": seconds, "lost_seconds": round(worst, 1)}


def measure_rollup(events_per_minute: int) -> Figures:
    """Roll up an hour's segments, then read the roll-up back and delete the segments, as two hourly runs do."""
    cluster, counts = logged_cluster(), Counter[str]()
    events = busy_events(cluster.revision)
    for _ in range(60):
        cluster.history = list(islice(events, events_per_minute))
        cluster.revision = cluster.history[-1].revision
        cluster.capture()
    started = time.process_time()
    for _ in range(2):
        result = roll_up(cast("Any", _Counting(cluster.services, counts)), CLUSTER)
        cluster.services.clock.advance(timedelta(hours=1))
    if not result.deleted:
        raise BenchError("the roll-up did not replace its segments")
    stored = sum(file.size for file in list_log(cluster.services.bucket, CLUSTER))
    return {"cpu_seconds": round(time.process_time() - started, 2), "stored_bytes": stored, **counts}


def simulate_fleet(clusters: int, poll: Figures, rollup: Figures) -> Figures:
    """Simulate ten minutes of busy clusters at the default interval, with the measured work, and price a month."""
    clock, by_name, random = Clock(), functions(), Random(1)  # noqa: S311 - repeatable, not used for security
    account, scheduler = Lambda(by_name, DEFAULT_CONCURRENCY), TokenBucket(SCHEDULER)
    totals = Counter[str]()
    kinds = ("s3_writes", "s3_reads", "table_reads", "table_writes")
    rollup = rollup | {"s3_reads": rollup["s3_reads"] + base_reads(ContinuousSpec())}  # it was measured on a new log

    def seconds_of(name: str, work: Figures) -> float:
        return work["cpu_seconds"] / by_name[name].processors + _REQUEST_S * sum(work.get(each, 0) for each in kinds)

    def invocation(name: str, work: Figures, due: float) -> Process[None]:
        yield due
        yield scheduler.reserve(clock.now)
        while (cold := account.enter(name, clock.now)) is None:
            totals["throttled"] += 1
            yield 1
        seconds = seconds_of(name, work) + cold * _COLD_START_CPU_S / by_name[name].processors
        yield seconds
        account.leave(name, seconds)

    for _ in range(clusters):
        for minute in range(0, _SIMULATED_S, 60):
            clock.start(invocation("CaptureFunction", poll, minute + random.uniform(0, 60)))
        if (due := random.uniform(0, 3600)) < _SIMULATED_S:
            clock.start(invocation("RollupFunction", rollup, due))
    clock.run()
    runs = (("CaptureFunction", poll, _MINUTES_PER_MONTH), ("RollupFunction", rollup, _HOURS_PER_MONTH))
    expected = expected_usage(ContinuousSpec(), secret_misses=1)  # any environment may serve any cluster
    cached = expected_usage(ContinuousSpec())
    usage = Usage(
        invocations=expected.invocations,
        gb_seconds=sum(count * seconds_of(name, work) * by_name[name].memory_mb / 1024 for name, work, count in runs),
        secret_reads=expected.secret_reads,
        signatures=expected.signatures,
        stored_gb=rollup["stored_bytes"] * 7 * 24 / 1e9,
        **{kind: sum(count * work.get(kind, 0) for _, work, count in runs) for kind in kinds},
    )
    return {
        "clusters": clusters,
        "events_per_minute": BUSY_EVENTS_PER_MINUTE,
        "peak_concurrency": account.peak_concurrency,
        "throttled_calls": totals["throttled"],
        "dollars_per_cluster_month": round(monthly_dollars(usage), 2),
        "dollars_with_cached_secrets": round(monthly_dollars(replace(usage, secret_reads=cached.secret_reads)), 2),
    }
