"""Ending a backup run: store the outcome, release the lease, and notify."""

from contextlib import suppress
from datetime import datetime

from pydantic import ValidationError

from holdfast.backup.backup import run_of_request
from holdfast.backup.node_snapshot import URLS
from holdfast.backup.secrets import remove_secrets
from holdfast.backup.server_token import unverifiable_error
from holdfast.backup.verification import load_report
from holdfast.catalogue.assessment import assessments_of
from holdfast.catalogue.catalog import find_backup, list_backups, load_manifest
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.data_loss import loss_finding
from holdfast.catalogue.rules.rewinds import find_rewinds, rewind_findings
from holdfast.catalogue.uploads import remove_uploads
from holdfast.common.naming import (
    GZIPPED_SNAPSHOT,
    SIGNATURE,
    SNAPSHOT,
    backup_key,
    backup_prefix,
    run_key,
)
from holdfast.common.text.failure import error_of, phase_of
from holdfast.common.text.last_runs import RUNS_OF_A_FAULT, RUNS_TO_COMPARE, compared_with_earlier, failing_backup
from holdfast.common.text.listing import describe_gaps, listing_warnings
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.backup import NO_BUNDLE, Manifest, VerificationReport
from holdfast.models.base import is_merged
from holdfast.models.data_loss import LostData
from holdfast.models.run import (
    UNKNOWN_CLUSTER,
    BackupRequest,
    BackupRun,
    ErrorInfo,
    FailedEvent,
    Figures,
    Outcome,
    Progress,
    StatusChangeEvent,
)
from holdfast.restore.diagnosis.diagnosis import diagnose_cluster
from holdfast.restore.runbooks.backup_runbook import store_runbook
from holdfast.runs.nodes.stop_node_steps import stop_node_steps
from holdfast.runs.remote_diagnosis import with_verdict
from holdfast.runs.rules.stack_reach import hint_with_ways_out
from holdfast.runs.run_spec import pin_run_storage, spec_of_run
from holdfast.runs.services import Services

REPORT = "report.json"
_PHASES_AFTER_LOCK = ("Retain", "Compare", "Finished")


def finish(services: Services, run: BackupRun, warnings: tuple[str, ...] = ()) -> Outcome:
    """Run the Finished state: build the outcome from the manifest and the verification report.

    This state needs no lease, because it changes nothing that other runs depend on.
    """
    services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Finished"))
    pin_run_storage(services, run)
    manifest, _ = load_manifest(services.reader, run.cluster_id, run.backup_id)
    is_reverification = manifest.run_id != run.run_id
    report = None if unverifiable_error(manifest) else load_report(services.reader, run.cluster_id, run.backup_id)
    notes = () if is_reverification else store_runbook(services, run)
    lost_data, diagnosis = (None, ()) if is_reverification else _diagnose(services, run)
    if report and not diagnosis:
        diagnosis = tuple(each.text for each in report.cluster_warnings if each not in manifest.cluster_warnings)
    return _conclude(
        services,
        Outcome(
            run_id=run.run_id,
            cluster_id=run.cluster_id,
            backup_id=run.backup_id,
            kind=run.kind,
            status="succeeded",
            phase="Finished",
            started_at=run.started_at,
            finished_at=services.clock(),
            read_again=is_reverification,
            imported=run.imported,
            figures=None if is_reverification else _figures(manifest, report),
            lost_data=lost_data,
            warnings=(*diagnosis, *manifest.warnings, *warnings, *notes),
            other_warnings=(*_without_findings(manifest), *warnings, *notes),
            unlisted=describe_gaps(manifest.listing.gaps) if manifest.listing else "",
        ),
    )


def _without_findings(manifest: Manifest) -> list[str]:
    """Return the manifest's warnings, except the preflight's and those about missing kinds and secrets bundles."""
    reported = {each.text for each in manifest.cluster_warnings}
    if manifest.listing and manifest.listing.gaps:
        reported.add(listing_warnings(manifest.listing)[0])
    return [each for each in manifest.warnings if each not in reported and not each.startswith(NO_BUNDLE)]


