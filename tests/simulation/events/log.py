"""What happens to clusters with continuous backup."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import get_args

from simulation.events.commands import apply_file
from simulation.events.people import AGES, backup_at
from simulation.log_model import complete_until
from simulation.model import Continuous, decompress
from simulation.tables import EXPECTED, event
from simulation.world.cluster import Cluster
from simulation.world.etcd import Etcd
from simulation.world.faults import Effect, Target
from simulation.world.log import POLL_REVISIONS
from simulation.world.world import World

type Condition = Callable[[World, Cluster], object]

EXPECTED |= {"capture succeeded", "capture failed", "segments rolled up", "segments deleted", "log proved"}
EXPECTED |= {"damage to the log is seen", "point merged", "point restored"}
_EFFECTS = get_args(Effect.__value__)
_SUFFIXES = {"segment": ".segment", "rollup": ".rollup", "signature": ".sig"}


def _with_log(*conditions: Condition) -> Condition:
    return lambda world, cluster: (
        world.setup.log and cluster.access != "api" and all(each(world, cluster) for each in conditions)
    )


def _is_serving(_: World, cluster: Cluster) -> bool:
    return cluster.is_serving


def _is_capturing(world: World, cluster: Cluster) -> bool:
    return cluster.model.is_capturing and "capture" not in world.logs.stopped


def _is_left_alone(_: World, cluster: Cluster) -> bool:
    return not any(each.status == "running" and each.is_approved for each in cluster.model.restores.values())


def _files(world: World, cluster: Cluster, *suffixes: str) -> list[str]:
    """Return the keys of the log's files, newest first."""
    keys = (key for key in world.services.snapshots.objects if key.startswith(f"{cluster.id}/log/"))
    return sorted((key for key in keys if key.endswith(suffixes or (*_SUFFIXES.values(),))), key=complete_until)[::-1]


@event("log", 8, _with_log(), minutes=(2, 2, 10, 70, 130))
def log_runs(world: World, _: Cluster, minutes: int) -> None:
    world.scheduler.pass_time(timedelta(minutes=minutes))


