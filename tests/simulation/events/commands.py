"""The commands that operators run, by themselves or from a hint, and what each one means for the model."""

import json
from dataclasses import replace
from typing import Any, get_args

from builders.fake_nodes import nodes_spec
from simulation.log_model import WINDOW
from simulation.model import Backup, ClusterModel, File, Restore
from simulation.retention_model import Rule
from simulation.tables import command
from simulation.world.cluster import Cluster
from simulation.world.log import NODE_ENDPOINT
from simulation.world.terminal import Reply, Words
from simulation.world.world import World

UNVERIFIED_DAYS = 3


@command("status", "freshness", "backup list", "backup show", "backup run", "retention plan", "run list", "run show")
@command("restore plan", "restore run", "restore status", "cluster list", "timeline")
def _plain(world: World, words: Words) -> Reply:
    return world.terminal.type(*(next(iter(world.clusters)) if each in ("ID", "CLUSTER") else each for each in words))


@command("retention apply")
def _confirmed(world: World, words: Words) -> Reply:
    return world.terminal.type(*words, "--yes")


@command("backup index")
def _index(world: World, words: Words) -> Reply:
    reply = world.terminal.type(*words)
    if not reply.code:
        world.model.clusters[words[2]].lost_catalogue = False
    return reply


@command("backup hold", "backup unhold", "retention accept", "backup verify")
def _mark_backup(world: World, words: Words) -> Reply:
    reply = world.terminal.type(*words)
    if (backup := _backup_of(world, words)) and words[1] == "verify":
        backup.is_damage_known |= backup.damaged_at is not None and reply.error.get("family") == "damaged"
    elif backup and words[1] == "accept":
        world.observe("acceptance", model=world.model.clusters[words[2]], backup=backup, words=words, reply=reply)
        backup.is_accepted |= not reply.code
    elif backup and not reply.code:
        backup.is_held = words[1] == "hold"
    return reply


def _backup_of(world: World, words: Words) -> Backup | None:
    model = world.model.clusters.get(words[2]) if len(words) > 3 else None
    return model.backups.get(words[3]) if model else None


@command("cluster apply")
def _apply_hinted(world: World, _: Words) -> Reply:
    """Apply the file of a cluster that is not registered. That of a lost cluster is written again from memory."""
    cluster = min(world.clusters.values(), key=lambda each: each.model.registration == "registered")
    model = cluster.model
    if model.registration != "lost":
        return apply_file(world, cluster, model.file)
    promised, reply = model.keep, apply_file(world, cluster, replace(model.file, keep=1))
    if not any(word in reply.text for word in ("recover", "retention", "keep_last")):
        model.keep = promised  # nobody was told that the file keeps fewer backups
    return reply


def apply_file(world: World, cluster: Cluster, file: File) -> Reply:
    path, model = world.folder / f"{cluster.id}.yaml", cluster.model
    path.write_text(json.dumps(_spec(cluster, file) | (_log_spec(cluster, file) if world.setup.log else {})))
    failures = _store_failures(world)
    reply = world.terminal.type("cluster", "apply", "-f", str(path))
    if not reply.code:
        model.store_failed_at_apply = _store_failures(world) > failures
        model.applying(file, world.now)
        model.file, model.keep, model.registration = file, file.keep, "registered"
        model.promised = file
        model.schedules.add(file.schedule)
    return reply


def _store_failures(world: World) -> int:
    return sum(world.counts[f"store call {effect}"] for effect in ("fails", "keeps-failing", "is-denied"))


