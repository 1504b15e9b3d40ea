"""Find the claims that an operator was about to delete when the backup was taken, and that are in use again.

A backup that was taken during a scale-down has the smaller spec, but still the claims of the larger one. Once the spec
goes back, the operator finishes that scale-down, although those claims have held live data since.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.restore.workloads.rules.operated import OperatedObjects
from holdfast.restore.workloads.rules.pod_facts import Owner, Pod, Pods
from holdfast.restore.workloads.rules.records import SnapshotMerge


def leaving_claims(
    merge: SnapshotMerge, operated: OperatedObjects, before: Pods, undecided: Collection[Pod]
) -> set[ParsedKey]:
    """`before` are the backup's pods, and `undecided` the newest pods below a resource whose spec goes back."""
    used = {claim for pod in before.values() if pod.is_active for claim in pod.claims}
    leaving = {claim for pod in undecided for claim in pod.claims if claim not in used}
    former_sizes = Counter(pod.owner for pod in before.values())
    groups = defaultdict[Owner | None, list[Pod]](list)
    for pod in undecided:
        if pod.owner and pod.claims:
            groups[pod.owner].append(pod)
    for owner, members in groups.items():
        specs = [
            (merge.backup.read(root).get("spec"), merge.newest.read(root).get("spec"))
            for root in operated.reverted_above(members[0])
        ]
        # The spec's number that now equals the count of the pods is their count, whatever the field is called.
        wanted = [old for pair in specs for old, new in _changed_numbers(*pair) if new == len(members)]
        if any(size < former_sizes[owner] for size in wanted):
            leaving.update(claim for pod in members for claim in pod.claims)
    return {claim for claim in leaving if claim in merge.backup}


def _changed_numbers(old: object, new: object) -> Iterator[tuple[int, int]]:
    """Yield the old and the new value of each whole number that differs. One that the old spec lacks counts as 0."""
    if isinstance(new, dict):
        for name, value in new.items():
            yield from _changed_numbers(old.get(name) if isinstance(old, dict) else None, value)
    elif isinstance(new, list):
        former = {_identity(each, index): each for index, each in enumerate(old if isinstance(old, list) else ())}
        for index, each in enumerate(new):
            yield from _changed_numbers(former.get(_identity(each, index)), each)
    elif type(new) is int and old != new:
        yield (old if isinstance(old, int) else 0), new


def _identity(entry: object, index: int) -> str:
    return str(entry.get("name", index) if isinstance(entry, dict) else index)
