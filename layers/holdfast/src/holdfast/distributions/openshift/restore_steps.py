"""The steps of an OpenShift restore. Each runs one script in scripts/restore/.

All checks and downloads come first, because once the API servers stop, only direct connections to the hosts still work.
The vendor's script is the point of no return. Every earlier step either changes nothing or has an undo, and old data is
never deleted. contributing/openshift-internals.md gives the source for each command.
"""

from collections.abc import Iterator, Sequence

from holdfast.common.timeouts import API_READY_S, NODE_READY_S, PODS_S, TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.distributions.openshift import shared_steps as shared
from holdfast.distributions.openshift.csr_plan import csr_steps
from holdfast.distributions.openshift.shared_steps import (
    PODS_BACK_S,
    RESTORE_POD_S,
    ROLLOUT_S,
    VENDOR_SCRIPT_TIMEOUT_S,
    OpenShiftTask,
    QuorumTask,
    limit,
    node_command,
    stopped_manifests_dir,
    work_dir,
)
from holdfast.models.restore import RestoreStep
from holdfast.restore.execution.rules.restore_task import TaskNode, report_step


def restore_steps(task: OpenShiftTask) -> tuple[RestoreStep, ...]:
    """Return the steps of a restore.

    From 4.18 on, only etcd stops, and the operator brings the other members back. Earlier releases stop all control
    plane pods, and redeploy four components. A single-host cluster needs neither procedure.

    No rollout can finish while a host is lost. The restore then ends with one member, and the replacement of the last
    lost host does the rest (member_steps.py).
    """
    return (*_prepare(task), *_stop(task), cluster_restore(task), *_start(task), *_finish(task))


def _prepare(task: OpenShiftTask) -> Iterator[RestoreStep]:
    stopped = ("etcd",) if task.generation == "4.18" else _CONTROL_PLANE
    yield check_hosts(task.hosts, restore_scripts(task), stopped, recovery=task.recovery)
    yield fetch(task)
    yield fetch_bundle(task)
    yield save_old(task)


def _stop(task: OpenShiftTask) -> Iterator[RestoreStep]:
    """Stop the other hosts' pods. The vendor's script stops those on the recovery host."""
    if not task.others:
        return
    if task.generation == "4.18":
        yield disable_etcd(task)
        return
    controllers = ("kube-controller-manager", "kube-scheduler")
    yield shared.stop_pods(task.run_id, task.others, ("etcd",), name="stop-etcd")
    yield shared.stop_pods(task.run_id, task.others, ("kube-apiserver",), name="stop-api")
    yield shared.stop_pods(task.run_id, task.others, controllers, name="stop-controllers")
    yield shared.put_data_aside(task.run_id, task.others)


def _start(task: OpenShiftTask) -> Iterator[RestoreStep]:
    if task.generation != "4.18":
        yield restart_kubelets(task.hosts)
    files = task.files
    yield etcd_alone(task.recovery, revision=files.revision, size=files.raw_size, old_cluster=task.old_cluster)
    yield api_back(task.recovery, single_member=False)
    # Approve the kubelets' certificates first. Only a working kubelet updates its pods in the API, and rollouts skip
    # nodes that are not Ready.
    yield from csr_steps(task.recovery.node, phase="RestartCluster", wait=not task.lost)
    if task.lost:
        return
    if task.others and task.generation != "4.18":
        yield api_back(task.recovery, single_member=True)
    if task.others and task.guarded:
        yield shared.guard_off(task.recovery, task.run_id)
    if task.others and task.generation != "4.18":
        for kind in shared.REDEPLOYED_KINDS:
            yield shared.redeploy(task.recovery, task.run_id, kind)
    elif task.others:
        patience_s = len(task.others) * shared.REDEPLOY_AFTER_S
        voters = len(task.hosts)
        yield shared.rejoin(task.recovery, task.run_id, voters=voters, size=files.raw_size, patience_s=patience_s)
    yield shared.wait_stable(task.recovery)
    if task.others and task.guarded:
        yield shared.guard_on(task.recovery, task.run_id)


