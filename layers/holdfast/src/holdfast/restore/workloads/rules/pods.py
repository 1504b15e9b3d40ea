"""Keep the pods that work, and bring back those of the backup that no kept pod replaces.

The latter cannot be left to their controllers: a webhook whose own pods are gone would admit none of them. What an
operator made is the same in both states by now (operated.py), and is only counted and named here.

What happened since the backup, and the result after the restore:

- a pod was replaced by one with the same template: it keeps running.
- a workload's template changed: its pods serve until its rolling update has replaced them; with `Recreate`, they stop
  first.
- a pod started with a ConfigMap or Secret that goes back: a rolling update replaces it.
- an autoscaler of the backup changed the replica count: that count stays, within the backup's limits.
- a StatefulSet grew, and one of the added pods leads: that count stays, and is named.
- a Service's selector changed with the template's labels: the pods get the former labels, and stay in the Service until
  they are replaced.
- a workload was created: it is gone, and its pods stop.
- a workload was deleted: it is back, and its pods start again.
- a workload was deleted and created again: the backup's adopts its pods; if the selector, `serviceName` or the claim
  templates' names differ, they stop.
- a Job's pod, or one without a controller, was created: it stops.
- a worker joined: it keeps its Node, and its node password on K3s and RKE2.
- a Node was deleted: it is back without pods, and gets none unless its kubelet reports in.
- a Node's labels, taints or cordon changed: they are the backup's.

A pod is kept with its ReplicaSet or ControllerRevision, its service account, its endpoints, and its address in Calico,
Cilium or Whereabouts. A newer pod is not kept if its claim gets a former volume back, or if it is not ready. A pod with
a claim and the backup's template and settings stays even then, because it may be catching up.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.endpoints import ChangedSelectors
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.nodes import NodeNames
from holdfast.restore.workloads.rules.outdated import (
    SETTINGS,
    is_rewound,
    name_outdated,
    name_surplus_leader,
    outdated_labels,
    outdated_template,
)
from holdfast.restore.workloads.rules.owners import find_owner, reparenting
from holdfast.restore.workloads.rules.pod_facts import Owner, Pod, Pods
from holdfast.restore.workloads.rules.records import (
    METADATA,
    SnapshotMerge,
    annotations_of,
    effective_edits,
    labels_of,
    uid_of,
)
from holdfast.restore.workloads.rules.workloads import Course, Workloads, is_surplus, revision_key, stops_first

# Network plugins read a pod's address from these, and it may be another pod's by now.
_ADDRESS_ANNOTATIONS = (
    *(f"cni.projectcalico.org/{name}" for name in ("podIP", "podIPs", "containerID")),
    "k8s.ovn.org/pod-networks",
    "k8s.v1.cni.cncf.io/network-status",
)
_ONLY_METADATA = {**METADATA, "Pod": {"metadata"}, "ReplicaSet": {"metadata"}}
_FATES = {Course.ROLLS_BACK: "roll_back", Course.RECREATES: "restart"}
# A Deployment or Rollout whose count differs from this annotation of its ReplicaSets only scales, and does not roll.
_DESIRED_REPLICAS = "/desired-replicas"


@dataclass
class _Group:
    """The active pods of one workload, in the backup and in the newest state."""

    before: list[Pod] = field(default_factory=list)
    now: list[Pod] = field(default_factory=list)


@dataclass(frozen=True)
class DataPlaces:
    """The claims that get their former volume back, those that keep a newer one, and the pods that hold a lock."""

    moved: Collection[ParsedKey] = ()
    replaced: Collection[ParsedKey] = ()
    leaders: Collection[ParsedKey] = ()


@dataclass(frozen=True)
class OperatedPods:
    """The pods that stay as an operator left them, with the backup's of the same name, and those that it may stop."""

    originals: Mapping[ParsedKey, Pod | None] = field(default_factory=dict)
    undecided: Collection[ParsedKey] = ()


