"""Refusing to remove or move a cluster while one of its runs is unfinished.

The run itself would still work without the registry (runs/run_spec.py). But the operator has probably forgotten about
the run, and the control plane stays down until the run is finished.
"""

import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta

from pydantic import ValidationError

from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.common.text.figures import moment
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.run import RunRecord
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.leases import REGISTRATION_OWNER_PREFIX, take_lease
from holdfast.runs.services import Services

# How many of the newest runs to check: six weeks of hourly backups.
_RECENT_RUNS = 1000
# The lease is short: if the registering process is killed, backups are blocked until the lease expires.
_REGISTRATION_LEASE = timedelta(minutes=1)


@contextmanager
def registration_lease(services: Services, cluster_id: str, *, abandon: str = "") -> Iterator[None]:
    """Block new runs while the registry is being changed. `abandon` names a failed run to ignore.

    Raises RefusedError `cluster_at_work` or TransientError `cluster_being_changed`.
    """
    owner = f"{REGISTRATION_OWNER_PREFIX}{secrets.token_hex(4)}"
    try:
        take_lease(services, cluster_id, owner, _REGISTRATION_LEASE)
    except LeaseHeldError as error:
        refuse_unfinished(services, cluster_id, abandon=abandon)
        raise _lease_held_error(services, cluster_id, error) from None
    try:
        refuse_unfinished(services, cluster_id, abandon=abandon)
        yield
    finally:
        with suppress(HoldfastError):  # the lease expires anyway
            services.leases.release(cluster_id, owner)


def _lease_held_error(services: Services, cluster_id: str, error: LeaseHeldError) -> RefusedError:
    """Return the error for a lease that is held by a backup, or by a run that has no record yet."""
    record = none_if_run_unknown(lambda: services.runs.get(cluster_id, error.owner))
    if record is None or record.outcome is not None:
        return error
    expiry_note = f" If the run has died, its lease expires at {moment(error.expires_at)}." if error.expires_at else ""
    stop = "the command that runs it" if services.folder else "its execution in Step Functions"
    hint = f"To follow it: holdfast run watch {error.owner}. To end it now, stop {stop}.{expiry_note}"
    return RefusedError("cluster_at_work", error.message, hint=hint)


@dataclass(frozen=True)
class UnfinishedRun:
    """A restore or other change that is running, or that ended halfway. `hint` has the commands that finish it."""

    record: RunRecord
    is_running: bool
    status_text: str
    hint: str


def refuse_unfinished(services: Services, cluster_id: str, *, abandon: str = "") -> None:
    """Raise RefusedError `cluster_at_work` for the newest unfinished run, if any."""
    unfinished = find_unfinished(services, services.runs.list(cluster_id, _RECENT_RUNS), abandon=abandon)
    if unfinished:
        text = f"the run {unfinished.record.run_id} of {cluster_id} {unfinished.status_text}"
        raise RefusedError("cluster_at_work", text, hint=unfinished.hint)


def find_unfinished(services: Services, records: Iterable[RunRecord], *, abandon: str = "") -> UnfinishedRun | None:
    """Return the first unfinished run in `records`, which are sorted newest first.

    A failed run is ignored if `abandon` names that run or a later one, or if a later restore or member replacement
    succeeded.
    """
    ignore_failures = is_superseded = False
    for record in records:
        if record.job == "backup":
            continue
        is_superseded |= record.status == "succeeded" and record.job not in ("approve-csrs", "restore-objects")
        ignore_failures = ignore_failures or is_superseded or record.run_id == abandon
        if status := _running_status(services, record, is_superseded=is_superseded):
            return UnfinishedRun(record, True, *status)
        # A failed object restore leaves a working cluster, and a new run can replace it.
        if not ignore_failures and record.job != "restore-objects" and (status := _halfway_status(services, record)):
            return UnfinishedRun(record, False, *status)
    return None


def _running_status(services: Services, record: RunRecord, *, is_superseded: bool = False) -> tuple[str, str] | None:
    """Return the status and a hint for a running change, or None if its execution has ended."""
    # The package restore is imported only for clusters that have had a restore: `holdfast status` must start quickly.
    from holdfast.restore.records.run_state import owning_execution

    if record.outcome is not None:
        return None
    view = none_if_run_unknown(lambda: services.restore_executions.view(owning_execution(record)))
    if view is None or view.status != "RUNNING":
        return None
    run = record.run_id
    if record.question is not None and is_superseded:
        return "is waiting for approval, but a later run has succeeded", f"Cancel it: holdfast restore abort {run}"
    if record.question is not None:
        return (
            "is waiting for approval",
            f"To start it: holdfast restore approve {run}. To cancel it: holdfast restore abort {run}",
        )
    abort_hint = f". To roll it back: holdfast restore abort {run}" if _can_roll_back(services, record) else ""
    return f"is in progress ({record.progress.phase})", f"To follow it: holdfast run watch {run}{abort_hint}"


def _can_roll_back(services: Services, record: RunRecord) -> bool:
    from holdfast.restore.records.run_state import refuse_past_no_return

    try:
        refuse_past_no_return(services, record)
    except HoldfastError as error:
        # If the journal cannot be read, `restore abort` decides.
        return error.code != "past_no_return"
    except ValidationError:
        # A later release made the plan, so this one cannot roll it back.
        return False
    return True


def _halfway_status(services: Services, record: RunRecord) -> tuple[str, str] | None:
    """Return the status and a hint for a run that ended halfway, otherwise None."""
    from holdfast.restore.records.journal import Journal
    from holdfast.restore.records.rollback import is_rolled_back
    from holdfast.restore.records.run_state import PLAN, plan_if_intact, record_lost_error, run_of
    from holdfast.restore.records.step_states import past_no_return
    from holdfast.runs.run_spec import pin_run_storage

    run = run_of(record)
    abandon_hint = (
        f"If the cluster was fixed another way or no longer exists, pass --abandon {run.run_id} to holdfast cluster "
        "apply or remove"
    )
    pin_run_storage(services, record)
    try:
        plan, journal = plan_if_intact(services, run, record), Journal(services, run)
    except HoldfastError as error:
        if error.code == "bucket_not_found":
            return None
        return f"ended, and its journal cannot be read: {error}", f"{error.hint} {abandon_hint}".strip()
    if journal.marks and PLAN not in record.bound and record.status != "succeeded":
        hint = record_lost_error(run.cluster_id, run.run_id).hint
        return "was interrupted, and its record is lost", f"{hint} {abandon_hint}"
    if plan is None or not journal.marks:
        return None
    if past_no_return(plan, journal) and not journal.rollback_started:
        return (
            "ended past its point of no return",
            f"To continue it: holdfast restore resume {run.run_id}. {abandon_hint}",
        )
    if is_rolled_back(plan, journal):
        return None
    return "ended without being rolled back", f"To roll it back: holdfast restore abort {run.run_id}. {abandon_hint}"
