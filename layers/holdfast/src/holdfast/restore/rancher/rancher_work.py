"""Request a restore or snapshot from Rancher and follow it to completion.

Rancher runs the operation and keeps its state, so it is safe to stop watching or lose the connection.

How an operation is requested depends on `cluster.asked_by`: by incrementing a counter in a provisioned cluster's
configuration ("counter"), by creating an object for an imported cluster ("object"), or with an RKE1 action ("action").

Rancher never reports that a restore failed. The run fails after 60 minutes in the phase `Restore`, 20 minutes in
`Shutdown`, or 30 minutes in any other phase.
"""

import re
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta

from holdfast.adapters.rancher.base import Object, Rancher
from holdfast.adapters.rancher.conflicts import concurrent_request, outcome_unknown, replaced
from holdfast.adapters.rancher.models import ManagedCluster, Operation, Progress, RancherSnapshot
from holdfast.adapters.rancher.operation_requests import (
    CONTROL_PLANES,
    OPERATIONS,
    deadline_minutes,
    operation_progress,
    operation_resource,
    progress_of,
    requested_operation,
    with_operation,
    withdrawn,
    without_snapshot_request,
)
from holdfast.adapters.rancher.operations import FEATURE, FEATURES, SETTING, SETTINGS, disabled_reason
from holdfast.adapters.rancher.parsing import CLUSTERS, PROVISIONED, text_at
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.restore.rancher import rancher_actions as actions

POLL_S = 5.0
_ATTEMPTS = 10
_FINAL_STATES = ("succeeded", "failed")
_WATCH_COMMAND = "holdfast rancher watch"


def require_supported(cluster: ManagedCluster) -> None:
    """Raise RefusedError `rancher_cannot` if Rancher cannot snapshot or restore the cluster."""
    if cluster.asked_by:
        return
    reason = f"it does not support these operations on {cluster.distribution or 'an unknown distribution'}"
    if cluster.origin == "local":
        reason = "Rancher runs in this cluster and would stop itself"
    elif cluster.origin == "provisioned":
        reason = "etcd snapshots are disabled; enable them in Rancher (Edit Config, etcd)"
    elif cluster.driver:
        reason = "Rancher did not provision it"
    raise RefusedError(
        "rancher_cannot",
        f"Rancher cannot snapshot or restore {cluster.name}: {reason}",
        hint="Use Holdfast on the cluster's servers instead: holdfast restore plan ID",
    )


def require_restorable(cluster: ManagedCluster, snapshot: RancherSnapshot, config: str) -> None:
    """Raise RefusedError `rancher_snapshot_unfit` for a restore that Rancher would start but never finish."""
    reason = ""
    if config != "none" and cluster.asked_by == "object":
        reason = "an imported cluster has no Rancher configuration to restore"
    elif config != "none" and not snapshot.kubernetes:
        reason = "the snapshot does not include the cluster's configuration"
    elif cluster.asked_by != "action" and config == "none" and _crosses_1_25(snapshot.kubernetes, cluster.version):
        reason = (
            f"the snapshot is from Kubernetes {snapshot.kubernetes}, and {cluster.version} cannot read it: 1.25 "
            "removed pod security policies"
        )
    if reason:
        raise RefusedError("rancher_snapshot_unfit", reason, hint="Choose another snapshot or a different --config.")


def _crosses_1_25(older: str, newer: str) -> bool:
    """Return whether `older` is below 1.25 and `newer` is 1.25 or later; False if either version is unknown."""
    before, after = (re.match(r"v?1\.(\d{1,3})\.", version) for version in (older, newer))
    return before is not None and after is not None and int(before[1]) < 25 <= int(after[1])


def last_request(rancher: Rancher, cluster: ManagedCluster, kind: str) -> Operation | None:
    """Return the latest request by any user.

    Returns None for an imported cluster, because each of its requests is a separate object.
    """
    if cluster.asked_by == "action":
        return actions.last_request(rancher, cluster, kind)
    return requested_operation(_configuration(rancher, cluster), kind) if cluster.asked_by == "counter" else None


