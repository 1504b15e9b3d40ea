"""Connect a Python program as the command line would connect, for `holdfast.connect`."""

import atexit
from typing import TYPE_CHECKING

from holdfast.cli import connection
from holdfast.cli.options import GlobalOptions
from holdfast.errors import HoldfastError, InvalidInputError

if TYPE_CHECKING:
    from holdfast.runs.services import Services

_NOT_ON_AWS = ("aws_credentials_missing", "aws_region_missing", "stack_missing")


def connect_program(options: GlobalOptions) -> "Services":
    """Only the arguments select a folder or a context, so that a program's earlier calls keep reaching AWS."""
    for name, value in {"data": options.data, "context": options.context}.items():
        if value is not None and not value.strip():  # an unset variable must not select another installation
            raise InvalidInputError("usage", f"the argument {name} is empty", hint="Give it a value, or omit it.")
    if options.data or options.context:
        return _connect_as_selected(options)
    try:
        return connection.connect(options)
    except HoldfastError as error:
        if error.code not in _NOT_ON_AWS:
            raise
        hint = f"{error.hint}; for a data folder or a context: connect(data=FOLDER) or connect(context=NAME)"
        raise type(error)(error.code, error.message, hint=hint) from error


def _connect_as_selected(options: GlobalOptions) -> "Services":
    from holdfast.cli.context import Session

    session = Session(parsed_options=options)
    session.refuse_missing_folder()
    if session.options.data:
        atexit.register(session.folder.close)
    return session.services
