"""The steps of a K3s or RKE2 restore: one server restores the snapshot, and the others join it.

Every server first moves its old data aside. Then `server --cluster-reset` restores the database, drops all other
members and exits.

An emergency backup has no token. It uses that of the servers or, on new servers, that of the newest secrets bundle.

K3s does not raise the database's revision, so Holdfast raises it in the run's snapshot. If it cannot, as above 4 GiB,
the plan warns with `revisions_repeat`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from holdfast.common.timeouts import API_READY_S, ETCD_READY_S, TIMEOUT_MARGIN_S, UNIT_S, snapshot_timeout_s
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.restore.execution.rules import data_steps
from holdfast.restore.execution.rules.data_steps import data_paths, node_command, unless_empty
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode, have_settings, report_step
from holdfast.restore.execution.rules.second_copy import check_alone_step
from holdfast.restore.plan.rules.edits.addresses import readdressed
from holdfast.restore.plan.rules.edits.splices import combined
from holdfast.restore.plan.rules.edits.steps import edit_on, edit_step

# The timeout for k3s-killall.sh or rke2-killall.sh, which kills pods one by one and unmounts their volumes.
ETCD_EXIT_S = 300


@dataclass(frozen=True)
class ServerTask:
    """The input for a restore's steps.

    The snapshot is restored on `first`, and `others` join in order. `without_etcd` are API-only servers. `product` is
    "k3s" or "rke2", `data` is its data directory, and `release` is its version at the time of the backup. `new_hosts`
    means that the servers are new hosts with only the binary installed. `replacements` maps old addresses in the
    backup's configuration to new ones. `addresses` has the IP addresses of each server whose configuration may name
    others. `detours` has the configuration file of each server that must join `join_url` instead of its own `server:`.
    `outside_urls` are where servers of this cluster may still run, on machines that the run does not stop.
    """

    restore: RestoreTask
    product: str
    data: str
    release: str
    first: TaskNode
    others: tuple[TaskNode, ...]
    new_hosts: bool
    without_etcd: tuple[TaskNode, ...] = ()
    replacements: Mapping[str, str] = field(default_factory=dict)
    addresses: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    detours: Mapping[str, str] = field(default_factory=dict)
    join_url: str = ""
    outside_urls: tuple[str, ...] = ()
    reconnect_agents: RestoreStep | None = None

    @property
    def servers(self) -> tuple[TaskNode, ...]:
        return (self.first, *self.others, *self.without_etcd)

    def command(self, node: TaskNode, **more: str) -> NodeCommand:
        common = {"product": self.product, "data": self.data, "unit": node.unit} | (
            {"new": "1"} if self.new_hosts else {}
        )
        return node_command(node, common, data_paths(self.restore.run_id, node), more)


def restore_steps(task: ServerTask) -> tuple[RestoreStep, ...]:
    run_id = task.restore.run_id
    steps = [
        # Download and check while the servers are still running, to shorten the outage.
        data_steps.fetch(task.restore, (task.first,), phase="Shutdown"),
        data_steps.fetch_bundle(run_id, task.servers if task.new_hosts else (task.first,), phase="Shutdown"),
        readdress(task),
        check_alone(task),
        check_servers(task),
        stop_servers(task.servers, run_id),
        _wait_for_etcd_exit(task),
        _put_aside(task),
        put_files(task) if task.new_hosts else None,
        _reset(task),
        _start(task, task.first, voters=1, at=task.restore.revision),
        _detour(task, task.join_url),
        *(_start(task, node, voters=number) for number, node in enumerate(task.others, start=2)),
        _detour(task, ""),
        _start_without_etcd(task.without_etcd),
        api_ready(task),
        task.reconnect_agents,
        data_steps.tidy(run_id, task.servers),
        report_step(),
    ]
    return tuple(step for step in steps if step is not None)


def replace_steps(
    task: ServerTask, *, helper: TaskNode, api: TaskNode, member_id: str, voters: int, config: str, join_url: str
) -> tuple[RestoreStep, ...]:
    """Return the steps that recreate the member of `task.first`.

    `helper` is a healthy etcd server, and `api` a server that runs an API server. `member_id` is "" if the old member
    is no longer listed. `config` is the path of the configuration file.
    """
    run_id, server = task.restore.run_id, task.first
    check = check_servers(task).model_copy(
        update={
            "title": "Check the installed release and etcd's data directory",
            "commands": (task.command(server, release=task.release, **_addresses(task, server)),),
        }
    )
    steps = [
        data_steps.fetch_bundle(run_id, (server,), phase="Shutdown"),
        readdress(task),
        check_alone(task),
        check,
        stop_servers((server,), run_id),
        _wait_for_etcd_exit(task),
        _remove_member(task, helper, member_id) if member_id else None,
        _put_aside(task),
        put_files(task) if task.new_hosts else None,
        _join_settings(task, config, join_url),
        _start(task, server, voters=voters),
        _join_settings(task, config, ""),
        api_ready(task, api),
        data_steps.tidy(run_id, (server,)),
        report_step(),
    ]
    return tuple(step for step in steps if step is not None)


def _remove_member(task: ServerTask, helper: TaskNode, member_id: str) -> RestoreStep:
    return RestoreStep(
        name="remove-member",
        phase="Restore",
        title=f"Remove the old member of {task.first.name} from the member list",
        script="k3s/remove_member",
        commands=(task.command(helper, member_id=str(int(member_id, 16)), limit_s=str(ETCD_READY_S)),),
        timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
        done_when="the member is no longer listed",
        no_return=True,
    )


def _join_settings(task: ServerTask, config: str, join_url: str) -> RestoreStep:
    return RestoreStep(
        name="set-join-url" if join_url else "unset-join-url",
        phase="Restore" if join_url else "RestartCluster",
        title=f"Make the server join {join_url}" if join_url else "Remove the settings for joining",
        script="k3s/join_settings",
        commands=(task.command(task.first, config=config, join_url=join_url),),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when=f"{config}.d {'has' if join_url else 'no longer has'} Holdfast's drop-in",
    )


def _detour(task: ServerTask, join_url: str) -> RestoreStep | None:
    servers = (each for each in task.others if each.node in task.detours)
    commands = tuple(task.command(each, config=task.detours[each.node], join_url=join_url) for each in servers)
    if not commands:
        return None
    step = _join_settings(task, next(iter(task.detours.values())), join_url)
    return step.model_copy(update={"commands": commands, "phase": "RestartCluster"})


def _addresses(task: ServerTask, node: TaskNode) -> dict[str, str]:
    return {"addresses": " ".join(task.addresses[node.node])} if task.addresses.get(node.node) else {}


def readdress(task: ServerTask) -> RestoreStep | None:
    """Edit the downloaded bundles. The rollback of `fetch-bundle` removes them."""
    if not task.replacements:
        return None
    title = "Put the new addresses into the downloaded configuration and service files"
    if have_settings(task.servers):
        edits = ((each, combined(readdressed(each.known_settings, task.replacements))) for each in task.servers)
        return edit_step(
            "readdress", "Shutdown", title, (edit_on(task.restore.run_id, *each, "bundle") for each in edits)
        )
    lines = "\n".join(f"{old} {new}" for old, new in task.replacements.items())
    return RestoreStep(
        name="readdress",
        phase="Shutdown",
        title=title,
        script="k3s/readdress",
        commands=tuple(task.command(node, replacements=lines) for node in task.servers),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="the files no longer have the old addresses",
    )


def check_alone(task: ServerTask) -> RestoreStep | None:
    tls = f"{task.data}/server/tls"
    values = {
        "urls": " ".join(task.outside_urls),
        "authorities": f"{tls}/server-ca.crt {tls}/etcd/server-ca.crt",
        "cert": f"{tls}/etcd/client.crt",
        "key_file": f"{tls}/etcd/client.key",
        "checks_endpoint": "",
    }
    servers = task.servers if task.new_hosts and task.outside_urls else ()
    return check_alone_step((task.command(each, **values) for each in servers), "Shutdown")


def check_servers(task: ServerTask, **more: str) -> RestoreStep:
    def role(node: TaskNode) -> dict[str, str]:
        addresses = _addresses(task, node)
        if node == task.first:
            return addresses | ({} if node.bundle else {"own_token": "1"})
        return addresses | ({"joins": "1"} if task.new_hosts else {})

    return RestoreStep(
        name="check-server",
        phase="Shutdown",
        title="Check the installed release, etcd's data directory, and that the server token matches the snapshot",
        script="k3s/check_server",
        commands=tuple(task.command(node, release=task.release, **more, **role(node)) for node in task.servers),
        timeout_s=TIMEOUT_MARGIN_S + snapshot_timeout_s(task.restore.raw_size),
        done_when="every server passes the checks",
    )


def stop_servers(nodes: Sequence[TaskNode], run_id: str = "") -> RestoreStep | None:
    values = {"limit_s": str(UNIT_S), "run_id": run_id}
    return unless_empty(
        RestoreStep(
            name="stop-servers",
            phase="Shutdown",
            title="Stop all servers",
            script="stop_unit",
            commands=tuple(node_command(node, {"unit": node.unit}, values) for node in nodes),
            timeout_s=UNIT_S + TIMEOUT_MARGIN_S,
            done_when="the systemd service is inactive",
            undo="put_unit_back",
        )
    )


def _wait_for_etcd_exit(task: ServerTask) -> RestoreStep:
    return RestoreStep(
        name="etcd-gone",
        phase="Shutdown",
        title="Make sure that the old etcd has stopped; on RKE2 this kills all pods on the servers",
        script="k3s/etcd_gone",
        commands=tuple(task.command(node, limit_s=str(ETCD_EXIT_S)) for node in task.servers),
        timeout_s=2 * ETCD_EXIT_S,
        done_when="no process holds the database lock",
    )


def _put_aside(task: ServerTask) -> RestoreStep:
    """Move the data aside, and backdate the key files: a server does not start if they are newer than its data."""
    return RestoreStep(
        name="put-aside",
        phase="Restore",
        title="Move etcd's data aside, and backdate the key files so that the restored keys replace them",
        script="k3s/put_aside",
        commands=tuple(task.command(node) for node in task.servers),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="the old data and keys are kept next to their original paths",
        no_return=True,
    )


def put_files(task: ServerTask) -> RestoreStep:
    values = {"only_missing": "1"} if task.restore.keeps_files else {}
    return RestoreStep(
        name="put-files",
        phase="Restore",
        title="Install the server token, configuration, service files and manifests on the new servers",
        script="k3s/put_files",
        commands=tuple(task.command(node, **values) for node in task.servers),
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="the bundle's files are in place",
    )


def _reset(task: ServerTask) -> RestoreStep:
    seconds = snapshot_timeout_s(task.restore.raw_size)
    return RestoreStep(
        name="reset",
        phase="Restore",
        title="Restore the snapshot as a one-member cluster with --cluster-reset",
        script="k3s/reset",
        commands=(task.command(task.first, limit_s=str(seconds)),),
        timeout_s=seconds + TIMEOUT_MARGIN_S,
        done_when="the server reports that the membership was reset",
        no_return=True,
    )


def _start(task: ServerTask, node: TaskNode, *, voters: int, at: int = 0) -> RestoreStep:
    first = voters == 1
    seconds = ETCD_READY_S + snapshot_timeout_s(task.restore.raw_size)
    values = {"voters": str(voters), "at": str(at), "limit_s": str(seconds)}
    return RestoreStep(
        name="start-server" if first else f"join-{voters}",
        phase="RestartCluster",
        title=f"Start {node.name}" if first else f"Start {node.name}, which joins with an empty database",
        script="k3s/start_server",
        commands=(task.command(node, **values),),
        timeout_s=seconds + TIMEOUT_MARGIN_S,
        done_when=f"etcd has {voters} voting member{'' if first else 's'}",
        agree=("same-hash",) if first else (),
    )


def _start_without_etcd(nodes: Sequence[TaskNode]) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="start-others",
            phase="RestartCluster",
            title="Start the servers that do not run etcd",
            script="start_unit",
            commands=tuple(node_command(node, {"unit": node.unit, "limit_s": str(API_READY_S)}) for node in nodes),
            timeout_s=API_READY_S + TIMEOUT_MARGIN_S,
            done_when="the systemd service is active",
        )
    )


def api_ready(task: ServerTask, at: TaskNode | None = None) -> RestoreStep:
    """Check the API. Prefer an API-only server: if there is one, the etcd servers may not run an API server."""
    node = at or (*task.without_etcd, task.first)[0]
    return RestoreStep(
        name="api-ready",
        phase="RestartCluster",
        title="Wait until the API is ready and the servers' kubelets run",
        script="k3s/api_ready",
        commands=(
            task.command(node, limit_s=str(API_READY_S), node_names=" ".join(each.name for each in task.servers)),
        ),
        timeout_s=2 * API_READY_S + TIMEOUT_MARGIN_S,
        done_when="/readyz stays ok while each node renews its lease, or the outcome names those that do not",
    )
