"""Keep the imports and calls of earlier releases working, with a DeprecationWarning that names the replacement.

The tables are in modules.py, names.py, renamed.py, parameters.py and calls.py. Import hooks apply them, so no other
module needs an alias.
"""

import importlib
import sys
import warnings
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

from holdfast.moved.calls import CALLS, wrap_calls
from holdfast.moved.keywords import wrap_keywords
from holdfast.moved.modules import MODULES as MODULES
from holdfast.moved.names import NAMES as NAMES
from holdfast.moved.parameters import PARAMETERS
from holdfast.moved.renamed import RENAMED as RENAMED

_CHANGED = {*CALLS, *PARAMETERS, *RENAMED, *(name.partition(":")[0] for name in NAMES)}


def names_of(module: str) -> Callable[[str], Any]:
    """Return a `__getattr__` that resolves the former names of a module."""

    def find(name: str) -> Any:
        for location, new_name in _candidates(module, name):
            found = getattr(importlib.import_module(location), new_name, None)
            if found is not None:
                warnings.warn(f"{module}.{name} is {location}.{new_name} now", DeprecationWarning, stacklevel=2)
                return found
        message = f"module {module!r} has no attribute {name!r}"
        raise AttributeError(message)

    return find


def _candidates(module: str, name: str) -> list[tuple[str, str]]:
    if name.startswith("__"):  # the import system probes for names such as `__path__`
        return []
    if name in RENAMED.get(module, {}):
        return [(module, RENAMED[module][name])]
    if f"{module}:{name}" in NAMES:
        location, _, new_name = NAMES[f"{module}:{name}"].partition(":")
        return [(location, new_name)]
    return [(location, RENAMED.get(location, {}).get(name, name)) for location in MODULES.get(module, ())]


class _Alias:
    """The former name of a method, property or field."""

    def __init__(self, old: str, new: str) -> None:
        self._old, self._new = old, new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:  # no warning: pydantic and abc inspect every attribute of a class
            return getattr(owner, self._new)
        self._warn()
        return getattr(instance, self._new)

    def __set__(self, instance: object, value: Any) -> None:
        self._warn()
        setattr(instance, self._new, value)

    def _warn(self) -> None:
        warnings.warn(f"{self._old} is {self._new} now", DeprecationWarning, stacklevel=3)


def _add_former_names(module: ModuleType) -> None:
    vars(module).setdefault("__getattr__", names_of(module.__name__))
    wrap_calls(module)
    wrap_keywords(module)  # outermost, so that calls.py deals only with current parameter names
    for old, new in RENAMED.get(module.__name__, {}).items():
        owner, _, method = old.rpartition(".")
        if owner:
            setattr(getattr(module, owner), method, _Alias(old, new))


# The finders do not inherit from `importlib.abc`, which takes longer to load than the rest of `import holdfast`.
class _ChangedModuleFinder:
    """Adds aliases and compatibility wrappers to an existing module as soon as it is loaded."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(fullname, path, target) if fullname in _CHANGED else None
        if spec is not None and spec.loader is not None:
            load = spec.loader.exec_module

            def exec_module(module: ModuleType) -> None:
                load(module)
                _add_former_names(module)

            spec.loader.exec_module = exec_module  # type: ignore[method-assign]
        return spec


class _MovedModuleFinder:
    """Creates an empty module for each key of `MODULES`, which resolves its names on first use."""

    def find_spec(
        self,
        fullname: str,
        path: Sequence[str] | None,  # noqa: ARG002
        target: ModuleType | None = None,  # noqa: ARG002
    ) -> ModuleSpec | None:
        if fullname not in MODULES:
            return None
        # A package that moved may have submodules that also moved.
        has_submodules = any(each.startswith(f"{fullname}.") for each in MODULES)
        return ModuleSpec(fullname, self, is_package=has_submodules)  # type: ignore[arg-type] # implements the loader protocol

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        """Use the default module creation."""

    def exec_module(self, module: ModuleType) -> None:
        module.__getattr__ = names_of(module.__name__)  # type: ignore[method-assign]


def install() -> None:
    """Install the import hooks. `_MovedModuleFinder` comes last, so that it never hides an existing module."""
    if not any(isinstance(each, _MovedModuleFinder) for each in sys.meta_path):
        sys.meta_path.insert(0, _ChangedModuleFinder())
        sys.meta_path.append(_MovedModuleFinder())