def _diagnose(services: Services, run: BackupRun) -> tuple[LostData | None, tuple[str, ...]]:
    """Return the loss of data that this backup shows, if any, and the warnings about it. Errors never fail the run."""
    reader, loss = services.reader, None
    try:
        entries = list_backups(reader, run.cluster_id)
        ranked = assessments_of(reader, entries, services.clock())
        if any(each.backup_id == run.backup_id and each.has("data_loss") for each in ranked if not run.imported):
            loss = diagnose_cluster(reader, spec_of_run(services, run), ranked, services=services)
    except HoldfastError as error:
        return None, (f"the backup was not checked for a loss of data: {error}",)
    rewinds = find_rewinds(entries, {each.backup_id for each in ranked if each.has("future_dated")})
    own = [each for each in rewinds if each.after.backup_id == run.backup_id]
    falls = (each.loss for each in ranked if each.backup_id == run.backup_id and each.loss and each.loss.is_fall)
    new_fall = (each.findings[0] for each in falls if each.first.backup_id == run.backup_id and not run.imported)
    findings = (loss_finding(loss),) if loss else (*rewind_findings(own), *new_fall)
    return loss, tuple(f"{each.text}. {each.hint}" for each in findings)


def _figures(manifest: Manifest, report: VerificationReport | None) -> Figures:
    snapshot = manifest.snapshot
    return Figures(
        raw_size=snapshot.raw_size,
        size=snapshot.size,
        snapshot_seconds=round((snapshot.finished_at - snapshot.started_at).total_seconds(), 3),
        verify_seconds=report.seconds if report else 0.0,
        revision=manifest.database.revision,
        live_keys=report.database.live_keys if report else 0,
        sha256=snapshot.sha256,
    )


def fail(services: Services, event: FailedEvent) -> Outcome:
    """Run the Failed state: clean up and report the failure.

    Anything that cannot be cleaned up becomes a warning, and the next run removes it. The operator is always notified.
    """
    error = error_of(event.error.name, event.error.cause)
    run = event.run or _with_recorded_backup_id(services, _run_of(event.input, event.run_id, event.started_at))
    if run:
        with suppress(HoldfastError):  # report the failure anyway
            pin_run_storage(services, run)
        error = _with_ways_out(services, run, error)
    outcome = Outcome(
        run_id=event.run_id,
        cluster_id=run.cluster_id if run else UNKNOWN_CLUSTER,
        backup_id=run.backup_id if run else None,
        kind=run.kind if run else "manual",
        status="refused" if error.family == "refused" else "failed",
        phase=phase_of(event.error.cause) or _phase_reached(services, run),
        started_at=event.started_at,
        finished_at=services.clock(),
        error=error,
        read_again=_is_reverification(event.input),
        imported=bool(run and run.imported),
        warnings=_clean_up(services, run) if run else (),
    )
    if run:
        with suppress(HoldfastError):  # report the failure anyway
            outcome = _with_kept_backup(services, run, outcome)
    return _conclude(services, outcome)


def _with_kept_backup(services: Services, run: BackupRun, outcome: Outcome) -> Outcome:
    """Record that the run has a verified backup, if it got that far."""
    entry = find_backup(services.reader, run.cluster_id, run.backup_id)
    if entry is None or not is_verified(entry.state):
        return outcome
    lacks_lock = outcome.phase not in _PHASES_AFTER_LOCK and spec_of_run(services, run).lock is not None
    warnings = (*outcome.warnings, f"backup {run.backup_id} is verified and was kept")
    return outcome.model_copy(update={"kept_backup": "unlocked" if lacks_lock else "complete", "warnings": warnings})


def _with_ways_out(services: Services, run: BackupRun, error: ErrorInfo) -> ErrorInfo:
    """On a stack, a cluster that does not respond may only be out of the functions' reach."""
    if services.folder:
        return error
    try:
        spec = spec_of_run(services, run)
    except HoldfastError:  # report the failure anyway
        return error
    return error.model_copy(update={"hint": hint_with_ways_out(spec, error.code, error.hint)})


def stop(services: Services, event: StatusChangeEvent) -> Outcome:
    """Report the failure of an execution that was aborted, timed out or hit an uncaught error.

    If the run already has a stored outcome, return that outcome instead.
    """
    failure = event.as_failure()
    run = _run_of(failure.input, failure.run_id, failure.started_at)
    stored = _stored_outcome(services, run.cluster_id if run else UNKNOWN_CLUSTER, failure.run_id)
    return stored or fail(services, failure)


