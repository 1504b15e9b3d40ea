"""An outcome starts with its tasks, each with its machine, and states no suspicion as a fact."""

import json

from builders.changes import RUN, begin, record_step, restore_plan, set_progress, step
from builders.messages import mentions
from builders.screens import outcome_lines
from builders.services import MemoryServices, services_with
from holdfast.adapters.notify.message import body, subject
from holdfast.api.chat.run_message import run_message
from holdfast.distributions.kubeadm.configmaps import worker_advice
from holdfast.models.advice import Task, Urgency
from holdfast.models.applications import Names, ServingFaults
from holdfast.models.plan import warn
from holdfast.models.run import Outcome
from holdfast.restore.inspection.serving import SERVING_CHECK
from holdfast.restore.outcomes.outcome import finish
from holdfast.restore.outcomes.rules.tasks import stored_sentences
from holdfast.restore.records.journal import ALL_NODES
from holdfast.restore.records.run_state import run_of
from holdfast.restore.workloads.rules.advice import serving_advice

WEB, W10 = Names(count=1, first=("shop/deployment/web",)), Names(count=1, first=("w10",))
SILENT_WORKER = ServingFaults(idle=WEB, services=Names(count=1, first=("shop/web",)), silent=W10, labels={"a": "b"})
RECONNECT = worker_advice("https://192.0.2.7:6443")


def finished(services: MemoryServices, faults: ServingFaults, *moved: str, **plan: object) -> Outcome:
    """`moved` is what the step that publishes the API's address has reported."""
    steps = (step("publish-address", "RestartCluster", "edit_configmaps"),)
    begin(services, plan=restore_plan(**{"steps": steps, "findings": ()} | plan))
    record_step(services, "publish-address", ("n1",), report=stored_sentences(moved))
    record_step(services, SERVING_CHECK, (ALL_NODES,), report=stored_sentences([*serving_advice(faults, "restart")]))
    set_progress(services, "Finished")
    return finish(services, run_of(services.runs.get("prod-1", RUN)))


def test_after_a_change_of_address_the_workers_command_comes_first_everywhere() -> None:
    services = services_with()
    outcome = finished(services, SILENT_WORKER, "review a file", Task(RECONNECT, "each worker", Urgency.RECONNECT))
    first, second = outcome.numbered_tasks
    assert (first.startswith("1. [w10] "), first.endswith(RECONNECT), second) == (True, True, "2. [n1] review a file")
    assert [each.partition(":")[0] for each in outcome.remarks] == ["not confirmed"]
    assert outcome_lines(outcome).index("To do:") > 2
    assert body(outcome).splitlines()[2:4] == ["To do:", first]
    assert subject(outcome).endswith("succeeded; 2 tasks left to do")
    chat = json.dumps(run_message(services, "prod-1", RUN)[0].blocks)
    assert chat.index("1. [w10]") < chat.index("2. [n1]") < chat.index("not confirmed")


def test_a_silent_node_is_not_offered_for_deletion_and_its_pods_are_not_called_dead() -> None:
    outcome = finished(services_with(), SILENT_WORKER)
    assert outcome.task_machines == ("w10",)
    assert [each for each in ("delete", "not serving", "joined", "without a ready") if each in body(outcome)] == []


def test_a_node_is_offered_for_deletion_once_another_machine_has_reported_in() -> None:
    replaced = SILENT_WORKER.model_copy(update={"unregistered": Names(count=1, first=("w11",))})
    register, label, delete = finished(services_with(), replaced).numbered_tasks
    assert (register.startswith("1. [w11] "), label.endswith("kubectl label node w11 a=b")) == (True, True)
    assert mentions(delete, "replaced by w11", "kubectl delete node w10")


def test_a_workload_is_called_down_if_every_node_has_reported_in() -> None:
    (task,) = finished(services_with(), ServingFaults(idle=WEB)).numbered_tasks
    assert task.startswith("1. [your workstation] not serving: shop/deployment/web.")


def test_a_task_of_the_plan_precedes_the_facts_and_keeps_its_hint() -> None:
    findings = (warn("clock_off", "n2 is late"), warn("revisions_repeat", "caches are stale", "Restart kubelet."))
    outcome = finished(services_with(), ServingFaults(), findings=findings)
    assert outcome.numbered_tasks == ("1. [each worker] caches are stale. Restart kubelet.",)
    assert outcome.remarks == ("n2 is late",)


def test_an_outcome_without_tasks_is_short_and_has_the_fields_of_earlier_releases() -> None:
    outcome = finished(services_with(), ServingFaults(), backup_after=True)
    assert mentions(" ".join(outcome_lines(outcome)[:2]), "succeeded", "restore of prod-1")
    assert len(outcome_lines(outcome)) <= 6
    assert "task_machines" not in outcome.model_dump()
