"""Continue a timeline whose state was lost with the table.

The new state will vouch for the whole chain, and anyone who can write to the bucket can plant a segment. So the
timeline continues only if etcd itself still has every unsigned event, and confirms it.
"""

from holdfast.common.log_keys import log_prefix, parse_timeline_id, timeline_id
from holdfast.continuous.log import AuthenticLog, list_log
from holdfast.continuous.rules.capturing import has_new_raft_log
from holdfast.continuous.source import Source
from holdfast.errors import none_on
from holdfast.formats.snapshot.log_file import encode_log_file, first_link
from holdfast.models.continuous import CaptureState, DueBackup, LogFile
from holdfast.runs.services import Services


def state_from_bucket(services: Services, source: Source) -> CaptureState | None:
    """Return the state at the end of the newest timeline, or None if there is none that etcd can confirm."""
    cluster_id = source.spec.id
    folders = list(services.reader.folders(log_prefix(cluster_id)))
    files = list_log(services.reader, cluster_id, folders[-1].split("/")[-2]) if folders else []
    files = [file for file in files if file.kind != "mismatch"]
    return none_on("log_damaged", lambda: _confirmed_state(services, source, files)) if files else None


def _confirmed_state(services: Services, source: Source, files: list[LogFile]) -> CaptureState | None:
    cluster_id, timeline = source.spec.id, files[0].timeline
    log = AuthenticLog(services.reader, cluster_id, files, signing=services.signing, head=lambda: None)
    header = log.open(max(files, key=lambda file: (file.last, file.until))).header
    # At least one revision is compared with etcd, to notice a restore.
    rollups = [file for file in files if file.kind == "rollup" and file.last < header.last]
    after = files[0].after
    if rollups and log.is_signed(rollups[-1]):
        after, link = rollups[-1].last, log.open(rollups[-1]).header.chain
    elif after < header.last and timeline == timeline_id(*parse_timeline_id(timeline), after):
        link = first_link(cluster_id, timeline, after)
    else:
        return None
    changes = source.poll(after, None)
    head = changes.head
    events = [event for event in changes.events if after < event.revision <= header.last]
    if head.cluster_id != header.etcd_cluster_id or len({event.revision for event in events}) != header.last - after:
        return None
    if has_new_raft_log(header.raft_offset, head):
        return None
    start = header.model_copy(update={"after": after, "chain_before": link})
    if header.until > head.started_at or encode_log_file(start, events)[0].chain != header.chain:
        return None
    return CaptureState(
        cluster_id=cluster_id,
        timeline=timeline,
        revision=header.last,
        chain=header.chain,
        until=header.until,
        raft_offset=header.raft_offset,
        etcd_cluster_id=head.cluster_id,
        etcd_version=header.etcd_version,
        due_backup=DueBackup(since=head.started_at, revision=head.revision),  # in case one was due
    )
