"""The message tables are self-contained."""

from importlib import import_module
from pkgutil import iter_modules

import pytest

from holdfast.formats.kubernetes import tables
from holdfast.formats.kubernetes.messages import _SHARED, _TABLES, messages_of

SCALARS = {"string", "int", "bool", "bytes", "time", "microtime", "quantity", "intstr", "json", "strings"}


@pytest.mark.parametrize("api_version", _TABLES)
def test_every_message_that_a_kind_refers_to_is_in_a_table(api_version: str) -> None:
    messages = messages_of(api_version)
    pending = [name for table in messages._tables for name in table]
    seen: set[str] = set()
    while pending:
        name = pending.pop()
        if name in seen:
            continue
        seen.add(name)
        message = messages.get(name)
        assert message is not None, f"{name} is in no table"
        pending += [field.type for field in message.values() if field.type not in SCALARS]


def test_every_table_is_used() -> None:
    used = {name for names in _TABLES.values() for name in names} | {*_SHARED}
    assert {module.name for module in iter_modules(tables.__path__)} == used
    assert all(import_module(f"{tables.__name__}.{name}").MESSAGES for name in used)
