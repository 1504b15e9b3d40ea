"""Everything that a release exported can still be imported from the same module."""

import importlib
import inspect
import re
import sys
import warnings
from pkgutil import resolve_name
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from builders.public_names import PUBLIC
from holdfast import moved


def names_by_module() -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for line in PUBLIC.read_text().splitlines():
        module, _, name = line.partition(":")
        found.setdefault(module, []).extend([name] if name else [])
    return found


def test_every_released_name_can_be_imported() -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        missing = [
            f"{module}:{name}"
            for module, names in names_by_module().items()
            for name in names
            if not hasattr(importlib.import_module(module), name)
        ]
    assert missing == []


def test_import_from_an_old_location_warns_with_the_new_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moved, "MODULES", {"holdfast.old": ("holdfast.errors",), "holdfast.old.inner": ("os.path",)})
    monkeypatch.setattr(moved, "NAMES", {"holdfast.old:Trouble": "holdfast.errors:HoldfastError"})
    try:
        with pytest.warns(DeprecationWarning, match=r"holdfast\.old\.Trouble is holdfast\.errors\.HoldfastError now"):
            from holdfast.old import Trouble  # type: ignore[import-not-found]
        with pytest.warns(DeprecationWarning, match=r"holdfast\.old\.RefusedError is holdfast\.errors\.RefusedError"):
            from holdfast.old import RefusedError
        with pytest.warns(DeprecationWarning, match=r"holdfast\.old\.inner\.join is os\.path\.join now"):
            from holdfast.old.inner import join  # type: ignore[import-not-found] # noqa: F401
        assert issubclass(RefusedError, Trouble)
        with pytest.raises(ImportError, match="cannot import name 'Nothing'"):
            from holdfast.old import Nothing  # noqa: F401
    finally:
        for name in ("holdfast.old", "holdfast.old.inner"):
            sys.modules.pop(name, None)


def test_every_new_location_exists() -> None:
    locations = {each for targets in moved.MODULES.values() for each in targets}
    locations |= {each.partition(":")[0] for each in moved.NAMES.values()}
    for location in locations:
        importlib.import_module(location)


def test_every_renamed_name_resolves_to_its_replacement() -> None:
    for location, names in moved.RENAMED.items():
        module = importlib.import_module(location)
        for old, new in names.items():
            owner, _, name = old.rpartition(".")
            holder = getattr(module, owner) if owner else module
            with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
                if owner and not hasattr(holder, new):  # a field, which exists only on instances
                    assert re.search(rf"^    {new}: |self\.{new}\b", inspect.getsource(holder), re.MULTILINE), old
                    instance = SimpleNamespace(**{new: object()})
                    assert vars(holder)[name].__get__(instance, holder) is getattr(instance, new), old
                else:
                    assert getattr(holder, name) == getattr(holder, new), f"{location}:{old}"


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize(
    ("former", "current"),
    [
        ("holdfast.engine.catalog.list_backups", "holdfast.engine.catalogue.catalog.list_backups"),
        ("holdfast.api.pages.cursor_of", "holdfast.api.pages.encode_cursor"),
        ("holdfast.api.asked.begin", "holdfast.api.request_context.set_current_request"),
        ("holdfast.drivers.registry.driver_of", "holdfast.distributions.distribution_of"),
    ],
)
def test_patch_by_a_former_name_takes_effect_and_is_undone(former: str, current: str) -> None:
    original = resolve_name(current)
    with patch(former) as replacement:
        assert resolve_name(current) is resolve_name(former) is replacement
    assert resolve_name(current) is resolve_name(former) is original


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_star_import_and_dir_of_a_moved_module_have_its_names() -> None:
    for module, names in names_by_module().items():
        if module in moved.MODULES and not hasattr(importlib.import_module(module), "__file__"):
            imported: dict[str, object] = {}
            exec(f"from {module} import *", imported)  # noqa: S102 - our own names
            assert set(names) <= imported.keys() & dir(sys.modules[module]), module


def test_former_submodule_does_not_replace_the_current_one() -> None:
    importlib.import_module("holdfast.drivers.base")
    assert resolve_name("holdfast.distributions:base").__name__ == "holdfast.distributions.base"
