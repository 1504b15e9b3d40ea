"""The model, error codes and hints for each kind of user-edited file."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from pydantic import BaseModel


@dataclass(frozen=True)
class FileKind[M: BaseModel]:
    """A kind of file, with its error codes and hints.

    `single_item_hint` explains that a file describes only one thing, such as one cluster. `example_hint` points to an
    example file, `top_level_hint` lists the top-level fields, and `reference_hint` points to the docs.

    `field_hints` maps a field's name to the hint shown when the field is missing or empty. `field_formats` maps a
    field's name or full path to its expected format. `off_hints` maps a section to the hint shown when it is set to a
    word such as `off`.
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
    off_hints: Mapping[str, str] = field(default_factory=dict)
