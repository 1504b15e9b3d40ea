"""Observations of any OpenShift release before a restore, and a backup taken on m1.

Hosts m1, m2, ... are master-1.prod.example and so on in Kubernetes.
"""

from dataclasses import dataclass, replace
from typing import Any

from builders import restore_shapes
from builders.etcd_facts import endpoint, etcd_facts, member, status
from builders.node_facts import TOOLS
from builders.restore_shapes import BACKUP, GIB, Shape
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import ApiServerLayout, EtcdLayout, NodeSurvey
from holdfast.models.openshift import Generation, OpenShiftCluster, OpenShiftHost, OpenShiftView
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

CERTS = "/etc/kubernetes/static-pod-resources/etcd-certs"
_BASE_SCRIPTS = ("cluster-backup.sh", "cluster-restore.sh")
_SCRIPTS_SINCE_4_18 = ("disable-etcd.sh", "quorum-restore.sh")
ETCD_IMAGE = f"quay.example/ocp@sha256:{'a' * 64}"
API_IMAGE = f"quay.example/ocp@sha256:{'b' * 64}"


@dataclass(frozen=True)
class ClusterRelease:
    """A cluster of one release with `hosts` control-plane hosts."""

    version: str
    generation: Generation
    etcd: str
    hosts: int = 3
    topology: str = "HighlyAvailable"

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(f"m{number}" for number in range(1, self.hosts + 1))

    @property
    def scripts(self) -> tuple[str, ...]:
        return (*_BASE_SCRIPTS, *_SCRIPTS_SINCE_4_18) if self.generation == "4.18" else _BASE_SCRIPTS


OLDEST = ClusterRelease("4.4.10", "4.4", "3.3.18")
MIDDLE = ClusterRelease("4.11.9", "4.11", "3.5.3")
NEWEST = ClusterRelease("4.18.12", "4.18", "3.5.18")
RELEASES = (OLDEST, ClusterRelease("4.5.3", "4.4", "3.4.9"), ClusterRelease("4.6.8", "4.6", "3.4.9"), MIDDLE, NEWEST)
SINGLE = replace(NEWEST, hosts=1, topology="SingleReplica")


def name(number: int) -> str:
    return f"master-{number}.prod.example"


def layout(number: int) -> EtcdLayout:
    return EtcdLayout(
        name=name(number),
        data_dir="/var/lib/etcd",
        host_data_dir="/var/lib/etcd",
        client_urls=(endpoint(number),),
        ca=f"{CERTS}/configmaps/etcd-serving-ca/ca-bundle.crt",
        cert=f"{CERTS}/secrets/etcd-all-certs/etcd-peer-{name(number)}.crt",
        key=f"{CERTS}/secrets/etcd-all-certs/etcd-peer-{name(number)}.key",
        container=True,
        image=ETCD_IMAGE,
        peer_urls=(f"https://10.0.0.{number}:2380",),
        namespace="openshift-etcd",
    )


def host(release: ClusterRelease, **changes: Any) -> OpenShiftHost:
    """Return a host that has a member's data and nothing else of interest."""
    fields: dict[str, Any] = {
        "generation": release.generation,
        "scripts": release.scripts,
        "can_force": release.generation != "4.4",
        "has_oc": True,
        "etcd_image": ETCD_IMAGE,
        "apiserver_image": API_IMAGE,
        "data_entries": ("member", "revision.json") if release.generation == "4.18" else ("member",),
        "raft_index": 5_000 if release.generation == "4.18" else 0,
    }
    return OpenShiftHost.model_validate(fields | changes)


def cluster(release: ClusterRelease, **changes: Any) -> OpenShiftCluster:
    fields = {
        "version": release.version,
        "topology": release.topology,
        "platform": "AWS",
        "infrastructure": "prod-x7k2p",
    }
    fields["progressing"] = "False"
    return OpenShiftCluster.model_validate(fields | changes)


