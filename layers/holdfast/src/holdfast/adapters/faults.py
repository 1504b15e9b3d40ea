"""Fault injection for the in-memory test doubles."""

from collections import deque

from holdfast.errors import HoldfastError


class FaultInjector:
    """After `fail("acquire", error, error)`, the next two calls of `acquire` raise those errors."""

    def __init__(self) -> None:
        self._injected: dict[str, deque[HoldfastError]] = {}

    def fail(self, method: str, *errors: HoldfastError) -> None:
        if not callable(getattr(self, method, None)):
            raise AttributeError(f"{type(self).__name__} has no method {method}")
        self._injected.setdefault(method, deque()).extend(errors)

    def _raise_injected(self, method: str) -> None:
        """Raise the next injected error, if any. Every method of a double calls this first."""
        pending = self._injected.get(method)
        if pending:
            raise pending.popleft()