def _finish(task: OpenShiftTask) -> Iterator[RestoreStep]:
    """Clean up before any check that could fail: the downloaded snapshot contains every Secret."""
    yield shared.tidy(task.run_id, task.hosts, stage=task.stage["stage"], all_manifests=bool(task.lost))
    if not task.lost:
        yield from csr_steps(task.recovery.node, prefix="last-")
        yield members_settled(task.recovery, len(task.hosts))
    yield nodes_ready(task.recovery, task.hosts)
    yield pods_back(task.recovery)
    yield report_step()


def quorum_steps(task: QuorumTask) -> tuple[RestoreStep, ...]:
    """Return the steps that restart etcd from one member's data, without a backup.

    They do not wait for the whole cluster: the operator brings back members on healthy hosts, and lost hosts are
    replaced in separate runs.
    """
    host = task.host
    return (
        check_hosts((host,), quorum_restore_scripts(task), ("etcd",)),
        shared.stop_pods(task.run_id, (host,), ("etcd",), name="stop-etcd"),
        copy_data(task),
        quorum_restore(task),
        etcd_alone(host, revision=task.revision, size=task.raw_size),
        api_back(host, single_member=False),
        *csr_steps(host.node, wait=False),
        nodes_ready(host, (host,)),
        pods_back(host),
        report_step(),
    )


_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_RESTORE, _DISABLE, _QUORUM = "cluster-restore.sh", "disable-etcd.sh", "quorum-restore.sh"
# A manual restore downloads nothing: the user has copied the snapshot and the decompressed archive to the host
# (restore/runbooks/rules/runbook_prepare.py).
_MANUAL_FETCH = """make_stage
if [ ! -f "$stage/$snapshot" ] || ! snapshot_is "$stage/$snapshot" "$sha256"; then
    snapshot_is /root/holdfast/snapshot.db "$sha256" ||
        give_up restore_snapshot_differs "/root/holdfast/snapshot.db does not have the SHA-256 $sha256"
    cp /root/holdfast/snapshot.db "$stage/$snapshot" || give_up restore_disk_full "cannot write to $stage"
fi
rm -rf "$stage.part"
result "{\\"bytes\\":$(wc -c <"$stage/$snapshot")}"
"""
_MANUAL_FETCH_BUNDLE = """make_stage
if [ ! -f "$stage/$bundle" ]; then
    gzip -c /root/holdfast/bundle.tar >"$stage.part/bundle" && mv "$stage.part/bundle" "$stage/$bundle" ||
        give_up restore_disk_full "cannot write to $stage/$bundle"
fi
rm -rf "$stage.part"
need_whole_archive
need_one_pair
result "{\\"files\\":$files}"
"""


def check_hosts(
    hosts: Sequence[TaskNode],
    scripts: dict[str, tuple[str, ...]],
    stopped: Sequence[str],
    *,
    recovery: TaskNode | None = None,
) -> RestoreStep:
    """Check the hosts. `scripts` maps each node to the vendor scripts that it needs, which stop the `stopped` pods.

    Only the recovery host, `recovery`, is checked for stray files in etcd's data directory. The others may have
    archives of old data, left from when they rejoined the cluster.
    """

    def data_to_check(host: TaskNode) -> dict[str, str]:
        return shared.data_dir() if recovery and host.node == recovery.node else dict.fromkeys(shared.data_dir(), "")

    def scripts_to_check(host: TaskNode) -> dict[str, str]:
        needed = scripts[host.node]
        return {"scripts": " ".join(needed), "components": " ".join(stopped if needed else ())}

    return RestoreStep(
        name="check-hosts",
        phase="Shutdown",
        title="Check root access and the vendor's scripts on every host; look for stray files on the recovery host",
        script="openshift/check_host",
        commands=tuple(node_command(host, data_to_check(host), scripts_to_check(host)) for host in hosts),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="every host passes the checks",
    )


def restore_scripts(task: OpenShiftTask) -> dict[str, tuple[str, ...]]:
    needed: dict[str, tuple[str, ...]] = {task.recovery.node: (_RESTORE,)}
    return needed | {host.node: (_DISABLE,) if task.generation == "4.18" else () for host in task.others}


