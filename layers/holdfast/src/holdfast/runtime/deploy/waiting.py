"""Calls that outlast throttling and a dropped connection, because CloudFormation goes on without them."""

import logging
from collections.abc import Callable

from holdfast.errors import TransientError
from holdfast.runtime.deploy.target import ERRORS

POLL_S = 2.0
_LOG = logging.getLogger(__name__)
# Each attempt has botocore's own retries. With the pauses, this lasts for more than ten minutes.
_ATTEMPTS, _LONGEST_PAUSE_S = 25, 30.0


def patiently[T](action: str, call: Callable[[], T], sleep: Callable[[float], None]) -> T:
    """Make a call that is safe to repeat. `action` completes "could not …" in an error."""

    def attempt() -> T:
        with ERRORS.translate(action):
            return call()

    for failures in range(_ATTEMPTS - 1):
        try:
            return attempt()
        except TransientError as error:
            if not failures:
                _LOG.warning("warning: %s. Retrying.", error.message)
            sleep(min(POLL_S * 2**failures, _LONGEST_PAUSE_S))
    return attempt()
