"""`holdfast object extract`, `holdfast object restore` and `holdfast object undo`."""

import shlex
from collections.abc import Iterator, Sequence
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from holdfast.cli.backups.run_commands import ClusterOption, RunArgument
from holdfast.cli.context import session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.ids import resolve_cluster, resolve_run
from holdfast.cli.objects.options import (
    ClusterArgument,
    DecryptOption,
    EncryptionConfigOption,
    ExcludeKindsOption,
    ExcludeNamespacesOption,
    KindsOption,
    NamespacesOption,
    SelectorOption,
    open_backup_snapshot,
)
from holdfast.cli.output.render import print_result, table
from holdfast.cli.point_backup import (
    BackupOrPoint,
    backup_to_read,
    find_and_show,
    readable_backup,
    split_arguments,
    stored_backup,
    target_of,
)
from holdfast.cli.target_options import AllowUnsignedOption, AtOption, BeforeDeletionOption, RevisionOption
from holdfast.common.text.figures import plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.context import Session
    from holdfast.models.continuous import RecoveryTarget
    from holdfast.models.object_restore import ObjectRequest
    from holdfast.models.plan import Finding
    from holdfast.objects.rules.export import ExportedObject


class OverrideCode(StrEnum):
    backup_not_verified = "backup_not_verified"
    cluster_mismatch = "cluster_mismatch"
    log_unsigned = "log_unsigned"
    manifest_unsigned = "manifest_unsigned"


NamesArgument = Annotated[
    list[str] | None,
    typer.Argument(metavar="KIND/NAME", help="Objects, such as deploy/web or ns/shop (default: the whole namespace)."),
]
FolderOption = Annotated[Path, typer.Option("--output-dir", "-o", metavar="DIR", help="New or empty directory.")]
AllOption = Annotated[bool, typer.Option("--all-namespaces", "-A", help="Select every namespace.")]
UnknownFieldsOption = Annotated[
    bool,
    typer.Option("--allow-unknown-fields", help="Drop unknown fields instead of skipping the objects that have them."),
]
NoDependenciesOption = Annotated[
    bool, typer.Option("--no-dependencies", help="Leave out the CRDs, classes and cluster RBAC that the objects need.")
]
IntoNamespaceOption = Annotated[
    list[str] | None,
    typer.Option("--into-namespace", metavar="OLD=NEW", help="Make a copy in another namespace; repeatable."),
]
IntoOption = Annotated[
    str | None, typer.Option("--into", metavar="ID", help="Make a copy for another registered cluster.")
]
StorageClassOption = Annotated[
    list[str] | None,
    typer.Option("--storage-class", metavar="OLD=NEW", help="Give copied claims another storage class; repeatable."),
]
SourceGoneOption = Annotated[
    bool,
    typer.Option(
        "--source-gone", help="The original no longer runs: also copy its load balancers, DNS and cloud resources."
    ),
]
AllowOption = Annotated[
    list[OverrideCode] | None,
    typer.Option("--allow", metavar="CODE", help="Override the check with this code; repeatable."),
]
ReadyTimeoutOption = Annotated[
    str,
    typer.Option(
        "--ready-timeout", metavar="TIME", help="How long to wait for claims and workloads; 0 skips the check."
    ),
]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="With --dry-run, show every object and field.")]
WaitOption = Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")]


