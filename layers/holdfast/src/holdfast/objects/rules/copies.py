"""Turn objects into copies for another namespace or cluster. A copy takes no volume or address from its original.

How each part of a copy is treated:

- claims: Get new, empty volumes, without their `dataSource`; create one yourself if no provisioner does. A workload
  that writes to a disk or NFS share without a claim is blocked.
- addresses: External and load balancer IPs are dropped. In the same cluster, so are cluster IPs, node ports and host
  ports.
- RBAC subjects, namespace selectors of network policies: Follow the new namespace. A ClusterRoleBinding is copied as
  `NAME-NEW`, and grants nothing to its other subjects.
- Helm releases: Move with the namespace. In the same cluster, the copy omits the release's objects outside the
  namespace, so `helm uninstall` leaves the original's alone.
- target group bindings, node claims and machines, external-dns, cloud resources of Crossplane, ACK, Config Connector
  and Azure Service Operator: Held back, because they would take over what the original uses. See `--source-gone`.
"""

import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Any

from holdfast.models.object_restore import ObjectRequest
from holdfast.objects.rules.candidates import DAMAGED, Candidate, Obstacle
from holdfast.objects.rules.dependencies import (
    BINDINGS,
    GROUP_PREFIX,
    USER_PREFIX,
    Account,
    account_of,
    accounts_of,
    describe_grant,
    subjects_among,
)
from holdfast.objects.rules.helm_release import is_release, move_release
from holdfast.objects.rules.manifest import (
    LAST_APPLIED,
    Object,
    clone,
    dig,
    group_kind,
    json_object,
    manifest_of,
)
from holdfast.objects.rules.workloads import claim_specs, entries, pod_spec

_NAME_LABEL = "kubernetes.io/metadata.name"
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
# Annotations with which load balancer controllers are asked for a certain address.
_ADDRESS_ANNOTATIONS = (
    "io.cilium/lb-ipam-ips",
    "kube-vip.io/loadbalancerIPs",
    "lbipam.cilium.io/ips",
    "loadbalancer.openstack.org/load-balancer-id",
    "metallb.io/loadBalancerIPs",
    "metallb.universe.tf/loadBalancerIPs",
    "networking.gke.io/load-balancer-ip-addresses",
    "projectcalico.org/loadBalancerIPs",
    "service.beta.kubernetes.io/aws-load-balancer-eip-allocations",
    "service.beta.kubernetes.io/aws-load-balancer-private-ipv4-addresses",
    "service.beta.kubernetes.io/azure-load-balancer-ipv4",
    "service.beta.kubernetes.io/azure-load-balancer-ipv6",
    "service.beta.kubernetes.io/azure-pip-name",
)
# Volume sources with which a pod names a disk or share directly, without a claim.
_DISKS = (
    *("awsElasticBlockStore", "azureDisk", "azureFile", "cephfs", "cinder", "fc", "gcePersistentDisk", "glusterfs"),
    *("iscsi", "nfs", "photonPersistentDisk", "portworxVolume", "quobyte", "rbd", "scaleIO", "vsphereVolume"),
)


def as_copies(
    candidates: Sequence[Candidate], request: ObjectRequest, accounts: Collection[Account] = ()
) -> list[Candidate]:
    """Return the candidates as they are written. Those that are restored in place are unchanged.

    `accounts` are the selected ServiceAccounts, if the candidates are only a part of the selection.
    """
    if not (request.into_namespace or request.from_cluster):
        return list(candidates)
    copier = _Copier(candidates, request, accounts)
    return [copy for each in candidates for copy in copier.copies(each)]


