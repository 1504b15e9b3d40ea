"""Lend an outdated pod the permissions that it got after the backup, until it has been replaced.

A later RoleBinding in the pod's namespace stays for that pod's account alone, with its Role if that is later too. The
pods become their owners, so the garbage collector deletes them with the last one. Nothing can end any other permission
with a pod, so it goes back at once, and the plan names the Services of the pods that lose it.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cache, partial

from holdfast.common.text.name_lists import summarize
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.access import BINDINGS, ROLES, allows_more
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.interruptions import services_of
from holdfast.restore.workloads.rules.pod_facts import Pod
from holdfast.restore.workloads.rules.records import SnapshotMerge


def select_permissions(merge: SnapshotMerge, outdated: Collection[Pod]) -> Iterator[Effect]:
    """Keep what can be lent to the `outdated` pods, and yield what the plan must name."""
    users = defaultdict[ParsedKey, list[Pod]](list)
    for pod in outdated:
        for key in (each for each in pod.needs if each.resource == "serviceaccounts"):
            users[key].append(pod)
    has_grown = cache(partial(_has_grown, merge))
    borrowers, losers = defaultdict[ParsedKey, dict[str, Pod]](dict), dict[ParsedKey, Pod]()
    for key, binding in _bindings(merge) if users else ():
        role, accounts = _role_of(key, binding), [each for each in _accounts(key, binding) if each in users]
        old = merge.backup.read(key) if accounts else {}
        if old and _role_of(key, old) == role and not has_grown(role):
            accounts = [each for each in accounts if each not in _accounts(key, old)]
        pods = {pod.uid: pod for each in accounts for pod in users[each]}
        is_later_role = role.resource == "roles" and role not in merge.backup and role in merge.newest
        is_local = all(each.namespace == key.namespace for each in accounts)
        if pods and not old and is_local and (is_later_role or not has_grown(role)):
            subjects = [{"kind": "ServiceAccount", "namespace": each.namespace, "name": each.name} for each in accounts]
            merge.keep(key, {"subjects": subjects, **_owned_by(pods.values())})
            if is_later_role:
                borrowers[role] |= pods
            yield Effect("permission_kept", f"RoleBinding {key.namespace}/{key.name} (until its pods are replaced)")
        else:
            losers |= {pod.key: pod for pod in pods.values()}
    for role, pods in borrowers.items():
        merge.keep(role, _owned_by(pods.values()))
    services = services_of(merge, losers.values())
    yield from (Effect("permission_lost", f"Service {key.namespace}/{key.name}") for key in services)
    if others := losers.keys() - {key for keys in services.values() for key in keys}:
        yield Effect("permission_lost", f"pods {summarize(f'{key.namespace}/{key.name}' for key in others)}")


def _bindings(merge: SnapshotMerge) -> Iterator[tuple[ParsedKey, Object]]:
    """Yield the newest bindings that may grant more than the backup's. All are read only if a role has changed."""
    has_changed_roles = any(merge.differs(key) for each in ROLES for key in merge.newest.keys_of(each))
    for key in (key for each in BINDINGS for key in merge.newest.keys_of(each)):
        if (has_changed_roles or merge.differs(key)) and merge.newest.is_readable(key):
            yield key, merge.newest.read(key)


def _has_grown(merge: SnapshotMerge, role: ParsedKey) -> bool:
    return merge.differs(role) and allows_more(merge.newest.read(role), merge.backup.read(role))


def _role_of(key: ParsedKey, binding: Object) -> ParsedKey:
    name = dig(binding, "roleRef", "name")
    is_local = dig(binding, "roleRef", "kind") == "Role"
    return ParsedKey("roles", key.namespace, name) if is_local else ParsedKey("clusterroles", "", name)


def _accounts(key: ParsedKey, binding: Object) -> list[ParsedKey]:
    accounts = (each for each in entries(binding, "subjects") if each.get("kind") == "ServiceAccount")
    return [ParsedKey("serviceaccounts", each.get("namespace") or key.namespace, each["name"]) for each in accounts]


def _owned_by(pods: Collection[Pod]) -> Object:
    owners = [{"apiVersion": "v1", "kind": "Pod", "name": pod.key.name, "uid": pod.uid} for pod in pods]
    return {"metadata.ownerReferences": owners}
