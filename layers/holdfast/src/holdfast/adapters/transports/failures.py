"""Errors shared by all transports."""

from collections.abc import Iterable

from holdfast.errors import InvalidInputError, PermanentError


def unknown_node(node: str, known: Iterable[str]) -> InvalidInputError:
    return InvalidInputError(
        "node_unknown", f"{node} is not a node of this cluster", hint=f"Choose one of: {', '.join(known)}."
    )


def unsupported_operation(kind: str, operation: str) -> PermanentError:
    """Build the error for an unsupported operation. `operation` completes the phrase "the transport … cannot …"."""
    return PermanentError(
        "transport_cannot",
        f"the transport {kind} cannot {operation}",
        hint="Choose a transport that supports it: docs/reference/transports.md.",
    )
