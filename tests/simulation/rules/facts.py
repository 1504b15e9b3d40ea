"""A restore of a running cluster keeps who leads, where data lies, and what operators made."""

import json

from simulation.events.workers import LOCK, OWNER, ROOT
from simulation.tables import Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import OPERATED, Etcd, resource_of
from simulation.world.world import World


@rule(4, "swap")
def the_leader_and_the_disks_stay(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    """A fault may keep the gate from reading the newest facts. The outcome then says so."""
    applications = cluster.model.restore(run).approved_plan.get("applications") or {}
    is_promised = applications.get("has_leaders") and applications["basis"].startswith("the emergency backup")
    if not (old and is_promised and world.model.is_pristine):
        return
    world.count("facts are kept")
    if OWNER in new.keys and LOCK in old.keys and (LOCK not in new.keys or new.keys[LOCK].data != old.keys[LOCK].data):
        yield "former-leader", f"{run} gives the lock back to a pod that no longer leads"
    for key in (each for each in old.keys if resource_of(each) == "persistentvolumes" and each not in new.keys):
        yield "disk-forgotten", f"{run} forgets {key}"
    made = [{key for key in each.keys if resource_of(key) == OPERATED} for each in (old, new)]
    if ROOT in old.keys and ROOT in new.keys and made[0] != made[1]:
        yield "operator-bypassed", f"{run} changes what an operator made: {sorted(made[0] ^ made[1])}"


@rule(4, "swap")
def no_leader_is_named_on_old_evidence(
    world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd
) -> Violations:
    """If the cluster's own data is gone, another member may have led since whatever is stored."""
    applications = cluster.model.restore(run).approved_plan.get("applications") or {}
    is_current = applications.get("basis", "").startswith(("the emergency backup", "the nodes' own data"))
    has_members = any(resource_of(key) == "pods" and key.endswith("-standby") for key in new.keys)
    is_known = is_current or (old is not None and LOCK in old.keys)
    if is_known or applications.get("exact_requested") or not (world.model.is_pristine and has_members):
        return
    if LOCK in new.keys and (holder := json.loads(new.keys[LOCK].data)["spec"].get("holderIdentity")):
        yield "stale-leader", f"{run} names {holder} as the leader, although it cannot know that"
