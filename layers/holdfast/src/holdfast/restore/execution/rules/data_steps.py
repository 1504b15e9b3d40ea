"""Shared steps that download, move and clean up etcd's data directory.

Each function returns None if no node needs the step. The scripts are in node_scripts/restore/.
"""

from collections.abc import Sequence

from holdfast.common.timeouts import TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode

Nodes = Sequence[TaskNode]

# A manual restore downloads nothing: the operator has copied the file to the node
# (restore/runbooks/rules/runbook_prepare.py).
_MANUAL_FETCH = """make_keep
if [ ! -f "$keep/snapshot.db" ] || ! snapshot_is "$keep/snapshot.db" "$sha256"; then
    snapshot_is /root/holdfast/snapshot.db "$sha256" ||
        give_up restore_snapshot_differs "/root/holdfast/snapshot.db does not have the SHA-256 $sha256"
    cp /root/holdfast/snapshot.db "$keep/snapshot.db" || give_up restore_disk_full "cannot write to $keep"
fi
result "{\\"bytes\\":$(wc -c <"$keep/snapshot.db")}"
"""
_MANUAL_FETCH_BUNDLE = """make_keep
if [ "$(cat "$keep/files/.sha256" 2>/dev/null)" != "$bundle_sha256" ]; then
    rm -rf "$keep"/files "$keep"/files.*
    fresh=$(mktemp -d "$keep/files.XXXXXX") || give_up restore_disk_full "cannot create a directory in $keep"
    mkdir "$fresh/tree"
    (umask 022 && tar -xpf /root/holdfast/bundle.tar -C "$fresh/tree") ||
        give_up restore_bundle_differs "cannot unpack /root/holdfast/bundle.tar"
    printf '%s\\n' "$bundle_sha256" >"$fresh/.sha256" && mv "$fresh" "$keep/files" ||
        give_up restore_disk_full "cannot move $fresh into place"
fi
result "{\\"files\\":$(find "$keep/files/tree" ! -type d | wc -l)}"
"""


def unless_empty(step: RestoreStep) -> RestoreStep | None:
    return step if step.commands else None


def node_command(node: TaskNode, *parts: dict[str, str]) -> NodeCommand:
    values: dict[str, str] = {}
    for part in parts:
        values |= part
    return NodeCommand(node=node.node, values=values)


def data_paths(run_id: str, node: TaskNode) -> dict[str, str]:
    """Return the script variables for the data directory and the run's folder (`keep`).

    Both are on the same file system, so data is moved between them by renaming.
    """
    return {"keep": f"{node.data_dir}.holdfast-{run_id}", "data_dir": node.data_dir}


def snapshot_variables(task: RestoreTask) -> dict[str, str]:
    return {"sha256": task.sha256, "raw_size": str(task.raw_size), "compression": task.compression}


def bundle_variables(node: TaskNode) -> dict[str, str]:
    bundle = node.bundle
    return {"bundle_sha256": bundle.object_sha256, "compression": bundle.compression} if bundle else {}


def fetch(task: RestoreTask, nodes: Nodes, *, phase: ChangePhase = "Restore") -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="fetch",
            phase=phase,
            title="Download the snapshot to the nodes and verify its hash",
            script="fetch",
            commands=tuple(
                node_command(each, data_paths(task.run_id, each), snapshot_variables(task)) for each in nodes
            ),
            grant="snapshot",
            timeout_s=snapshot_timeout_s(task.raw_size),
            done_when="the snapshot's hash matches its trailer and the manifest",
            undo="forget_new",
            by_hand=_MANUAL_FETCH,
        )
    )


def fetch_bundle(run_id: str, nodes: Nodes, *, phase: ChangePhase = "Restore") -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="fetch-bundle",
            phase=phase,
            title="Download each node's certificates, keys and manifests",
            script="fetch_bundle",
            commands=tuple(
                node_command(each, data_paths(run_id, each), bundle_variables(each)) for each in nodes if each.bundle
            ),
            grant="bundle",
            timeout_s=snapshot_timeout_s(0),
            done_when="the bundle's hash matches the manifest, and it is unpacked next to the data",
            undo="forget_new",
            by_hand=_MANUAL_FETCH_BUNDLE,
        )
    )


def move_data_aside(run_id: str, nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="put-aside",
            phase="Restore",
            title="Move the old data aside on members that will sync from the others",
            script="put_aside",
            commands=tuple(node_command(each, data_paths(run_id, each)) for each in nodes),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the member's data is out of the data directory, and kept next to it",
            no_return=True,
        )
    )


def tidy(run_id: str, nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="tidy",
            phase="Finished",
            title="Remove the downloaded snapshot and temporary files; keep the old data",
            script="forget_new",
            commands=tuple(node_command(each, data_paths(run_id, each)) for each in nodes),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="only the old data remains in the run's folder",
        )
    )
