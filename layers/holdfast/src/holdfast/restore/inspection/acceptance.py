"""Checks of a restore that need no access to the nodes.

Runs, dry runs and the fleet page share them, so that they always agree.
"""

from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.short_ids import LATEST
from holdfast.common.text.listing import objects_only_error
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.models.change_tasks import RestoreObjects
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import ErrorInfo
from holdfast.restore.inspection.observe import load_chosen_backup, transport_of
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_backup_state, check_signature
from holdfast.restore.rancher.rancher_cluster import require_api_secret
from holdfast.restore.source.rules.source_plan import needs_source
from holdfast.runs.services import Services


def require_spec_allows(spec: ClusterSpec, request: ChangeRequest) -> None:
    """Refuse what the spec rules out: `restore_needs_nodes`, `mode_unsupported`, `objects_only`, `rancher_unknown`."""
    if request.rancher:
        require_api_secret(spec)
        return
    if isinstance(request.task, RestoreObjects):
        return  # an object restore uses the Kubernetes API, so it works with any distribution and transport
    if spec.objects_only:
        raise objects_only_error(f"the backups of {spec.id} have only", spec.id, request.backup)
    planner = planner_of(spec.driver)
    if needs_source(planner, request):  # whatever the source, it is restored like a backup
        request = request.model_copy(update={"backup": LATEST, "quorum": False})
    if request.api_address and not planner.moves_hosts:
        text = f"Holdfast cannot change the address of the API on {spec.driver}"
        raise RefusedError(
            "mode_unsupported", text, hint="Omit --api-address, and point the old address to the new hosts."
        )
    planner.precheck(spec, request)
    transport_of(spec)


def require_etcd_backup(backup: ChosenBackup) -> ChosenBackup:
    """Raise RefusedError `objects_only` for a backup from when the cluster had driver kubernetes."""
    manifest = backup.manifest
    if manifest.listing:
        raise objects_only_error(f"backup {manifest.backup_id} has only", manifest.cluster_id, manifest.backup_id)
    return backup


def restore_refusal(services: Services, spec: ClusterSpec, backup: str) -> ErrorInfo | None:
    """Return why `holdfast restore plan` would refuse this backup regardless of the nodes, or None.

    Where only objects are backed up, `object restore` is what counts. Raises TransientError if the store is
    unavailable.
    """
    request = ChangeRequest(cluster=spec.id, backup=backup)
    try:
        if spec.objects_only:
            chosen = load_chosen_backup(services, spec.id, backup)
        else:
            require_spec_allows(spec, request)
            chosen = require_etcd_backup(load_chosen_backup(services, spec.id, backup))
        raise_if_refused((*check_backup_state(chosen), *check_signature(chosen)))
    except TransientError:
        raise
    except HoldfastError as error:
        return ErrorInfo.of(error)
    return None
