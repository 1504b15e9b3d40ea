"""Accept a point of the continuous log in place of a command's BACKUP argument."""

import re
import secrets
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import resolve_backup
from holdfast.cli.output.render import console, echo, spinner
from holdfast.cli.target_options import point_lines, recovery_target

if TYPE_CHECKING:
    from holdfast.models.continuous import RecoveryPoint, RecoveryTarget

BackupOrPoint = Annotated[
    str | None,
    typer.Argument(
        metavar="BACKUP",
        help='Backup name or id (or its prefix or last 6 characters), or "latest"; omit it for a point such as --at.',
    ),
]
_BACKUP = re.compile(r"latest|[0-9]{8}T.*|[0-9a-f]{6}", re.IGNORECASE)
_EITHER = "pass either BACKUP or one of --at, --revision and --before-deletion"


def target_of(
    context: typer.Context,
    at: str | None,
    revision: int | None,
    before_deletion: str | None,
    namespace: str | Sequence[str] | None = None,
) -> "RecoveryTarget | None":
    """Return the target that the options name. Without one, this does not connect to the installation."""
    if (at, revision, before_deletion) == (None, None, None):
        return None
    return recovery_target(at, revision, before_deletion, namespace, now=session_of(context).services.clock())


def split_arguments(
    context: typer.Context, target: "RecoveryTarget | None", *arguments: str | None, at_most: int | None = None
) -> "tuple[str | RecoveryTarget, list[str]]":
    """Return the backup or target, and the arguments after it. A target takes the place of the first argument."""
    given = [each for each in arguments if each is not None]
    if target is None:
        if not given:
            context.fail("Missing argument 'BACKUP'.")
        return given[0], given[1:]
    if len(given) > at_most if at_most is not None else given and _BACKUP.fullmatch(given[0].strip()):
        context.fail(_EITHER)
    return target, given


def readable_backup(
    session: Session,
    cluster: str,
    source: "str | RecoveryTarget",
    allow: Sequence[str] | None = None,
    *,
    reads_wal: bool = True,
) -> "tuple[str, RecoveryPoint | None]":
    """Return the backup to read. For a point that has no backup yet, return its base and the point."""
    if isinstance(source, str):
        return resolve_backup(session, cluster, source), None
    return backup_to_read(session, find_and_show(session, cluster, source, allow, reads_wal=reads_wal), allow)


def find_and_show(
    session: Session, cluster: str, target: "RecoveryTarget", allow: Sequence[str] | None, *, reads_wal: bool = True
) -> "RecoveryPoint":
    """Find a point in the continuous log or a member's write-ahead log, and describe it on stderr."""
    from holdfast.continuous.merged import await_point
    from holdfast.continuous.points import SAME_COMMAND
    from holdfast.continuous.rules.merges import merge_overrides
    from holdfast.restore.source.wal_reading import find_wal_point

    services, allowed = session.services, merge_overrides(map(str, allow or ()))
    with spinner("finding the point in the log"):
        replayed = find_wal_point(services, cluster, target, session.sleep, allowed) if reads_wal else None
        point = replayed or await_point(
            services, cluster, target, sleep=session.sleep, allow=allowed, command=SAME_COMMAND
        )
    _show(point)
    return point


def backup_to_read(
    session: Session, point: "RecoveryPoint", allow: Sequence[str] | None
) -> "tuple[str, RecoveryPoint | None]":
    """Return the point's backup, or else its base and the point."""
    from holdfast.continuous.merged import backup_of_point
    from holdfast.continuous.rules.merges import merge_overrides

    backup, exists = backup_of_point(session.services.reader, point, merge_overrides(map(str, allow or ())))
    return (backup, None) if exists else (point.base, point)


def stored_backup(
    session: Session,
    cluster: str,
    source: "str | RecoveryTarget",
    *,
    mutating: bool = False,
    allow: Sequence[str] | None = None,
) -> str:
    """Return a backup's full id. A point is merged into a backup first, unless it already has one."""
    if isinstance(source, str):
        return resolve_backup(session, cluster, source, mutating=mutating)
    from holdfast.continuous.merge_runs import merge_point

    seed, codes = secrets.token_hex(8), [str(each) for each in allow or ()]
    with spinner("merging the point into a backup"):
        merged = merge_point(session.services, cluster, source, seed, sleep=session.sleep, allow=codes)
    _show(merged.point)
    echo(console(stderr=True), f"Merged: backup {merged.backup_id}")
    return merged.backup_id


def _show(point: "RecoveryPoint") -> None:
    for line in point_lines(point):
        echo(console(stderr=True), line)