def current_operation(
    rancher: Rancher, cluster: ManagedCluster, *, now: datetime | None = None
) -> tuple[Operation, Progress] | None:
    """Return the operation in progress, if any. With `now`, ignore operations that are old enough to be abandoned."""
    for kind in ("restore", "save"):
        for work, progress in _operations(rancher, cluster, kind, now):
            if progress.state == "running" or (progress.state == "waiting" and kind == "restore"):
                return work, progress
    return None


def _operations(
    rancher: Rancher, cluster: ManagedCluster, kind: str, now: datetime | None
) -> Iterator[tuple[Operation, Progress]]:
    if cluster.asked_by == "action":
        yield from actions.active_operations(rancher, cluster, kind, now)
    elif cluster.asked_by == "counter":
        work = last_request(rancher, cluster, kind)
        if work is not None and (kind == "save" or work.snapshot):
            yield work, progress_of(_control_plane(rancher, cluster), work)
    elif rancher.knows(OPERATIONS[kind]):
        for resource in rancher.objects(OPERATIONS[kind]):
            if text_at(resource, "metadata", "namespace") == cluster.id:
                name, snapshot = text_at(resource, "metadata", "name"), text_at(resource, "spec", "args", "name")
                work = Operation(kind="restore" if kind == "restore" else "save", snapshot=snapshot, operation=name)
                yield work, operation_progress(resource)


def request_operation(
    rancher: Rancher, cluster: ManagedCluster, work: Operation, *, last_seen: Operation | None
) -> Operation:
    """Request `work` and return it with its identifier. `last_seen` was the latest request when the user confirmed.

    Raises RefusedError `rancher_asked_meanwhile` if another request of this kind has been made since then. For an
    imported cluster, also raises `rancher_operations_off`, or `rancher_too_old` if Rancher lacks the operation.
    """
    if cluster.asked_by == "action":
        return actions.request_operation(rancher, cluster, work, last_seen=last_seen)
    if cluster.asked_by != "counter":
        return _create_operation(rancher, cluster, work)
    number = (last_seen.number if last_seen else 0) + 1
    work = work.model_copy(update={"number": number})
    conflict: TransientError | None = None
    for _ in range(_ATTEMPTS):
        configuration = _reread_configuration(rancher, cluster, conflict)
        current = requested_operation(configuration, work.kind)
        if current == work:  # an earlier attempt succeeded, but its response was lost
            return work
        if current != last_seen:
            raise concurrent_request(cluster.name)
        if work.kind == "restore" and _is_saving(rancher, cluster, configuration):
            configuration = without_snapshot_request(configuration)  # Rancher starts no restore until it has ended
        try:
            stored = rancher.update(PROVISIONED, cluster.place, with_operation(configuration, work))
        except TransientError as error:  # Rancher itself updates this object constantly
            conflict = error
            continue
        if requested_operation(stored, work.kind) != work:
            raise concurrent_request(cluster.name)
        return work
    raise conflict or concurrent_request(cluster.name)


def _is_saving(rancher: Rancher, cluster: ManagedCluster, configuration: Object) -> bool:
    save = requested_operation(configuration, "save")
    return save is not None and progress_of(_control_plane(rancher, cluster), save).state not in _FINAL_STATES


def withdraw_if_overdue(
    rancher: Rancher, cluster: ManagedCluster, work: Operation, progress: Progress, in_phase: timedelta
) -> Progress:
    """Withdraw a restore that Rancher has not started in time, and return it as failed. Otherwise return `progress`.

    A request that stayed would roll the cluster back whenever Rancher got to it. If it cannot be withdrawn,
    `require_progress` reports that.
    """
    is_overdue = not progress.phase and in_phase > timedelta(minutes=deadline_minutes(work.kind, ""))
    if work.kind != "restore" or not is_overdue or progress.state != "waiting" or cluster.asked_by == "action":
        return progress
    for _ in range(_ATTEMPTS):
        try:
            current = _withdraw(rancher, cluster, work)
        except TransientError:
            continue
        except PermanentError as error:
            return progress.model_copy(update={"words": error.message})
        if current.phase or not progress.words:
            return current
        return current.model_copy(update={"words": f"{current.words}; Rancher reports: {progress.words}"})
    return progress


