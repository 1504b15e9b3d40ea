"""Serialize cluster specs so that older releases can still read them.

Every release rejects unknown fields. The first release's fields are always written, but a later field is written only
if it differs from its default. An older CLI can therefore read every spec that uses no newer feature.
"""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from holdfast.models.cluster import ClusterSpec

_STORE = "endpoint region addressing ca proxy connect_timeout_s read_timeout_s attempts checksums"
_RULE = "keep_last keep_days keep_hourly keep_daily keep_weekly keep_monthly keep_yearly"
# The first release's fields, by model. Never add to this list.
_ORIGINAL_FIELDS: Mapping[str, str] = {
    "ClusterSpec": "id driver description transport schedule version_watch retention lock storage",
    "EtcdTransport": "kind endpoints credentials server_name",
    "SshTransport": "kind nodes user credentials jump",
    "SshNode": "host port host_keys name",
    "SshJump": "host port host_keys user credentials",
    "SsmTransport": "kind nodes",
    "SsmNode": "name instance",
    "KubernetesTransport": "kind credentials via etcd_credentials server_name image namespace",
    "ScheduleSpec": "cron rate timezone flexible_minutes paused",
    "VersionWatchSpec": "every paused",
    "RetentionSpec": f"{_RULE} keep_at_least unverified_days manual",
    "RetentionRule": _RULE,
    "LockSpec": "mode days",
    "StorageSpec": f"{_STORE} bucket secrets_bucket folder credentials secrets_credentials role secrets_role encryption"
    " conditional_puts object_lock",
    "RoleSpec": "arn external_id session_name",
    "EncryptionSpec": "kind key secrets_key",
}


def stored_text(spec: ClusterSpec) -> str:
    """Return the spec as JSON, omitting fields added since the first release if they have their default value."""
    return spec.model_dump_json(exclude=_omitted_fields(spec))


def _omitted_fields(value: object) -> dict[Any, Any]:
    """Return the fields to omit, in the format of pydantic's `exclude`."""
    if isinstance(value, tuple):
        inner = {index: _omitted_fields(each) for index, each in enumerate(value)}
        return {index: fields for index, fields in inner.items() if fields}
    if not isinstance(value, BaseModel):
        return {}
    original = _ORIGINAL_FIELDS.get(type(value).__name__, "").split()
    omitted: dict[Any, Any] = {}
    for name, field in type(value).model_fields.items():
        current = getattr(value, name)
        if name not in original and current == field.get_default(call_default_factory=True):
            omitted[name] = True
        elif inner := _omitted_fields(current):
            omitted[name] = inner
    return omitted
