"""copy_log: copy a member's write-ahead log to the store, for readers who cannot reach the nodes."""

import time

from holdfast.engine.restore.source.wal_copy import copy_log
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.replay import CopiedLog, CopyLogEvent


@state("CopyLog", CopyLogEvent)
def handler(event: CopyLogEvent, services: Services) -> CopiedLog:
    return copy_log(services, event.cluster, time.sleep)
