"""Annotations are evaluated on demand, so a wrong one fails only in a program that inspects it."""

import inspect
import pkgutil
from collections.abc import Callable

from builders.public_names import public_names


def can_be_inspected(function: Callable[..., object]) -> bool:
    try:
        inspect.signature(function)
    except NameError, TypeError:
        return False
    return True


def test_every_public_function_and_method_has_a_signature() -> None:
    """In a class with a method `list`, for example, the annotation `list[str]` refers to that method."""
    values = [pkgutil.resolve_name(name) for name in public_names() if "[" not in name]
    members = [member for value in values if inspect.isclass(value) for member in vars(value).values()]
    functions = [value for value in (*values, *members) if inspect.isfunction(value)]

    assert len(functions) > 1000
    assert [function.__qualname__ for function in functions if not can_be_inspected(function)] == []
