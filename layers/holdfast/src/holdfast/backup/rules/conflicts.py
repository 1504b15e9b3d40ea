"""Group the members of a comparison, and its snapshot, by the data that they hold."""

from collections.abc import Iterable

from holdfast.backup.rules.hash_queries import conflicting_hashes
from holdfast.models.comparison import Comparison, MemberHash
from holdfast.models.etcd import HashKV

SNAPSHOT = "this backup"


def conflict_in(comparison: Comparison) -> dict[int, list[str]]:
    """Group the members, and the `SNAPSHOT` if it is comparable, by hash. Returns {} unless they differ.

    A member that has skipped writes has no hash. It is a group of its own, with a negative key.
    """
    snapshot, members = comparison.snapshot, comparison.members
    groups = snapshot_conflict(snapshot, members)
    skipped = {-number: [each.member] for number, each in enumerate(members, 1) if each.has_skipped_writes}
    if skipped and not groups:
        hashes = {SNAPSHOT: snapshot} | {each.member: each.hash_kv for each in members if each.hash_kv}
        common = max(hashes.values(), key=list(hashes.values()).count)  # a compaction may have come between them
        groups = {common.hash: [member for member, hashed in hashes.items() if hashed == common]}
    return groups | skipped


def snapshot_conflict(snapshot: HashKV, members: Iterable[MemberHash]) -> dict[int, list[str]]:
    return conflicting_hashes((MemberHash(member=SNAPSHOT, hash_kv=snapshot), *members))
