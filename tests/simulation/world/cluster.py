"""A simulated Kubernetes cluster: its hosts, the etcd data on each, and what its users write."""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal
from uuid import UUID

from simulation.model import ClusterModel, count_lasting
from simulation.story import Setup
from simulation.world.etcd import Etcd, resource_of
from simulation.world.keys import Keys, keys_of, machine_records

# How Holdfast reaches a cluster: with commands on its nodes, through etcd's port, or through the Kubernetes API.
type Access = Literal["ssh", "etcd", "api"]

API, ETCD = "kube-apiserver", "etcd"
PODS = (ETCD, API, "kube-controller-manager", "kube-scheduler")
# A cluster in normal use has this many objects, besides those of a new installation.
USUAL_OBJECTS = 36
_KINDS = {"namespaces": "Namespace", "configmaps": "ConfigMap", "secrets": "Secret", "carts": "Cart", "events": "Event"}
_KINDS |= {"leases": "Lease"}
_INSTALLED = ("namespaces/kube-system", "namespaces/default", "configmaps/kube-system/kubeadm-config")


@dataclass
class Host:
    """`aside` maps each stopped pod to the run that moved its manifest. `work` has each run's files.

    `prepared` has the files that a run has built before its approval, and not taken over yet. A host that
    has rebooted without its kubelet runs no pod, whatever its data.
    """

    name: str
    data: Etcd | None = None
    crashed: bool = False
    has_kubelet: bool = True
    encryption_keys: tuple[str, ...] = ()
    keys: Keys | None = None
    aside: dict[str, str] = field(default_factory=dict)
    work: dict[str, "RunFolder"] = field(default_factory=dict)
    prepared: dict[str, "RunFolder"] = field(default_factory=dict)

    def runs(self, pod: str) -> bool:
        return pod not in self.aside and self.data is not None and not self.crashed and self.has_kubelet


@dataclass
class RunFolder:
    """What a restore keeps on a host."""

    snapshot: bytes = b""
    new: Etcd | None = None
    built_with: tuple[str, ...] = ()  # the values that `new` depends on
    swapped: bool = False
    bundle_keys: tuple[str, ...] | None = None
    old_keys: tuple[str, ...] | None = None
    bundle_pki: Keys | None = None
    old_pki: Keys | None = None


