"""GKE on-prem admin clusters and Controlplane V2 user clusters, which are built with kubeadm.

`/var/lib/etcd` is on a separate disk, and owned by a dedicated user. The kubeadm scripts preserve both.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime

from holdfast.backup.rules.node_findings import sort_findings
from holdfast.backup.rules.oldest_release import check_outdated
from holdfast.common import node_scripts as node
from holdfast.distributions.base import DiscoveredCluster
from holdfast.distributions.gke.upgrades import GkePlanner, upgrade_warnings
from holdfast.distributions.gke.user_clusters import UserCluster, list_command, read_user_clusters
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.models.cluster import ClusterSpec, KubernetesTransport, SshTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info

_KUBECONFIG = "/etc/kubernetes/admin.conf"
_MISSING_NODE_ACCESS = """The addresses of its control-plane nodes:
  kubectl --kubeconfig USER_CLUSTER_KUBECONFIG get nodes -o wide
Their host key fingerprints, for host_keys (run on each node):
  ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub
Their SSH private key, stored in the secret that `credentials` refers to:
  kubectl --kubeconfig ADMIN_KUBECONFIG get secret ssh-keys -n {name} -o jsonpath='{{.data.ssh\\.key}}' | base64 -d"""
_MAYBE_ADVANCED = """It may be an advanced cluster: release {release} does not record the cluster type. If
`gkectl backup cluster` works on it, register the admin cluster with driver gke-onprem-advanced instead.
"""
_ADVANCED = """It is an advanced cluster, which gkectl backs up on the admin workstation: register the admin cluster
with driver gke-onprem-advanced, and run the discovery again."""


class GkeUser(Kubeadm):
    name = "gke-onprem-user"
    renewal_hint = "Renew them with gkectl."
    renewal_commands = ()
    # The custom resource that describes the cluster, on the cluster's own API server.
    cluster_resource = "onpremuserclusters"

    @property
    def planner(self) -> GkePlanner:
        return GkePlanner(self)

    def survey(self) -> Command:
        command = super().survey()
        values = {**command.values, "own_kind": self.cluster_resource}
        return replace(command, script=node.survey("survey", "gke/gke_state"), values=values)

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        end_of_life = info(
            "distribution_ended",
            "this kind of control plane belongs to GKE on-prem 1.33 or older, which is no longer supported",
            "Back up newer clusters with `gkectl backup`. A cluster whose upgrade has failed cannot be restored.",
        )
        gke_findings = (*upgrade_warnings(surveys), *check_outdated(surveys), end_of_life)
        return sort_findings((*super().findings(surveys, facts, now), *gke_findings))


class GkeAdmin(GkeUser):
    name = "gke-onprem-admin"
    cluster_resource = "onpremadminclusters"

    def discovery_command(self, spec: ClusterSpec) -> Command:
        del spec
        return list_command(_KUBECONFIG)

    def read_managed_clusters(
        self, spec: ClusterSpec, host: str, result: CommandResult, id_of: Callable[[str], str]
    ) -> tuple[DiscoveredCluster, ...]:
        return tuple(
            _managed_cluster(spec, each, id_of(each.name)) for each in read_user_clusters(host, _KUBECONFIG, result)
        )


def _managed_cluster(admin: ClusterSpec, cluster: UserCluster, cluster_id: str) -> DiscoveredCluster:
    if cluster.is_advanced:
        return DiscoveredCluster(cluster.name, missing=_ADVANCED)
    if cluster.own_nodes == "true":
        return _draft_with_own_nodes(admin, cluster, cluster_id)
    transport = KubernetesTransport(
        kind="kubernetes",
        credentials=admin.transport.api_secret or f"holdfast/{admin.id}/kubernetes",
        etcd_credentials=f"holdfast/{cluster_id}/etcd",
        etcd_namespace=cluster.name,
    )
    # User clusters do not inherit the settings for the admin cluster's nodes.
    overrides = {"driver": GkeUser.name, "transport": transport, "own_snapshots": None}
    return DiscoveredCluster(cluster.name, admin.model_copy(update={"id": cluster_id, **overrides}))


def _draft_with_own_nodes(admin: ClusterSpec, cluster: UserCluster, cluster_id: str) -> DiscoveredCluster:
    """Return a draft spec for a cluster with its own control-plane nodes, whose SSH details are still unknown."""
    name = cluster.name
    secret = f"holdfast/{cluster_id}/ssh"
    transport: dict[str, object] = {"kind": "ssh", "user": "ubuntu", "credentials": secret, "nodes": []}
    if isinstance(admin.transport, SshTransport) and admin.transport.jump is not None:
        jump = admin.transport.jump.model_dump(mode="json", exclude_defaults=True)
        transport["jump"] = {"user": admin.transport.user, "credentials": admin.transport.credentials} | jump
    draft = {"id": cluster_id, "driver": GkeUser.name, "transport": transport}
    caveat = _MAYBE_ADVANCED.format(release=cluster.release) if cluster.is_advanced is None else ""
    return DiscoveredCluster(name, draft=draft, missing=caveat + _MISSING_NODE_ACCESS.format(name=name), secret=secret)
