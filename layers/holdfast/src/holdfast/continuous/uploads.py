"""Removing what nodes have uploaded. A capture can only empty an upload, which leaves its events in an old version."""

from collections.abc import Iterable
from datetime import timedelta
from functools import partial

from holdfast.errors import none_on
from holdfast.runs.services import Services

# A capture reads its upload within a minute, so an older one was abandoned.
_ABANDONED_AFTER = timedelta(minutes=5)
# The function's time is limited, and an earlier release may have left a month of versions.
_TIME_LIMIT = timedelta(minutes=5)


def remove_uploads(services: Services, keys: Iterable[str]) -> None:
    """Remove all versions of these uploads. One that a capture has yet to read waits for the next call."""
    deadline = services.clock() + _TIME_LIMIT
    for key in keys:
        if services.clock() >= deadline:
            return
        upload = none_on("object_not_found", partial(services.reader.head, key))
        if upload and (not upload.size or services.clock() - upload.modified >= _ABANDONED_AFTER):
            # The default retention of a cluster's own bucket may lock it.
            none_on("object_locked", partial(services.remover.remove, [key]))
