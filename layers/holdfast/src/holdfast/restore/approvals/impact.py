"""The impact of a restore: the age of the backup, the data loss and the downtime of the API."""

from collections.abc import Iterator
from datetime import UTC, tzinfo
from itertools import dropwhile

from holdfast.catalogue.rules.backup_doubts import assessment_facts
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import age, human_bytes, human_seconds, minute
from holdfast.continuous.rules.targets import describe_point
from holdfast.distributions import distribution_of
from holdfast.models.continuous import NextChange, RecoveryPoint
from holdfast.models.object_restore import PlannedObject
from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.models.restore_source import RestoreSource
from holdfast.objects.rules.summary import impact
from holdfast.restore.approvals.rules.preparation import describe_preparation
from holdfast.restore.diagnosis.rules.plan_findings import OUTAGE_CAUSE
from holdfast.restore.execution.rules.rancher_plan import rancher_impact
from holdfast.restore.impact.rules.section import PREDATES_COMPARISON, describe_undoes
from holdfast.restore.plan.rules.checks.host_plan import describe_hosts
from holdfast.restore.plan.rules.hosts.differences import describe_comparison
from holdfast.restore.plan.rules.restore_scope import NODES_LEFT_OUT
from holdfast.restore.records.step_states import PREPARATIONS
from holdfast.restore.source.rules.restore_loss import NEWER_IN_LOG, WRITTEN_SINCE, describe_remainder
from holdfast.restore.source.rules.rivals import HISTORIES_DIVERGED
from holdfast.restore.source.rules.source_plan import NEWER_ON_NODES, describe_source
from holdfast.restore.workloads.rules.plans import describe_applications, describe_operated
from holdfast.runs.rules.tagged_machines import describe_instances

UNKNOWN_LOSS = "everything written since the backup (amount unknown)"


def estimate_impact(plan: RestorePlan, zone: tzinfo | None = UTC) -> Iterator[tuple[str, str]]:
    """Yield (label, value) pairs, the most important first. Yields nothing for jobs that do not revert any data.

    A point's times are shown in `zone`; None is the local one.
    """
    yield from describe_source(plan.source) if plan.source else ()
    yield from (("newer", f"{each.text}. {each.hint}") for each in plan.findings if each.code == NEWER_ON_NODES)
    yield from (("diverged", f"{each.text}. {each.hint}") for each in plan.findings if each.code == HISTORIES_DIVERGED)
    diagnoses = (each for each in plan.findings if each.code in (CLUSTER_LOST_DATA, OUTAGE_CAUSE))
    for each in (each for each in diagnoses if each.level != "refuse"):
        yield "diagnosis", f"{each.text}. {each.hint}" if each.hint else each.text
    yield from assessment_facts(plan.findings)
    if plan.rancher:
        yield from rancher_impact(plan.rancher, plan.made_at)
        if plan.applications:
            yield "pods", describe_applications(plan.applications)
        yield from _undoes(plan)
        return
    if plan.point:
        yield from point_facts(undone_at(plan, plan.point), zone)
    if plan.objects:
        yield from impact(plan.objects)
    elif plan.job == "restore":
        unknown = "everything written since the point (amount unknown)" if plan.point else UNKNOWN_LOSS
        writes = next((each.text for each in plan.findings if each.code == WRITTEN_SINCE), unknown)
        yield "lost", "\n".join((writes, *describe_remainder(plan.lost)))
    elif copies := describe_remainder(plan.lost):
        yield "lost", "\n".join(("unknown: any writes that the surviving member lacks", *copies))
    if plan.source and plan.source.alternatives:
        yield "alternatives", "\n".join(plan.source.alternatives)
    yield from (("keep off", each.text) for each in plan.findings if each.code == NODES_LEFT_OUT)
    if plan.instances:
        yield "instances", describe_instances(plan.instances)
    yield from describe_hosts(plan.hosts) if plan.hosts else ()
    if plan.point:
        yield "backup", f"merged from {plan.point.base} and {plan.point.log_name}"
    elif plan.source and plan.source.is_own_data:
        yield "backup", _own_data_backup(plan.source)
    elif (
        plan.job in ("restore", "restore-objects")
        and plan.backup_id
        and not (plan.objects and plan.objects.request.undo)
    ):
        taken_at, _ = parse_backup_id(plan.backup_id)
        yield "backup", f"taken {minute(taken_at)}, {age((plan.made_at - taken_at).total_seconds())} before this plan"
    yield from (("newer", f"{each.text}. {each.hint}") for each in plan.findings if each.code == NEWER_IN_LOG)
    if plan.job in ("restore", "restore-quorum"):
        yield "downtime", _downtime(plan)
    if plan.applications:
        yield "pods", describe_applications(plan.applications)
        if plan.applications.operated.count:
            yield "stays", describe_operated(plan.applications.operated, verbose=False)
    if plan.preparation:
        yield "meanwhile", describe_preparation(plan.preparation)
    yield from _undoes(plan)
    if comparison := plan.comparison:
        if plan.hosts and plan.hosts.moved:  # the mapping has shown the other differences
            comparison = comparison.model_copy(update={"differences": comparison.of_kind("lost")})
        yield from describe_comparison(comparison)