def _withdraw(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> Progress:
    """Return the restore's progress, which is that of a running one if Rancher has only just started it."""
    if (current := _poll(rancher, cluster, work)).state != "waiting":
        return current
    if work.operation:
        rancher.delete(OPERATIONS["restore"], f"{cluster.id}/{work.operation}")
        return _withdrawn_progress()
    configuration = _configuration(rancher, cluster)
    if requested_operation(configuration, "restore") != work:
        raise replaced(cluster.name)
    rancher.update(PROVISIONED, cluster.place, with_operation(configuration, withdrawn(work)))
    return _withdrawn_progress()


def _withdrawn_progress() -> Progress:
    words = (
        "Rancher did not start the restore, so the request was withdrawn. With --config, Rancher may already have "
        "changed the cluster's version or settings, and with --replace, the earlier restore may have stopped it"
    )
    return Progress(phase="", state="failed", words=words)


def _disabled_reason(rancher: Rancher, cluster: ManagedCluster) -> tuple[str, str]:
    """Return why Rancher would never start an operation on an imported cluster, and how to fix that.

    Both strings are empty if no such problem is found.
    """

    def read(kind: str, name: str) -> Object | None:
        try:
            return rancher.get(kind, name)
        except TransientError:  # the next request will hit the same error and report it
            return None
        except PermanentError as error:
            if error.code != "rancher_forbidden":
                raise
            return None

    return disabled_reason(cluster.id, read(FEATURES, FEATURE), read(CLUSTERS, cluster.id), read(SETTINGS, SETTING))


def require_operation(rancher: Rancher, cluster: ManagedCluster, kind: str) -> None:
    """Raise RefusedError `rancher_operations_off` or `rancher_too_old` if an imported cluster lacks the operation."""
    reason, enable_hint = _disabled_reason(rancher, cluster)
    alternative = "holdfast restore plan ID" if kind == "restore" else "holdfast backup run ID --wait"
    if reason:
        raise RefusedError(
            "rancher_operations_off",
            f"Rancher would never start this operation: {cluster.name} is an imported cluster, and {reason}",
            hint=f"{enable_hint}\nWithout Rancher: {alternative}",
        )
    if not rancher.knows(OPERATIONS[kind]):
        raise RefusedError(
            "rancher_too_old",
            f"{cluster.name} is an imported cluster, so this operation requires Rancher 2.15 or later",
            hint=f"Without Rancher: {alternative}",
        )


def _create_operation(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> Operation:
    require_operation(rancher, cluster, work.kind)
    try:
        resource = rancher.create(OPERATIONS[work.kind], operation_resource(cluster, work))
    except TransientError as error:
        raise outcome_unknown(error) from None
    return work.model_copy(update={"operation": text_at(resource, "metadata", "name")})


def follow(
    rancher: Rancher,
    cluster: ManagedCluster,
    work: Operation,
    *,
    clock: Callable[[], datetime],
    sleep: Callable[[float], None],
    is_own: bool = False,
) -> Iterator[Progress]:
    """Poll until the operation ends. While Rancher is unreachable, yield the last phase with a message saying so.

    `is_own` means that the caller made the request, which is then withdrawn if it never starts.

    Raises PermanentError `rancher_phase_stuck` if a phase exceeds its deadline, or `rancher_work_replaced` if a newer
    request superseded this one.
    """
    last, since = Progress(phase="", state="waiting"), clock()
    while True:
        progress = poll_operation(rancher, cluster, work, last)
        if is_own:
            progress = withdraw_if_overdue(rancher, cluster, work, progress, clock() - since)
        yield progress
        if progress.state in _FINAL_STATES:
            return
        if progress.phase != last.phase:
            since = clock()
        last = progress
        require_progress(rancher, cluster, work, progress, clock() - since)
        sleep(POLL_S)


def poll_operation(rancher: Rancher, cluster: ManagedCluster, work: Operation, last: Progress) -> Progress:
    """Poll once. If Rancher is unreachable, return `last` with a message saying so."""
    try:
        return _poll(rancher, cluster, work)
    except TransientError as error:
        return last.model_copy(update={"words": f"Rancher is unreachable; the operation continues: {error.message}"})


def require_progress(
    rancher: Rancher, cluster: ManagedCluster, work: Operation, progress: Progress, in_phase: timedelta
) -> None:
    """Raise PermanentError `rancher_phase_stuck` if the operation has been in its phase for too long."""
    if in_phase > timedelta(minutes=deadline_minutes(work.kind, progress.phase)):
        raise _stuck_error(rancher, cluster, work, progress)


def _poll(rancher: Rancher, cluster: ManagedCluster, work: Operation) -> Progress:
    if cluster.asked_by == "action":
        return actions.poll(rancher, cluster, work)
    if work.operation:
        resource = rancher.get(OPERATIONS[work.kind], f"{cluster.id}/{work.operation}")
        if resource is None:
            raise replaced(cluster.name)
        return operation_progress(resource)
    requested = requested_operation(_configuration(rancher, cluster), work.kind)
    if requested != work:
        if requested == withdrawn(work):
            return _withdrawn_progress()
        raise replaced(cluster.name)
    return progress_of(_control_plane(rancher, cluster), work)


def _stuck_error(rancher: Rancher, cluster: ManagedCluster, work: Operation, progress: Progress) -> PermanentError:
    minutes, detail = (
        deadline_minutes(work.kind, progress.phase),
        f"; Rancher reports: {progress.words}" if progress.words else "",
    )
    if not progress.phase and cluster.asked_by == "object":
        reason, enable_hint = _disabled_reason(rancher, cluster)
        text = f"the Rancher operation has not started after {minutes} minutes{f': {reason}' if reason else ''}{detail}"
        hint = enable_hint or "Check Rancher's agent on the servers: journalctl -u rancher-system-agent"
    elif not progress.phase:
        text = f"the Rancher operation has not started after {minutes} minutes{detail}"
        hint = "Wait until the cluster is provisioned. Until then, Rancher silently skips the request."
    elif cluster.asked_by == "action":
        text = f"phase {progress.phase} has not finished after {minutes} minutes{detail}"
        hint = (
            "Rancher keeps retrying. Fix Docker on the hosts named in Rancher's message, then resume watching: "
            f"{_WATCH_COMMAND} ID. To restore a different snapshot instead, use --replace."
        )
    else:
        text = f"phase {progress.phase} has not finished after {minutes} minutes{detail}"
        hint = (
            "Rancher never times out. Fix the agent on the machine named in Rancher's message: journalctl -u "
            "rancher-system-agent. Or delete that machine in Rancher if it is gone. Then resume watching: "
            f"{_WATCH_COMMAND} ID."
        )
    if not progress.phase and work.kind == "restore":
        text = f"the request is still in Rancher, which may restore the cluster at any time: {text}"
        hint = (
            f"{hint}\nTo withdraw the request, run this in the cluster that hosts Rancher: {_withdrawal(cluster, work)}"
        )
    return PermanentError("rancher_phase_stuck", text, hint=hint)


def _withdrawal(cluster: ManagedCluster, work: Operation) -> str:
    if work.operation:
        return f"kubectl -n {cluster.id} delete etcdsnapshotrestores.operation.cattle.io {work.operation}"
    if cluster.asked_by == "action":
        patch = '{"spec":{"rancherKubernetesEngineConfig":{"restore":{"restore":false}}}}'
        return f"kubectl patch clusters.management.cattle.io {cluster.id} --type=merge -p '{patch}'"
    namespace, _, name = cluster.place.partition("/")
    patch = '{"spec":{"rkeConfig":{"etcdSnapshotRestore":{"name":""}}}}'
    return f"kubectl -n {namespace} patch clusters.provisioning.cattle.io {name} --type=merge -p '{patch}'"


def _reread_configuration(rancher: Rancher, cluster: ManagedCluster, previous_error: TransientError | None) -> Object:
    """Read the configuration before an attempt. `previous_error` is the error of the last attempt, if any."""
    try:
        return _configuration(rancher, cluster)
    except TransientError as error:
        raise error if previous_error is None else outcome_unknown(error) from None


def _configuration(rancher: Rancher, cluster: ManagedCluster) -> Object:
    return _require(rancher.get(PROVISIONED, cluster.place), cluster)


def _control_plane(rancher: Rancher, cluster: ManagedCluster) -> Object:
    return _require(rancher.get(CONTROL_PLANES, cluster.place), cluster)


def _require(resource: Object | None, cluster: ManagedCluster) -> Object:
    if resource is None:
        hint = "Check that the cluster still exists and is visible to the token's user."
        raise PermanentError("rancher_not_found", f"Rancher has no configuration for {cluster.name}", hint=hint)
    return resource
