"""Parse the output of etcdctl 3.4, 3.5 and 3.6. Ids are decimal and exceed 2^53; zero fields are omitted."""

import base64
import json
import re
from collections.abc import Iterable
from typing import Any, Literal

from holdfast.formats.node_output.unreadable import build_model, unreadable
from holdfast.formats.node_output.yaml_text import items, mapping, text_of
from holdfast.models.etcd import Alarm, HashKV, Member, MemberStatus

MAX_JSON_CHARS = 1 << 20
_MAX_ID = (1 << 64) - 1
# etcd omits a member id of 0, which means that it cannot tell.
_ALARM_LINE = re.compile(r"(?:memberID:(\d{1,20})\s+|^)alarm:(NOSPACE|CORRUPT)\b", re.ASCII)
_ALARM_KINDS: dict[Any, Literal["NOSPACE", "CORRUPT"]] = {
    1: "NOSPACE",
    2: "CORRUPT",
    "NOSPACE": "NOSPACE",
    "CORRUPT": "CORRUPT",
}
_VERSION = re.compile(r"etcdctl version:?\s+v?(\d[0-9A-Za-z.+-]{0,40})", re.ASCII)


def read_status(source: str, text: str, endpoint: str) -> tuple[str, MemberStatus]:
    """Parse the single row of `endpoint status -w json` into the cluster id and the member's status.

    The status is labelled with `endpoint`, even if another URL was queried. Raises PermanentError
    `node_output_unreadable`.
    """
    rows = items(_json(source, text))
    if len(rows) != 1:
        raise unreadable(source, f"expected one row, got {len(rows)} rows")
    status = mapping(mapping(rows[0]).get("Status"))
    header = mapping(status.get("header"))
    size, applied = _number(source, status, "dbSize"), _number(source, status, "raftAppliedIndex")
    index = _number(source, status, "raftIndex")
    cluster, member = _number(source, header, "cluster_id"), _number(source, header, "member_id")
    if not cluster or not member:
        raise unreadable(source, "the header has no cluster id or no member id")
    return f"{cluster:x}", build_model(
        source,
        MemberStatus,
        endpoint=endpoint,
        member_id=f"{member:x}",
        version=text_of(status.get("version")),
        db_size=size,
        db_size_in_use=_number(source, status, "dbSizeInUse") or size,
        db_size_quota=_number(source, status, "dbSizeQuota"),
        leader_id=f"{_number(source, status, 'leader'):x}",
        is_learner=status.get("isLearner") is True,
        raft_term=_number(source, status, "raftTerm"),
        raft_index=index,
        raft_applied_index=applied or index,
        revision=_number(source, header, "revision"),
        errors=tuple(text_of(each).strip() for each in items(status.get("errors"))),
    )


def read_hash_kv(source: str, text: str, revision: int) -> HashKV:
    """Parse the single row of `endpoint hashkv -w json`. Raises PermanentError `node_output_unreadable`."""
    rows = items(_json(source, text))
    row = mapping(mapping(rows[0]).get("HashKV")) if len(rows) == 1 else {}
    if "hash" not in row:
        raise unreadable(source, "expected one row with a hash")
    compacted = -1 if row.get("compact_revision") in (-1, "-1") else _number(source, row, "compact_revision")
    return HashKV(hash=_number(source, row, "hash"), revision=revision, compact_revision=compacted)


def read_members(source: str, text: str) -> tuple[Member, ...]:
    """Parse `member list -w json`, sorted by name.

    Raises PermanentError `node_output_unreadable` if the output is invalid or the list is empty.
    """
    rows = items(mapping(_json(source, text)).get("members"))
    if not rows:
        raise unreadable(source, "no members are listed")
    members = [_member(source, mapping(row)) for row in rows]
    return tuple(sorted(members, key=lambda member: (member.name, member.member_id)))


def _member(source: str, row: dict[str, Any]) -> Member:
    return build_model(
        source,
        Member,
        member_id=f"{_number(source, row, 'ID'):x}",
        name=text_of(row.get("name")),
        client_urls=tuple(text_of(url) for url in items(row.get("clientURLs"))),
        peer_urls=tuple(text_of(url) for url in items(row.get("peerURLs"))),
        is_learner=row.get("isLearner") is True,
    )


def read_alarms(source: str, text: str) -> tuple[Alarm, ...]:
    """Parse `alarm list`, with or without `-w json`.

    Unknown alarm types are skipped, since etcd may add new ones. Raises PermanentError `node_output_unreadable`.
    """
    if not text.strip().startswith("{"):
        lines = [line for line in text.splitlines() if line.strip()]
        if any(not line.startswith("memberID:") for line in lines):
            raise unreadable(source, "unexpected line in the alarm list")
        return alarms_in(lines)
    rows = [mapping(row) for row in items(mapping(_json(source, text)).get("alarms"))]
    alarms = {
        Alarm(member_id=f"{_number(source, row, 'memberID'):x}", kind=_ALARM_KINDS[kind])
        for row in rows
        if isinstance(kind := row.get("alarm"), int | str) and kind in _ALARM_KINDS
    }
    return _sorted(alarms)


def alarms_in(lines: Iterable[str]) -> tuple[Alarm, ...]:
    """Find alarms in `alarm list` lines or in status errors. Reading those errors needs no quorum (etcd 3.4+)."""
    matches = [match for line in lines for match in _ALARM_LINE.finditer(line)]
    return _sorted({Alarm(member_id=f"{int(match[1] or 0):x}", kind=_ALARM_KINDS[match[2]]) for match in matches})


def read_range(source: str, text: str) -> tuple[int, bytes]:
    """Parse `get -w json` into the number of keys in the range, whatever the limit, and the first key's value.

    Raises PermanentError `node_output_unreadable`.
    """
    response = mapping(_json(source, text))
    if "header" not in response:
        raise unreadable(source, "the response has no header")
    first = mapping(next(iter(items(response.get("kvs"))), None))
    try:
        return _number(source, response, "count"), base64.b64decode(text_of(first.get("value")))
    except ValueError:
        raise unreadable(source, "the value is not base64") from None


def read_version(text: str) -> str:
    """Return the version in `etcdctl version` output, such as "3.4.23", or "" if there is none."""
    match = _VERSION.search(text[:4096])
    return match[1] if match else ""


def last_error_line(text: str) -> str:
    """Return the last line that a failed etcdctl command printed, up to 400 characters.

    etcdctl's own error is preferred to what crictl or kubectl adds about its exit code.
    """
    lines = [line.strip() for line in text[-4096:].splitlines() if line.strip()]
    lines = [line for line in lines if line.startswith(("Error: ", "Failed to get the "))] or lines
    return lines[-1][:400] if lines else ""


def _sorted(alarms: set[Alarm]) -> tuple[Alarm, ...]:
    return tuple(sorted(alarms, key=lambda alarm: (alarm.member_id, alarm.kind)))


def _json(source: str, text: str) -> Any:
    if len(text) > MAX_JSON_CHARS:
        raise unreadable(source, f"it has more than {MAX_JSON_CHARS} characters")
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        raise unreadable(source, "invalid JSON") from None


def _number(source: str, row: dict[str, Any], name: str) -> int:
    """Read a uint64, which protobuf's JSON may encode as a string. A missing field is 0."""
    value = row.get(name, 0)
    if isinstance(value, str) and re.fullmatch(r"\d{1,20}", value, re.ASCII):
        value = int(value)
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= _MAX_ID:
        raise unreadable(source, f"{name} is not an unsigned 64-bit integer")
    return value
