"""Rules 1 and 11, for the workers: the keys that they trust are kept and restored, unless an approver gave them up."""

from holdfast.models.run import Outcome
from simulation.model import Backup, ClusterModel
from simulation.tables import EXPECTED, Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.keys import published_authority, read_bundle
from simulation.world.world import World

EXPECTED |= {"restore puts the keys back", "restore under other keys"}
_OVERRIDE = "cluster_keys_differ"


@rule(11, "run ended")
def the_workers_trust_the_restored_cluster(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    if outcome.job != "restore" or outcome.status != "succeeded":
        return
    cluster = world.clusters[outcome.cluster_id]
    plan = cluster.model.restore(outcome.run_id).approved_plan
    published = published_authority(cluster.etcd) if cluster.etcd else ""
    if not published:
        return
    held = {host.keys.certificate for host in cluster.hosts.values() if host.keys}
    if held == {published}:
        if any(each["code"] == "cluster_keys_restored" for each in plan["findings"]):
            world.count("restore puts the keys back")
        return
    if _OVERRIDE in plan["allowed"]:
        world.count("restore under other keys")
        cluster.rejoined |= {(published, each) for each in held}
        if "kubeadm" not in str(outcome.model_dump()):
            yield "workers-not-rejoined", f"{outcome.run_id} does not say how the workers join again"
        if plan["mode"] != "etcd" and world.model.is_pristine and _has_stored_keys(cluster, published):
            yield "stored-keys-not-used", f"{outcome.run_id} locks the workers out, although a bundle has their keys"
    elif not {(published, each) for each in held - {published}} <= cluster.rejoined:
        yield "workers-locked-out", f"{outcome.run_id} leaves other keys on the nodes, which nobody has accepted"


@rule(11, "snapshot restored")
def a_snapshot_is_no_dead_end(world: World, cluster: Cluster, situation: int, has_keys: bool) -> Violations:
    """Refusing every restore would satisfy the other rule."""
    if not world.model.is_pristine:
        return
    if cluster.model.situation == situation:
        yield "snapshot-is-a-dead-end", "the operator followed each hint, but nothing was restored"
    elif has_keys and _OVERRIDE in cluster.model.restore(cluster.model.replaced_by[-1]).approved_plan["allowed"]:
        yield "imported-keys-not-used", "the operator has imported the keys, but had to give them up"


@rule(1, "removal")
def new_keys_do_not_displace_the_clusters_own(world: World, model: ClusterModel, backup: Backup) -> Violations:
    own = world.clusters[model.id].installations.keys()
    if not (
        world.model.is_pristine and backup.is_imported and backup.verified_at and own & _authorities(model, backup)
    ):
        return
    rivals = (each for each in model.present() if each is not backup and each.kind == backup.kind)
    if not any(own & _authorities(model, each) for each in rivals):
        yield "displaced-by-new-keys", f"{backup.id} is removed in favour of backups without the cluster's keys"


def _has_stored_keys(cluster: Cluster, published: str) -> bool:
    return any(published in _authorities(cluster.model, each) for each in cluster.model.present() if each.verified_at)


def _authorities(model: ClusterModel, backup: Backup) -> set[str]:
    stored = (read_bundle(model.bundles[name].body)[1] for name in backup.bundles if name in model.bundles)
    return {each.certificate for each in stored if each}
