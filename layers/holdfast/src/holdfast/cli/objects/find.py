"""`holdfast object find`."""

import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.objects.options import (
    AllNamespacesOption,
    ClusterArgument,
    ExcludeKindsOption,
    ExcludeNamespacesOption,
    KindsOption,
    NamespacesOption,
    object_selection,
)
from holdfast.cli.objects.views import print_names
from holdfast.cli.options import OUTPUT, OutputFormat
from holdfast.cli.output.render import print_result, table
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import summarize
from holdfast.formats.kubernetes.kinds import split_objects

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.objects import FoundObject, ObjectSearch


def find(
    context: typer.Context,
    cluster: ClusterArgument,
    name: Annotated[
        list[str], typer.Argument(metavar="NAME", help="NAME, KIND/NAME or KIND NAME; the name may contain * and ?.")
    ],
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    exclude_namespace: ExcludeNamespacesOption = None,
    kind: KindsOption = None,
    exclude_kind: ExcludeKindsOption = None,
    deleted: Annotated[
        bool, typer.Option("--deleted", help="Show only objects that are not in the newest backup.")
    ] = False,
    limit: Annotated[int, typer.Option(metavar="N", min=1, max=100_000, help="Show at most N objects.")] = 200,
) -> None:
    """Show which backups contain an object, and when it changed or disappeared."""
    from holdfast.objects.find import ObjectFinder

    pattern = name[0].strip()
    if len(name) > 1 or "/" in pattern:
        if kind:
            context.fail("pass either KIND/NAME or --kind")
        objects = split_objects(name)
        kind, pattern = [each for each, _ in objects], objects[0][1]
        if any(each != pattern for _, each in objects):
            context.fail("pass one name; to match several, use * and ?")
        namespace = namespace and [*namespace, ""]  # as in kubectl, a cluster-scoped object ignores -n
    selection = object_selection(
        namespace,
        kind,
        "",
        all_namespaces=all_namespaces,
        exclude_namespaces=exclude_namespace,
        exclude_kinds=exclude_kind,
    )
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    finder = ObjectFinder(session.services, cluster)
    search, _ = finder.search(pattern, selection(finder.kind_name), deleted=deleted, limit=limit)
    if OUTPUT.get() is OutputFormat.name_:
        print_names(((each.kind, "", each.name) for each in search.objects), _gaps(cluster, search))
    else:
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
    yield from _gaps(cluster, search)


def _gaps(cluster: str, search: "ObjectSearch") -> Iterator[str]:
    """Describe what the result leaves out."""
    yield from (f"warning: {each} matches nothing in any backup" for each in search.unmatched)
    if search.truncated:
        yield "note: more objects match; narrow the search or raise --limit"
    if search.unindexed:
        total = search.searched + len(search.unindexed)
        yield f"warning: searched only {search.searched} of {total} backups. Run: holdfast backup index {cluster}"
    if search.future_dated:
        yield f"warning: not searched, because dated in the future: {summarize(search.future_dated)}"
    if search.unlisted:
        yield f"warning: some backups could not list {summarize(search.unlisted)}, and were not searched for those"
    if search.other_keys:
        count = plural(search.other_keys, "etcd key")
        yield f"warning: the name also matches {count} of unknown form. See: holdfast object list {cluster} latest"


def _row(obj: "FoundObject") -> tuple[str, ...]:
    state = "deleted" if obj.deleted else "present"
    if obj.versions[-1].terminating:
        state = "deleted (Terminating in last backup)" if obj.deleted else "Terminating"
    return obj.namespace or "-", obj.kind, obj.name, state, obj.last_backup, str(len(obj.versions))


def _versions(cluster: str, obj: "FoundObject") -> "Iterator[RenderableType]":
    subject = f"{obj.kind} {obj.name}" + (f" in {obj.namespace}" if obj.namespace else "")
    if obj.deleted:
        yield f"{subject} was deleted between {obj.last_backup} and {obj.versions[-1].missing_from}"
    else:
        yield f"{subject} is in the newest backup searched"
    yield ""
    is_terminating = obj.versions[-1].terminating
    rows = (
        (
            version.first_backup,
            version.last_backup,
            str(version.backups),
            str(version.revision),
            "deleted" if version.missing_from else "-" if version is obj.versions[-1] else "changed",
            *(["Terminating" if version.terminating else "-"] if is_terminating else []),
        )
        for version in obj.versions
    )
    columns = ("FIRST BACKUP", "LAST BACKUP", "BACKUPS", "REVISION", "THEN", *(["PHASE"] if is_terminating else []))
    yield table(columns, rows, right=("BACKUPS", "REVISION"), drop=("REVISION",))
    yield ""
    if obj.kind == "Namespace":
        yield from _namespace_advice(cluster, obj)
    else:
        yield f"To show it: holdfast object get {cluster} {obj.last_backup} {_arguments(obj)}"


def _namespace_advice(cluster: str, obj: "FoundObject") -> Iterator[str]:
    backup, terminating = obj.last_active_backup or obj.last_backup, obj.versions[-1].terminating
    if terminating is None:
        yield f"note: could not check whether it was already Terminating in {backup}"
    elif terminating:
        yield f"warning: it was already Terminating in {obj.last_backup}, so objects may be missing there"
        if obj.last_active_backup:
            yield f"The last backup from before its deletion began is {backup}."
        else:
            backup = obj.versions[0].first_backup
            yield f"No backup from before its deletion began was found. The oldest that has it is {backup}."
    yield f"To list its objects: holdfast object list {cluster} {backup} -n {shlex.quote(obj.name)}"


def _arguments(obj: "FoundObject") -> str:
    return shlex.join((f"{obj.kind.lower()}/{obj.name}", *(("-n", obj.namespace) if obj.namespace else ())))
