"""The model, error codes and hints for each kind of user-edited file."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from pydantic import BaseModel


@dataclass(frozen=True)
class FileKind[M: BaseModel]:
    """A kind of file, with its error codes and hints.

    `invalid_code` and `unreadable_code` are error codes. The other strings are hints: `single_item_hint` explains that
    a file holds a single item, `example_hint` points to an example, `top_level_hint` lists the top-level fields, and
    `reference_hint` points to the docs. `field_hints` describes missing fields by name, and `field_formats` gives the
    expected format by field name or full path.
    """

    model: type[M]
    invalid_code: str
    unreadable_code: str
    single_item_hint: str
    example_hint: str
    top_level_hint: str
    reference_hint: str
    field_hints: Mapping[str, str] = field(default_factory=dict)
    field_formats: Mapping[str, str] = field(default_factory=dict)
