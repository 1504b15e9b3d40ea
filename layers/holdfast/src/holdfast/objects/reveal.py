"""Record access to a backup's secrets. Access is denied if the caller has no permission to write the record."""

import hashlib
import json
from typing import Literal

from holdfast.common.naming import reveal_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.access import Caller
from holdfast.runs.data_folder import permission_hint
from holdfast.runs.permission import authorize
from holdfast.runs.services import Services


def permit_reveal(services: Services, caller: Caller, cluster: str = "") -> None:
    """Raise RefusedError `access_denied` unless the access file makes the API caller an admin.

    Without an access file, revealing Secrets is always denied, although all other actions are allowed.
    """
    if services.access.get() is None:
        text = "only an admin may reveal Secrets, and no access file is stored"
        raise RefusedError("access_denied", text, hint="Store one: holdfast access apply -f FILE")
    authorize(services, caller, "administer", cluster=cluster)


def record_reveal(
    services: Services,
    cluster_id: str,
    backup: str,
    subject: str,
    *,
    action: Literal["reveal", "decrypt"] = "reveal",
    caller: str | None = None,
    tag: str = "",
    is_for_other_cluster: bool = False,
) -> str:
    """Record who accessed `subject`, and return the record's key. Call this before anything is disclosed.

    `caller` defaults to the owner of the credentials. A `tag` becomes part of the key, so that a listing finds the
    record. So does the backup, if it `is_for_other_cluster`. Raises RefusedError `reveal_denied`.
    """
    now = services.clock()
    record = {
        "action": action,
        "cluster_id": cluster_id,
        "backup_id": backup,
        "subject": subject,
        "by": caller or services.identity.caller(),
        "at": now.isoformat().replace("+00:00", "Z"),
    }
    body = json.dumps(record, indent=2).encode()
    key = reveal_key(cluster_id, now, tag or hashlib.sha256(body).hexdigest(), backup if is_for_other_cluster else "")
    try:
        services.writer.put(key, body)
    except PermanentError as error:
        if error.code != "storage_access_denied":
            raise
        text = f"{record['by']} is not allowed to {action} {subject}"
        hint = permission_hint(
            services, error, "Ask for the stack's SecretRevealPolicy, or assume the break-glass role."
        )
        raise RefusedError("reveal_denied", text, hint=hint) from error
    return key
