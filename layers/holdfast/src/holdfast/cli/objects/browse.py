"""`holdfast object list`, `get` and `diff`."""

from functools import partial
from typing import Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.objects.options import (
    BackupArgument,
    ClusterArgument,
    CountOption,
    DecryptOption,
    EncryptionConfigOption,
    EverythingOption,
    KindOption,
    ManagedFieldsOption,
    NamespaceOption,
    ObjectArgument,
    SelectorOption,
    open_backup_snapshot,
    split_object,
)
from holdfast.cli.objects.views import print_comparison, print_listing, print_object
from holdfast.cli.output.render import console, echo


def list_objects(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    count: CountOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """List the Kubernetes objects in a backup."""
    from holdfast.engine.objects import listing
    from holdfast.engine.objects.snapshot import Filter

    object_filter = Filter.parse(namespace, kind, selector)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup = resolve_backup(session, cluster, backup)
    with open_backup_snapshot(
        session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config
    ) as snapshot:
        objects = listing.list_objects(snapshot, object_filter, count_only=count)
    print_listing(objects, as_json=session.as_json)


def get_object(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    name: ObjectArgument,
    namespace: NamespaceOption = None,
    reveal: Annotated[
        bool, typer.Option("--reveal", help="Show the values of a Secret (access is audited). Implies --decrypt.")
    ] = False,
    show_managed_fields: ManagedFieldsOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Print an object from a backup as YAML or JSON."""
    from holdfast.engine.objects.reveal import record_reveal

    kind, name = split_object(name)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup = resolve_backup(session, cluster, backup)
    decrypt = decrypt or reveal
    with open_backup_snapshot(
        session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config
    ) as snapshot:
        stored = snapshot.get(kind, name, namespace)
    obj, unknown_fields = stored.decoded()
    if reveal:
        record = record_reveal(session.services, cluster, backup, stored.key)
        echo(console(stderr=True), f"note: this access is recorded in {record}")
    print_object(obj, unknown_fields, reveal=reveal, managed_fields=show_managed_fields)


def diff(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    other: Annotated[str, typer.Argument(metavar="OTHER", help='A later backup, or "live" for the running cluster.')],
    namespace: NamespaceOption = None,
    kind: KindOption = None,
    selector: SelectorOption = "",
    everything: EverythingOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
) -> None:
    """Show which objects changed since a backup, and who changed them."""
    from holdfast.engine.objects.diff import compare
    from holdfast.engine.objects.snapshot import Filter

    object_filter = Filter.parse(namespace, kind, selector)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup = resolve_backup(session, cluster, backup)
    open_backup = partial(open_backup_snapshot, session, cluster, decrypt=decrypt, encryption_config=encryption_config)
    if other.strip().lower() == "live":
        from holdfast.engine.live.connection import connect
        from holdfast.engine.objects.live_diff import compare_live

        with connect(session.services, session.services.clusters.get(cluster)) as live, open_backup(backup) as old:
            comparison = compare_live(old, live, object_filter, everything=everything)
    else:
        other = resolve_backup(session, cluster, other)
        with open_backup(backup) as old, open_backup(other) as new:
            comparison = compare(old, new, object_filter, everything=everything)
    print_comparison(comparison, as_json=session.as_json)
