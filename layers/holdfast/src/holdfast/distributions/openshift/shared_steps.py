"""Script variables and steps that OpenShift restores and replacements share.

A parameter named `host` is the control-plane host that runs the step against its own API server. Times are in seconds.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from holdfast.common.timeouts import PODS_S, TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.distributions.base import StepJournal, guards_left_off
from holdfast.distributions.openshift import survey
from holdfast.distributions.openshift.survey import DATA_DIR
from holdfast.models.backup import Compression
from holdfast.models.openshift import Generation
from holdfast.models.restore import ChangePhase, NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.execution.rules.restore_task import TaskNode

# The survey makes a dozen API queries. It starts no new query after QUERIES_S, and each times out after 15 s.
OPENSHIFT_SURVEY_S = 120
QUERIES_S = 60
# Timeouts for operations that have none in the vendor's procedure. Its scripts wait for each container in turn,
# rollouts go node by node, and operators stabilize about fifteen minutes after the last control plane change.
VENDOR_SCRIPT_TIMEOUT_S = 1800
RESTORE_POD_S = 600
ROLLOUT_S = 1800
STABLE_TIMEOUT_S = 2700
REDEPLOY_AFTER_S = 10 * 60  # for each member that has to join
STABLE_FOR_S = 300
PODS_BACK_S = 300
OC_S = 300


def vendor_backup_s(size: int) -> int:
    """Return the timeout for cluster-backup.sh, which may have to pull etcd's image and is disk-bound."""
    return 600 + 60 * max(1, -(-size // 1024**3))


BACKUP_DIR = "/var/lib/etcd-backup"
# Where disable-etcd.sh and cluster-restore.sh park manifests.
STOPPED_DIR = "/home/core/assets/manifests-stopped"
# The success lines of cluster-restore.sh, which depend on its generation.
_STARTING_ETCD_LINE = "starting restore-etcd static pod"
_STARTING_API_LINE = "starting kube-apiserver-pod.yaml"


@dataclass(frozen=True)
class BackupFiles:
    """A backup in the form that the vendor's script expects.

    `stamp` is the timestamp in both file names. `revision` is the minimum revision after the restore. Sizes are in
    bytes.
    """

    stamp: str
    sha256: str
    raw_size: int
    compression: Compression
    bundle_sha256: str
    revision: int

    @property
    def names(self) -> dict[str, str]:
        return {"snapshot": f"snapshot_{self.stamp}.db", "bundle": f"static_kuberesources_{self.stamp}.tar.gz"}


@dataclass(frozen=True)
class OpenShiftTask:
    """The input for a restore's steps.

    The restore runs on `recovery`; `others` are the remaining hosts. All have scripts of `generation`. `guarded` means
    that the quorum guard must be turned off. `old_cluster` is the previous etcd cluster id, or "" if no member
    responded; the restored cluster has a new token, and therefore a different id. `lost` are the backup's hosts that
    are gone for good.
    """

    run_id: str
    generation: Generation
    recovery: TaskNode
    others: tuple[TaskNode, ...]
    files: BackupFiles
    guarded: bool
    old_cluster: str = ""
    lost: tuple[str, ...] = ()

    @property
    def hosts(self) -> tuple[TaskNode, ...]:
        return (self.recovery, *self.others)

    @property
    def stage(self) -> dict[str, str]:
        """The variables for the download folder and its two files.

        The folder must hold only the snapshot and the archive, because the vendor's script picks the files that sort
        last.
        """
        return {"stage": f"/home/core/holdfast-{self.run_id}"} | self.files.names


@dataclass(frozen=True)
class QuorumTask:
    """The input for a quorum restore. `host` has the newest data; `revision` is its revision, or 0 if unknown."""

    run_id: str
    host: TaskNode
    raw_size: int
    revision: int = 0


def access(host: TaskNode) -> dict[str, str]:
    """Return the script variables for reaching the host's member."""
    return survey.access(host.member) if host.member else {}


def success_line(generation: Generation) -> dict[str, str]:
    return {"success": _STARTING_ETCD_LINE if generation == "4.18" else _STARTING_API_LINE}


def data_dir() -> dict[str, str]:
    return {"data_dir": DATA_DIR}


# How the member is replaced:
#   machine: create a Machine from the old one's manifest.
#   machine-set: delete the old Machine, and let the ControlPlaneMachineSet create one.
#   by-hand: a person reinstalls the host (bare metal or user-provisioned).
#   same-node: the node is healthy, and only its etcd is recreated.
Procedure = Literal["machine", "machine-set", "by-hand", "same-node"]


@dataclass(frozen=True)
class MemberTask:
    """The input for a replacement's steps.

    Attributes:
        name: The lost node's name in Kubernetes, which is also its member's name in etcd.
        helper: The host that runs the steps.
        host: The member's own host, for "same-node" only.
        member_id: "" if the member is no longer listed.
        corrupt: The member is corrupt, so it may still respond.
        existing_machines: The names of the control plane's Machines before the replacement.
        guarded: The release has a quorum guard (4.8 and later).
        voters: The expected number of voters afterwards.
        tallies: The quorum before and after the removal.
        instructions: The manual steps for "by-hand".
        others_lost: Other hosts must be replaced before etcd can settle.
        redeploys: The run completes a restore whose rollouts had to wait for the lost hosts.
    """

    run_id: str
    name: str
    procedure: Procedure
    helper: TaskNode
    host: TaskNode | None
    member_id: str
    corrupt: bool
    machine: str
    new_machine: str
    existing_machines: tuple[str, ...]
    guarded: bool
    voters: int
    raw_size: int
    tallies: tuple[str, str]
    instructions: str = ""
    others_lost: bool = False
    redeploys: bool = False

    @property
    def lacks_machine(self) -> bool:
        """Whether the cluster uses Machines, but the lost host has none to copy."""
        return self.procedure == "by-hand" and bool(self.existing_machines) and not self.machine


def member_secrets(name: str) -> str:
    """Return the three secrets that hold a member's certificates. The operator recreates missing ones."""
    return f"etcd-peer-{name} etcd-serving-{name} etcd-serving-metrics-{name}"


# The resource names of the static pod operators, in rollout order.
OperatorKind = Literal["etcd", "kubeapiserver", "kubecontrollermanager", "kubescheduler"]

REDEPLOYED_KINDS: tuple[OperatorKind, ...] = get_args(OperatorKind)


def work_dir(run_id: str) -> dict[str, str]:
    """Return the folder for markers and replaced files. It is on etcd's file system, and survives a reboot."""
    return {"keep": f"/var/lib/holdfast-old/{run_id}"}


def stopped_manifests_dir(run_id: str) -> dict[str, str]:
    """Return where stopped manifests go: outside the static pod folder, because kubelet runs every file there."""
    return {"aside": f"/etc/kubernetes/holdfast-{run_id}"}


def limit(seconds: int) -> dict[str, str]:
    return {"limit_s": str(seconds)}


def node_command(host: TaskNode, *parts: dict[str, str]) -> NodeCommand:
    values: dict[str, str] = {}
    for part in parts:
        values |= part
    return NodeCommand(node=host.node, values=values)


def stop_pods(
    run_id: str, hosts: Sequence[TaskNode], components: Sequence[str], *, name: str, phase: ChangePhase = "Shutdown"
) -> RestoreStep:
    """Stop `components`: any of etcd, kube-apiserver, kube-controller-manager and kube-scheduler."""
    names = " and ".join(components)
    values = {"components": " ".join(components)} | stopped_manifests_dir(run_id) | limit(PODS_S)
    return RestoreStep(
        name=name,
        phase=phase,
        title=f"Stop {names}, and confirm with crictl",
        script="openshift/stop_pod",
        commands=tuple(node_command(host, values, {"node_name": host.name}) for host in hosts),
        timeout_s=PODS_S + TIMEOUT_MARGIN_S,
        done_when="crictl no longer shows the containers",
        undo="openshift/put_pod_back",
    )


def put_data_aside(
    run_id: str, hosts: Sequence[TaskNode], *, name: str = "put-data-aside", phase: ChangePhase = "Shutdown"
) -> RestoreStep:
    return RestoreStep(
        name=name,
        phase=phase,
        title="Move etcd's data aside: this member will sync from the others",
        script="openshift/put_data_aside",
        commands=tuple(node_command(host, work_dir(run_id), {"data_dir": DATA_DIR}) for host in hosts),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when=f"{DATA_DIR} is empty, and its contents are kept",
        undo="openshift/put_data_back",
    )


def guard_off(host: TaskNode, run_id: str, *, phase: ChangePhase = "RestartCluster") -> RestoreStep:
    """Turn the guard off. A rollback turns it on only if this run turned it off."""
    return RestoreStep(
        name="guard-off",
        phase=phase,
        title="Turn the quorum guard off, so that the operator can deploy members while the quorum is at risk",
        script="openshift/guard_off",
        commands=(node_command(host, work_dir(run_id), limit(OC_S)),),
        timeout_s=OC_S + TIMEOUT_MARGIN_S,
        done_when="etcd/cluster has the override",
        undo="openshift/guard_put_back" if phase == "Shutdown" else "",
    )


def guard_on(host: TaskNode, run_id: str, *, phase: ChangePhase = "RestartCluster") -> RestoreStep:
    return RestoreStep(
        name="guard-on",
        phase=phase,
        title="Turn the quorum guard back on, keeping other overrides",
        script="openshift/guard_on",
        commands=(node_command(host, work_dir(run_id), limit(OC_S)),),
        timeout_s=OC_S + TIMEOUT_MARGIN_S,
        done_when="etcd/cluster no longer has the override",
    )


def redeploy(host: TaskNode, run_id: str, kind: OperatorKind, *, phase: ChangePhase = "RestartCluster") -> RestoreStep:
    """Force a rollout. forceRedeploymentReason is unique to the run, so resuming does not start a second rollout."""
    return RestoreStep(
        name=f"redeploy-{kind}",
        phase=phase,
        title=f"Redeploy {kind} on every node",
        script="openshift/redeploy",
        commands=(
            node_command(host, {"kind": kind, "reason": f"recovery-{run_id}"}, work_dir(run_id), limit(ROLLOUT_S)),
        ),
        timeout_s=ROLLOUT_S + 2 * OC_S + TIMEOUT_MARGIN_S,
        done_when="NodeInstallerProgressing reports AllNodesAtLatestRevision, with a single, newer revision",
    )


def rejoin(host: TaskNode, run_id: str, *, voters: int, size: int, patience_s: int) -> RestoreStep:
    """Wait for the members. If they have not joined after `patience_s`, force a redeployment, as the vendor advises."""
    values = {"voters": str(voters), "patience_s": str(patience_s), "reason": f"holdfast-{run_id}"}
    limit_s = ROLLOUT_S + max(patience_s, REDEPLOY_AFTER_S) + snapshot_timeout_s(size)
    return RestoreStep(
        name="rejoin",
        phase="RestartCluster",
        title=f"Wait until etcd has {voters} healthy voters; force a redeployment if no member joins",
        script="openshift/rejoin",
        commands=(node_command(host, access(host), values, limit(limit_s)),),
        timeout_s=limit_s + TIMEOUT_MARGIN_S,
        done_when=f"{voters} voters are healthy",
    )


def wait_stable(host: TaskNode, *, phase: ChangePhase = "RestartCluster") -> RestoreStep:
    return RestoreStep(
        name="wait-stable",
        phase=phase,
        title="Wait until the control plane's operators are stable, and report other unhealthy ones",
        script="openshift/wait_stable",
        commands=(node_command(host, {"stable_s": str(STABLE_FOR_S)}, limit(STABLE_TIMEOUT_S)),),
        timeout_s=STABLE_TIMEOUT_S + 2 * TIMEOUT_MARGIN_S,
        done_when=f"those of etcd and the three Kubernetes components are healthy for {STABLE_FOR_S // 60} minutes",
    )


def tidy(run_id: str, hosts: Sequence[TaskNode], *, stage: str = "", all_manifests: bool = False) -> RestoreStep:
    """Remove the downloads in `stage`, and move superseded manifests from the aside folder to the keep folder.

    If they stayed in the aside folder, the next restore would consider this run unfinished. `all_manifests` also moves
    those that a later rollout will supersede.
    """
    values = {"stage": stage} | ({"all": "1"} if all_manifests else {})
    return RestoreStep(
        name="tidy",
        phase="Finished",
        title="Remove the downloads, which contain every Secret; store replaced manifests with the old data",
        script="openshift/tidy",
        commands=tuple(node_command(host, values, stopped_manifests_dir(run_id), work_dir(run_id)) for host in hosts),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="the downloads are gone, and no replaced manifest is left aside",
    )


GUARD_SCRIPTS = {"openshift/guard_off": "openshift/guard_on"}
_GUARD_ON_PATCH = '{"spec":{"unsupportedConfigOverrides":{"useUnsupportedUnsafeNonHANonProductionUnstableEtcd":null}}}'


def guard_left_off(plan: RestorePlan, journal: StepJournal) -> tuple[str, ...]:
    """Warn if the quorum guard may still be off, which is possible as soon as `guard-off` has started.

    This is easy to miss: nothing fails until an ordinary rollout loses the quorum, long after the run.
    """
    if not guards_left_off(plan, journal, GUARD_SCRIPTS):
        return ()
    text = "the etcd operator's quorum guard is off, so a rollout may lose the quorum; resume the run to turn it on"
    return (f"{text}. Or run: oc patch etcd/cluster --type=merge -p '{_GUARD_ON_PATCH}'",)
