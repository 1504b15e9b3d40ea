"""Rule 2: whatever `latest`, `status` or `backup list` calls good can be restored, and is a state that existed."""

from holdfast.catalogue.assessment import find_latest
from holdfast.models.run import Outcome
from simulation.model import FLIPPED, Backup, ClusterModel
from simulation.tables import Violations, rule
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.terminal import Reply, Words
from simulation.world.world import World


@rule(2, "backups changed")
def the_list_is_true(world: World, model: ClusterModel) -> Violations:
    """The list reads only the catalogue, so it may lag until Holdfast has had a reason to look at the objects."""
    for entry in world.terminal.observe("backup", "list", model.id).value.get("backups", ()):
        backup = model.backups.get(entry["backup_id"])
        if entry["state"] != "verified":
            continue
        if backup and backup.is_corrupt:
            if model.is_corruption_known and not entry.get("doubts"):
                yield "list-hides-corruption", f"{backup.id} has a corrupt member's data, but no doubt"
        elif backup is None or backup.state is None:
            yield "list-shows-fiction", f"{entry['backup_id']} is listed, but {model.id} never had that state"
        elif not model.is_restorable(backup) and (backup.is_damage_known or backup.damaged_at is None):
            yield "list-hides-damage", f"{backup.id} is listed as verified, but it cannot be restored"


@rule(2, "backups changed")
def the_status_is_true(world: World, model: ClusterModel) -> Violations:
    for status in world.terminal.observe("status", model.id).value.get("clusters", ()):
        name = (status["last_good"] or {}).get("backup_id") if status["suspicious"] else status["backup_id"]
        if name and model.backups[name].is_corrupt and model.is_corruption_known and not status["findings"]:
            yield "status-hides-corruption", f"status names {name} and no finding, although its member is corrupt"
        if name and (wrong := _unfit(world, model, model.backups[name]) - {"future", "undone", "corrupt"}):
            yield f"status-offers-{min(wrong)}", f"status calls {name} good, but it is {sorted(wrong)}"


@rule(2, "backups changed")
def latest_is_the_newest_good_backup(world: World, model: ClusterModel) -> Violations:
    """A plan is expensive, so one is made only where it has to warn."""
    if model.registration in ("lost", "removed"):
        return
    with world.faults.suspended():
        chosen = find_latest(world.services.reader, model.id, world.now).chosen
    wanted = model.wanted(world.now)
    if chosen is None:
        if wanted and not model.lost_catalogue:
            yield "latest-is-missing", f"{model.id} has no latest, although {wanted[0].id} is good"
        return
    latest = model.backups[chosen.backup_id]
    # A misdated backup that has lost its place in the order no longer shows when a fall began.
    displaced = (each for each in model.present() if each.is_unplaced)
    is_unclear = model.lost_catalogue or any("shrunk" in model.possible_doubts(each, world.now) for each in displaced)
    if wanted and latest.id < wanted[0].id and not latest.includes(wanted[0]) and not is_unclear:
        yield "latest-is-outdated", f"latest is {latest.id}, although {wanted[0].id} is good"
    if model.has_bundles and _unfit(world, model, latest):
        yield from _check_plan(world, model, has_choice=bool(wanted))


def _check_plan(world: World, model: ClusterModel, *, has_choice: bool) -> Violations:
    plan = world.terminal.observe("restore", "plan", model.id, "latest").value.get("plan")
    if plan is None:
        return
    latest = model.backups[plan["backup_id"]]
    warnings = [each for each in plan["findings"] if each["level"] != "info" and latest.id in each["text"]]
    is_refused = any(each["level"] == "refuse" for each in warnings)
    if (wrong := _unfit(world, model, latest)) and not (is_refused or (warnings and not has_choice)):
        yield f"latest-is-{min(wrong)}", f"the plan for latest restores {latest.id}, which is {sorted(wrong)}"


def _unfit(world: World, model: ClusterModel, backup: Backup) -> set[str]:
    return model.unwanted(backup, world.now)


@rule(11, "swap")
def no_refuted_value_comes_back(world: World, cluster: Cluster, run: str, old: Etcd | None, new: Etcd) -> Violations:
    if cluster.model.is_corruption_known and any(FLIPPED in value.data for value in new.keys.values()):
        yield "corrupt-value-restored", f"{run} gives {cluster.id} a value that a comparison had refuted"


@rule(11, "bundle download")
def no_damaged_bundle_is_tried_again(world: World, model: ClusterModel, key: str) -> Violations:
    if key in model.bad_bundles:
        yield "damaged-bundle-chosen", f"a restore fetches {key}, which an earlier one found damaged"


@rule(11, "run ended")
def a_restore_brings_back_the_backup(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    if outcome.job != "restore" or outcome.status != "succeeded":
        return
    cluster = world.clusters[outcome.cluster_id]
    model, etcd = cluster.model, cluster.etcd
    expected, restore = model.backups[str(outcome.backup_id)].state, model.restores[outcome.run_id]
    if etcd is None:
        yield "succeeded-without-etcd", f"{restore.id} succeeded, but etcd has no quorum"
        return
    if expected is None or not model.state_of(etcd).includes(expected):
        yield "restored-other-data", f"{restore.id} succeeded, but the cluster does not have {outcome.backup_id}"
    if restore.id not in model.replaced_by:
        yield "restored-nothing", f"{restore.id} succeeded without replacing any data"
    needed = {each.data.split(b":")[4].decode() for each in etcd.keys.values() if each.data.startswith(b"k8s:enc:")}
    missing = needed - set(cluster.hosts["n1"].encryption_keys)
    if missing and "encryption_key_missing" not in str(restore.approved_plan.get("findings")):
        yield "restored-unreadable", f"{restore.id} succeeded, but the Secrets need {sorted(missing)}"


@rule(2, "run ended")
def no_function_crashes(world: World, outcome: Outcome, had_faults: bool) -> Violations:
    is_unclassified = outcome.error is not None and outcome.error.code == "unclassified"
    if outcome.error and is_unclassified and not outcome.error.message.startswith("Execution."):
        yield "function-crashed", f"{outcome.run_id}: {outcome.error.message}"


@rule(2, "command")
def no_command_crashes(world: World, words: Words, reply: Reply) -> Violations:
    if reply.error.get("code") == "unexpected":
        yield "command-crashed", f"holdfast {' '.join(words)}: {reply.error['message']}"
