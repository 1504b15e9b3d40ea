"""Load and validate the access file."""

from collections.abc import Iterator
from pathlib import Path

from holdfast.cli.files.file_kind import FileKind
from holdfast.cli.files.spec_file import parse_file
from holdfast.cli.files.spec_problems import FileProblem
from holdfast.cli.files.spec_source import read_source
from holdfast.cli.files.yaml_document import Document
from holdfast.common.access import validation_errors
from holdfast.models.access import AccessSpec

_NAME_FORMAT = "up to 64 lower-case letters, digits and ._@-"
_SLACK_ID_FORMAT = "TEAM/USER, for example T024BE7LD/U024BE7LH"
ACCESS = FileKind(
    model=AccessSpec,
    invalid_code="access_file_invalid",
    unreadable_code="access_file_unreadable",
    single_item_hint="one file defines all access",
    example_hint="start from docs/examples/access.yaml",
    top_level_hint="an access file has the top-level fields people, groups and break_glass",
    reference_hint="see docs/reference/access.md for all fields and docs/examples/access.yaml for an example",
    field_hints={
        "name": _NAME_FORMAT,
        "roles": "a list of viewer, operator, restorer, approver, admin",
        "iam": "a list of ARNs",
    },
    field_formats={"name": _NAME_FORMAT, "people": "the name of a person in this file", "slack": _SLACK_ID_FORMAT},
)


def load_access_spec(path: Path) -> AccessSpec:
    """Load an access file (`-`: stdin). Raises InvalidInputError `access_file_unreadable` or `access_file_invalid`."""
    name, text = read_source(path, ACCESS)
    return parse_access_spec(text, name)


def parse_access_spec(text: str, name: str) -> AccessSpec:
    """Parse an access file. Raises InvalidInputError `access_file_invalid` with one line per error."""
    return parse_file(text, name, ACCESS, check_model=_consistency_errors)


def _consistency_errors(document: Document, spec: AccessSpec) -> Iterator[FileProblem]:
    return (FileProblem(document.locate(path), message) for path, message in validation_errors(spec))
