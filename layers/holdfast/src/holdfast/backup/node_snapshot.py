"""The Snapshot state for node transports: a node saves, compresses and uploads the snapshot with presigned URLs.

The Lambda function starts the upload, polls the node, and completes the upload. The node never holds credentials, and
the node's report of the upload is checked against the store.

If a member's node fails to upload the snapshot, the backup continues on the next member that is up to date. A restore's
emergency backup tries all those members, whatever the error.
"""

from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from holdfast.adapters.storage.base import CompletedUpload, SentPart
from holdfast.adapters.transports.base import Running, Transport
from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.backup.rules.node_requirements import compression_of
from holdfast.backup.rules.parts import part_count
from holdfast.backup.urls import script_variables
from holdfast.common.naming import backup_key, backup_prefix, run_key, snapshot_name
from holdfast.distributions.base import Distribution
from holdfast.errors import DamagedError, HoldfastError, PermanentError, TransientError
from holdfast.models.backup import Compression, SnapshotObject
from holdfast.models.command import Command
from holdfast.models.node import EtcdLayout, NodeStep, NodeSurvey, SnapshotReport
from holdfast.models.plan import BackupPlan
from holdfast.models.run import BackupState, Pending
from holdfast.runs.nodes.node_steps import (
    MAX_ATTEMPTS,
    PollResult,
    new_step,
    parse_step_report,
    poll_steps,
    with_blocking_polls,
)
from holdfast.runs.progress import ProgressReporter
from holdfast.runs.rules.waiting import first_wait, next_wait
from holdfast.runs.services import Services

PHASE: Final = "Snapshot"
# The name of the object that lists an upload's presigned URLs. The object is emptied when no longer needed.
URLS = "upload.txt"
# A URL only has to be valid when a request starts. The node fetches new ones every minute.
URL_LIFETIME_S = 900
# The list of URLs is renewed by the first poll after this interval has passed. Polls are about a minute apart.
RENEWAL_INTERVAL = timedelta(minutes=4)
# Errors that a new attempt can fix: a lost upload, a duplicate upload from a retried function, or a broken compressor.
_RETRYABLE = ("upload_gone", "object_size_mismatch", "node_compression_changed")
# Permanent errors that may be due to one node's route: its CAs, its proxy, or the policy of its VPC endpoint.
_ROUTE_ERRORS = ("upload_denied", "upload_refused", "upload_untrusted")
# How long a poll may wait for the step to end. The wait is short, because this Lambda function has a lot of memory,
# which makes waiting expensive.
POLL_WAIT_S = 2
# The pause between attempts. A distribution may set a longer pause for errors caused by a rollout.
PAUSE_S = 10


class ScratchKeys(NamedTuple):
    """Where to store an upload that belongs to no backup and no run, and its presigned URLs."""

    upload: str
    urls: str


def poll_node_snapshot(
    services: Services,
    transport: Transport,
    driver: Distribution,
    plan: BackupPlan,
    state: BackupState,
    *,
    step_owner: str = "",
    scratch: ScratchKeys | None = None,
    is_emergency: bool = False,
) -> BackupState:
    """Poll the snapshot on its node, starting it if `state.pending` is None.

    The keys of its steps start with `step_owner` (default: the backup's run). A failed attempt is repeated on the
    next of `state.standbys`. If the backup `is_emergency`, so is one whose error is permanent, whatever its cause.
    """
    now, plan = services.clock(), plan.with_member(state.member)
    job = _NodeSnapshot(services, transport, driver, plan, state, step_owner or state.run.run_id, scratch)
    pending = state.pending or job.begin(now, compression=job.expected_compression)
    command_of = with_blocking_polls(job.command, POLL_WAIT_S) if state.pending else job.command
    polled = poll_steps(transport, pending.steps, command_of, now)
    node = plan.member.node
    try:
        report = _report(node, polled)
    except HoldfastError as error:
        if plan.adopted and isinstance(error, DamagedError):
            hint = f"Adopt another one by its name. To list them: holdfast backup adopt {plan.cluster_id} --list"
            raise DamagedError(error.code, error.message, hint=hint) from error
        has_untried_member = pending.steps[0].attempt <= len(state.standbys)
        may_move = has_untried_member and (is_emergency or error.code in _ROUTE_ERRORS)
        if not (isinstance(error, TransientError) or may_move):
            raise
        if node in polled.failed:
            # The step may still be running, and two attempts at once would need twice the disk space.
            with suppress(HoldfastError):
                transport.cancel(node, pending.steps[0].key)
        return job.retry(pending, error, now, is_fault_of_node=True)
    if report is None:
        if node in polled.running and not scratch:
            job.record_progress(polled.running[node])
        pending = job.renew_urls(pending, now)
        wait = pending.wait_s if state.pending is None else next_wait((now - pending.since).total_seconds())
        waiting = pending.model_copy(update={"steps": tuple(polled.waiting), "wait_s": wait})
        return state.model_copy(update={"pending": waiting})
    try:
        snapshot = job.complete(pending, report, now)
    except HoldfastError as error:
        # A transient storage error is re-raised, so that Step Functions retries this poll, not the whole snapshot.
        if error.code not in _RETRYABLE:
            raise
        return job.retry(pending, error, now, compression=report.compression)
    notes = (*state.notes, *(f"{node}: {warning}" for warning in report.warnings))
    kept_step = pending.steps[0].key if plan.pair and not plan.keep_at else None
    dirty = plan.force or report.possibly_dirty
    changes = {"snapshot": snapshot, "kept": kept_step, "possibly_dirty": dirty, "notes": notes}
    changes["rolled_out"] = state.rolled_out or report.rolled_out
    return state.model_copy(update={"pending": None, **changes})


