"""Find where a cluster lost its data within a range of the log, as after `etcdctl del --prefix /registry`.

The revision keeps rising, so the log continues across such a loss. Its sign is the deletion of the namespace
kube-system, which an API server never allows.
"""

from holdfast.continuous.bursts import start_of_burst
from holdfast.continuous.past_objects import PastObjects
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE
from holdfast.models.continuous import LogRange

_SUFFIX = f"/namespaces/{SYSTEM_NAMESPACE}".encode()


def find_emptying(
    objects: PastObjects, found: LogRange, after: int, last: int, *, has_clock: bool = True
) -> int | None:
    """Return the first revision of the first loss in (`after`, `last`], if any. Raises the errors of the log."""
    if after >= last:
        return None
    log = objects.log.log(found.timeline)
    for event in log.events(after, last, lambda key: key.endswith(_SUFFIX)):
        key = objects.parse_key(event.key) if event.deleted else None
        if key is None or key.resource != "namespaces":
            continue
        namespaces = event.key.removesuffix(SYSTEM_NAMESPACE.encode())
        if any(not each.key.startswith(namespaces) for each in log.events(event.revision - 1, event.revision)):
            return event.revision  # one request deleted everything
        if not has_clock:  # so no pause shows where the deletions began
            puts = (each.revision for each in log.events(after, event.revision) if not each.deleted)
            return max(puts, default=after) + 1
        return max(after + 1, start_of_burst(objects, found, key, event.revision, {})[0])
    return None
