"""Choose what Rancher restores, and send that request at most once.

If Rancher has not started the restore after 10 minutes, Holdfast withdraws the request. If it cannot, as on RKE1, the
error begins by saying so, and gives the command.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import takewhile

from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.models import ManagedCluster, Operation, RancherSnapshot
from holdfast.adapters.rancher.operation_requests import OPERATIONS
from holdfast.adapters.rancher.snapshots import FILES_DIR, file_name_in
from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.catalogue.short_ids import LATEST
from holdfast.common.naming import parse_backup_id
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.models.plan import Finding, warn
from holdfast.models.rancher_restore import RancherRequest
from holdfast.models.restore_options import Allowance
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.rancher import rancher_actions as actions
from holdfast.restore.rancher.rancher_cluster import find_snapshot, list_snapshots
from holdfast.restore.rancher.rancher_machines import (
    check_file_holder,
    check_machines,
    list_machines,
    with_holder_checked,
)
from holdfast.restore.rancher.rancher_work import (
    current_operation,
    last_request,
    require_operation,
    require_restorable,
    require_supported,
)


@dataclass(frozen=True)
class RestoreChoice:
    """A restore that Rancher can carry out. `last_seen` is the latest request by any user."""

    snapshot: RancherSnapshot
    work: Operation
    last_seen: Operation | None
    warnings: tuple[Finding, ...] = ()


def choose_restore(
    rancher: Rancher,
    cluster: ManagedCluster,
    request: RancherRequest,
    now: datetime,
    *,
    watch_command: str,
    allow: tuple[Allowance, ...] = (),
) -> RestoreChoice:
    """Check the request against Rancher's present state, without changing anything.

    Raises the errors of `require_supported`, `find_snapshot`, `require_restorable`, `refuse_if_busy` and
    `require_operation`, and RefusedError `node_needs_repair` or `rancher_machines_unfit`.
    """
    require_supported(cluster)
    machines, file = list_machines(rancher, cluster), file_name_in(request.snapshot)
    listed: list[RancherSnapshot] = []
    if file:
        _require_snapshot_folder(request.snapshot, file)
        snapshot = _unlisted_snapshot(cluster, file)
    else:
        listed = [with_holder_checked(each, machines) for each in list_snapshots(rancher, cluster)]
        snapshot = find_snapshot(listed, request.snapshot)
    require_restorable(cluster, snapshot, request.config)
    if not request.replace:
        refuse_if_busy(rancher, cluster, now, "running", "waiting", watch_command=watch_command)
    if cluster.asked_by == "object":
        require_operation(rancher, cluster, "restore")
    config = "" if cluster.asked_by == "object" else request.config
    findings = (
        *(check_file_holder(snapshot, machines) if file else ()),
        *check_machines(cluster, machines),
        *_check_snapshot(cluster, snapshot, request),
        *(_check_passed_over(snapshot, listed) if request.snapshot == LATEST else ()),
    )
    findings = override_and_sort(allow, findings)
    raise_if_refused(findings)
    work = Operation(kind="restore", snapshot=file or snapshot.name, config=config)
    return RestoreChoice(snapshot, work, last_request(rancher, cluster, "restore"), findings)


def _require_snapshot_folder(path: str, file: str) -> None:
    """Rancher deletes etcd's data before it looks for the file, so a wrong path must not get that far."""
    folder = path.removesuffix(f"{FILES_DIR}{file}")
    if folder not in ("", "./") and not folder.endswith("server/"):
        text = f"Rancher looks for the file only in server/{FILES_DIR} of the data directory, not in {folder}"
        raise RefusedError("rancher_snapshot_unfit", text, hint=f"Copy it there, and name it as {FILES_DIR}{file}")
    if file.endswith((".gz", ".zst", ".tar", ".tgz", ".xz")):
        text = f"a server can restore only a plain or zipped snapshot, not {file}"
        raise RefusedError("rancher_snapshot_unfit", text, hint="Unpack it on the server, and name the result.")


