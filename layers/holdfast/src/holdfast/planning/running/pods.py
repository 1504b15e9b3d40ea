"""Keep the pods that work, and bring back those of the backup that no kept pod replaces.

The latter cannot be left to their controllers: a webhook whose own pods are gone would admit none of them.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field, replace
from functools import cache

from holdfast.objects.etcd_key import ParsedKey
from holdfast.objects.stored import encryption_of
from holdfast.planning.object_restore.manifest import dig
from holdfast.planning.running.endpoints import ChangedSelectors
from holdfast.planning.running.nodes import NodeNames
from holdfast.planning.running.pod_facts import Owner, Pod, Pods
from holdfast.planning.running.records import METADATA, Mix, Records, uid_of
from holdfast.planning.running.workloads import Course, Workloads, revision_key

_SETTINGS = ("configmaps", "secrets")
# Network plugins read a pod's address from these, and it may be another pod's by now.
_ADDRESS_ANNOTATIONS = (
    *(f"cni.projectcalico.org/{name}" for name in ("podIP", "podIPs", "containerID")),
    "k8s.ovn.org/pod-networks",
    "k8s.v1.cni.cncf.io/network-status",
)
_ONLY_METADATA = {**METADATA, "Pod": {"metadata"}}
_FATES = {Course.KEEPS: "keep_running", Course.ROLLS_BACK: "roll_back", Course.RECREATES: "restart"}


@dataclass
class _Group:
    """The active pods of one workload, in the backup and in the newest state."""

    before: list[Pod] = field(default_factory=list)
    now: list[Pod] = field(default_factory=list)


class PodSelection:
    """After `select`, `running` has the pods that kubelet leaves alone, and `fates` the fields of a `PodCounts`.

    `reasons` counts why newer pods of the backup's workloads are not kept.
    """

    def __init__(self, mix: Mix, nodes: NodeNames, before: Pods, now: Pods) -> None:
        self._mix, self._nodes, self._before, self._workloads = mix, nodes, before, Workloads(mix)
        self._now = {key: pod for key, pod in now.items() if pod.is_active and pod.node in nodes.present}
        self._is_rewound = cache(self._differs_in_backup)
        self._selectors = ChangedSelectors(mix)
        self.running: Pods = {}
        self.fates, self.reasons = Counter[str](), Counter[str]()

    def select(self) -> None:
        groups = defaultdict[Owner, _Group](_Group)
        for pod in self._before.values():
            if pod.is_service and pod.is_active and (workload := self._workloads.of(pod, self._mix.backup)):
                groups[workload].before.append(pod)
            elif pod.node in self._nodes.left and not pod.is_finished:
                self._take_off_node(pod)
        for key, pod in self._now.items():
            old = self._before.get(key)
            if old and old.uid == pod.uid:
                self._keep_survivor(old, pod)
            elif pod.is_static:
                self.running[key] = pod
            elif pod.is_service and (workload := self._workloads.of(pod, self._mix.newest)):
                groups[self._workloads.original(workload)].now.append(pod)
            else:
                self.fates["restart" if old and old.is_active else "stop"] += 1
        for workload, group in groups.items():
            self._select_group(workload, group)

    def _keep_survivor(self, old: Pod, pod: Pod) -> None:
        """The backup has this very pod, but perhaps from before it was scheduled or got its address."""
        self.running[pod.key] = old
        if pod.is_static:
            return
        self.fates["keep_running" if old.images == pod.images else "restart"] += 1
        is_outdated = (old.node, old.address, old.is_ready) != (pod.node, pod.address, pod.is_ready)
        if not (pod.owner and pod.is_service and is_outdated and old.images == pod.images):
            return
        if (owner := self._workloads.original(pod.owner)) == old.owner:
            labels = {"metadata.labels": old.labels} if old.labels != pod.labels else {}
            self._mix.keep(pod.key, {**labels, **self._workloads.adoption(owner, pod.key)})
            self.running[pod.key] = pod

    def _select_group(self, workload: Owner, group: _Group) -> None:
        survivors = [pod for pod in group.before if pod.key in self.running and self.running[pod.key].uid == pod.uid]
        kept = self._keep_newer(workload, group.now)
        staying = [*(self.running[pod.key] for pod in survivors), *(pod for pod, _ in kept)]
        rolls_back = any(course is not Course.KEEPS for _, course in kept)
        gone = [pod for pod in group.before if pod.key not in self.running]
        returning = self._unreplaced(workload, gone, staying, len(group.before), rolls_back=rolls_back)
        for pod in gone:
            self._mix.drop(pod.key)
        for pod in returning:
            self._bring_back(workload, pod)
        self._keep_revisions(workload, group, [pod for pod, _ in kept], staying, returning)
        self._count(workload, group, [course for _, course in kept], len(survivors), len(returning))

    def _keep_newer(self, workload: Owner, pods: list[Pod]) -> list[tuple[Pod, Course]]:
        kept = []
        for pod in pods if pods and self._workloads.in_backup(workload) else ():
            course = self._workloads.course(workload, pod)
            if reason := self._objection(pod, course):
                self.reasons[reason] += 1
            else:
                self._keep_pod(workload, pod)
                kept.append((pod, course))
        return kept

    def _keep_pod(self, workload: Owner, pod: Pod) -> None:
        edits: dict[str, object] = {}
        if pod.owner and pod.owner.kind == workload.kind and pod.owner != workload:
            edits |= self._workloads.adoption(workload, pod.key)
        labels = self._selectors.labels_for(pod, self._workloads.in_backup(workload))
        if labels != pod.labels:
            edits["metadata.labels"] = labels
        self._mix.keep(pod.key, edits)
        self.running[pod.key] = replace(pod, labels=labels)

    def _objection(self, pod: Pod, course: Course) -> str:
        # When a control plane loses touch with a Node, it marks the pods there as not ready, although they may serve.
        if not (pod.is_ready or (pod.node in self._nodes.silent and pod.has_ready_containers)):
            return "not ready"
        if course is Course.UNKNOWN:
            return "no rolling update would replace them"
        rewound = {key.resource for key in pod.needs if self._is_rewound(key)}
        if rewound.difference(_SETTINGS):
            return "the backup lacks their claim or service account"
        if rewound and course is Course.KEEPS:  # any other pod is about to be replaced
            return "their ConfigMap or Secret goes back"
        return ""

    def _differs_in_backup(self, key: ParsedKey) -> bool:
        return self._mix.differs(key) and _substance(self._mix.backup, key) != _substance(self._mix.newest, key)

    def _unreplaced(
        self, workload: Owner, gone: list[Pod], staying: list[Pod], wanted: int, *, rolls_back: bool
    ) -> list[Pod]:
        if workload.kind == "StatefulSet":
            return gone
        if workload.kind == "DaemonSet":
            # A pod that waits for a Node which never returns would block the rolling update.
            covered = {pod.node for pod in staying} | (self._nodes.left if rolls_back else frozenset())
            return [pod for pod in gone if pod.node not in covered]
        return sorted(gone, key=lambda pod: not pod.is_ready)[: max(wanted - len(staying), 0)]

    def _bring_back(self, workload: Owner, pod: Pod) -> None:
        has_node = pod.node in self._nodes.present and pod.node not in self._nodes.silent
        if has_node or not pod.node:
            self._mix.restore(pod.key, self._as_pending(pod))
        elif dig(self._workloads.in_backup(workload), "spec", "template", "spec", "nodeName"):
            self._await_node(pod)
        else:
            self._mix.restore(pod.key, self._as_pending(pod) | {"spec.nodeName": None})

    def _take_off_node(self, pod: Pod) -> None:
        """A Job's controller, or kubelet for a static pod, creates another one."""
        if pod.owner or pod.is_terminating:
            self._mix.drop(pod.key)
        else:
            self._await_node(pod)

    def _await_node(self, pod: Pod) -> None:
        """Have the scheduler put a pod back on its Node if that reports in, and on no other."""
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [pod.node]}]}
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        self._mix.restore(
            pod.key, self._as_pending(pod) | {"spec.nodeName": None, "spec.affinity.nodeAffinity": affinity}
        )

    def _as_pending(self, pod: Pod) -> dict[str, object]:
        """With the backup's status, the pod would get requests before it runs, and count as a kept pod's successor."""
        status = {"phase": "Pending"} | ({"qosClass": pod.qos_class} if pod.qos_class else {})
        annotations = dig(self._mix.backup.read(pod.key, _ONLY_METADATA), "metadata", "annotations") or {}
        remaining = {name: value for name, value in annotations.items() if name not in _ADDRESS_ANNOTATIONS}
        return {"status": status} if remaining == annotations else {"status": status, "metadata.annotations": remaining}

    def _keep_revisions(
        self, workload: Owner, group: _Group, newer: list[Pod], staying: list[Pod], returning: list[Pod]
    ) -> None:
        mix, used = self._mix, set(map(revision_key, newer))
        added = {
            key: self._workloads.adoption(workload, key)
            for key in used
            if key in mix.newest and mix.differs(key) and uid_of(mix.backup.read(key)) != uid_of(mix.newest.read(key))
        }
        for key, adoption in added.items():
            mix.keep(key, adoption)
        before, after = Counter(map(revision_key, group.before)), Counter(map(revision_key, (*staying, *returning)))
        if workload.kind != "Deployment" or (after.keys() <= before.keys() and len(before) == 1 and not added):
            return
        # A rolling update goes by the ReplicaSets' figures, and would stop the kept pods for ones that do not exist.
        ready = Counter(revision_key(pod) for pod in staying if pod.is_ready)
        for key in before | after if newer or returning else ():
            edits = dict.fromkeys(("spec.replicas", "status.replicas", "status.fullyLabeledReplicas"), after[key])
            edits |= dict.fromkeys(("status.readyReplicas", "status.availableReplicas"), ready[key])
            if key in added:
                mix.keep(key, {**added[key], **edits})
            else:
                mix.restore(key, edits)

    def _count(self, workload: Owner, group: _Group, kept: list[Course], survivors: int, returning: int) -> None:
        """Count the newer pods. The controller stops those beyond the backup's number of replicas."""
        fates = [_FATES[course] for course in sorted(kept, key=lambda each: each.value)]
        fates += ["restart"] * (len(group.now) - len(kept))
        restored = self._workloads.in_backup(workload) if fates else {}
        replicas = dig(restored, "spec", "replicas") if restored else 0
        if isinstance(replicas, int):
            fates = fates[: max(replicas - survivors, 0)]
        self.fates.update(fates)
        self.fates["stop"] += len(group.now) - len(fates)
        self.fates["come_back"] += max(returning - fates.count("restart"), 0)


def _substance(records: Records, key: ParsedKey) -> object:
    """Return what a running pod relies on: the data of its settings, and the identity of its claims and account."""
    if key not in records:
        return None
    if encryption_of(value := records.value(key)):
        return value
    obj = records.read(key)
    if key.resource in _SETTINGS:
        return obj.get("data"), obj.get("binaryData")
    return uid_of(obj), dig(obj, "spec", "volumeName")
