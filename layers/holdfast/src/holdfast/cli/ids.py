"""Resolve abbreviated ids (catalogue/short_ids.py). Commands that change something print the full id."""

from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.output.render import console, echo

if TYPE_CHECKING:
    from collections.abc import Sequence

    from holdfast.catalogue.rules.assessment import Latest
    from holdfast.cli.context import Session

OptionalCluster = Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id (default: all clusters).")]
GroupOption = Annotated[
    str | None, typer.Option("--group", metavar="GROUP", help="Select all clusters in this group. Repeatable.")
]


def resolve_cluster(session: "Session", typed: str) -> str:
    """Resolve a cluster id for read-only commands. Commands that change something require the full id."""
    from holdfast.catalogue.short_ids import resolve_cluster_id

    return resolve_cluster_id(session.services, typed)


def resolve_backup(
    session: "Session", cluster: str, typed: str, *, mutating: bool = False, newest: bool = False
) -> str:
    """Resolve a backup id like `resolve_backup_id`. If `mutating` is set, also print the full id of a short one."""
    from holdfast.catalogue.short_ids import resolve_backup_id

    def note_newer(newer: str) -> None:
        echo(
            console(stderr=True),
            f"note: {newer} is newer and may be intact; to check it: holdfast backup verify {cluster} {newer}",
        )

    def note_namesakes(older: "Sequence[str]") -> None:
        text = f'"{typed}" is the newest of {len(older) + 1} backups with that name; the previous one is {older[0]}'
        echo(console(stderr=True), f"note: {text}")

    backup_id = resolve_backup_id(
        session.services,
        cluster,
        typed,
        on_doubtful=note_newer,
        on_latest=_note_doubts,
        newest=newest,
        on_namesakes=note_namesakes,
    )
    if mutating and backup_id != typed:
        echo(console(stderr=True), f'"{typed}" resolves to backup {backup_id} of {cluster}')
    return backup_id


def _note_doubts(latest: "Latest") -> None:
    """Say so if `latest` is not the newest backup, or is only the best of doubted ones."""
    if latest.chosen is None:
        return
    if latest.chosen.objection:
        echo(console(stderr=True), f"warning: no backup is good; {latest.chosen.backup_id} {latest.chosen.objection}")
    if shrunk := next((each for each in latest.chosen.doubts if each.code == "shrunk"), None):
        echo(console(stderr=True), f'note: "latest" {shrunk.text}')
    if newer := [each for each in latest.passed_over if not each.has("not_verified")]:
        more = f" and {len(newer) - 1} more" if newer[1:] else ""
        text = f'note: "latest" passes over {newer[0].backup_id}{more}: {"the first" if more else "it"}'
        echo(console(stderr=True), f"{text} {newer[0].objection}")


def resolve_run(
    session: "Session", typed: str, cluster: str | None = None, *, skip_backups: bool = False, mutating: bool = False
) -> tuple[str, str]:
    """Return the cluster and id of a run.

    Commands that change something set `mutating`, which prints the full id if it was abbreviated. If `skip_backups` is
    set, "latest" ignores backup runs.
    """
    from holdfast.catalogue.short_ids import resolve_run_id

    resolved = resolve_run_id(session.services, typed, cluster, restores=skip_backups, mutating=mutating)
    if mutating and resolved[1] != typed:
        echo(console(stderr=True), f'"{typed}" resolves to run {resolved[1]}')
    return resolved


def selected_clusters(
    context: typer.Context, session: "Session", cluster: str | None, group: str | None
) -> list[str] | None:
    """Return the clusters selected by id or group. None means all clusters."""
    if cluster and group:
        context.fail("pass either a cluster id or --group")
    if group:
        from holdfast.backup.fleet_backup import clusters_in_group

        return list(clusters_in_group(session.services, group))
    return [resolve_cluster(session, cluster)] if cluster else None
