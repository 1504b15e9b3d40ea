"""`holdfast snapshot list`, `get` and `diff`: the Kubernetes objects in local snapshot files."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.objects.options import (
    CountOption,
    EncryptionConfigOption,
    EverythingOption,
    KindOption,
    ManagedFieldsOption,
    NamespaceOption,
    ObjectArgument,
    SelectorOption,
    load_keyring,
    split_object,
)
from holdfast.cli.objects.views import print_comparison, print_listing, print_object
from holdfast.cli.snapshots.snapshot_file import FileArgument, open_snapshot

if TYPE_CHECKING:
    from holdfast.engine.objects.snapshot import Snapshot
    from holdfast.objects.encryption import Keyring


def list_objects(
    context: typer.Context,
    file: FileArgument,
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    count: CountOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """List the Kubernetes objects in a snapshot file."""
    from holdfast.engine.objects import listing
    from holdfast.engine.objects.snapshot import Filter

    object_filter = Filter.parse(namespace, kind, selector)
    session = session_of(context)
    with _snapshot(session, file, load_keyring(encryption_config)) as snapshot:
        objects = listing.list_objects(snapshot, object_filter, count_only=count)
    print_listing(objects, as_json=session.as_json)


def get_object(
    context: typer.Context,
    file: FileArgument,
    name: ObjectArgument,
    namespace: NamespaceOption = None,
    reveal: Annotated[bool, typer.Option("--reveal", help="Show the values of a Secret.")] = False,
    show_managed_fields: ManagedFieldsOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Print an object from a snapshot file as YAML or JSON."""
    kind, name = split_object(name)
    with _snapshot(session_of(context), file, load_keyring(encryption_config)) as snapshot:
        obj, unknown_fields = snapshot.get(kind, name, namespace).decoded()
    print_object(obj, unknown_fields, reveal=reveal, managed_fields=show_managed_fields)


def diff(
    context: typer.Context,
    old: FileArgument,
    new: FileArgument,
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    everything: EverythingOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Compare the Kubernetes objects in two snapshot files. Pass the older file first."""
    from holdfast.engine.objects.diff import compare
    from holdfast.engine.objects.snapshot import Filter

    object_filter = Filter.parse(namespace, kind, selector)
    session = session_of(context)
    keyring = load_keyring(encryption_config)
    with _snapshot(session, old, keyring) as before, _snapshot(session, new, keyring) as after:
        comparison = compare(before, after, object_filter, everything=everything)
    print_comparison(comparison, as_json=session.as_json)


@contextmanager
def _snapshot(session: Session, file: Path, keyring: "Keyring | None") -> "Iterator[Snapshot]":
    from holdfast.engine.objects.snapshot import Snapshot

    with open_snapshot(session, file) as database:
        yield Snapshot(database.source, load_keys=(lambda: keyring) if keyring else None)
