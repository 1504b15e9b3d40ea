"""The options that choose a point in a cluster's continuous log."""

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from holdfast.models.continuous import RecoveryPoint, RecoveryTarget


class _LogOverride(StrEnum):
    log_unsigned = "log_unsigned"


class _MergeOverride(StrEnum):
    log_unsigned = "log_unsigned"
    manifest_unsigned = "manifest_unsigned"


AtOption = Annotated[
    str | None,
    typer.Option(
        "--at", metavar="TIME", help="Point in time, such as 14:09:30, '10m ago' or latest (default zone: local)."
    ),
]
RevisionOption = Annotated[int | None, typer.Option("--revision", metavar="N", help="Point at this etcd revision.")]
BeforeDeletionOption = Annotated[
    str | None,
    typer.Option("--before-deletion", metavar="KIND/NAME", help="Point just before this object was deleted."),
]
AllowUnsignedOption = Annotated[
    list[_LogOverride] | None,
    typer.Option(
        "--allow", metavar="CODE", help="With log_unsigned: read parts of the continuous log that nothing vouches for."
    ),
]
AllowUnsignedMergeOption = Annotated[
    list[_MergeOverride] | None,
    typer.Option(
        "--allow", metavar="CODE", help="With log_unsigned or manifest_unsigned: merge an unsigned log or base."
    ),
]


def recovery_target(
    at: str | None,
    revision: int | None,
    before_deletion: str | None,
    namespace: str | Sequence[str] | None = None,
    *,
    now: datetime,
) -> "RecoveryTarget | None":
    """Return the target that the options name, if any. Raises the same errors as `parse_target`."""
    from holdfast.continuous.rules.targets import parse_target

    return parse_target(at, revision, before_deletion, namespace, now=now, zone=None)


def point_lines(point: "RecoveryPoint") -> list[str]:
    """Describe a point in the local time zone."""
    from holdfast.continuous.rules.targets import describe_point

    return describe_point(point, None)
