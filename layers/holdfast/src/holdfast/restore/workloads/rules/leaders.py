"""Keep who leads, and release the locks that may be stale.

A replica that finds its name in a lock promotes itself, however far behind it is. The true primary then discards its
own commits to follow it.

A restore keeps:

- Locks: a Lease whose holder is a pod; a ConfigMap or Endpoints with an annotation that names a pod as the leader,
  primary, master or holder; an election's record with JSON that names one, as Stolon writes it; and the Endpoints of a
  Service without a selector that point at running pods.
- The labels that a pod has beyond its template's, such as its role; those of the template that differ between the
  backup's pods; and a selector that names the leading pod or the active revision.
- The status of the custom resources that own running pods. If the spec goes back, the generation rises, so that the
  operator notices.

If it is unknown who leads, a lock comes back without its holder, and the application elects by its own data. Only where
that is impossible, or the restore is to be exact, does the plan leave it to the operator to stop the former leader.

The Leases of controllers without a claim raise no warning.
"""

import shlex
from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cache
from typing import NamedTuple

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.workers import CONTROL_PLANE_ROLES
from holdfast.objects.rules.manifest import Object
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.locks import Lock, possible_locks, read_lock, without_holder
from holdfast.restore.workloads.rules.owners import controllers, keep_operators_part, reparenting
from holdfast.restore.workloads.rules.pod_facts import Pod, Pods, read_pod
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, effective_edits, labels_of, uid_of

_CONTENTS = ("data", "binaryData")


class _StaleLock(NamedTuple):
    """`release` is empty if the lock cannot be released. `node` is the holder's, if that is known."""

    lock: Lock
    release: Edits
    node: str
    successor: ParsedKey | None


def current_leaders(merge: SnapshotMerge, now: Pods) -> set[ParsedKey]:
    """Return the pods that lead an application with data in the newest state, or may."""
    owners = {pod.owner for pod in now.values() if pod.claims}
    operators = {key for owner in owners for key in controllers(merge.newest, owner) if "." in key.resource}
    locks = [lock for key in (*possible_locks(merge), *operators) if (lock := read_lock(merge, merge.newest, key))]
    aliased = {lock.key.namespace for lock in locks if lock.has_alias}
    named = {lock.holder for lock in locks if lock.holder in now and _guards_data(lock, now[lock.holder])}
    return named | {key for key, pod in now.items() if key.namespace in aliased and pod.claims}


def _guards_data(lock: Lock, holder: Pod) -> bool:
    return bool(holder.claims) or not lock.is_election


def select_leaders(merge: SnapshotMerge, running: Pods, moved: Collection[ParsedKey] = ()) -> set[ParsedKey]:
    """Return the locks and owners that say what the newest state says. `moved` are the pods whose disk goes back."""
    kept, labels, others = set(), set(), []
    for key in filter(merge.differs, possible_locks(merge)):
        old, new = read_lock(merge, merge.backup, key), read_lock(merge, merge.newest, key)
        if (lock := new or old) is None:
            others.append(key)
        elif _is_fact(merge, lock, running, moved):
            _keep_lock(merge, lock)
            kept.add(key)
            labels.add((key.namespace, frozenset(lock.labels.items())))
    namespaces = {namespace for namespace, names in labels if names}
    for key in (each for each in others if each.namespace in namespaces and merge.newest.is_readable(each)):
        _keep_if_companion(merge, key, labels)
    for key in {each for owner in {pod.owner for pod in running.values()} for each in controllers(merge.newest, owner)}:
        if (
            "." in key.resource
            and merge.differs(key)
            and merge.backup.is_readable(key)
            and keep_operators_part(merge, key)
        ):
            kept.add(key)
    return kept


def _is_fact(merge: SnapshotMerge, lock: Lock, running: Pods, moved: Collection[ParsedKey]) -> bool:
    """A released lock is a fact too, and so is one whose holder restarts on the same disk."""
    if lock.holder in moved or (lock.has_alias and any(each.namespace == lock.key.namespace for each in moved)):
        return False
    if lock.key not in merge.newest:
        return lock.holder in running and not _has_contents(merge.backup.read(lock.key))
    if not merge.newest.is_readable(lock.key):
        return False
    return lock.holder in running or (lock.key in merge.backup and not lock.is_election)


def _keep_lock(merge: SnapshotMerge, lock: Lock) -> None:
    """A ConfigMap may also have settings, which go back."""
    edits = dict(reparenting(merge, lock.key))
    if not lock.is_election and merge.backup.is_readable(lock.key):
        old = merge.backup.read(lock.key)
        edits |= effective_edits(merge.newest.read(lock.key), {name: old.get(name) for name in _CONTENTS})
    merge.keep(lock.key, edits)


def _keep_if_companion(
    merge: SnapshotMerge, key: ParsedKey, labels: Collection[tuple[str, frozenset[tuple[str, str]]]]
) -> None:
    """An application that was set up again has recreated its other records too, such as that of its system id."""
    new = merge.newest.read(key)
    is_alike = bool(labels_of(new)) and (key.namespace, frozenset(labels_of(new).items())) in labels
    if is_alike and not (_has_contents(new) or new.get("subsets")) and uid_of(new) != uid_of(merge.backup.read(key)):
        merge.keep(key, reparenting(merge, key))


def _has_contents(obj: Object) -> bool:
    return any(map(obj.get, _CONTENTS))


