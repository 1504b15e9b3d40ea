"""Drill records."""

from datetime import datetime, timedelta
from typing import Any

from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.models.drill import DrillRecord, DrillResult

_OUTCOMES: dict[DrillResult, dict[str, Any]] = {
    "passed": {"level": "restored", "restore_seconds": 12.5},
    "failed": {
        "level": "verified",
        "error": {
            "code": "drill_check_failed",
            "family": "damaged",
            "message": "check revision failed: expected 120, found 119",
            "hint": "Take a new backup: holdfast backup run prod-1",
        },
    },
    "inconclusive": {
        "level": "stored",
        "error": {
            "code": "drill_tool_missing",
            "family": "permanent",
            "message": "the backup needs etcd 3.5, which is not available",
            "hint": "Add it: holdfast drill tools add etcd 3.5.21",
        },
    },
}


def drill_record(
    cluster_id: str, backup_id: str, at: datetime, result: DrillResult = "passed", **changes: Any
) -> DrillRecord:
    fields = {
        "cluster_id": cluster_id,
        "drill_id": new_drill_id(at, backup_id),
        "backup_id": backup_id,
        "requested_at": at.replace(microsecond=0),
        "started_at": at,
        "finished_at": at + timedelta(seconds=20),
        "result": result,
        "reason": "newest",
        "started_by": "schedule",
        "holdfast_version": "0.1.0",
        "distribution": "kubeadm",
        "etcd_version": "3.5.21",
        "cleaned_up": True,
    }
    return DrillRecord.model_validate(fields | _OUTCOMES[result] | changes)
