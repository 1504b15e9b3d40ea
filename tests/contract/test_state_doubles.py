"""The state doubles that ship with the package can fail on demand."""

from typing import Any

import pytest

from doubles.memory_state import MemoryClusters, MemoryLeases, MemoryRuns
from holdfast.errors import TransientError


@pytest.mark.parametrize(
    ("double", "method", "arguments"),
    [
        (MemoryClusters(), "get", ("prod-1",)),
        (MemoryRuns(), "get", ("prod-1", "run-a")),
        (MemoryLeases(), "release", ("prod-1", "run-a")),
    ],
)
def test_double_raises_each_injected_error_once(double: Any, method: str, arguments: tuple[str, ...]) -> None:
    planned = [TransientError("state_unavailable", "first"), TransientError("state_unavailable", "second")]
    double.fail(method, *planned)

    for expected in planned:
        with pytest.raises(TransientError) as caught:
            getattr(double, method)(*arguments)
        assert caught.value is expected
    with pytest.raises(AttributeError, match="no method"):
        double.fail("no_such_method", *planned)
