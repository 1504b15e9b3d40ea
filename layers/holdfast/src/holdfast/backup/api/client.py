"""Requests that spare the API server: one at a time, at a limited rate, and with the delays that it asks for."""

import json
import time
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from http import HTTPStatus
from itertools import islice
from typing import Any

from holdfast.adapters.transports.cluster_api import DirectApi
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.text import sanitize

# kube-controller-manager may send 20 requests per second, and kube-scheduler 50 with a burst of 100.
_REQUESTS_PER_S, _BURST = 50, 100
_ATTEMPTS, _THROTTLED_ATTEMPTS = 3, 20
_MAX_DELAY_S = 60
_MAX_ERROR_CHUNKS = 16


class RejectedError(Exception):
    """The API server answered with an error. Its message can quote an object, so only `reason` may be shown."""

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        super().__init__(status)
        self.status, self.body = status, body

    @property
    def reason(self) -> str:
        if self.status == HTTPStatus.FORBIDDEN:
            return "permission denied"
        if "conversion webhook" in str(self.body.get("message")):
            return "the conversion webhook failed"
        if self.status == HTTPStatus.OK:
            return "the response is malformed"
        if self.status == HTTPStatus.NOT_FOUND:
            return "no longer served"
        return "the API is unavailable" if self.status == HTTPStatus.SERVICE_UNAVAILABLE else f"HTTP {self.status}"

    @property
    def is_other_store(self) -> bool:
        """Whether the kind's storage does not know the requested resourceVersion, or cannot list at any."""
        return self.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY) or (
            self.status == HTTPStatus.GATEWAY_TIMEOUT and "Too large resource version" in str(self.body.get("message"))
        )

    def as_error(self, action: str) -> HoldfastError:
        """Return the error for a request without which there can be no backup."""
        text = f"could not {action}: {self.reason}"
        if self.status == HTTPStatus.FORBIDDEN:
            hint = 'Bind the backup user to a ClusterRole with {apiGroups: ["*"], resources: ["*"], verbs: [list]}.'
            return PermanentError("kubernetes_forbidden", text, hint=hint)
        if self.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            hint = "Check the API server: kubectl get --raw /readyz"
            return TransientError("kubernetes_unreachable", text, hint=hint)
        hint = "Check that the URL points to the API server, not to a proxy or sign-in page."
        return PermanentError("kubernetes_refused", text, hint=hint)


class PacedClient:
    """Reads from an API server for at most `time_limit`.

    Methods raise RejectedError, PermanentError `kubernetes_unauthorized` or `listing_too_slow`, and TransientError
    `kubernetes_unreachable`.
    """

    def __init__(
        self,
        api: DirectApi,
        clock: Callable[[], datetime],
        time_limit: timedelta,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self._api, self._clock, self._time_limit, self._sleep = api, clock, time_limit, sleep
        self._started_at = self._refilled_at = clock()
        self._tokens = float(_BURST)

    @property
    def time_used(self) -> float:
        """The fraction of the time limit that has passed."""
        return (self._clock() - self._started_at) / self._time_limit

    def get(self, path: str) -> dict[str, Any]:
        """Return a small JSON object."""
        return self.read(path, _json_object)

    def require(self, path: str, action: str) -> dict[str, Any]:
        """Like `get`, but raise a HoldfastError in place of RejectedError."""
        try:
            return self.get(path)
        except RejectedError as rejection:
            raise rejection.as_error(action) from None

    def read[T](self, path: str, consume: Callable[[Iterable[bytes]], T]) -> T:
        """Pass the body to `consume`, which raises ValueError if it is malformed, and is called again on a retry."""
        failures = throttled = 0
        while True:
            delay_s: float | None = None
            try:
                self._wait_for_slot()
                with self._api.stream(path) as response:
                    delay_s = response.retry_after
                    if response.status == HTTPStatus.OK:
                        return self._consume(response.chunks, consume)
                    raise RejectedError(response.status, _error_body(response.chunks))
            except TransientError:
                if (failures := failures + 1) == _ATTEMPTS:
                    raise
            except RejectedError as rejection:
                throttled += rejection.status == HTTPStatus.TOO_MANY_REQUESTS
                failures += rejection.status != HTTPStatus.TOO_MANY_REQUESTS
                self._raise_if_final(path, rejection, failures, throttled)
            self._pause(min(2.0 ** (failures + throttled - 2) if delay_s is None else delay_s, _MAX_DELAY_S))

    def _consume[T](self, chunks: Iterable[bytes], consume: Callable[[Iterable[bytes]], T]) -> T:
        def in_time(chunk: bytes) -> bytes:
            self._require_time()
            return chunk

        try:
            return consume(map(in_time, chunks))
        except ValueError:
            raise RejectedError(HTTPStatus.OK, {}) from None

    def _raise_if_final(self, path: str, rejection: RejectedError, failures: int, throttled: int) -> None:
        subject = f"{self._api.server} answered GET {sanitize(path.partition('?')[0])}"
        if rejection.status == HTTPStatus.UNAUTHORIZED:
            hint = "Renew the cluster's credentials for backups: see docs/distributions/managed.md."
            raise PermanentError("kubernetes_unauthorized", f"{subject} with HTTP 401", hint=hint)
        if throttled == _THROTTLED_ATTEMPTS:
            hint = "Give the backup user a FlowSchema with more capacity, or back up at a quieter time."
            raise TransientError("kubernetes_unreachable", f"{subject} with HTTP 429 {throttled} times", hint=hint)
        may_pass = rejection.status in (HTTPStatus.OK, HTTPStatus.TOO_MANY_REQUESTS) or rejection.status >= 500
        if failures == _ATTEMPTS or not may_pass or rejection.is_other_store:
            raise rejection

    def _wait_for_slot(self) -> None:
        earned = (self._clock() - self._refilled_at).total_seconds() * _REQUESTS_PER_S
        tokens = min(self._tokens + earned, _BURST) - 1
        self._pause(-tokens / _REQUESTS_PER_S)
        self._tokens, self._refilled_at = max(tokens, 0), self._clock()

    def _pause(self, seconds: float) -> None:
        self._require_time()
        if seconds > 0:
            self._sleep(seconds)

    def _require_time(self) -> None:
        if self.time_used > 1:
            minutes = self._time_limit.total_seconds() / 60
            raise PermanentError(
                "listing_too_slow",
                f"the objects of {self._api.server} could not be listed within the limit of {minutes:g} minutes",
                hint="Check whether the API server throttles the backup user, or delete objects that nothing uses.",
            )


def _json_object(chunks: Iterable[bytes]) -> dict[str, Any]:
    body = json.loads(b"".join(chunks))
    if not isinstance(body, dict):
        raise ValueError("not a JSON object")
    return body


def _error_body(chunks: Iterable[bytes]) -> dict[str, Any]:
    try:
        return _json_object(islice(chunks, _MAX_ERROR_CHUNKS))
    except ValueError:  # a proxy's page
        return {}
