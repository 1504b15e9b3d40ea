"""Object Lock rules shared by all implementations: when to set a retention, and when removal is blocked."""

from datetime import datetime

from holdfast.adapters.storage.base import LockState
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import LockMode

_RANKS: dict[LockMode | None, int] = {None: 0, "governance": 1, "compliance": 2}


def whole_second(until: datetime) -> datetime:
    """Truncate to whole seconds, as stores do; otherwise an existing lock would look shorter than requested."""
    return until.replace(microsecond=0)


def needs_lock(current: LockState, mode: LockMode, until: datetime, where: str) -> bool:
    """Return whether the retention needs to be set.

    Raises RefusedError `lock_would_be_shorter` for an earlier date or a weaker mode, even if the lock has expired.
    """
    if current.until is None or current.mode is None:
        return True
    end = whole_second(current.until)
    if until < end or _RANKS[mode] < _RANKS[current.mode]:
        raise RefusedError(
            "lock_would_be_shorter",
            f"{where} is locked in {current.mode} mode until {end:%Y-%m-%dT%H:%M:%SZ}; cannot change that to {mode} "
            f"mode until {until:%Y-%m-%dT%H:%M:%SZ}",
            hint="A lock can only be extended or made stricter.",
        )
    return until > end or mode != current.mode


def blocks_removal(state: LockState, now: datetime) -> bool:
    """Return whether the lock state blocks removal at `now`."""
    return state.held or (state.until is not None and state.until > now)


def unsupported(where: str, detail: str = "") -> PermanentError:
    return PermanentError(
        "object_lock_unsupported",
        f"{where}: the bucket has no Object Lock{': ' if detail else ''}{detail}",
        hint="Use a bucket with Object Lock enabled. Backups in this bucket are protected only by permissions.",
    )


def locked(where: str, detail: str) -> RefusedError:
    return RefusedError(
        "object_locked",
        f"{where} is locked and was not changed: {detail}",
        hint="Wait for the lock to expire, or release the hold: holdfast backup unhold CLUSTER BACKUP",
    )
