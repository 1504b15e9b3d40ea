"""Brings a data folder's SQLite file up to date with the audit trail, as `holdfast recover` does for a lost table.

That is needed if the file is new or was lost, and after `holdfast local up --data`, which does not write it.
"""

import json
from collections.abc import Callable
from typing import get_args

from pydantic import ValidationError

from holdfast.adapters.sqlite import Database
from holdfast.errors import HoldfastError, none_on
from holdfast.models.audit import Configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.models.schedule import Purpose
from holdfast.runs.audit.trail import entries
from holdfast.runs.services import Services
from holdfast.runtime.workstation.folder_checks import rebuild_table

# The newest record of each cluster that the SQLite file is known to reflect.
_SEEN = "seen records"


def rebuild_if_needed(services: Services, database: Database, report: Callable[[str], None], *, is_alone: bool) -> None:
    """`is_alone` says that no other command has the folder open. If one has, no stack can have run since it checked."""
    stored = database.note(_SEEN)
    if stored is not None and not is_alone:
        return
    seen, newest = json.loads(stored or "{}"), _newest_records(services)
    if stored is not None and seen == newest:
        return
    changed = [name for name, key in newest.items() if seen.get(name) != key]
    try:
        outdated = [name for name in changed if _forget_if_outdated(services, name, newest[name])]
        if outdated:
            report(f"updating {database.path} from the audit trail")
            rebuild_table(services, report)
        note_up_to_date(services, database)
    except HoldfastError as error:  # on a full disk, the backups must still be listed
        report(f"warning: could not update {database.path} from the audit trail: {error.message}")


def note_up_to_date(services: Services, database: Database) -> None:
    """Record that the SQLite file reflects the whole audit trail."""
    database.put_note(_SEEN, json.dumps(_newest_records(services)))


def _newest_records(services: Services) -> dict[str, str]:
    found = entries(services.audit_trail, Configuration)
    return {entry.subject: entry.key for entry in found if not entry.subject.startswith("_")}


def _forget_if_outdated(services: Services, cluster_id: str, key: str) -> bool:
    """Unregister a cluster that differs from its record, and return whether a recovery must look at it."""
    try:
        record = Configuration.model_validate_json(services.audit_trail.read(key))
        recorded = ClusterSpec.model_validate(record.settings) if record.settings else None
    except ValidationError:
        return True  # the recovery reports it
    if recorded is None and record.observed:
        return True  # a loss, not a removal
    if recorded == none_on("cluster_unknown", lambda: services.clusters.get(cluster_id)):
        return record.recovered  # a stack has started, and may have been killed during a restore
    for purpose in get_args(Purpose):
        services.schedules.remove(cluster_id, purpose)
    services.clusters.remove(cluster_id)
    return recorded is not None
