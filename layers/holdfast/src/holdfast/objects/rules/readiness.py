"""Whether a claim or workload is ready, and if not, the reason that Kubernetes gives.

After its writes, a run waits up to `--ready-timeout` for the selected claims, workloads and custom resources with a
`Ready` condition (SealedSecrets: `Synced`). It fails only if one that was ready in the backup is not. A Job counts once
its pod runs.
"""

from collections.abc import Iterable, Iterator

from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import SEALED_SECRET, Object, dig, group_kind
from holdfast.objects.rules.rejections import known_phrase
from holdfast.objects.rules.workloads import STATEFUL_SET, entries, replicas

# Waiting changes neither of these.
AWAITS_CONSUMER, FAILED = "binds when a pod uses it", "failed"
_COUNTED = {
    "Deployment.apps": "availableReplicas",
    "DeploymentConfig.apps.openshift.io": "availableReplicas",
    "ReplicaSet.apps": "readyReplicas",
    "ReplicationController": "readyReplicas",
    STATEFUL_SET: "readyReplicas",
    "DaemonSet.apps": "numberReady",
}
_CHECKED_RESOURCES = frozenset(
    (
        *("daemonsets", "deploymentconfigs", "deployments", "jobs", "persistentvolumeclaims", "pods", "replicasets"),
        *("replicationcontrollers", "statefulsets"),
    )
)


def was_ready(candidate: Candidate) -> bool | None:
    """Return whether the object was ready in the backup, or None if readiness does not apply to it.

    It applies to claims, workloads, and custom resources with a Ready condition. An encrypted one counts as ready.
    """
    if candidate.key.resource in _CHECKED_RESOURCES:
        return not candidate.stored or not shortfall(candidate.stored)
    is_custom = "." in candidate.key.resource and bool(_ready_condition(candidate.stored))
    return not shortfall(candidate.stored) if is_custom else None


def shortfall(obj: Object) -> str:
    """Return what an object lacks to be ready, or ""."""
    kind, status = group_kind(obj["apiVersion"], obj["kind"]), obj.get("status")
    if kind in _COUNTED:
        return _missing_pods(kind, obj)
    if kind == "PersistentVolumeClaim":
        return "" if dig(status, "phase") == "Bound" else str(dig(status, "phase") or "Pending")
    if kind == "Job.batch":
        if _is_true(obj, "Failed"):
            return FAILED
        runs = dig(status, "ready" if dig(status, "ready") is not None else "active") or dig(status, "succeeded")
        return "" if runs or dig(obj, "spec", "suspend") else "no pod is running"
    if kind == "Pod" and dig(status, "phase") in ("Succeeded", "Failed"):
        return FAILED if dig(status, "phase") == "Failed" else ""
    return "" if _ready_condition(obj).get("status") == "True" else "not ready"


def _missing_pods(kind: str, workload: Object) -> str:
    status = workload.get("status")
    wanted = _count(status, "desiredNumberScheduled") if kind == "DaemonSet.apps" else replicas(workload)
    if (ready := _count(status, _COUNTED[kind])) < wanted:
        return f"{ready} of {wanted} pods ready"
    if _count(status, "observedGeneration") < _count(workload["metadata"], "generation"):
        return "its controller has not seen it"
    # After an overwrite, the ready pods may still be those of the replaced version.
    if kind == "Deployment.apps" and not dig(workload, "spec", "paused"):
        outdated = _count(status, "replicas") - _count(status, "updatedReplicas")
    elif kind == STATEFUL_SET and dig(workload, "spec", "updateStrategy", "type") != "OnDelete":
        held_back = _count(dig(workload, "spec", "updateStrategy", "rollingUpdate"), "partition")
        outdated = wanted - held_back - _count(status, "updatedReplicas")
    elif kind == "DaemonSet.apps" and dig(workload, "spec", "updateStrategy", "type") != "OnDelete":
        outdated = wanted - _count(status, "updatedNumberScheduled")
    else:
        outdated = 0
    return f"{outdated} of {wanted} pods not updated" if outdated > 0 else ""


def awaits_consumer(claim: Object, storage_class: Object | None) -> bool:
    """Return whether a claim is pending only because no pod has asked for it yet."""
    is_requested = dig(claim, "metadata", "annotations", "volume.kubernetes.io/selected-node")
    is_delayed = dig(storage_class, "volumeBindingMode") == "WaitForFirstConsumer"
    return is_delayed and not (is_requested or dig(claim, "spec", "volumeName"))


def cause(obj: Object, pods: Iterable[Object], events: Iterable[Object]) -> str:
    """Return why an object is not ready, from its conditions, its pods or its events, or "" if none has a reason.

    Webhooks can quote field values in these messages, so only known phrases are reported.
    """
    failures = (_condition(obj, name) for name in ("ReplicaFailure", "Failed") if _is_true(obj, name))
    newest_first = sorted(
        events, key=lambda each: str(each.get("lastTimestamp") or each.get("eventTime")), reverse=True
    )
    is_claim = obj["kind"] == "PersistentVolumeClaim"
    reports = (
        *failures,
        *(report for pod in pods if shortfall(pod) for report in _pod_reports(pod)),
        *(each for each in newest_first if each.get("type") == "Warning" or is_claim),
        *(each for each in [_ready_condition(obj)] if each.get("status") != "True"),
    )
    report = next((each for each in reports if each.get("reason")), {})
    return ": ".join(filter(None, (str(report.get("reason", ""))[:80], known_phrase(str(report.get("message", ""))))))


def _pod_reports(pod: Object) -> Iterator[Object]:
    if dig(scheduled := _condition(pod, "PodScheduled"), "status") == "False":
        yield scheduled
    for container in (*entries(pod, "status", "initContainerStatuses"), *entries(pod, "status", "containerStatuses")):
        if state := dig(container, "state", "waiting"):
            # While a container is being created, the events have the reason, such as a volume that cannot be mounted.
            if state.get("reason") not in ("ContainerCreating", "PodInitializing"):
                yield state
        elif dig(container, "state", "terminated", "exitCode"):
            yield {"reason": dig(container, "state", "terminated", "reason")}


def _condition(obj: Object, name: str) -> Object:
    return next((each for each in entries(obj, "status", "conditions") if each.get("type") == name), {})


def _ready_condition(obj: Object) -> Object:
    is_sealed = group_kind(obj.get("apiVersion", ""), obj.get("kind", "")) == SEALED_SECRET
    return _condition(obj, "Synced" if is_sealed else "Ready")


def _is_true(obj: Object, condition: str) -> bool:
    return _condition(obj, condition).get("status") == "True"


def _count(fields: object, name: str) -> int:
    value = dig(fields, name)
    return value if isinstance(value, int) else 0
