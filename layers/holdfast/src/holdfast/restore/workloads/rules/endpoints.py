"""Point each Service at the pods that keep running. kube-proxy reads these records long before a controller starts."""

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.owners import reparenting
from holdfast.restore.workloads.rules.pod_facts import Pod, Pods
from holdfast.restore.workloads.rules.records import METADATA, Records, SnapshotMerge, effective_edits, labels_of

_ONLY_METADATA = {**METADATA, "EndpointSlice": {"metadata"}}
_MANAGER, _CONTROLLER = "endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io"


@dataclass
class _Targets:
    """One state's records for a Service, with the edits that leave only the `count` valid endpoints."""

    edits: dict[ParsedKey, Edits] = field(default_factory=dict)
    count: int = 0
    ports: set[tuple[object, ...]] = field(default_factory=set)


class ChangedSelectors:
    """The Services whose selector goes back, as after an upgrade of a chart that renamed its labels."""

    def __init__(self, merge: SnapshotMerge) -> None:
        self._by_namespace = defaultdict[str, list[tuple[Object, Object]]](list)
        for key in filter(merge.differs, merge.backup.keys_of("services")):
            old, new = (dig(each.read(key), "spec", "selector") for each in (merge.backup, merge.newest))
            if old and new and old != new:
                self._by_namespace[key.namespace].append((old, new))

    def labels_for(self, pod: Pod, workload: Object) -> dict[str, str]:
        """Return the labels that keep a pod in each Service that selects it now, and will select its successor."""
        labels, successors = dict(pod.labels), labels_of(dig(workload, "spec", "template") or {})
        for old, new in self._by_namespace[pod.key.namespace]:
            if new.items() <= pod.labels.items() and old.items() <= successors.items():
                labels |= old
        return labels


def select_endpoints(merge: SnapshotMerge, running: Pods, operated: Collection[ParsedKey] = ()) -> None:
    """A Service without a selector keeps the endpoints that name running pods. People wrote any others.

    `operated` are the records that the backup has already taken from the newest state.
    """
    changed = {
        key.namespace for key in (*merge.changes, *operated) if key.resource in ("pods", "services", "endpoints")
    }
    changed |= {key.namespace for key in filter(merge.differs, merge.keys_of("endpoints"))}
    _keep_steered_selectors(merge, running)
    for resource in kinds_with(Role.ENDPOINTS):
        before, now = (_by_service(each, resource, changed) for each in (merge.backup, merge.newest))
        for key in (each for each in merge.backup.keys_of("services") if each.namespace in changed):
            selector = dig(merge.read(key), "spec", "selector") or {}
            old, new = (
                [name for name, is_derived in each[key] if is_derived or not selector] for each in (before, now)
            )
            if not selector:
                _select_written(merge, key, old, new, running)
                continue
            restored, kept = (
                _targets(merge.backup, old, selector, running),
                _targets(merge.newest, new, selector, running),
            )
            if _is_better(kept, restored):
                for each in restored.edits.keys() - kept.edits.keys():
                    merge.drop(each)
                for each, edits in kept.edits.items():
                    merge.keep(each, {**edits, **reparenting(merge, each)})
            else:
                for each, edits in restored.edits.items():
                    merge.restore(each, edits)


def _is_better(kept: _Targets, restored: _Targets) -> bool:
    """If one slice replaces another, kube-proxy sees the deletion first, and rejects requests for a second."""
    if kept.count != restored.count:
        return kept.count > restored.count
    would_be_replaced = bool(kept.edits.keys() - restored.edits.keys())
    return would_be_replaced and kept.count > 0 and kept.ports == restored.ports


def _select_written(
    merge: SnapshotMerge, service: ParsedKey, old: list[ParsedKey], new: list[ParsedKey], running: Pods
) -> None:
    """The slices that mirror a kept lock are kept too, even if it has been released."""
    lock = merge.version(service._replace(resource="endpoints"))
    is_kept = lock is not None and lock.source is merge.newest
    if not (is_kept or _targets(merge.newest, new, {}, running).count):
        return
    if dig(merge.newest.read(service), "spec", "selector"):
        return
    for key in {*old, *new}.difference(merge.changes):
        merge.keep(key, reparenting(merge, key))


def _keep_steered_selectors(merge: SnapshotMerge, running: Pods) -> None:
    """An operator may point a Service at its leader or its active revision, by a label that no template has."""
    by_namespace = defaultdict[str, list[Pod]](list)
    for pod in running.values():
        by_namespace[pod.key.namespace].append(pod)
    for key in filter(merge.differs, merge.backup.keys_of("services")):
        old, new = (dig(each.read(key), "spec", "selector") or {} for each in (merge.backup, merge.newest))
        pods = by_namespace[key.namespace] if old != new and old.keys() == new.keys() else []
        selected = next((pod for pod in pods if new.items() <= pod.labels.items()), None)
        if selected is None:
            continue
        changed = {name for name in new if new[name] != old[name]}
        is_leader = all(new[name] == selected.key.name for name in changed)
        is_revision = all(name.endswith("-hash") for name in changed)
        has_former_pods = any(old.items() <= pod.labels.items() for pod in pods)
        if is_leader or (is_revision and not has_former_pods):
            merge.restore(key, {"spec.selector": new})


def _by_service(
    records: Records, resource: str, namespaces: set[str]
) -> defaultdict[ParsedKey, list[tuple[ParsedKey, bool]]]:
    """Each record comes with whether a controller derives it from the Service's selector, if there is one."""
    found = defaultdict[ParsedKey, list[tuple[ParsedKey, bool]]](list)
    for key in (each for each in records.keys_of(resource) if each.namespace in namespaces):
        if resource == "endpoints":
            found[key._replace(resource="services")].append((key, True))
        else:
            labels = labels_of(records.read(key, _ONLY_METADATA))
            service = ParsedKey("services", key.namespace, labels.get("kubernetes.io/service-name", ""))
            found[service].append((key, labels.get(_MANAGER) == _CONTROLLER))
    return found


def _targets(records: Records, keys: list[ParsedKey], selector: dict[str, str], running: Pods) -> _Targets:
    targets = _Targets()

    def valid(parent: Object, name: str) -> list[Object]:
        found = [each for each in entries(parent, name) if _is_valid(each, selector, running)]
        targets.count += sum(
            name != "notReadyAddresses" and dig(each, "conditions", "ready") is not False for each in found
        )
        return found

    for key in keys:
        obj = records.read(key)
        targets.ports |= {(port.get("name"), port.get("port"), port.get("protocol")) for port in entries(obj, "ports")}
        subsets = []
        for subset in entries(obj, "subsets"):
            addresses = {name: valid(subset, name) for name in ("addresses", "notReadyAddresses") if name in subset}
            subsets += [subset | addresses] if any(addresses.values()) else []
        targets.edits[key] = effective_edits(obj, {"endpoints": valid(obj, "endpoints"), "subsets": subsets})
    return targets


def _is_valid(endpoint: Object, selector: dict[str, str], running: Pods) -> bool:
    target = endpoint.get("targetRef") or {}
    pod = running.get(ParsedKey("pods", target.get("namespace", ""), target.get("name", "")))
    if pod is None or pod.uid != target.get("uid") or not selector.items() <= pod.labels.items():
        return False
    address = endpoint.get("ip") or next(iter(endpoint.get("addresses") or ()), "")
    is_second_family = (":" in address) != (":" in pod.address)
    return address == pod.address or is_second_family
