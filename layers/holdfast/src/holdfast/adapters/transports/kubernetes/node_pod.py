"""The privileged pod that provides root access to a node, and the meaning of its states.

The pod shares the host's files, PID namespace and network, because a step needs all three. The step runs in a chroot at
/host, finds its process in the host's /proc (node_scripts/step.sh), reaches etcd on 127.0.0.1 and uploads from the
host's network.

The pod requests no CPU or memory, so a node under pressure evicts it first. It holds no secret or token: steps and
their secrets arrive later, through exec's stdin.
"""

import hashlib
from datetime import UTC, datetime, timedelta
from typing import Literal

from holdfast.adapters.transports.kubernetes.client import Object
from holdfast.adapters.transports.kubernetes.pods import is_ready
from holdfast.errors import HoldfastError, PermanentError, TransientError

LABEL = "app.kubernetes.io/managed-by=holdfast"
_DEADLINE_ANNOTATION = "holdfast/ends"
_STEP_ANNOTATION = "holdfast/step"
_PENDING_TIMEOUT = timedelta(minutes=2)
# Failure reasons that the kubelet reports (pkg/kubelet/images/types.go, container/sync_result.go). ErrImagePull is
# omitted: it may be temporary.
_IMAGE_FAILURES = {"ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError"}
_START_FAILURES = {
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
    "StartError",
    "ContainerCannotRun",
}

type State = Literal["ready", "waiting", "ended"]


def pod_name(node: str, key: str) -> str:
    """Derive a stable name from the step, so that starting the step again finds the existing pod."""
    return f"holdfast-{hashlib.sha256(f'{node}/{key}'.encode()).hexdigest()[:20]}"


def node_pod(node: str, key: str, image: str, *, now: datetime, lifetime_s: int) -> Object:
    """Build the pod for the step `key`. The kubelet stops it after `lifetime_s`, even if we crash.

    Annotations record the deadline (for cleanup) and the step (for cancellation).
    """
    label, _, value = LABEL.partition("=")
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod_name(node, key),
            "labels": {label: value},
            "annotations": {
                _DEADLINE_ANNOTATION: f"{now + timedelta(seconds=lifetime_s):%Y-%m-%dT%H:%M:%SZ}",
                _STEP_ANNOTATION: key,
            },
        },
        "spec": {
            "nodeName": node,
            "tolerations": [{"operator": "Exists"}],
            "restartPolicy": "Never",
            "activeDeadlineSeconds": lifetime_s,
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "hostNetwork": True,
            "hostPID": True,
            "dnsPolicy": "Default",
            "containers": [
                {
                    "name": "node",
                    "image": image,
                    "imagePullPolicy": "IfNotPresent",
                    "command": ["sleep", str(lifetime_s)],
                    "securityContext": {"privileged": True, "runAsUser": 0},
                    "volumeMounts": [{"name": "host", "mountPath": "/host"}],
                }
            ],
            "volumes": [{"name": "host", "hostPath": {"path": "/", "type": "Directory"}}],
        },
    }


def belongs_to_step(pod: Object, node: str, key: str) -> bool:
    """Return whether the pod belongs to the step. A key that ends with a dot matches as a prefix."""
    step = (pod["metadata"].get("annotations") or {}).get(_STEP_ANNOTATION, "")
    return pod["spec"].get("nodeName") == node and (step == key or (key.endswith(".") and step.startswith(key)))


def is_overdue(pod: Object, now: datetime) -> bool:
    """Return whether the pod is past its annotated deadline, and is therefore left over from a crashed run."""
    deadline = (pod["metadata"].get("annotations") or {}).get(_DEADLINE_ANNOTATION, "")
    return bool(deadline) and _parse_time(deadline) < now


def state_of(pod: Object, now: datetime) -> State:
    """Return the pod's state; `ended` means that it ran and stopped.

    Raises TransientError `kubernetes_pod_evicted` or `kubernetes_pod_pending`, or PermanentError `kubernetes_pod_image`
    or `kubernetes_pod_failed`.
    """
    metadata, status = pod["metadata"], pod.get("status") or {}
    subject = f"the pod {metadata['namespace']}/{metadata['name']} on {pod['spec'].get('nodeName')}"
    since = metadata.get("deletionTimestamp") or metadata["creationTimestamp"]
    phase = status.get("phase", "Pending")
    if phase in ("Succeeded", "Failed") and not metadata.get("deletionTimestamp"):
        return _terminal_state(subject, status)
    container = (status.get("containerStatuses") or [{}])[0].get("state") or {}
    _raise_start_failure(subject, container.get("waiting") or {})
    if phase == "Running" and is_ready(pod) and not metadata.get("deletionTimestamp"):
        return "ready"
    if now - _parse_time(since) > _PENDING_TIMEOUT:
        raise TransientError(
            "kubernetes_pod_pending",
            f"{subject} is still starting or terminating after {_PENDING_TIMEOUT.seconds} s ({phase})",
            hint="Check its events with kubectl describe. The node's kubelet may be down, or the image pull slow.",
        )
    return "waiting"


def _terminal_state(subject: str, status: Object) -> State:
    container = (status.get("containerStatuses") or [{}])[0].get("state") or {}
    terminated = container.get("terminated") or {}
    _raise_start_failure(subject, terminated)
    if terminated or status.get("reason") == "DeadlineExceeded":
        return "ended"
    raise _evicted(subject, str(status.get("reason", "no reason")), str(status.get("message", "")))


def _raise_start_failure(subject: str, state: Object) -> None:
    reason, message = str(state.get("reason", "")), " ".join(str(state.get("message", "")).split())[:300]
    if reason in _IMAGE_FAILURES:
        raise PermanentError(
            "kubernetes_pod_image",
            f"{subject} cannot pull its image: {reason}: {message}",
            hint="Set transport.image to an image that the node has or can pull. It needs sh, chroot and sleep.",
        )
    if reason in _START_FAILURES:
        raise PermanentError(
            "kubernetes_pod_failed",
            f"{subject} failed to start: {reason}: {message}",
            hint="Check the pod's events, and that the image has sh, chroot and sleep.",
        )


def _evicted(subject: str, reason: str, message: str) -> HoldfastError:
    return TransientError(
        "kubernetes_pod_evicted",
        f"{subject} was stopped by its node: {reason}: {message[:300]}",
        hint="Check whether the node is low on disk, memory or pod capacity.",
    )


def _parse_time(text: str) -> datetime:
    return datetime.strptime(text, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
