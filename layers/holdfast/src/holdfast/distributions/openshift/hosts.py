"""Choose OpenShift hosts for a restore, and diagnose unhealthy members.

The diagnosis follows the vendor's order: a machine that is not running, a node that is not Ready, then a crashing pod.
Each case has its own procedure. A member that will return soon needs no repair, because the operator resyncs it.
"""

import re
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal
from urllib.parse import urlsplit

from holdfast.backup.rules.corruption import corrupt_members
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.openshift.api import reported_cluster
from holdfast.distributions.openshift.survey import DATA_DIR
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.etcd import MemberStatus
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import ClusterNode, EtcdPod, Generation, Machine, OpenShiftCluster, OpenShiftHost
from holdfast.restore.execution.rules.restore_task import TaskNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import healthy_voters, tally

QUORUM_RESTORE = "quorum-restore.sh"


def hosts(observed: ObservedCluster) -> tuple[NodeSurvey, ...]:
    """Return the surveys of OpenShift control-plane hosts."""
    return tuple(survey for survey in observed.surveys if survey.openshift and survey.openshift.host.generation)


def host_of(survey: NodeSurvey) -> OpenShiftHost:
    return survey.openshift.host if survey.openshift else OpenShiftHost()


def cluster_of(surveys: tuple[NodeSurvey, ...]) -> OpenShiftCluster | None:
    """Return the cluster state that the API reported."""
    return reported_cluster(surveys)


def task_host(survey: NodeSurvey) -> TaskNode:
    return TaskNode(
        node=survey.node,
        name=survey.node_name or survey.hostname.lower(),
        data_dir=DATA_DIR,
        member=survey.etcd,
    )


def common_generation(surveys: tuple[NodeSurvey, ...]) -> Generation | None:
    """Return the generation of vendor scripts that all hosts share, or None if there is no common one."""
    generations = {host_of(survey).generation for survey in surveys}
    return generations.pop() if len(generations) == 1 else None


def recovery_host(observed: ObservedCluster, backup: ChosenBackup) -> NodeSurvey | None:
    """Choose the recovery host. Prefer the one that took the backup, but the vendor's script works on any."""
    backup_hosts = {bundle.node for bundle in backup.manifest.bundles}
    candidates = [survey for survey in hosts(observed) if survey.etcd]
    return next((survey for survey in candidates if survey.node in backup_hosts), next(iter(candidates), None))


def quorum_host(observed: ObservedCluster) -> NodeSurvey | None:
    """Return the host with the highest raft index among those that have member data and quorum-restore.sh.

    If a member is running, the index that it reports is more recent than the one in its revision.json. An outvoted
    member is no candidate.
    """
    raft_indexes = {observed.nodes[status.member_id]: status.raft_index for status in _statuses(observed)}
    candidates = [
        survey
        for survey in hosts(observed)
        if survey.etcd and "member" in host_of(survey).data_entries and QUORUM_RESTORE in host_of(survey).scripts
        if observed.doubt_about(survey.node) != "outvoted"
    ]
    return max(
        candidates, key=lambda survey: max(raft_indexes.get(survey.node, 0), host_of(survey).raft_index), default=None
    )


def _statuses(observed: ObservedCluster) -> list[MemberStatus]:
    return [
        status for status in (observed.etcd.statuses if observed.etcd else ()) if status.member_id in observed.nodes
    ]


def has_quorum(observed: ObservedCluster) -> bool:
    return observed.voters().has_quorum


Cause = Literal["healthy", "quorum-lost", "machine-not-running", "node-not-ready", "crash-looping"]

# Our estimate of the longest reboot, including firmware checks and updates. The vendor gives no figure.
REBOOT_GRACE = timedelta(minutes=15)
# The number of restarts that counts as a crash loop. With fewer, a pod may only have been waiting for a certificate or
# another member.
CRASH_LOOP_RESTARTS = 3
# Provider states of a running instance. "running" is from AWS. The rest come from other providers' APIs, and we have
# not seen them in a real Machine. Any other state counts as stopped, and is shown to the approver.
_RUNNING_STATES = frozenset(("running", "active", "poweredon", "succeeded", "ready", "vmrunning"))
# Provider states of a starting instance.
_STARTING_STATES = frozenset(("pending", "provisioning", "staging", "starting", "restarting", "rebooting", "repairing"))
_PROVISIONING_PHASES = frozenset(("Provisioning", "Provisioned"))


