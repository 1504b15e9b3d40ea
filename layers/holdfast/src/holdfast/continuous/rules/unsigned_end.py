"""The end of a log that nothing vouches for, because the state of its captures was lost with a table or a folder."""

from dataclasses import dataclass, replace
from datetime import datetime

from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import age, moment, plural
from holdfast.continuous.rules.heads import heads_of
from holdfast.continuous.rules.recoverable import StoredLog, find_recoverable
from holdfast.models.continuous import LogRange


@dataclass(frozen=True)
class UnsignedEnd:
    """`range` is the newest one with the override. Without it, the log ends at `signed_revision` and `signed_at`."""

    cluster_id: str
    range: LogRange
    signed_revision: int
    signed_at: datetime

    @property
    def text(self) -> str:
        newer = age(max(round((self.range.end - self.signed_at).total_seconds()), 0))
        revisions = plural(self.range.last_revision - self.signed_revision, "revision")
        return (
            f"the continuous log has an unsigned end that is {newer} newer than its last signed point "
            f"({revisions}, up to {moment(self.range.end)})"
        )

    def hint(self, *, new_hosts: bool = False) -> str:
        command = advised_restore(self.cluster_id, allow=["log_unsigned"], new_hosts=new_hosts)
        return f"Unless someone else may have written to the store, let the restore use that end: {command}"

    def advice(self, *, new_hosts: bool = False) -> str:
        return f"However, {self.text}. {self.hint(new_hosts=new_hosts)}"


def find_unsigned_end(log: StoredLog) -> UnsignedEnd | None:
    """Return the newest writes that only `--allow log_unsigned` recovers, or None if there are none.

    Beyond a timeline's head, there is only a capture that has not finished.
    """
    if not log.needs_signature:
        return None
    log = replace(log, unsigned_bases=())
    ranges = find_recoverable(replace(log, needs_signature=False)).timeline.ranges
    if not ranges or ranges[-1].timeline in heads_of(log.state):
        return None
    newest, base = ranges[-1], ranges[-1].bases[-1]
    signed = (each for each in find_recoverable(log).timeline.ranges if each.timeline == newest.timeline)
    ends = [(base.revision, base.taken_at), *((found.last_revision, found.end) for found in signed)]
    revision, at = max(ends)
    return UnsignedEnd(log.cluster_id, newest, revision, at) if revision < newest.last_revision else None
