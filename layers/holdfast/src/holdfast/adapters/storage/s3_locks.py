"""S3 Object Lock: retention and legal hold on the newest version of an object.

Uses GetObjectRetention and GetObjectLegalHold instead of HEAD, so that a role can check a lock without permission to
read the object.
"""

from datetime import UTC, datetime
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.failures import error_code, error_message, is_lock_error, storage_errors
from holdfast.adapters.storage.lock_rules import locked, needs_lock, unsupported, whole_second
from holdfast.adapters.storage.s3_features import has_version
from holdfast.errors import HoldfastError
from holdfast.models.cluster import LockMode

# Codes for an object without a retention or hold, from S3 and Ceph RADOS Gateway respectively.
_NOT_SET = frozenset({"NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError"})
# S3 and Ceph return InvalidRequest for a bucket without Object Lock. Stores that lack the feature return the others.
_UNSUPPORTED = frozenset({"InvalidRequest", "NotImplemented", "MethodNotAllowed"})
_MODES: dict[str, LockMode] = {"GOVERNANCE": "governance", "COMPLIANCE": "compliance"}


class S3Locks:
    """Object Lock for one bucket. It never bypasses a governance lock and has no permission to do so.

    With `plain_policy`, no request about locks is sent for an object without versions, which cannot have one. The keys
    may lack the permissions, and rclone would take a hold for the object's new content.
    """

    def __init__(self, client: Any, bucket: str, *, plain_policy: bool = False) -> None:
        self._client = client
        self._bucket = bucket
        self._plain_policy = plain_policy

    def _is_lockable(self, key: str) -> bool:
        with storage_errors(self._uri(key)):
            return not self._plain_policy or has_version(self._client, self._bucket, key)

    def _require_lockable(self, key: str) -> None:
        if not self._is_lockable(key):
            raise unsupported(self._uri(key), "it has no versioning")

    def lock(self, key: str, mode: LockMode, until: datetime) -> None:
        """Set the retention. If two callers race, the store rejects the second request if it is weaker."""
        self._require_lockable(key)
        until = whole_second(until)
        current = self._retention(key, required=True)
        if needs_lock(current, mode, until, self._uri(key)):
            self._put("put_object_retention", key, Retention={"Mode": mode.upper(), "RetainUntilDate": until})

    def hold(self, key: str) -> None:
        self._require_lockable(key)
        self._put("put_object_legal_hold", key, LegalHold={"Status": "ON"})

    def release(self, key: str) -> None:
        self._require_lockable(key)
        self._put("put_object_legal_hold", key, LegalHold={"Status": "OFF"})

    def lock_state(self, key: str) -> LockState:
        if not self._is_lockable(key):
            return LockState()
        current = self._retention(key)
        hold = self._get("get_object_legal_hold", key, "LegalHold")
        return LockState(current.mode, current.until, held=hold.get("Status") == "ON")

    def _retention(self, key: str, *, required: bool = False) -> LockState:
        retention = self._get("get_object_retention", key, "Retention", required=required)
        if "RetainUntilDate" not in retention:
            return LockState()
        return LockState(_MODES[retention["Mode"]], retention["RetainUntilDate"].astimezone(UTC))

    def _get(self, operation: str, key: str, field: str, *, required: bool = False) -> dict[str, Any]:
        """Return the lock setting, or {} if unset. A bucket without Object Lock is an error only if `required`."""
        with storage_errors(self._uri(key)):
            try:
                response = getattr(self._client, operation)(Bucket=self._bucket, Key=key)
            except ClientError as error:
                if error_code(error) in _NOT_SET:
                    return {}
                if error_code(error) not in _UNSUPPORTED:
                    raise
                if required:
                    raise unsupported(self._uri(key), error_message(error)) from error
                return {}
        return dict(response.get(field, {}))

    def _put(self, operation: str, key: str, **parameters: Any) -> None:
        with storage_errors(self._uri(key)):
            try:
                getattr(self._client, operation)(Bucket=self._bucket, Key=key, **parameters)
            except ClientError as error:
                if is_lock_error(error):
                    raise locked(self._uri(key), error_message(error)) from error
                if error_code(error) not in _UNSUPPORTED:
                    raise
                raise unsupported(self._uri(key), error_message(error)) from error

    def _uri(self, key: str) -> str:
        return f"s3://{self._bucket}/{key}"


class NoLocks:
    """ObjectLocks for a store configured without Object Lock. Makes no requests."""

    def __init__(self, bucket: str) -> None:
        self._bucket = bucket

    def lock(self, key: str, _mode: LockMode, _until: datetime) -> None:
        raise self._unsupported(key)

    def hold(self, key: str) -> None:
        raise self._unsupported(key)

    def release(self, key: str) -> None:
        raise self._unsupported(key)

    def lock_state(self, _key: str) -> LockState:
        return LockState()

    def _unsupported(self, key: str) -> HoldfastError:
        return unsupported(f"s3://{self._bucket}/{key}", "the storage settings have `object_lock: false`")
