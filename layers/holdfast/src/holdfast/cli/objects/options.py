"""Define the arguments and options of the commands that read objects, and open the selected backup."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.output.render import console, echo
from holdfast.common.text.figures import human_bytes

if TYPE_CHECKING:
    from holdfast.cli.context import Session
    from holdfast.continuous.past_objects import PastObjects
    from holdfast.formats.kubernetes.encryption import Keyring
    from holdfast.formats.kubernetes.kinds import KindName
    from holdfast.models.backup import Manifest
    from holdfast.models.continuous import RecoveryPoint
    from holdfast.objects.snapshot import Filter, Snapshot

ClusterArgument = Annotated[str, typer.Argument(metavar="ID", help="Cluster id.")]
BackupArgument = Annotated[
    str, typer.Argument(metavar="BACKUP", help='Backup id (or its prefix or last 6 characters), or "latest".')
]
ObjectsArgument = Annotated[
    list[str], typer.Argument(metavar="KIND/NAME", help="Objects as in kubectl: deploy/web cm/a, or deploy web api.")
]
NamespacesOption = Annotated[
    list[str] | None,
    typer.Option("--namespace", "-n", metavar="NAME", help="Namespaces or patterns, such as shop,team-*; repeatable."),
]
AllNamespacesOption = Annotated[
    bool, typer.Option("--all-namespaces", "-A", help="All namespaces and cluster-scoped objects; overrides -n.")
]
ExcludeNamespacesOption = Annotated[
    list[str] | None,
    typer.Option("--exclude-namespace", metavar="NAME", help="Namespaces or patterns to leave out; repeatable."),
]
KindsOption = Annotated[
    list[str] | None,
    typer.Option("--kind", metavar="KIND", help="Kinds as in kubectl, such as deploy,cm; repeatable."),
]
ExcludeKindsOption = Annotated[
    list[str] | None, typer.Option("--exclude-kind", metavar="KIND", help="Kinds to leave out; repeatable.")
]
SelectorOption = Annotated[
    str, typer.Option("--selector", "-l", metavar="LABEL", help="Label selector, such as tier=web,!canary.")
]
CountOption = Annotated[bool, typer.Option("--count", help="Show only the number of objects of each kind.")]
EverythingOption = Annotated[bool, typer.Option("--all", help="Include Events, Leases and status changes.")]
ManagedFieldsOption = Annotated[bool, typer.Option("--show-managed-fields", help="Keep metadata.managedFields.")]
DecryptOption = Annotated[
    bool,
    typer.Option("--decrypt", help="Decrypt objects with the keys in the backup's secrets bundle (access is audited)."),
]
EncryptionConfigOption = Annotated[
    Path | None,
    typer.Option("--encryption-config", metavar="FILE", help="Decrypt objects with this EncryptionConfiguration."),
]


def object_selection(
    namespaces: list[str] | None,
    kinds: list[str] | None,
    selector: str,
    *,
    all_namespaces: bool,
    exclude_namespaces: list[str] | None,
    exclude_kinds: list[str] | None,
) -> "Callable[[Callable[[str], KindName]], Filter]":
    """Return a function that builds the filter once the kinds are known. An invalid selector is refused at once."""
    from holdfast.objects.snapshot import Filter

    Filter.parse(selector=selector)
    return partial(
        Filter.resolve,
        namespaces=() if all_namespaces else namespaces or (),
        kinds=kinds or (),
        selector=selector,
        exclude_namespaces=exclude_namespaces or (),
        exclude_kinds=exclude_kinds or (),
    )


def load_keyring(encryption_config: Path | None) -> "Keyring | None":
    if encryption_config is None:
        return None
    from holdfast.objects.encryption_keys import keyring_from_file

    return keyring_from_file(encryption_config)


@contextmanager
def open_backup_snapshot(
    session: "Session",
    cluster: str,
    backup: str,
    *,
    decrypt: bool = False,
    encryption_config: Path | None = None,
    point: "RecoveryPoint | None" = None,
    allow: Sequence[str] | None = None,
) -> "Iterator[Snapshot]":
    """Open a backup by its full id, or merge it with the log up to `point`.

    The first read of an encrypted value is recorded in the audit trail.
    """
    from holdfast.objects.reveal import record_reveal
    from holdfast.objects.stored_backup import open_backup

    file_keyring = load_keyring(encryption_config)

    def keys(manifest: "Manifest") -> "Keyring":
        from holdfast.objects.encryption_keys import keyring_from_bundles

        record_reveal(session.services, cluster, backup, "encrypted objects", action="decrypt")
        return file_keyring or keyring_from_bundles(session.services.secrets_reader, manifest)

    def announce(manifest: "Manifest") -> None:
        echo(
            console(stderr=True),
            f"note: downloading {backup} ({human_bytes(manifest.snapshot.size)}), which has no object index."
            f" To create it: holdfast backup index {cluster}",
        )

    if point:
        from holdfast.continuous.merged import open_point

        echo(console(stderr=True), f"note: downloading {backup} to merge it with the log")
        load_keys = keys if decrypt or file_keyring else None
        with open_point(session.services, point, load_keys=load_keys, allow=allow or ()) as merged:
            yield merged
        return
    with open_backup(
        session.services,
        cluster,
        backup,
        load_keys=keys if decrypt or file_keyring else None,
        on_unindexed=announce,
        report_frames=True,
    ) as snapshot:
        if snapshot.damaged_backups:
            echo(
                console(stderr=True),
                f"warning: backup {backup} is marked as damaged. Check it: holdfast backup verify {cluster} {backup}",
            )
        yield snapshot


def open_past_objects(
    session: "Session", cluster: str, allow: Sequence[str] | None, *, decrypt: bool, encryption_config: Path | None
) -> "PastObjects":
    """Open a cluster's continuous log. Its bases are opened, and audited, like any other backup."""
    from holdfast.continuous.cluster_log import ClusterLog
    from holdfast.continuous.past_objects import PastObjects

    open_base = partial(open_backup_snapshot, session, cluster, decrypt=decrypt, encryption_config=encryption_config)
    return PastObjects(ClusterLog(session.services, cluster, allow or ()), open_base)
