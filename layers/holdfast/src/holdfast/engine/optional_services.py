"""Access to services that a custom `Services`, written for an earlier release, may lack or know by a former name."""

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Literal, Protocol, cast

from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, RefusedError
from holdfast.executions.base import Executions, Function
from holdfast.models.access import AccessSpec
from holdfast.models.cluster import ClusterSpec
from holdfast.notify.base import WebhookSender

if TYPE_CHECKING:
    from holdfast.engine.catalogue.store_owner import StoreOwner
    from holdfast.signing.trusted_file import TrustedKeysFile

# Who captures a continuous log: schedules elsewhere, this machine, or at present nobody.
type Capturing = Literal["remote", "local", "idle"]


class _FolderOwnership(Protocol):
    requested_backups: set[str]

    def replacement(self, cluster_id: str) -> RefusedError | None: ...

    def note_applied_file(self, cluster_id: str) -> None: ...

    def may_schedule_take_over(self, cluster_id: str) -> bool: ...


def capturing(services: Services) -> Capturing:
    mode: Capturing = getattr(services, "capturing", "remote")
    return mode


def has_data_folder(services: Services | None) -> bool:
    """Return whether the installation is a data folder, whose user has no stack, policies or log group.

    Its runs take place on the user's own machine, where they can use their `ssh`.
    """
    return getattr(services, "has_data_folder", False) is True


def permission_hint(services: Services, error: HoldfastError, on_aws: str) -> str:
    """Return `on_aws` if one of the stack's policies would cure the error, and otherwise the error's own hint."""
    return on_aws if error.code == "storage_access_denied" and not has_data_folder(services) else error.hint


def store_secret_command(services: Services, name: str) -> str:
    """Return the command that stores its standard input as a secret. Empty input replaces none."""
    if path_of := getattr(services, "secret_path", None):
        path = shlex.quote(str(path_of(name)))
        return rf"""(umask 077 && key=$(cat) && [ "$key" ] && printf '%s\n' "$key" >{path})"""
    return f"aws secretsmanager create-secret --name {name} --secret-string file:///dev/stdin"


def trusted_keys_file(services: Services) -> "TrustedKeysFile | None":
    """Return a data folder's trusted keys. A stack has none that a command could add to."""
    return getattr(services, "trusted_keys_file", None)


def store_owner(services: Services) -> "StoreOwner | None":
    """Return what keeps other data folders from writing to a cluster's store. On AWS, permissions do that."""
    return getattr(services, "store_owner", None)


def take_over(services: Services, cluster_id: str) -> None:
    """Make a data folder the owner of a cluster's store and of its copy, for an approved change or an import.

    Raises RefusedError `store_owned`.
    """
    if owner := store_owner(services):
        owner.take_over(cluster_id)
    if note_user_run := getattr(services, "note_user_run", None):
        note_user_run()


def _data_folder(services: Services) -> _FolderOwnership | None:
    """A custom `Services` may call itself a data folder, and lack these members."""
    is_folder = has_data_folder(services) and hasattr(services, "requested_backups")
    return cast("_FolderOwnership", services) if is_folder else None


def take_over_for_backup(services: Services, cluster_id: str) -> None:
    """Like `take_over`, but the copy waits for the backup to succeed: a folder of lost machines must not get it."""
    if owner := store_owner(services):
        owner.take_over(cluster_id)
    if folder := _data_folder(services):
        folder.requested_backups.add(cluster_id)


def take_over_for_schedule(services: Services, cluster_id: str) -> None:
    """Like `take_over_for_backup`, but only if the user has applied the cluster's file since its recovery."""
    folder = _data_folder(services)
    if folder and folder.may_schedule_take_over(cluster_id):
        with suppress(HoldfastError):  # the backup or capture reports it
            take_over_for_backup(services, cluster_id)


def note_applied_file(services: Services, cluster_id: str) -> None:
    if folder := _data_folder(services):
        folder.note_applied_file(cluster_id)


def replacement(services: Services, cluster_id: str) -> RefusedError | None:
    """Return a refusal if this is a data folder that another has replaced. Raises the errors of the cluster's store."""
    folder = _data_folder(services)
    return folder.replacement(cluster_id) if folder else None


def allow_planning(services: Services, cluster_id: str) -> None:
    """Let a data folder plan a change without taking anything over.

    Raises RefusedError `store_owned` or `folder_copy_taken` if it may not change the cluster.
    """
    if refusal := replacement(services, cluster_id):
        raise refusal
    if owner := store_owner(services):
        owner.allow_drafts(cluster_id)


def schedule_key(services: Services, cluster_id: str) -> str:
    """Return what keeps the ids of scheduled backups apart from those of a replaced folder with the same schedule."""
    owner = store_owner(services)
    return owner.schedule_key(cluster_id) if owner else ""


def pin_storage(services: Services, spec: ClusterSpec) -> None:
    """Pin the cluster's store to the one in `spec`, if `services` supports that."""
    pin = getattr(services, "pin_storage", None) or getattr(services, "keep_to", None)
    if pin is not None:
        pin(spec)


def access_of(services: Services) -> AccessSpec | None:
    """Return the access file, or None if there is none."""
    return services.access.get() if hasattr(services, "access") else None


def records_machines(services: Services) -> bool:
    """Return whether the cluster registry keeps the machines that tags stand for."""
    return hasattr(services.clusters, "instances")


def restore_executions(services: Services) -> Executions:
    executions: Executions = _get(services, "restore_executions", former_name="changes")
    return executions


def retention_function(services: Services) -> Function:
    function: Function = _get(services, "retention_function", former_name="retaining")
    return function


def webhook_sender(services: Services) -> WebhookSender:
    sender: WebhookSender = _get(services, "webhook_sender", former_name="postman")
    return sender


def _get(services: Services, name: str, *, former_name: str) -> Any:
    return getattr(services, name if hasattr(services, name) else former_name)