@dataclass(frozen=True)
class Diagnosis:
    """The diagnosis of a node's member.

    `name` is the Kubernetes node name. `may_return` is the reason why the member may recover by itself, or "". `cause`
    is the diagnosis if the member does not recover. `machine` is None if the node has no Machine.
    """

    name: str
    cause: Cause
    reason: str
    may_return: str = ""
    machine: Machine | None = None

    @property
    def status(self) -> str:
        """The keyword that `member status` shows."""
        return "returns-soon" if self.may_return else self.cause


def cluster_state(observed: ObservedCluster) -> OpenShiftCluster | None:
    """Return the cluster state that the API reported."""
    return reported_cluster(observed.surveys)


def kubernetes_name(spec: ClusterSpec, observed: ObservedCluster, node: str) -> str:
    """Return the name that Kubernetes uses for a node from the cluster file.

    Tries the host's survey, then a matching address or name in the API or member list. Falls back to `node` itself.
    """
    survey = observed.survey_of(node)
    if survey and survey.node_name:
        return survey.node_name
    cluster = cluster_state(observed)
    nodes = cluster.nodes if cluster else ()
    host = _ssh_host(spec, node)
    by_address = (each.name for each in nodes if host in each.addresses)
    known_names = [each.name for each in nodes]
    known_names += [each.node for each in (cluster.machines if cluster else ()) if each.node]
    known_names += [member.name for member in observed.member_list() if member.name]
    by_name = (each for each in known_names if node in (each, each.partition(".")[0]) or host == each)
    members = observed.member_list()
    by_url = (each.name for each in members if each.name and host in {urlsplit(url).hostname for url in each.peer_urls})
    return [*by_address, *by_name, *by_url, node][0]


def _ssh_host(spec: ClusterSpec, node: str) -> str:
    if not isinstance(spec.transport, SshTransport):
        return node
    return next((each.host for each in spec.transport.nodes if each.name == node), node)


def diagnose(spec: ClusterSpec, observed: ObservedCluster, node: str, now: datetime) -> Diagnosis | None:
    """Diagnose a node in the cluster file. Returns None if the API or the member list is unavailable."""
    cluster, etcd = cluster_state(observed), observed.etcd
    if cluster is None or etcd is None or not observed.member_list():
        return None
    name = kubernetes_name(spec, observed, node)
    machine = next((each for each in cluster.machines if each.node == name), None)
    inspection = _Inspection(name, cluster, machine, observed, now, reachable=observed.survey_of(node) is not None)
    if inspection.is_healthy:
        return Diagnosis(name, "healthy", f"the member on {name} is healthy", machine=machine)
    quorum = tally(etcd)
    if not quorum.has_quorum:
        return Diagnosis(name, "quorum-lost", f"quorum is lost ({quorum})", machine=machine)
    return inspection.check_machine() or inspection.check_node() or inspection.check_pod()


