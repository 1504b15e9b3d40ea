"""Which workers a move reconnects to the API's new address, and which it has to leave behind."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address

from holdfast.common.text.name_lists import join_all, join_first
from holdfast.models.addresses import host_of
from holdfast.models.cluster import ClusterSpec
from holdfast.models.hosts import LOCAL_HOSTS
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import hosts_of
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.hosts.workers import (
    kubelet_server,
    kubelet_server_after,
    new_endpoint,
    unlisted_workers,
    update_commands,
)

WORKERS_LEFT_BEHIND = "workers_left_behind"
_MAX_NAMES = 25
_COST = (
    "Within a minute of the restore, Services stop sending requests to the pods there. After five more, those pods "
    "are evicted"
)


@dataclass(frozen=True)
class ApiMove:
    """The API's new `endpoint`, or "" if it stays.

    `astray` has the listed workers that the run does not reconnect, each with the reason. `command` reconnects one.
    """

    endpoint: str = ""
    astray: Mapping[str, str] = field(default_factory=dict)
    command: str = ""


def api_move_of(relocation: Relocation | None, observed: ObservedCluster) -> ApiMove:
    endpoint = new_endpoint(relocation) if relocation else ""
    if not (relocation and endpoint):
        return ApiMove()
    astray = (worker for worker in observed.workers.surveys if _calls_another_address(relocation, worker, endpoint))
    return ApiMove(
        endpoint,
        {worker.node: f"its kubelet calls {kubelet_server(worker) or 'no known address'}" for worker in astray},
    )


def check_workers(spec: ClusterSpec, relocation: Relocation, observed: ObservedCluster) -> Iterator[Finding]:
    return check_api_move(spec, api_move_of(relocation, observed), observed)


def check_api_move(spec: ClusterSpec, move: ApiMove, observed: ObservedCluster) -> Iterator[Finding]:
    if not move.endpoint:
        return
    workers = observed.workers
    reached = {kubernetes_name(each) for each in (*workers.surveys, *observed.surveys)}
    unlisted = unlisted_workers(spec, {name: each for name, each in workers.recorded.items() if name not in reached})
    problems = [
        *(f"{each.endpoint} ({each.code})" for each in workers.failures),
        *(f"{node} ({reason})" for node, reason in move.astray.items()),
        *(f"{name} (not in the cluster file)" for name in unlisted),
    ]
    if not problems:
        return
    hint = "The outcome has the command to run on each."
    if unlisted and (commands := update_commands(spec, (), unlisted)):
        hint = "\n".join(("To have them reconnected, list them, and start the restore again:", *commands))
        hint += f"\nOr run this on each after the restore, as root:\n  {move.command}" if move.command else ""
    names = join_first(problems, _MAX_NAMES)
    yield warn(
        WORKERS_LEFT_BEHIND, f"the API moves to {move.endpoint}, but Holdfast cannot reconnect {names}. {_COST}", hint
    )


def check_serving_elsewhere(observed: ObservedCluster) -> Iterator[Finding]:
    """Refuse a restore beside a control plane that serves the workers, as after a restore by another installation.

    A name or a local proxy may lead to the listed machines, but only if those have a quorum.
    """
    listed = {host for survey in observed.surveys for host in (*hosts_of(survey), *survey.addresses)}
    servers = {name: url for name, url in observed.workers.ready_servers.items() if host_of(url) not in listed}
    if observed.voters().has_quorum:
        servers = {name: url for name, url in servers.items() if _is_remote_address(host_of(url))}
    if servers:
        urls = join_all(sorted(set(servers.values())))
        yield refuse(
            "cluster_healthy",
            f"the cluster is running on other machines: a ready API server at {urls} "
            f"serves {join_first(list(servers), _MAX_NAMES)}. This restore would start a second, older cluster",
            "Someone may have restored it already: use their installation, or list the current machines in the cluster "
            "file. Only for a planned move: --allow cluster_healthy.",
        )


def _is_remote_address(host: str) -> bool:
    try:
        return not ip_address(host).is_loopback
    except ValueError:
        return False


def _calls_another_address(relocation: Relocation, worker: NodeSurvey, endpoint: str) -> bool:
    """A proxy on the worker itself has its own list of API servers, which the step names if it is outdated."""
    server = kubelet_server_after(relocation, worker)
    return not server or (server != endpoint and host_of(server) not in LOCAL_HOSTS)