class _Copier:
    def __init__(self, candidates: Sequence[Candidate], request: ObjectRequest, accounts: Collection[Account]) -> None:
        self._namespaces, self._classes = request.into_namespace, request.storage_class
        self._same_cluster = request.from_cluster is None
        self._accounts = accounts or accounts_of(candidates)
        # A volume follows its claim only into another cluster, and only if the user named it.
        volumes = (each for each in candidates if each.key.resource == "persistentvolumes")
        self._moved = {each.key.name for each in volumes if each.requested_by_name and not self._same_cluster}
        self._namespaced_kinds = {each.group_kind for each in candidates if each.key.namespace}

    def copies(self, candidate: Candidate) -> Iterator[Candidate]:
        resource, namespace, name = candidate.key
        if resource == BINDINGS and candidate.is_dependency:
            yield from self._bindings(candidate)
        elif resource == "persistentvolumes" and name not in self._moved:
            is_copied = not self._same_cluster or dig(candidate.spec, "claimRef", "namespace") in self._namespaces
            yield replace(candidate, is_copy=is_copied)
        elif resource == "persistentvolumes":
            yield replace(self._copy(candidate), is_copy=False, notes=("the same disk as in the source cluster",))
        elif resource == "namespaces" and name in self._namespaces:
            yield replace(self._copy(candidate), key=candidate.key._replace(name=self._namespaces[name]))
        elif namespace in self._namespaces or (namespace and not self._same_cluster):
            yield replace(self._copy(candidate), key=candidate.key._replace(namespace=self._renamed(namespace)))
        else:
            yield candidate

    def _copy(self, candidate: Candidate) -> Candidate:
        if not candidate.stored:
            return replace(candidate, is_copy=True)
        stored, obstacle = clone(candidate.stored), candidate.obstacle
        try:
            self._rewrite(stored)
            obstacle = obstacle or _shared_disk(stored)
            if is_release(stored) and (old := candidate.key.namespace) in self._namespaces:
                move_release(stored, old, self._namespaces[old], self._namespaced_kinds if self._same_cluster else None)
        except AttributeError, LookupError, TypeError, ValueError:
            return replace(candidate, is_copy=True, obstacle=DAMAGED)
        manifest = manifest_of(stored)
        notes = (
            ["without the original's addresses and ports"]
            if _addresses(candidate.manifest) - _addresses(manifest)
            else []
        )
        return replace(
            candidate,
            stored=stored,
            manifest=manifest | {name: each for name, each in candidate.manifest.items() if name == "status"},
            obstacle=obstacle,
            is_copy=True,
            is_beside_original=self._same_cluster,
            notes=(*candidate.notes, *notes),
            original_volume=candidate.spec.get("volumeName", "") if not dig(stored, "spec", "volumeName") else "",
        )

    def _rewrite(self, obj: Object) -> None:
        metadata, spec = obj["metadata"], obj.get("spec") or {}
        annotations = metadata.get("annotations") or {}
        self._rename(metadata, "namespace")
        self._rename(annotations, "meta.helm.sh/release-namespace")
        match group_kind(obj["apiVersion"], obj["kind"]):
            case "Namespace":
                self._rename(metadata, "name")
            case "Service":
                self._release_addresses(obj)
            case "RoleBinding.rbac.authorization.k8s.io":
                obj["subjects"] = [self._subject(each) for each in entries(obj, "subjects")] or None
            case "NetworkPolicy.networking.k8s.io":
                self._follow_namespace(spec)
            case "Route.route.openshift.io" if annotations.pop("openshift.io/host.generated", None) == "true":
                spec.pop("host", None)
            case "PersistentVolume":
                self._rename(spec.get("claimRef") or {}, "namespace")
                self._change_class(spec, "storageClassName")
            case "PersistentVolumeClaim":
                self._change_class(annotations, _CLASS_ANNOTATION)
                if spec.get("volumeName") not in self._moved:
                    # The source that once filled the volume may be gone, and provisioners refuse a selector.
                    selector = ["selector"] if spec.get("storageClassName") in self._classes else []
                    for name in ("dataSource", "dataSourceRef", *selector):
                        spec.pop(name, None)
        for claim in claim_specs(obj):
            self._change_class(claim, "storageClassName")
            if claim.get("volumeName") not in self._moved:
                claim.pop("volumeName", None)
        if self._same_cluster and not pod_spec(obj).get("hostNetwork"):
            for port in _container_ports(obj):
                port.pop("hostPort", None)
        applied = json_object(annotations.get(LAST_APPLIED, ""))
        if applied.keys() >= {"apiVersion", "kind", "metadata"} and not dig(
            applied, "metadata", "annotations", LAST_APPLIED
        ):
            self._rewrite(applied)
            annotations[LAST_APPLIED] = json.dumps(applied, separators=(",", ":"), sort_keys=True) + "\n"

    def _release_addresses(self, service: Object) -> None:
        """Remove the addresses that only one Service can have, also from the fields that its managers own."""
        spec, names = service.get("spec") or {}, ["externalIPs", "loadBalancerIP"]
        if self._same_cluster:
            names += ["healthCheckNodePort", *(() if spec.get("clusterIP") == "None" else ("clusterIP", "clusterIPs"))]
        owned = [dig(each, "fieldsV1", "f:spec") or {} for each in entries(service, "metadata", "managedFields")]
        ports = [*entries(spec, "ports"), *(port for each in owned for port in each.get("f:ports", {}).values())]
        for fields in (spec, *owned, *(ports if self._same_cluster else ())):
            for name in (*names, "nodePort"):
                fields.pop(name, None)
                fields.pop(f"f:{name}", None)
        for name in _ADDRESS_ANNOTATIONS:
            (service["metadata"].get("annotations") or {}).pop(name, None)

    def _follow_namespace(self, policy: Object) -> None:
        rules = (("ingress", "from"), ("egress", "to"))
        for peer in (peer for rule, side in rules for each in entries(policy, rule) for peer in entries(each, side)):
            self._rename(dig(peer, "namespaceSelector", "matchLabels") or {}, _NAME_LABEL)
            for each in entries(peer, "namespaceSelector", "matchExpressions"):
                if each.get("key") == _NAME_LABEL and each.get("values"):
                    each["values"] = [self._renamed(name) for name in each["values"]]

    def _bindings(self, binding: Candidate) -> Iterator[Candidate]:
        """Yield a binding for each copied namespace, and the original if a namespace keeps its name.

        A copy grants nothing to the original's other subjects.
        """
        subjects: dict[str, list[Object]] = {}
        for subject in subjects_among(binding.stored, self._accounts):
            namespace, _ = account_of(subject) or ("", "")
            subjects.setdefault(self._namespaces.get(namespace, ""), []).append(self._subject(subject))
        for namespace, each in subjects.items():
            if not namespace and self._same_cluster:
                yield binding
                continue
            key = binding.key._replace(name=f"{binding.key.name}-{namespace}") if namespace else binding.key
            metadata = {"name": key.name} if namespace else binding.stored["metadata"]
            stored = binding.stored | {"metadata": metadata, "subjects": each}
            copy = replace(binding, key=key, stored=stored, manifest=manifest_of(stored), owners=())
            is_trimmed = not namespace and each != entries(binding.stored, "subjects")
            yield replace(copy, needed_by=describe_grant(stored), is_trimmed=is_trimmed)

    def _subject(self, subject: Object) -> Object:
        namespace, account = account_of(subject) or ("", "")
        if namespace not in self._namespaces:
            return subject
        new = self._namespaces[namespace]
        if subject["kind"] == "ServiceAccount":
            return subject | {"namespace": new}
        return subject | {"name": f"{USER_PREFIX}{new}:{account}" if account else f"{GROUP_PREFIX}{new}"}

    def _renamed(self, namespace: str) -> str:
        return self._namespaces.get(namespace, namespace)

    def _rename(self, fields: Object, name: str) -> None:
        if name in fields:
            fields[name] = self._renamed(fields[name])

    def _change_class(self, fields: Object, name: str) -> None:
        if fields.get(name) in self._classes:
            fields[name] = self._classes[fields[name]]


