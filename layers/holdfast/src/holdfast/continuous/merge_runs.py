"""Start the run that merges a point, and collect its result. The caller needs no access to the log or the snapshots."""

import json
from collections.abc import Callable, Sequence
from datetime import datetime

from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import merged_backup_id, run_id
from holdfast.continuous.rules.merges import merge_overrides
from holdfast.errors import FAMILIES, HoldfastError, PermanentError
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.run import BackupRequest, BackupState, ErrorInfo, Outcome, StartedRun
from holdfast.runs.following import MAX_POLLS_UNTIL_VISIBLE, POLL_S, none_if_run_unknown
from holdfast.runs.idempotency import start_once
from holdfast.runs.services import Services


def merge_run_id(cluster_id: str, moment: datetime, seed: str) -> str:
    return run_id(cluster_id, merged_backup_id(moment, seed))


def request_merge(
    services: Services,
    cluster_id: str,
    target: RecoveryTarget,
    name: str,
    allow: Sequence[str] = (),
    *,
    urgent: bool = False,
) -> StartedRun:
    """Start the run `name`, unless it exists. An `urgent` one takes the log as it is.

    Raises `cluster_unknown` or `idempotency_key_reused`.
    """
    spec = services.clusters.get(cluster_id)
    fields = {"cluster": spec.id, "target": target, "allow": merge_overrides(allow), "urgent": urgent}
    request = BackupRequest.model_validate(fields)
    return start_once(services.executions, name, request.model_dump_json(exclude_defaults=True))


def merge_result(services: Services, cluster_id: str, name: str) -> MergedPoint | None:
    """Return a run's result, or None while it is running. Raises the run's error, or PermanentError `run_unknown`."""
    view = services.executions.view(name)
    request = json.loads(view.input or "{}")
    if not isinstance(request, dict) or request.get("cluster") != cluster_id or not request.get("target"):
        raise PermanentError("run_unknown", f"{name} does not merge a point of {cluster_id}")
    if view.status == "RUNNING":
        return None
    if view.status != "SUCCEEDED":
        record = none_if_run_unknown(lambda: services.runs.get(cluster_id, name))
        if record and record.outcome and record.outcome.error:
            raise as_error(record.outcome.error)
        text = f"the merge {name} ended as {view.status}"
        raise PermanentError("point_not_merged", text, hint=f"Find the cause: holdfast run show {name}")
    if "skipped" in json.loads(view.output):
        state = BackupState.model_validate_json(view.output)
        if state.refusal:
            raise as_error(state.refusal)
        if state.merged:
            return state.merged
    elif backup := Outcome.model_validate_json(view.output).backup_id:
        manifest, _ = load_manifest(services.reader, cluster_id, backup)
        if manifest.merge:
            return MergedPoint(point=manifest.merge.point, backup_id=backup)
    raise PermanentError("point_not_merged", f"the merge {name} made no backup", hint="Run the command again.")


def merge_point(
    services: Services,
    cluster_id: str,
    target: RecoveryTarget,
    seed: str,
    *,
    sleep: Callable[[float], None],
    allow: Sequence[str] = (),
) -> MergedPoint:
    """Start a merge and wait for it. Raises the same errors as `merge_result`."""
    name = request_merge(services, cluster_id, target, merge_run_id(cluster_id, services.clock(), seed), allow).run_id
    for _ in range(MAX_POLLS_UNTIL_VISIBLE):
        if none_if_run_unknown(lambda: services.executions.view(name)):
            break
        sleep(POLL_S)
    while (merged := merge_result(services, cluster_id, name)) is None:
        sleep(POLL_S)
    return merged


def as_error(error: ErrorInfo) -> HoldfastError:
    """Rebuild a run's error. The run has already retried a transient one, so that becomes permanent."""
    families = {each.family: each for each in FAMILIES if issubclass(each, PermanentError)}
    return families.get(error.family, PermanentError)(error.code, error.message, hint=error.hint)
