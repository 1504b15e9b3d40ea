"""Errors that oc prints to stderr before it exits with 1."""


class OcError(Exception):
    """A failure whose message is the complete line to print."""


class ApiStatusError(OcError):
    """The API server rejected the request. `reason` comes from its Status ("NotFound"), or is "" without one."""

    def __init__(self, status: int, reason: str, message: str) -> None:
        self.status, self.reason, self.message = status, reason, message
        super().__init__(f"Error from server{f' ({reason})' if reason else ''}: {message}")


class UnreachableError(OcError):
    """The API server was unreachable or timed out."""
