"""The context of a request: services, caller and deadline."""

import time
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from holdfast.common.access import parse_caller
from holdfast.errors import RefusedError, TransientError
from holdfast.models.access import Action, Caller, Decision
from holdfast.runs.permission import authorize
from holdfast.runs.services import Services

# API Gateway gives up after 29 seconds.
REQUEST_BUDGET_S = 22.0


class TimeBudget:
    """A sleep function with a deadline. Time spent in calls to nodes and AWS counts too."""

    def __init__(
        self,
        seconds: float = REQUEST_BUDGET_S,
        sleep: Callable[[float], None] = time.sleep,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._seconds, self._sleep, self._clock = seconds, sleep, clock
        self._started_at, self._slept = clock(), 0.0

    @property
    def remaining_s(self) -> float:
        # In tests, sleeping does not advance the clock, so the time slept is a lower bound on the time used.
        return self._seconds - max(self._clock() - self._started_at, self._slept)

    def __call__(self, seconds: float) -> None:
        """Sleep. If too little time is left, raise TransientError `answer_takes_longer` without cancelling any work."""
        if seconds > self.remaining_s:
            raise out_of_time("Repeat the request, or use the CLI, which has no time limit.")
        self._slept += seconds
        self._sleep(seconds)


def out_of_time(hint: str) -> TransientError:
    return TransientError("answer_takes_longer", "the request would exceed API Gateway's timeout", hint=hint)


@dataclass(frozen=True)
class RequestContext:
    services: Services
    caller: Caller
    sleep: TimeBudget
    # The cluster and the run in the request's path, if any.
    cluster: str = ""
    run: str = ""

    def require(self, *actions: Action) -> Decision:
        """Raise RefusedError `access_denied` unless the caller may perform one of the actions on the cluster."""
        return authorize(self.services, self.caller, *actions, cluster=self.cluster, run=self.run)


_CURRENT: ContextVar[RequestContext] = ContextVar("request")
set_current_request = _CURRENT.set


def current_request() -> RequestContext:
    return _CURRENT.get()


def authenticated_caller(event: Mapping[str, Any]) -> Caller:
    """Return the caller that API Gateway authenticated.

    Raises RefusedError `caller_unknown` if there is none, so a route without IAM authorization rejects every request.
    """
    identity = (event.get("requestContext") or {}).get("identity") or {}
    arn = identity.get("userArn")
    if not isinstance(arn, str) or not arn.startswith("arn:"):
        raise RefusedError(
            "caller_unknown", "the request is not authenticated", hint="Sign it with AWS credentials (SigV4)."
        )
    return parse_caller(arn)