def _check_passed_over(chosen: RancherSnapshot, listed: Sequence[RancherSnapshot]) -> Iterator[Finding]:
    """`listed` is newest first."""
    newer = (each for each in takewhile(lambda each: each != chosen, listed) if each.file != chosen.file)
    if skipped := next((each for each in newer if each.why_not), None):
        yield warn("rancher_snapshot_unfit", f"{skipped.name} is newer, but cannot be restored: {skipped.why_not}")


def _unlisted_snapshot(cluster: ManagedCluster, file: str) -> RancherSnapshot:
    """Describe a file that the user has copied to a server. One that is named after a backup has its time."""
    if cluster.asked_by != "counter":
        raise RefusedError(
            "rancher_snapshot_unfit",
            "Rancher restores a file that it does not list only on K3s and RKE2 clusters that it provisioned",
            hint="Use Holdfast on the cluster's servers instead: holdfast restore plan ID",
        )
    taken_at = None
    with suppress(InvalidInputError):
        taken_at, _ = parse_backup_id(file.removesuffix(".db"))
    return RancherSnapshot(
        name=f"{FILES_DIR}{file}", file=file, node="", place="on the server", taken_at=taken_at, size=0
    )


def _check_snapshot(cluster: ManagedCluster, snapshot: RancherSnapshot, request: RancherRequest) -> Iterator[Finding]:
    if snapshot.warning:
        yield warn("rancher_snapshot_unchecked", snapshot.warning, f"Check the file first: {snapshot.file}")
    # RKE1 adds a suffix such as -rancher1-1 to the release that the cluster reports.
    if not snapshot.kubernetes or f"{snapshot.kubernetes}-".startswith(f"{cluster.version}-"):
        return
    text = f"the snapshot is from Kubernetes {snapshot.kubernetes}, and the cluster runs {cluster.version or 'unknown'}"
    if request.config != "none":
        yield warn("kubernetes_version_differs", f"{text}; Rancher installs the snapshot's release")
        return
    hint = "" if cluster.asked_by == "object" else "To restore the release too: --config kubernetesVersion"
    yield warn("kubernetes_version_differs", f"{text}, which it keeps", hint)


def refuse_if_busy(rancher: Rancher, cluster: ManagedCluster, now: datetime, *states: str, watch_command: str) -> None:
    """Raise RefusedError `rancher_at_work` if an operation is in one of these states."""
    current = current_operation(rancher, cluster, now=now)
    if current is None or current[1].state not in states:
        return
    operation, progress = current
    raise RefusedError(
        "rancher_at_work",
        f"Rancher is running a {describe_operation(operation)} of {cluster.name}, phase "
        f"{progress.phase or 'not started'}",
        hint=f"to follow it: {watch_command}; if it is stuck, restore with --replace",
    )


def describe_operation(operation: Operation) -> str:
    return f"restore from {operation.snapshot}" if operation.kind == "restore" else "snapshot"


def identified(rancher: Rancher, cluster: ManagedCluster, choice: RestoreChoice, name: str) -> Operation:
    """Return the restore with the identifier that it will have in Rancher. `name` is for an imported cluster."""
    if cluster.asked_by == "object":
        return choice.work.model_copy(update={"operation": name})
    if cluster.asked_by == "action":
        return choice.work.model_copy(update={"number": actions.completed_restores(rancher, cluster)})
    return choice.work.model_copy(update={"number": (choice.last_seen.number if choice.last_seen else 0) + 1})


def was_received(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> bool:
    """Return whether Rancher has a restore from `identified`. Raises the errors of `rancher_actions.was_received`."""
    if cluster.asked_by == "object":
        return rancher.get(OPERATIONS["restore"], f"{cluster.id}/{work.operation}") is not None
    if cluster.asked_by == "action":
        return actions.was_received(rancher, cluster, work)
    return last_request(rancher, cluster, "restore") == work
