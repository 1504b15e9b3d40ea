"""The --dry-run option, for commands that change a cluster or its registration."""

from typing import Annotated

import typer

DryRunOption = Annotated[bool, typer.Option("--dry-run", help="Show what the command would do, and change nothing.")]
NOTHING_CHANGED = "Nothing was changed (dry run)."
