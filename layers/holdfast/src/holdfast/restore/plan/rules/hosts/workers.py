"""The workers that have to follow the API to a new address, and the commands that list them in the cluster file.

Holdfast logs in only to machines that the user has listed, so an address from a backup is only ever printed.
"""

import posixpath
import shlex
from collections.abc import Iterable, Mapping, Sequence

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.addresses import host_of
from holdfast.models.cluster import MAX_WORKERS, ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.edits.addresses import current_server
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import hosts_of
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.hosts.host_pairs import pair_hosts


def client_endpoint(surveys: Iterable[NodeSurvey]) -> str:
    """Return the URL at which the cluster's clients call the API, or "" if no survey has recorded it."""
    files = (each.settings.kubeconfig("admin.conf") for each in surveys if each.settings)
    return next((server for file in files if file and (server := file.value("server"))), "")


def is_api_on_a_machine(surveys: Sequence[NodeSurvey]) -> bool:
    """Return whether clients call a machine's own address, and not a load balancer or a virtual one."""
    host = host_of(client_endpoint(surveys))
    return sum(host in hosts_of(each) for each in surveys if each.apiserver) == 1


def have_servers_moved(observed: ObservedCluster, backup: ChosenBackup, listed: Iterable[str]) -> bool:
    """Return whether a machine of the control plane, or its successor, has another address than in the backup."""
    pairs = pair_hosts(observed, backup, listed, new_hosts=True)
    return any(pair.moved_addresses for pair in pairs if pair.before.topology != "none")


def new_endpoint(relocation: Relocation) -> str:
    """Return the URL that clients call after the run, or "" if it stays or is unknown."""
    old = client_endpoint((*relocation.predecessors, *relocation.others))
    new = current_server(old, relocation.successors, relocation.api_address)
    return "" if new == old else new


def workers_to_reconnect(relocation: Relocation, observed: ObservedCluster) -> tuple[NodeSurvey, ...]:
    """Return the reachable machines under `transport.workers` whose kubelet calls an address that changes."""
    return tuple(
        each for each in observed.workers.surveys if kubelet_server_after(relocation, each) != kubelet_server(each)
    )


def kubelet_server(worker: NodeSurvey) -> str:
    file = worker.settings.kubeconfig("kubelet.conf") if worker.settings else None
    return file.value("server") if file else ""


def kubelet_server_after(relocation: Relocation, worker: NodeSurvey) -> str:
    return current_server(kubelet_server(worker), relocation.successors, relocation.api_address)


def recorded_workers(backup: ChosenBackup) -> dict[str, str]:
    """Return the workers' addresses by name. For a backup that has only their names, those stand in."""
    if backup.verified is None:
        return {}
    database = backup.verified.database
    workers = database.workers
    if workers is None:
        workers = {name: name for name in database.landmarks.get("minions", ())}
    control_plane = {kubernetes_name(each) for each in backup.surveys if each.topology != "none"}
    return {name: address for name, address in workers.items() if name not in control_plane}


def unlisted_workers(spec: ClusterSpec, workers: Mapping[str, str], *, with_nodes: bool = True) -> dict[str, str]:
    """Return those that the cluster file has under neither their name nor their address.

    Without `with_nodes`, only `transport.workers` counts, because the other list is about to be replaced.
    """
    transport = spec.transport
    hosts = transport.listed_workers
    listed = {
        *(transport.node_names if with_nodes else ()),
        *(word for each in hosts for word in (each.name, each.host)),
    }
    return {name: address for name, address in workers.items() if listed.isdisjoint((name, address))}


def update_commands(
    spec: ClusterSpec,
    machines: Sequence[str],
    workers: Mapping[str, str],
    ssh_options: Sequence[str] = (),
    folder: str = "",
) -> tuple[str, ...]:
    """Return the commands that put new `machines` and the workers into the cluster file, which is in `folder`.

    There are none if the file cannot list them: only SSH reaches workers, and tags need no list.
    """
    transport = spec.transport
    if transport.ssh_user:
        room = MAX_WORKERS - len(transport.listed_workers)
        addresses = list(workers.values())[:room]
        hosts = (*ssh_options, "--ssh", *machines, *(f"{transport.ssh_user}@{address}" for address in addresses))
    elif machines and transport.instances and not transport.machine_tags:
        hosts = ("--ssm", *machines)
    else:
        return ()
    write = ("--write", folder) if folder else ()
    return (
        shlex.join(("holdfast", "cluster", "init", spec.id, "--update", *write, *hosts)),
        apply_command(spec.id, folder, replace=bool(machines)),
    )


def apply_command(cluster_id: str, folder: str = "", *, replace: bool = False) -> str:
    file = posixpath.join(folder, f"{cluster_id}.yaml")
    return f"holdfast cluster apply{' --replace' if replace else ''} -f {shlex.quote(file)}"