def fetch(task: OpenShiftTask) -> RestoreStep:
    files = task.files
    values = {"sha256": files.sha256, "raw_size": str(files.raw_size), "compression": files.compression}
    return RestoreStep(
        name="fetch",
        phase="Shutdown",
        title="Download the snapshot to the recovery host and verify its hash, before anything stops",
        script="openshift/fetch",
        commands=(node_command(task.recovery, task.stage, values),),
        grant="snapshot",
        timeout_s=snapshot_timeout_s(files.raw_size),
        done_when="the snapshot's hash matches its trailer and the manifest",
        undo="openshift/forget",
        by_hand=_MANUAL_FETCH,
    )


def fetch_bundle(task: OpenShiftTask) -> RestoreStep:
    values = {"bundle_sha256": task.files.bundle_sha256, "compression": "gzip"}
    return RestoreStep(
        name="fetch-bundle",
        phase="Shutdown",
        title="Download the matching archive of static resources",
        script="openshift/fetch_bundle",
        commands=(node_command(task.recovery, task.stage, values),),
        grant="bundle",
        timeout_s=snapshot_timeout_s(0),
        done_when="its hash matches the manifest, it has all four components, and it is the only archive in the folder",
        undo="openshift/forget",
        by_hand=_MANUAL_FETCH_BUNDLE,
    )


def save_old(task: OpenShiftTask) -> RestoreStep:
    return RestoreStep(
        name="save-old",
        phase="Shutdown",
        title="Move aside the old data from an earlier restore: the vendor's script would delete it",
        script="openshift/save_old",
        commands=(node_command(task.recovery, work_dir(task.run_id), {"backup_dir": shared.BACKUP_DIR}),),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when=f"{shared.BACKUP_DIR} has no data from an earlier restore",
        undo="openshift/put_old_back",
    )


def disable_etcd(task: OpenShiftTask) -> RestoreStep:
    values = work_dir(task.run_id) | {"stopped_dir": shared.STOPPED_DIR} | limit(2 * PODS_S)
    return RestoreStep(
        name="disable-etcd",
        phase="Shutdown",
        title="Stop etcd on the other hosts with disable-etcd.sh, and confirm with crictl",
        script="openshift/disable_etcd",
        commands=tuple(node_command(host, values, {"node_name": host.name}) for host in task.others),
        timeout_s=4 * PODS_S + TIMEOUT_MARGIN_S,
        done_when="crictl no longer shows the containers",
        undo="openshift/enable_etcd",
    )


def cluster_restore(task: OpenShiftTask) -> RestoreStep:
    values = {"sha256": task.files.sha256, "backup_dir": shared.BACKUP_DIR} | shared.success_line(task.generation)
    seconds = VENDOR_SCRIPT_TIMEOUT_S + snapshot_timeout_s(task.files.raw_size)
    return RestoreStep(
        name="cluster-restore",
        phase="Restore",
        title="Run cluster-restore.sh on the snapshot and archive, with a timeout",
        script="openshift/cluster_restore",
        commands=(
            node_command(
                task.recovery,
                task.stage,
                work_dir(task.run_id),
                values,
                {"node_name": task.recovery.name},
                limit(seconds),
            ),
        ),
        timeout_s=seconds + 2 * TIMEOUT_MARGIN_S,
        done_when="the script exits with 0 and prints its success line",
        no_return=True,
    )


def restart_kubelets(hosts: Sequence[TaskNode]) -> RestoreStep:
    return RestoreStep(
        name="restart-kubelets",
        phase="RestartCluster",
        title="Restart the kubelets: their watches are ahead of the restored data",
        script="restart_kubelet",
        commands=tuple(node_command(host, limit(TIMEOUT_MARGIN_S)) for host in hosts),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="the kubelet service is active",
    )