def stale_locks(merge: SnapshotMerge, kept: Collection[ParsedKey] = (), *, is_current: bool) -> Iterator[Effect]:
    """Yield a danger for each application that may get a former leader back.

    `kept` is the result of `select_leaders`. Unless the newest state `is_current`, its own leaders are in doubt too.
    """
    return (_danger(merge, locks[0]) for locks in _stale_by_holder(merge, kept, is_current))


def release_stale_locks(merge: SnapshotMerge, kept: Collection[ParsedKey] = (), *, is_current: bool) -> list[Effect]:
    """Like `stale_locks`, but remove a holder from the restored data if all the records that name it allow that."""
    effects = []
    for locks in _stale_by_holder(merge, kept, is_current):
        if not all(each.release for each in locks):
            effects.append(_danger(merge, next(each for each in locks if not each.release)))
            continue
        for each in locks:
            merge.edit(each.lock.key, each.release)
        key, holder = locks[0].lock.key, locks[0].lock.holder
        effects.append(Effect("leader_released", f"{key.resource} {key.namespace}/{key.name} (was {holder.name})"))
    return effects


def _stale_by_holder(merge: SnapshotMerge, kept: Collection[ParsedKey], is_current: bool) -> list[list[_StaleLock]]:
    """An application may name its leader in several records, as Patroni does with synchronous replication."""
    members, found = _Members(), defaultdict[ParsedKey, list[_StaleLock]](list)
    for key in (*possible_locks(merge), *_operators(merge.backup, members)):
        if is_current and (key in kept or not merge.differs(key)):
            continue
        records = merge.newest if key in kept else merge.backup
        lock, now = read_lock(merge, records, key), read_lock(merge, merge.newest, key)
        if lock is None or (is_current and now and now.holder == lock.holder):
            continue
        successor = now.holder if now and now.holder != lock.holder else None
        release = without_holder(records, lock)
        if lock.has_alias:
            if successor or sum(bool(pod.claims) for pod in members.of(records, key.namespace)) > 1:
                found[lock.holder].append(_StaleLock(lock, release, "", successor))
            continue
        records = records if lock.holder in records else merge.backup if lock.holder in merge.backup else merge.newest
        holder = read_pod(records, lock.holder)
        if _guards_data(lock, holder) and (successor or members.has_peer(records, holder, lock)):
            found[lock.holder].append(_StaleLock(lock, release, holder.node, successor))
    return list(found.values())


class _Members:
    """Reads a namespace's pods only if it has a claim or a lock."""

    def __init__(self) -> None:
        self._keys, self.of = cache(self._by_namespace), cache(self._read)

    @staticmethod
    def _by_namespace(records: Records) -> defaultdict[str, list[ParsedKey]]:
        found = defaultdict[str, list[ParsedKey]](list)
        for key in records.keys_of("pods"):
            found[key.namespace].append(key)
        return found

    def _read(self, records: Records, namespace: str) -> list[Pod]:
        return [read_pod(records, key) for key in self._keys(records)[namespace]]

    def has_peer(self, records: Records, holder: Pod, lock: Lock) -> bool:
        """Some operators give each member a workload of its own. The members then have the lock's labels."""
        others = (pod for pod in self.of(records, holder.key.namespace) if pod.is_service and pod.key != holder.key)
        return any(
            pod.owner == holder.owner or (lock.labels and lock.labels.items() <= pod.labels.items()) for pod in others
        )


def _operators(records: Records, members: _Members) -> list[ParsedKey]:
    """Return the custom resources that own pods with claims."""
    namespaces = {key.namespace for key in records.keys_of("persistentvolumeclaims")}
    owners = {pod.owner for namespace in namespaces for pod in members.of(records, namespace) if pod.claims}
    return sorted({key for owner in owners for key in controllers(records, owner) if "." in key.resource})


def _danger(merge: SnapshotMerge, stale: _StaleLock) -> Effect:
    lock, node, successor = stale.lock, stale.node, stale.successor
    _, namespace, name = lock.holder
    doubt = f"although {successor.name} has led since" if successor else "which may no longer be true"
    text = (
        f"{lock.key.resource} {namespace}/{lock.key.name} will name {name} as the leader, {doubt}. "
        f"If {name} is behind, it takes over and the other members erase their newer data"
    )
    ask = f"Before you approve, ask the application who leads. Unless that is {name}, "
    check = f"at once who leads: kubectl get pods --show-labels -n {namespace}"
    if not labels_of(merge.backup.read(ParsedKey("nodes", "", node))).keys().isdisjoint(CONTROL_PLANE_ROLES):
        advice = f"switch over to {name}, or copy the leader's data. The restore needs kubelet on {node}"
        return Effect("leader_stale", text, f"Check {check}", to_prepare=ask + advice, name=f"{namespace}/{name}")
    pod = "POD" if lock.has_alias else name
    pods = shlex.join(("crictl", "pods", "--quiet", "--namespace", namespace, "--name", f"^{pod}$"))
    machine = node or "its machine"
    hint = f"find out which POD the application calls {name}, " if lock.has_alias else ""
    return Effect(
        "leader_stale",
        text,
        f"If you stopped {name}, leave kubelet on {machine} stopped until the member with the newest data leads, or "
        f"promote that member. Do the other tasks meanwhile. Then start kubelet again. Otherwise check {check}",
        to_prepare=(
            f"{ask}{hint}stop kubelet on {machine} and wherever else it runs, and then stop the pod there: "
            f"crictl stopp $({pods})"
        ),
        name=f"{namespace}/{name}",
    )
