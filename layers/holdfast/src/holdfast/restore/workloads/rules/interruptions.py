"""Name the Services that will fail, regardless of which controller manages their pods."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.pod_facts import Pod, Pods
from holdfast.restore.workloads.rules.records import SnapshotMerge


class _Labelled:
    """Finds pods by a selector, without comparing each Service with each pod."""

    def __init__(self, pods: Collection[Pod]) -> None:
        self._by_label = defaultdict[tuple[str, str, str], list[Pod]](list)
        for pod in pods:
            for name, value in pod.labels.items():
                self._by_label[pod.key.namespace, name, value].append(pod)

    def select(self, namespace: str, selector: dict[str, str]) -> list[ParsedKey]:
        candidates = min((self._by_label.get((namespace, *each), []) for each in selector.items()), key=len)
        return [pod.key for pod in candidates if selector.items() <= pod.labels.items()]


def interrupted_services(
    merge: SnapshotMerge, now: Pods, staying: Pods, in_turn: Collection[ParsedKey] = ()
) -> Iterator[Effect]:
    """Yield the backup's Services that serve in the newest state, and will have a time without any endpoint.

    `staying` are the pods that run until they have a successor. Those `in_turn` stop before that, but one at a time.
    """
    ready = {key: pod for key, pod in now.items() if pod.is_active and pod.is_ready}
    serving = {key: pod for key, pod in staying.items() if key in ready}
    changed = [key for key, pod in ready.items() if key in in_turn or key not in serving or serving[key] != pod]
    namespaces = {key.namespace for key in changed}
    before, after = _Labelled(ready.values()), _Labelled(serving.values())
    for key in merge.backup.keys_of("services"):
        if key.namespace not in namespaces and not merge.differs(key):
            continue
        endpoints = key._replace(resource="endpoints")
        spec = merge.read(key).get("spec") or {}
        new, restored = dig(merge.newest.read(key), "spec", "selector"), spec.get("selector")
        served = before.select(key.namespace, new) if new else _targets(merge.newest.read(endpoints), ready)
        remaining = after.select(key.namespace, restored) if restored else _targets(merge.read(endpoints), serving)
        is_external = not restored and not remaining and _has_other_targets(merge.read(endpoints))
        # With a local traffic policy, a Node's clients have only that Node's pod.
        is_local = "Local" in (spec.get("internalTrafficPolicy"), spec.get("externalTrafficPolicy"))
        per_place = Counter(serving[each].node if is_local else "" for each in remaining)
        lone = (each for each in remaining if per_place[serving[each].node if is_local else ""] == 1)
        if served and not is_external and (not remaining or any(each in in_turn for each in lone)):
            yield Effect("service_interrupted", f"{key.namespace}/{key.name}")


def vanishing_services(merge: SnapshotMerge) -> Iterator[Effect]:
    """Yield the later Services. Those of a later namespace are named with it."""
    for key in merge.newest.keys_of("services"):
        if merge.version(key) is None and merge.has_namespace(key.namespace):
            yield Effect("service_vanishes", f"{key.namespace}/{key.name}")


def retargeted_services(merge: SnapshotMerge, outdated: Collection[Pod]) -> Iterator[Effect]:
    """Yield the Services whose target port goes back before their pods do."""
    changed = (key for key in merge.backup.keys_of("services") if merge.differs(key) and key in merge.newest)
    retargeted = {key for key in changed if _target_ports(merge.read(key)) - _target_ports(merge.newest.read(key))}
    for key in sorted(retargeted & services_of(merge, outdated).keys()) if retargeted else ():
        yield Effect("service_moves", f"{key.namespace}/{key.name} gets its former target port before its pods do")


def _target_ports(service: Object) -> set[object]:
    return {each.get("targetPort") or each.get("port") for each in entries(service, "spec", "ports")}


def services_of(merge: SnapshotMerge, pods: Collection[Pod]) -> dict[ParsedKey, list[ParsedKey]]:
    """Return the restored Services that select any of these pods, with those pods."""
    labelled, namespaces = _Labelled(pods), {pod.key.namespace for pod in pods}
    keys = (key for key in merge.backup.keys_of("services") if key.namespace in namespaces)
    selectors = ((key, dig(merge.read(key), "spec", "selector")) for key in keys)
    return {key: found for key, each in selectors if each and (found := labelled.select(key.namespace, each))}


def _addresses(endpoints: Object) -> list[Object]:
    return [each for subset in entries(endpoints, "subsets") for each in entries(subset, "addresses")]


def _targets(endpoints: Object, pods: Pods) -> list[ParsedKey]:
    references = (each.get("targetRef") or {} for each in _addresses(endpoints))
    found = (
        (pods.get(ParsedKey("pods", each.get("namespace", ""), each.get("name", ""))), each) for each in references
    )
    return list({pod.key for pod, reference in found if pod and pod.uid == reference.get("uid")})


def _has_other_targets(endpoints: Object) -> bool:
    return any(not each.get("targetRef") for each in _addresses(endpoints))