@dataclass(frozen=True)
class _Inspection:
    name: str
    cluster: OpenShiftCluster
    machine: Machine | None
    observed: ObservedCluster
    now: datetime
    reachable: bool

    @property
    def member_id(self) -> str:
        """The member's id, or "" if it is not listed."""
        return next((each.member_id for each in self.observed.member_list() if each.name == self.name), "")

    @property
    def node(self) -> ClusterNode | None:
        return next((each for each in self.cluster.nodes if each.name == self.name), None)

    @property
    def pod(self) -> EtcdPod | None:
        """The node's etcd pod. There is at most one, because it is named after the node."""
        pods = (each for each in self.cluster.etcd_pods if each.node == self.name or each.name == f"etcd-{self.name}")
        return next(pods, None)

    @property
    def is_healthy(self) -> bool:
        """Whether the member reports itself healthy.

        If its host is unreachable, the member counts as healthy when its node and pod are Ready. If the host is
        reachable, the Ready status is ignored, because a crashing pod is briefly Ready too.
        """
        if self.observed.etcd is None or not self.member_id:
            return False
        responding = {status.member_id for status in self.observed.etcd.statuses}
        if self.member_id in responding:
            return self.member_id in healthy_voters(self.observed.etcd)
        if self.reachable:
            return False
        ready = self.node is not None and self.node.ready == "True" and not self.node.unreachable
        return ready and self.pod is not None and self.pod.ready

    def check_machine(self) -> Diagnosis | None:
        """Diagnose the Machine. Returns None if it is fine, or if the hosts are user-provisioned."""
        if not self.cluster.machines:
            return None
        if self.machine is None:
            return self._diagnosis("machine-not-running", f"node {self.name} has no Machine")
        reason = f"its Machine {self.machine.name} is {self.machine.phase or 'in an unknown phase'}"
        state = self.machine.state.lower()
        if self.machine.state:
            reason += f", and its instance is {self.machine.state}"
        if self.machine.phase in _PROVISIONING_PHASES or state in _STARTING_STATES:
            return self._diagnosis("machine-not-running", reason, f"{reason}: it is starting")
        if self.machine.phase not in ("Running", "") or (state and state not in _RUNNING_STATES):
            return self._diagnosis("machine-not-running", reason)
        return None

    def check_node(self) -> Diagnosis | None:
        if self.node is None:
            return self._diagnosis("node-not-ready", f"the API has no node {self.name}")
        if self.node.ready == "True" and not self.node.unreachable:
            return None
        since = self.node.ready_since
        reason = f"the node {self.name} is not Ready" if self.node.ready != "True" else f"{self.name} is unreachable"
        reason += f" (since {since:%Y-%m-%d %H:%M} UTC)" if since else ""
        if since and self.now - since < REBOOT_GRACE:
            return self._diagnosis("node-not-ready", reason, f"{reason}: it may be restarting")
        return self._diagnosis("node-not-ready", reason)

    def check_pod(self) -> Diagnosis:
        """Diagnose the pod on a Ready node."""
        pod = self.pod
        if pod is None:
            return self._diagnosis("crash-looping", f"{self.name} is Ready, but has no etcd pod")
        reason = f"{self.name} is Ready, but its etcd pod is {pod.reason or pod.phase or 'in an unknown phase'}"
        reason += f" after {pod.restarts} restarts" if pod.restarts else ""
        if self._is_learner():
            return self._diagnosis(
                "crash-looping", reason, f"the member on {self.name} is a learner and still catching up"
            )
        if self.member_id in corrupt_members(self.observed.etcd):
            return self._diagnosis("crash-looping", f"{reason}; its member has a CORRUPT alarm or differing data")
        if pod.restarts >= CRASH_LOOP_RESTARTS or pod.phase == "Failed":
            return self._diagnosis("crash-looping", reason)
        return self._diagnosis("crash-looping", reason, f"{reason}: it may still be starting or catching up")

    def _is_learner(self) -> bool:
        statuses = self.observed.etcd.statuses if self.observed.etcd else ()
        return any(each.member_id == self.member_id and each.is_learner for each in statuses)

    def _diagnosis(self, cause: Cause, reason: str, may_return: str = "") -> Diagnosis:
        return Diagnosis(self.name, cause, reason, may_return, self.machine)


def new_machine_name(old: str, machines: tuple[Machine, ...]) -> str:
    """Use the next free number: "prod-x7k2p-master-2" becomes "prod-x7k2p-master-3"."""
    base = re.sub(r"-\d+$", "", old)
    matches = [re.fullmatch(rf"{re.escape(base)}-(\d+)", each.name) for each in machines]
    numbers = [int(match[1]) for match in matches if match]
    return f"{base}-{max(numbers, default=-1) + 1}"
