"""What a workload consists of: its pod specs, its claims, and the objects that hold the state of its rollout."""

import re
from collections.abc import Iterator
from typing import Any

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import Object, dig, group_kind

STATEFUL_SET = "StatefulSet.apps"
# Where each kind has its pod spec.
_POD_SPECS = {
    "Pod": ("spec",),
    "PodTemplate": ("template", "spec"),
    "CronJob.batch": ("spec", "jobTemplate", "spec", "template", "spec"),
} | dict.fromkeys(
    (
        *("DaemonSet.apps", "Deployment.apps", "ReplicaSet.apps", STATEFUL_SET, "Job.batch"),
        *("ReplicationController", "DeploymentConfig.apps.openshift.io"),
    ),
    ("spec", "template", "spec"),
)
# The resource in which each kind keeps its earlier versions.
_HISTORY = {"Deployment.apps": "replicasets", "DaemonSet.apps": "controllerrevisions"}
_HISTORY |= {STATEFUL_SET: "controllerrevisions"}
PART_RESOURCES = ("controllerrevisions", "persistentvolumeclaims", "pods", "replicasets")


def pod_spec(obj: Object) -> Object:
    """Return the object's own pod spec, not a copy, or {} if it has none."""
    path = _POD_SPECS.get(group_kind(obj.get("apiVersion", ""), obj.get("kind", "")))
    spec = dig(obj, *path) if path else None
    return spec if isinstance(spec, dict) else {}


def runs_to_completion(obj: Object) -> bool:
    """Return whether this is a Job, or a Pod that is not restarted once it has succeeded."""
    return obj.get("kind") in ("Job", "Pod") and pod_spec(obj).get("restartPolicy") in ("Never", "OnFailure")


def entries(obj: Any, *path: str) -> list[Object]:
    """Return the objects in the list at `path`."""
    found = dig(obj, *path)
    return [each for each in found if isinstance(each, dict)] if isinstance(found, list) else []


def matches_selector(selector: Object, labels: Object) -> bool:
    """Return whether labels match a selector with `matchLabels` and `matchExpressions`."""

    def holds(expression: Object) -> bool:
        key, operator = expression.get("key"), expression.get("operator")
        found = labels.get(str(key)) in expression.get("values", ()) if operator in ("In", "NotIn") else key in labels
        return found == (operator in ("In", "Exists"))

    required = (selector.get("matchLabels") or {}).items()
    return required <= labels.items() and all(map(holds, entries(selector, "matchExpressions")))


def claim_specs(obj: Object) -> Iterator[Object]:
    """Yield the spec of a claim, or those of a workload's claim templates."""
    kind = group_kind(obj["apiVersion"], obj["kind"])
    claims = [obj] if kind == "PersistentVolumeClaim" else []
    claims += entries(obj, "spec", "volumeClaimTemplates") if kind == STATEFUL_SET else []
    claims += [dig(each, "ephemeral", "volumeClaimTemplate") for each in entries(pod_spec(obj), "volumes")]
    yield from (spec for each in claims if isinstance(spec := dig(each, "spec"), dict))


def claim_names(workload: Object) -> set[str]:
    """Return the claims that the workload mounts. PREFIX-* stands for those that a StatefulSet numbers."""
    volumes = entries(pod_spec(workload), "volumes")
    names = {str(name) for each in volumes if (name := dig(each, "persistentVolumeClaim", "claimName"))}
    if group_kind(workload.get("apiVersion", ""), workload.get("kind", "")) == STATEFUL_SET:
        templates = entries(workload, "spec", "volumeClaimTemplates")
        names |= {f"{dig(each, 'metadata', 'name')}-{workload['metadata']['name']}-*" for each in templates}
    return names


def claim_spellings(name: str) -> set[str]:
    """Return the ways in which `claim_names` can refer to a claim."""
    return {name, re.sub(r"-\d+$", "-*", name)}


def part_keys(workload: Candidate) -> Iterator[ParsedKey]:
    """Yield the keys of the workload's claims and rollout state. `*` stands for the last part of a name."""
    _, namespace, name = workload.key
    yield from (ParsedKey("persistentvolumeclaims", namespace, each) for each in claim_names(workload.stored))
    if history := _HISTORY.get(workload.group_kind):
        yield ParsedKey(history, namespace, f"{name}-*")
    if workload.group_kind == STATEFUL_SET and held_back_ordinals(workload.stored):
        yield ParsedKey("pods", namespace, f"{name}-*")


def is_rollout_state(part: Candidate, owner: Candidate) -> bool:
    """Return whether the owner's controller could not derive this object from the owner's spec.

    That is true of earlier revisions, and of a StatefulSet's pods that are held back on an earlier revision.
    """
    if part.key.resource == _HISTORY.get(owner.group_kind):
        return True
    if (part.group_kind, owner.group_kind) != ("Pod", STATEFUL_SET):
        return False
    number, revision = part.key.name.rpartition("-")[2], dig(part.metadata, "labels", "controller-revision-hash")
    is_updated = revision == dig(owner.stored, "status", "updateRevision")
    return number.isdecimal() and int(number) in held_back_ordinals(owner.stored) and not is_updated


def ordinals(stateful_set: Object) -> range:
    """Return the numbers of a StatefulSet's pods."""
    start = _number(dig(stateful_set, "spec", "ordinals", "start"), 0)
    return range(start, start + replicas(stateful_set))


def held_back_ordinals(stateful_set: Object) -> range:
    """Return the numbers of the pods that an unfinished rollout leaves on the earlier revision."""
    status, strategy = stateful_set.get("status"), dig(stateful_set, "spec", "updateStrategy")
    if dig(status, "currentRevision") in (None, dig(status, "updateRevision")):
        return range(0)
    if dig(strategy, "type") == "OnDelete":
        return ordinals(stateful_set)
    return ordinals(stateful_set)[: _number(dig(strategy, "rollingUpdate", "partition"), 0)]


def replicas(workload: Object) -> int:
    return _number(dig(workload, "spec", "replicas"), 1)


def _number(value: Any, default: int) -> int:
    return value if isinstance(value, int) else default
