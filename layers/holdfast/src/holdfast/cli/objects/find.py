"""`holdfast object find`."""

import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.objects.options import ClusterArgument, KindOption, NamespaceOption, split_object
from holdfast.cli.output.render import print_result, table

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.objects import FoundObject, ObjectSearch


def find(
    context: typer.Context,
    cluster: ClusterArgument,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name or KIND/NAME; the name may contain * and ?.")],
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    deleted: Annotated[
        bool, typer.Option("--deleted", help="Show only objects that are not in the newest backup.")
    ] = False,
    limit: Annotated[int, typer.Option(metavar="N", min=1, max=100_000, help="Show at most N objects.")] = 200,
) -> None:
    """Show which backups contain an object, and when it changed or disappeared."""
    from holdfast.engine.objects.find import find_objects

    if "/" in name:
        if kind:
            context.fail("pass either KIND/NAME or --kind")
        kind, name = split_object(name)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    search = find_objects(
        session.services, cluster, name.strip(), namespace=namespace, kind=kind, deleted=deleted, limit=limit
    )
    print_result(dict(search), lambda: _report(cluster, search), as_json=session.as_json)


def _report(cluster: str, search: "ObjectSearch") -> "Iterator[RenderableType]":
    if not search.objects:
        yield f"no objects found (backups searched: {search.searched}; Events and Leases are not searched)"
    elif len(search.objects) == 1:
        yield from _versions(cluster, search.objects[0])
    else:
        columns = ("NAMESPACE", "KIND", "NAME", "STATE", "LAST BACKUP", "VERSIONS")
        yield table(columns, map(_row, search.objects), right=("VERSIONS",), drop=("VERSIONS",))
        yield ""
        yield f"To see an object's versions: holdfast object find {cluster} {_arguments(search.objects[0])}"
    if search.truncated:
        yield "note: more objects match; narrow the search or raise --limit"
    if search.unindexed:
        total = search.searched + len(search.unindexed)
        yield f"warning: searched only {search.searched} of {total} backups. Run: holdfast backup index {cluster}"


def _row(obj: "FoundObject") -> tuple[str, ...]:
    state = "deleted" if obj.deleted else "present"
    return obj.namespace or "-", obj.kind, obj.name, state, obj.last_backup, str(len(obj.versions))


def _versions(cluster: str, obj: "FoundObject") -> "Iterator[RenderableType]":
    subject = f"{obj.kind} {obj.name}" + (f" in {obj.namespace}" if obj.namespace else "")
    if obj.deleted:
        yield f"{subject} was deleted between {obj.last_backup} and {obj.versions[-1].missing_from}"
    else:
        yield f"{subject} is in the newest backup searched"
    yield ""
    rows = (
        (
            version.first_backup,
            version.last_backup,
            str(version.backups),
            str(version.revision),
            "deleted" if version.missing_from else "-" if version is obj.versions[-1] else "changed",
        )
        for version in obj.versions
    )
    columns = ("FIRST BACKUP", "LAST BACKUP", "BACKUPS", "REVISION", "THEN")
    yield table(columns, rows, right=("BACKUPS", "REVISION"), drop=("REVISION",))
    yield ""
    if obj.kind == "Namespace":
        yield f"To list its objects: holdfast object list {cluster} {obj.last_backup} -n {shlex.quote(obj.name)}"
    else:
        yield f"To show it: holdfast object get {cluster} {obj.last_backup} {_arguments(obj)}"


def _arguments(obj: "FoundObject") -> str:
    return shlex.join((f"{obj.kind.lower()}/{obj.name}", *(("-n", obj.namespace) if obj.namespace else ())))
