"""`holdfast rancher restore` for a registered cluster: start a run, approve it if the caller may, and follow it."""

import secrets

import typer

from holdfast.cli.backups.run_view import report_outcome, run_details
from holdfast.cli.context import Session
from holdfast.cli.errors import USAGE
from holdfast.cli.output.render import print_note, print_result
from holdfast.cli.restores.approval import ask_and_approve
from holdfast.cli.restores.change_watch import follow_to_end
from holdfast.errors import HoldfastError, InvalidInputError, RefusedError
from holdfast.models.restore import ChangeRequest
from holdfast.restore.approvals.approval import decline
from holdfast.restore.approvals.break_glass import needs_second_person
from holdfast.restore.commands import start_change
from holdfast.restore.execution.rancher_steps import final_progress, requested_work
from holdfast.runs.following import public_record


def restore_as_run(session: Session, request: ChangeRequest, confirmation: str | None) -> None:
    """Run the restore, and exit with its result. With the four-eyes rule, wait until another person has approved it."""
    services, cluster = session.services, request.cluster
    approves_alone = not needs_second_person(services, "")
    if confirmation is not None:
        require_confirmation(confirmation, cluster)
    elif approves_alone:
        session.require_interactive("approval_unattended", hint="pass --confirm with the id of the cluster")
    run = start_change(services, request, secrets.token_hex(8)).run_id

    def approve() -> None:
        try:
            ask_and_approve(session, cluster, run, confirmation)
        except HoldfastError as error:
            if error.code == "approval_mismatch":
                decline(services, cluster, run, declined_by=services.identity.caller())
            else:
                print_note(f"the run still needs approval: holdfast restore approve {run}")
            raise

    ended = follow_to_end(session, cluster, run, just_started=True, on_question=approve if approves_alone else None)
    record, records = ended.record, ended.read_records()
    if (progress := final_progress(records)) and ended.plan and ended.plan.rancher:
        result = {"cluster": ended.plan.rancher.cluster, "work": requested_work(records), "progress": progress}
        print_result(
            result | {"run": public_record(record)},
            lambda: run_details(record, with_error=False),
            as_json=session.as_json,
        )
    code, error = report_outcome(ended.outcome, as_json=session.as_json), ended.outcome.error
    raise typer.Exit(USAGE if error and error.family == InvalidInputError.family else code)


def require_confirmation(typed: str, name: str) -> None:
    if typed != name:
        raise RefusedError(
            "approval_mismatch",
            f"{typed[:60]!r} does not match the cluster {name}: nothing was restored",
            hint=f"Type {name} to confirm the restore.",
        )
