"""`holdfast backup hold` and `unhold`. Also renders the holds and locks for `backup show`."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_backup
from holdfast.cli.output.render import console, echo, print_result, table
from holdfast.common.text.command_lines import as_prose
from holdfast.common.text.figures import moment, plural
from holdfast.errors import InvalidInputError

if TYPE_CHECKING:
    from holdfast.adapters.storage.base import LockState
    from holdfast.catalogue.holds import HoldResult, ObjectLockStatus
    from holdfast.cli.output.table import FittedTable
    from holdfast.models.backup import Hold

BackupIdArgument = Annotated[
    str, typer.Argument(metavar="BACKUP", help="Backup name or id (or its prefix or last 6 characters).")
]


def hold_backup(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: Annotated[
        str,
        typer.Argument(
            metavar="BACKUP",
            help='Backup id (or its prefix or last 6 characters), or "latest" for the newest good backup.',
        ),
    ],
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Reason for the hold, shown with the backup.")] = "",
) -> None:
    """Protect a backup from deletion.

    Retention never removes a held backup. If the buckets have Object Lock, legal holds also block manual deletion.
    """
    from holdfast.catalogue.holds import hold

    session = session_of(context)
    backup = resolve_backup(session, cluster, backup, mutating=True)
    outcome = hold(session.services, cluster, backup, reason=reason)
    if outcome.existing_hold is not None:
        echo(console(stderr=True), f"note: {backup} was already held {hold_line(outcome.existing_hold)}")
        if reason not in ("", outcome.existing_hold.reason):
            release = f"holdfast backup unhold {cluster} {backup}"
            echo(
                console(stderr=True),
                f"note: the reason was not changed; to change it, hold the backup again after: {release}",
            )
    print_result(
        {"held": backup, **_affected_objects(outcome)},
        lambda: [
            f"{backup} is held: retention keeps it, with legal holds on {_object_count(outcome)}",
            *(
                f"note: the {bucket} bucket has no Object Lock: users with permission can still delete the objects"
                for bucket in outcome.without_lock
            ),
        ],
        as_json=session.as_json,
    )


def unhold_backup(context: typer.Context, cluster: ClusterArgument, backup: BackupIdArgument) -> None:
    """Release the hold on a backup. Retention may then remove it."""
    from holdfast.catalogue.holds import unhold
    from holdfast.catalogue.short_ids import LATEST, resolve_backup_id

    session = session_of(context)
    if backup == LATEST:
        raise InvalidInputError(
            "backup_id_invalid",
            'unhold needs a backup id: "latest" may now refer to a newer backup than the one that was held',
            hint=f"to see which backups are held: holdfast backup list {cluster}",
        )

    def refuse_namesakes(older: Sequence[str]) -> None:
        raise InvalidInputError(
            "id_ambiguous",
            f'unhold needs a backup id: {len(older) + 1} backups have the name "{backup}"',
            hint=f"to see which backups are held: holdfast backup list {cluster}",
        )

    resolve_backup_id(session.services, cluster, backup, on_namesakes=refuse_namesakes)
    backup = resolve_backup(session, cluster, backup, mutating=True)
    outcome = unhold(session.services, cluster, backup)
    print_result(
        {"released": backup, **_affected_objects(outcome)},
        lambda: [
            f"{backup} is released: retention may remove it again; legal holds were cleared on {_object_count(outcome)}"
        ],
        as_json=session.as_json,
    )


def _affected_objects(outcome: "HoldResult") -> dict[str, Any]:
    objects = [{"bucket": bucket, "key": key} for bucket, key in outcome.objects]
    return {"objects": objects, "without_object_lock": outcome.without_lock}


def _object_count(outcome: "HoldResult") -> str:
    return plural(len(outcome.objects), "object")


def hold_line(hold: "Hold | None") -> str:
    if hold is None:
        return "no"
    who = f"by {hold.held_by}" if hold.held_by else "by a hold marker that was not written by `holdfast backup hold`"
    when = f" since {moment(hold.held_at)}" if hold.held_at else ""
    return f"{who}{when}{f': {as_prose(hold.reason)}' if hold.reason else ''}"


def locks_as_json(locks: "Sequence[ObjectLockStatus]") -> list[dict[str, Any]]:
    """Return the locks as JSON values; `mode`, `until` and `held` are null if the caller may not read them."""
    return [
        {
            "bucket": each.bucket,
            "key": each.key,
            "mode": each.state.mode if each.state else None,
            "until": each.state.until if each.state else None,
            "held": each.state.held if each.state else None,
        }
        for each in locks
    ]


def lock_table(locks: "Sequence[ObjectLockStatus]") -> "FittedTable":
    rows = ((each.bucket, each.key, *_cells(each.state)) for each in locks)
    return table(("BUCKET", "OBJECT", "LOCKED UNTIL", "HELD"), rows)


def _cells(state: "LockState | None") -> Iterator[str]:
    if state is None:
        yield from ("access denied", "")
        return
    yield f"{moment(state.until)}, {state.mode}" if state.until else "-"
    yield "yes" if state.held else "-"
