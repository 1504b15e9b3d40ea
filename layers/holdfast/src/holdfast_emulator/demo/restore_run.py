"""Start the demo's restores and check their outcomes."""

import time
import uuid

from holdfast.errors import PermanentError
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.commands import start_change
from holdfast.restore.outcomes.follow import ObservedChange, follow_change
from holdfast.runs.services import Services
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder

APPROVED_BY = "holdfast demo (automatic)"


def start_and_plan(
    view: DemoView, services: Services, folder: Folder, request: ChangeRequest
) -> tuple[str, RestorePlan]:
    """Start a run, and return its id and its plan when it waits for approval."""
    run_id = start_change(services, request, uuid.uuid4().hex).run_id
    view.note(f"run {run_id}")
    for observed in follow_change(services, CLUSTER_ID, run_id, sleep=time.sleep, just_started=True):
        if observed.question and observed.plan:
            return run_id, observed.plan
        view.progress("checking the cluster and planning")
    successful_outcome(observed, folder)
    raise PermanentError("demo_restore_failed", f"run {run_id} did not wait for approval")


def successful_outcome(observed: ObservedChange, folder: Folder) -> Outcome:
    outcome = observed.record.outcome if observed.record else None
    if outcome is None or outcome.status != "succeeded":
        error = outcome.error if outcome else None
        raise PermanentError(
            "demo_restore_failed",
            f"[{error.code}] {error.message}" if error else "the restore has no outcome",
            hint=f"see the log: {folder.log}",
        )
    return outcome
