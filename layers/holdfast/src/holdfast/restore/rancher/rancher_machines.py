"""Check the machines that a Rancher restore will wait for.

Rancher first stops Kubernetes on every Linux machine, and deletes the servers' certificates. It then waits without a
limit for each machine to confirm that. (Source: rancher/rancher, pkg/capr/planner/etcdrestore.go and planner.go.)
"""

from collections.abc import Iterator, Sequence

from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.machines import ROLES, Machine, machine_kind, machines_of
from holdfast.adapters.rancher.models import ManagedCluster, RancherSnapshot
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.models.plan import Finding, refuse, warn

_NEEDS_REPAIR, _UNCHECKED = "node_needs_repair", "rancher_machines_unchecked"
_MAX_NAMES = 20


def list_machines(rancher: Rancher, cluster: ManagedCluster) -> tuple[Machine, ...]:
    """List the cluster's machines. The result is empty if the token's user cannot see them."""
    kind = machine_kind(cluster)
    return machines_of(cluster, rancher.objects(kind)) if rancher.knows(kind) else ()


def with_holder_checked(snapshot: RancherSnapshot, machines: Sequence[Machine]) -> RancherSnapshot:
    """Mark a snapshot as unusable if its only copy is on a machine that has been deleted."""
    if not machines or not snapshot.node or snapshot.place.startswith("s3://") or snapshot.why_not:
        return snapshot
    if any(each.name == snapshot.node and not each.is_deleting for each in machines):
        return snapshot
    return snapshot.model_copy(update={"why_not": f"it is on {snapshot.node}, which has left the cluster"})


def check_machines(cluster: ManagedCluster, machines: Sequence[Machine]) -> Iterator[Finding]:
    agent = "Docker" if cluster.asked_by == "action" else "rancher-system-agent"
    make_sure = f"Make sure that {agent} runs on each machine. Delete those that are gone in Rancher first."
    if not machines:
        yield warn(_UNCHECKED, "Rancher lists no machines for this token, so they were not checked", make_sure)
        return
    if cluster.asked_by == "counter":
        yield from _check_roles(machines)
    # Rancher removes deleted etcd machines by force.
    awaited = [each for each in machines if each.state != "new" and not (each.is_deleting and "etcd" in each.roles)]
    down = [each for each in awaited if each.state == "not ready"]
    if awaited and (down == awaited or (cluster.why_not and not down)):
        text = f"Rancher waits forever for a dead machine, and cannot tell now which are alive: {_names(awaited)}"
        yield warn(_UNCHECKED, text, make_sure)
        return
    blocking = [] if cluster.asked_by == "action" else [each for each in down if not each.is_windows]
    if blocking:
        yield refuse(
            _NEEDS_REPAIR,
            f"not ready in Rancher: {_names(blocking)}. Rancher would stop all other nodes, and then wait forever",
            f"Repair these machines, or delete them in Rancher and wait until they are gone. If {agent} still runs "
            f"on them: --allow {_NEEDS_REPAIR}",
        )
    if others := [each for each in down if each not in blocking]:
        text = f"not ready in Rancher: {_names(others)}. Rancher may not finish until they are back or deleted"
        yield warn(_NEEDS_REPAIR, text, "Repair these machines, or delete them in Rancher.")


def _check_roles(machines: Sequence[Machine]) -> Iterator[Finding]:
    present = {role for each in machines if not each.is_deleting for role in each.roles}
    if missing := [role for role in ROLES if role not in present]:
        yield refuse(
            "rancher_machines_unfit",
            f"Rancher starts no restore until the cluster has a machine with the role {join_all(missing)}",
            "Register a new machine in Rancher with that role, then try again.",
        )


def check_file_holder(snapshot: RancherSnapshot, machines: Sequence[Machine]) -> Iterator[Finding]:
    """Rancher cannot tell which machine has a file that it does not list, unless only one runs etcd."""
    servers = [each for each in machines if "etcd" in each.roles and not each.is_deleting]
    if len(servers) > 1:
        yield refuse(
            "rancher_machines_unfit",
            f"Rancher restores a file that it does not list only with a single etcd machine; it has {_names(servers)}",
            "Delete all but the machine with the file in Rancher. Add new ones after the restore.",
        )
        return
    server = servers[0].name if servers else "the etcd machine"
    yield warn(
        "rancher_snapshot_unchecked",
        f"Rancher deletes etcd's data on {server} before it opens server/{snapshot.name}, which was not checked",
        "Check that the file is there, below the data directory of K3s or RKE2, and that it was copied completely.",
    )


def _names(machines: Sequence[Machine]) -> str:
    return join_first([each.name for each in machines], _MAX_NAMES)
