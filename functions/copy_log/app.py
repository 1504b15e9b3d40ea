"""copy_log: copy a member's write-ahead log to the store, for readers who cannot reach the nodes."""

import time

from holdfast.models.replay import CopiedLog, CopyLogEvent
from holdfast.restore.source.wal_copy import copy_log
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("CopyLog", CopyLogEvent)
def handler(event: CopyLogEvent, services: Services) -> CopiedLog:
    return copy_log(services, event.cluster, time.sleep)
