"""Rule 3, for the applications: a restore changes only the Nodes and pods of its source, and keeps those that run."""

import json
from datetime import datetime, timedelta

from simulation.tables import EXPECTED, Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd, resource_of
from simulation.world.world import World

EXPECTED |= {"restore keeps a newer pod"}
# A plan's emergency backup counts for 30 seconds, and the run then takes a few minutes to stop the cluster.
_UNSEEN = timedelta(minutes=5)


@rule(3, "swap")
def running_pods_are_kept(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    model, restore = cluster.model, cluster.model.restore(run)
    applications = restore.approved_plan.get("applications")
    if not (applications and applications["pods"]) or run in model.replaced_by:
        return
    if model.find_state(new.keys) is None:
        yield "more-than-pods-differ", f"{run} restores something else than a past state with other Nodes and pods"
    was_serving = old is not None and old is restore.planned_for and "emergency" in applications["basis"]
    if not (old and was_serving and restore.could_check and not restore.earlier_stops):
        return
    if model.state_of(old).loss or "no_emergency_snapshot" in restore.approved_plan["allowed"]:
        return
    seen_until = max(
        datetime.fromisoformat(restore.approved_plan["made_at"]), (restore.first_stop_at or world.now) - _UNSEEN
    )
    is_known = all(each.at < seen_until for each in old.history if resource_of(each.key) == "pods")
    if not (is_known and _pods(old) and any(resource_of(key) == "replicasets" for key in new.keys)):
        return
    if _pods(new) != _pods(old):
        yield "running-pod-stops", f"{run} restores the pods {_pods(new)}, but {_pods(old)} are running"
    elif any(value.revision == new.revision for value in new.keys.values()):
        world.count("restore keeps a newer pod")


def _pods(etcd: Etcd) -> dict[str, str]:
    """Return the Node of each pod that has one."""
    specs = {key: json.loads(value.data)["spec"] for key, value in etcd.keys.items() if resource_of(key) == "pods"}
    return {key: spec["nodeName"] for key, spec in specs.items() if "nodeName" in spec}
