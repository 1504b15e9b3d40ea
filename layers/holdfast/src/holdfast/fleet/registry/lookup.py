"""Looking up a cluster. One that is not in the table may be lost, removed or unknown; only the audit trail knows.

Code that needs a spec reads the table, and lets its error propagate. The entry points (command line, API, chat and
Lambda handlers) pass every error through `explain_error`, so a registered cluster costs no extra request.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.common.text.figures import minute
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.audit import Configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.audit.recording import has_settings, is_removal
from holdfast.runs.audit.trail import entries
from holdfast.runs.services import Services


@dataclass(frozen=True)
class Registration:
    """What is known of a cluster id. For a cluster that is lost or removed, the other fields are from the audit trail.

    `recorded_at` is the time of its newest record. `file_key` is the newest record that has its cluster file, or "".
    """

    state: Literal["registered", "lost", "removed", "unknown"]
    recorded_at: datetime | None = None
    file_key: str = ""


def look_up_clusters(services: Services, registered: set[str], only: str = "") -> dict[str, Registration]:
    """Classify every id in the table or the audit trail, or `only` this id. `registered` has the table's ids.

    Makes one LIST request, or none if `only` is registered. Raises the errors of the store.
    """
    if only in registered:
        return {only: Registration("registered")}
    found = {only: Registration("unknown")} if only else {}
    for entry in entries(services.audit_trail, Configuration, only):
        if not entry.subject.startswith("_"):
            earlier = found.get(entry.subject, Registration("unknown"))
            file_key = entry.key if has_settings(entry) else earlier.file_key
            found[entry.subject] = Registration("removed" if is_removal(entry) else "lost", entry.at, file_key)
    return found if only else found | dict.fromkeys(registered, Registration("registered"))


def recorded_spec(services: Services, registration: Registration) -> ClusterSpec | None:
    """Return the last file of a lost or removed cluster, or None if there is none that this version can read."""
    if not registration.file_key:
        return None
    try:
        record = Configuration.model_validate_json(services.audit_trail.read(registration.file_key))
        return ClusterSpec.model_validate(record.settings)
    except ValueError:
        return None


def cluster_lost(cluster_id: str) -> PermanentError:
    return PermanentError(
        "cluster_lost",
        f"{cluster_id} is missing from the table although its removal was never recorded, so it is not backed up",
        hint=f"Bring it back: holdfast recover. If it was removed on purpose: holdfast cluster remove {cluster_id}",
    )


def explain_error(services: Services, error: HoldfastError) -> HoldfastError:
    """Return the error to report. If the table lacks a cluster, it says whether that is lost, removed or unknown."""
    if not isinstance(error, NotRegisteredError):
        return error
    missing = error.cluster_ids
    try:
        found = look_up_clusters(services, set(), missing[0] if len(missing) == 1 else "")
    except HoldfastError as cause:
        text = f"{error.message}; could not check whether the table has lost clusters: {cause.message}"
        return PermanentError(error.code, text, hint="Check for lost clusters: holdfast recover --dry-run")
    relevant = {name: each for name, each in found.items() if name in missing or not missing}
    if lost := [name for name, each in relevant.items() if each.state == "lost"]:
        return cluster_lost(lost[0])
    if len(missing) == 1 and (removed_at := relevant.get(missing[0], Registration("unknown")).recorded_at):
        return PermanentError(
            error.code,
            f"cluster {missing[0]} was removed on {minute(removed_at)}; its backups were kept",
            hint=f"List them: holdfast backup list {missing[0]}. Register it again: holdfast cluster apply -f FILE",
        )
    return error
