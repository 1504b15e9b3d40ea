"""The end of a command on a data folder, whose runs live only as long as its process."""

import json
import os
import shlex
from typing import TYPE_CHECKING

import typer

from holdfast.adapters.executions.sqlite import Execution
from holdfast.cli.errors import FAILED, OK, REFUSED, show_error
from holdfast.cli.output.render import print_note, spinner
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError

if TYPE_CHECKING:
    from holdfast.cli.context import Session
    from holdfast.models.run import RunRecord
    from holdfast.runtime.data_folder.folder import DataFolder


def finish_runs(folder: "DataFolder", *, is_reported: bool, as_json: bool) -> int:
    """Wait for the runs that the command has started, and return the exit code for their results.

    With `is_reported`, the command has shown a result of its own. The backup that follows a restore is always reported,
    but never changes the exit code.
    """
    runner = folder.runner
    if not as_json and (active := [each for each in runner.active if not _has_result(folder, each)]):
        names = summarize([each.name for each in active])
        typer.echo(f"waiting for {names}; Ctrl-C interrupts {'it' if len(active) == 1 else 'them'}", err=True)
    runner.wait()
    for execution in runner.started:
        folder.note_backup(execution)
    # A restore's own outcome covers the merges that it has started.
    changes = [each for each in runner.started if each.machine == "restore"]
    unreported = () if is_reported else changes or runner.started
    codes = [_report(folder, each, as_json=as_json) for each in unreported]
    for change in changes:
        if backup := json.loads(runner.table.get(change)["output"] or "{}").get("followed_by"):
            _report(folder, Execution("backup", backup), as_json=as_json, subject="the backup after the restore")
    return max(codes, key=(OK, REFUSED, FAILED).index, default=OK)


def _has_result(folder: "DataFolder", execution: Execution) -> bool:
    """Return whether a run has ended, although its thread may still be cleaning up."""
    from holdfast.runs.following import none_if_run_unknown

    row = folder.runner.table.get(execution)
    cluster = json.loads(row["input"]).get("cluster")
    record = none_if_run_unknown(lambda: folder.services.runs.get(cluster, execution.name)) if cluster else None
    return row["status"] != "RUNNING" or bool(record and record.outcome)


def _report(folder: "DataFolder", execution: Execution, *, as_json: bool, subject: str = "") -> int:
    from holdfast.runs.following import none_if_run_unknown

    row = folder.runner.table.get(execution)
    request = json.loads(row["input"])
    if execution.machine == "fleet" or (row["status"] == "RUNNING" and execution.machine != "restore"):
        return OK
    if state := {"RUNNING": "waits for approval", "SUCCEEDED": "has succeeded"}.get(row["status"]):
        if not as_json:
            typer.echo(f"{subject or execution.name} {state}", err=True)
        return OK
    runs, cluster = folder.services.runs, request["cluster"]
    record = none_if_run_unknown(lambda: runs.get(cluster, execution.name))
    if record is None and (run := request.get("resume") or request.get("abort")):
        record = none_if_run_unknown(lambda: runs.get(cluster, run))
    error = record.outcome.error if record and record.outcome else None
    if error is None:
        show_error(row["error"], "permanent", f"{execution.name}: {row['cause']}", "", as_json=as_json)
        return FAILED
    if error.code == "approval_declined":
        return OK
    if request.get("abort") and error.code == "run_aborted" and record and _is_rolled_back(folder, record):
        if not as_json:
            print_note(error.hint)
        return OK
    show_error(error.code, error.family, f"{execution.name}: {error.message}", error.hint, as_json=as_json)
    return REFUSED if record and record.status == "refused" else FAILED


def _is_rolled_back(folder: "DataFolder", record: "RunRecord") -> bool:
    from holdfast.restore.records.journal import Journal
    from holdfast.restore.records.rollback import is_rolled_back
    from holdfast.restore.records.run_state import find_plan, run_of

    run = run_of(record)
    plan = find_plan(folder.services, run, record)
    return plan is None or is_rolled_back(plan, Journal(folder.services, run))


