"""The OpenShift planner, which follows the vendor's procedure for each kind of change.

`cluster-restore.sh` runs on the recovery host, by default the one that made the backup. That step is the point of no
return. The operators then recreate the other members, and a new backup starts once the operators of etcd, the API
server, the controller manager and the scheduler are stable. Other unhealthy operators, nodes and pods are only listed
in the outcome. Old data stays in `/var/lib/holdfast-old/RUN`.

A restore or replacement switches etcd's quorum guard off for a while. If the run fails, Holdfast switches it on again,
or the outcome says first that it could not. A resumed run switches it off again.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.distributions.openshift.api import generation_of, read_release
from holdfast.distributions.openshift.csr_plan import csr_findings, plan_csrs
from holdfast.distributions.openshift.hosts import (
    cluster_of,
    common_generation,
    diagnose,
    hosts,
    kubernetes_name,
    quorum_host,
    recovery_host,
    task_host,
)
from holdfast.distributions.openshift.replace import openshift_replacement_findings, plan_openshift_replacement
from holdfast.distributions.openshift.restore_findings import EXEMPTIONS, openshift_restore_findings, quorum_findings
from holdfast.distributions.openshift.restore_steps import quorum_steps, restore_steps
from holdfast.distributions.openshift.shared_steps import BackupFiles, OpenShiftTask, QuorumTask
from holdfast.errors import RefusedError
from holdfast.models.advice import Task, Urgency
from holdfast.models.change_tasks import ApproveCsrs, ReplaceMember, RestoreBackup, RestoreQuorum
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import Difference
from holdfast.models.openshift import Generation, OpenShiftCluster
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_plan import plan_from_backup
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.hosts.differences import host_differences
from holdfast.restore.plan.rules.planner import Cause, Planner, RunDetails, no_plan_error, refusal_error

_UNSUPPORTED_TOPOLOGY_CODES = ("topology_unsupported", "openshift_topology_unsupported")


@dataclass(frozen=True)
class OpenShiftPlanner(Planner):
    modes = ("etcd",)  # no "full" mode: the vendor's script already restores the files
    restores_stopped_data = True
    disaster_codes = (
        "openshift_hosts_differ",
        "openshift_version_differs",
        "openshift_version_unknown",
        "openshift_api_silent",
    )

    @property
    def exemptions(self) -> Mapping[str, str]:
        return EXEMPTIONS

    def needs_raised_snapshot(self, plan: RestorePlan) -> bool:
        """From 4.18, the vendor adds the Raft index to the revision, but that index starts again at each restore."""
        del plan
        return True

    def quorum_survivor(self, observed: ObservedCluster) -> str:
        host = quorum_host(observed)
        return host.node if host else ""

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        match request.task:
            case ReplaceMember(node=node):
                return openshift_replacement_findings(spec, observed, node, request, now)
            case RestoreQuorum():
                return quorum_findings(spec, observed, request)
            case ApproveCsrs():
                return csr_findings(observed, request)
            case RestoreBackup() if backup:
                return openshift_restore_findings(spec, observed, backup, request, now)
        raise _unsupported_job(request)

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the plan. Unsupported topologies are refused even for a manual runbook."""
        if unsupported := next((each for each in run["findings"] if each.code in _UNSUPPORTED_TOPOLOGY_CODES), None):
            raise refusal_error(unsupported)
        match request.task:
            case ReplaceMember(node=node):
                return plan_openshift_replacement(spec, observed, node, request, **run)
            case RestoreQuorum():
                return plan_quorum_restore(spec, observed, request, **run)
            case ApproveCsrs():
                return plan_csrs(
                    spec, observed, request, run_id=run["run_id"], findings=run["findings"], now=run["now"]
                )
            case RestoreBackup() if backup:
                return plan_openshift_restore(spec, observed, backup, request, **run)
        raise _unsupported_job(request)

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        """The restored Nodes, Machines and certificates fit only the backup's hosts, with their names and addresses."""
        del backup, mode
        return {
            "lost": "etcd runs with one member until it is replaced",
            "entry": "it is the same host",
        }.get(difference.kind, "")

    def member_name(self, spec: ClusterSpec, observed: ObservedCluster, node: str) -> str:
        """Return the node name, which is also the member name."""
        return kubernetes_name(spec, observed, node)

    def failure_cause(self, spec: ClusterSpec, observed: ObservedCluster, node: str, now: datetime) -> Cause | None:
        diagnosis = diagnose(spec, observed, node, now)
        return Cause(diagnosis.status, diagnosis.reason) if diagnosis else None


def _unsupported_job(request: ChangeRequest) -> RefusedError:
    return RefusedError("mode_unsupported", f"OpenShift does not support {request.job}")


# Releases 4.5 and later share a restore procedure that turns the quorum guard off. That is harmless before 4.8, where
# there is no guard.
_FIRST_GUARDED_STREAM = (4, 5)


