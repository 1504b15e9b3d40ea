"""`holdfast cluster discover --gke-admin`: list the clusters that an admin cluster manages, then register them."""

import secrets
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import typer

from holdfast.cli.clusters.schedule_view import schedule_summary
from holdfast.cli.context import Session
from holdfast.cli.dry_run_option import NOTHING_CHANGED
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import console, echo, print_result, table
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.fleet.registry.managed_clusters import ManagedCluster
    from holdfast.models.cluster import ClusterSpec


def discover_managed(
    session: Session, admin: str, schedule: str, folder: Path | None, *, yes: bool, dry_run: bool = False
) -> None:
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.ids import resolve_cluster
    from holdfast.fleet.registry.managed_clusters import find_managed, register_managed
    from holdfast.models.cluster import ScheduleSpec

    spec = session.services.clusters.get(resolve_cluster(session, admin))
    schedule_spec = None if schedule.strip().lower() == "none" else ScheduleSpec.model_validate({"cron": schedule})
    with wait_indicator() as wait:
        clusters = find_managed(session.services, spec, schedule_spec, f"discover-{secrets.token_hex(6)}", wait=wait)
    new = [each for each in clusters if each.state == "new" or (folder and each.state == "incomplete" and each.draft)]
    change = "planned" if new else "none"
    if new and not (yes or dry_run) and session.is_interactive() and not session.as_json:
        echo(console(stderr=True), _view(clusters))
        question = f"{'Write' if folder else 'Register'} {len(new)} of the clusters that {spec.id} manages? Type yes"
        if session.ask(question).strip().lower() != "yes":
            raise RefusedError("discover_declined", "not confirmed: nothing was changed")
        yes = True
    if new and yes and not dry_run:
        save = None if folder is None else partial(_write_file, folder)
        clusters, change = register_managed(session.services, clusters, save=save), "done"
    incomplete = [each for each in clusters if each.state == "incomplete"]
    summaries = {
        "planned": planned_message(dry_run=dry_run),
        "none": "nothing to change" if clusters else f"{spec.id} manages no clusters",
        "done": _done_message(spec, clusters, folder),
    }
    print_result(
        {"admin": spec.id, "change": change, "clusters": clusters},
        lambda: [
            *([_view(clusters), ""] if clusters else []),
            summaries[change],
            *_incomplete_notes(incomplete, folder),
            *_secret_commands(spec, clusters),
        ],
        as_json=session.as_json,
    )
    if any(each.state == "failed" for each in clusters):
        raise typer.Exit(FAILED)


def planned_message(*, dry_run: bool) -> str:
    return NOTHING_CHANGED if dry_run else "nothing was changed; to apply the changes, pass --yes"


def _write_file(folder: Path, cluster: "ManagedCluster") -> None:
    from holdfast.cli.files.spec_folder import write_draft, write_spec

    if cluster.spec is None:
        write_draft(folder, cluster.cluster_id, cluster.draft, cluster.why)
    else:
        write_spec(folder, cluster.spec)


def _done_message(admin: "ClusterSpec", clusters: "Sequence[ManagedCluster]", folder: Path | None) -> str:
    if folder is not None:
        return f"written to {folder}"
    if not any(each.state == "created" for each in clusters):
        return "nothing was registered"
    return (
        f"registered; to back up all of them: holdfast backup run --group {admin.group}"
        if admin.group
        else "registered"
    )


def _secret_commands(admin: "ClusterSpec", clusters: "Sequence[ManagedCluster]") -> "Iterator[str]":
    """Yield the commands that create the missing secrets, without which the clusters cannot be registered."""
    with_etcd_namespace = [
        (each, namespace)
        for each in clusters
        if each.state == "failed" and each.spec and (namespace := each.spec.transport.hosted_namespace)
    ]
    if with_etcd_namespace:
        yield f"Run these commands first, with a control-plane node of {admin.id} as HOST:"
        yield f"  holdfast credentials kubeconfig {admin.id} --ssh HOST"
    for each, namespace in with_etcd_namespace:
        yield f"  holdfast credentials etcd {each.cluster_id} --ssh HOST --namespace {namespace}"


def _incomplete_notes(incomplete: "Sequence[ManagedCluster]", folder: Path | None) -> "Iterator[str]":
    for each in incomplete:
        if each.draft and folder:
            yield f"{folder / each.cluster_id}.yaml is incomplete: its first lines list what is missing"
        elif each.draft:
            yield f"{each.name} has nodes with unknown addresses; to write a draft file, pass --write DIR"
        else:
            yield f"{each.name}: {' '.join(each.why.split())}"


def _view(clusters: "Sequence[ManagedCluster]") -> "RenderableType":

    columns = ("CLUSTER", "STATE", "HOLDFAST ID", "GROUP", "BACKUPS", "NOTE")
    return table(
        columns,
        (
            (
                each.name,
                each.state,
                each.cluster_id,
                (each.spec.group if each.spec else None) or "-",
                _schedule_cell(each.spec) if each.spec else "-",
                each.why if each.state == "failed" else "",
            )
            for each in clusters
        ),
    )


def _schedule_cell(spec: "ClusterSpec") -> str:
    return "with its group" if spec.schedule is None and spec.group else schedule_summary(spec)
