"""Runs what is due in a data folder: what EventBridge and SNS start on AWS. Several schedulers can share a folder.

The jobs, and when each runs:

- backups, each followed by retention: as the cluster file says, in turn (adapters/executions/turns.py). However many
  were missed, one is made up, and repeated if it fails.
- continuous capture: as the cluster file says, if the scheduler runs often enough (adapters/schedules/attendance.py).
- drills: every 15 minutes, those that are due, one at a time. One that lacked a tool waits until a tool is added.
- the freshness check: every 15 minutes.
- the encrypted copy: after each backup and capture, but at most every 15 seconds, and otherwise every five minutes.
- notifications: at once. A receiver that is unavailable is retried every minute for a day.
"""

import gc
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from holdfast.adapters.notify.receiver_faults import clear_fault, record_fault
from holdfast.adapters.schedules.attendance import read_scheduler_record
from holdfast.adapters.system import release_memory
from holdfast.common.schedules.due import due_firing
from holdfast.common.text.failure import AWS_ERRORS
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.schedule import CONTINUOUS_PURPOSES
from holdfast.runs.data_folder import take_over_for_schedule
from holdfast.runtime.data_folder.capture_pace import CapturePace
from holdfast.runtime.data_folder.updates import installed_stamp
from holdfast.runtime.encrypted_copy.health import has_copy
from holdfast.runtime.encrypted_copy.keeping_up import announce, is_requested, update_copy
from holdfast.runtime.wiring.folder import SLACK_SECRET, WEBHOOK_SECRET

if TYPE_CHECKING:
    from holdfast.adapters.executions.sqlite import Execution
    from holdfast.adapters.schedules.sqlite import StoredSchedule
    from holdfast.runtime.data_folder.folder import DataFolder

# A backup that starts later than this is named after its start, not after the time at which it was due.
_ON_TIME = timedelta(minutes=5)
# A laptop's network returns later than its programs, so a made-up backup that fails is repeated after these pauses.
_RETRY_PAUSES = tuple(timedelta(minutes=minutes) for minutes in (5, 15, 40))
_TIMEOUT_S = 900
# A longer wait is logged.
_QUIET_WAIT_S = 5.0
_DELIVERY_LIMIT_S = 24 * 3600
# One capture hands over to the next. Any more would pile up on a cluster that hangs, or on a folder that is behind.
_CAPTURES_AT_ONCE = 2
_COPY, _COPY_PAUSE = "encrypted copy", timedelta(seconds=15)
_COPY_WATCH = timedelta(minutes=5)


def last_heartbeat(folder: "DataFolder") -> datetime | None:
    """Return when a scheduler last checked what is due, to the minute."""
    return read_scheduler_record(folder.database).checked_at


def is_neglected(folder: "DataFolder") -> bool:
    """Return whether the folder has schedules or notifications, and the scheduler has missed three of its rounds."""
    services = folder.services
    if not services.schedules.enabled() and services.notifier.is_empty():
        return False
    return services.attendance.is_missing


class _MadeUpBackup(NamedTuple):
    run_id: str
    firing: datetime
    retry_at: datetime
    attempts: int


