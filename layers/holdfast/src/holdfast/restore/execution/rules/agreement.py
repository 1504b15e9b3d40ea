"""Compare the nodes' step results with each other and with the backup."""

from collections.abc import Mapping
from typing import Any

from holdfast.errors import PermanentError
from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.models.restore_reports import KeyCounts
from holdfast.restore.execution.rules.restore_plan import OTHER_KEYS

Reports = Mapping[str, Mapping[str, Any]]


def check_agreement(name: str, step: RestoreStep, reports: Reports, plan: RestorePlan) -> None:
    """Run one of the checks listed in `step.agree` on the results that the nodes reported.

    Raises PermanentError `members_differ`, `hash_differs`, `hash_not_compared`, `counts_differ` or `leaders_differ`.
    """
    _CHECKS[name](step, reports, plan)


def _same_members(step: RestoreStep, reports: Reports, plan: RestorePlan) -> None:
    """Compare member ids. etcd derives them from the names, URLs and token, so a mismatch means different inputs."""
    del plan
    requested = {command.node: command.values.get("bump") or "0" for command in step.commands}
    bumped = {node: str(report.get("bumped", 0)) for node, report in reports.items()}
    details = {node: (",".join(sorted(report.get("members", ()))), bumped[node]) for node, report in reports.items()}
    if len(set(details.values())) > 1 or any(bumped[node] != requested.get(node, bumped[node]) for node in bumped):
        raise PermanentError(
            "members_differ",
            f"the nodes rebuilt different clusters: {_format_by_node(details)}",
            hint="Abort the run: nothing has been replaced yet. Check that all nodes have the same etcd tool version.",
        )


def _same_hash(step: RestoreStep, reports: Reports, plan: RestorePlan) -> None:
    """Compare HashKV between the members, and with the backup.

    Hashes are comparable only at the same revision and compact revision. If the requested revision is compacted, or the
    cluster is accepting writes, each member reports the hash at its own newest revision. The report's `alike` field is
    then the number of members that have the same hash at that revision. A hash that could not be compared with any
    other does not count as a match.
    """
    hashes: dict[tuple[int, int], dict[str, int]] = {}
    for node, report in reports.items():
        hashes.setdefault(_hash_revisions(report), {})[node] = int(report.get("hash", 0))
    details = {
        node: f"{value} at {revisions}" for revisions, values in hashes.items() for node, value in values.items()
    }
    if any(len(set(values.values())) > 1 for values in hashes.values()):
        raise PermanentError(
            "hash_differs",
            f"the members have different data: HashKV {_format_by_node(details)}",
            hint="Do not start the API servers. Compare the members' hashes: etcdctl endpoint hashkv --cluster",
        )
    if len(hashes) > 1 and any(int(report.get("alike", 0)) < len(reports) for report in reports.values()):
        raise PermanentError(
            "hash_not_compared",
            f"cannot compare the members, because they are at different revisions: HashKV {_format_by_node(details)}",
            hint="Resume the run to compare them again. If this persists, find the client that keeps writing to etcd.",
        )
    expected = plan.expected_hash
    if expected and {command.values.get("at", "0") for command in step.commands} == {str(expected.revision)}:
        restored = hashes.get((expected.revision, _normalize_compact_revision(expected.compact_revision)), {})
        if mismatched := {node: value for node, value in restored.items() if value != expected.hash}:
            raise PermanentError(
                "hash_differs",
                f"the restored data does not match the backup: expected HashKV {expected.hash}, got "
                f"{_format_by_node(mismatched)}",
                hint="Do not start the API servers. Verify the backup again.",
            )


def _hash_revisions(report: Mapping[str, Any]) -> tuple[int, int]:
    """Return the revision and compact revision that a hash applies to."""
    revision = int(report.get("at") or report.get("revision", 0))
    return revision, _normalize_compact_revision(report.get("compact_revision"))


def _normalize_compact_revision(revision: Any) -> int:
    """Normalize a compact revision: before the first compaction, it is -1 in files and absent from etcdctl's output."""
    return max(int(revision or 0), 0)


def _same_counts(step: RestoreStep, reports: Reports, plan: RestorePlan) -> None:
    """Compare object counts with the backup. Skipped for an unverified backup, which has no counts."""
    del step
    if not plan.counts:
        return
    for node, report in reports.items():
        counts = dict(KeyCounts.model_validate(report).resources)
        counts[OTHER_KEYS] = int(report.get("other", 0))
        if plan.counts.keys() == {OTHER_KEYS}:  # the backup has another --etcd-prefix
            counts = {OTHER_KEYS: sum(counts.values())}
        names = sorted(set(counts) | set(plan.counts))
        mismatched = [name for name in names if counts.get(name, 0) != plan.counts.get(name, 0)]
        if mismatched:
            details = ", ".join(
                f"{name} {counts.get(name, 0)} of {plan.counts.get(name, 0)}" for name in mismatched[:10]
            )
            raise PermanentError(
                "counts_differ",
                f"object counts on {node} differ from the backup: {details}",
                hint="Do not start the API servers. Verify the backup again.",
            )


def _one_leader(step: RestoreStep, reports: Reports, plan: RestorePlan) -> None:
    del step, plan
    details = {
        node: (str(report.get("cluster_id", "")), str(report.get("leader", ""))) for node, report in reports.items()
    }
    if len(set(details.values())) > 1 or any(leader in ("", "0") for _, leader in details.values()):
        raise PermanentError(
            "leaders_differ",
            f"the members disagree on the cluster id or leader: {_format_by_node(details)}",
            hint=(
                "If an election was in progress, resume the run. If a member has a different etcd cluster id, it was "
                "not part of this restore."
            ),
        )


def _format_by_node(details: Mapping[str, object]) -> str:
    return "; ".join(f"{node}: {' '.join(each) if isinstance(each, tuple) else each}" for node, each in details.items())


_CHECKS = {
    "same-members": _same_members,
    "same-hash": _same_hash,
    "same-counts": _same_counts,
    "one-leader": _one_leader,
}
