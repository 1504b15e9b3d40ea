"""`holdfast snapshot salvage`: rebuild a snapshot from the data directories of members that no longer start."""

import shlex
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.objects.options import EncryptionConfigOption, load_keyring
from holdfast.cli.output.render import console, echo, key_value_table, print_result
from holdfast.cli.target_options import AtOption, BeforeDeletionOption, RevisionOption, recovery_target
from holdfast.cli.usage.windows import require_posix
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.snapshots.salvage_manifests import Manifests
    from holdfast.continuous.history_points import HistoryPoint
    from holdfast.models.continuous import RecoveryTarget
    from holdfast.models.salvage import SalvageReport


def salvage(
    context: typer.Context,
    folders: Annotated[
        list[Path],
        typer.Argument(metavar="FOLDER...", help="Stopped members' data directories, or tar or zip archives of them."),
    ],
    out: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Snapshot file to write; required without --list.")
    ] = None,
    base: Annotated[
        Path | None,
        typer.Option(metavar="SNAPSHOT", help="Newest snapshot of the cluster, in case no member's database is sound."),
    ] = None,
    best_effort: Annotated[
        bool,
        typer.Option(
            "--best-effort",
            help="Rescue what is left of damaged databases, even if objects may be missing, outdated or revived.",
        ),
    ] = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    list_only: Annotated[bool, typer.Option("--list", help="Only list what was deleted or overwritten.")] = False,
    limit: Annotated[
        int, typer.Option(metavar="N", min=1, max=1000, help="With --list, show at most N incidents.")
    ] = 20,
    overwrite: Annotated[
        bool, typer.Option("--overwrite", help="With a point, also revert the existing objects of the next incident.")
    ] = False,
    next_incident: Annotated[
        bool, typer.Option("--next-incident", help="With a point, leave out the deletions of later incidents.")
    ] = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Rebuild etcd's last state from its write-ahead log, and write it as a snapshot.

    Needs no AWS account, and never changes the folders. Without --best-effort, only an exact state is written.
    For an earlier point, pass a copy of member/wal and --base, or a snapshot from before etcd's next compaction.
    A point comes with manifests of the deleted objects.
    """
    require_posix("a salvage")
    from holdfast.backup.data_folders import salvage_folders
    from holdfast.backup.download import write_database

    target, as_json = recovery_target(at, revision, before_deletion, now=datetime.now(UTC)), session_of(context).as_json
    if next_incident and (target is None or target.newest):
        context.fail("--next-incident needs --at, --revision or --before-deletion")
    if list_only:
        if out or target or best_effort or overwrite:
            context.fail("--list cannot be combined with --out, --best-effort, --overwrite or a point")
        _list_incidents(folders, base, encryption_config, limit, as_json=as_json)
        return
    if out is None:
        context.fail("Missing option '--out'.")
    if out.exists() or out.is_symlink():
        raise RefusedError("file_exists", f"{out} already exists", hint="Name a new file with --out.")
    if target and not target.newest:
        if best_effort:
            context.fail("a point is always exact, so it cannot be combined with --best-effort")
        _salvage_point(
            folders,
            base,
            out,
            target,
            encryption_config,
            overwrite=overwrite,
            next_incident=next_incident,
            as_json=as_json,
        )
        return
    if overwrite or encryption_config:
        context.fail("--overwrite and --encryption-config need --at, --revision or --before-deletion")
    with salvage_folders(folders, base, best_effort=best_effort, on_progress=_progress_printer()) as salvaged:
        write_database(out, salvaged.pages)
    result = {"file": str(out), "salvage": salvaged.report}
    print_result(result, lambda: _report(out, salvaged.report, best_effort=best_effort), as_json=as_json)


def _list_incidents(paths: list[Path], base: Path | None, keys: Path | None, limit: int, *, as_json: bool) -> None:
    from holdfast.cli.overview.incident_view import incident_lines
    from holdfast.continuous.rules.incident_text import salvage_command
    from holdfast.continuous.rules.incidents import Incident
    from holdfast.continuous.salvaged_points import salvage_incidents

    options = (*(("--base", base) if base else ()), *(("--encryption-config", keys) if keys else ()))
    inputs = shlex.join(map(str, (*paths, *options)))

    def command(incident: Incident) -> str:
        # A superseded deletion is named by its revision, which alone would select all later deletions too.
        return salvage_command(inputs, incident) + (" --next-incident" if incident.is_superseded else "")

    report = salvage_incidents(paths, base, command, limit=limit)
    print_result({"changes": report}, lambda: incident_lines(report), as_json=as_json)


def _salvage_point(
    paths: list[Path],
    base: Path | None,
    out: Path,
    target: "RecoveryTarget",
    keys: Path | None,
    *,
    overwrite: bool,
    next_incident: bool,
    as_json: bool,
) -> None:
    from holdfast.backup.download import write_database
    from holdfast.cli.snapshots.salvage_manifests import write_manifests
    from holdfast.continuous.salvaged_points import salvage_history

    keyring = load_keyring(keys)
    with salvage_history(paths, base, target) as (point, history):
        write_database(out, history.pages(point.revision))
        manifests = write_manifests(
            out,
            point,
            history,
            keyring,
            overwrite=overwrite,
            next_incident=next_incident,
            named=target.before_deletion or "",
        )
    at = f"{point.at:%Y-%m-%dT%H:%M:%SZ}" if point.at else None
    result = {"file": str(out), "point": {"revision": point.revision, "at": at, "notes": point.notes}}
    print_result({**result, "manifests": manifests}, lambda: _point_report(out, point, manifests), as_json=as_json)


def _point_report(out: Path, point: "HistoryPoint", manifests: "Manifests") -> "Iterator[RenderableType]":
    from holdfast.cli.snapshots.salvage_manifests import manifest_lines
    from holdfast.common.text.safe_text import one_line
    from holdfast.common.times import format_time
    from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

    yield f"wrote {out}, at revision {point.revision}" + (f" of {format_time(point.at, None)}" if point.at else "")
    avoided = (("avoids", f"revision {each.revision}  {each.action} {each.subject}") for each in point.next_changes)
    lines = (*avoided, *(("note", each) for each in point.notes))
    yield key_value_table([(label, one_line(text)) for label, text in lines])
    yield from manifest_lines(manifests)
    yield "To take the whole cluster back to this point instead:"
    yield from _restore_steps(out, MIN_REVISION_BUMP)


def _progress_printer() -> Callable[[str, float], None]:
    shown: dict[str, int] = {}

    def show(step: str, done: float) -> None:
        percent = int(done * 10) * 10
        if percent > shown.get(step, 0):
            shown[step] = percent
            echo(console(stderr=True), f"{step}: {percent} %")

    return show


def _report(out: Path, report: "SalvageReport", *, best_effort: bool = False) -> "Iterator[RenderableType]":
    from holdfast.formats.wal.report_text import salvage_doubts, salvage_loss, salvage_source
    from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

    yield f"wrote {out}, at revision {report.revision}"
    lines = [("source", salvage_source(report)), ("lost", salvage_loss(report)), *salvage_doubts(report)]
    yield key_value_table([*lines, *(("not used", each) for each in report.unused)])
    if report.gap and report.damaged and not best_effort:
        yield "The damaged databases may have newer writes. To rescue them too, use --best-effort."
    bump = MIN_REVISION_BUMP + max(report.seen_revision - report.revision, 0)
    yield f"To take single objects out of it: holdfast snapshot get {shlex.quote(str(out))} KIND/NAME -n NAMESPACE"
    yield "Only if it is to replace the whole cluster's data:"
    yield from _restore_steps(out, bump)


def _restore_steps(out: Path, bump: int) -> Iterator[str]:
    yield "1. Stop every kube-apiserver and etcd, and move each member's data directory aside."
    yield "2. On every member, with the values from its etcd's flags:"
    yield f"   etcdutl snapshot restore {shlex.quote(str(out))} \\"
    yield f"     --bump-revision {bump} --mark-compacted --data-dir DIR --name NAME \\"
    yield "     --initial-cluster NAME=URL,... --initial-advertise-peer-urls URL"
    yield "3. Start etcd, then the API servers. Restart the controller managers, schedulers and kubelets."
