"""Annotations are evaluated on demand, so a wrong one fails only in a program that inspects it."""

import importlib
import inspect
import pkgutil
from collections.abc import Callable

import holdfast


def can_be_inspected(function: Callable[..., object]) -> bool:
    try:
        inspect.signature(function)
    except NameError, TypeError:
        return False
    return True


def test_every_public_function_and_method_has_a_signature() -> None:
    """In a class with a method `list`, for example, the annotation `list[str]` refers to that method."""
    found = (module.name for module in pkgutil.walk_packages(holdfast.__path__, "holdfast."))
    names = [name for name in found if not name.startswith("holdfast.cli") and "._" not in name]
    values = [
        value
        for name in names
        for attribute, value in vars(importlib.import_module(name)).items()
        if not attribute.startswith("_") and getattr(value, "__module__", None) == name
    ]
    members = [member for value in values if inspect.isclass(value) for member in vars(value).values()]
    functions = [value for value in (*values, *members) if inspect.isfunction(value)]

    assert len(functions) > 1000
    assert [function.__qualname__ for function in functions if not can_be_inspected(function)] == []
