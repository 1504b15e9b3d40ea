"""The steps that check and apply edits (node_scripts/restore/edit_files.sh).

A node applies an edit only if the file still has the hash that the plan expects. The run checks that before its point
of no return, and otherwise stops with `restore_file_changed`. Runbooks and the cures that `member status --ssh` prints
have the same edits, and print `STOP` in that case.

If a replacement edits a node's own file, the original is kept in `etcd.holdfast-RUN/settings`, next to etcd's data.
"""

from collections.abc import Iterable, Sequence
from typing import Literal

from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep
from holdfast.restore.execution.rules.data_steps import data_paths
from holdfast.restore.execution.rules.restore_task import TaskNode
from holdfast.restore.plan.rules.edits.splices import FileEdit, edits_variable


def with_edits(node: TaskNode, edits: Sequence[FileEdit], values: dict[str, str]) -> NodeCommand:
    changes = tuple(line for each in edits for line in each.describe())
    return NodeCommand(node=node.node, values=values | {"edits": edits_variable(edits)}, changes=changes)


def edit_on(
    run_id: str,
    node: TaskNode,
    edits: Sequence[FileEdit],
    target: Literal["bundle", "node", "check"],
    *,
    stopped_manifests_dir: str = "",
    notes: Iterable[str] = (),
) -> NodeCommand:
    """`aside` is the folder of the stopped manifests, and `notes` become warnings in the outcome."""
    lines = "\n".join(f"{node.node}: {each}" for each in notes)
    return with_edits(
        node, edits, data_paths(run_id, node) | {"target": target, "aside": stopped_manifests_dir, "notes": lines}
    )


def edit_step(name: str, phase: ChangePhase, title: str, commands: Iterable[NodeCommand]) -> RestoreStep | None:
    """Return None if no node has anything to edit."""
    needed = tuple(each for each in commands if each.changes)
    if not needed:
        return None
    only_checks = needed[0].values["target"] == "check"
    return RestoreStep(
        name=name,
        phase=phase,
        title=title,
        script="edit_files",
        commands=needed,
        timeout_s=TIMEOUT_MARGIN_S,
        done_when="the files are as the plan found them" if only_checks else "the files have the planned settings",
    )
