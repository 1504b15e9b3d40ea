"""Runs the state contract tests, which span several files, against every implementation."""

from collections.abc import Iterator

import pytest

from builders import states


@pytest.fixture(
    params=[states.memory, states.dynamodb, states.folder], ids=lambda implementation: implementation.__name__
)
def state(request: pytest.FixtureRequest) -> Iterator[states.State]:
    with request.param() as implementation:
        yield implementation
