"""`holdfast snapshot list`, `get` and `diff`: the Kubernetes objects in local snapshot files."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.objects.options import (
    AllNamespacesOption,
    CountOption,
    EncryptionConfigOption,
    EverythingOption,
    ExcludeKindsOption,
    ExcludeNamespacesOption,
    KindsOption,
    ManagedFieldsOption,
    NamespacesOption,
    ObjectsArgument,
    SelectorOption,
    load_keyring,
    object_selection,
)
from holdfast.cli.objects.views import print_comparison, print_listing, print_objects
from holdfast.cli.snapshots.snapshot_file import FileArgument, open_snapshot
from holdfast.formats.kubernetes.kinds import split_objects

if TYPE_CHECKING:
    from holdfast.formats.kubernetes.encryption import Keyring
    from holdfast.objects.snapshot import Snapshot


def list_objects(
    context: typer.Context,
    file: FileArgument,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    exclude_namespace: ExcludeNamespacesOption = None,
    kind: KindsOption = None,
    exclude_kind: ExcludeKindsOption = None,
    selector: SelectorOption = "",
    count: CountOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """List the Kubernetes objects in a snapshot file."""
    from holdfast.objects import listing

    selection = object_selection(
        namespace,
        kind,
        selector,
        all_namespaces=all_namespaces,
        exclude_namespaces=exclude_namespace,
        exclude_kinds=exclude_kind,
    )
    session = session_of(context)
    with _snapshot(session, file, load_keyring(encryption_config)) as snapshot:
        objects = listing.list_objects(snapshot, selection(snapshot.kind_name), count_only=count)
    print_listing(objects, as_json=session.as_json)


def get_object(
    context: typer.Context,
    file: FileArgument,
    name: ObjectsArgument,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    reveal: Annotated[bool, typer.Option("--reveal", help="Show the values of a Secret.")] = False,
    show_managed_fields: ManagedFieldsOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Print objects from a snapshot file as YAML or JSON."""
    objects = split_objects(name)
    with _snapshot(session_of(context), file, load_keyring(encryption_config)) as snapshot:
        found = [snapshot.get(*each, None if all_namespaces else namespace) for each in objects]
    decoded = [stored.decoded() for stored in found]
    print_objects(
        decoded, reveal=reveal, managed_fields=show_managed_fields, resources=[each.resource for each in found]
    )


def diff(
    context: typer.Context,
    old: FileArgument,
    new: FileArgument,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    exclude_namespace: ExcludeNamespacesOption = None,
    kind: KindsOption = None,
    exclude_kind: ExcludeKindsOption = None,
    selector: SelectorOption = "",
    everything: EverythingOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Compare the Kubernetes objects in two snapshot files. Pass the older file first."""
    from holdfast.objects.diff import compare
    from holdfast.objects.snapshot import kind_resolver

    selection = object_selection(
        namespace,
        kind,
        selector,
        all_namespaces=all_namespaces,
        exclude_namespaces=exclude_namespace,
        exclude_kinds=exclude_kind,
    )
    session = session_of(context)
    keyring = load_keyring(encryption_config)
    with _snapshot(session, old, keyring) as before, _snapshot(session, new, keyring) as after:
        comparison = compare(before, after, selection(kind_resolver(before, after)), everything=everything)
    print_comparison(comparison, as_json=session.as_json)


@contextmanager
def _snapshot(session: Session, file: Path, keyring: "Keyring | None") -> "Iterator[Snapshot]":
    from holdfast.objects.snapshot import Snapshot

    with open_snapshot(session, file) as database:
        yield Snapshot(database.source, load_keys=(lambda: keyring) if keyring else None)
