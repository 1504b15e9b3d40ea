"""Diagnose a registered cluster from its nodes alone, because its store cannot be read."""

from typing import Any, cast

from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.members import MemberReport
from holdfast.storage.memory import MemoryBucket


def is_store_error(error: HoldfastError) -> bool:
    return error.code.startswith(("storage_", "bucket_"))


def with_empty_store(services: Services) -> Services:
    return cast("Services", _Services(services))


def with_store_error(report: MemberReport, error: HoldfastError) -> MemberReport:
    """Say what was not checked. Withhold a restore, because the unread backups may hold more than the nodes."""
    verdict = report.verdict
    if verdict is None:
        return report
    note = f"no backup was read, and Holdfast cannot change the cluster until the store works: {error.message}"
    verdict = verdict.model_copy(update={"notes": (f"{note} ({error.code})", *verdict.notes)})
    if verdict.cure.startswith("restore_"):
        advice = (
            "This needs a restore, and only the store can show which one loses least. Make it reachable, and check "
            "again. For a manual cure without backups: holdfast member status --ssh HOST..."
        )
        verdict = verdict.model_copy(update={"cure": "none", "advice": advice, "commands": ()})
    return report.model_copy(update={"verdict": verdict})


class _Services:
    def __init__(self, services: Services) -> None:
        self._services = services
        self.reader = MemoryBucket()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._services, name)
