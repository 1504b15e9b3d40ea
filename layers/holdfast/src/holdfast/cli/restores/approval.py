"""`holdfast restore approve`: show the plan, ask for the cluster id, and record the caller's approval."""

from typing import TYPE_CHECKING

from holdfast.cli.context import Session
from holdfast.cli.errors import show_error
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_screen
from holdfast.errors import HoldfastError, RefusedError

if TYPE_CHECKING:
    from holdfast.models.approval import Approval
    from holdfast.models.restore import RestorePlan

_REFUSALS = ("n", "no")


def ask_and_approve(
    session: Session, cluster: str, run: str, confirmation: str | None, *, verbose: bool = False, dry_run: bool = False
) -> "tuple[RestorePlan, Approval]":
    """Show the plan and approve it, prompting for the cluster id unless it is passed as `confirmation`.

    Raises InvalidInputError `approval_unattended` without a terminal, and the same errors as `approve`. The answer
    "no" cancels the plan, and raises RefusedError `approval_declined`.
    """
    from holdfast.restore.approvals.approval import approve, plan_to_approve, recovery_notes
    from holdfast.restore.commands import abort_change
    from holdfast.restore.outcomes.follow import wait_for_plan

    services = session.services

    def report_planning(phase: str) -> None:
        echo(console(stderr=True), f"run {run} is still planning (phase {phase}); waiting for its plan")

    status = wait_for_plan(services, cluster, run, sleep=session.sleep, on_phase=report_planning)
    plan, recovery = plan_to_approve(status), status.record.recovery
    verbose = verbose or (recovery is not None and not recovery.signed)
    caller = services.identity.caller()
    if not session.as_json:
        screen = console()
        for part in plan_screen(plan, verbose=verbose):
            echo(screen, part)
        if not verbose:
            echo(screen, f"To see the steps and reasons: holdfast restore approve {run} --verbose")
    for note in recovery_notes(status.record):
        echo(console(stderr=True), f"warning: {note}")
    if confirmation is None and dry_run:
        confirmation = cluster
    elif confirmation is None:
        is_abort = recovery is not None and recovery.action == "abort"
        confirmation = _prompt(session, f"This will roll back the run {run}. " if is_abort else "", caller)
        # A run whose record was rebuilt may be halfway through, and an abort would roll it back.
        if confirmation != cluster and confirmation.lower() in _REFUSALS and recovery is None:
            abort_change(services, cluster, run, aborted_by=caller, sleep=session.sleep)
            raise RefusedError("approval_declined", f"the plan of {run} was cancelled: nothing was changed")
    return plan, approve(
        services, cluster, run, approved_by=caller, confirmation=confirmation, digest=plan.digest, dry_run=dry_run
    )


def may_approve(session: Session) -> bool:
    """Return whether the user at this terminal may approve their own run."""
    from holdfast.restore.approvals.break_glass import needs_second_person

    return session.is_interactive() and not session.as_json and not needs_second_person(session.services, "")


def offer_approval(session: Session, cluster: str, run: str) -> bool:
    """Ask the user who is following the run to approve it. Return False if the run still needs approval.

    Any answer but the cluster's id ends the command: it raises RefusedError `approval_declined` or `approval_mismatch`.
    """
    later = f"To approve it later: holdfast restore approve {run}\nTo decline it: holdfast restore abort {run}"
    try:
        ask_and_approve(session, cluster, run, None)
    except HoldfastError as error:
        if error.code == "approval_declined":
            raise
        if error.code == "approval_mismatch":
            raise RefusedError(error.code, error.message, hint=later) from None
        show_error(error.code, error.family, error.message, error.hint, as_json=False)
        echo(console(stderr=True), later)
        return False
    return True


def _prompt(session: Session, preface: str, caller: str) -> str:
    session.require_interactive("approval_unattended", hint="pass --confirm with the id of the cluster to change")
    echo(console(stderr=True), f"{preface}The approval is recorded as {caller}.")
    return session.ask("Type the cluster id to approve").strip()
