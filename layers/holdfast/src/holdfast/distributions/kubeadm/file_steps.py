"""The steps that edit a kubeadm node's files. restore/plan/rules/edits computes the edits."""

from collections.abc import Iterator, Mapping, Sequence

from holdfast.distributions.kubeadm import values
from holdfast.distributions.kubeadm.move_steps import moved_files
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep
from holdfast.models.settings import NodeSettings
from holdfast.restore.execution.rules.data_steps import Nodes
from holdfast.restore.execution.rules.restore_task import TaskNode, have_settings
from holdfast.restore.plan.rules.edits.members import joining, member_files, starting_empty, without_force
from holdfast.restore.plan.rules.edits.moves import pointing_to_api
from holdfast.restore.plan.rules.edits.named_files import resolver_edits
from holdfast.restore.plan.rules.edits.splices import FileEdit, combined
from holdfast.restore.plan.rules.edits.steps import edit_on, edit_step
from holdfast.restore.plan.rules.hosts.host_moves import Relocation


def edit_bundles(
    run_id: str, relocation: Relocation | None, nodes: Nodes, initial_cluster: str, *, joins: bool
) -> RestoreStep | None:
    """Edit the unpacked bundles. The rollback of `fetch-bundle` removes them."""
    if not have_settings(nodes):
        return None
    phase: ChangePhase = "Restore" if joins else "Shutdown"
    commands = (_edit_bundle(run_id, relocation, each, initial_cluster, joins) for each in nodes)
    return edit_step("edit-files", phase, "Edit the settings in the downloaded files", commands)


def _edit_bundle(
    run_id: str, relocation: Relocation | None, node: TaskNode, initial_cluster: str, joins: bool
) -> NodeCommand:
    kept = {each.path for each in node.kept_settings.files} if node.kept_settings else ()
    edits = list(combined(without_force(tuple(each for each in node.known_settings.files if each.path not in kept))))
    notes = [f"--force-new-cluster was removed from {each.file.path}" for each in edits]
    if relocation and relocation.changes_files:
        moved = moved_files(relocation, node, initial_cluster)
        edits += moved.edits
        notes += moved.notes()
    edits += (each for each in resolver_edits(node.known_settings, node.absent) if each.file.path not in kept)
    if joins:
        edits += joining(member_files(node.known_settings, node.member, node.etcd_unit), initial_cluster)
    else:
        edits += _events_edits(node, node.known_settings)
    return edit_on(run_id, node, combined(edits), "bundle", notes=notes)


def _events_edits(node: TaskNode, settings: NodeSettings) -> Sequence[FileEdit]:
    """An etcd for events is not backed up, so it may have to start without data."""
    own = member_files(settings, node.member, node.etcd_unit)
    return combined(starting_empty(tuple(each for each in settings.files if each not in own)))


def edit_kept_files(run_id: str, nodes: Nodes) -> RestoreStep | None:
    """The edit has no effect on a member that has its data, so it needs no rollback."""
    commands = (
        edit_on(run_id, each, _events_edits(each, each.kept_settings), "node") for each in nodes if each.kept_settings
    )
    return edit_step("edit-kept-files", "Restore", "Let the etcd for events start without its data", commands)


def check_files(
    run_id: str, nodes: Nodes, relocation: Relocation | None, initial_clusters: Mapping[str, str]
) -> RestoreStep | None:
    """Check the nodes' own files that later steps edit. `initial_clusters` has that of each node that joins."""

    def edits(node: TaskNode) -> Iterator[FileEdit]:
        if node.node in initial_clusters:
            yield from _join_edits(node, initial_clusters[node.node])
        if relocation:
            yield from pointing_to_api(node.known_settings, relocation)

    commands = (edit_on(run_id, each, list(edits(each)), "check") for each in nodes if not each.bundle)
    return edit_step("check-files", "Shutdown", "Check that the files to edit have not changed", commands)


def edit_to_join(run_id: str, node: TaskNode, initial_cluster: str, name: str) -> RestoreStep | None:
    """Return None if the settings are right already, as they are in an edited bundle."""
    edits = () if node.bundle else _join_edits(node, initial_cluster)
    command = edit_on(
        run_id,
        node,
        edits,
        "node",
        stopped_manifests_dir="" if node.etcd_unit else values.stopped_manifests_dir(run_id, node)["aside"],
    )
    title = f"Edit etcd's settings on {node.name} to join the existing cluster"
    return edit_step(name, "RestartCluster", title, [command])


def _join_edits(node: TaskNode, initial_cluster: str) -> Sequence[FileEdit]:
    return combined(joining(member_files(node.known_settings, node.member, node.etcd_unit), initial_cluster))