def _own_data_backup(source: RestoreSource) -> str:
    if source.saved is None:
        return "to be taken from the nodes' own data when the run starts"
    taken_at, _ = parse_backup_id(source.saved)
    return f"taken from the nodes' own data at {minute(taken_at)}"


def _undoes(plan: RestorePlan) -> Iterator[tuple[str, str]]:
    if plan.undoes:
        yield from describe_undoes(plan.undoes)
    elif plan.job == "restore":
        yield "undoes", PREDATES_COMPARISON


def undone_at(plan: RestorePlan, point: RecoveryPoint) -> RecoveryPoint:
    """Return the point with only those of its next changes that the plan undoes."""
    if plan.objects is None:
        return point
    written = [each for each in plan.objects.items if each.writes and not plan.objects.request.is_copy]
    undone = (change for change in point.next_changes if any(_is_subject(change, each) for each in written))
    return point.model_copy(update={"next_changes": tuple(undone)})


def _is_subject(change: NextChange, item: PlannedObject) -> bool:
    """A subject has the kind or, for a custom resource, its plural and group."""
    kind, _, name = change.subject.partition("/")
    is_kind = kind == item.kind.lower() or ("." in kind and kind.startswith(item.kind.lower().removesuffix("y")))
    return is_kind and name == (f"{item.name} in {item.namespace}" if item.namespace else item.name)


def point_facts(point: RecoveryPoint, zone: tzinfo | None) -> Iterator[tuple[str, str]]:
    """Yield the point's time and revision, the changes that follow it, and its notes."""
    when, *lines = describe_point(point, zone)
    yield "point", when.removeprefix("Point: ")
    end = len(lines) - len(point.notes)
    if point.next_changes:
        yield "avoids", "\n".join(line.strip() for line in lines[end - len(point.next_changes) : end])
    if point.notes:
        yield "note", "\n".join(line.removeprefix("Note: ") for line in lines[end:])


def _downtime(plan: RestorePlan) -> str:
    """Describe the measured downtime and the plan's timeouts."""
    steps = _downtime_steps(plan)
    total = human_seconds(sum(step.timeout_s for step in steps))
    limits = f"the step timeouts add up to {total}"
    measured = distribution_of(plan.driver).api_downtime
    if not measured:
        return f"not measured on {plan.driver}; {limits}"
    sizes = (each.values.get("raw_size", "") for step in plan.steps for each in step.commands if step.grant)
    size = next((f" of {human_bytes(int(size))}" for size in sizes if size.isdecimal()), "")
    work = "rebuild" if any(step.name == "rebuild" for step in steps) else "load"
    return f"{measured}, plus the time to {work} the database{size} (an estimate); {limits}"


def _downtime_steps(plan: RestorePlan) -> tuple[RestoreStep, ...]:
    """Return the steps from the first shutdown until an API server starts.

    If no step starts an API server, the result extends to the end of the RestartCluster phase.
    """
    steps = tuple(step for step in plan.steps if step.phase in ("Shutdown", "Restore", "RestartCluster"))
    api_start = next(
        (number for number, step in enumerate(steps, start=1) if step.script.endswith("start_api")), len(steps)
    )
    return tuple(dropwhile(lambda step: step.name in PREPARATIONS, steps[:api_start]))
