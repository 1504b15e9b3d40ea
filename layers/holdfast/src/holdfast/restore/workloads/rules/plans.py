"""Make a plan restore a merged snapshot in place of its backup, and describe what happens to the applications."""

from collections.abc import Collection
from datetime import datetime
from heapq import nsmallest

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_all
from holdfast.continuous.rules.merges import MAX_BASE_BYTES
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.models.applications import Applications, MergedSnapshot, Names
from holdfast.models.plan import warn
from holdfast.models.restore import NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.execution.rules.restore_plan import revision_bump
from holdfast.restore.plan.rules.planner import Planner
from holdfast.restore.workloads.rules.records import Records

_MAX_LISTED = 1000
NO_NEWER_STATE = "no newer state is known"
_NEWER_PODS_STOP = "pods that are newer than the restored data will stop"


def why_exact(planner: Planner, plan: RestorePlan) -> str:
    """Return why the plan cannot keep newer records, whatever they are, or ""."""
    if reason := planner.why_unmodified(plan):
        return reason
    releases = plan.comparison
    if releases and releases.in_backup and (other := set(releases.before) - set(releases.in_backup)):
        return f"the cluster has Kubernetes {max(other)}, and the backup {releases.in_backup[-1]}"
    return ""


def merged_snapshot_revision(plan: RestorePlan, highest: int, now: datetime) -> int:
    """Return the revision of a merged snapshot. It is raised even if the nodes' etcd cannot do that."""
    if (planned := restored_revision(plan)) > plan.revision:
        return planned
    return plan.revision + revision_bump(plan.revision, now, highest)


def with_applications(plan: RestorePlan, applications: Applications) -> RestorePlan:
    """The steps then fetch the merged snapshot, if there is one, and compare the members with it."""
    plan, merged_snapshot = plan.model_copy(update={"applications": applications}), applications.merged_snapshot
    if merged_snapshot is None:
        return plan
    return without_revision_warning(plan).model_copy(
        update={
            "snapshot_key": merged_snapshot.snapshot.key,
            "raised": merged_snapshot.hash_kv,
            "counts": merged_snapshot.counts,
            "steps": tuple(_step_for(each, merged_snapshot) for each in plan.steps),
            "preparation": plan.preparation and _step_for(plan.preparation, merged_snapshot),
        }
    )


def can_raise_snapshot(planner: Planner, plan: RestorePlan) -> bool:
    """Return whether a run writes a merged snapshot for the sake of the revision, even if it keeps no record."""
    if not planner.needs_raised_snapshot(plan):
        return False
    return int(plan.step("fetch").commands[0].values["raw_size"]) <= MAX_BASE_BYTES


def with_revision_warning(plan: RestorePlan) -> RestorePlan:
    if any(each.code == "revisions_repeat" for each in plan.findings):
        return plan
    text = "the revision in the snapshot could not be raised, so the watches of controllers may miss changes"
    warning = warn("revisions_repeat", text, "After the restore, restart the kubelets and the operators.")
    return plan.model_copy(update={"findings": (*plan.findings, warning)})


def without_revision_warning(plan: RestorePlan) -> RestorePlan:
    return plan.model_copy(
        update={"findings": tuple(each for each in plan.findings if each.code != "revisions_repeat")}
    )


def loading_steps(plan: RestorePlan) -> list[RestoreStep]:
    """Return the steps that must run again for another merged snapshot."""
    return [step for step in plan.steps if step.script in ("fetch", "rebuild")]


def _step_for(step: RestoreStep, merged_snapshot: MergedSnapshot) -> RestoreStep:
    step = step.model_copy(update={"commands": tuple(_command_for(each, merged_snapshot) for each in step.commands)})
    if step.script != "fetch" or not merged_snapshot.changed:
        return step
    done_when = f"the hash matches that of the backup with the newest {join_all(sorted(merged_snapshot.changed))}"
    return step.model_copy(update={"done_when": done_when})


def _command_for(command: NodeCommand, merged_snapshot: MergedSnapshot) -> NodeCommand:
    snapshot, values = merged_snapshot.snapshot, {}
    if "sha256" in command.values:
        values = {"sha256": snapshot.sha256, "raw_size": str(snapshot.raw_size), "compression": snapshot.compression}
        values["bump"] = ""
    if command.values.get("at", "0") != "0":
        values["at"] = str(merged_snapshot.hash_kv.revision)
    return NodeCommand(node=command.node, values={name: values.get(name, old) for name, old in command.values.items()})


def name_operated(keys: Collection[ParsedKey], backup: Records, newest: Records) -> Names:
    """Return the plan's list. Pods come last, because they are the most."""
    names = []
    for key in nsmallest(_MAX_LISTED, keys, key=lambda each: (each.resource == "pods", each)):
        change = "new" if key not in backup else "changed" if key in newest else "removed"
        path = "/".join(filter(None, (key.namespace, masked_name(kind_of(key.resource), key.name))))
        names.append(f"{key.resource} {path} ({change})")
    return Names(count=len(keys), first=tuple(names))


def describe_operated(operated: Names, *, verbose: bool) -> str:
    """Return the plan's lines on what operators have made."""
    text = f"{plural(operated.count, 'object')} that operators have made, changed or removed since the backup"
    if not verbose:
        return f"{text} (--verbose lists them)"
    more = operated.count - len(operated.first)
    return "\n".join((f"{text}:", *operated.first, *([f"and {more} more"] if more else ())))


def describe_applications(applications: Applications) -> str:
    """Return the plan's line."""
    pods = applications.pods
    if applications.exact_requested:
        return f"{_NEWER_PODS_STOP}, because of --exact"
    if applications.exact_because:
        return f"{_NEWER_PODS_STOP}, because {applications.exact_because}"
    if pods is None and applications.basis:
        return f"no pod that Holdfast knows of stops, because {applications.basis} is the newest known state"
    if pods is None:
        return "not counted in this dry run. A run keeps the pods of the newest known state running where that is safe"
    counts = {
        "keep running": pods.keep_running,
        "roll back": pods.roll_back,
        "restart": pods.restart,
        "stop": pods.stop,
    } | ({"left to their operators": pods.left_to_operator} if pods.left_to_operator else {})
    fates = ", ".join(f"{count} {fate}" for fate, count in counts.items())
    text = f"of {plural(sum(counts.values()), 'pod')} in {applications.basis}: {fates}"
    if pods.come_back:
        text += f"; {pods.come_back} more will start"
    if applications.not_kept:
        text += ". Not kept: " + ", ".join(f"{count} ({reason})" for reason, count in applications.not_kept.items())
    return f"{text}. Any newer pod will stop"