def _cluster_url_prefix(url: str, key: str) -> str:
    """Return the URL prefix that uploads are limited to, so that a tampered URL list cannot redirect the snapshot."""
    return url.partition("?")[0].rsplit("/", key.count("/"))[0] + "/"


def _report(node: str, polled: PollResult) -> SnapshotReport | None:
    """Return the node's report, or None while the step is running."""
    if node in polled.failed:
        raise polled.failed[node]
    return parse_step_report(node, polled.done[node], SnapshotReport) if node in polled.done else None


class _NodeSnapshot:
    """A snapshot in progress on a node, and the operations that its polls need."""

    def __init__(
        self,
        services: Services,
        transport: Transport,
        driver: Distribution,
        plan: BackupPlan,
        state: BackupState,
        step_owner: str,
        scratch: ScratchKeys | None,
    ) -> None:
        self._services, self._transport, self._driver = services, transport, driver
        self._plan, self._state, self._step_owner = plan, state, step_owner
        self._survey = survey_of(plan, plan.member.node)
        self.expected_compression = compression_of(self._survey)
        self._scratch = scratch
        self._urls_key = scratch.urls if scratch else run_key(state.run.cluster_id, state.run.run_id, URLS)

    def _key(self, compression: Compression) -> str:
        run = self._state.run
        if self._scratch:
            return self._scratch.upload
        return backup_key(run.cluster_id, run.backup_id, snapshot_name(compression))

    def retry(
        self,
        pending: Pending,
        error: HoldfastError,
        now: datetime,
        *,
        compression: Compression | None = None,
        is_fault_of_node: bool = False,
    ) -> BackupState:
        """Start the next attempt, or raise `error` if this was the last one. Every member gets at least one."""
        step, state = pending.steps[0], self._state
        is_damaged_file = self._plan.database_file and error.code == "node_snapshot_damaged"
        is_rollout = error.code in self._driver.rollout_waits  # it affects every member
        moves = is_fault_of_node and bool(state.standbys) and not is_rollout
        if step.attempt >= max(MAX_ATTEMPTS, len(state.standbys) + 1 if moves else 0) or is_damaged_file:
            raise error
        if moves:
            state, retry = self._begin_on_standby(step, now)
        else:
            retry = self.begin(now, attempt=step.attempt + 1, compression=compression or pending.compression)
            retry = retry.model_copy(update={"wait_s": self._driver.rollout_waits.get(error.code, PAUSE_S)})
        if self._plan.pair and not moves:
            # The previous attempt may have left a secrets bundle on the node, so the new step removes the old files.
            replacement = retry.steps[0].model_copy(update={"replaces": step.key})
            retry = retry.model_copy(update={"steps": (replacement,)})
        notes = (*state.notes, f"attempt {step.attempt} on {step.node} failed: {error.code}: {error.message}")
        return state.model_copy(update={"pending": retry, "notes": notes, "rolled_out": state.rolled_out or is_rollout})

    def _begin_on_standby(self, failed: NodeStep, now: datetime) -> tuple[BackupState, Pending]:
        """Start an attempt on the next member. The one that failed gets another turn after all the others."""
        member, *others = self._state.standbys
        state = self._state.model_copy(update={"member": member, "standbys": (*others, self._plan.member)})
        plan = self._plan.with_member(member)
        job = _NodeSnapshot(self._services, self._transport, self._driver, plan, state, self._step_owner, self._scratch)
        pending = job.begin(now, attempt=failed.attempt + 1, compression=job.expected_compression)
        if plan.pair:
            with suppress(HoldfastError):  # it may have left a secrets bundle on its node
                self._transport.cancel(failed.node, failed.key)
        return state, pending

    def begin(self, now: datetime, *, attempt: int = 1, compression: Compression) -> Pending:
        """Abort earlier uploads, then start a new one and store its URLs."""
        run, plan, grants = self._state.run, self._plan, self._services.grants
        key = self._key(compression)
        self._services.writer.abort_uploads(key if self._scratch else backup_prefix(run.cluster_id, run.backup_id))
        upload_id = grants.begin_upload(key, content_type=f"application/{compression}")
        step = new_step(plan.member.node, self._step_owner, PHASE, "snapshot", now, attempt=attempt)
        if "exec" in self._transport.capabilities and not plan.adopted:
            self._save_by_exec()
        self._store_urls(key, upload_id)
        return Pending(
            stage="snapshot",
            wait_s=first_wait(plan.expected_bytes),
            since=now,
            steps=(step,),
            upload_id=upload_id,
            compression=compression,
            listed_at=self._services.clock(),
        )

    def _store_urls(self, key: str, upload_id: str) -> None:
        """Store the list of presigned URLs, one per part.

        The list ends with a fresh URL for the list itself, which the node uses to fetch the next version.
        """
        plan, grants = self._plan, self._services.grants
        count = part_count(plan.expected_bytes, plan.part_bytes)
        urls = grants.part_urls(key, upload_id, count, expires_s=URL_LIFETIME_S)
        list_url = grants.read_url(self._urls_key, expires_s=URL_LIFETIME_S)
        text = "".join(f"{url.get_secret_value()}\n" for url in urls) + f"renew {list_url.get_secret_value()}\n"
        self._services.writer.put(self._urls_key, text.encode(), content_type="text/plain")

    def renew_urls(self, pending: Pending, now: datetime) -> Pending:
        """Renew the URLs if renewal is due."""
        if now - (pending.listed_at or pending.since) < RENEWAL_INTERVAL:
            return pending
        self._store_urls(self._key(pending.compression), pending.upload_id)
        return pending.model_copy(update={"listed_at": now})

    def command(self, _node: str) -> Command:
        """Return the node's command, with a fresh URL for the list of part URLs."""
        plan = self._plan
        sizes = {"expected_bytes": plan.expected_bytes, "part_bytes": plan.part_bytes}
        if plan.adopted:
            command = self._driver.upload_own_snapshot(self._survey, plan.adopted.path, **sizes)
        elif plan.database_file:
            command = self._driver.upload_database_file(plan.database_file, **sizes)
        elif "exec" in self._transport.capabilities:
            command = self._driver.upload_file(self._survey, self._snapshot_path(host=True), **sizes)
        else:
            command = self._driver.snapshot(self._survey, member_id=plan.member.member_id, **sizes)
        url = self._services.grants.read_url(self._urls_key, expires_s=URL_LIFETIME_S)
        store_variables = script_variables(self._services.grants.url_use(self._urls_key))
        values = {
            **command.values,
            **store_variables,
            "only_below": _cluster_url_prefix(url.get_secret_value(), self._urls_key),
        }
        if plan.pair:
            values |= {"force": "1" if plan.force else "", "keep_at": plan.keep_at or ""}
        return Command(command.script, values, {"plan_url": url}, command.timeout_s)

    def _snapshot_path(self, *, host: bool) -> str:
        """Return the snapshot's path on the host or in etcd's container.

        The file is in the data directory, because that is the only directory that the container shares with the host.
        """
        layout = self._layout()
        folder = layout.host_data_dir if host else layout.data_dir
        return f"{folder}/holdfast-{self._state.run.backup_id}.db"

    def _layout(self) -> EtcdLayout:
        if self._survey.etcd is None:
            raise PermanentError("no_etcd_here", f"{self._survey.node} runs no etcd member")
        return self._survey.etcd

    def _save_by_exec(self) -> None:
        raise_if_refused(self._driver.exec_refusals)
        argv = self._driver.save_argv(self._layout(), self._snapshot_path(host=False))
        result = self._transport.exec(self._survey.node, argv, timeout_s=600.0)
        if result.exit_code != 0:
            lines = (result.stderr or result.stdout).strip().splitlines() or ["no output"]
            text = f"{self._survey.node}: etcdctl snapshot save exited with {result.exit_code}: {lines[-1][:300]}"
            raise PermanentError("node_snapshot_failed", text, hint="Check the member's log and disk.")

    def record_progress(self, running: Running) -> None:
        """Record the node's progress message, or the number of bytes sent once the upload has begun."""
        progress_lines = {self._plan.member.node: running.last_line} if running.last_line and not running.done else {}
        progress = ProgressReporter(self._services, self._state.run, PHASE, self._plan.expected_bytes)
        progress.report(running.done, progress_lines)

    def complete(self, pending: Pending, report: SnapshotReport, now: datetime) -> SnapshotObject:
        """Complete the upload from the stored parts, idempotently."""
        if report.compression != pending.compression:
            raise TransientError(
                "node_compression_changed",
                f"{self._survey.node} compressed the snapshot with {report.compression}, not {pending.compression}",
                hint="Check the node's zstd installation. The next attempt uses the compressor that works.",
            )
        key = self._key(pending.compression)
        completed = self._complete_upload(key, pending.upload_id, report)
        self._services.writer.put(self._urls_key, b"", content_type="text/plain")
        started = pending.steps[0].since
        # Use the duration that the node measured, capped at the time elapsed on our own clock.
        duration_s = min(max(report.finished - report.started, 0), max((now - started).total_seconds(), 0.0))
        return SnapshotObject(
            key=key,
            size=report.size,
            object_sha256=report.object_sha256,
            raw_size=report.raw_size,
            sha256=report.sha256,
            checksum=completed.checksum,
            compression=report.compression,
            version_id=completed.version_id,
            started_at=started,
            finished_at=started + timedelta(seconds=duration_s),
            sqlite=report.sqlite,
        )

    def _complete_upload(self, key: str, upload_id: str, report: SnapshotReport) -> CompletedUpload:
        grants = self._services.grants
        try:
            parts = grants.sent_parts(key, upload_id)
        except PermanentError as error:
            if error.code == "upload_gone":
                return self._already_completed(key, report, error)
            parts = _reported_parts(report, self._plan.part_bytes)
            if error.code != "storage_access_denied" or not parts:
                raise
        sizes = [part.size for part in parts]
        if [part.number for part in parts] != list(range(1, report.parts + 1)) or sum(sizes) != report.size:
            raise DamagedError(
                "object_size_mismatch",
                f"{key}: the store has {len(sizes)} parts with {sum(sizes)} bytes in total, but the node sent "
                f"{report.parts} parts with {report.size} bytes",
                hint="Run the backup again.",
            )
        return grants.complete_upload(key, upload_id, parts)

    def _already_completed(self, key: str, report: SnapshotReport, upload_error: HoldfastError) -> CompletedUpload:
        """Return the object if an interrupted call already completed the upload."""
        try:
            stored = self._services.reader.head(key)
        except PermanentError:
            raise upload_error from None
        if stored.size != report.size:
            raise upload_error
        return CompletedUpload(checksum=stored.checksum, version_id=stored.version_id)


def _reported_parts(report: SnapshotReport, part_bytes: int) -> tuple[SentPart, ...]:
    """Return the parts as the node sent them, for keys that may not list them. A part's ETag is its MD5."""
    md5s = dict(word.split(":") for word in report.part_md5s.split())
    numbers = range(1, report.parts + 1)
    if not all(md5s.get(str(number)) for number in numbers):
        return ()
    last_size = report.size - (report.parts - 1) * part_bytes
    return tuple(
        SentPart(number, last_size if number == report.parts else part_bytes, md5s[str(number)]) for number in numbers
    )


def survey_of(plan: BackupPlan, node: str) -> NodeSurvey:
    for survey in plan.surveys:
        if survey.node == node:
            return survey
    raise PermanentError("node_unknown", f"the plan has no survey of node {node!r}")
