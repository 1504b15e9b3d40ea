"""Snapshot: stream a member's database into the bucket, poll while its node uploads it, or merge or replay a log."""

from holdfast.backup import backup
from holdfast.models.base import is_merged
from holdfast.models.run import BackupState, StateEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import state, work_dir


@state("Snapshot", StateEvent)
def handler(event: StateEvent, services: Services) -> BackupState:
    if event.state.replay:
        from holdfast.continuous.replay import replay_snapshot  # other runs need not load its code

        return replay_snapshot(services, event.state, event.state.replay, work_dir())
    if is_merged(event.state.run.backup_id):
        from holdfast.continuous.merge_phases import merge_snapshot  # other runs need not load the log's code

        return merge_snapshot(services, event.state, work_dir())
    return backup.take_snapshot(services, event.state)
