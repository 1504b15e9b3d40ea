"""Shell blocks for a runbook. They run in a subshell, so that a failure does not close the terminal."""

import shlex
from collections.abc import Iterable, Iterator

from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.common import node_scripts as node
from holdfast.models.restore import NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.execution.rules.restore_plan import REVISIONS_PER_S
from holdfast.restore.runbooks.rules.markdown import fenced
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

# Where the operator copies the functions, snapshot and bundle on a node. The drivers' manual scripts hard-code
# this path.
MANUAL_DIR = "/root/holdfast"


def shell_code_block(text: str) -> str:
    return fenced(text, "sh")


def revision_bump_block(plan: RestorePlan | None = None) -> str:
    """Return a block that prints what `revision_bump` would return now, given the highest revision so far."""
    revision, highest = (plan.revision, restored_revision(plan)) if plan else (0, 0)
    lines = (
        "(",
        "# Raise `highest` if the cluster has had a higher revision: see etcdctl endpoint status, the newest backup,",
        f"# and the second number of each name in {history_prefix(plan.cluster_id if plan else 'ID')} in the store.",
        f"highest={highest}",
        f"by_history=$((highest + {MIN_REVISION_BUMP})) by_clock=$(($(date +%s) * {REVISIONS_PER_S}))",
        f"echo $(((by_history > by_clock ? by_history : by_clock) - {revision}))",
        ")",
    )
    return shell_code_block("\n".join(lines))


def command_group(lines: Iterable[str]) -> str:
    """Group lines so that the shell reads them all before it runs any. A password prompt then cannot consume a line."""
    return shell_code_block("\n".join(("{", *lines, "}")))


def block(values: dict[str, str], where: str, body: str) -> str:
    """Return a block that loads the shared functions, sets the variables and runs the script."""
    lines = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
    return shell_code_block(f"# on {where}, as root\n(\n. {MANUAL_DIR}/functions.sh\n{lines}{body.rstrip()}\n)")


def blocks(commands: Iterable[NodeCommand], body: str) -> Iterator[str]:
    """Yield blocks whose first line names their nodes. Nodes with identical variables share one."""
    shared: dict[tuple[tuple[str, str], ...], list[NodeCommand]] = {}
    for command in commands:
        shared.setdefault(tuple(command.values.items()), []).append(command)
    for values, group in shared.items():
        names = [command.node for command in group]
        yield block(dict(values), names[0] if len(names) == 1 else f"each of {', '.join(names)}", body)


def blocks_of(step: RestoreStep) -> Iterator[str]:
    if changes := [f"{command.node}: {line}" for command in step.commands for line in command.changes]:
        yield fenced("\n".join(changes), "text")
    yield from blocks(step.commands, step.by_hand or node.runbook_call(step.script))


def undo_blocks_of(step: RestoreStep) -> Iterator[str]:
    yield from blocks(step.commands, node.runbook_call(step.undo))


def is_in_folder(bucket: str) -> bool:
    """Return whether a bucket is part of a data folder. Its name is then its absolute path."""
    return bucket.startswith("/")
