"""`holdfast restore` for runs at different stages, on in-memory services."""

import json
from datetime import timedelta

import pytest

from builders.changes import (
    BACKUP,
    RUN,
    TOKEN,
    begin,
    end,
    record_approval,
    record_step,
    restore_plan,
    set_progress,
    wait_for_approval,
)
from builders.command_line import holdfast
from builders.fake_node_restores import restorable_cluster
from builders.fake_nodes import nodes_spec
from builders.messages import inline, mentions
from builders.runs import NOON, run_record
from builders.services import MemoryServices, services_with
from holdfast.catalogue.short_ids import resolve_run_id
from holdfast.common.naming import RUNBOOK, backup_key
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import ErrorInfo, Outcome, Progress, UnreachableNode
from holdfast.restore.execution.phase import WAITING_FOR_BACKUP


def waiting() -> MemoryServices:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    return services


def broken_at(step: str, phase: str) -> MemoryServices:
    services = services_with()
    begin(services)
    record_approval(services)
    for each in restore_plan().steps:
        if each.name == step:
            break
        record_step(services, each.name)
    record_step(services, step, ("n1", "n3"))
    error = ErrorInfo(code="restore_disk_short", family="permanent", message="no room is left", hint="Make room.")
    record_step(services, step, ("n2",), "failed", error=error, exit_code=1)
    end(services, code="restore_disk_short", phase=phase)
    return services


def test_run_starts_an_execution_and_prints_the_next_command() -> None:
    services = services_with(nodes_spec())

    def opened() -> None:
        services.runs.open(run_record(next(iter(services.restore_executions.payloads)), job="restore"))

    words = ("restore", "run", "prod-1", BACKUP, "--mode", "full", "--allow", "cluster_healthy")
    result = holdfast(*words, services=services, while_waiting=[lambda: None, opened])
    assert result.code == 0, result.stderr
    (name,) = services.restore_executions.payloads
    assert resolve_run_id(services, "latest", "prod-1", restores=True) == ("prod-1", name)
    request = ChangeRequest.model_validate_json(services.restore_executions.payloads[name])
    assert (request.backup, request.mode, request.allow) == (BACKUP, "full", ("cluster_healthy",))
    assert f"holdfast restore approve {name}" in result.stdout


def test_run_immediately_refuses_what_the_cluster_file_rules_out() -> None:
    services = services_with()
    result = holdfast("restore", "run", "prod-1", BACKUP, "-o", "json", services=services)
    assert (result.code, result.error["code"], services.restore_executions.payloads) == (3, "restore_needs_nodes", {})


def test_new_hosts_conflicts_with_another_mode() -> None:
    for command in ("plan", "run"):
        result = holdfast(
            "restore", command, "prod-1", BACKUP, "--new-hosts", "--mode", "etcd", services=services_with()
        )
        assert result.code == 2
        assert "either --new-hosts or --mode etcd" in result.stderr


def test_a_quorum_restore_names_no_backup() -> None:
    services = services_with(nodes_spec())
    words = ("restore", "run", "prod-1", "--quorum", "--allow", "cluster_healthy", "-o", "json")
    result = holdfast(*words, services=services)
    assert result.code == 0, result.stderr
    (payload,) = services.restore_executions.payloads.values()
    request = ChangeRequest.model_validate_json(payload)
    assert (request.quorum, request.backup, request.job) == (True, None, "restore-quorum")


@pytest.mark.parametrize("words", [[""], [BACKUP, "--quorum"]])
def test_restore_rejects_an_empty_backup_and_one_with_quorum(words: list[str]) -> None:
    services = services_with()
    for command in ("run", "plan"):
        assert holdfast("restore", command, "prod-1", *words, services=services).code == 2
    assert services.restore_executions.payloads == {}


def test_run_refuses_invalid_ids_before_anything_starts() -> None:
    services = services_with()
    result = holdfast("restore", "run", "prod-1", "yesterday", services=services)
    assert (result.code, services.restore_executions.payloads) == (2, {})
    assert holdfast("restore", "run", "prod-1", BACKUP, "--allow", "anything", services=services).code == 2
    assert holdfast("restore", "run", "prod-9", BACKUP, services=services).code == 1


def test_status_of_a_waiting_run_shows_how_to_approve_it() -> None:
    result = holdfast("restore", "status", RUN, services=waiting())
    assert result.code == 0, result.stderr
    assert "phase Approval" in result.stdout
    assert f"holdfast restore approve {RUN}" in result.stdout


def test_status_shows_each_step_on_each_node_and_the_pending_nodes() -> None:
    services = services_with()
    begin(services)
    record_approval(services)
    set_progress(services, "Restore", 1, 2)
    record_step(services, "stop-api")
    record_step(services, "fetch", ("n1",))
    record_step(services, "fetch", ("n2", "n3"), "started")
    shown = holdfast("restore", "status", RUN, services=services).stdout
    assert "phase Restore (1 of 2 steps)" in shown
    assert "running on n2, n3: Do fetch" in shown
    assert "n1 done  n2 running  n3 running" in shown
    assert "approved   by arn:aws:iam::123456789012:user/ops" in shown
    assert mentions(shown, "roll back", f"holdfast restore abort {RUN}")


