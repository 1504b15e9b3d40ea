"""`holdfast backup list`, `recent` and `index`: list backups, and rebuild the catalogue."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import OptionalCluster, resolve_cluster
from holdfast.cli.output.render import console, echo, print_result, table
from holdfast.common.text.figures import age, human_bytes, moment, plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.catalogue.catalog_index import RebuildResult
    from holdfast.catalogue.listing import Listing
    from holdfast.cli.output.table import FittedTable
    from holdfast.models.backup import BackupEntry, Manifest
    from holdfast.objects.indexing import IndexingResult

# How many backups `backup recent` shows by default, across all clusters.
RECENT_LIMIT = 100
_STYLES = {"verified": "green", "damaged": "bold red"}


ObjectsOption = Annotated[
    bool,
    typer.Option("--objects", help="Scan the bucket instead of the catalogue; also shows incomplete backups."),
]


def list_cluster_backups(
    context: typer.Context,
    cluster: OptionalCluster = None,
    objects: ObjectsOption = False,
    limit: Annotated[
        int | None,
        typer.Option(metavar="N", min=1, help="Show only the newest N backups (default: all of a cluster, or 100)."),
    ] = None,
) -> None:
    """List the backups of one or all clusters, newest first."""
    from holdfast.catalogue.listing import backups_of

    if not cluster:
        recent_backups(context, objects, limit or RECENT_LIMIT)
        return
    session = session_of(context)
    _print_listing(session, backups_of(session.services, resolve_cluster(session, cluster), scan_bucket=objects), limit)


def recent_backups(
    context: typer.Context,
    objects: ObjectsOption = False,
    limit: Annotated[int, typer.Option(metavar="N", min=1, help="Show only the newest N backups.")] = RECENT_LIMIT,
) -> None:
    """List the newest backups of all clusters."""
    from holdfast.catalogue.listing import Listing, backups_of_all
    from holdfast.cli.clusters.lost import lost_note

    session = session_of(context)
    listing = backups_of_all(session.services, scan_bucket=objects)
    specs, unreadable = session.services.clusters.readable()
    if note := lost_note(session.services, {*(spec.id for spec in specs), *unreadable})[1]:
        listing = Listing(listing.entries, [*listing.notes, note], "no registered cluster has a backup")
    _print_listing(session, listing, limit, with_cluster=True)


def _print_listing(session: Session, listing: "Listing", limit: int | None, *, with_cluster: bool = False) -> None:
    entries = listing.entries[:limit]
    notes = [*listing.notes]
    if len(entries) < len(listing.entries):
        hidden, total = len(listing.entries) - len(entries), len(listing.entries)
        notes.append(f"{plural(hidden, 'older backup')} not shown; to show all: --limit {total}")
    now = session.services.clock()
    print_result(
        {"backups": entries, "notes": notes},
        lambda: [
            backup_table(entries, now, with_cluster=with_cluster) if entries else listing.empty_message,
            *(f"note: {note}" for note in notes),
        ],
        as_json=session.as_json,
    )


def backup_table(
    entries: "Sequence[BackupEntry]", now: datetime | None = None, *, with_cluster: bool = False
) -> "FittedTable":
    """Return a table of backups, with their ages if `now` is set."""
    from rich.text import Text

    has_names = any(entry.name for entry in entries)
    rows = (
        (
            *((entry.cluster_id,) if with_cluster else ()),
            entry.backup_id,
            *((entry.name,) if has_names else ()),
            moment(entry.taken_at),
            *((age(max(0, round((now - entry.taken_at).total_seconds()))),) if now else ()),
            entry.kind,
            Text(_state(entry), style=_style(entry)),
            human_bytes(entry.raw_size) if entry.raw_size else "-",
            human_bytes(entry.size),
            "held" if entry.held else "",
            f"{entry.live_keys:,}" if entry.live_keys else "-",
            entry.resources or "-",
            "accepted" if entry.accepted else "",
        )
        for entry in entries
    )
    ages = ("AGE",) if now else ()
    wide = ("KEYS", "RESOURCES", "CONTENT")
    columns = (
        "BACKUP",
        *(("NAME",) if has_names else ()),
        "TAKEN",
        *ages,
        "KIND",
        "STATE",
        "DATABASE",
        "STORED",
        "HOLD",
        *wide,
    )
    return table(
        ("CLUSTER", *columns) if with_cluster else columns,
        rows,
        right=("AGE", "DATABASE", "STORED", "KEYS"),
        drop=("TAKEN", "STORED", "KIND", "HOLD"),
        wide=wide,
    )


def _state(entry: "BackupEntry") -> str:
    from holdfast.catalogue.rules.assessment import describe_state
    from holdfast.models.base import is_merged

    return describe_state(entry) + ", merged" * is_merged(entry.backup_id) + ", possibly dirty" * entry.possibly_dirty


def _style(entry: "BackupEntry") -> str:
    if entry.failed_drill or any(doubt.code == "data_loss" for doubt in entry.doubts):
        return _STYLES["damaged"]
    return "yellow" if entry.doubts and entry.state != "damaged" else _STYLES.get(entry.state, "yellow")


def index_backups(
    context: typer.Context,
    cluster: ClusterArgument,
    objects: Annotated[bool, typer.Option("--objects/--no-objects", help="Also create missing object indexes.")] = True,
) -> None:
    """Rebuild a cluster's backup catalogue, and index the Kubernetes objects in its backups.

    Verified backups without an object index are downloaded to $TMPDIR. No backups are removed.
    """
    from tempfile import gettempdir

    from holdfast.catalogue.catalog import list_backups
    from holdfast.catalogue.catalog_index import rebuild_catalog
    from holdfast.catalogue.damage import report_indexed_damage
    from holdfast.catalogue.evidence import carry_over_markers
    from holdfast.objects import indexing
    from holdfast.restore.records.markers import rebuild_restore_markers

    def announce(manifest: "Manifest") -> None:
        echo(console(stderr=True), f"indexing {manifest.backup_id} ({human_bytes(manifest.snapshot.size)})")

    session = session_of(context)
    # Restores go first, or the backups that they undid would be listed as a loss of data.
    restores = rebuild_restore_markers(session.services, cluster)
    changes = rebuild_catalog(session.services, cluster)
    entries = list_backups(session.services.reader, cluster, merged=True)
    report_indexed_damage(session.services, entries)
    repairs = [
        *(f"the restore {run}: written to the catalogue" for run in restores),
        *(
            f"{backup}: its markers are now stored with the backup"
            for backup in carry_over_markers(session.services, entries)
        ),
    ]
    if not (changes.written or changes.removed or changes.unreadable):
        session.services.clusters.get(cluster)  # raises `cluster_unknown`
    unreadable = [{"backup_id": backup, "code": code} for backup, code in changes.unreadable]
    indexed = indexing.IndexingResult()
    if objects:
        indexed = indexing.index_backups(session.services, cluster, Path(gettempdir()), announce)
    print_result(
        {"written": changes.written, "gone": changes.removed, "unreadable": unreadable, "objects": indexed},
        lambda: _index_view(cluster, changes, indexed, repairs),
        as_json=session.as_json,
    )


def _index_view(
    cluster: str, changes: "RebuildResult", objects: "IndexingResult", repairs: list[str]
) -> "Iterator[RenderableType]":
    yield from repairs
    if not (changes.written or changes.removed or changes.unreadable or repairs):
        yield f"the catalogue of {cluster} is up to date"
    for entry in changes.written:
        yield f"{entry.backup_id} is {entry.state}: written to the catalogue"
    for backup in changes.removed:
        yield f"{backup} no longer exists: removed from the catalogue"
    for backup, code in changes.unreadable:
        yield f"{backup} could not be read, so its entry is unchanged: {code}"
    for backup in objects.indexed:
        yield f"{backup}: objects indexed"
    for backup, code in objects.failed.items():
        yield f"warning: the objects of {backup} were not indexed: holdfast explain {code}"
