"""The --confirm option, for commands that prompt for the cluster id."""

from typing import Annotated

import typer

ConfirmOption = Annotated[
    str | None,
    typer.Option(
        "--confirm", "--cluster-id", metavar="ID", help="Skip the confirmation prompt by passing the cluster id."
    ),
]