def extract(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    folder: FolderOption = ...,  # type: ignore[assignment]  # required, but follows an optional argument
    names: NamesArgument = None,
    namespace: NamespacesOption = None,
    all_namespaces: AllOption = False,
    kind: KindsOption = None,
    selector: SelectorOption = "",
    exclude_namespace: ExcludeNamespacesOption = None,
    exclude_kind: ExcludeKindsOption = None,
    no_dependencies: NoDependenciesOption = False,
    into_namespace: IntoNamespaceOption = None,
    into: IntoOption = None,
    storage_class: StorageClassOption = None,
    source_gone: SourceGoneOption = False,
    reveal: Annotated[bool, typer.Option("--reveal", help="Include Secrets (access is audited).")] = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    allow_unknown_fields: UnknownFieldsOption = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    allow: AllowUnsignedOption = None,
) -> None:
    """Write objects from a backup as manifests for git or kubectl apply.

    Needs no access to the cluster. Exit code 1 if an object could not be read.
    """
    from holdfast.cli.files.new_folder import require_empty, write_files
    from holdfast.cli.output.as_yaml import yaml_text
    from holdfast.common.text.listing import gap_warnings
    from holdfast.continuous.rules.undelete import with_deleted_keys
    from holdfast.objects.reveal import record_reveal
    from holdfast.objects.rules.export import DEPENDENCIES_FOLDER, export, export_warnings
    from holdfast.objects.rules.summary import cli_arguments
    from holdfast.restore.objects.request import selection_fields
    from holdfast.restore.objects.selection import select, served_versions, unmatched_in

    point_target = target_of(context, at, revision, before_deletion, namespace)
    origin, names = split_arguments(context, point_target, backup, *(names or ()))
    fields = selection_fields(names, namespace, kind, exclude_namespace, exclude_kind, into_namespace, storage_class)
    fields |= {"all_namespaces": all_namespaces, "selector": selector, "no_dependencies": no_dependencies}
    fields |= {"decrypt": decrypt or encryption_config is not None, "allow_unknown_fields": allow_unknown_fields}
    fields |= {"source_gone": source_gone}
    require_empty(folder)
    session, cluster, _, request = _resolve(context, cluster, into, fields, point_target, mutating=False)
    found = find_and_show(session, cluster, point_target, allow) if point_target else None
    backup, point = backup_to_read(session, found, allow) if found else readable_backup(session, cluster, origin)
    request, omitted = with_deleted_keys(request, found), []
    if reveal:
        record_reveal(session.services, cluster, backup, f"the Secrets of {cli_arguments(request)}")
    with open_backup_snapshot(
        session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config, point=point, allow=allow
    ) as snapshot:
        selected, unmatched, gaps = select(snapshot, request), unmatched_in(snapshot, request), snapshot.gaps
        served = served_versions(snapshot)
        if found and point_target and request.deleted_with:
            from holdfast.restore.objects.plan import omissions

            omitted = omissions(session.services, found, point_target, request, selected, snapshot)
    unmatched += selected.unmatched_labels
    exported = list(export(selected.candidates, request, include_secrets=reveal, served=served))
    files = ((each.file, yaml_text(each.manifest)) for each in exported if each.file)
    subfolders = [DEPENDENCIES_FOLDER] if any(each.is_dependency for each in exported) else []
    write_files(folder, files, private=reveal or request.decrypt, subfolders=subfolders)
    warnings = list(export_warnings(cluster, request, selected.candidates, exported, selected.hidden, unmatched))
    warnings += (*gap_warnings(cluster, gaps), *omitted)
    print_result(
        {"directory": str(folder), "objects": [each.entry for each in exported], "warnings": warnings},
        lambda: _extract_summary(folder, exported, warnings, subfolders),
        as_json=session.as_json,
    )
    if any(each.item.action == "blocked" for each in exported):
        raise typer.Exit(1)


def _resolve(
    context: typer.Context,
    cluster: str,
    into: str | None,
    fields: dict[str, Any],
    point: "RecoveryTarget | None",
    *,
    mutating: bool,
) -> "tuple[Session, str, str, ObjectRequest]":
    """Return the session, the backup's cluster, the cluster to write to, and the request.

    An invalid request is refused before anything is contacted. The id of a cluster to change is never completed.
    """
    from holdfast.restore.objects.request import object_request

    selection = ("names", "namespace", "all_namespaces", "kind", "selector", "into_namespace")
    if point and point.before_deletion and not into and not any(fields[name] for name in selection):
        from holdfast.continuous.rules.undelete import deleted_name

        fields = fields | {"deleted_with": deleted_name(point)}
    _require_valid(fields | {"from_cluster": "another" if into else None}, point)
    session = session_of(context)
    source = cluster if mutating and not into else resolve_cluster(session, cluster)
    target = (into if mutating else resolve_cluster(session, into)) if into else source
    return session, source, target, object_request(**fields, from_cluster=source if source != target else None)


def _require_valid(fields: dict[str, Any], point: "RecoveryTarget | None") -> None:
    """Refuse an invalid request. If it only fails to select the object of --before-deletion, say how to do that."""
    from holdfast.errors import InvalidInputError, none_on
    from holdfast.formats.kubernetes.kinds import KindName
    from holdfast.restore.objects.request import object_request

    try:
        object_request(**fields)
    except InvalidInputError as error:
        if point is None or point.before_deletion is None:
            raise
        kind, _, name = point.before_deletion.partition("/")
        is_namespace = KindName(kind).matches_key("namespaces")
        namespace, names = (name, []) if is_namespace else (point.namespace, [point.before_deletion])
        selection = {"namespace": fields["namespace"] or namespace, "names": fields["names"] or tuple(names)}
        if none_on(error.code, lambda: object_request(**fields | selection)) is None:
            raise
        options = shlex.join((*names, *(("-n", namespace) if namespace else ())))
        hint = (
            f"With these options, --before-deletion only chooses the point. To select what was deleted, add: {options}"
        )
        raise InvalidInputError(error.code, error.message, hint=hint) from None


