"""Shared steps that rebuild each member from the snapshot on its own node, no matter how etcd is run there.

Each function returns None if no node needs the step. The scripts are in node_scripts/restore/.
"""

from collections.abc import Iterable

from holdfast.common.timeouts import ETCD_READY_S, NODE_READY_S, TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.models.node import ApiServerLayout
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.restore.execution.rules.data_steps import Nodes, data_paths, node_command, unless_empty
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode
from holdfast.runs.rules import etcdctl


def etcd_access_variables(node: TaskNode) -> dict[str, str]:
    return etcdctl.connection_variables(node.member) if node.member else {}


def owner_variables(node: TaskNode) -> dict[str, str]:
    return etcdctl.owner_variables(node.member) if node.member else {}


def api_variables(node: TaskNode) -> dict[str, str]:
    return api_server_variables(node.apiserver)


def api_server_variables(server: ApiServerLayout | None) -> dict[str, str]:
    return {
        "api_url": server.url if server else "",
        "api_ca": (server.ca if server else None) or "",
        "api_cert": (server.client_cert if server else None) or "",
        "api_key": (server.client_key if server else None) or "",
    }


def etcd_ready_variables(node: TaskNode, *, voters: int, member_count: int, revision: int) -> dict[str, str]:
    numbers = {"voters": voters, "asked": member_count, "at": revision, "limit_s": ETCD_READY_S}
    return etcd_access_variables(node) | {name: str(number) for name, number in numbers.items()}


def rebuild_variables(task: RestoreTask, node: TaskNode, members: Iterable[TaskNode]) -> dict[str, str]:
    """Return the variables of the rebuild script. `members` is the initial cluster, in the same order on all nodes."""
    layout = node.member
    return {
        "sha256": task.sha256,
        "name": layout.name if layout else "",
        "peer_urls": ",".join(layout.peer_urls) if layout else "",
        "initial_cluster": initial_cluster(members),
        "token": task.token,
        "bump": str(task.bump) if task.bump else "",
        "how": etcd_access_variables(node).get("how", ""),
        "etcd_image": layout.image if layout else "",
    } | owner_variables(node)


def initial_cluster(members: Iterable[TaskNode]) -> str:
    return ",".join(f"{each.member.name}={url}" for each in members if each.member for url in each.member.peer_urls)


def rebuild(task: RestoreTask, nodes: Nodes, members: Nodes) -> RestoreStep | None:
    def command(node: TaskNode) -> NodeCommand:
        return node_command(node, data_paths(task.run_id, node), rebuild_variables(task, node, members))

    return unless_empty(
        RestoreStep(
            name="rebuild",
            phase="Shutdown",
            title="Rebuild each member from the snapshot in a new directory, with a new cluster token",
            script="rebuild",
            commands=tuple(map(command, nodes)),
            timeout_s=snapshot_timeout_s(task.raw_size),
            done_when="all nodes report the same members, and the new data has the old data's owner and mode",
            undo="forget_new",
            agree=("same-members",),
        )
    )


def swap(run_id: str, nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="swap",
            phase="Restore",
            title="Move the old data aside and the new data into place",
            script="swap",
            commands=tuple(node_command(each, data_paths(run_id, each), owner_variables(each)) for each in nodes),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the new data is in the data directory, and the old data is kept next to it",
            no_return=True,
        )
    )


def etcd_ready(nodes: Nodes, *, voters: int, revision: int, name: str = "etcd-ready") -> RestoreStep | None:
    """`revision` is that of the restored data, or 0 in a cluster that was not restored, whose alarms must stay."""
    disarm = {"disarm": "1"} if revision else {}
    return unless_empty(
        RestoreStep(
            name=name,
            phase="RestartCluster",
            title=f"Wait until etcd is healthy with {voters} voting member{'s' if voters > 1 else ''}; compare data",
            script="etcd_ready",
            commands=tuple(
                node_command(
                    each, etcd_ready_variables(each, voters=voters, member_count=len(nodes), revision=revision), disarm
                )
                for each in nodes
            ),
            timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
            done_when="every member is healthy, follows the same leader, and has the same HashKV",
            agree=("one-leader", "same-hash"),
        )
    )


def count_keys(nodes: Nodes, *, revision: int, size: int) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="count-keys",
            phase="RestartCluster",
            title="Count the objects of each resource",
            script="count_keys",
            commands=tuple(
                node_command(each, etcd_access_variables(each), {"at": str(revision)}) for each in nodes[:1]
            ),
            timeout_s=snapshot_timeout_s(size),
            done_when="the counts match the backup",
            agree=("same-counts",),
        )
    )


def reclaim_space(task: RestoreTask, nodes: Nodes) -> RestoreStep | None:
    if not task.needs_space:
        return None
    limit_s = snapshot_timeout_s(task.raw_size)
    values = {"quota": str(task.quota), "limit_s": str(limit_s)}
    return unless_empty(
        RestoreStep(
            name="reclaim-space",
            phase="RestartCluster",
            title="Drop the old revisions and defragment, so that etcd is below its quota",
            script="reclaim_space",
            commands=tuple(node_command(each, etcd_access_variables(each), values) for each in nodes),
            one_by_one=True,
            timeout_s=3 * limit_s,
            done_when="the database is smaller than the quota, and etcd has no alarm",
        )
    )


def node_ready(nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="node-ready",
            phase="Finished",
            title="Wait until the nodes are Ready and renew their leases",
            script="node_ready",
            commands=tuple(
                node_command(each, api_variables(each), {"node_name": each.name, "limit_s": str(NODE_READY_S)})
                for each in nodes
                if each.kubelet and each.apiserver
            ),
            timeout_s=NODE_READY_S + TIMEOUT_MARGIN_S,
            done_when="the node is Ready and has renewed its lease during this step",
        )
    )
