"""Which workers a move reconnects to the API's new address, and which it has to leave behind."""

from collections.abc import Iterator

from holdfast.models.cluster import ClusterSpec
from holdfast.models.hosts import LOCAL_HOSTS
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, warn
from holdfast.planning.restores.hosts.differences import kubernetes_name
from holdfast.planning.restores.hosts.host_identity import host_of
from holdfast.planning.restores.hosts.host_moves import Relocation
from holdfast.planning.restores.hosts.workers import (
    kubelet_server,
    kubelet_server_after,
    new_endpoint,
    unlisted_workers,
    update_commands,
)
from holdfast.planning.restores.inspection.observed_cluster import ObservedCluster
from holdfast.planning.text.name_lists import join_first

WORKERS_LEFT_BEHIND = "workers_left_behind"
_MAX_NAMES = 25
_COST = (
    "Within a minute of the restore, Services stop sending requests to the pods there. After five more, those pods "
    "are evicted"
)


def check_workers(spec: ClusterSpec, relocation: Relocation, observed: ObservedCluster) -> Iterator[Finding]:
    endpoint, workers = new_endpoint(relocation), observed.workers
    if not endpoint:
        return
    reached = {kubernetes_name(each) for each in (*workers.surveys, *observed.surveys)}
    unlisted = unlisted_workers(spec, {name: each for name, each in workers.recorded.items() if name not in reached})
    astray = (each for each in workers.surveys if _calls_another_address(relocation, each, endpoint))
    problems = [
        *(f"{each.endpoint} ({each.code})" for each in workers.failures),
        *(f"{each.node} (its kubelet calls {kubelet_server(each) or 'no known address'})" for each in astray),
        *(f"{name} (not in the cluster file)" for name in unlisted),
    ]
    if not problems:
        return
    hint = "The outcome has the command to run on each."
    if unlisted and (commands := update_commands(spec, (), unlisted)):
        hint = "\n".join(("To have them reconnected, list them, and start the restore again:", *commands))
    text = f"the API moves to {endpoint}, but Holdfast cannot reconnect {join_first(problems, _MAX_NAMES)}. {_COST}"
    yield warn(WORKERS_LEFT_BEHIND, text, hint)


def _calls_another_address(relocation: Relocation, worker: NodeSurvey, endpoint: str) -> bool:
    """A proxy on the worker itself has its own list of API servers, which the step names if it is outdated."""
    server = kubelet_server_after(relocation, worker)
    return not server or (server != endpoint and host_of(server) not in LOCAL_HOSTS)
