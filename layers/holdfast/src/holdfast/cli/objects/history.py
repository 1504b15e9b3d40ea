"""`holdfast object history`."""

import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.objects.options import (
    ClusterArgument,
    DecryptOption,
    EncryptionConfigOption,
    open_past_objects,
)
from holdfast.cli.objects.views import describe_fields
from holdfast.cli.output.render import print_result, spinner, table
from holdfast.cli.target_options import AllowUnsignedOption

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.timeline import ObjectHistory


def history(
    context: typer.Context,
    cluster: ClusterArgument,
    name: Annotated[list[str], typer.Argument(metavar="KIND/NAME", help="One object as in kubectl: deploy/web.")],
    namespace: Annotated[str, typer.Option("--namespace", "-n", metavar="NAME", help="Namespace (default: any).")] = "",
    limit: Annotated[int, typer.Option(metavar="N", min=1, max=100_000, help="Show only the newest N versions.")] = 50,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    allow: AllowUnsignedOption = None,
) -> None:
    """Show every version of an object in the continuous log: when, by which manager, and which fields."""
    from holdfast.engine.continuous.history import object_history
    from holdfast.planning.continuous.targets import split_object

    kind, own_namespace, object_name = split_object(" ".join(name))
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    with (
        open_past_objects(session, cluster, allow, decrypt=decrypt, encryption_config=encryption_config) as objects,
        spinner("searching the log"),
    ):
        result, _ = object_history(objects, kind, object_name, own_namespace or namespace.strip(), limit=limit)
    print_result(dict(result), lambda: _view(cluster, result), as_json=session.as_json)


def _view(cluster: str, result: "ObjectHistory") -> "Iterator[RenderableType]":
    from holdfast.planning.continuous.times import format_time

    yield f"{result.kind} {result.name}" + (f" in {result.namespace}" if result.namespace else "") + ", newest first"
    yield ""
    rows = (
        (
            format_time(each.at, None),
            str(each.revision),
            each.change,
            ", ".join(each.managers) or "-",
            "(unknown)" if each.fields is None else describe_fields(each.fields) or "-",
        )
        for each in result.versions
    )
    yield table(("TIME", "REVISION", "CHANGE", "MANAGER", "FIELDS"), rows, right=("REVISION",), drop=("FIELDS",))
    yield ""
    yield from (f"note: {note}" for note in result.notes)
    subject = shlex.join(
        (f"{result.kind.lower()}/{result.name}", *(("-n", result.namespace) if result.namespace else ()))
    )
    yield f"To show a version: holdfast object get {cluster} {subject} --revision N"
    if result.truncated:
        yield "To see older versions, raise --limit."
    else:
        yield f"For versions in older backups: holdfast object find {cluster} {subject}"
