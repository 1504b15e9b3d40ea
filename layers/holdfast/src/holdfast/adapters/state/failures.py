"""Errors shared by all implementations of the state contracts."""

from collections.abc import Sequence
from datetime import datetime

from holdfast.errors import PermanentError, RefusedError


class NotRegisteredError(PermanentError):
    """An error such as `cluster_unknown`: the table lacks `cluster_ids`, or has no cluster at all if that is empty.

    The table cannot tell whether it has lost them. fleet/registry/lookup.py does, before the error is reported.
    """

    def __init__(self, code: str, message: str, *, hint: str = "", cluster_ids: Sequence[str] = ()) -> None:
        super().__init__(code, message, hint=hint)
        self.cluster_ids = tuple(cluster_ids)


def cluster_unknown(cluster_id: str) -> PermanentError:
    return NotRegisteredError(
        "cluster_unknown",
        f"there is no cluster {cluster_id}",
        hint="List the clusters: holdfast cluster list. Or add one: holdfast cluster apply -f FILE",
        cluster_ids=[cluster_id],
    )


def cluster_exists(cluster_id: str) -> RefusedError:
    return RefusedError(
        "cluster_exists",
        f"cluster {cluster_id} is already registered",
        hint="choose another id, or explicitly replace the registered cluster",
    )


class LeaseHeldError(RefusedError):
    """The error `lease_held`. The run `owner` holds the lease. If that run dies, the lease expires at `expires_at`."""

    def __init__(
        self, code: str, message: str, *, hint: str = "", owner: str = "", expires_at: datetime | None = None
    ) -> None:
        super().__init__(code, message, hint=hint)
        self.owner, self.expires_at = owner, expires_at


def lease_held(cluster_id: str, owner: str, expires_at: datetime) -> LeaseHeldError:
    return LeaseHeldError(
        "lease_held",
        f"another run is in progress on {cluster_id}: {owner} holds the lease until {expires_at:%Y-%m-%dT%H:%M:%SZ}",
        hint="wait for that run to finish; if it crashed, its lease expires at the time shown",
        owner=owner,
        expires_at=expires_at,
    )


def lease_lost(cluster_id: str, owner: str) -> RefusedError:
    return RefusedError(
        "lease_lost",
        f"run {owner} no longer holds the lease on {cluster_id}: it was stopped, or another run took over",
        hint=(
            "for a backup, start a new one (leftovers are cleaned up); for a restore, run: holdfast restore status RUN"
        ),
    )


def run_unknown(cluster_id: str, run_id: str) -> PermanentError:
    return PermanentError(
        "run_unknown", f"there is no run {run_id} of {cluster_id}", hint="list the runs: holdfast run list CLUSTER"
    )
