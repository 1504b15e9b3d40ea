"""`holdfast object extract` and `holdfast object restore`."""

import shlex
from collections.abc import Iterator, Sequence
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.objects.options import (
    BackupArgument,
    ClusterArgument,
    DecryptOption,
    EncryptionConfigOption,
    KindOption,
    SelectorOption,
    open_backup_snapshot,
)
from holdfast.cli.output.render import print_result, table
from holdfast.planning.text.figures import plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.plan import Finding
    from holdfast.planning.object_restore.export import ExportedObject


class OverrideCode(StrEnum):
    backup_not_verified = "backup_not_verified"
    manifest_unsigned = "manifest_unsigned"


NamesArgument = Annotated[
    list[str] | None,
    typer.Argument(metavar="KIND/NAME", help="Objects, such as deploy/web (default: the whole namespace)."),
]
NamespaceOption = Annotated[
    str | None, typer.Option("--namespace", "-n", metavar="NAME", help="Namespace of the objects.")
]
UnknownFieldsOption = Annotated[
    bool,
    typer.Option("--allow-unknown-fields", help="Drop unknown fields instead of skipping the objects that have them."),
]


def extract(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    folder: Annotated[Path, typer.Option("--output-dir", "-o", metavar="DIR", help="New or empty directory.")],
    names: NamesArgument = None,
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    reveal: Annotated[bool, typer.Option("--reveal", help="Include Secrets (access is audited).")] = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    allow_unknown_fields: UnknownFieldsOption = False,
) -> None:
    """Write objects from a backup as manifests for git or kubectl apply.

    Needs no access to the cluster. Exit code 1 if an object could not be read.
    """
    from holdfast.cli.files.new_folder import require_empty, write_files
    from holdfast.cli.output.as_yaml import yaml_text
    from holdfast.engine.object_restore.request import object_request
    from holdfast.engine.object_restore.selection import select
    from holdfast.engine.objects.reveal import record_reveal
    from holdfast.planning.object_restore.export import export
    from holdfast.planning.object_restore.summary import cli_arguments, selection_warnings

    request = object_request(
        names=names,
        namespace=namespace,
        kind=kind,
        selector=selector,
        decrypt=decrypt or encryption_config is not None,
        allow_unknown_fields=allow_unknown_fields,
    )
    require_empty(folder)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup = resolve_backup(session, cluster, backup)
    if reveal:
        record_reveal(session.services, cluster, backup, f"the Secrets of {cli_arguments(request)}")
    with open_backup_snapshot(
        session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config
    ) as snapshot:
        selected = select(snapshot, request)
    exported = list(export(selected.candidates, request, include_secrets=reveal))
    files = ((each.file, yaml_text(each.manifest)) for each in exported if each.file)
    write_files(folder, files, private=reveal or request.decrypt)
    warnings = list(selection_warnings(cluster, selected.candidates, selected.hidden))
    print_result(
        {"directory": str(folder), "objects": [each.entry for each in exported], "warnings": warnings},
        lambda: _extract_summary(folder, exported, warnings),
        as_json=session.as_json,
    )
    if any(each.item.action == "blocked" for each in exported):
        raise typer.Exit(1)


def _extract_summary(
    folder: Path, exported: "Sequence[ExportedObject]", warnings: "Sequence[Finding]"
) -> "Iterator[RenderableType]":
    yield table(
        ("OBJECT", "FILE", "DETAILS"), ((each.item.label, each.file or "-", each.item.reason) for each in exported)
    )
    yield from (f"warning: {each.text}. {each.hint}" for each in warnings)
    written = sum(bool(each.file) for each in exported)
    yield f"wrote {written} of {plural(len(exported), 'object')} to {folder}"
    if written:
        yield f"to create them: kubectl apply -f {shlex.quote(str(folder))}"


def restore(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    names: NamesArgument = None,
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    overwrite: Annotated[
        bool, typer.Option("--overwrite", help="Also revert existing objects that differ from the backup.")
    ] = False,
    decrypt: Annotated[
        bool, typer.Option("--decrypt", help="Restore encrypted objects, with the keys in the backup's secrets bundle.")
    ] = False,
    allow_unknown_fields: UnknownFieldsOption = False,
    allow: Annotated[
        list[OverrideCode] | None,
        typer.Option("--allow", metavar="CODE", help="Override the check with this code; repeatable."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show the plan.")] = False,
    wait: Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")] = False,
) -> None:
    """Restore a namespace or individual objects into the running cluster.

    Changes nothing until the plan is approved with `holdfast restore approve`, and never deletes anything.
    """
    from holdfast.cli.restores.restore import show_preview, start_run
    from holdfast.engine.object_restore.request import object_request
    from holdfast.engine.restore.commands import change_request

    objects = object_request(
        names=names,
        namespace=namespace,
        kind=kind,
        selector=selector,
        overwrite=overwrite,
        decrypt=decrypt,
        allow_unknown_fields=allow_unknown_fields,
    )
    session = session_of(context)
    cluster = resolve_cluster(session, cluster) if dry_run else cluster
    backup = resolve_backup(session, cluster, backup, mutating=not dry_run)
    request = change_request(cluster=cluster, backup=backup, objects=objects, allow=sorted(set(map(str, allow or ()))))
    if dry_run:
        show_preview(session, request)
    else:
        start_run(session, request, wait=wait)
