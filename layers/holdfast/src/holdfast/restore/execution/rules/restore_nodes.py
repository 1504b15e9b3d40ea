"""Derive each node's role in a restore from its survey."""

from dataclasses import replace

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.backup import SecretsBundle
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import PodFile, RestoreFacts
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_task import MemberRestorer, TaskNode, settings_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, survey_after_restore
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.hosts.workers import workers_to_reconnect

# The data directory assumed for a node without an etcd member. The node's downloads are stored next to this directory.
DATA_DIR = "/var/lib/etcd"
# Only these static pods are stopped. The rest keep running; kube-vip, for example, holds the API server's address.
CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
FILE_RESTORING_MODES: tuple[RestoreMode, ...] = ("full", "new-hosts")


def restore_nodes(
    driver: MemberRestorer, observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode
) -> tuple[TaskNode, ...]:
    """Return a task node for each survey, in order. Workers are included because their kubelets are restarted."""
    return tuple(_restore_node(driver, survey, observed, backup, mode) for survey in observed.surveys)


def worker_nodes(relocation: Relocation | None, observed: ObservedCluster) -> tuple[TaskNode, ...]:
    """Return the machines under `transport.workers` that have to follow the API."""
    surveys = workers_to_reconnect(relocation, observed) if relocation else ()
    return tuple(task_node(each, RestoreFacts()) for each in surveys)


def _restore_node(
    driver: MemberRestorer, survey: NodeSurvey, observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode
) -> TaskNode:
    """Build one task node. Workers keep their files, because only the control plane is restored."""
    layout = survey_after_restore(mode, survey, backup)
    restores_files = mode in FILE_RESTORING_MODES and layout.topology != "none"
    facts = observed.facts.get(survey.node, RestoreFacts(kubelet=False))
    node = node_with_files(driver, layout, facts, backup if restores_files else None)
    return replace(node, kept_settings=survey.settings) if node.bundle and backup.keeps_files else node


def node_with_files(
    driver: MemberRestorer, survey: NodeSurvey, facts: RestoreFacts, backup: ChosenBackup | None
) -> TaskNode:
    """Build a task node whose files are restored from a backup. Without a backup, the node keeps its own files."""
    bundle = backup.bundle_of(survey.node) if backup else None
    return task_node(survey, facts, bundle, driver.assumed_facts(survey, "").pods if bundle else ())


def task_node(
    survey: NodeSurvey, facts: RestoreFacts, bundle: SecretsBundle | None = None, bundled_pods: tuple[PodFile, ...] = ()
) -> TaskNode:
    """Build a task node. A `bundle` replaces the node's files, and `bundled_pods` lists its static pods."""
    present = tuple(pod for pod in facts.pods if pod.container in CONTROL_PLANE)
    etcd = survey.etcd
    on_host = etcd is not None and not etcd.container
    return TaskNode(
        node=survey.node,
        name=survey.node_name or (etcd.name if etcd and etcd.container else survey.hostname.lower()),
        name_override="" if survey.node_name in _host_names(survey) else survey.node_name,
        data_dir=etcd.host_data_dir if etcd else DATA_DIR,
        static_pod_dir=survey.static_pod_path or "",
        member=etcd,
        unit=facts.unit if on_host else "",
        apiserver=survey.apiserver,
        current_pods=present,
        desired_pods=_merge_pods(present, bundled_pods),
        kubelet=facts.kubelet or (bundle is not None and survey.static_pod_path is not None),
        bundle=bundle,
        boot_units=survey.boot_units,
        etcd_unit=survey.etcd_unit if on_host else None,
        events_unit=survey.events_unit if on_host else None,
        settings=settings_of(survey, bundle),
        absent=facts.absent,
    )


def _host_names(survey: NodeSurvey) -> tuple[str, ...]:
    return "", survey.hostname, survey.hostname.partition(".")[0]


def _merge_pods(present: tuple[PodFile, ...], bundled: tuple[PodFile, ...]) -> tuple[PodFile, ...]:
    """Merge the pods. Existing manifests keep their names; those only in the bundle get the default name."""
    containers = {pod.container for pod in present}
    return (*present, *(pod for pod in bundled if pod.container not in containers))
