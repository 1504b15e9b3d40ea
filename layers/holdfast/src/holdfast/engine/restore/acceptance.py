"""Checks of a restore that need no access to the nodes.

Runs, dry runs and the fleet page share them, so that they always agree.
"""

from holdfast.distributions import planner_of
from holdfast.engine.restore.observe import load_chosen_backup, transport_of
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.change_tasks import RestoreObjects
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import ErrorInfo
from holdfast.planning.backups.backup_plan import raise_if_refused
from holdfast.planning.restores.restore_backup_checks import check_backup_state, check_signature


def require_spec_allows(spec: ClusterSpec, request: ChangeRequest) -> None:
    """Raise RefusedError `restore_needs_nodes` or `mode_unsupported` if the cluster file rules out the request."""
    if isinstance(request.task, RestoreObjects):
        return  # an object restore uses the Kubernetes API, so it works with any distribution and transport
    planner_of(spec.driver).precheck(spec, request)
    transport_of(spec)


def restore_refusal(services: Services, spec: ClusterSpec, backup: str) -> ErrorInfo | None:
    """Return why `holdfast restore plan` would refuse this backup regardless of the nodes, or None.

    Raises TransientError if the store is unavailable.
    """
    request = ChangeRequest(cluster=spec.id, backup=backup)
    try:
        require_spec_allows(spec, request)
        chosen = load_chosen_backup(services, spec.id, backup)
        raise_if_refused((*check_backup_state(chosen), *check_signature(chosen)))
    except TransientError:
        raise
    except HoldfastError as error:
        return ErrorInfo.of(error)
    return None
