"""The reasons to restore exactly, although a newer state is known.

A restore is exact in these cases, and its plan gives the reason:

- No newer state is known. Every pod that has been replaced since the backup then stops at once, and the plan cannot
  name their Services. The continuous log provides a newer state when the control plane is lost.
- OpenShift, Rancher or `gkectl` does the restore, or the datastore is SQLite.
- The newer state has another Kubernetes release or encryption key, or its pods are encrypted or damaged.
- The network plugin's definitions or pools have changed, or its allocations were deleted.
- Records have changed that seem to belong to another allocator of addresses. Holdfast recognizes one by the name of its
  kind, so use `--exact` if your network plugin stores addresses under an unusual name.
- The database is larger than 4 GiB, or has more than 150,000 pods or 1.2 million objects of the kinds that the
  selection reads, or the work takes more than four minutes. Very large clusters come close to that.
"""

import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network

from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, ParsedKey
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import DEFINITIONS, is_terminating
from holdfast.restore.workloads.rules.kinds import KINDS, POOLS, Role, kinds_with
from holdfast.restore.workloads.rules.nodes import read_nodes
from holdfast.restore.workloads.rules.pod_facts import Pods
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, uid_of

# Plurals that suggest an allocator of addresses, such as Kube-OVN's ips or Spiderpool's spiderippools.
_ALLOCATOR = re.compile(r"^ips$|ipam|ip(pool|reserv|alloc|claim|instance|block)|podeni|addressblock|nodenetworkconfig")
# These groups are in the table, or assign addresses to machines.
_KNOWN_GROUPS = ("projectcalico.org", "cilium.io", "cluster.x-k8s.io", "metal3.io")
# Such a kind counts as an allocator only if it has the address of a newer pod.
_NETWORKING = re.compile(r"(^|\.)ip|addr|alloc|lease|cni|subnet")
_ADDRESS = re.compile(rb"[0-9a-f]*[.:][0-9a-f.:]{4,}")
_RELEASE = re.compile(r":(v\d+\.\d+\.\d+)")


def find_doubts(merge: SnapshotMerge, before: Pods, now: Pods) -> Iterator[str]:
    if is_other_cluster(merge):
        yield "the newer state is of an emptied or different cluster"
    if not merge.newest.encryption_keys <= merge.backup.encryption_keys:
        yield "the newer state has another encryption key"
    yield from _other_release(merge, before, now)
    yield from _changed_allocators(merge)
    yield from _lost_allocations(merge, now)
    yield from _unknown_allocators(merge, before, now)


def is_other_cluster(merge: SnapshotMerge) -> bool:
    system = ParsedKey("namespaces", "", SYSTEM_NAMESPACE)
    return uid_of(merge.backup.read(system)) != uid_of(merge.newest.read(system))


def _other_release(merge: SnapshotMerge, before: Pods, now: Pods) -> Iterator[str]:
    """Where the API servers are no pods, the kubelets are upgraded with them."""
    old, new = _api_releases(before), _api_releases(now)
    if not (old and new):
        old, new = _kubelet_releases(merge.backup), _kubelet_releases(merge.newest)
    if old and new - old:
        yield f"the newer state has Kubernetes {max(new - old)}, and the backup {max(old)}"


def _api_releases(pods: Pods) -> set[str]:
    servers = (pod for pod in pods.values() if pod.is_static and pod.labels.get("component") == "kube-apiserver")
    return {release for pod in servers for image in pod.images for release in _RELEASE.findall(image)}


def _kubelet_releases(records: Records) -> set[str]:
    return set(
        filter(None, (dig(each, "status", "nodeInfo", "kubeletVersion") for each in read_nodes(records).values()))
    )


def _changed_allocators(merge: SnapshotMerge) -> Iterator[str]:
    for resource in kinds_with(Role.OF_NODE, Role.OF_POD, Role.ALLOCATION):
        if merge.keys_of(resource) and is_redefined(merge, resource):
            yield f"{resource} was installed, removed or upgraded after the backup"
    for resource in POOLS:
        for key in merge.newest.keys_of(resource):
            if key not in merge.backup:
                yield f"the backup lacks the address pool {key.name}"


def is_redefined(merge: SnapshotMerge, resource: str) -> bool:
    """Return whether the backup's definition of a custom resource may not fit the newest state's objects."""
    key = ParsedKey(DEFINITIONS, "", resource)
    return merge.differs(key) and _definition(merge.backup, key) != _definition(merge.newest, key)


def _definition(records: Records, key: ParsedKey) -> tuple[object, ...]:
    definition = records.read(key)
    stored = [each.get("name") for each in entries(definition, "spec", "versions") if each.get("storage")]
    return uid_of(definition), is_terminating(definition), stored


def _lost_allocations(merge: SnapshotMerge, now: Pods) -> Iterator[str]:
    """The deletion of the allocations may be the very accident that the restore is to undo."""
    addresses = [ip_address(pod.address) for pod in now.values() if pod.is_active and pod.has_own_address]
    for resource in kinds_with(Role.ALLOCATION) if addresses else ():
        deleted = [key for key in merge.backup.keys_of(resource) if key not in merge.newest]
        is_lost = bool(deleted) and not merge.newest.keys_of(resource)
        if resource.startswith("ipamblocks."):
            blocks = {ip_network(merge.backup.read(key)["spec"]["cidr"]) for key in deleted}
            sizes = {(block.version, block.prefixlen) for block in blocks}
            used = (
                ip_network((each, size), strict=False)
                for version, size in sizes
                for each in addresses
                if each.version == version
            )
            is_lost = not blocks.isdisjoint(used)
        if is_lost:
            yield f"{resource} were deleted while pods still had addresses"


def _unknown_allocators(merge: SnapshotMerge, before: Pods, now: Pods) -> Iterator[str]:
    """An allocator whose records have not changed is the same in both states, whatever it is."""
    known = {pod.uid for pod in before.values()}
    addresses = {pod.address.encode() for pod in now.values() if pod.has_own_address and pod.uid not in known}
    for resource in sorted((merge.backup.resources | merge.newest.resources) - KINDS.keys()):
        plural, _, group = resource.partition(".")
        if (
            not group
            or group.endswith(_KNOWN_GROUPS)
            or not (_ALLOCATOR.search(plural) or _NETWORKING.search(resource))
        ):
            continue
        changed = list(filter(merge.differs, merge.keys_of(resource)))
        values = (merge.newest.value(key) for key in changed if key in merge.newest and _NETWORKING.search(resource))
        if (changed and _ALLOCATOR.search(plural)) or any(
            addresses.intersection(_ADDRESS.findall(each)) for each in values
        ):
            yield f"{resource} may allocate the pods' addresses, and Holdfast does not know that kind"
