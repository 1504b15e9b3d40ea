"""What can go wrong with a data folder itself. On AWS, alarms watch the counterparts from outside."""

import os
import shlex
from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from holdfast.adapters.notify.receiver_faults import read_fault
from holdfast.adapters.schedules.attendance import read_scheduler_record
from holdfast.common.text.figures import minute
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runtime.data_folder.capture_pace import pace_findings
from holdfast.runtime.data_folder.scheduler import is_neglected
from holdfast.runtime.data_folder.store_health import key_findings, owner_findings
from holdfast.runtime.wiring.folder import SLACK_SECRET, WEBHOOK_SECRET

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder

SCHEDULER_HINT = "Keep this running, for example under systemd: holdfast scheduler"
# A receiver may be unavailable for this long before `status` fails.
_PATIENCE = timedelta(hours=1)


def folder_findings(folder: "DataFolder") -> tuple[Finding, ...]:
    return (
        *_unused_findings(folder),
        *owner_findings(folder.services),
        *key_findings(folder),
        *_scheduler_findings(folder),
        *pace_findings(folder.database, folder.services.clock()),
        *_receiver_findings(folder),
    )


def _unused_findings(folder: "DataFolder") -> Iterator[Finding]:
    """A command that failed may have created the folder on the mount point of a disk that is not mounted."""
    if not any(folder.services.clusters.readable()):
        text = f"the data folder {folder.root} has no cluster, so nothing is backed up"
        yield refuse("folder_unused", text, "If it should have clusters, check that its disk is mounted.")


def _scheduler_findings(folder: "DataFolder") -> Iterator[Finding]:
    if not is_neglected(folder):
        return
    record = read_scheduler_record(folder.database)
    last = record.checked_at
    text = f"nothing has run the schedules {f'since {minute(last)}' if last else 'yet'}, so no backup starts by itself"
    used_to_run = record.allowed_silence is not None
    hint = SCHEDULER_HINT
    if os.statvfs(folder.root).f_flag & os.ST_RDONLY:
        hint = f"The folder's disk is read-only. Check it: df {shlex.quote(str(folder.root))}"
    yield (refuse if used_to_run else warn)("scheduler_stopped", text, hint)


def _receiver_findings(folder: "DataFolder") -> Iterator[Finding]:
    for secret in (WEBHOOK_SECRET, SLACK_SECRET):
        fault, path = read_fault(folder.database, secret), folder.services.secret_path(secret)
        if fault is None or not path.exists():
            continue
        cause = f"since {minute(fault.since)}: {fault.message} [{fault.code}]"
        if not fault.has_dropped:
            level = refuse if fault.at - fault.since > _PATIENCE else warn
            hint = "Check the receiver. Each message is retried for a day."
            yield level("notifications_failing", f"notifications to {secret} have been waiting {cause}", hint)
        elif path.stat().st_ctime < fault.at.timestamp():  # otherwise the file has been corrected since
            hint = f"Correct its file. If the receiver was at fault, repair it and run: touch {shlex.quote(str(path))}"
            yield refuse("notifications_failing", f"notifications to {secret} have been dropped {cause}", hint)
