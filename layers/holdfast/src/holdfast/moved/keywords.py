"""Accept the former names of renamed parameters, and of renamed fields in constructors."""

import warnings
from collections.abc import Callable, Mapping
from functools import update_wrapper
from types import MethodType, ModuleType
from typing import TYPE_CHECKING, Any

from holdfast.moved.parameters import PARAMETERS

if TYPE_CHECKING:
    from inspect import Signature


class _FormerKeywords:
    """Wraps a function so that it also accepts the old names in `renamed`.

    This is a class, not a closure, so that the signature is computed only on request. That needs `inspect`, which
    would slow down the start of the Slack endpoint.
    """

    def __init__(self, function: Callable[..., Any], renamed: Mapping[str, str]) -> None:
        update_wrapper(self, function)
        self._function, self._renamed = function, renamed

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        for old in self._renamed.keys() & kwargs.keys():
            new = self._renamed[old]
            warnings.warn(f"{self._function.__qualname__}: {old} is {new} now", DeprecationWarning, stacklevel=2)
            # The old name wins, because `dataclasses.replace` also passes the current value under the new one.
            kwargs[new] = kwargs.pop(old)
        return self._function(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self, instance)

    def __reduce__(self) -> str:
        """Pickle and copy by name, as functions are."""
        return self._function.__qualname__

    @property
    def __signature__(self) -> "Signature":
        """The signature with the old names, because earlier releases published them as part of the API."""
        import inspect

        signature, former = inspect.signature(self._function), {new: old for old, new in self._renamed.items()}
        parameters = [each.replace(name=former.get(name, name)) for name, each in signature.parameters.items()]
        return signature.replace(parameters=parameters)


def _state_setter(renamed: Mapping[str, str]) -> Callable[[object, dict[str, Any]], None]:
    """Return a `__setstate__` that loads the pickles of earlier releases, whose fields have the old names."""

    def set_state(instance: object, state: dict[str, Any]) -> None:
        vars(instance).update({renamed.get(name, name): value for name, value in state.items()})

    return set_state


def wrap_keywords(module: ModuleType) -> None:
    """Let the functions, methods and classes of a module accept their former keywords."""
    for name, renamed in PARAMETERS.get(module.__name__, {}).items():
        owner, _, attribute = name.rpartition(".")
        holder = getattr(module, owner) if owner else module
        target = vars(holder)[attribute]
        if isinstance(target, type):
            for method in ("__new__", "_replace", "__replace__") if issubclass(target, tuple) else ("__init__",):
                setattr(target, method, _FormerKeywords(getattr(target, method), renamed))
            if hasattr(target, "__dataclass_fields__") and not hasattr(target, "__slots__"):
                target.__setstate__ = _state_setter(renamed)  # type: ignore[attr-defined]
        else:
            setattr(holder, attribute, _FormerKeywords(target, renamed))
