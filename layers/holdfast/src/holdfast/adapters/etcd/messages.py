"""Convert etcd's messages to models.

Servers before 3.4 leave some fields at zero. For those fields, we use an older equivalent.
"""

import re
from collections.abc import Iterable
from typing import Literal

from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.models.etcd import Alarm, Member, MemberStatus

_ALARM_TEXT = re.compile(r"(?:memberID:(\d+)\s+|^)alarm:(NOSPACE|CORRUPT)\b")  # an id of 0 is omitted
_ALARM_KINDS: dict[int, Literal["NOSPACE", "CORRUPT"]] = {rpc.NOSPACE: "NOSPACE", rpc.CORRUPT: "CORRUPT"}


def status_from(endpoint: str, response: rpc.StatusResponse) -> MemberStatus:
    return MemberStatus(
        endpoint=endpoint,
        member_id=f"{response.header.member_id:x}",
        version=response.version,
        db_size=response.db_size,
        db_size_in_use=response.db_size_in_use or response.db_size,
        db_size_quota=response.db_size_quota,
        leader_id=f"{response.leader:x}",
        is_learner=response.is_learner,
        raft_term=response.raft_term,
        raft_index=response.raft_index,
        raft_applied_index=response.raft_applied_index or response.raft_index,
        revision=response.header.revision,
        errors=tuple(error.strip() for error in response.errors),
    )


def members_from(response: rpc.MemberListResponse) -> tuple[Member, ...]:
    members = [
        Member(
            member_id=f"{member.id:x}",
            name=member.name,
            client_urls=tuple(member.client_urls),
            peer_urls=tuple(member.peer_urls),
            is_learner=member.is_learner,
        )
        for member in response.members
    ]
    return tuple(sorted(members, key=lambda member: (member.name, member.member_id)))


def alarms_from(response: rpc.AlarmResponse) -> set[Alarm]:
    return {
        Alarm(member_id=f"{row.member_id:x}", kind=_ALARM_KINDS[row.alarm])
        for row in response.alarms
        if row.alarm in _ALARM_KINDS
    }


def alarms_in_statuses(statuses: Iterable[MemberStatus]) -> set[Alarm]:
    """Parse alarms from the errors in status responses, such as "memberID:1234 alarm:NOSPACE".

    Unlike the Alarm call, this works without quorum. Requires etcd 3.4 or later.
    """
    matches = (match for status in statuses for error in status.errors for match in _ALARM_TEXT.finditer(error))
    return {
        Alarm(member_id=f"{int(match[1] or 0):x}", kind="NOSPACE" if match[2] == "NOSPACE" else "CORRUPT")
        for match in matches
    }
