"""Diagnose a registered cluster from its nodes alone, because its store cannot be read."""

from collections.abc import Iterator
from typing import Any, cast

from holdfast.adapters.storage.base import ObjectInfo
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Diagnosis
from holdfast.models.members import MemberReport
from holdfast.runs.services import Services

# A store's own settings let one request hang for six minutes.
_TIMEOUT_S, _ATTEMPTS = 10, 2
# These verdicts and their cures depend on a comparison with the backups.
_CAUSES_THAT_NEED_BACKUPS = ("healthy", "unchecked", "files_missing")
_CHECK_AGAIN = (
    "Make it reachable, and check again. For a manual cure without backups: holdfast member status --ssh HOST..."
)


def pin_short_timeouts(services: Services, spec: ClusterSpec) -> None:
    """Give up early on the cluster's store. This lasts, so call it only in a process that does nothing but diagnose."""
    storage = spec.storage or services.default_storage
    limits = {
        "connect_timeout_s": min(storage.connect_timeout_s, _TIMEOUT_S),
        "read_timeout_s": min(storage.read_timeout_s, _TIMEOUT_S),
        "attempts": min(storage.attempts, _ATTEMPTS),
    }
    services.pin_storage(spec.model_copy(update={"storage": storage.model_copy(update=limits)}))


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
    if reason := _why_the_store_comes_first(verdict):
        verdict = verdict.model_copy(update={"cure": "none", "advice": f"{reason} {_CHECK_AGAIN}", "commands": ()})
    return report.model_copy(update={"verdict": verdict})


def _why_the_store_comes_first(verdict: Diagnosis) -> str:
    if verdict.cure.startswith("restore_"):
        return "This needs a restore, and only the store can show which one loses least."
    has_step_on_a_node = any(command.nodes for command in verdict.commands)
    if verdict.cause in _CAUSES_THAT_NEED_BACKUPS and not has_step_on_a_node:
        return "Only the store can show which files or data are missing, and whether a backup has them."
    return ""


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
