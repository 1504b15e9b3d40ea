"""Decide whether cached node reports are still valid.

The plan reuses the reports from the search for a source, and the gate reuses those from the plan.

A cluster that is down stays as it is, unless someone repairs it. The gate notices that, because it compares the
cluster with the same reports.
"""

from collections.abc import Collection
from datetime import datetime, timedelta

from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import NodeAnswers
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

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


def surveys_to_keep(observed: ObservedCluster, nodes: Collection[str]) -> tuple[NodeSurvey, ...]:
    """Return the surveys of all `nodes` if each is of a static etcd pod, whose files show any change. Otherwise ()."""
    surveys = observed.reported_surveys
    is_complete = {each.node for each in surveys} == set(nodes)
    return surveys if is_complete and all(map(_is_defined_by_files, surveys)) else ()


def _is_defined_by_files(survey: NodeSurvey) -> bool:
    """A distribution's own facts, and a pod that an operator manages elsewhere, may depend on more than files."""
    etcd = survey.etcd
    is_in_pod = survey.topology == "stacked" and etcd is not None and etcd.container
    is_plain = etcd is not None and etcd.namespace == SYSTEM_NAMESPACE and not survey.own
    return is_in_pod and is_plain and survey.static_pod_path is not None


def is_approved_at_once(made_at: datetime, now: datetime) -> bool:
    """Return whether a plan is so recent that the gate may build on its surveys."""
    return timedelta() <= now - made_at <= _MAX_AGE


def _has_run_since(answers: NodeAnswers, source: RestoreSource) -> bool:
    """Return whether a node's copy is ahead of what that node reported. Every node would then seem to lack data."""
    if source.kind not in ("member", "file"):
        return False
    revisions = {node: facts.health.revision for node, facts in answers.facts.items() if facts.health}
    revisions |= {each.node: each.status.revision for each in answers.surveyed.etcds}
    return 0 < revisions.get(source.node, 0) < source.revision
