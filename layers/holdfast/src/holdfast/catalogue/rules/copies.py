"""Compare a replicated backup's objects with its manifest.

In the JSON of `backup show`, `copy.kind` is `there`, `pending`, `missing`, `differs`, `unknown` or `none`. `compared`
is true if the snapshot's SHA-256 matches too; snapshots that a node uploaded have none in S3.
"""

from dataclasses import dataclass

from holdfast.models.copies import CopyState

# The status of an object that is being replicated (S3 API reference, HeadObject, "ReplicationStatus").
_PENDING = "PENDING"


@dataclass(frozen=True)
class ExpectedObject:
    """An object that the replica must have. `replication` is the source object's status, if that is known."""

    name: str
    size: int
    checksum: str
    replication: str | None


@dataclass(frozen=True)
class ReplicaObject:
    """An object as found in the replica bucket."""

    size: int
    checksum: str


type Pairs = tuple[tuple[ExpectedObject, ReplicaObject | None], ...]


def compare_copies(files: Pairs, bundles: Pairs = ()) -> CopyState:
    """Return the worst state of any object, in the order: `differs`, `missing`, `pending`, `there`."""
    pairs = (*files, *bundles)
    for expected, actual in pairs:
        if actual is not None and (difference := _difference(expected, actual)):
            return CopyState(kind="differs", reason=f"the copy of {expected.name} {difference}")
    absent = [expected for expected, actual in pairs if actual is None]
    is_pending = any(expected.replication == _PENDING for expected, _ in files)
    for expected in absent:
        if expected.replication != _PENDING and not (is_pending and expected.replication is None):
            return CopyState(
                kind="missing", reason=f"there is no copy of {expected.name}, {_missing_reason(expected.replication)}"
            )
    if absent:
        return CopyState(kind="pending", reason=f"{_names_with_verb(absent)} not copied yet")
    compared = all(actual is not None and _comparable(expected.checksum, actual.checksum) for expected, actual in files)
    subject = "size and checksum match" if compared else "the size matches"
    return CopyState(kind="there", reason=f"{subject} the manifest", compared=compared)


def _difference(expected: ExpectedObject, actual: ReplicaObject) -> str:
    if actual.size != expected.size:
        return f"has {actual.size} bytes, but the manifest has {expected.size}"
    if _comparable(expected.checksum, actual.checksum) and actual.checksum != expected.checksum:
        return f"has the checksum {actual.checksum}, but the manifest has {expected.checksum}"
    return ""


def _comparable(expected: str, actual: str) -> bool:
    """Return whether two checksums use the same algorithm.

    ETags are never comparable: with KMS, an ETag is not a content hash and differs between buckets.
    """
    algorithm = expected.partition(":")[0]
    return bool(expected) and algorithm != "etag" and algorithm == actual.partition(":")[0]


def _missing_reason(replication: str | None) -> str:
    if replication is None:
        return "because it is older than the replication rule, or S3 has not copied it"
    if replication == "FAILED":
        return (
            "because S3 could not copy it (ReplicationStatus FAILED): check the role, the bucket's policy and both "
            "KMS keys"
        )
    if replication == "":
        return "because it is older than the replication rule"
    return f"although S3 reports {replication}: it was removed from the replica"


def _names_with_verb(expected: list[ExpectedObject]) -> str:
    return f"{', '.join(each.name for each in expected)} {'is' if len(expected) == 1 else 'are'}"
