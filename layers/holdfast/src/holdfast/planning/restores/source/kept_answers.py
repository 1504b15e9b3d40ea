"""Decide whether a plan can be made from what the nodes reported when its source was chosen.

A cluster that is down stays as it is, unless someone repairs it. The gate notices that, because it compares the
cluster with the same answers.
"""

from datetime import datetime, timedelta

from holdfast.models.restore import NodeAnswers
from holdfast.models.restore_source import RestoreSource
from holdfast.planning.restores.inspection.observed_cluster import ObservedCluster

# After a longer search, a node may well be back, and another inspection adds little to the wait.
_MAX_AGE = timedelta(minutes=1)
# They travel in the run's state, which Step Functions limits to 256 KiB.
_MAX_BYTES = 128 * 1024


def answers_to_keep(observed: ObservedCluster) -> NodeAnswers | None:
    """Return None if the cluster takes writes, or a node's answer is incomplete and may be better next time."""
    answers = observed.answers
    if answers is None or answers.failures or (observed.voters().has_quorum and not observed.lost_data):
        return None
    return answers if len(answers.model_dump_json()) <= _MAX_BYTES else None


def can_plan_with(answers: NodeAnswers, source: RestoreSource, now: datetime) -> bool:
    """A host without etcd was inspected with the newest backup's layout, and a stored source may have another."""
    if _has_run_since(answers, source):
        return False
    has_same_layout = source.is_own_data or all(each.etcd for each in answers.surveyed.surveys)
    return has_same_layout and source.kind != "vendor" and timedelta() <= now - answers.at <= _MAX_AGE


def _has_run_since(answers: NodeAnswers, source: RestoreSource) -> bool:
    """Return whether a node's copy is ahead of what that node reported. Every node would then seem to lack data."""
    if source.kind not in ("member", "file"):
        return False
    revisions = {node: facts.health.revision for node, facts in answers.facts.items() if facts.health}
    revisions |= {each.node: each.status.revision for each in answers.surveyed.etcds}
    return 0 < revisions.get(source.node, 0) < source.revision
