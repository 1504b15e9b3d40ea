"""Log the reasons that planners return, at debug level."""

import logging
from collections.abc import Iterable
from itertools import islice

_LOG = logging.getLogger(__name__)
# A cluster may have thousands of backups. Candidates come newest first.
_MAX_CANDIDATES = 50


def log_choice(subject: str, reasons: Iterable[str]) -> None:
    """Log one line for each candidate. `reasons` is not read unless the log is on."""
    if not _LOG.isEnabledFor(logging.DEBUG):
        return
    remaining = iter(reasons)
    for reason in islice(remaining, _MAX_CANDIDATES):
        _LOG.debug("%s: %s", subject, reason)
    if more := sum(1 for _ in remaining):
        _LOG.debug("%s: and %d more candidates", subject, more)