def plan_openshift_restore(
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    **run: Unpack[RunDetails],
) -> RestorePlan:
    """Plan a restore. Raises the first refusal if there is no host or archive, or the hosts' scripts differ."""
    manifest = backup.manifest
    recovery, generation = recovery_host(observed, backup), common_generation(hosts(observed))
    if recovery is None or generation is None or not manifest.bundles:
        raise no_usable_host(run["findings"])
    task = OpenShiftTask(
        run_id=run["run_id"],
        generation=generation,
        recovery=task_host(recovery),
        others=tuple(task_host(survey) for survey in hosts(observed) if survey.node != recovery.node),
        files=_backup_files(backup),
        guarded=_is_guarded(cluster_of(observed.surveys), manifest.source.platform_version, generation),
        old_cluster=observed.etcd.cluster_id if observed.etcd else "",
        lost=tuple(each.node for each in host_differences(spec, observed, backup, request.mode) if each.kind == "lost"),
    )
    return plan_from_backup(
        spec,
        backup,
        request,
        **run,
        bundle_keys={recovery.node: manifest.bundles[0].key},
        steps=restore_steps(task),
        backup_after=not task.lost,  # see `replacement_hints`
    )


def plan_quorum_restore(
    spec: ClusterSpec,
    observed: ObservedCluster,
    request: ChangeRequest,
    **run: Unpack[RunDetails],
) -> RestorePlan:
    """Plan a quorum restore. Raises the first refusal if no host qualifies."""
    chosen = quorum_host(observed)
    if chosen is None:
        raise no_usable_host(run["findings"])
    statuses = [
        status
        for status in (observed.etcd.statuses if observed.etcd else ())
        if observed.nodes.get(status.member_id) == chosen.node
    ]
    task = QuorumTask(
        run_id=run["run_id"],
        host=task_host(chosen),
        raw_size=max((status.db_size for status in statuses), default=0),
        revision=max((status.revision for status in statuses), default=0),
    )
    return RestorePlan(
        job="restore-quorum",
        cluster_id=spec.id,
        run_id=run["run_id"],
        made_at=run["now"],
        driver=spec.driver,
        transport=spec.transport.kind,
        emergency=run["emergency"],
        allowed=request.allow,
        findings=run["findings"],
        steps=quorum_steps(task),
        backup_after=True,
    )


def replacement_hints(plan: RestorePlan) -> tuple[str, ...]:
    """Return the commands that replace the hosts that a restore had to do without.

    The restored API only now finds them unreachable, and so would expect them back. And cluster-backup.sh may fail
    until a rollout has replaced the restore pod.
    """
    commands = tuple(
        f"replace the lost host {each.node}, and add the new host to the cluster file before you replace another: "
        f"holdfast member replace {plan.cluster_id} {each.node} --allow member_may_return --allow no_emergency_snapshot"
        for each in (plan.comparison.of_kind("lost") if plan.comparison else ())
    )
    if not commands:
        return ()
    backup = f"then take a backup: holdfast backup run {plan.cluster_id}"
    return tuple(Task(each, urgency=Urgency.REPLACE) for each in (*commands, backup))


def restore_pod_warning(plan: RestorePlan) -> tuple[str, ...]:
    """The restore pod exits unless its data directory is empty. No rollout can replace it while a host is lost."""
    if plan.job != "restore" or not (plan.comparison and plan.comparison.of_kind("lost")):
        return ()
    host = plan.step("cluster-restore").commands[0].node
    warning = (
        f"do not reboot {host} until the lost hosts are replaced: etcd runs in the vendor's restore pod, which starts "
        f"only once. If etcd stops, this brings it back with its data: holdfast restore run {plan.cluster_id}"
    )
    return (Task(warning, host, Urgency.DANGER),)


def network_hints(plan: RestorePlan) -> tuple[str, ...]:
    """Return the parts of the vendor's procedure, up to 4.17, that depend on the cluster's network."""
    if not any(step.name == "restart-kubelets" for step in plan.steps):
        return ()
    ovn = (
        "if the network is OVN-Kubernetes, reset it now, or pods may have no network: on each node in turn, starting "
        "with the recovery host, remove OVN's databases and delete its ovnkube pods. The commands depend on the "
        'release: see "Restoring to a previous cluster state" in its documentation'
    )
    keepalived = (
        "if keepalived holds the API's address, as on bare metal, and the API is unreachable there: on each host "
        "without a running API server, move /etc/kubernetes/manifests/keepalived.yaml away and remove the address "
        "with ip address del"
    )
    return Task(ovn, "each node"), Task(keepalived, "each control-plane host")


def no_usable_host(findings: tuple[Finding, ...]) -> RefusedError:
    return no_plan_error(findings, "layout_unknown", "no usable OpenShift control-plane host found")


def _backup_files(backup: ChosenBackup) -> BackupFiles:
    manifest = backup.manifest
    taken_at, _ = parse_backup_id(manifest.backup_id)
    return BackupFiles(
        stamp=f"{taken_at:%Y-%m-%d_%H%M%S}",
        sha256=manifest.snapshot.sha256,
        raw_size=manifest.snapshot.raw_size,
        compression=manifest.snapshot.compression,
        bundle_sha256=manifest.bundles[0].object_sha256,
        revision=manifest.database.revision,
    )


def _is_guarded(cluster: OpenShiftCluster | None, backup_version: str, generation: Generation) -> bool:
    """Return whether to turn the quorum guard off. If the version is unknown, use the scripts' generation."""
    release = read_release(cluster.version if cluster else "") or read_release(backup_version)
    if release is None or generation_of(f"{release.major}.{release.minor}.0") is None:
        return generation != "4.4"
    return release.stream >= _FIRST_GUARDED_STREAM
