"""Decide whether the etcd members hold the same data as a snapshot.

HashKV covers the history since the last compaction, so hashes are comparable only at the same compact revision. If etcd
has compacted since the snapshot, the members can still be compared with each other.

A snapshot cannot reproduce the hash that a member stored during a compaction (hash_queries.py). But its trailer proves
that it is a copy of one member's database, so it is enough that all members agree.

The result is stored as `<cluster>/runs/<run>/comparison.json`:

- `equal`: Every member has the snapshot's hash, or the same stored hash at `compared_revision`.
- `different`: Two hashes with the same compact revision differ, or a member has skipped writes. The run ends with a
  warning, and `MembersDifferAlarm` fires. member_doubts.py decides which members and backups are in doubt.
- `incomplete`: No difference was found, but a member was unreachable, lagged behind, had compacted since the
  snapshot, or had no stored hash.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from holdfast.backup.rules.conflicts import conflict_in, snapshot_conflict
from holdfast.backup.rules.hash_queries import conflicting_hashes, deciding_hashes, why_not_asked
from holdfast.formats.node_output.etcdctl import last_error_line, read_hash_kv
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.comparison import Comparison, HashProgress, MemberHash
from holdfast.models.etcd import HashKV
from holdfast.runs.rules.etcdctl import FORMAT

HASH_TIMEOUT_S = 120
_FUTURE_REVISION = "future revision"  # in etcd's error


def compare_hashes(snapshot: HashKV, members: Iterable[MemberHash]) -> Comparison:
    members = tuple(sorted(members, key=lambda each: each.member))
    if snapshot_conflict(snapshot, members):
        return Comparison(result="different", snapshot=snapshot, members=members)
    equal = bool(members) and all(each.hash_kv == snapshot for each in members)
    return Comparison(result="equal" if equal else "incomplete", snapshot=snapshot, members=members)


def conclude_comparison(
    snapshot: HashKV, asked: Iterable[str], progress: HashProgress, absent: Iterable[MemberHash]
) -> Comparison:
    """Judge the answers of the `asked` members. The `absent` ones could not be asked."""
    hashes, are_stored = deciding_hashes(progress)
    if not are_stored:
        return compare_hashes(snapshot, (*hashes.values(), *absent))
    unasked = (name for name in asked if name not in hashes)
    skipped = (MemberHash(member=name, error=why_not_asked(progress.compactions.get(name))) for name in unasked)
    members = tuple(sorted((*hashes.values(), *skipped, *absent), key=lambda each: each.member))
    stored = [each.hash_kv for each in members if each.hash_kv]
    comparison = Comparison(result="incomplete", snapshot=snapshot, members=members)
    if len(stored) < 2:
        return comparison
    changes: dict[str, object] = {"compared_revision": stored[0].revision}
    if conflicting_hashes(members):
        changes["result"] = "different"
    elif all(each.hash_kv == stored[0] for each in members):
        changes["result"] = "equal"
    return comparison.model_copy(update=changes)


def with_skipped_writes(comparison: Comparison, behind: Collection[str]) -> Comparison:
    """Mark the members that were `behind` before the snapshot, and still have not reached its revision."""
    skipped = [each for each in comparison.members if each.member in behind and _FUTURE_REVISION in each.error]
    if not skipped:
        return comparison
    members = (each.model_copy(update={"has_skipped_writes": each in skipped}) for each in comparison.members)
    return comparison.model_copy(update={"result": "different", "members": tuple(members)})


def difference_warnings(cluster_id: str, comparison: Comparison) -> tuple[str, ...]:
    """Return a warning that lists each member's hash, or an empty tuple if no difference was found."""
    conflict = conflict_in(comparison)
    if not conflict:
        return ()
    values = {", ".join(names): "has skipped writes" if value < 0 else value for value, names in conflict.items()}
    hashes = "; ".join(f"{names}: {value}" for names, value in values.items())
    revision = comparison.compared_revision or comparison.snapshot.revision
    warning = (
        f"etcd members of {cluster_id} hold different data at revision {revision}, so at least one"
        f" is corrupt. HashKV values: {hashes}. For next steps: holdfast explain member-comparison"
    )
    return (warning,)


def hash_command(etcd_facts: Command, revision: int) -> Command:
    """Turn a distribution's `etcd_facts` command into a query for HashKV."""
    values = {**etcd_facts.values, "hash_revision": str(revision), "query_timeout_s": str(HASH_TIMEOUT_S)}
    return replace(etcd_facts, values=values, timeout_s=etcd_facts.timeout_s + HASH_TIMEOUT_S)


def hash_arguments(revision: int) -> tuple[str, ...]:
    """Return the etcdctl arguments that query HashKV at a revision."""
    return "--command-timeout", f"{HASH_TIMEOUT_S}s", "endpoint", "hashkv", "--rev", str(revision), "-w", "json"


def read_script_hash(node: str, result: CommandResult, revision: int) -> MemberHash:
    """Parse the output of `hash_command`. Raises the same errors as `sections` and `read_hash_kv`."""
    output = sections(f"{node}: HashKV", FORMAT, result)
    query = CommandResult(
        exit_code=0 if output.get("hash code", "").strip() == "0" else 1,
        stdout=output.get("hash out", ""),
        stderr=output.get("hash err") or output.get("problem", "").partition(" ")[2],
    )
    return read_etcdctl_hash(node, query, revision)


def read_etcdctl_hash(node: str, result: CommandResult, revision: int) -> MemberHash:
    if result.exit_code != 0:
        return MemberHash(member=node, error=last_error_line(result.stderr) or "the query failed without a message")
    return MemberHash(member=node, hash_kv=read_hash_kv(f"{node}: HashKV", result.stdout, revision))