class Scheduler:
    """`failures` counts the jobs and runs that have failed."""

    def __init__(self, folder: "DataFolder", log: Callable[[str], None]) -> None:
        self._folder, self._services, self._log = folder, folder.services, log
        self._pace = CapturePace(folder.database)
        self._jobs: dict[threading.Thread, str] = {}
        self._file, self._installed = folder.database.path.stat(), installed_stamp()
        self.failures = 0
        self._made_up: dict[str, _MadeUpBackup] = {}  # by cluster
        self._failed_runs: set[str] = set()
        self._has_news = False  # for the copy
        self._copy_seen_at = self._services.clock()
        folder.runner.on_end = self._log_end

    def run_forever(self, sleep: Callable[[float], None]) -> None:
        """Return, with the current work done, once the package has been updated.

        Raises OSError if the SQLite file is removed or replaced, because only a new process can rebuild it.
        """
        try:
            self._serve(sleep)
        except KeyboardInterrupt:
            self._services.attendance.record_stop()
            raise

    def _serve(self, sleep: Callable[[float], None]) -> None:
        while not self._is_outdated():
            if not os.path.samestat(self._folder.database.path.stat(), self._file):
                raise OSError(0, "the file was replaced; restart the scheduler", str(self._folder.database.path))
            pause = 1
            try:
                self._services.attendance.record_start()
                self._start_schedules(self._services.clock())
                self._start_checks()
                self._start_copy()
                self._start_deliveries()
            except HoldfastError as error:
                self._fail("checking the schedules", error)
                pause = 60
            sleep(pause)
        self._log("Holdfast was updated: finishing the current work, then restarting")
        self._wait(leaving=_COPY)  # it may take hours, and the next process continues it

    def _is_outdated(self) -> bool:
        return installed_stamp() != self._installed

    def run_once(self, sleep: Callable[[float], None]) -> None:
        """Run what is due now. The checks follow the backups, so that they do not report one that is being made up."""
        now = self._services.clock()
        captures = self._services.attendance.record_single_run()
        while self._start_schedules(now, captures=captures):
            sleep(1)
            self._services.attendance.record_check()
        copy = partial(self._start_copy, at_once=True)
        for start in (self._start_checks, self._start_deliveries, copy, self._start_deliveries):
            self._wait()
            start()
        self._wait()

    def _wait(self, leaving: str = "") -> None:
        notice = threading.Timer(_QUIET_WAIT_S, self._log_waiting, (leaving,))
        notice.start()
        try:
            while jobs := [thread for thread, name in self._jobs.copy().items() if name != leaving]:
                jobs[0].join()
            self._folder.runner.wait()
        finally:
            notice.cancel()

    def _log_waiting(self, leaving: str) -> None:
        jobs = [name for name in self._jobs.copy().values() if name != leaving]
        runs = [execution.name for execution in self._folder.runner.active]
        if jobs or runs:
            self._log(f"waiting for {summarize([*jobs, *runs])}")

    def _start_schedules(self, now: datetime, *, captures: bool = True) -> bool:
        """Fire each due schedule that has not fired since `now`. Returns whether a backup must wait for its turn."""
        self._folder.runner.settle()
        is_waiting = False
        for schedule in self._services.schedules.enabled():
            if schedule.request.purpose == "capture" and not captures:
                continue
            firing = due_firing(*schedule, self._services.clock()) or self._firing_to_repeat(schedule, now)
            if firing is None or (schedule.fired_at and now.replace(microsecond=0) <= schedule.fired_at < firing):
                continue
            # A backup is named when it fires, so it does not fire until it can begin.
            if schedule.request.purpose not in CONTINUOUS_PURPOSES and self._folder.runner.turns.is_full:
                is_waiting = True
            elif self._services.schedules.move(schedule.request, schedule.fired_at, firing):
                self._fire(schedule, firing)
        return is_waiting

    def _firing_to_repeat(self, schedule: "StoredSchedule", now: datetime) -> datetime | None:
        last = self._made_up.get(schedule.request.cluster_id)
        if not last or schedule.request.purpose != "backup" or last.firing != schedule.fired_at:
            return None
        return last.firing if last.run_id in self._failed_runs and last.retry_at <= now else None

    def _note_made_up(self, cluster_id: str, run_id: str, firing: datetime) -> None:
        last = self._made_up.pop(cluster_id, None)
        attempts = last.attempts if last and last.firing == firing else 0
        if attempts < len(_RETRY_PAUSES):
            retry_at = self._services.clock() + _RETRY_PAUSES[attempts]
            self._made_up[cluster_id] = _MadeUpBackup(run_id, firing, retry_at, attempts + 1)

    def _fire(self, schedule: "StoredSchedule", firing: datetime) -> None:
        request, now = schedule.request, self._services.clock().replace(microsecond=0)
        is_on_time = now - firing <= _ON_TIME + timedelta(minutes=request.flexible_minutes)
        at = firing if is_on_time and not self._was_overtaken(schedule, firing) else now
        event: dict[str, Any] = {"cluster": request.cluster_id, "scheduled_time": at.isoformat()}
        if request.purpose in CONTINUOUS_PURPOSES:
            name = f"{request.purpose} of {request.cluster_id}"
            if list(self._jobs.copy().values()).count(name) < _CAPTURES_AT_ONCE:
                self._spawn(name, partial(self._continue_log, request.purpose, event))
            return
        event |= {"adopt": request.adopt, "group": request.group}
        if request.purpose == "version-watch":
            event["when"] = "version-changed"
        try:
            started = self._call("start_backup", event)
        except HoldfastError:
            with suppress(HoldfastError):  # report the first error
                self._services.schedules.move(request, firing, schedule.fired_at)
            raise
        if request.purpose == "backup" and at != firing:
            self._note_made_up(request.cluster_id, started["run_id"], firing)
        self._log(f"{started['run_id']} started" + ("" if at == firing else f", due since {firing:%Y-%m-%d %H:%M} UTC"))

    def _continue_log(self, function: str, event: dict[str, Any]) -> None:
        started = time.monotonic()  # stands still while the machine sleeps
        try:
            take_over_for_schedule(self._services, event["cluster"])
            self._call(function, event)
        finally:
            self._has_news = True
        if function == "capture":
            self._record_pace(event["cluster"], timedelta(seconds=time.monotonic() - started))

    def _record_pace(self, cluster_id: str, duration: timedelta) -> None:
        from holdfast.continuous.scheduled_capture import longest_invocation

        if continuous := self._services.clusters.get(cluster_id).continuous:
            is_late = duration > longest_invocation(continuous.interval)
            self._pace.record(cluster_id, self._services.clock(), is_late=is_late)

    def _was_overtaken(self, schedule: "StoredSchedule", firing: datetime) -> bool:
        """Backups are ordered by their names, so one must not be named before a run that has started in between."""
        if schedule.request.purpose in CONTINUOUS_PURPOSES:
            return False
        return any(each.started_at >= firing for each in self._services.runs.list(schedule.request.cluster_id, 1))

    def _start_checks(self) -> None:
        """Start the jobs that template.yaml schedules."""
        for name, minutes, work in (
            ("drills", 15, self._drill),
            ("freshness check", 15, partial(self._call, "check_freshness", {"check": "freshness"})),
            ("audit trail", 60, partial(self._call, "evidence", {"period": None})),
            ("cleanup", 60, self._clean_up),
        ):
            if name not in self._jobs.copy().values() and self._is_due(name, timedelta(minutes=minutes)):
                for spec in self._services.clusters.readable()[0]:  # a store may have changed since a run pinned it
                    self._services.pin_storage(spec)
                self._spawn(name, work)

    def _start_copy(self, *, at_once: bool = False) -> None:
        if not has_copy(self._folder):
            return
        if _COPY in self._jobs.copy().values():
            if self._services.clock() - self._copy_seen_at > _COPY_WATCH:  # a round can last for hours, or hang
                self._copy_seen_at = self._services.clock()
                announce(self._folder)
            return
        has_news = self._has_news or is_requested(self._folder)
        if at_once or self._is_due(_COPY, _COPY_PAUSE if has_news else timedelta(minutes=5)):
            self._has_news = False
            self._copy_seen_at = self._services.clock()
            self._spawn(_COPY, self._copy)

    def _copy(self) -> None:
        try:
            update_copy(self._folder, self._log)
        except TransientError:
            self._has_news = True
            raise
        finally:
            announce(self._folder)

    def _drill(self) -> None:
        """Run the drills that are due, one at a time, also across processes: they share this machine."""
        runner = self._folder.runner
        for spec in self._services.clusters.readable()[0]:
            if self._is_outdated() or any(row["machine"] == "drill" for row in runner.table.unsettled()):
                return
            now = self._services.clock()
            try:
                if not spec.drill.paused:
                    self._call("schedule_drills", {"time": now.isoformat(), "cluster": spec.id})
            except HoldfastError as error:
                self._fail(f"drill of {spec.id}", error)
            while any(each.machine == "drill" for each in runner.active) and not runner.closing.wait(0.2):
                continue

    def _is_due(self, name: str, interval: timedelta) -> bool:
        """Return True once in each interval, to one process."""
        database, now = self._folder.database, self._services.clock()

        def has_run() -> bool:
            last = database.note(name)
            length = interval.total_seconds()
            return last is not None and datetime.fromisoformat(last).timestamp() // length == now.timestamp() // length

        if has_run():
            return False
        with database.transaction():
            if has_run():
                return False
            database.put_note(name, now.isoformat())
        return True

    def _start_deliveries(self) -> None:
        if not self._services.notifier.is_empty():
            for secret in {WEBHOOK_SECRET, SLACK_SECRET} - set(self._jobs.copy().values()):
                self._spawn(secret, partial(self._deliver, secret))

    def _deliver(self, secret: str) -> None:
        """Send a receiver's messages in order. One that fails temporarily is retried for a day."""
        from holdfast.fleet.status.notices import relay_to_slack, relay_to_webhook
        from holdfast.fleet.status.rules.notices import is_for_people
        from holdfast.models.notice import SnsEvent, SnsRecord

        outbox, relay = self._services.notifier, relay_to_slack if secret == SLACK_SECRET else relay_to_webhook
        database = self._folder.database
        while delivery := outbox.take(secret):
            try:
                relay(
                    self._services, SnsEvent(Records=(SnsRecord(EventSource="aws:sns", Sns=delivery.message),)), secret
                )
            except HoldfastError as error:
                is_dropped = not isinstance(error, TransientError) or delivery.age_s >= _DELIVERY_LIMIT_S
                record_fault(database, secret, error, self._services.clock(), is_dropped=is_dropped)
                if not is_dropped:
                    raise
                self._fail(f"{secret}: the message is dropped", error)
            else:
                if secret != SLACK_SECRET or is_for_people(delivery.message):  # otherwise nothing was sent
                    clear_fault(database, secret)
            outbox.remove(delivery)

    def _clean_up(self) -> None:
        from holdfast.runtime.data_folder.old_runs import trim_old_runs

        now = self._services.clock()
        self._services.runs.expire(now)
        self._folder.runner.table.expire(now)
        if self._is_due("old runs", timedelta(weeks=1)):
            for spec in self._services.clusters.readable()[0]:
                if not (spec.storage and spec.storage.bucket):  # a store's keys need not allow it
                    trim_old_runs(self._services.reader, self._services.remover, spec.id, now)
        gc.collect()  # Python rarely collects its oldest objects
        release_memory()

    def _call(self, function: str, event: dict[str, Any]) -> Any:
        return self._folder.functions.call(function, event, _TIMEOUT_S)

    def _spawn(self, name: str, work: Callable[[], object]) -> None:
        def guarded() -> None:
            try:
                work()
            except HoldfastError as error:
                self._fail(name, error)
            finally:
                del self._jobs[thread]

        thread = threading.Thread(target=guarded, name=name, daemon=True)
        self._jobs[thread] = name
        thread.start()

    def _fail(self, name: str, error: HoldfastError) -> None:
        self.failures += 1
        self._log(f"{name}: error[{error.code}]: {error.message}. {error.hint}".rstrip())

    def _log_end(self, execution: "Execution") -> None:
        self._folder.note_backup(execution)
        self._has_news = True
        row = self._folder.runner.table.get(execution)
        if row["status"] == "SUCCEEDED":
            self._log(f"{execution.name} succeeded")
        elif row["error"] == "drill_tool_missing":  # nothing is broken, and `status` has the command that adds it
            self._log(f"{execution.name} could not run: {row['cause']}")
        elif row["error"] == "lease_held":  # freshness reports it if no backup follows
            self._log(f"{execution.name} was skipped: {row['cause']}")
        elif row["status"] != "RUNNING":
            self.failures += 1
            self._failed_runs.add(execution.name)
            code = AWS_ERRORS[row["error"]][0] if row["error"] in AWS_ERRORS else row["error"]
            self._log(f"{execution.name} failed: error[{code}]: {row['cause']}")
