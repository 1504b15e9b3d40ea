"""Keep the former names of methods, properties and fields working: to use them, and to override them in a subclass."""

import importlib
import warnings
from typing import Any

# The class attribute that lists the current names which a class overrides under their former ones.
_OVERRIDDEN = "__overridden_by_former_name__"


class _Alias:
    """The former name of a method, property or field."""

    def __init__(self, old: str, new: str) -> None:
        self._old, self._new = old, new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:  # no warning: pydantic and abc inspect every attribute of a class
            return getattr(owner, self._new)
        self._warn()
        # An override hides this alias, so it is the override that calls, through super(). Do not call it back.
        for each in reversed(owner.__mro__):
            if self._new in vars(each).get(_OVERRIDDEN, ()):
                return getattr(super(each, instance), self._new)
        return getattr(instance, self._new)

    def __set__(self, instance: object, value: Any) -> None:
        self._warn()
        setattr(instance, self._new, value)

    def __delete__(self, instance: object) -> None:
        delattr(instance, self._new)

    def _warn(self) -> None:
        warnings.warn(f"{self._old} is {self._new} now", DeprecationWarning, stacklevel=3)


class MovedMethod:
    """A method that is now the function at `location`, given as `module:name`."""

    def __init__(self, old: str, location: str) -> None:
        self._old, self._location = old, location

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is not None:
            warnings.warn(f"{self._old} is {self._location.replace(':', '.')} now", DeprecationWarning, stacklevel=2)
        module, _, name = self._location.partition(":")
        return getattr(importlib.import_module(module), name).__get__(instance, owner)


def add_former_members(owner: type, renamed: dict[str, str]) -> None:
    """Give a class the former names of its members. `renamed` maps each to the current name."""
    for old, new in renamed.items():
        setattr(owner, old, _Alias(f"{owner.__name__}.{old}", new))
    own_hook = vars(owner).get("__init_subclass__")

    def init_subclass(subclass: type, /, **options: Any) -> None:
        hook = own_hook.__get__(None, subclass) if own_hook else super(owner, subclass).__init_subclass__  # type: ignore[arg-type]
        hook(**options)
        if not subclass.__module__.startswith("holdfast."):
            for old, new in renamed.items():
                _adopt_override(subclass, old, new)

    owner.__init_subclass__ = classmethod(init_subclass)  # type: ignore[assignment, method-assign]


def _adopt_override(subclass: type, old: str, new: str) -> None:
    """Make an override under the former name take effect. Raises TypeError for a field, where that is impossible."""
    nearest = next(each for each in subclass.__mro__ if old in vars(each) or new in vars(each))
    members = vars(nearest)
    if new in members or isinstance(members[old], _Alias) or nearest.__module__.startswith("holdfast."):
        return
    message = f"{subclass.__qualname__}.{old} is {new} now"
    if any(new in getattr(subclass, fields, ()) for fields in ("__dataclass_fields__", "__pydantic_fields__")):
        raise TypeError(message)
    warnings.warn(message, DeprecationWarning, stacklevel=3)
    setattr(subclass, new, members[old])
    setattr(subclass, _OVERRIDDEN, {*vars(subclass).get(_OVERRIDDEN, ()), new})