def _spec(cluster: Cluster, file: File) -> dict[str, Any]:
    spec: dict[str, Any] = {"id": cluster.id, "driver": "kubernetes" if cluster.access == "api" else "kubeadm"}
    spec["transport"] = {"kind": cluster.access, "credentials": f"holdfast/simulation/{cluster.access}"}
    spec["retention"] = {
        f"keep_{file.rule}": file.keep,
        "keep_at_least": file.at_least,
        "unverified_days": UNVERIFIED_DAYS,
    }
    if cluster.access == "ssh":
        nodes = nodes_spec(count=len(cluster.hosts)).transport.model_dump(mode="json", exclude_unset=True)
        spec["transport"] = nodes | spec["transport"]
    if cluster.access == "etcd":
        spec["transport"]["endpoints"] = ["https://10.0.0.1:2379"]
        spec["own_snapshots"] = {"bucket": "rancher", "folder": "edge", "credentials": "holdfast-store/simulation"}
    if file.schedule != "none":
        flags = {"paused": file.schedule == "paused", "group": file.schedule == "group"}
        spec["schedule"] = {"cron": "0 2 * * *", "flexible_minutes": 0} | flags
    return spec | ({"group": "site-a"} if file.in_group else {})


def _log_spec(cluster: Cluster, file: File) -> dict[str, Any]:
    if cluster.access == "api" or file.continuous == "off":
        return {"compare_members": file.compares}
    continuous = {"keep": f"{WINDOW.days}d", "paused": file.continuous == "paused"}
    port = {"kind": "etcd", "endpoints": [NODE_ENDPOINT], "credentials": "holdfast/simulation/etcd"}
    spec = {"continuous": continuous, "compare_members": file.compares}
    return spec | ({"capture_transport": port} if cluster.access == "ssh" else {})


@command("cluster remove")
def _remove(world: World, words: Words) -> Reply:
    reply = world.terminal.type(*words[:3], "--confirm", *words[2:3])
    if (model := world.model.clusters.get(words[-1])) and (not reply.code or reply.error["code"] == "cluster_unknown"):
        model.registration = "removed"
        model.schedules.add("removed")
    return reply


@command("recover")
def _recover(world: World, _: Words) -> Reply:
    """Recover in place. The options of a hint are dropped, because `--from` would connect to AWS."""
    reply = world.terminal.type("recover", "--yes")
    for model in world.model.clusters.values():
        note_recovery(world, model)
    return reply


def note_recovery(world: World, model: ClusterModel) -> None:
    """Note which cluster file came back: the last change may not have reached the audit trail."""
    if model.registration in ("lost", "removed"):
        shown = world.terminal.observe("cluster", "show", model.id)
        if not shown.code:
            model.registration = "recovered"
            model.log.paused_or_resumed(world.now)
            if world.faults.struck:
                retention = shown.value["cluster"]["retention"]
                rule = next(each for each in get_args(Rule.__value__) if retention.get(f"keep_{each}"))
                model.keep = retention[f"keep_{rule}"]
                model.promised = File(model.keep, rule=rule, at_least=retention["keep_at_least"])


def _restore_of(world: World, words: Words) -> Restore | None:
    found = (model.restores.get(word) for model in world.model.clusters.values() for word in words[2:3])
    return next(filter(None, found), None)


@command("restore approve")
def _approve(world: World, words: Words) -> Reply:
    restore = _restore_of(world, words)
    if restore is None or restore.status != "waiting":
        return world.terminal.type("restore", "status", *words[2:3])
    shown = world.terminal.observe("restore", "status", restore.id).value.get("status", {})
    restore.approved_at = world.now
    restore.is_approved, restore.approved_plan = True, shown.get("plan") or restore.approved_plan
    return world.terminal.type(*words[:3], "--confirm", restore.cluster.id)


@command("restore abort")
def _abort(world: World, words: Words) -> Reply:
    """The abort counts from the moment at which it is given, unless it is refused outright or a fault delays it."""
    restore, struck = _restore_of(world, words), world.faults.struck
    steps = len(restore.steps) if restore else 0
    if restore and restore.cluster.events[-1:] == ["follow-hint"]:
        restore.cluster.events.append("abort")
    reply = world.terminal.type(*words)
    if restore and (not reply.code or len(restore.steps) > steps) and restore.aborted_after is None:
        restore.aborted_after = steps if world.faults.struck == struck else len(restore.steps)
        world.observe("abort", restore=restore)
    return reply


@command("restore resume")
def _resume(world: World, words: Words) -> Reply:
    if restore := _restore_of(world, words):
        restore.aborted_after = None
    return world.terminal.type(*words)
