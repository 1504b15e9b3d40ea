"""Started: parse the input, acquire the lease, check the cluster and store the plan.

The run takes a snapshot of a member, adopts an existing snapshot, merges a point of the continuous log,
replays members' write-ahead logs, or verifies an existing backup again.
"""

from holdfast.backup import backup
from holdfast.backup.adoption import start_adoption
from holdfast.backup.reverify import start_verification
from holdfast.backup.version_watch import start_if_changed
from holdfast.models.run import BackupRequest, BackupState, StartedEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import parse, state


@state("Started", StartedEvent)
def handler(event: StartedEvent, services: Services) -> BackupState:
    request = parse(BackupRequest, event.input)
    if request.replay:  # the restore that asks for it holds the lease
        return BackupState(run=backup.run_of_request(request, event.run_id, event.started_at), replay=request.replay)
    begin = start_adoption if request.adopt else start_if_changed if request.when else backup.start
    if request.verify:
        begin = start_verification
    if request.target:
        from holdfast.continuous.merge_phases import start_merge  # other runs need not load the log's code

        begin = start_merge
    return begin(services, request, event.run_id, event.started_at, event.pending)
