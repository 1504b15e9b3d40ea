"""Makes `model_copy(update=…)` reject unknown fields in tests. pydantic accepts them, and so hides a typo."""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

_model_copy = BaseModel.model_copy


def reject_unknown_fields() -> None:
    BaseModel.model_copy = _strict_copy  # type: ignore[method-assign]


def _strict_copy[M: BaseModel](self: M, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> M:
    if update and (unknown := update.keys() - type(self).__pydantic_fields__.keys()):
        raise AssertionError(f"{type(self).__name__} has no field {', '.join(sorted(unknown))}")
    return _model_copy(self, update=update, deep=deep)
