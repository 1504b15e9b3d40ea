"""Files that a restore prepares before its approval: they change nothing, are never stale, and do not stay behind."""

from holdfast.models.run import Outcome
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.world import World

EXPECTED |= {"files are prepared", "prepared files are used"}


@rule(3, "step")
def an_unapproved_run_has_only_prepared_files(world: World) -> Violations:
    cluster = world.reached_by("ssh")
    for run in (each.id for each in cluster.model.restores.values() if not each.is_approved):
        for host in cluster.hosts.values():
            if run in host.prepared:
                world.count("files are prepared")
            if run in host.work or run in host.aside.values():
                yield "destructive-preparation", f"{run} has changed {host.name} before its approval"


@rule(3, "prepared files are used")
def the_approved_plan_announced_them(world: World, cluster: Cluster, run: str) -> Violations:
    world.count("prepared files are used")
    restore = cluster.model.restore(run)
    if not restore.is_approved or (restore.approved_plan and not restore.approved_plan.get("preparation")):
        yield "unannounced-preparation", f"{run} uses prepared files, but no approved plan mentions them"


@rule(3, "swap")
def the_new_data_is_as_approved(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    """Whether the plan itself still fits the cluster is up to the rules in restores.py."""
    plan = cluster.model.restore(run).approved_plan
    for step in (each for each in plan.get("steps", ()) if each["name"] == "rebuild"):
        values = step["commands"][0]["values"]
        approved = values["token"], plan["revision"] + int(values["bump"] or 0)
        if mixture := (plan.get("applications") or {}).get("mixture"):
            approved = values["token"], mixture["hash_kv"]["revision"]
        if (new.token, new.started_at) != approved:
            yield "stale-data", f"{run} installs {new.token} at revision {new.started_at}, but {approved} was approved"


@rule(3, "run ended")
def no_prepared_files_stay_behind(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    """A run cannot remove them if it cannot reach the node, or has lost its record. The node's sweep does that."""
    for host in world.reached_by("ssh").hosts.values():
        if outcome.run_id not in host.prepared:
            continue
        if had_faults or not world.model.is_pristine:
            del host.prepared[outcome.run_id]
        else:
            yield "prepared-files-remain", f"{outcome.run_id} has ended, but {host.name} still has its prepared files"