def test_the_time_of_a_step_advances_while_any_node_is_running_it() -> None:
    services = services_with()
    begin(services)
    record_step(services, "fetch", ("n1",))
    record_step(services, "fetch", ("n2", "n3"), "started")
    rows = set()
    for minutes in (1, 2):
        services.clock.now = NOON + timedelta(minutes=minutes)
        shown = holdfast("restore", "status", RUN, services=services).stdout
        rows |= {line for line in shown.splitlines() if "n2 running" in line}
    assert len(rows) == 2


def test_unreachable_node_is_named_by_status_and_watch() -> None:
    services = services_with()
    begin(services)
    record_approval(services)
    record_step(services, "stop-api")
    record_step(services, "fetch", status="started")
    lost = UnreachableNode(
        since=NOON.replace(hour=9, minute=14, second=40), until=NOON.replace(hour=9, minute=24, second=40)
    )
    services.runs.progress("prod-1", RUN, Progress(phase="Restore", step="fetch", away={"n3": lost}))
    reported = "n3 has not responded since 09:14:40; giving up at 09:25"
    shown = holdfast("restore", "status", RUN, services=services).stdout
    assert reported in shown
    assert "running on n1, n2: Do fetch" in shown
    watched = holdfast("run", "watch", RUN, services=services, while_waiting=[lambda: end(services)])
    assert f"Restore fetch: {reported}" in watched.stderr
    value = holdfast("restore", "status", RUN, "-o", "json", services=services).value["status"]
    assert value["record"]["progress"]["away"]["n3"]["since"] == "2026-11-20T09:14:40Z"


def test_approved_run_reports_that_it_is_waiting_for_a_backup() -> None:
    services = services_with()
    begin(services)
    record_approval(services)
    services.runs.progress("prod-1", RUN, Progress(phase="Shutdown", step=WAITING_FOR_BACKUP))
    why = "waiting for a backup"
    assert why in holdfast("restore", "status", RUN, services=services).stdout
    watched = holdfast("run", "watch", RUN, services=services, while_waiting=[lambda: end(services)])
    assert f"Shutdown: {why}" in watched.stderr


def test_status_of_a_failed_run_names_the_step_the_node_and_what_to_do() -> None:
    shown = holdfast("restore", "status", RUN, services=broken_at("fetch", "Restore")).stdout
    assert "step fetch on n2, attempt 1" in shown
    assert "exit code 1" in shown
    assert "[restore_disk_short] no room is left" in shown
    assert "Make room." in shown
    assert shown.splitlines()[-1] == "Mend it."


def test_failure_is_hidden_after_a_successful_retry() -> None:
    services = broken_at("fetch", "Restore")
    record_step(services, "fetch", ("n2",), attempt=2)
    assert "no room is left" not in holdfast("restore", "status", RUN, services=services).stdout


@pytest.mark.parametrize("command", [["restore", "status", RUN], ["run", "show", RUN], ["run", "list", "prod-1"]])
def test_task_token_is_never_shown(command: list[str]) -> None:
    for form in ("human", "json"):
        result = holdfast(*command, "-o", form, services=waiting())
        assert result.code == 0, result.stderr
        assert TOKEN not in result.stdout + result.stderr
    assert "expires_at" in result.stdout


def test_status_of_a_backup_run_or_an_unknown_run_is_an_error() -> None:
    services = services_with()
    assert holdfast("restore", "status", RUN, "-o", "json", services=services).error["code"] == "run_unknown"
    begin(services, job="backup")
    assert holdfast("restore", "status", RUN, "-o", "json", services=services).error["code"] == "not_a_change"


def test_abort_of_a_waiting_run_declines_it_as_the_caller() -> None:
    services = waiting()
    result = holdfast("restore", "abort", RUN, services=services)
    assert result.code == 0, result.stderr
    assert "nothing was changed" in result.stdout
    assert f"{services.identity.name} aborted it" in services.restore_executions.answers[TOKEN]


def test_abort_of_a_failed_run_starts_a_rollback() -> None:
    services = broken_at("fetch", "Restore")
    result = holdfast("restore", "abort", RUN, "-o", "json", services=services)
    back = result.value["aborted"]["execution"]
    assert json.loads(services.restore_executions.payloads[back]) == {"cluster": "prod-1", "abort": RUN}


