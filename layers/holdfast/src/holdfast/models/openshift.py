"""The observed state of an OpenShift cluster and one control-plane host. Sizes are in bytes, times in UTC.

API values stay strings ("True", "False", "Unknown", or "" if unavailable), so an unknown value breaks nothing.
"""

from typing import Literal

from pydantic import Field

from holdfast.models.base import Model, Utc
from holdfast.models.text import Lines, SafeText

# The generation of OpenShift's backup and restore scripts on a host, named after the release that introduced it:
#   4.4   checks no operator and has no --force
#   4.6   adds the operator check and --force
#   4.9   looks for certificates on the host
#   4.11  always takes etcdctl from etcd's image
#   4.18  stops only etcd
Generation = Literal["4.4", "4.6", "4.9", "4.11", "4.18"]
# A backup must not overlap a rollout of these operators. A restore redeploys them in this order.
OPERATORS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")


class Operator(Model):
    """The conditions of a ClusterOperator."""

    name: SafeText
    available: SafeText = ""
    progressing: SafeText = ""
    degraded: SafeText = ""


class Encryption(Model):
    """The condition `Encrypted` of one of the three API servers: kubeapiserver, openshiftapiserver, authentication."""

    server: SafeText
    reason: SafeText = ""
    message: SafeText = ""


class ClusterNode(Model):
    """A Node of the control plane."""

    name: SafeText
    ready: SafeText = ""  # the Ready condition
    ready_since: Utc | None = None
    unreachable: bool = False  # the Node has the unreachable taint
    addresses: tuple[SafeText, ...] = ()


class Machine(Model):
    """A control-plane Machine of openshift-machine-api."""

    name: SafeText
    node: SafeText = ""
    phase: SafeText = ""
    state: SafeText = ""  # the provider's instance state, such as "running"


class EtcdPod(Model):
    """A pod of openshift-etcd with the label k8s-app=etcd."""

    name: SafeText
    node: SafeText = ""
    phase: SafeText = ""
    ready: bool = False
    restarts: int = 0
    reason: SafeText = ""  # a container's waiting reason, such as "CrashLoopBackOff"


class OpenShiftCluster(Model):
    """The cluster as seen through one host's API.

    Only control-plane Nodes and Machines are included, because Step Functions limits the size of a run's state.
    """

    version: SafeText = ""  # the ClusterVersion's status.desired, such as "4.18.12"
    progressing: SafeText = ""  # the ClusterVersion's Progressing condition
    created_at: Utc | None = None
    topology: SafeText = ""
    platform: SafeText = ""
    infrastructure: SafeText = ""
    operators: tuple[Operator, ...] = ()
    encryption: tuple[Encryption, ...] = ()
    proxy: bool = False  # whether the cluster has a proxy; its URL is omitted because it may contain a password
    members_available: SafeText = ""  # the condition EtcdMembersAvailable
    members_message: SafeText = ""  # the message of that condition
    guard_off: bool = False  # the etcd operator is configured to accept an unsafe member count
    nodes: tuple[ClusterNode, ...] = ()
    machines: tuple[Machine, ...] = ()
    machine_set: SafeText = ""  # the state of the ControlPlaneMachineSet; "" when there is none
    etcd_pods: tuple[EtcdPod, ...] = ()
    unanswered: Lines = ()  # queries that failed

    def operator(self, name: str) -> Operator | None:
        return next((each for each in self.operators if each.name == name), None)


class OpenShiftHost(Model):
    """The files and scripts on one control-plane host."""

    generation: Generation | None = None  # of the vendor's scripts; None when the host has no cluster-backup.sh
    scripts: tuple[SafeText, ...] = ()  # the names of the vendor's scripts in /usr/local/bin
    can_force: bool = False
    has_oc: bool = False
    etcd_image: SafeText = ""  # pinned by digest; together with `apiserver_image`, it identifies a release
    apiserver_image: SafeText = ""  # pinned by digest
    data_entries: tuple[SafeText, ...] = ()  # the names in /var/lib/etcd, including hidden files
    # /var/lib/etcd-backup holds data from an earlier restore, which another restore would delete.
    saved_before: bool = False
    raft_index: int = Field(default=0, ge=0)  # maxRaftIndex of revision.json; 0 when there is none
    manifests: tuple[SafeText, ...] = ()  # the file names in the static pod folder
    pacemaker: bool = False  # etcd is run by Pacemaker, not the kubelet, as in two-node clusters with fencing
    # Whether cluster-restore.sh moves stray files out of etcd's data directory (4.23 and later). Older
    # versions of the script fail if there are any.
    moves_strays: bool = False


class OpenShiftView(Model):
    """What one host reports about itself and its cluster."""

    host: OpenShiftHost
    cluster: OpenShiftCluster | None = None  # None if this host's API server did not respond
    silence: SafeText = ""  # why the API server did not respond
