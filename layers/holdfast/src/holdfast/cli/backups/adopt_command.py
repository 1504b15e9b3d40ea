"""`holdfast backup adopt`: create backups from a cluster's own snapshots."""

import secrets
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import Session, session_of
from holdfast.cli.output.render import print_result, table
from holdfast.common.text.figures import human_bytes, moment

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.backup.adoption import ListedSnapshot


def adopt(
    context: typer.Context,
    cluster: ClusterArgument,
    snapshot: Annotated[
        str | None,
        typer.Argument(metavar="SNAPSHOT", help="Snapshot name, as shown by --list (default: latest)."),
    ] = None,
    listed: Annotated[
        bool, typer.Option("--list", help="List the cluster's own snapshots, and which of them were already adopted.")
    ] = False,
    wait: Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")] = False,
) -> None:
    """Create a backup from a snapshot that the cluster took itself.

    Works even if the cluster is down. The backup keeps the snapshot's timestamp.
    """
    from holdfast.backup.start_backup import start_adoption
    from holdfast.catalogue.short_ids import LATEST
    from holdfast.cli.backups.run_commands import watch_backup

    session = session_of(context)
    if listed:
        if snapshot or wait:
            context.fail("--list takes neither SNAPSHOT nor --wait")
        _list(session, cluster)
        return
    snapshot_name = None if snapshot == LATEST else snapshot
    started = start_adoption(session.services, cluster, secrets.token_hex(8), snapshot_name)
    if wait:
        watch_backup(session, cluster, started.run_id, just_started=True)
        return
    print_result(
        {"started": started},
        lambda: [f"run {started.run_id} has started; to follow it: holdfast run watch {started.run_id}"],
        as_json=session.as_json,
    )


def _list(session: Session, cluster: str) -> None:
    from holdfast.backup.adoption import list_adoption_candidates
    from holdfast.cli.clusters.check_view import wait_indicator

    with wait_indicator() as wait:
        snapshots = list_adoption_candidates(session.services, cluster, f"look-{secrets.token_hex(6)}", wait=wait)
    print_result(
        {"own_snapshots": snapshots},
        lambda: [_table(snapshots) if snapshots else f"{cluster} has no snapshots of its own"],
        as_json=session.as_json,
    )


def _table(snapshots: "list[ListedSnapshot]") -> "RenderableType":
    rows = (
        (
            each.name,
            moment(each.taken_at),
            each.node or "the cluster's bucket",
            human_bytes(each.size),
            f"not usable: {each.problem}" if each.problem else each.backup,
        )
        for each in snapshots
    )
    return table(("SNAPSHOT", "TAKEN", "WHERE", "SIZE", "BACKUP"), rows, right=("SIZE",), drop=("TAKEN", "SIZE"))