def test_abort_of_a_running_run_stops_it_first() -> None:
    services = services_with()
    begin(services)
    record_approval(services)
    result = holdfast(
        "restore", "abort", RUN, services=services, while_waiting=[lambda: end(services, code="run_aborted")]
    )
    assert result.code == 0, result.stderr
    assert "being rolled back" in result.stdout
    assert services.restore_executions.payloads[f"{RUN}-2"]


def test_resume_starts_an_execution_of_the_same_run() -> None:
    services = broken_at("fetch", "Restore")
    result = holdfast("restore", "resume", RUN, "-o", "json", services=services)
    assert result.value["started"] == {"run_id": RUN, "new": True, "execution": f"{RUN}-2"}
    assert json.loads(services.restore_executions.payloads[f"{RUN}-2"]) == {"cluster": "prod-1", "resume": RUN}


def test_resume_with_wait_follows_the_new_execution() -> None:
    services = broken_at("fetch", "Restore")
    name = f"{RUN}-2"

    def advance() -> None:
        record = services.runs.get("prod-1", RUN)
        again = record.model_copy(update={"execution": name, "outcome": None, "status": "running"})
        assert services.runs.reopen(again, was=record)

    def ends() -> None:
        end(services)
        services.restore_executions.finish(name)

    result = holdfast(
        "restore", "resume", RUN, "--wait", "-o", "json", services=services, while_waiting=[advance, ends]
    )
    assert result.code == 0, result.stderr
    assert result.value["run"]["status"] == "succeeded"


def test_resume_with_wait_exits_as_refused_if_the_execution_is_refused() -> None:
    services = broken_at("fetch", "Restore")
    name = f"{RUN}-2"

    def refused() -> None:
        known = services.runs.get("prod-1", RUN).outcome
        assert known
        error = ErrorInfo(code="run_taken_back", family="refused", message="it was taken back")
        fields = known.model_dump() | {"run_id": name, "status": "refused", "error": error}
        services.runs.close(Outcome.model_validate(fields))
        services.restore_executions.finish(name, error="RefusedError")

    result = holdfast("restore", "resume", RUN, "--wait", services=services, while_waiting=[refused])
    assert result.code == 3
    assert "error[run_taken_back]" in result.stderr


def test_run_with_wait_prints_a_line_for_each_phase_step_and_approval() -> None:
    services = services_with()
    steps = iter(range(4))

    def advance_run() -> None:
        number = next(steps)
        if number == 0:
            wait_for_approval(services)
        elif number == 1:
            record_approval(services)
            set_progress(services, "Shutdown")
            record_step(services, "stop-api", ("n1", "n2"))
            record_step(services, "stop-api", ("n3",), "started")
        elif number == 2:
            record_step(services, "stop-api", ("n3",))
            set_progress(services, "Restore")
        else:
            record_step(services, "fetch", ("n1",), "failed")
            end(services, code="restore_disk_short", phase="Restore")

    begin(services)
    result = holdfast("run", "watch", RUN, services=services, while_waiting=[advance_run] * 4)
    assert result.code == 1
    output = [line[21:] for line in inline(result.stderr).splitlines() if line[19:20] == "Z"]
    assert output[0] == "Started"
    assert any(line.startswith("Approval: ") and RUN in line for line in output)
    assert "Shutdown stop-api: Do stop-api (n1, n2, n3)" in output
    assert "Restore fetch: failed on n1" in output
    assert len(output) == len(set(output))
    assert "error[restore_disk_short]" in result.stderr


def test_ctrl_c_while_watching_says_that_the_run_continues() -> None:
    services = waiting()

    def interrupt() -> None:
        raise KeyboardInterrupt

    result = holdfast("run", "watch", RUN, services=services, while_waiting=[interrupt])
    assert result.code == 130
    assert f"holdfast run watch {RUN}" in result.stderr


def test_run_list_marks_restores() -> None:
    services = waiting()
    assert "restore" in holdfast("run", "list", "prod-1", services=services).stdout
    assert "(restore)" in holdfast("run", "show", RUN, services=services).stdout


def test_watch_finds_a_run_without_a_record() -> None:
    services = services_with()
    services.restore_executions.start(RUN, "{}")
    result = holdfast(
        "run", "watch", RUN, services=services, while_waiting=[lambda: begin(services), lambda: end(services)]
    )
    assert result.code == 0, result.stderr


def test_runbook_is_printed_as_stored() -> None:
    services, _, backup = restorable_cluster()
    page = "# By hand\n\n    ( VAR='[bold]' )\n"
    services.bucket.put(backup_key("prod-1", backup, RUNBOOK), page.encode())
    assert holdfast("runbook", "prod-1", "latest", services=services).stdout == page
    services.bucket.remove([backup_key("prod-1", backup, RUNBOOK)])
    missing = holdfast("runbook", "prod-1", backup, "-o", "json", services=services)
    assert (missing.code, missing.error["code"]) == (1, "runbook_unknown")
    assert holdfast("runbook", "prod-1", "20200101T000000Z-m-000000", services=services).code == 1
