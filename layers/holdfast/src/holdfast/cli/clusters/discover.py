"""`holdfast cluster discover`: list a Rancher server's clusters, then register them."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.discover_managed import discover_managed, planned_message
from holdfast.cli.clusters.eks import ProfileOption, RegionOption, discover_eks
from holdfast.cli.clusters.rancher_sign_in import CaOption, CredentialsOption, sign_in
from holdfast.cli.clusters.schedule_view import schedule_summary
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import console, echo, print_result, spinner, table
from holdfast.common.text.figures import moment, plural
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from datetime import datetime

    from rich.console import RenderableType

    from holdfast.adapters.rancher.base import Rancher
    from holdfast.adapters.rancher.models import SnapshotSettings
    from holdfast.fleet.registry.discover import DiscoveredCluster

DEFAULT_SCHEDULE = "0 */6 * * *"


def discover(
    context: typer.Context,
    rancher: Annotated[
        str, typer.Option("--rancher", metavar="URL", help="Register the clusters of this Rancher server.")
    ] = "",
    gke_admin: Annotated[
        str,
        typer.Option("--gke-admin", metavar="ID", help="Register the user clusters of this GKE on-prem admin cluster."),
    ] = "",
    credentials: CredentialsOption = "",
    ca: CaOption = None,
    schedule: Annotated[
        str,
        typer.Option("--schedule", metavar="CRON", help='Backup schedule (UTC) for new clusters, or "none".'),
    ] = DEFAULT_SCHEDULE,
    adopt: Annotated[
        bool,
        typer.Option("--adopt", help="Create backups from the clusters' own snapshots instead of taking new ones."),
    ] = False,
    image: Annotated[
        str,
        typer.Option(
            "--image", metavar="IMAGE", help="Image for the privileged pods on the nodes; needs sh and chroot."
        ),
    ] = "",
    write: Annotated[
        Path | None,
        typer.Option(
            "--write", metavar="DIR", help="Write cluster files to this directory instead of registering the clusters."
        ),
    ] = None,
    renew_token: Annotated[
        bool,
        typer.Option("--renew-token", help="Also update the stored Rancher token and address of registered clusters."),
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
    dry_run: DryRunOption = False,
    eks: Annotated[
        bool, typer.Option("--eks", help="Register the Amazon EKS clusters of an account and region.")
    ] = False,
    eks_region: RegionOption = "",
    eks_profile: ProfileOption = "",
) -> None:
    """Register all clusters of a Rancher server, a GKE on-prem admin cluster or Amazon EKS.

    Lists the clusters and asks for confirmation. Clusters that are already registered are left unchanged.
    """
    from holdfast.cli.files.spec_folder import specs_in, write_spec
    from holdfast.fleet.registry.discover import discover_rancher, register

    session = session_of(context)
    session.creates_folder = not dry_run
    if sum(map(bool, (rancher, gke_admin, eks))) != 1:
        raise typer.BadParameter("pass --rancher URL, or --gke-admin ID, or --eks")
    if (eks_region or eks_profile) and not eks:
        raise typer.BadParameter("--eks-region and --eks-profile need --eks")
    if eks:
        _warn_ignored(credentials=credentials, ca=ca, adopt=adopt, image=image, renew_token=renew_token)
        settings = spec_fields_from_options(schedule, "", adopt=False)
        discover_eks(session, eks_region, eks_profile, settings, write, yes=yes, dry_run=dry_run)
        return
    settings = spec_fields_from_options(schedule, image, adopt=adopt)
    if gke_admin:
        _warn_ignored(credentials=credentials, ca=ca, adopt=adopt, image=image, renew_token=renew_token)
        discover_managed(session, gke_admin, schedule, write, yes=yes, dry_run=dry_run)
        return
    server = sign_in(session, rancher, credentials, ca)
    with spinner(f"reading the clusters of {server.url}"):
        files = None if write is None else tuple(specs_in(write))
        clusters = discover_rancher(session.services, server, settings, files=files)
    to_change = [each for each in clusters if each.state == "new" or (renew_token and each.key == "other")]
    change, expires = "planned" if to_change else "none", server.token_expires()
    prompted = bool(to_change) and not (yes or dry_run) and session.is_interactive() and not session.as_json
    if prompted:
        _confirm(session, server, clusters, to_change, write)
    if to_change and (yes or prompted) and not dry_run:
        writer = session.secret_writer()
        save = None if write is None else lambda spec: write_spec(write, spec)
        clusters = register(session.services, writer, server, clusters, renew=renew_token, save=save)
        change = "done"
    # The prompt already showed the table.
    listed = [each for each in clusters if each.state == "failed"] if prompted else clusters
    print_result(
        {"rancher": {"url": server.url, "token_expires": expires}, "change": change, "clusters": clusters},
        lambda: [*_view(listed), *_summary(clusters, change, write, expires, dry_run=dry_run)],
        as_json=session.as_json,
    )
    if any(each.state == "failed" for each in clusters):
        raise typer.Exit(FAILED)


def _warn_ignored(**rancher_options: object) -> None:
    ignored = [f"--{name.replace('_', '-')}" for name, value in rancher_options.items() if value]
    if ignored:
        typer.echo(f"warning: ignoring options that apply only with --rancher: {', '.join(ignored)}", err=True)


def spec_fields_from_options(schedule: str, image: str, *, adopt: bool) -> dict[str, object]:
    """Validate the options, and return them as fields for new specs. Call this before any prompt or request."""
    from pydantic import TypeAdapter, ValidationError

    from holdfast.common.schedules.schedule import cron_expression
    from holdfast.models.cluster import ImageName

    settings: dict[str, object] = {"transport": {"image": image}} if image else {}
    try:
        TypeAdapter(ImageName).validate_python(image or "busybox")
    except ValidationError:
        raise typer.BadParameter(f"--image {image[:100]!r} is not a valid image name") from None
    if schedule.strip().lower() != "none":
        cron_expression(schedule)
        settings["schedule"] = {"cron": schedule, "adopt": adopt}
    return settings


def _confirm(
    session: Session,
    rancher: "Rancher",
    clusters: "Sequence[DiscoveredCluster]",
    to_change: "Sequence[DiscoveredCluster]",
    folder: Path | None,
) -> None:
    """Show the clusters and prompt for confirmation. Raises RefusedError `discover_declined`."""
    screen = console(stderr=True)
    for part in _view(clusters):
        echo(screen, part)
    new = [each for each in to_change if each.state == "new"]
    parts = [f"write {_cluster_count(new)} to {folder}" if folder else f"register {_cluster_count(new)}"] if new else []
    if len(to_change) > len(new):
        parts.append(f"store this token for {_cluster_count([each for each in to_change if each not in new])}")
    if session.ask(f"From {rancher.url}, {' and '.join(parts)}? Type yes").strip().lower() != "yes":
        raise RefusedError("discover_declined", "not confirmed: nothing was changed")


def _cluster_count(clusters: "Sequence[DiscoveredCluster]") -> str:
    return plural(len(clusters), "cluster")


def _view(clusters: "Sequence[DiscoveredCluster]") -> "Iterator[RenderableType]":
    if clusters:
        columns = (
            "IN RANCHER",
            "STATE",
            "HOLDFAST ID",
            "KUBERNETES",
            "RANCHER'S SNAPSHOTS",
            "BACKUPS",
            "NOTE",
        )
        yield table(columns, map(_row, clusters), drop=("RANCHER'S SNAPSHOTS", "KUBERNETES", "BACKUPS"))
        yield ""


def _row(cluster: "DiscoveredCluster") -> tuple[str, ...]:
    from holdfast.catalogue.rules.retention import summarize_retention

    spec = cluster.spec
    kind = " ".join(each for each in (cluster.distribution, cluster.version, cluster.origin) if each)
    adopted = "adopts snapshots, " if spec and spec.schedule and spec.schedule.adopt else ""
    backups = f"{adopted}{schedule_summary(spec)}; keeps {summarize_retention(spec.retention)}" if spec else "-"
    mismatch = "its secret contains a different token or Rancher address" if cluster.key == "other" else ""
    remark = "; ".join(each for each in (cluster.why, mismatch) if each)
    return (
        cluster.name,
        cluster.state,
        cluster.cluster_id or "-",
        kind or "-",
        _snapshot_summary(cluster.own_snapshots),
        backups,
        remark,
    )


def _snapshot_summary(snapshots: "SnapshotSettings | None") -> str:
    if snapshots is None:
        return "-"
    return f"{snapshots.schedule}; keeps {snapshots.keeps}, {snapshots.place}" if snapshots.schedule else "none"


def _summary(
    clusters: "Sequence[DiscoveredCluster]",
    change: str,
    folder: Path | None,
    expires: "datetime | None",
    *,
    dry_run: bool,
) -> Iterator[str]:
    created = [each for each in clusters if each.state == "created"]
    if not clusters:
        yield "no Rancher clusters are visible to this user"
    elif change == "planned":
        yield planned_message(dry_run=dry_run)
    elif change == "none":
        yield "nothing to change"
    elif folder is not None and created:
        yield (
            f"{_cluster_count(created)} written; to register one: holdfast cluster apply -f "
            f"{folder}/{created[0].cluster_id}.yaml"
        )
    elif created:
        yield f"{_cluster_count(created)} registered; to check one: holdfast cluster check {created[0].cluster_id}"
    if expires is not None:
        yield (f"The token expires on {moment(expires)}, and backups will then fail. Replace it with --renew-token.")
