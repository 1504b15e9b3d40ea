"""`holdfast restore approve`: nothing starts until the user has typed the cluster id."""

from builders.changes import BACKUP, RUN, TOKEN, begin, end, restore_plan, wait_for_approval
from builders.command_line import holdfast
from builders.messages import inline, mentions
from builders.services import MemoryServices, services_with
from holdfast.models.approval import Approval
from holdfast.models.run import Progress


def waiting() -> MemoryServices:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    return services


def test_approve_shows_the_plan_prompts_for_the_id_and_records_the_caller() -> None:
    services, prompts = waiting(), []

    def person(question: str) -> str:
        prompts.append(question)
        return " prod-1\n"

    result = holdfast("restore", "approve", RUN, services=services, on_prompt=person)
    assert result.code == 0, result.stderr
    answer = Approval.model_validate_json(services.restore_executions.answers[TOKEN])
    assert (answer.cluster, answer.digest) == ("prod-1", restore_plan().digest)
    assert answer.approved_by == services.identity.name
    assert len(prompts) == 1
    assert mentions(result.stderr, "recorded", services.identity.name)
    order = [result.stdout.index(text) for text in (f"prod-1 from {BACKUP}", "lost ", "stops ", f"{RUN} --verbose")]
    assert order == sorted(order)
    assert "next: Shutdown, stop-api on n1, n2, n3" in result.stdout
    (abort,) = (line for line in inline(result.stdout).splitlines() if f"holdfast restore abort {RUN}" in line)
    assert "swap" in abort


def test_wrong_cluster_id_is_refused_and_the_run_keeps_waiting() -> None:
    services = waiting()
    result = holdfast("restore", "approve", RUN, services=services, on_prompt=lambda _: "prod-2")
    assert (result.code, services.restore_executions.answers) == (3, {})
    assert "error[approval_mismatch]" in result.stderr
    assert holdfast("restore", "approve", RUN, "--cluster-id", "prod-1", services=services).code == 0


def test_without_a_terminal_the_id_must_be_passed_as_an_option() -> None:
    services = waiting()
    for form in ("human", "json"):
        result = holdfast("restore", "approve", RUN, "-o", form, services=services)
        assert (result.code, services.restore_executions.answers) == (2, {})
        assert "approval_unattended" in result.stderr
    result = holdfast("restore", "approve", RUN, "--cluster-id", "prod-1", "-o", "json", services=services)
    assert result.value["approval"]["approved_by"] == services.identity.name
    assert result.value["next"]
    assert TOKEN in services.restore_executions.answers


def test_json_output_never_prompts() -> None:
    result = holdfast("restore", "approve", RUN, "-o", "json", services=waiting(), on_prompt=lambda _: "prod-1")
    assert (result.code, result.error["code"]) == (2, "approval_unattended")


def test_a_changed_plan_is_not_approved() -> None:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    begin(services, plan=restore_plan(mode="full"))
    result = holdfast("restore", "approve", RUN, "--cluster-id", "prod-1", services=services)
    assert (result.code, services.restore_executions.answers) == (3, {})
    assert "error[plan_changed]" in result.stderr


def test_approve_waits_for_the_plan() -> None:
    services = services_with()
    begin(services)
    emergency = Progress(phase="Snapshot")  # of the emergency backup
    steps = [lambda: services.runs.progress("prod-1", RUN, emergency), lambda: wait_for_approval(services)]
    result = holdfast("restore", "approve", RUN, "--confirm", "prod-1", services=services, while_waiting=steps)
    assert result.code == 0, result.stderr
    assert "is still planning" in result.stderr
    assert TOKEN in services.restore_executions.answers


def test_approve_waits_for_a_run_that_has_just_started() -> None:
    services = services_with()
    services.restore_executions.start(RUN, "{}")
    steps = [lambda: begin(services), lambda: wait_for_approval(services)]
    result = holdfast("restore", "approve", RUN, "--confirm", "prod-1", services=services, while_waiting=steps)
    assert (result.code, TOKEN in services.restore_executions.answers) == (0, True)


def test_approve_can_follow_the_run_to_its_end() -> None:
    services = waiting()
    result = holdfast(
        "restore",
        "approve",
        RUN,
        "--confirm",
        "prod-1",
        "--wait",
        services=services,
        while_waiting=[lambda: end(services)],
    )
    assert result.code == 0, result.stderr
    assert "succeeded" in result.stdout


def test_run_that_is_not_waiting_cannot_be_approved() -> None:
    services = services_with()
    begin(services)
    end(services)
    result = holdfast("restore", "approve", RUN, "--cluster-id", "prod-1", "-o", "json", services=services)
    assert (result.code, result.error["code"]) == (1, "nothing_to_approve")