def _extract_summary(
    folder: Path, exported: "Sequence[ExportedObject]", warnings: "Sequence[Finding]", subfolders: Sequence[str]
) -> "Iterator[RenderableType]":
    from holdfast.objects.rules.side_effects import labels

    named = zip(labels([each.item for each in exported]), exported, strict=True)
    rows = ((label, each.file or "-", each.item.reason or each.item.needed_by) for label, each in named)
    yield table(("OBJECT", "FILE", "DETAILS"), rows)
    yield from (f"warning: {each.text}. {each.hint}" for each in warnings)
    written = sum(bool(each.file) for each in exported)
    yield f"wrote {written} of {plural(len(exported), 'object')} to {folder}"
    for name in subfolders:
        yield f"if the cluster lacks what they need: kubectl create -f {shlex.quote(str(folder / name))}"
    if written:
        yield f"to create them: kubectl apply -f {shlex.quote(str(folder))}"


def restore(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    names: NamesArgument = None,
    namespace: NamespacesOption = None,
    all_namespaces: AllOption = False,
    kind: KindsOption = None,
    selector: SelectorOption = "",
    exclude_namespace: ExcludeNamespacesOption = None,
    exclude_kind: ExcludeKindsOption = None,
    no_dependencies: NoDependenciesOption = False,
    into_namespace: IntoNamespaceOption = None,
    into: IntoOption = None,
    storage_class: StorageClassOption = None,
    source_gone: SourceGoneOption = False,
    overwrite: Annotated[
        bool, typer.Option("--overwrite", help="Also revert existing objects that differ from the backup.")
    ] = False,
    decrypt: Annotated[
        bool, typer.Option("--decrypt", help="Restore encrypted objects, with the keys in the backup's secrets bundle.")
    ] = False,
    allow_unknown_fields: UnknownFieldsOption = False,
    allow: AllowOption = None,
    ready_timeout: ReadyTimeoutOption = "5m",
    dry_run: DryRunOption = False,
    verbose: VerboseOption = False,
    wait: WaitOption = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
) -> None:
    """Restore namespaces or individual objects into a running cluster.

    Changes nothing until the plan is approved with `holdfast restore approve`, and never deletes anything.
    Without a selection, --before-deletion restores everything that was deleted together with its object.
    """
    from holdfast.restore.objects.request import parse_timeout, selection_fields

    point_target = target_of(context, at, revision, before_deletion, namespace)
    origin, names = split_arguments(context, point_target, backup, *(names or ()))
    fields = selection_fields(names, namespace, kind, exclude_namespace, exclude_kind, into_namespace, storage_class)
    fields |= {"all_namespaces": all_namespaces, "selector": selector, "no_dependencies": no_dependencies}
    fields |= {"overwrite": overwrite, "decrypt": decrypt, "allow_unknown_fields": allow_unknown_fields}
    fields |= {"ready_timeout_s": parse_timeout(ready_timeout), "source_gone": source_gone}
    session, source, target, objects = _resolve(context, cluster, into, fields, point_target, mutating=not dry_run)
    # The audit record of a copy for another cluster names the backup, so the point is merged before the run starts.
    if isinstance(origin, str) or (objects.from_cluster and not dry_run):
        origin = stored_backup(session, source, origin, mutating=not dry_run, allow=allow)
    _run(session, target, origin, objects, allow, dry_run=dry_run, verbose=verbose, wait=wait)


def undo(
    context: typer.Context,
    run: RunArgument,
    cluster: ClusterOption = None,
    allow: AllowOption = None,
    ready_timeout: ReadyTimeoutOption = "5m",
    dry_run: DryRunOption = False,
    verbose: VerboseOption = False,
    wait: WaitOption = False,
) -> None:
    """Put back the objects that an object restore overwrote.

    Needs approval like any restore. Objects that the run created stay in place.
    """
    from holdfast.restore.objects.request import backup_of_run, object_request, parse_timeout

    timeout_s, session = parse_timeout(ready_timeout), session_of(context)
    cluster, run = resolve_run(session, run, cluster, skip_backups=True, mutating=not dry_run)
    objects, backup = object_request(undo=run, ready_timeout_s=timeout_s), backup_of_run(session.services, cluster, run)
    _run(session, cluster, backup, objects, allow, dry_run=dry_run, verbose=verbose, wait=wait)


def _run(
    session: "Session",
    cluster: str,
    backup: "str | RecoveryTarget",
    objects: "ObjectRequest",
    allow: list[OverrideCode] | None,
    *,
    dry_run: bool,
    verbose: bool,
    wait: bool,
) -> None:
    from holdfast.cli.restores.restore import show_preview, start_run
    from holdfast.restore.commands import change_request

    origin = {"backup" if isinstance(backup, str) else "target": backup}
    request = change_request(cluster=cluster, **origin, objects=objects, allow=sorted(set(map(str, allow or ()))))
    if dry_run:
        show_preview(session, request, verbose=verbose)
    else:
        start_run(session, request, wait=wait)
