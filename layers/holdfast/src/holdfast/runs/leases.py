"""The lease that reserves a cluster for one run, or for one change to its spec (the registered cluster file).

A run reads the spec only after it acquires the lease. A command that changes the spec's nodes or storage holds the
lease while it writes the spec. As a result, no run starts with a spec that is being replaced.
"""

from contextlib import suppress
from datetime import timedelta

from holdfast.adapters.state.failures import LeaseHeldError
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.services import Services

# The prefix of the lease owner's name while a spec is being written (fleet/registry/unfinished.py).
REGISTRATION_OWNER_PREFIX = "registration-"


def take_lease(services: Services, cluster_id: str, run_id: str, span: timedelta) -> None:
    """Acquire the lease. Raises LeaseHeldError `lease_held` or TransientError `cluster_being_changed`."""
    now = services.clock()
    try:
        services.leases.acquire(cluster_id, run_id, now=now, expires_at=now + span)
    except LeaseHeldError as error:
        if not error.owner.startswith(REGISTRATION_OWNER_PREFIX):
            raise _busy_error(services, cluster_id, error) from None
        text = f"the configuration of {cluster_id} is being changed"
        raise TransientError("cluster_being_changed", text, hint="Try again in a minute.") from None


def _busy_error(services: Services, cluster_id: str, error: LeaseHeldError) -> LeaseHeldError:
    """Return an error that names the run holding the lease.

    The message omits the lease's expiry time, which says nothing about when the run will end.
    """
    record = none_if_run_unknown(lambda: services.runs.get(cluster_id, error.owner))
    holder = "another run"
    if record is not None:
        job = JOB_NAMES[record.job]
        holder = f"an {job}" if job[0] in "aeiou" else f"a {job}"
    return LeaseHeldError(
        error.code,
        f"{holder} of {cluster_id} is in progress: {error.owner}",
        hint=f"Try again when it has ended. To follow it: holdfast run watch {error.owner}",
        owner=error.owner,
        expires_at=error.expires_at,
    )


def lease_cluster(services: Services, cluster_id: str, run_id: str, span: timedelta) -> ClusterSpec:
    """Acquire the lease and return the cluster's spec. Release the lease if the spec cannot be read."""
    take_lease(services, cluster_id, run_id, span)
    try:
        return services.clusters.get(cluster_id)
    except HoldfastError:
        with suppress(HoldfastError):
            expire_lease(services, cluster_id, run_id)
        raise


def expire_lease(services: Services, cluster_id: str, run_id: str) -> None:
    """Release the lease by expiring it, because the functions that start runs have no permission to delete it."""
    services.leases.renew(cluster_id, run_id, expires_at=services.clock())
