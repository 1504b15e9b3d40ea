"""Decide whether a cluster holds the data that a run has restored.

Finished steps do not prove it: between a failure and the resume, the data may have been wiped or replaced.
"""

from collections.abc import Sequence
from datetime import timedelta

from holdfast.models.node import NodeEtcd
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.rules.gate import MAX_WAIT, Verdict, restored_revision


def serving_members(members: Sequence[NodeEtcd]) -> list[NodeEtcd]:
    return [each for each in members if each.status.leader_id != "0" and not each.status.is_learner]


def judge_restored_data(
    plan: RestorePlan, serving: Sequence[NodeEtcd], etcd_cluster_id: str, waited: timedelta
) -> Verdict:
    """Return `proceed`, `wait` or `refuse`. `etcd_cluster_id` is the one that the run's steps reported, if any.

    Members get time to elect a leader, and to catch up with one that has the data.
    """
    problems = [f"{each.node} {text}" for each in serving if (text := _difference(plan, each, etcd_cluster_id))]
    if serving and not problems:
        return Verdict("proceed", "holds the restored data")
    is_gone = bool(serving) and len(problems) == len(serving)
    if not is_gone and timedelta() <= waited < MAX_WAIT:
        return Verdict("wait")
    if not serving:
        return Verdict("refuse", "has no member with a leader, so the restored data cannot be confirmed")
    return Verdict("refuse", f"no longer holds the restored data: {'; '.join(problems)}")


def _difference(plan: RestorePlan, member: NodeEtcd, etcd_cluster_id: str) -> str:
    revision, expected = member.status.revision, restored_revision(plan)
    if plan.cluster_uid and member.contents and member.contents.cluster_uid not in ("", plan.cluster_uid):
        return "has another UID for the namespace kube-system than the backup"
    if 0 < revision < expected:
        return f"is at revision {revision}, below the restored {expected}"
    if etcd_cluster_id and member.cluster_id != etcd_cluster_id:
        return f"belongs to etcd cluster {member.cluster_id}, not to the restored {etcd_cluster_id}"
    if member.contents and member.contents.keys == 0 and any(plan.counts.values()):
        return "has no keys"
    return ""


def unconfirmed_facts(plan: RestorePlan, serving: Sequence[NodeEtcd]) -> tuple[str, ...]:
    """Return a warning for each fact of the backup that no member reported."""
    is_missing = {
        "revision": not any(each.status.revision for each in serving),
        "UID of kube-system": plan.cluster_uid
        and not any(each.contents and each.contents.cluster_uid for each in serving),
    }
    return tuple(
        f"no member reported the {fact} after the restore, so it was not compared with the backup's"
        for fact, missing in is_missing.items()
        if missing
    )
