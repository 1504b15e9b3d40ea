"""Decisions about merging a point of the continuous log into a backup.

The base may have up to 4 GiB. A merged backup:

- is never `latest`, and does not count for freshness, retention rules or evidence
- uses the secrets bundles of its base, or of the next backup if the encryption key changed before the point
- expires after three days, unless it is held or a restore still needs it
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import count

from holdfast.common.naming import merged_backup_id
from holdfast.common.text.figures import human_bytes
from holdfast.common.times import target_options
from holdfast.errors import RefusedError
from holdfast.formats.kubernetes.key_names import key_name, missing_keys
from holdfast.models.backup import Manifest, SecretsBundle
from holdfast.models.continuous import CaptureState, RecoveryPoint, RecoveryTarget
from holdfast.models.replay import ReplayBase

# The function's 10 GiB of temporary storage hold the base and the result, which may have grown.
MAX_BASE_BYTES = 4 << 30
# How late a capture may be: EventBridge Scheduler has a precision of one minute.
_CAPTURE_DELAY = timedelta(seconds=75)


def merge_overrides(allow: Iterable[str]) -> tuple[str, ...]:
    """Return those of the overridden checks that concern the base or the log."""
    return tuple(sorted({"log_unsigned", "manifest_unsigned"}.intersection(allow)))


def merged_ids(point: RecoveryPoint, allowed: Sequence[str]) -> Iterator[str]:
    """Yield the ids for a point's backup. A later one is used only if the backup before it is unusable.

    The last six characters identify the point. Its time is an estimate, which may change.
    """
    for attempt in count():
        yield merged_backup_id(point.at, " ".join((point.timeline, str(point.revision), str(attempt), *allowed)))


def needs_capture(target: RecoveryTarget, state: CaptureState, requested_at: datetime) -> bool:
    """Return whether the target may lie after the last capture.

    A deletion always needs a capture after the request, or an earlier deletion of that name could be chosen.
    """
    if target.revision is not None and target.revision <= state.revision:
        return False
    return state.until < min(target.at or requested_at, requested_at)


def is_capture_overdue(state: CaptureState, interval: timedelta, now: datetime) -> bool:
    return now >= state.until + interval + _CAPTURE_DELAY


def require_mergeable_size(base: Manifest) -> None:
    """Raise RefusedError `point_too_large` if the function has no room for the merge."""
    if base.snapshot.raw_size > MAX_BASE_BYTES:
        raise RefusedError(
            "point_too_large",
            f"the database of backup {base.backup_id} has {human_bytes(base.snapshot.raw_size)}, and a point can be "
            f"restored only up to {human_bytes(MAX_BASE_BYTES)}",
            hint=f"Restore that backup, or extract the point's objects on this machine: holdfast object extract "
            f"{base.cluster_id} --at TIME -n NAMESPACE -o DIR",
        )


def mergeable_bases(cluster_id: str, bases: Sequence[ReplayBase], target: RecoveryTarget) -> tuple[ReplayBase, ...]:
    """Return the bases that the function has room for. Raises RefusedError `point_too_large` if not the newest."""
    newest = bases[0]
    if newest.snapshot.raw_size > MAX_BASE_BYTES:
        raise RefusedError(
            "point_too_large",
            f"the database of {newest.name} has {human_bytes(newest.snapshot.raw_size)}, and a run can replay a "
            f"write-ahead log only up to {human_bytes(MAX_BASE_BYTES)}",
            hint="Replay it on this machine. Copy member/wal from a node's etcd data directory to ./wal, and download "
            f"a backup from before the point: holdfast backup download {cluster_id} {newest.backup} base\n"
            f"Then: holdfast snapshot salvage wal --base base/snapshot.db {target_options(target)} --out before.db",
        )
    return tuple(each for each in bases if each.snapshot.raw_size <= MAX_BASE_BYTES)


def has_other_keys(bundles: Sequence[SecretsBundle], later: Sequence[SecretsBundle]) -> bool:
    """Return whether later bundles are of the same nodes, and list other encryption keys."""
    keys, later_keys = ({each.node: set(each.encryption_keys) for each in group} for group in (bundles, later))
    return has_same_nodes(bundles, later) and keys != later_keys


def has_same_nodes(bundles: Sequence[SecretsBundle], later: Sequence[SecretsBundle]) -> bool:
    return {each.node for each in bundles} == {each.node for each in later}


def choose_bundles(
    bundles: tuple[SecretsBundle, ...],
    later: tuple[SecretsBundle, ...],
    labels: Collection[str],
    *,
    rekeyed: bool = False,
) -> tuple[SecretsBundle, ...]:
    """Return the base's bundles, unless only the later ones have the keys of the merged database.

    If the point is `rekeyed`, a name in the base's bundles may stand for an older key, and so proves nothing.
    """
    may_lack_keys = rekeyed or not can_decrypt(bundles, labels)
    return later if later and may_lack_keys and can_decrypt(later, labels) else bundles


def can_decrypt(bundles: Sequence[SecretsBundle], labels: Collection[str]) -> bool:
    """Return whether the bundles have a database's keys. Nodes without an API server list none, and do not count."""
    needed = {key_name(label) for label in labels}
    listed = [each.encryption_keys for each in bundles if each.encryption_keys]
    return not any(missing_keys(needed, keys) for keys in listed or [()])
