"""The steps in which the features treat a data folder differently from a stack."""

import shlex
from contextlib import suppress
from typing import Literal

from holdfast.errors import HoldfastError
from holdfast.runs.services import Services

# Who captures a continuous log: schedules elsewhere, this machine, or at present nobody.
type Capturing = Literal["remote", "local", "idle"]


def capturing(services: Services) -> Capturing:
    if services.folder is None:
        return "remote"
    return "local" if services.folder.attendance.is_expected else "idle"


def permission_hint(services: Services, error: HoldfastError, on_aws: str) -> str:
    """Return `on_aws` if one of the stack's policies would cure the error, and otherwise the error's own hint."""
    return on_aws if error.code == "storage_access_denied" and services.folder is None else error.hint


def store_secret_command(services: Services, name: str) -> str:
    """Return the command that stores its standard input as a secret. Empty input replaces none."""
    if services.folder:
        path = shlex.quote(str(services.folder.secret_path(name)))
        return rf"""(umask 077 && key=$(cat) && [ "$key" ] && printf '%s\n' "$key" >{path})"""
    return f"aws secretsmanager create-secret --name {name} --secret-string file:///dev/stdin"


def take_over(services: Services, cluster_id: str) -> None:
    """Make a data folder the owner of a cluster's store and of its copy, for an approved change or an import.

    Raises RefusedError `store_owned`.
    """
    if folder := services.folder:
        folder.store_owner.take_over(cluster_id)
        folder.note_user_run()


def take_over_for_backup(services: Services, cluster_id: str) -> None:
    """Like `take_over`, but the copy waits for the backup to succeed: a folder of lost machines must not get it."""
    if folder := services.folder:
        folder.store_owner.take_over(cluster_id)
        folder.requested_backups.add(cluster_id)


def take_over_for_schedule(services: Services, cluster_id: str) -> None:
    """Like `take_over_for_backup`, but only if the user has applied the cluster's file since its recovery."""
    if services.folder and services.folder.may_schedule_take_over(cluster_id):
        with suppress(HoldfastError):  # the backup or capture reports it
            take_over_for_backup(services, cluster_id)


def allow_planning(services: Services, cluster_id: str) -> None:
    """Let a data folder plan a change without taking anything over.

    Raises RefusedError `store_owned` or `folder_copy_taken` if it may not change the cluster.
    """
    if folder := services.folder:
        if refusal := folder.replacement(cluster_id):
            raise refusal
        folder.store_owner.allow_drafts(cluster_id)


def schedule_key(services: Services, cluster_id: str) -> str:
    """Return what keeps the ids of scheduled backups apart from those of a replaced folder with the same schedule."""
    return services.folder.store_owner.schedule_key(cluster_id) if services.folder else ""