def _container_ports(obj: Object) -> Iterator[Object]:
    for container in (*entries(pod_spec(obj), "containers"), *entries(pod_spec(obj), "initContainers")):
        yield from entries(container, "ports")


def _addresses(manifest: Object) -> set[str]:
    """Return the addresses and ports that an object asks for."""
    values: list[Any] = [each.get("hostPort") for each in _container_ports(manifest)]
    if (manifest["apiVersion"], manifest["kind"]) == ("v1", "Service"):
        values += [dig(manifest, "spec", name) for name in ("clusterIP", "externalIPs", "loadBalancerIP")]
        values += [each.get("nodePort") for each in entries(manifest, "spec", "ports")]
        values += [dig(manifest, "metadata", "annotations", name) for name in _ADDRESS_ANNOTATIONS]
    return {str(each) for each in values if each}


def _shared_disk(workload: Object) -> Obstacle | None:
    for volume in entries(pod_spec(workload), "volumes"):
        is_share = bool(
            (dig(volume, "csi", "volumeAttributes") or {}).keys() & {"server", "share", "shareName", "source"}
        )
        sources = (*_DISKS, "csi") if is_share else _DISKS
        if source := next((name for name in sources if name in volume and not dig(volume, name, "readOnly")), None):
            return Obstacle("object_unsafe", f"would write to the original's {source} volume {volume.get('name')}")
    return None
