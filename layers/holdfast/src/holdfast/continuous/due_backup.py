"""Start the backup that a new timeline, a new encryption key or a long log needs, and retry until one succeeds."""

from holdfast.common.naming import due_run_id
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.continuous.rules.capturing import next_backup
from holdfast.continuous.rules.volume import is_too_large, settle_volume
from holdfast.models.continuous import CaptureState, DueBackup
from holdfast.models.run import BackupRequest
from holdfast.runs.services import Services

_RECENT_RUNS = 10


def request_backup(services: Services, cluster_id: str) -> None:
    """Make the next capture start a backup, unless one is due already."""
    while (state := services.captures.get(cluster_id)) and state.due_backup is None:
        due = DueBackup(since=services.clock(), revision=state.revision)
        if services.captures.advance(state.model_copy(update={"serial": state.serial + 1, "due_backup": due})):
            return


def ensure_backup(services: Services, state: CaptureState) -> CaptureState:
    """Return the state with its due backup started or settled. Makes no request if none is due."""
    if state.due_backup is None and not is_too_large(state.volume):
        return state
    runs, now = services.runs.list(state.cluster_id, _RECENT_RUNS), services.clock()
    runs = [run for run in runs if run.started_at <= now + CLOCK_SKEW]  # a misdated one would settle every backup
    volume, due = state.volume, state.due_backup
    if is_too_large(volume):
        volume, for_volume = settle_volume(volume, runs, now)
        # A backup that is already due keeps its attempts, so that one that fails is not retried any faster.
        if due and for_volume:
            due = due.model_copy(update={"since": for_volume.since, "revision": for_volume.revision})
        due = due or for_volume
    due = due and next_backup(due, runs, now)
    if (due, volume) != (state.due_backup, state.volume):
        following = state.model_copy(update={"serial": state.serial + 1, "due_backup": due, "volume": volume})
        if not services.captures.advance(following):
            return state  # another capture takes care of it
        state = following
    if due is not None and due.tried_at is not None:
        # The attempt is stored first, so that the next capture starts the same run if this one is killed here.
        name = due_run_id(state.cluster_id, due.tried_at)
        if not any(run.run_id == name or run.started_at >= due.tried_at for run in runs):
            request = BackupRequest(cluster=state.cluster_id, kind="recurring")
            services.executions.start_once(name, request.model_dump_json(exclude_unset=True))
    return state
