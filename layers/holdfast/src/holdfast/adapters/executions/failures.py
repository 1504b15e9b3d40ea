"""Errors shared by all implementations."""

from holdfast.errors import PermanentError


def run_unknown(name: str) -> PermanentError:
    return PermanentError(
        "run_unknown",
        f"there is no execution {name}",
        hint="Old executions expire. To list the runs: holdfast run list CLUSTER",
    )


def question_closed() -> PermanentError:
    return PermanentError(
        "question_closed",
        "the run is no longer waiting for approval: it was already decided, it timed out, or it was stopped",
        hint="check its state: holdfast restore status RUN",
    )
