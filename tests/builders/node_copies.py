"""The nodes' databases as a restore has read them."""

from typing import Any

from builders.services import START
from holdfast.common.naming import backup_id
from holdfast.models.restore_source import NodeCopy
from holdfast.models.run import BackupRun, BackupState


def node_copy(node: str, revision: int | None, **fields: Any) -> NodeCopy:
    backup = backup_id(START, "manual", node)
    run = BackupRun(run_id=f"prod-1-{backup}", cluster_id="prod-1", backup_id=backup, kind="manual", started_at=START)
    return NodeCopy(node=node, is_running=False, state=BackupState(run=run), revision=revision, **fields)
