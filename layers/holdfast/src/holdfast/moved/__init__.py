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
from holdfast.moved.members import MovedMethod, add_former_members
from holdfast.moved.modules import MODULES as MODULES
from holdfast.moved.names import NAMES as NAMES
from holdfast.moved.parameters import PARAMETERS
from holdfast.moved.renamed import RENAMED as RENAMED

_CHANGED = {*CALLS, *PARAMETERS, *RENAMED, *(name.partition(":")[0] for name in NAMES)}
_TARGETS: dict[tuple[str, str], list[tuple[ModuleType, str]]] = {}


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


class _ForwardingModule(ModuleType):
    """A module that forwards assignments to former names, so that `mock.patch` by such a name takes effect."""

    def __setattr__(self, name: str, value: Any) -> None:
        is_submodule = isinstance(value, ModuleType) and value.__name__ == f"{self.__name__}.{name}"
        if is_submodule or not (targets := self._targets(name)):
            super().__setattr__(name, value)
            return
        for module, new_name in targets:
            setattr(module, new_name, value)

    def __delattr__(self, name: str) -> None:
        if not (targets := self._targets(name)):
            super().__delattr__(name)
        for module, new_name in targets:
            delattr(module, new_name)

    def _targets(self, name: str) -> list[tuple[ModuleType, str]]:
        """Return where a former name is now. Remembered, because `mock.patch` deletes a name before it restores it."""
        if name in vars(self):
            return []
        key = (self.__name__, name)
        if not _TARGETS.get(key):
            found = ((importlib.import_module(location), new_name) for location, new_name in _candidates(*key))
            _TARGETS[key] = [(module, new_name) for module, new_name in found if hasattr(module, new_name)]
        return _TARGETS[key]


class _MovedModule(_ForwardingModule):
    """A module that no longer exists. It has the names of the modules that replace it, and their former names."""

    @property
    def __all__(self) -> list[str]:
        modules = {self.__name__, *MODULES[self.__name__]}
        names = {key.partition(":")[2] for key in NAMES if key.partition(":")[0] in modules}
        for location in MODULES[self.__name__]:
            names |= {*vars(importlib.import_module(location)), *RENAMED.get(location, ())}
        return sorted(name for name in names if not name.startswith("_") and "." not in name)

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *self.__all__})


def _add_former_names(module: ModuleType) -> None:
    vars(module).setdefault("__getattr__", names_of(module.__name__))
    wrap_calls(module)
    wrap_keywords(module)  # outermost, so that calls.py deals only with current parameter names
    members: dict[str, dict[str, str]] = {}
    for old, new in RENAMED.get(module.__name__, {}).items():
        owner, _, member = old.rpartition(".")
        if owner:
            members.setdefault(owner, {})[member] = new
    for owner, renamed in members.items():
        add_former_members(getattr(module, owner), renamed)
    for old, location in NAMES.items():
        owner, _, member = old.removeprefix(f"{module.__name__}:").rpartition(".")
        if owner and old.startswith(f"{module.__name__}:"):
            setattr(getattr(module, owner), member, MovedMethod(f"{owner}.{member}", location))
    module.__class__ = _ForwardingModule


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

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _MovedModule(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        module.__getattr__ = names_of(module.__name__)  # type: ignore[method-assign]


def install() -> None:
    """Install the import hooks. `_MovedModuleFinder` comes last, so that it never hides an existing module."""
    if not any(isinstance(each, _MovedModuleFinder) for each in sys.meta_path):
        sys.meta_path.insert(0, _ChangedModuleFinder())
        sys.meta_path.append(_MovedModuleFinder())
