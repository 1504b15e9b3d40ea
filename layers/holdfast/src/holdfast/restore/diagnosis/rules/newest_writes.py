"""The newest writes of each side of a split, leaving out those that any running control plane makes."""

import json
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence

from pydantic import Base64Bytes

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_all
from holdfast.common.text.safe_text import printable
from holdfast.models.base import StoredModel
from holdfast.models.node import NodeEtcd, NodeSurvey

# etcd reads all values to sort the keys, which a larger database should be spared during an outage.
MAX_SORTED_BYTES = 1 << 30
_SHOWN = 3
_PREFIXES = ("/kubernetes.io/", "/registry/")
_ROUTINE = ("events", "leases", "masterleases", "minions")


class _Write(StoredModel):
    key: Base64Bytes
    mod_revision: int


class _Range(StoredModel):
    kvs: tuple[_Write, ...] = ()


class NewestWrites(StoredModel):
    """The report of node_scripts/newest_writes.sh."""

    ranges: tuple[_Range, ...]

    def since(self, revision: int) -> list[str]:
        """Return the names of the newest objects that were written after the revision."""
        writes = (write for found in self.ranges for write in found.kvs if write.mod_revision > revision)
        newest = sorted(writes, key=lambda write: write.mod_revision, reverse=True)[:_SHOWN]
        return [printable(write.key.decode(errors="replace").split("/", 2)[-1][:100]) for write in newest]


def query_variables(survey: NodeSurvey) -> dict[str, str]:
    """Return the variables of node_scripts/newest_writes.sh."""
    if survey.etcd is None:
        return {}
    access = {"http_url": survey.etcd_http_url, "ca": survey.etcd.ca, "cert": survey.etcd.cert}
    return access | {"key_file": survey.etcd.key, "requests": "\n".join(_requests())}


def _requests() -> Iterator[str]:
    skipped = [f"{prefix}{resource}{end}" for prefix in _PREFIXES for resource in _ROUTINE for end in "/0"]
    bounds = [b64encode(bound.encode()).decode() for bound in ("/", *skipped, "0")]
    order = {"sort_target": "MOD", "sort_order": "DESCEND", "limit": _SHOWN, "keys_only": True, "serializable": True}
    for start, end in zip(bounds[::2], bounds[1::2], strict=True):
        yield json.dumps({"key": start, "range_end": end, **order})


def describe_newest(side: Sequence[NodeEtcd], writes: Mapping[str, NewestWrites]) -> Iterator[str]:
    report = next((writes[member.node] for member in side if member.node in writes), None)
    if report and (names := report.since(0)):
        yield f"the newest writes on {join_all([member.node for member in side])}: {', '.join(names)}"


def describe_abandoned(side: Sequence[NodeEtcd], writes: Mapping[str, NewestWrites], left_at: int) -> str:
    """Say whether an abandoned etcd has accepted writes after the revision `left_at`, which is 0 if unknown."""
    subject = f"the etcd on {join_all([member.node for member in side])}"
    if not left_at:
        return next(describe_newest(side, writes), f"{subject} may have accepted writes since the restore")
    count = max(member.status.revision for member in side) - left_at
    if count <= 0:
        return f"{subject} has accepted no write since the restore"
    text = f"{subject} has accepted {plural(count, 'write')} that the restored cluster lacks"
    report = next((writes[member.node] for member in side if member.node in writes), None)
    if report is None:
        return text
    if names := report.since(left_at):
        return f"{text}; the newest: {', '.join(names)}"
    return f"{text}, but only deletions, or changes to Leases, Events and Nodes"
