"""The safeguards of every distribution's restore, in one table (contributing/add-a-distribution.md).

A planner supplies the facts as a `Scene`. It gets each safeguard unless its `exemptions` say why that one does not
apply. Its own checks run in the middle, so that the first refusal is the one that the operator has to cure first.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from holdfast.backup.rules.node_findings import check_api_permissions
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.name_lists import join_all
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.restore.diagnosis.rules.latent_faults import pinned_data
from holdfast.restore.execution.rules.restore_nodes import restore_nodes
from holdfast.restore.execution.rules.restore_task import MemberRestorer, have_settings
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, survey_after_restore
from holdfast.restore.plan.rules.checks import restore_backup_checks as backup_checks
from holdfast.restore.plan.rules.checks import restore_node_checks as node_checks
from holdfast.restore.plan.rules.checks import restore_version_checks as version_checks
from holdfast.restore.plan.rules.checks.key_findings import check_cluster_keys
from holdfast.restore.plan.rules.checks.worker_findings import ApiMove, check_api_move
from holdfast.restore.plan.rules.edits.named_files import check_named_files
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.joined import is_joined_worker

NODES_UNUSED = "nodes_unused"
_USUAL_LAYOUT = (
    "Stop etcd there, move its files into the usual data directory, and remove the setting. To keep a separate disk, "
    "mount it above that directory."
)


@dataclass(frozen=True)
class Scene:
    """A planner's facts about one restore.

    Attributes:
        observed: With the layouts that the machines will have.
        backup: With its machines under the names of their successors.
        driver: What knows the members' certificates and files. None if the planner has no such thing.
        api_move: None if the planner cannot tell whether the API's address changes.
        layout_problems: By node, what the distribution's procedure cannot do with etcd's folders.
        restores_release: Whether the backup's release of Kubernetes comes back too.
    """

    spec: ClusterSpec
    observed: ObservedCluster
    backup: ChosenBackup
    request: ChangeRequest
    now: datetime
    driver: MemberRestorer | None = None
    api_move: ApiMove | None = None
    layout_problems: Mapping[str, str] = field(default_factory=dict)
    restores_release: bool = False

    @property
    def layouts(self) -> list[NodeSurvey]:
        return [survey_after_restore(self.request.mode, survey, self.backup) for survey in self.observed.surveys]


def wal_problem(layout: NodeSurvey, facts: RestoreFacts | None) -> str:
    """etcd would start the restored database with the old log, and panic. The facts also show a linked log."""
    folder = layout.etcd and (layout.etcd.wal_dir or (facts and facts.wal_dir))
    return f"etcd has a separate WAL directory ({folder}), and Holdfast only swaps the data directory" if folder else ""


def check_layout_problems(problems: Mapping[str, str]) -> Iterator[Finding]:
    if details := "; ".join(f"{node}: {problem}" for node, problem in problems.items() if problem):
        yield refuse("layout_unknown", details, _USUAL_LAYOUT)


def check_joined_workers(
    observed: ObservedCluster, backup: ChosenBackup | None, used: Collection[str]
) -> Iterator[Finding]:
    """Refuse to put a part of the control plane on a worker. `used` are the nodes that would get one."""
    for survey in observed.reported_surveys:
        if survey.node in used and is_joined_worker(survey, backup):
            yield refuse(
                "layout_unknown",
                f"{survey.node} has joined as the worker {kubernetes_name(survey)}, and would be overwritten",
                "List it under transport.workers, and a blank machine in its place.",
            )


def _check_layout(scene: Scene) -> Iterator[Finding]:
    problems = {layout.node: wal_problem(layout, scene.observed.facts.get(layout.node)) for layout in scene.layouts}
    return check_layout_problems(problems | {node: text for node, text in scene.layout_problems.items() if text})


def _check_pinned_folders(scene: Scene) -> Iterator[Finding]:
    for survey in scene.observed.surveys:
        yield from (refuse("node_needs_repair", fault.text, fault.hint) for fault in pinned_data(survey))


def _check_workers(scene: Scene) -> Iterator[Finding]:
    used = {layout.node for layout in scene.layouts if layout.topology != "none"}
    return check_joined_workers(scene.observed, scene.backup, used)


def _check_unused_machines(scene: Scene) -> Iterator[Finding]:
    """Outside a move, a worker that the backup has among the nodes is no news."""
    unused = [layout for layout in scene.layouts if layout.topology == "none"]
    if scene.request.mode != "new-hosts":
        unused = [layout for layout in unused if not scene.backup.was_worker(layout.node)]
    if len(unused) == len(scene.layouts):  # the planner refuses that
        return
    workers = [layout.node for layout in unused if is_joined_worker(layout, scene.backup)]
    if others := [layout.node for layout in unused if layout.node not in workers]:
        text = f"the restore does not use {join_all(others)}"
        yield warn(NODES_UNUSED, text, "Join each to the restored cluster, or remove it from the cluster file.")
    if workers:
        yield info(
            NODES_UNUSED, f"no control plane goes onto a machine that has joined as a worker: {join_all(workers)}"
        )


def _check_workers_left_behind(scene: Scene) -> Iterator[Finding]:
    return check_api_move(scene.spec, _supplied(scene.api_move), scene.observed)


def _check_named_files(scene: Scene) -> Iterator[Finding]:
    driver, observed, backup = _supplied(scene.driver), scene.observed, scene.backup
    if not any(facts.absent for facts in observed.facts.values()):
        return
    nodes = [node for node in restore_nodes(driver, observed, backup, scene.request.mode) if node.bundle]
    for node in nodes:
        restored, current = backup.survey_of(node.node), observed.survey_of(node.node)
        kept = current.inventory.files if backup.keeps_files and current and current.inventory else ()
        if restored:
            yield from check_named_files(restored, node.absent, kept, can_edit=have_settings(nodes))


def _check_etcd_versions(scene: Scene) -> Iterator[Finding]:
    yield from version_checks.check_etcd_versions(scene.observed, scene.backup, scene.request)
    yield from version_checks.check_tool_versions(scene.observed, scene.backup, scene.request)


def _check_certificates(scene: Scene) -> Iterator[Finding]:
    driver = _supplied(scene.driver)
    return backup_checks.check_certificates(driver, scene.observed, scene.backup, scene.request, scene.now)


def _check_kubernetes_versions(scene: Scene) -> Iterable[Finding]:
    return () if scene.restores_release else backup_checks.check_kubernetes_versions(scene.observed, scene.backup)


def _supplied[T](fact: T | None) -> T:
    if fact is None:
        raise TypeError("a planner must supply a safeguard's facts, or state in `exemptions` why it does not apply")
    return fact


type _Check = Callable[[Scene], Iterable[Finding]]

_BEFORE_OWN: Mapping[str, _Check] = {
    "backup_state": lambda scene: backup_checks.check_backup_state(scene.backup),
    "signature": lambda scene: backup_checks.check_signature(scene.backup),
    "reachability": lambda scene: node_checks.check_reachability(scene.spec, scene.observed, scene.backup),
    "data_owner": lambda scene: node_checks.check_data_ownership(scene.observed),
    "root": lambda scene: node_checks.check_root_access(scene.observed),
    "api_permissions": lambda scene: check_api_permissions(scene.observed.surveys),
    "unfinished_restore": lambda scene: node_checks.check_unfinished_restores(scene.observed),
    "cluster_keys": lambda scene: check_cluster_keys(scene.backup, scene.request),
    "workers": _check_workers,
}
_AFTER_OWN: Mapping[str, _Check] = {
    "named_files": _check_named_files,
    "layout": _check_layout,
    "pinned_folders": _check_pinned_folders,
    "etcd_versions": _check_etcd_versions,
    "tools": lambda scene: node_checks.check_etcd_tools(scene.observed, scene.backup, scene.request),
    "encryption_keys": lambda scene: backup_checks.check_encryption_keys(scene.observed, scene.backup, scene.request),
    "certificates": _check_certificates,
    "disk_space": lambda scene: node_checks.check_disk_space(scene.observed, scene.backup, scene.request),
    "cluster_health": lambda scene: node_checks.check_cluster_health(scene.observed, scene.spec.id),
    "member_names": lambda scene: backup_checks.check_member_names(scene.observed, scene.backup),
    "unlisted_members": lambda scene: node_checks.check_unlisted_members(scene.observed),
    "unused_machines": _check_unused_machines,
    "workers_left_behind": _check_workers_left_behind,
    "kubernetes_versions": _check_kubernetes_versions,
    "revisions": lambda scene: node_checks.check_revision_reuse(scene.observed, scene.observed.facts),
}
SAFEGUARDS = (*_BEFORE_OWN, *_AFTER_OWN)
# The exemptions of a planner whose nodes are workstations.
FROM_A_WORKSTATION: Mapping[str, str] = {
    name: "the nodes are workstations, not the cluster's hosts"
    for name in SAFEGUARDS
    if name not in ("backup_state", "signature", "root")
}


def with_safeguards(scene: Scene, exemptions: Mapping[str, str], own: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings of the safeguards, and the planner's `own`. Raises TypeError if the scene lacks a fact."""

    def run(checks: Mapping[str, _Check]) -> Iterator[Finding]:
        return (finding for name, check in checks.items() if name not in exemptions for finding in check(scene))

    yield from run(_BEFORE_OWN)
    yield from own
    yield from run(_AFTER_OWN)