@event("log", 8, _with_log(_is_serving), size=("small", "large"))
def busy_spell(_: World, cluster: Cluster, size: str) -> None:
    """Replace an Event, whose lease expires. A large spell does not fit into one poll."""
    assert cluster.etcd
    expired = [key for key in cluster.etcd.keys if "/events/" in key]
    cluster.write([f"/registry/events/default/event-{len(cluster.etcd.history)}-{cluster.model.situation}"], expired)
    for _spell in range(1 if size == "small" else POLL_REVISIONS // 3 + 1):
        cluster.churn()


@event("log", 2, _with_log(_is_serving))
def back_up_after_write(world: World, cluster: Cluster) -> None:
    cluster.churn()
    world.terminal.run("backup", "run", cluster.id)


@event(
    "log-captures",
    6,
    _with_log(_is_capturing),
    target=("table", "table", "store", "node"),
    effect=_EFFECTS,
    call=(2, 2, 0, 1, 3),
    size=("small", "large"),
)
def capture_fails(world: World, cluster: Cluster, target: Target, effect: Effect, call: int, size: str) -> None:
    if cluster.is_serving:
        busy_spell(world, cluster, size)
    world.faults.arm(target, effect, call if target == "table" else call // 3)
    world.logs.capture(cluster)


@event("log-captures", 3, _with_log(_is_capturing), seconds=(1, 30, 100))
def capture_stalls(world: World, cluster: Cluster, seconds: int) -> None:
    """Let a capture wait for etcd's answer, so that the next one may overtake it."""
    world.logs.stall_s = seconds
    world.scheduler.spawn(partial(world.logs.capture, cluster))


@event("log-captures", 2, _with_log(_is_capturing))
def capture_runs_twice(world: World, cluster: Cluster) -> None:
    capture_stalls(world, cluster, 1)
    world.scheduler.spawn(partial(world.logs.capture, cluster))


@event("log-captures", 2, _with_log(_is_capturing), effect=_EFFECTS, call=range(30))
def rollup_fails(world: World, cluster: Cluster, effect: Effect, call: int) -> None:
    world.faults.arm("store", effect, call)
    world.logs.roll_up(cluster)


@event("log-breaks", 3, _with_log(), function=("capture", "capture", "rollup"))
def invocations_stop(world: World, _: Cluster, function: str) -> None:
    world.logs.stopped.add(function)


@event("log", 3, _with_log(lambda world, _: world.logs.stopped))
def invocations_resume(world: World, _: Cluster) -> None:
    world.logs.stopped.clear()


@event("log-breaks", 4, _with_log(_is_serving))
def compact(world: World, cluster: Cluster) -> None:
    """Compact all that is older than five minutes, as kube-apiserver does."""
    assert cluster.etcd
    old = (each.revision for each in cluster.etcd.history if world.now - each.at > timedelta(minutes=5))
    cluster.etcd.compacted_to = max(old, default=0)


@event(
    "log-breaks",
    2,
    _with_log(_is_capturing, _is_serving, lambda world, _: not world.scheduler.is_busy),
    hours=(2, 2, 24 * 400),
)
def capture_with_wrong_clock(world: World, cluster: Cluster, hours: int) -> None:
    """Run one capture, and any backup that it starts, while Holdfast's clock is ahead. Then capture again."""
    cluster.churn()
    world.clock.ahead = timedelta(hours=hours)
    world.logs.capture(cluster)
    world.scheduler.settle()
    world.clock.ahead = timedelta(0)
    cluster.model.log.was_dated_ahead = True
    cluster.churn()
    world.logs.capture(cluster)


@event("log-breaks", 1.5, _with_log(_is_capturing), how=("paused", "paused", "off"))
def pause_log(world: World, cluster: Cluster, how: Continuous) -> None:
    apply_file(world, cluster, replace(cluster.model.file, continuous=how))


@event("log", 5, _with_log(lambda _, cluster: cluster.model.file.continuous != "on"))
def resume_log(world: World, cluster: Cluster) -> None:
    apply_file(world, cluster, replace(cluster.model.file, continuous="on"))


@event(
    "log-breaks",
    3,
    _with_log(_is_left_alone, lambda _, cluster: cluster.is_whole and cluster.model.present()),
    source=("backup", "log"),
    age=AGES,
)
def restore_with_same_id(world: World, cluster: Cluster, source: str, age: int) -> None:
    """Restore a backup or the end of the log with the same token and no revision bump, as K3s does."""
    old, captures = cluster.etcd, cluster.model.log.captures
    assert old
    etcd = Etcd.restored(decompress(backup_at(cluster, age).body), old.members, old.token)
    if source == "log" and captures:
        revision = captures[-1].revision
        etcd = Etcd(old.members, old.token, captures[-1].etcd.keys_at(revision), revision, started_at=revision)
    cluster.replace_data(etcd)
    cluster.model.restored(etcd, world.now)
    cluster.model.log.undid_writes()


def _can_rotate(_: World, cluster: Cluster) -> bool:
    is_encrypted = cluster.access == "ssh" and not cluster.has_keys
    return is_encrypted and cluster.is_whole and any("/secrets/" in key for key in cluster.objects)


@event("log-keys", 4, _with_log(_is_left_alone, _can_rotate), name=("new", "reused", "reused"))
def change_key(world: World, cluster: Cluster, name: str) -> None:
    """Rewrite the Secrets with a new key, which may get the name of an earlier one."""
    log, current = cluster.model.log, cluster.hosts["n1"].encryption_keys
    earlier = [each for each in log.key_names if each != current[0]]
    key = earlier[-1] if name == "reused" and earlier else cluster.new_key()
    log.key_names.append(current[0])
    cluster.set_encryption_keys(key, *(each for each in current if each != key))
    cluster.write(puts=[each for each in cluster.objects if "/secrets/" in each])
    log.unsaved_key_since = world.now


@event("log-damage", 5, _with_log(_files), file=tuple(_SUFFIXES), how=("lost", "rots", "truncated"), age=(*AGES, 3, 9))
def damage_log(world: World, cluster: Cluster, file: str, how: str, age: int) -> None:
    keys, objects = _files(world, cluster, _SUFFIXES[file]) or _files(world, cluster), world.services.snapshots.objects
    key, log = keys[age % len(keys)], cluster.model.log
    if how == "lost":
        _lose(world, cluster, [key])
        return
    body, until = objects[key].body, _reaches(world, cluster, key)
    objects[key] = replace(objects[key], body=body[: len(body) // 2] if how == "truncated" else bytes(len(body)))
    log.unseen_damage.add(key)
    log.harmed(until, "damaged", *(["unsigned"] if key.endswith(".segment") else []))
    world.model.is_pristine = False
    world.tell(f"{key}: {how}")


@event("log-damage", 1, _with_log(_files), hours=(1, 24))
def lifecycle_rule_removes_log(world: World, cluster: Cluster, hours: int) -> None:
    old = [key for key in _files(world, cluster) if world.now - complete_until(key) > timedelta(hours=hours)]
    _lose(world, cluster, old)


def _reaches(world: World, cluster: Cluster, key: str) -> datetime:
    """A segment that did not catch up with etcd has the time of the capture before it, but newer events.

    So has its roll-up.
    """
    until, stored_at = complete_until(key), world.services.snapshots.objects[key].modified
    if key.endswith(".segment"):
        return max(until, stored_at)
    last = int(key.rpartition("/")[2].split("-")[1])
    return next((each.at for each in cluster.model.log.polls if each.at >= until and each.revision >= last), until)


def _lose(world: World, cluster: Cluster, keys: list[str]) -> None:
    """A lost segment leaves the earlier ones without anything that vouches for them."""
    for key in keys:
        until = _reaches(world, cluster, key)
        del world.services.snapshots.objects[key]
        reasons = {"sig": ["unsigned"], "segment": ["missing", "unsigned"], "rollup": ["missing"]}
        cluster.model.log.harmed(until, *reasons[key.rpartition(".")[2]])
        cluster.model.log.unseen_damage.discard(key)
        if key.endswith(".segment"):
            cluster.model.log.lost_segments.add(complete_until(key))
        world.model.is_pristine = False
        world.tell(f"{key} is lost")


@event("log-restores", 4, _with_log(lambda _, cluster: cluster.access == "ssh"), percent=(100, 100, 80, 50, 10))
def restore_to_point(world: World, cluster: Cluster, percent: int) -> None:
    """Restore `--at latest`, or a revision that is this far into the newest range."""
    ranges = world.terminal.observe("timeline", cluster.id, "--limit=0").value.get("ranges")
    point = ("--at", "latest")
    if ranges and percent < 100:
        first, last = ranges[-1]["first_revision"], ranges[-1]["last_revision"]
        point = ("--revision", str(first + (last - first) * percent // 100))
    reply = world.terminal.run("restore", "run", cluster.id, *point, "--allow", "cluster_healthy")
    world.scheduler.settle()
    if not reply.code:
        world.terminal.run("restore", "approve", reply.value["started"]["run_id"])