class Cluster:
    """Every change of the data is reported to `model`.

    `installations` has the number of each certificate authority that it has had. `rejoined` pairs a published authority
    with one that the workers have joined in its place.
    """

    def __init__(self, model: ClusterModel, access: Access, setup: Setup, clock: Callable[[], datetime]) -> None:
        self.id, self.model, self.access, self._clock = model.id, model, access, clock
        self._has_uids, hosts = setup.uids, setup.hosts if access == "ssh" else 1
        self.hosts = {f"n{number}": Host(f"n{number}") for number in range(1, hosts + 1)}
        self.unlistable: set[str] = set()
        self._serial = 0
        self.has_keys = setup.keys and access == "ssh"
        self.installations: dict[str, int] = {}
        self.rejoined: set[tuple[str, str]] = set()
        self.install(self.hosts, "etcd-cluster")
        self.fill(USUAL_OBJECTS)

    @property
    def etcd(self) -> Etcd | None:
        """The etcd that has a quorum."""
        running = [host.data for host in self.hosts.values() if host.data and host.runs(ETCD)]
        return next((each for each in running if 2 * running.count(each) > len(each.members)), None)

    @property
    def is_serving(self) -> bool:
        """Whether clients can write."""
        etcd = self.etcd
        return etcd is not None and any(host.runs(API) and host.data is etcd for host in self.hosts.values())

    @property
    def is_whole(self) -> bool:
        return all(host.data is self.etcd and all(map(host.runs, PODS)) for host in self.hosts.values())

    @property
    def objects(self) -> list[str]:
        """The keys that users wrote, oldest first."""
        assert self.etcd
        return [key for key in self.etcd.keys if "/shop/" in key]

    def install(self, members: Iterable[str], token: str, *, new_keys: bool = True) -> None:
        """Start an empty etcd on these hosts. The others have no data."""
        etcd = Etcd(tuple(members), token)
        self.replace_data(etcd)
        if new_keys:
            self.set_encryption_keys(self.new_key())
        for key in _INSTALLED:
            etcd.write(f"/registry/{key}", self._value(f"/registry/{key}"), self._clock())
        if self.has_keys:
            self._record_machines(etcd, new_keys=new_keys)
        self.model.installed(etcd, self._clock())

    def _record_machines(self, etcd: Etcd, *, new_keys: bool) -> None:
        keys = self.hosts["n1"].keys
        if new_keys or keys is None:
            keys = keys_of(len(self.installations))
            self.installations[keys.certificate] = len(self.installations)
        self.set_keys(keys)
        for name in etcd.members:
            for key, value in machine_records(name, keys).items():
                etcd.write(key, value, self._clock())

    def set_keys(self, keys: Keys | None) -> None:
        for host in self.hosts.values():
            host.keys = keys

    def replace_data(self, etcd: Etcd) -> None:
        for host in self.hosts.values():
            host.data, host.crashed = etcd if host.name in etcd.members else None, False

    def new_key(self) -> str:
        self._serial += 1
        return f"key{self._serial}"

    def set_encryption_keys(self, *names: str) -> None:
        for host in self.hosts.values():
            host.encryption_keys = names

    def write(
        self, puts: Iterable[str] = (), deletions: Iterable[str] = (), *, is_loss: bool = False, is_meant: bool = False
    ) -> None:
        etcd, now = self.etcd, self._clock()
        assert etcd
        before = etcd.revision
        for key in deletions:
            etcd.write(key, None, now)
        for key in puts:
            etcd.write(key, self._value(key), now)
        if etcd.revision > before:
            self.model.wrote(etcd, now, is_loss=is_loss, is_meant=is_meant)

    def churn(self) -> None:
        """Update one object, and replace another with a new one of its kind."""
        oldest = self.objects[:1]
        replacements = [self._new_name(resource_of(key)) for key in oldest]
        self.write(["/registry/namespaces/default", *replacements], oldest)

    def fill(self, objects: int) -> None:
        resources = ("secrets", "configmaps", "carts" if self.access == "api" else "configmaps")
        self.write([self._new_name(resources[number % 3]) for number in range(objects - len(self.objects))])

    def keys_in(self, namespace: str) -> list[str]:
        assert self.etcd
        return [key for key in self.etcd.keys if f"/{namespace}/" in key]

    def create(self, resource: str, namespace: str, count: int) -> None:
        self.write([self._new_name(resource, namespace) for _ in range(count)])

    def delete_on_purpose(self, keys: list[str]) -> None:
        """It is a mass deletion if it leaves less than half of the most lasting objects that the cluster has had."""
        assert self.etcd
        lost = count_lasting(keys)
        is_loss = lost > 0 and 2 * (count_lasting(self.etcd.keys) - lost) < self.model.peak
        self.write(deletions=keys, is_loss=is_loss, is_meant=True)

    def _new_name(self, resource: str, namespace: str = "shop") -> str:
        self._serial += 1
        return f"/registry/{resource}/{namespace}/item-{self._serial}"

    def _value(self, key: str) -> bytes:
        self._serial += 1
        _, _, resource, *namespace, name = key.split("/")
        if resource == "secrets" and self.access == "ssh" and not self.has_keys:
            return f"k8s:enc:aescbc:v1:{self.hosts['n1'].encryption_keys[0]}:{self._serial}".encode()
        before = self.etcd.keys.get(key) if self.etcd else None
        if before and b'"uid"' not in before.data:  # a machine's record
            return before.data
        new_uid = str(UUID(int=self._serial)) if self._has_uids else f"unreadable-{self._serial}"
        uid = json.loads(before.data)["metadata"]["uid"] if before else new_uid
        metadata = {"name": name, "uid": uid, "labels": {"write": str(self._serial)}}
        metadata |= {"namespace": namespace[0]} if namespace else {}
        if self.has_keys:
            created = json.loads(before.data)["metadata"]["creationTimestamp"] if before else f"{self._clock():%FT%TZ}"
            metadata["creationTimestamp"] = created
        version = "shop.example/v1" if resource == "carts" else "v1"
        return json.dumps({"apiVersion": version, "kind": _KINDS[resource], "metadata": metadata}).encode()