class PodSelection:
    """After `select`, `running` has the pods that kubelet leaves alone, and `fates` the fields of a `PodCounts`.

    Of the running pods, the controllers stop those in `stopping` at once, and those `in_turn` one at a time, each
    before its successor starts. The `outdated` ones differ from what the restored workload would start.
    `reasons` counts why newer pods of the backup's workloads are not kept.
    """

    def __init__(
        self,
        merge: SnapshotMerge,
        nodes: NodeNames,
        before: Pods,
        now: Pods,
        places: DataPlaces | None = None,
        operated: OperatedPods | None = None,
    ) -> None:
        self._operated = operated or OperatedPods()
        self._merge, self._nodes, self._before, self._workloads = merge, nodes, before, Workloads(merge)
        self._now = {key: pod for key, pod in now.items() if pod.is_active and pod.node in nodes.present}
        self._places, self._is_rewound = places or DataPlaces(), cache(partial(is_rewound, merge))
        self._selectors, self._common_labels = ChangedSelectors(merge), cache(self._find_common_labels)
        self.running: Pods = {}
        self.stopping, self.in_turn, self.outdated = set[ParsedKey](), set[ParsedKey](), set[ParsedKey]()
        self.spared = set[ParsedKey]()  # the StatefulSets whose scale-down is left to a person
        self.fates, self.reasons = Counter[str](), Counter[str]()
        self.effects: list[Effect] = []

    def select(self) -> None:
        groups = defaultdict[Owner, _Group](_Group)
        for pod in self._before.values():
            if pod.is_service and pod.is_active and (workload := self._workloads.of(pod, self._merge.backup)):
                groups[workload].before.append(pod)
            elif pod.node in self._nodes.left and not pod.is_finished:
                self._take_off_node(pod)
        for key, pod in self._now.items():
            old = self._before.get(key)
            if old and old.uid == pod.uid:
                self._keep_survivor(old, pod)
            elif pod.is_static:
                self.running[key] = pod
            elif pod.is_service and (workload := self._workloads.of(pod, self._merge.newest)):
                groups[self._workloads.original(workload)].now.append(pod)
            else:
                self.fates["restart" if old and old.is_active else "stop"] += 1
        for key in sorted(self._now.keys() & self._places.leaders):
            self._spare_leader(self._now[key])
        for workload, group in groups.items():
            self._select_group(workload, group)
        for workload, replicas in self._workloads.autoscaled.items():
            if target := find_owner(self._merge.backup, workload):
                self._merge.edit(target, {"spec.replicas": replicas})
        self._keep_identities()

    def _spare_leader(self, pod: Pod) -> None:
        """A scale-down that stops the leader causes a failover to a member that may be behind."""
        found = self._workloads.of(pod, self._merge.newest)
        workload = self._workloads.original(found) if found else None
        if workload and (wanted := self._workloads.make_room(workload, pod)):
            self.spared.add(ParsedKey("statefulsets", workload.namespace, workload.name))
            self.effects.append(name_surplus_leader(workload, pod, wanted))

    def _keep_survivor(self, old: Pod, pod: Pod) -> None:
        """The backup has this very pod, but perhaps from before it got its address, or its role."""
        if not (old.is_service and old.is_active):
            self.running[pod.key] = old
            if not pod.is_static:
                self.fates[self._fate(pod.key, Course.KEEPS) if old.images == pod.images else "restart"] += 1
            if old.images != pod.images and not pod.is_static:
                self.stopping.add(pod.key)
            return
        self.running[pod.key] = pod
        if not self._merge.differs(pod.key):
            return
        self.running[pod.key] = replace(pod, owner=old.owner, labels=self._labels(old, pod))
        edits: dict[str, object] = {}
        if (labels := self.running[pod.key].labels) != pod.labels:
            edits["metadata.labels"] = labels
        if old.owner != pod.owner:
            backups = self._merge.backup.read(pod.key, _ONLY_METADATA)
            edits["metadata.ownerReferences"] = entries(backups, "metadata", "ownerReferences")
        self._merge.keep(pod.key, edits)

    def _labels(self, old: Pod, pod: Pod) -> dict[str, str]:
        """Return the backup's values for the template's labels, and the newest for all others, such as a role."""
        if old.labels == pod.labels or old.owner is None:
            return pod.labels
        return pod.labels | {name: old.labels[name] for name in self._common_labels(old.owner) if name in old.labels}

    def _find_common_labels(self, owner: Owner) -> list[str]:
        """An operator may turn one of the template's labels into a role, whose value then differs between the pods."""
        template = labels_of(dig(self._workloads.in_backup(owner), "spec", "template") or {})
        return [name for name in template if len({each.labels.get(name) for each in self._before_by_owner[owner]}) == 1]

    @cached_property
    def _before_by_owner(self) -> dict[Owner | None, list[Pod]]:
        found = defaultdict[Owner | None, list[Pod]](list)
        for pod in self._before.values():
            found[pod.owner].append(pod)
        return found

    def _select_group(self, workload: Owner, group: _Group) -> None:
        restored = self._workloads.restored(workload) if group.now or self._has_changed(workload, group) else {}
        survivors = [self.running[pod.key] for pod in group.before if self._has_survived(pod)]
        newer = self._keep_newer(workload, group.now) if restored else []
        courses = {pod.key: Course.KEEPS for pod in survivors} | dict(newer)
        marked = self._replace_outdated(workload, restored, courses) if restored else set()
        staying = [self.running[key] for key in courses]
        gone = [pod for pod in group.before if pod.key not in self.running]
        returning = self._unreplaced(workload, group, gone, staying, rolls_back=any(map(_FATES.get, courses.values())))
        for pod in gone:
            self._merge.drop(pod.key)
        for pod in returning:
            self._bring_back(workload, pod)
        self._keep_revisions(workload, group, [self.running[key] for key, _ in newer], staying, returning)
        for key in marked:
            self._merge.edit(key, outdated_template(self._merge.read(key)))
        self._count(restored, courses, len(group.now) - len(newer), len(returning))

    def _has_survived(self, old: Pod) -> bool:
        return old.key in self.running and self.running[old.key].uid == old.uid

    def _has_changed(self, workload: Owner, group: _Group) -> bool:
        """Most workloads have not, and need not be decoded."""
        keys = [pod.key for pod in group.before]
        is_operated = any(key in self._operated.originals for key in keys)
        return is_operated or workload in self._workloads.autoscaled or any(map(self._merge.differs, keys))

    def _keep_newer(self, workload: Owner, pods: list[Pod]) -> list[tuple[ParsedKey, Course]]:
        kept = []
        for pod in pods:
            course = self._workloads.course(workload, pod)
            if reason := self._objection(pod, course):
                self.reasons[reason] += 1
            else:
                self._keep_pod(workload, pod)
                kept.append((pod.key, course))
        return kept

    def _keep_pod(self, workload: Owner, pod: Pod) -> None:
        edits: dict[str, object] = {}
        if pod.owner and pod.owner.kind == workload.kind and pod.owner != workload:
            edits |= self._workloads.adoption(workload, pod.key)
        labels = self._selectors.labels_for(pod, self._workloads.in_backup(workload))
        if labels != pod.labels:
            edits["metadata.labels"] = labels
        self._merge.keep(pod.key, edits)
        self.running[pod.key] = replace(pod, labels=labels)

    def _objection(self, pod: Pod, course: Course) -> str:
        if any(key in self._places.moved for key in pod.claims):
            return "their claim gets its former volume back"
        # When a control plane loses touch with a Node, it marks the pods there as not ready, although they may serve.
        if pod.is_ready or (pod.node in self._nodes.silent and pod.has_ready_containers):
            return ""
        # A database may be catching up, and a pod with the same template and settings would do no better.
        return "" if pod.claims and course is Course.KEEPS and not self._has_other_settings(pod) else "not ready"

    def _has_other_settings(self, pod: Pod) -> bool:
        """A container that has run since before the backup has read the backup's settings, if any."""
        old = self._operated.originals.get(pod.key, self._before.get(pod.key))
        if old and (old.uid, old.restarts) == (pod.uid, pod.restarts):
            return False
        return any(self._is_rewound(key) for key in pod.needs if key.resource in SETTINGS)

    def _replace_outdated(self, workload: Owner, restored: Object, courses: dict[ParsedKey, Course]) -> set[ParsedKey]:
        """Have a rolling update replace the pods with other settings, and name the outdated pods that none would.

        Updates `courses`, and returns the ReplicaSets to mark. A leader, a lone pod or an operator's is only named.
        """
        pods = [self.running[key] for key in courses]
        unknown = [pod for pod in pods if courses[pod.key] is Course.UNKNOWN or self._has_other_images(pod)]
        stale = [pod for pod in pods if courses[pod.key] is Course.KEEPS and self._has_other_settings(pod)]
        is_delicate = stops_first(restored) and (len(pods) == 1 or any(key in self._places.leaders for key in courses))
        marked = set()
        for pod in stale:
            is_left = is_delicate or pod.key in self._operated.originals
            if is_left or self._workloads.strategy(workload, pod) is not Course.ROLLS_BACK:
                continue
            courses[pod.key] = Course.ROLLS_BACK
            if workload.kind == "Deployment":
                marked.add(revision_key(pod))
            else:
                self._merge.edit(pod.key, {"metadata.labels": outdated_labels(pod.labels)})
        if marked:
            courses |= {pod.key: Course.ROLLS_BACK for pod in pods if revision_key(pod) in marked}
        if left := unknown or [pod for pod in stale if courses[pod.key] is Course.KEEPS]:
            left.sort(key=lambda pod: (pod.key in self._places.leaders, pod.key))
            is_paused = bool(dig(restored, "spec", "paused"))
            self.effects.append(name_outdated(workload, left, is_template=bool(unknown), is_paused=is_paused))
        return marked

    def _has_other_images(self, pod: Pod) -> bool:
        old = self._before.get(pod.key)
        return old is not None and old.uid == pod.uid and old.images != pod.images

    def _keep_identities(self) -> None:
        """A pod's token and devices are valid only for the very account and claims that it started with."""
        merge, resources = self._merge, kinds_with(Role.IDENTITY)
        pods = (pod for pod in self.running.values() if pod.is_service or pod.key in self._operated.originals)
        used = {key for pod in pods for key in pod.needs if key.resource in resources}
        for key in (each for each in used if merge.differs(each) and merge.newest.is_readable(each)):
            uid = uid_of(merge.newest.read(key))
            if key.resource == "serviceaccounts" and merge.backup.is_readable(key):
                merge.restore(key, effective_edits(merge.backup.read(key), {"metadata.uid": uid}))
            else:
                merge.keep(key, reparenting(merge, key))

    def _unreplaced(
        self, workload: Owner, group: _Group, gone: list[Pod], staying: list[Pod], *, rolls_back: bool
    ) -> list[Pod]:
        scaled = self._workloads.autoscaled.get(workload)
        if workload.kind == "StatefulSet":
            restored = {} if scaled is None else self._workloads.restored(workload)
            return [pod for pod in gone if not is_surplus(restored, pod)]
        if workload.kind == "DaemonSet":
            # A pod that waits for a Node which never returns would block the rolling update.
            covered = {pod.node for pod in staying} | (self._nodes.left if rolls_back else frozenset())
            return [pod for pod in gone if pod.node not in covered]
        wanted = len(group.before) if scaled is None else scaled
        return sorted(gone, key=lambda pod: not pod.is_ready)[: max(wanted - len(staying), 0)]

    def _bring_back(self, workload: Owner, pod: Pod) -> None:
        has_node = pod.node in self._nodes.present and pod.node not in self._nodes.silent
        if any(key in self._places.replaced for key in pod.claims):  # the newer volume may be out of its Node's reach
            has_node = False
        if has_node or not pod.node:
            self._merge.restore(pod.key, self._as_pending(pod))
        elif dig(self._workloads.in_backup(workload), "spec", "template", "spec", "nodeName"):
            self._await_node(pod)
        else:
            self._merge.restore(pod.key, self._as_pending(pod) | {"spec.nodeName": None})

    def _take_off_node(self, pod: Pod) -> None:
        """A Job's controller, or kubelet for a static pod, creates another one."""
        if pod.owner or pod.is_terminating:
            self._merge.drop(pod.key)
        else:
            self._await_node(pod)

    def _await_node(self, pod: Pod) -> None:
        """Have the scheduler put a pod back on its Node if that reports in, and on no other."""
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [pod.node]}]}
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        self._merge.restore(
            pod.key, self._as_pending(pod) | {"spec.nodeName": None, "spec.affinity.nodeAffinity": affinity}
        )

    def _as_pending(self, pod: Pod) -> dict[str, object]:
        """With the backup's status, the pod would get requests before it runs, and count as a kept pod's successor."""
        status = {"phase": "Pending"} | ({"qosClass": pod.qos_class} if pod.qos_class else {})
        annotations = annotations_of(self._merge.backup.read(pod.key, _ONLY_METADATA))
        remaining = {name: value for name, value in annotations.items() if name not in _ADDRESS_ANNOTATIONS}
        return {"status": status} if remaining == annotations else {"status": status, "metadata.annotations": remaining}

    def _keep_revisions(
        self, workload: Owner, group: _Group, newer: list[Pod], staying: list[Pod], returning: list[Pod]
    ) -> None:
        merge, used = self._merge, set(map(revision_key, newer))
        added = {
            key: self._workloads.adoption(workload, key)
            for key in used
            if key in merge.newest
            and merge.differs(key)
            and uid_of(merge.backup.read(key)) != uid_of(merge.newest.read(key))
        }
        for key, adoption in added.items():
            merge.keep(key, adoption)
        before, after = Counter(map(revision_key, group.before)), Counter(map(revision_key, (*staying, *returning)))
        has_replica_sets = workload.kind != "ReplicaSet" and any(
            key.resource == "replicasets" for key in before | after
        )
        is_scaled = workload in self._workloads.autoscaled
        is_same_revision = after.keys() <= before.keys() and len(before) == 1 and not added
        if not has_replica_sets or not (is_scaled or ((newer or returning) and not is_same_revision)):
            return
        # A rolling update goes by the ReplicaSets' figures, and would stop the kept pods for ones that do not exist.
        ready = Counter(revision_key(pod) for pod in staying if pod.is_ready)
        desired = dig(self._workloads.restored(workload), "spec", "replicas")
        for key in before | after:
            edits: dict[str, object] = {}
            edits |= dict.fromkeys(("spec.replicas", "status.replicas", "status.fullyLabeledReplicas"), after[key])
            edits |= dict.fromkeys(("status.readyReplicas", "status.availableReplicas"), ready[key])
            annotations = annotations_of((merge.newest if key in added else merge.backup).read(key, _ONLY_METADATA))
            counts = {name: str(desired) for name in annotations if name.endswith(_DESIRED_REPLICAS)}
            if desired is not None and annotations != annotations | counts:
                edits["metadata.annotations"] = annotations | counts
            merge.edit(key, edits)

    def _fate(self, key: ParsedKey, course: Course) -> str:
        return _FATES.get(course, "left_to_operator" if key in self._operated.undecided else "keep_running")

    def _count(self, restored: Object, courses: dict[ParsedKey, Course], not_kept: int, returning: int) -> None:
        """Count a workload's pods. The controller stops those beyond the restored number of replicas."""
        ordered = sorted(courses, key=lambda key: (is_surplus(restored, self.running[key]), courses[key].value))
        fates = [self._fate(key, courses[key]) for key in ordered]
        total = len(fates) + not_kept
        fates += ["restart"] * (not_kept if restored else 0)
        if isinstance(replicas := dig(restored, "spec", "replicas"), int):
            fates = fates[:replicas]
        self.fates.update(fates)
        self.fates["stop"] += total - len(fates)
        self.fates["come_back"] += max(returning - fates.count("restart"), 0)
        self.outdated.update(key for key, course in courses.items() if course is not Course.KEEPS)
        for key, course in courses.items():
            if replicas == 0 or course is Course.RECREATES or is_surplus(restored, self.running[key]):
                self.stopping.add(key)
            elif course is Course.ROLLS_BACK and stops_first(restored):
                self.in_turn.add(key)