def etcd_alone(host: TaskNode, *, revision: int, size: int, old_cluster: str = "") -> RestoreStep:
    """Wait for etcd. The timeout leaves time for the restore pod to copy the database again."""
    seconds = RESTORE_POD_S + snapshot_timeout_s(size)
    values = {"revision": str(revision), "old_cluster": old_cluster}
    return RestoreStep(
        name="etcd-alone",
        phase="RestartCluster",
        title="Wait until etcd is a healthy one-member cluster, and compare its revision with the backup's",
        script="openshift/etcd_alone",
        commands=(node_command(host, shared.access(host), values, limit(seconds)),),
        timeout_s=seconds + TIMEOUT_MARGIN_S,
        done_when="a single member is running in a new cluster, at or above the expected revision",
    )


def api_back(host: TaskNode, *, single_member: bool) -> RestoreStep:
    """Wait for the API. With `single_member`, the API must no longer list the other hosts' etcd pods."""
    pod_check = ", and the API lists exactly one etcd pod, which is running" if single_member else ""
    return RestoreStep(
        name="one-etcd-pod" if single_member else "api-back",
        phase="RestartCluster",
        title="Wait until the other hosts' etcd pods are gone"
        if single_member
        else "Wait until the API server responds",
        script="openshift/api_back",
        commands=(node_command(host, {"alone": "1" if single_member else ""}, limit(2 * API_READY_S)),),
        timeout_s=2 * API_READY_S + TIMEOUT_MARGIN_S,
        done_when=f"/readyz returns ok{pod_check}",
    )


def members_settled(host: TaskNode, voters: int) -> RestoreStep:
    """Wait for all members. Member replacements use the same script."""
    return RestoreStep(
        name="members-settled",
        phase="Finished",
        title="Wait until all etcd pods are Ready at the same revision, and the operator sees all members",
        script="openshift/members_settled",
        commands=(node_command(host, shared.access(host), {"voters": str(voters)}, limit(ROLLOUT_S)),),
        timeout_s=ROLLOUT_S + TIMEOUT_MARGIN_S,
        done_when="EtcdMembersAvailable is True, and all nodes are at the latest revision",
    )


def nodes_ready(host: TaskNode, hosts: Sequence[TaskNode]) -> RestoreStep:
    return RestoreStep(
        name="nodes-ready",
        phase="Finished",
        title="Wait until the control-plane nodes are Ready",
        script="openshift/nodes_ready",
        commands=(node_command(host, {"node_names": " ".join(each.name for each in hosts)}, limit(NODE_READY_S)),),
        timeout_s=NODE_READY_S + TIMEOUT_MARGIN_S,
        done_when="each of them is Ready",
    )


def pods_back(host: TaskNode) -> RestoreStep:
    return RestoreStep(
        name="pods-back",
        phase="Finished",
        title="Wait for all pods in the cluster, and report those that are not running",
        script="openshift/pods_back",
        commands=(node_command(host, limit(PODS_BACK_S)),),
        timeout_s=PODS_BACK_S + 2 * TIMEOUT_MARGIN_S,
        done_when="all pods have started, or the wait has timed out and the outcome lists the rest",
    )


def copy_data(task: QuorumTask) -> RestoreStep:
    return RestoreStep(
        name="copy-data",
        phase="Shutdown",
        title="Save a copy of the surviving data",
        script="openshift/copy_data",
        commands=(node_command(task.host, work_dir(task.run_id), shared.data_dir()),),
        timeout_s=snapshot_timeout_s(task.raw_size),
        done_when="the copy is complete and synced to disk",
        undo="openshift/forget_copy",
    )


def quorum_restore(task: QuorumTask) -> RestoreStep:
    values = (
        work_dir(task.run_id)
        | stopped_manifests_dir(task.run_id)
        | {"node_name": task.host.name}
        | limit(VENDOR_SCRIPT_TIMEOUT_S)
    )
    return RestoreStep(
        name="quorum-restore",
        phase="Restore",
        title="Run quorum-restore.sh with a timeout, to form a one-member cluster from this host's data",
        script="openshift/quorum_restore",
        commands=(node_command(task.host, values),),
        timeout_s=VENDOR_SCRIPT_TIMEOUT_S + 2 * TIMEOUT_MARGIN_S,
        done_when="the script exits with 0 and prints its success line",
        no_return=True,
    )


def quorum_restore_scripts(task: QuorumTask) -> dict[str, tuple[str, ...]]:
    return {task.host.node: (_QUORUM,)}