def _stored_outcome(services: Services, cluster_id: str, run_id: str) -> Outcome | None:
    try:
        return services.runs.get(cluster_id, run_id).outcome
    except PermanentError:
        return None


def _run_of(raw_input: object, run_id: str, started_at: datetime) -> BackupRun | None:
    """Return the run that the Started state would create, or None if the input or the run id is invalid."""
    try:
        return run_of_request(BackupRequest.model_validate(raw_input), run_id, started_at)
    except ValidationError:
        return None


def _is_reverification(raw_input: object) -> bool:
    return isinstance(raw_input, dict) and bool(raw_input.get("verify"))


def _with_recorded_backup_id(services: Services, run: BackupRun | None) -> BackupRun | None:
    """Return the run with the backup id from its record.

    For adoptions and re-verifications, the backup id cannot be derived from the run id.
    """
    if run is None:
        return None
    with suppress(HoldfastError):
        backup = services.runs.get(run.cluster_id, run.run_id).backup_id
        return run.model_copy(update={"backup_id": backup}) if backup else run
    return run


def _phase_reached(services: Services, run: BackupRun | None) -> str:
    """Return the last recorded phase. Used if the error names no phase, as when a function is killed."""
    if run is None:
        return "Started"
    try:
        return services.runs.get(run.cluster_id, run.run_id).progress.phase
    except HoldfastError:
        return "Started"


def _clean_up(services: Services, run: BackupRun) -> tuple[str, ...]:
    """Remove the leftovers of an unsealed backup, and return warnings. A sealed backup is always kept."""
    prefix = backup_prefix(run.cluster_id, run.backup_id)
    warnings = () if is_merged(run.backup_id) else stop_node_steps(services, run.cluster_id, run.run_id)
    try:
        services.remover.abort_uploads(prefix)
        if run.imported:
            remove_uploads(services, run)
        services.remover.remove([run_key(run.cluster_id, run.run_id, URLS)])
        entry = find_backup(services.reader, run.cluster_id, run.backup_id)
        if entry is None or entry.state == "unsealed":
            names = (SNAPSHOT, GZIPPED_SNAPSHOT, SIGNATURE) if entry else ()
            services.remover.remove(backup_key(run.cluster_id, run.backup_id, name) for name in names)
            remove_secrets(services, run.cluster_id, run.backup_id)
    except HoldfastError as error:
        return (*warnings, f"could not clean up {prefix}; the next run will retry: {error}")
    return warnings


def _conclude(services: Services, outcome: Outcome) -> Outcome:
    """Store the outcome and release the lease before notifying, so that a subscriber can start the next run at once."""
    with suppress(HoldfastError):  # without the earlier runs, a failure is announced as new
        records = services.runs.list(outcome.cluster_id, RUNS_TO_COMPARE)
        if len(records) == RUNS_TO_COMPARE and (outcome.error or failing_backup(records)):
            records = services.runs.list(outcome.cluster_id, RUNS_OF_A_FAULT)
        outcome = compared_with_earlier(outcome, records)
    outcome = _store_report(services, outcome)
    try:
        services.runs.close(outcome)
        services.leases.release(outcome.cluster_id, outcome.run_id)
    except PermanentError:
        # A retry would fail too, so if the run failed, publish its outcome now. If the run succeeded, this error sends
        # it to the Failed state, which publishes the error.
        if outcome.status != "succeeded":
            services.notifier.publish(outcome)
        raise
    try:
        services.notifier.publish(with_verdict(services, outcome))
    except HoldfastError:
        with suppress(HoldfastError):  # report the first error
            services.runs.close(outcome.model_copy(update={"unpublished": True}))
        raise
    return outcome


def _store_report(services: Services, outcome: Outcome) -> Outcome:
    """Store the report. A storage error becomes a warning, so that the outcome is still published."""
    key = run_key(outcome.cluster_id, outcome.run_id, REPORT)
    try:
        services.writer.put(key, outcome.model_dump_json(indent=2).encode())
    except HoldfastError as error:
        text = f"{key} was not stored: {error}"
        return outcome.model_copy(
            update={"warnings": (*outcome.warnings, text), "other_warnings": (*outcome.other_warnings, text)}
        )
    return outcome
