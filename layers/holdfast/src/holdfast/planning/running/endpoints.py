"""Point each Service at the pods that keep running. kube-proxy reads these records long before a controller starts."""

from collections import defaultdict
from dataclasses import dataclass, field

from holdfast.objects.editing import Edits
from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.manifest import Object, dig
from holdfast.planning.object_restore.workloads import entries
from holdfast.planning.running.kinds import Role, kinds_with
from holdfast.planning.running.pod_facts import Pod, Pods
from holdfast.planning.running.records import METADATA, Mix, Records, effective_edits, labels_of, uid_of

_ONLY_METADATA = {**METADATA, "EndpointSlice": {"metadata"}}
_MANAGER, _CONTROLLER = "endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io"


@dataclass
class _Targets:
    """One state's records for a Service, with the edits that leave only the `count` valid endpoints."""

    edits: dict[ParsedKey, Edits] = field(default_factory=dict)
    count: int = 0


class ChangedSelectors:
    """The Services whose selector goes back, as after an upgrade of a chart that renamed its labels."""

    def __init__(self, mix: Mix) -> None:
        self._by_namespace = defaultdict[str, list[tuple[Object, Object]]](list)
        for key in filter(mix.differs, mix.backup.keys_of("services")):
            old, new = (dig(each.read(key), "spec", "selector") for each in (mix.backup, mix.newest))
            if old and new and old != new:
                self._by_namespace[key.namespace].append((old, new))

    def labels_for(self, pod: Pod, workload: Object) -> dict[str, str]:
        """Return the labels that keep a pod in each Service that selects it now, and will select its successor."""
        labels, successors = dict(pod.labels), labels_of(dig(workload, "spec", "template") or {})
        for old, new in self._by_namespace[pod.key.namespace]:
            if new.items() <= pod.labels.items() and old.items() <= successors.items():
                labels |= old
        return labels


def select_endpoints(mix: Mix, running: Pods) -> None:
    """A Service without a selector has endpoints that people wrote, so those are restored."""
    changed = {key.namespace for key in mix.changes if key.resource == "pods"}
    for resource in kinds_with(Role.ENDPOINTS):
        before, now = (_by_service(each, resource, changed) for each in (mix.backup, mix.newest))
        for key in mix.backup.keys_of("services"):
            service = mix.backup.read(key) if key.namespace in changed else {}
            if not (selector := dig(service, "spec", "selector")):
                continue
            restored = _targets(mix.backup, before[key], selector, running)
            is_same_service = uid_of(mix.newest.read(key)) == uid_of(service)
            kept = _targets(mix.newest, now[key] if is_same_service else [], selector, running)
            if kept.count > restored.count:
                for each in restored.edits.keys() - kept.edits.keys():
                    mix.drop(each)
                for each, edits in kept.edits.items():
                    mix.keep(each, edits)
            else:
                for each, edits in restored.edits.items():
                    mix.restore(each, edits)


def _by_service(records: Records, resource: str, namespaces: set[str]) -> defaultdict[ParsedKey, list[ParsedKey]]:
    found = defaultdict[ParsedKey, list[ParsedKey]](list)
    for key in (each for each in records.keys_of(resource) if each.namespace in namespaces):
        if resource == "endpoints":
            found[key._replace(resource="services")].append(key)
        elif (labels := labels_of(records.read(key, _ONLY_METADATA))).get(_MANAGER) == _CONTROLLER:
            found[ParsedKey("services", key.namespace, labels.get("kubernetes.io/service-name", ""))].append(key)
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
