"""`holdfast object list`, `get` and `diff`."""

import shlex
from functools import partial
from typing import Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.objects.options import (
    AllNamespacesOption,
    ClusterArgument,
    CountOption,
    DecryptOption,
    EncryptionConfigOption,
    EverythingOption,
    ExcludeKindsOption,
    ExcludeNamespacesOption,
    KindsOption,
    ManagedFieldsOption,
    NamespacesOption,
    SelectorOption,
    object_selection,
    open_backup_snapshot,
    open_past_objects,
)
from holdfast.cli.objects.views import print_comparison, print_listing, print_objects
from holdfast.cli.output.render import console, echo, spinner
from holdfast.cli.point_backup import BackupOrPoint, readable_backup, split_arguments, target_of
from holdfast.cli.target_options import AllowUnsignedOption, AtOption, BeforeDeletionOption, RevisionOption, point_lines
from holdfast.formats.kubernetes.kinds import split_objects


def list_objects(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    exclude_namespace: ExcludeNamespacesOption = None,
    kind: KindsOption = None,
    exclude_kind: ExcludeKindsOption = None,
    selector: SelectorOption = "",
    count: CountOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    allow: AllowUnsignedOption = None,
) -> None:
    """List the Kubernetes objects in a backup."""
    from holdfast.objects import listing

    source, _ = split_arguments(
        context, target_of(context, at, revision, before_deletion, namespace), backup, at_most=0
    )
    selection = object_selection(
        namespace,
        kind,
        selector,
        all_namespaces=all_namespaces,
        exclude_namespaces=exclude_namespace,
        exclude_kinds=exclude_kind,
    )
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup, point = readable_backup(session, cluster, source, allow)
    with open_backup_snapshot(
        session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config, point=point, allow=allow
    ) as snapshot:
        objects = listing.list_objects(snapshot, selection(snapshot.kind_name), count_only=count)
    print_listing(objects, as_json=session.as_json)


def get_object(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    name: Annotated[
        list[str] | None,
        typer.Argument(metavar="KIND/NAME", help="Objects as in kubectl: deploy/web cm/a, or deploy web api."),
    ] = None,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    reveal: Annotated[
        bool, typer.Option("--reveal", help="Show the values of a Secret (access is audited). Implies --decrypt.")
    ] = False,
    show_managed_fields: ManagedFieldsOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    allow: AllowUnsignedOption = None,
) -> None:
    """Print objects from a backup, or from a point in time, as YAML or JSON."""
    from holdfast.objects.reveal import record_reveal

    namespace = None if all_namespaces else namespace
    target = target_of(context, at, revision, before_deletion, namespace)
    source, names = split_arguments(context, target, backup, *(name or ()))
    if not names and target and target.before_deletion:
        names, namespace = [target.before_deletion], [target.namespace] if target.namespace else namespace
    if not names:
        context.fail("Missing argument 'KIND/NAME'.")
    objects = split_objects(names)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    decrypt = decrypt or reveal
    if isinstance(source, str) or _reads_wal(session, cluster):
        backup, replayed = readable_backup(session, cluster, source, allow)
        version = f" at revision {replayed.revision}" if replayed else ""
        with open_backup_snapshot(
            session, cluster, backup, decrypt=decrypt, encryption_config=encryption_config, point=replayed, allow=allow
        ) as snapshot:
            found = [snapshot.get(*each, namespace) for each in objects]
    else:
        from holdfast.continuous.catching_up import await_capture, unseen_notes
        from holdfast.continuous.points import find_point

        scope = ("-n", ",".join(namespace)) if namespace else ()
        command = shlex.join(("holdfast", "object", "get", cluster, *names, *scope))
        with open_past_objects(session, cluster, allow, decrypt=decrypt, encryption_config=encryption_config) as past:
            with spinner("finding the point in the log"):
                asked_at = session.services.clock()
                await_capture(session.services, cluster, source, session.sleep)
                point = find_point(past, source, command)
            if source.newest:
                unseen = unseen_notes(session.services, cluster, asked_at, "Changes")
                point = point.model_copy(update={"notes": (*point.notes, *unseen)})
            for line in point_lines(point.model_copy(update={"next_changes": ()})):
                echo(console(stderr=True), line)
            found = [past.get(point, *each, namespace) for each in objects]
        backup, version = point.base, f" at revision {point.revision}"
    decoded = [stored.decoded() for stored in found]
    if reveal:
        for stored in found:
            record = record_reveal(session.services, cluster, backup, stored.key + version)
            echo(console(stderr=True), f"note: this access is recorded in {record}")
    print_objects(
        decoded, reveal=reveal, managed_fields=show_managed_fields, resources=[each.resource for each in found]
    )


def diff(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    other: Annotated[
        str | None, typer.Argument(metavar="OTHER", help='A later backup, or "live" for the running cluster.')
    ] = None,
    namespace: NamespacesOption = None,
    all_namespaces: AllNamespacesOption = False,
    exclude_namespace: ExcludeNamespacesOption = None,
    kind: KindsOption = None,
    exclude_kind: ExcludeKindsOption = None,
    selector: SelectorOption = "",
    everything: EverythingOption = False,
    decrypt: DecryptOption = False,
    encryption_config: EncryptionConfigOption = None,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    allow: AllowUnsignedOption = None,
    consequences: Annotated[
        bool,
        typer.Option("--consequences", help="List what restoring BACKUP undoes. OTHER defaults to the newest state."),
    ] = False,
) -> None:
    """Show which objects changed since a backup, and who changed them."""
    from holdfast.objects.diff import compare
    from holdfast.objects.snapshot import kind_resolver

    target = target_of(context, at, revision, before_deletion, namespace)
    source, rest = split_arguments(context, target, backup, other, at_most=1)
    if consequences:
        from holdfast.cli.objects.consequences import show_consequences

        if exclude_namespace or kind or exclude_kind or selector or everything or (namespace and not before_deletion):
            context.fail("--consequences covers the whole cluster, and takes no selection")
        show_consequences(
            session_of(context),
            cluster,
            source,
            other=rest[0] if rest else "",
            allow=allow or (),
            decrypt=decrypt,
            encryption_config=encryption_config,
        )
        return
    if not rest:
        context.fail("Missing argument 'OTHER'.")
    other = rest[0]
    selection = object_selection(
        namespace,
        kind,
        selector,
        all_namespaces=all_namespaces,
        exclude_namespaces=exclude_namespace,
        exclude_kinds=exclude_kind,
    )
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup, point = readable_backup(session, cluster, source, allow)
    open_backup = partial(open_backup_snapshot, session, cluster, decrypt=decrypt, encryption_config=encryption_config)
    if other.strip().lower() == "live":
        from holdfast.objects.live.connection import connect_to_list
        from holdfast.objects.live_diff import compare_live, served_kinds

        spec = session.services.clusters.get(cluster)
        with connect_to_list(session.services, spec) as live, open_backup(backup, point=point, allow=allow) as old:
            wanted = selection(kind_resolver(old, served=partial(served_kinds, live)))
            comparison = compare_live(old, live, wanted, everything=everything)
    else:
        other = resolve_backup(session, cluster, other)
        with open_backup(backup, point=point, allow=allow) as old, open_backup(other) as new:
            comparison = compare(old, new, selection(kind_resolver(old, new)), everything=everything)
    print_comparison(comparison, as_json=session.as_json)


def _reads_wal(session: Session, cluster: str) -> bool:
    from holdfast.restore.source.wal_point import reads_wal  # reading a backup need not load it

    return reads_wal(session.services, cluster)
