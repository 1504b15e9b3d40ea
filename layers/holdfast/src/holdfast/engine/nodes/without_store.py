"""Diagnose a registered cluster from its nodes alone, because its store cannot be read."""

from collections.abc import Iterator
from typing import Any, cast

from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.members import MemberReport
from holdfast.storage.base import ObjectInfo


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


class _EmptyReader:
    """An `ObjectReader`. The in-memory bucket is not part of the functions' layer."""

    def list(self, _prefix: str) -> Iterator[ObjectInfo]:
        return iter(())

    def folders(self, _prefix: str) -> Iterator[str]:
        return iter(())

    def read(self, key: str, **_range: int | None) -> bytes:
        raise PermanentError("object_not_found", f"{key} does not exist")

    head = read


class _Services:
    def __init__(self, services: Services) -> None:
        self._services = services
        self.reader = _EmptyReader()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._services, name)
