"""Accept the former names of renamed parameters, and of renamed fields in constructors."""

import warnings
from collections.abc import Callable, Mapping
from functools import update_wrapper
from types import ModuleType
from typing import Any

from holdfast.moved.parameters import PARAMETERS


def accept_former_keywords[R](function: Callable[..., R], renamed: Mapping[str, str]) -> Callable[..., R]:
    """Wrap the function so that it also accepts the old names in `renamed`.

    The wrapper's signature shows the old names, because earlier releases published them as part of the API.
    """
    import inspect  # slow to import, and most processes never get here

    def call(*args: Any, **kwargs: Any) -> R:
        for old in renamed.keys() & kwargs.keys():
            warnings.warn(f"{function.__qualname__}: {old} is {renamed[old]} now", DeprecationWarning, stacklevel=2)
            # The old name wins, because `dataclasses.replace` also passes the current value under the new one.
            kwargs[renamed[old]] = kwargs.pop(old)
        return function(*args, **kwargs)

    update_wrapper(call, function)
    signature, former = inspect.signature(function), {new: old for old, new in renamed.items()}
    parameters = [each.replace(name=former.get(name, name)) for name, each in signature.parameters.items()]
    call.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    return call


def wrap_keywords(module: ModuleType) -> None:
    """Let the functions, methods and classes of a module accept their former keywords."""
    for name, renamed in PARAMETERS.get(module.__name__, {}).items():
        owner, _, attribute = name.rpartition(".")
        holder = getattr(module, owner) if owner else module
        target = vars(holder)[attribute]
        if isinstance(target, type):
            for method in ("__new__", "_replace") if issubclass(target, tuple) else ("__init__",):
                setattr(target, method, accept_former_keywords(getattr(target, method), renamed))
        else:
            setattr(holder, attribute, accept_former_keywords(target, renamed))
