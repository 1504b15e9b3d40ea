"""Access to services that a custom `Services`, written for an earlier release, may lack or know by a former name."""

from typing import TYPE_CHECKING, Any, Literal

from holdfast.engine.services import Services
from holdfast.executions.base import Executions, Function
from holdfast.models.access import AccessSpec
from holdfast.models.cluster import ClusterSpec
from holdfast.notify.base import WebhookSender

if TYPE_CHECKING:
    from holdfast.signing.trusted_file import TrustedKeysFile

# Who captures a continuous log: schedules elsewhere, this machine, or at present nobody.
type Capturing = Literal["remote", "local", "idle"]


def capturing(services: Services) -> Capturing:
    mode: Capturing = getattr(services, "capturing", "remote")
    return mode


def has_own_ssh(services: Services) -> bool:
    """Return whether runs take place on the user's own machine, where they can use their `ssh`."""
    return getattr(services, "has_own_ssh", False) is True


def trusted_keys_file(services: Services) -> "TrustedKeysFile | None":
    """Return a data folder's trusted keys. A stack has none that a command could add to."""
    return getattr(services, "trusted_keys_file", None)


def pin_storage(services: Services, spec: ClusterSpec) -> None:
    """Pin the cluster's store to the one in `spec`, if `services` supports that."""
    pin = getattr(services, "pin_storage", None) or getattr(services, "keep_to", None)
    if pin is not None:
        pin(spec)


def access_of(services: Services) -> AccessSpec | None:
    """Return the access file, or None if there is none."""
    return services.access.get() if hasattr(services, "access") else None


def records_machines(services: Services) -> bool:
    """Return whether the cluster registry keeps the machines that tags stand for."""
    return hasattr(services.clusters, "instances")


def restore_executions(services: Services) -> Executions:
    executions: Executions = _get(services, "restore_executions", former_name="changes")
    return executions


def retention_function(services: Services) -> Function:
    function: Function = _get(services, "retention_function", former_name="retaining")
    return function


def webhook_sender(services: Services) -> WebhookSender:
    sender: WebhookSender = _get(services, "webhook_sender", former_name="postman")
    return sender


def _get(services: Services, name: str, *, former_name: str) -> Any:
    return getattr(services, name if hasattr(services, name) else former_name)
