"""The steps of a restore that Rancher carries out, and how its plan is described."""

import shlex
from collections.abc import Iterable, Iterator
from datetime import datetime

from holdfast.common.naming import backup_id
from holdfast.common.text.figures import age, human_bytes, minute
from holdfast.models.rancher_restore import RancherPlan, RancherRequest
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep, StepRecord
from holdfast.restore.execution.rules.restore_task import report_step
from holdfast.runs.rules.etcd_versions import is_newer

# Stands in for a node's name in the plan and the journal.
RANCHER = "rancher"
REQUEST, FOLLOW, RECONNECT = "request-restore", "follow-restore", "api-ready"
RECONNECT_TIMEOUT_S = 900
RANCHER_FAILED = "rancher_restore_failed"
_SCOPES = {
    "none": "the database only",
    "kubernetesVersion": "the database and the Kubernetes version",
    "all": "the database, the Kubernetes version and all Rancher settings",
}


def rancher_steps(request: RancherRequest) -> tuple[RestoreStep, ...]:
    """Return the steps. Rancher cannot cancel a restore, so the request is the point of no return."""

    def step(name: str, phase: ChangePhase, title: str, done_when: str, timeout_s: int) -> RestoreStep:
        return RestoreStep(
            name=name,
            phase=phase,
            title=title,
            commands=(NodeCommand(node=RANCHER),),
            timeout_s=timeout_s,
            done_when=done_when,
            no_return=name == REQUEST,
        )

    return (
        step(REQUEST, "Shutdown", f"Request the restore of {request.snapshot}", "Rancher has the request", 300),
        step(FOLLOW, "Restore", "Wait while Rancher stops, restores and restarts", "Rancher reports success", 14_400),
        step(RECONNECT, "RestartCluster", "Wait for the cluster's API", "it lists the nodes", RECONNECT_TIMEOUT_S),
        report_step(),
    )


def rancher_impact(plan: RancherPlan, made_at: datetime) -> Iterator[tuple[str, str]]:
    """Yield (label, value) pairs, like `estimate_impact`."""
    taken = "at an unknown time"
    if plan.taken_at:
        taken = f"{minute(plan.taken_at)}, {age((made_at - plan.taken_at).total_seconds())} before this plan"
    size = human_bytes(plan.size) if plan.size else "size unknown"
    yield "lost", "everything written since the snapshot (amount unknown)"
    yield "backup", f"{plan.request.snapshot} ({size}, {plan.place}), taken {taken}"
    yield "restores", _SCOPES[plan.request.config]
    yield "kubernetes", f"{plan.kubernetes_before or 'unknown'} before, {plan.kubernetes_after or 'unknown'} after"
    if plan.kubernetes_after and is_newer(plan.kubernetes_before, plan.kubernetes_after):
        yield "kubelets", "Rancher downgrades them on every node, workers included; do not count on a drain first"
    yield "downtime", "not measured; Rancher stops Kubernetes on every node"


def rancher_arguments(request: RancherRequest) -> str:
    """Return the request as arguments of `holdfast rancher restore ID`."""
    scope = () if request.config == "none" else ("--config", request.config)
    return shlex.join((request.snapshot, *scope, *(("--replace",) if request.replace else ())))


def snapshot_as_backup_id(plan: RancherPlan) -> str | None:
    """Return an id that places the snapshot among the cluster's backups, or None if its time is unknown."""
    return backup_id(plan.taken_at, "manual", plan.request.snapshot) if plan.taken_at else None


def requested_at(records: Iterable[StepRecord]) -> datetime | None:
    """Return when a run first tried to send its request, or None if it has not."""
    return min((each.at for each in records if each.step == REQUEST), default=None)


def rancher_notes(cluster_id: str, plan: RancherPlan) -> tuple[str, ...]:
    """Return the notes for the outcome. The snapshot is not in the catalogue, so no backup can be compared with it."""
    note = (
        f"Rancher restored {plan.request.snapshot}. If the next backup is reported as suspicious because its data is "
        f"older: holdfast retention accept {cluster_id} BACKUP"
    )
    return (note,)
