"""A simulated AWS account: a clock, token buckets, and Lambda with a concurrency limit."""

import heapq
from collections import Counter, defaultdict
from collections.abc import Generator, Mapping
from itertools import count

from bench.fleet_limits import LAMBDA_GB_SECOND, LAMBDA_REQUEST, NEW_ENVIRONMENTS, Quota
from bench.fleet_machine import Function

# A simulated process, which yields the number of seconds to sleep.
type Process[Result] = Generator[float, None, Result]


class Clock:
    """Runs processes in chronological order. `now` is seconds after midnight."""

    def __init__(self) -> None:
        self.now = 0.0
        self._waiting: list[tuple[float, int, Process[None]]] = []
        self._sequence = count()

    def start(self, process: Process[None]) -> None:
        self._schedule(self.now, process)

    def run(self) -> None:
        while self._waiting:
            self.now, _, process = heapq.heappop(self._waiting)
            delay = next(process, None)
            if delay is not None:
                self._schedule(self.now + delay, process)

    def _schedule(self, at: float, process: Process[None]) -> None:
        heapq.heappush(self._waiting, (at, next(self._sequence), process))


class TokenBucket:
    def __init__(self, quota: Quota) -> None:
        self._quota = quota
        self._tokens = quota.burst
        self._refilled_at = 0.0

    def take(self, now: float) -> bool:
        """Take a token. Return False if the bucket is empty, which means that the call is rejected."""
        self._refill(now)
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True

    def reserve(self, now: float) -> float:
        """Take a token and return the seconds to wait for it, for quotas that delay calls instead of rejecting them."""
        self._refill(now)
        self._tokens -= 1
        return max(0.0, -self._tokens / self._quota.per_second)

    def _refill(self, now: float) -> None:
        self._tokens = min(self._quota.burst, self._tokens + (now - self._refilled_at) * self._quota.per_second)
        self._refilled_at = now


class Lambda:
    """Simulated Lambda. `dollars` is the total cost so far, and `peak_concurrency` is the peak concurrency."""

    def __init__(self, functions: Mapping[str, Function], concurrency: int) -> None:
        self._functions = functions
        self._unreserved_limit = concurrency - sum(function.reserved for function in functions.values())
        self._running: Counter[str] = Counter()
        self._unreserved_running = 0
        self._idle: Counter[str] = Counter()
        self._scaling = {name: TokenBucket(NEW_ENVIRONMENTS) for name in functions}
        self.dollars_of: defaultdict[str, float] = defaultdict(float)
        self.peak_concurrency = 0

    @property
    def dollars(self) -> float:
        return sum(self.dollars_of.values())

    def enter(self, name: str, now: float) -> bool | None:
        """Start an invocation. Return whether it needs a new environment, or None if it is throttled."""
        reserved = self._functions[name].reserved
        if self._running[name] >= reserved if reserved else self._unreserved_running >= self._unreserved_limit:
            return None
        cold = self._idle[name] == 0
        if cold and not self._scaling[name].take(now):
            return None
        self._idle[name] -= not cold
        self._running[name] += 1
        self._unreserved_running += not reserved
        self.peak_concurrency = max(self.peak_concurrency, self._running.total())
        return cold

    def leave(self, name: str, seconds: float) -> None:
        self._running[name] -= 1
        self._unreserved_running -= not self._functions[name].reserved
        self._idle[name] += 1
        self.dollars_of[name] += LAMBDA_REQUEST + seconds * self._functions[name].memory_mb / 1024 * LAMBDA_GB_SECOND
