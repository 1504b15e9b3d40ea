"""Short listings of daily backups, for tables of cases. A backup is the fields in which it differs from a good one."""

from collections.abc import Collection, Sequence
from datetime import datetime, timedelta
from typing import Any

from builders.services import START
from holdfast.common.naming import backup_id
from holdfast.models.backup import BackupEntry

type Fields = dict[str, Any]

GOOD: Fields = {}
EMPTY: Fields = {"live_keys": 3}
SMALL: Fields = {"live_keys": 100}
FAILED: Fields = {"failed_drill": "a-drill"}
NO_BUNDLE: Fields = {"bundle_gaps": "0000000a"}
INCOMPLETE: Fields = {"incomplete": True, "gaps_digest": "0000000b"}
SEALED: Fields = {"state": "sealed", "live_keys": 0, "resources": ""}
DAMAGED: Fields = {"state": "damaged"}
ACCEPTED: Fields = {"accepted": True}
UNDONE: Fields = {"undone": True}
EMERGENCY: Fields = {"emergency": True}
IMPORTED: Fields = {"imported_at": START - timedelta(days=30)}
FOREIGN: Fields = {"is_foreign": True}


def day(number: float) -> datetime:
    return START + timedelta(days=number)


def id_of(number: float) -> str:
    """Return the id of that day's backup."""
    return backup_id(day(number), "recurring", "")


def state(keys: int = 1000, *, revision: int = 0, identity: str = "aaaaaaaa") -> Fields:
    """Return what a verification records about the cluster. Without these fields, a backup is of an early release."""
    return {"live_keys": keys, "lasting_keys": keys, "revision": revision, "identity": identity}


def at(revision: int) -> Fields:
    return state(revision=revision)


def restored_from(number: int) -> Fields:
    return {"next_restore": id_of(number)}


def on_day(number: float) -> Fields:
    return {"backup_id": id_of(number), "taken_at": day(number)}


def history(*changes: Fields) -> list[BackupEntry]:
    """Return daily backups of 1,000 keys, oldest first, each with these changes."""
    usual: Fields = {"size": 1, "state": "verified", "raw_size": 10**6, "live_keys": 1000, "resources": "ff0000"}
    return [
        BackupEntry(cluster_id="prod-1", kind="recurring", **usual | on_day(number) | fields)
        for number, fields in enumerate(changes)
    ]


def positions(entries: Sequence[BackupEntry], ids: Collection[str]) -> list[int]:
    return [index for index, entry in enumerate(entries) if entry.backup_id in ids]
