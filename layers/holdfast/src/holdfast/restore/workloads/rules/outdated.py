"""Pods that keep running, but are not what the backup asks for: mark them for their controller, or name them.

An outdated pod keeps running, and is named with the command that replaces it, in these cases:

- Their workload is paused, has `OnDelete` or a partition, or has a strategy or controller that Holdfast does not know.
  An Argo Rollout, for example, returns to the backup's template through its own steps and pauses.
- Only their ConfigMap or Secret went back, and replacing them would stop a leader or a Service's only pod.
"""

import shlex

from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.stored import encryption_of
from holdfast.objects.rules.manifest import Object, dig
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.pod_facts import Owner, Pod
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, annotations_of

SETTINGS = ("configmaps", "secrets")
_MARK, _OUTDATED = "holdfast/outdated", "outdated"
# A DaemonSet's controller accepts a pod if either label is current.
_REVISION_LABELS = {"controller-revision-hash": _OUTDATED, "pod-template-generation": "0"}
_MAX_NAMES = 10


def is_rewound(merge: SnapshotMerge, key: ParsedKey) -> bool:
    """Return whether a ConfigMap or Secret gets other contents. One that was deleted only returns."""
    return key in merge.newest and merge.differs(key) and _contents(merge.backup, key) != _contents(merge.newest, key)


def _contents(records: Records, key: ParsedKey) -> object:
    if key not in records:
        return None
    if encryption_of(value := records.value(key)):
        return value
    obj = records.read(key)
    return obj.get("data"), obj.get("binaryData")


def outdated_labels(labels: dict[str, str]) -> dict[str, str]:
    """Return the labels with which a StatefulSet or DaemonSet replaces a pod."""
    return labels | {name: value for name, value in _REVISION_LABELS.items() if name in labels}


def outdated_template(replica_set: Object) -> Edits:
    """Return the edit with which a Deployment creates another ReplicaSet, and rolls over to it."""
    annotations = annotations_of(dig(replica_set, "spec", "template") or {})
    return {"spec.template.metadata.annotations": annotations | {_MARK: "true"}}


def name_outdated(workload: Owner, pods: list[Pod], *, is_template: bool, is_paused: bool) -> Effect:
    """`pods` are in the order in which to replace them. Unless `is_template`, only their settings went back."""
    what = "a newer template" if is_template else "a ConfigMap or Secret from before the restore"
    names = join_first([pod.key.name for pod in pods], _MAX_NAMES)
    text = f"{workload.kind} {workload.namespace}/{workload.name} may keep running with {what}: {names}"
    target, scope = f"{workload.kind.lower()}.{workload.group}/{workload.name}", ("-n", workload.namespace)
    # A ReplicaSet would only recreate a deleted pod with the same template.
    has_revision = is_template and pods[0].owner is not None and pods[0].owner.kind == "ReplicaSet" != workload.kind
    if has_revision and is_paused and workload.group == "apps":
        to_do = f"To roll it back: {shlex.join(('kubectl', 'rollout', 'resume', target, *scope))}"
    elif has_revision:
        to_do = f"Check that its controller rolls it back: {shlex.join(('kubectl', 'describe', target, *scope))}"
    else:
        condition = "If nothing replaces these pods, delete" if is_template else "Unless they reload it, delete"
        command = shlex.join(("kubectl", "delete", "pod", pods[0].key.name, *scope))
        to_do = f"{condition} them one at a time and a leader last, starting with: {command}"
    return Effect("pods_outdated", text, to_do, name=f"{workload.namespace}/{workload.name}")


def name_surplus_leader(workload: Owner, leader: Pod, wanted: int) -> Effect:
    path = f"{workload.namespace}/{workload.name}"
    text = f"StatefulSet {path} keeps its newer replica count, because {leader.key.name} may lead"
    scale = ("kubectl", "scale", f"statefulset/{workload.name}", f"--replicas={wanted}", "-n", workload.namespace)
    to_do = f"An operator may still scale it down. Switch over to one of the first pods, then: {shlex.join(scale)}"
    return Effect("pods_outdated", text, to_do, name=path)
