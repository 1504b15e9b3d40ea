"""`holdfast object history`."""

import shlex
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.objects.options import (
    ClusterArgument,
    DecryptOption,
    EncryptionConfigOption,
    open_backup_snapshot,
    open_past_objects,
)
from holdfast.cli.objects.views import describe_fields
from holdfast.cli.output.render import print_note, print_result, spinner, table
from holdfast.cli.target_options import AllowUnsignedOption
from holdfast.errors import HoldfastError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.continuous.past_objects import PastObjects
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
    """Show every version of an object in the log: when, by which manager, and which fields."""
    from holdfast.continuous.catching_up import catch_up_without_waiting, unseen_notes
    from holdfast.continuous.history import object_history
    from holdfast.continuous.rules.targets import split_object
    from holdfast.restore.source.wal_point import reads_wal

    kind, own_namespace, object_name = split_object(" ".join(name))
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    search = partial(
        object_history, kind=kind, name=object_name, namespace=own_namespace or namespace.strip(), limit=limit
    )
    result = None
    with spinner("searching the log"):
        if reads_wal(session.services, cluster):
            result = _in_member_log(session, cluster, search, decrypt=decrypt, encryption_config=encryption_config)
        if result is None:
            asked_at = session.services.clock()
            catch_up_without_waiting(session.services, cluster)
            unseen = unseen_notes(session.services, cluster, asked_at, "Changes")
            with open_past_objects(
                session, cluster, allow, decrypt=decrypt, encryption_config=encryption_config
            ) as past:
                try:
                    result, _ = search(past)
                except HoldfastError:  # such as an object that is newer than the log's end
                    for note in unseen:
                        print_note(f"note: {note}")
                    raise
            result = result.model_copy(update={"notes": (*result.notes, *unseen)})
    print_result(dict(result), lambda: _view(cluster, result), as_json=session.as_json)


def _in_member_log(
    session: Session,
    cluster: str,
    search: "Callable[[PastObjects], tuple[ObjectHistory, object]]",
    *,
    decrypt: bool,
    encryption_config: Path | None,
) -> "ObjectHistory | None":
    """Return None if that fails, but a continuous log is left from before it was turned off."""
    from holdfast.continuous.history_points import history_objects
    from holdfast.continuous.timeline import read_timeline
    from holdfast.restore.source.wal_reading import open_member_history

    try:
        with (
            open_member_history(session.services, cluster, session.sleep) as member,
            open_backup_snapshot(
                session, cluster, member.backup, decrypt=decrypt, encryption_config=encryption_config
            ) as base,
            history_objects(member.history, member.clock, cluster, base) as past,
        ):
            result, _ = search(past)
    except HoldfastError:
        if read_timeline(session.services.reader, cluster).ranges:
            return None
        raise
    source = f"This is from the write-ahead log of {member.node}, since backup {member.backup}."
    if member.history.ending:
        source += f" It ends at revision {member.history.last}: {member.history.ending}."
    return result.model_copy(update={"notes": (*result.notes, source)})


def _view(cluster: str, result: "ObjectHistory") -> "Iterator[RenderableType]":
    from holdfast.common.times import format_time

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