def update_copy_after_command(folder: "DataFolder", *, has_stored: bool) -> None:
    """If the command has changed the folder, update its encrypted copy, or leave that to the scheduler.

    `has_stored` covers the credentials, whose changes are not listed. The command's result does not depend on the copy.
    """
    from holdfast.adapters.storage.folder_changes import changes_size
    from holdfast.runtime.encrypted_copy.settings import has_settings, read_keys, read_settings

    # A run on a cluster with its own store may change no file here, but still lets a recovered folder take over.
    has_news = has_stored or folder.runner.started or changes_size(folder.root) > folder.known_changes
    if not (has_settings(folder.root) and has_news):
        return
    from holdfast.runtime.encrypted_copy.destinations import open_destination, require_response
    from holdfast.runtime.encrypted_copy.keeping_up import request_round, update_copy
    from holdfast.runtime.encrypted_copy.recovered import is_recovered
    from holdfast.runtime.wiring.folder import USER_RUN_NOTE

    is_expected = False
    try:
        is_expected = bool(folder.services.requested_backups or folder.database.note(USER_RUN_NOTE))
        if folder.services.attendance.is_recent and not is_recovered(folder):  # the user must see a takeover
            request_round(folder)
            return
        with spinner("updating the encrypted copy"):
            address = read_settings(folder.root).address
            require_response(open_destination(address, lambda: read_keys(folder.root)), address)
            update_copy(folder, print_note)
    except HoldfastError as error:
        if error.code == "folder_copy_taken" and not is_expected:
            return  # as after a recovery or a declined plan; `status` reports it
        print_note(f"warning: the encrypted copy was not updated: {error.message}. {error.hint}".rstrip())


def warn_of_newer_copy(session: "Session") -> None:
    """Before a restore is advised or planned in a data folder, say if its copy has a newer state."""
    if not session.options.data:
        return
    from holdfast.runtime.encrypted_copy.settings import has_settings

    if not has_settings(session.folder_path):
        return
    from holdfast.runtime.encrypted_copy.recovered import find_newer_state, is_recovered

    try:
        newer = find_newer_state(session.folder)
    except HoldfastError as error:
        if is_recovered(session.folder):  # otherwise the check for a successor reports it
            print_note(f"warning: the encrypted copy may have a newer state, but cannot be read: {error.message}")
        return
    if newer:
        print_note(f"warning: {newer.text}. {newer.hint}")


def warn_of_successor(session: "Session", cluster: str | None) -> bool:
    """Before a diagnosis, say if another folder has replaced this one, and return whether it has."""
    if not session.options.data:
        return False
    from holdfast.catalogue.short_ids import resolve_cluster_id

    try:
        services = session.folder.services
        ids = [resolve_cluster_id(services, cluster)] if cluster else [spec.id for spec in services.clusters.list()]
        refusal = next(filter(None, map(services.replacement, ids)), None)
    except HoldfastError:  # a diagnosis works without a sound folder or store
        return False
    if refusal:
        print_note(f"warning: {refusal.message} ({refusal.code}). Take the cure from that folder, not from this one.")
    return refusal is not None


def remind_of_folder(folder: "DataFolder") -> None:
    """Printed commands have no `--data`, so a pasted one would go to another installation."""
    exported = os.environ.get("HOLDFAST_DATA")
    if not exported or os.path.realpath(os.path.expanduser(exported)) != str(folder.root):  # noqa: PTH111
        export = f"export HOLDFAST_DATA={shlex.quote(str(folder.root))}"
        print_note(f"note: before you paste a command that Holdfast has printed, run: {export}")


def report_interrupted(folder: "DataFolder") -> None:
    if active := folder.runner.active:
        names = summarize([each.name for each in active])
        print_note(f"stopped working on {names}; to see what to do next: holdfast status")
