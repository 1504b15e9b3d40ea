"""Whether a data folder is the only writer of its clusters' stores, and whether its recovery key protects them."""

import shlex
from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from holdfast.catalogue.catalog import list_backups
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runtime.encrypted_copy.recovery_key import NEW_KEY_COMMAND, default_key_file, keys_at_default_paths
from holdfast.runtime.encrypted_copy.settings import has_settings, recovery_keys

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder
    from holdfast.runtime.wiring.folder import FolderServices

# After this long without another backup, a replaced folder counts as stopped.
_FOREIGN_WRITER_ACTIVE = timedelta(hours=25)
_TIME_TO_MOVE_KEY = timedelta(days=1)


def key_findings(folder: "DataFolder") -> Iterator[Finding]:
    recipients = recovery_keys(folder.root).recipients
    stored = [spec.id for spec in folder.services.clusters.readable()[0] if spec.storage and spec.storage.bucket]
    if stored and not (recipients or has_settings(folder.root)):  # the copy's status reports damaged settings
        effect = "only this folder can read the keys of {} in the store"
        if not folder.keyring.is_encrypting:
            effect = "the keys of {} go to the store unencrypted"
        text = f"this folder has no recovery key, so {effect.format(summarize(stored))}"
        yield refuse("recovery_key_missing", text, f"Create one: {NEW_KEY_COMMAND} {default_key_file()}")
    for path in keys_at_default_paths(recipients):
        if folder.services.clock().timestamp() - path.stat().st_mtime > _TIME_TO_MOVE_KEY.total_seconds():
            text = f"the recovery key is still in {shlex.quote(str(path))}, where it would be lost with this machine"
            yield refuse("recovery_key_not_moved", text, "Move that file to another machine or a password manager.")


def owner_findings(services: "FolderServices") -> Iterator[Finding]:
    for spec in services.clusters.readable()[0]:
        if not (spec.storage and spec.storage.bucket):
            continue
        try:
            if refusal := services.store_owner.refusal(spec.id):
                yield refuse(refusal.code, refusal.message, refusal.hint)
            else:
                yield from _foreign_writer(services, spec.id)
        except HoldfastError as error:
            yield warn(error.code, f"it is unknown which data folder owns {spec.id}: {error.message}", error.hint)


def _foreign_writer(services: "FolderServices", cluster_id: str) -> Iterator[Finding]:
    newest = next((entry for entry in list_backups(services.reader, cluster_id) if entry.is_foreign), None)
    if newest is None or services.clock() - newest.taken_at > _FOREIGN_WRITER_ACTIVE:
        return
    yield refuse(
        "store_foreign_writer",
        f"a replaced data folder with a release before 0.10 still writes to the store of {cluster_id}: it took backup "
        f"{newest.backup_id} at {minute(newest.taken_at)}. That backup does not count as the latest, but the folder's "
        "retention can delete this one's",
        "Stop the old backup machine's scheduler, update its Holdfast, or give the store new access keys. "
        "This finding ends a day after its last backup.",
    )
