"""One test for many cases of the same check."""

import traceback
from collections.abc import Callable, Mapping, Sequence

import pytest


def for_each[T](cases: Mapping[str, T] | Sequence[T]) -> Callable[[Callable[[T], None]], Callable[[], None]]:
    """Turn a check of one case into a test of all cases, which reports every failing case by name.

    A mapping's keys are the names; other cases are named by `str`. Use `pytest.mark.parametrize` for checks that need
    fixtures.
    """
    named = list(cases.items()) if isinstance(cases, Mapping) else [(str(case), case) for case in cases]

    def decorate(check: Callable[[T], None]) -> Callable[[], None]:
        def test() -> None:
            assert named, "no cases"
            failures = []
            for name, case in named:
                try:
                    check(case)
                except Exception, pytest.fail.Exception:  # noqa: BLE001 - reported below
                    failures.append(f"[{name}]\n{traceback.format_exc(limit=-1)}")
            if failures:
                pytest.fail("\n".join([f"{len(failures)} of {len(named)} cases failed", *failures]), pytrace=False)

        return test

    return decorate
