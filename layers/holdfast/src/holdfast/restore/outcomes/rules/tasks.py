"""Rank what a finished run has to say: first its tasks, in the order in which to do them, and then the facts."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from holdfast.models.advice import WORKSTATION, Task, Urgency
from holdfast.models.plan import Finding
from holdfast.models.restore import RestorePlan

# The plan's findings that ask for an action after the run, and where.
_FINDING_MACHINES = {
    "certificate_expires": WORKSTATION,
    "kubelets_newer": "each Node that it names",
    "nodes_left_out": "the unreachable machines",
    "nodes_missing": "the machines that it names",
    "pod_cidr_conflict": WORKSTATION,
    "revisions_repeat": "each worker",
}
_WORKERS = ("each worker", "each agent")
_KEEP_OFF = ("nodes_left_out", "nodes_missing")


def rank_sentences(
    sentences: Iterable[str], *, have_all_nodes_reported: bool = False
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return an outcome's `warnings` and `task_machines`. Equally urgent tasks, and the facts, keep their order."""
    distinct = {(each, each.machine if isinstance(each, Task) else ""): each for each in sentences}.values()
    tasks = sorted((each for each in distinct if isinstance(each, Task)), key=lambda each: each.urgency)
    tasks = [each for each in _with_cause_of_silence(tasks) if not (have_all_nodes_reported and _reconnects(each))]
    facts = (each for each in distinct if not isinstance(each, Task))
    return tuple(map(str, (*tasks, *facts))), tuple(each.machine for each in tasks)


def _reconnects(task: Task) -> bool:
    return task.urgency == Urgency.RECONNECT and task.machine in _WORKERS


def _with_cause_of_silence(tasks: list[Task]) -> list[Task]:
    """If workers have to be reconnected, the silent Nodes are the first to try that on, and need no other task."""
    silent = next((each for each in tasks if each.urgency == Urgency.SILENT), None)
    cure = next(filter(_reconnects, tasks), None)
    if silent is None or cure is None:
        return tasks
    named = Task(f"not reported in yet: {silent.machine}; {cure}", silent.machine, Urgency.RECONNECT)
    return [named if each is cure else each for each in tasks if each is not silent]


def is_task(finding: Finding) -> bool:
    return finding.level == "warn" and finding.code in _FINDING_MACHINES


def is_repetition(plan: RestorePlan, finding: Finding) -> bool:
    """Return whether the finding is about the members on the unreachable nodes, which another one already names."""
    datastore = plan.assumes.datastore if plan.assumes else None
    if finding.code != "nodes_missing" or not (plan.source and plan.source.left_out and datastore):
        return False
    restored = {each.node for step in plan.steps if step.no_return for each in step.commands}
    return len(datastore.members) == len(restored) + len(plan.source.left_out)


def finding_task(finding: Finding) -> Task:
    text = f"{finding.text}. {finding.hint}" if finding.hint else finding.text
    return Task(text, _FINDING_MACHINES[finding.code], Urgency.DANGER if finding.code in _KEEP_OFF else Urgency.REPAIR)


def as_tasks(sentences: Iterable[str], machine: str = WORKSTATION) -> Iterator[Task]:
    """Turn sentences that all ask for an action into tasks. Those that know their machine keep it."""
    return (each if isinstance(each, Task) else Task(each, machine) for each in sentences)


def stored_sentences(sentences: Sequence[str]) -> dict[str, Any]:
    """Return the fields of a step's report. `tasks` refers to `warnings` by position."""
    tasks = [
        {"warning": number, "machine": each.machine, "urgency": int(each.urgency)}
        for number, each in enumerate(sentences)
        if isinstance(each, Task)
    ]
    return {"warnings": [*map(str, sentences)], **({"tasks": tasks} if tasks else {})}


def reported_sentences(report: Mapping[str, Any]) -> tuple[str, ...]:
    """Read the fields of `stored_sentences`."""
    sentences = [*map(str, report.get("warnings", ()))]
    for each in report.get("tasks", ()):
        sentences[each["warning"]] = Task(sentences[each["warning"]], each["machine"], Urgency(each["urgency"]))
    return tuple(sentences)
