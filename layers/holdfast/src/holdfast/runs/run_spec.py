"""The spec (the registered cluster file) that a run uses. A run keeps the nodes and the store that it started with.

The registered spec may change or be removed during the run. A restore must still be able to roll back, and a snapshot
and its manifest must end up in the same bucket.
"""

from pydantic import ValidationError

from holdfast.errors import PermanentError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import ChangeRun
from holdfast.models.run import BackupRun, RunRecord
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.rules.cluster_target import same_target
from holdfast.runs.services import Services

_UNREGISTERED = ("cluster_unknown", "cluster_unreadable")


def spec_of_run(
    services: Services, run: BackupRun | ChangeRun | RunRecord, record: RunRecord | None = None
) -> ClusterSpec:
    """Return the run's spec, and select its store. Pass `record` to avoid reading it again.

    The registered spec is preferred, so that corrected credentials take effect. If its nodes or store have changed, the
    spec that the run saved is used instead. Raises PermanentError `cluster_unknown` or `cluster_unreadable` only for
    runs of older releases, which did not save their spec.
    """
    saved = _saved_spec(services, run, record)
    try:
        registered = services.clusters.get(run.cluster_id)
    except PermanentError as error:
        if saved is None or error.code not in _UNREGISTERED:
            raise
        registered = saved
    spec = registered if saved is None or same_target(registered, saved) else saved
    services.pin_storage(spec)
    return spec


def keep_spec(services: Services, run: BackupRun | ChangeRun, spec: ClusterSpec) -> None:
    """Save the spec again, now that the run has found its machines."""
    record = services.runs.get(run.cluster_id, run.run_id)
    services.runs.reopen(record.model_copy(update={"spec": spec.model_dump_json()}), was=record)


def pin_run_storage(
    services: Services, run: BackupRun | ChangeRun | RunRecord, record: RunRecord | None = None
) -> None:
    """Select the run's store, or the installation's buckets if the cluster is unknown."""
    try:
        spec_of_run(services, run, record)
    except PermanentError as error:
        if error.code not in _UNREGISTERED:
            raise


def _saved_spec(
    services: Services, run: BackupRun | ChangeRun | RunRecord, record: RunRecord | None
) -> ClusterSpec | None:
    if isinstance(run, RunRecord):
        record = run
    record = record or none_if_run_unknown(lambda: services.runs.get(run.cluster_id, run.run_id))
    # A run started from the AWS console may reuse the name of an old run whose record still exists.
    if record is None or not record.spec or record.started_at != run.started_at:
        return None
    try:
        return ClusterSpec.model_validate_json(record.spec)
    except ValidationError:
        return None