def survey(release: ClusterRelease, node: str, **changes: Any) -> NodeSurvey:
    """Return a survey, without API data unless `openshift` is given."""
    number = int(node[1:])
    fields: dict[str, Any] = {
        "node": node,
        "hostname": name(number),
        "node_name": name(number),
        "boot_id": "b",
        "machine": "x86_64",
        "clock_offset_s": 0.0,
        "tools": TOOLS,
        "work_free": 10 * GIB,
        "data_free": 10 * GIB,
        "topology": "stacked",
        "etcd": layout(number),
        "apiserver": ApiServerLayout(etcd_servers=(endpoint(number),), version="v1.30.4"),
        "static_pod_path": "/etc/kubernetes/manifests",
        "openshift": OpenShiftView(host=host(release)),
    }
    return NodeSurvey.model_validate(fields | changes)


def spec(release: ClusterRelease) -> ClusterSpec:
    nodes = [{"name": node, "host": f"10.0.0.{node[1:]}", "host_keys": []} for node in release.nodes]
    transport = {"kind": "ssh", "nodes": nodes, "user": "core", "credentials": "holdfast/prod-1/ssh"}
    return cluster_spec(driver="openshift", transport=transport)


def responding(release: ClusterRelease, *numbers: int) -> EtcdFacts:
    """Return etcd facts in which only these members respond. Without a quorum, none of them has a leader."""
    leader = numbers[0] if len(numbers) > release.hosts // 2 else 0
    return etcd_facts(
        *(status(number, leader=leader, version=release.etcd) for number in numbers),
        members=tuple(member(number, name=name(number)) for number in range(1, release.hosts + 1)),
    )


def observed_cluster(
    release: ClusterRelease, *alive: int, without: tuple[str, ...] = (), api: bool = False, **hosts: OpenShiftHost
) -> ObservedCluster:
    """Return the observation.

    `alive` lists the members that respond, `hosts` overrides single hosts by node name, and `api` adds the API's view.
    """
    view = cluster(release) if api else None
    surveys = tuple(
        survey(release, node, openshift=OpenShiftView(host=hosts.get(node, host(release)), cluster=view))
        for node in release.nodes
        if node not in without
    )
    etcd = responding(release, *alive) if alive else None
    return ObservedCluster(
        surveys=surveys,
        facts={each.node: RestoreFacts(data_exists=True, data_free=10 * GIB) for each in surveys},
        etcd=etcd,
        members=etcd.members if etcd else (),
        nodes={f"a{number}": f"m{number}" for number in alive},
    )


def bundle(**changes: Any) -> SecretsBundle:
    fields = {"node": "m1", "key": f"prod-1/{BACKUP}/m1/bundle.tar", "size": 100, "object_sha256": "3" * 64}
    return SecretsBundle.model_validate({**fields, "compression": "gzip", "files": 60} | changes)


def backup(release: ClusterRelease, *, state: Any = "verified", with_api: bool = True, **changes: Any) -> ChosenBackup:
    """Return a backup. `changes` override fields of the manifest."""
    shape = Shape(members=release.hosts)
    base = restore_shapes.backup(shape, state=state)
    source = base.manifest.source.model_copy(
        update={"driver": "openshift", "etcd_version": release.etcd, "platform_version": release.version}
    )
    database = base.manifest.database.model_copy(
        update={"members": tuple(name(int(node[1:])) for node in release.nodes)}
    )
    fields = base.manifest.model_dump() | {"bundles": [bundle()], "source": source, "database": database}
    view = cluster(release) if with_api else None
    surveys = tuple(
        survey(release, node, openshift=OpenShiftView(host=host(release), cluster=view)) for node in release.nodes
    )
    plan = base.plan.model_copy(update={"driver": "openshift", "surveys": surveys}) if base.plan else None
    return replace(base, manifest=type(base.manifest).model_validate(fields | changes), plan=plan)


def request(**changes: Any) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "backup": BACKUP} | changes)


def quorum_request(**changes: Any) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "quorum": True} | changes)
