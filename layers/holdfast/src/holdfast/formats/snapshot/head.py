"""Read a database's revision, compaction, members and version, before its backup is sealed.

Touches only the two meta pages, the root, the path to the last record, and the small buckets `meta`, `members` and
`cluster`, so a stored database needs just a few ranged reads.
"""

import json
from dataclasses import dataclass

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.record import invalid_record, main_revision
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.database import DatabaseHead

_KEY, _META, _MEMBERS, _CLUSTER = b"key", b"meta", b"members", b"cluster"
_FIRST_REVISION = 1  # the revision of an etcd without any writes


@dataclass(frozen=True, slots=True)
class Compaction:
    """The main revisions of the last scheduled and the last finished compaction. Each is -1 if there was none.

    `scheduled` is greater than `finished` while a compaction is in progress.
    """

    scheduled: int
    finished: int

    @property
    def latest(self) -> int:
        """The effective compact revision. etcd rejects older revisions as soon as a compaction is scheduled."""
        return max(self.scheduled, self.finished)


def read_head(source: PageSource) -> DatabaseHead:
    """Read the database's metadata. Raises DamagedError if a page that holds it is invalid."""
    return read_head_and_compaction(source)[0]


def read_head_and_compaction(source: PageSource) -> tuple[DatabaseHead, Compaction]:
    bolt = BoltFile(source)
    metadata = dict(bolt.items(_META))
    compaction = read_compaction(metadata)
    head = DatabaseHead(
        page_size=bolt.meta.page_size,
        high_water_pages=bolt.meta.high_water,
        txid=bolt.meta.txid,
        # If a compaction removed the last record, etcd is at the compaction's revision.
        revision=max(last_record_revision(bolt), compaction.latest, _FIRST_REVISION),
        compact_revision=compaction.finished,
        consistent_index=_consistent_index(metadata),
        members=_member_names(bolt),
        cluster_version=_cluster_version(bolt),
    )
    return head, compaction


def check_small_buckets(bolt: BoltFile) -> None:
    """Raise DamagedError unless everything but the keys can be read, and so copied into another database."""
    metadata = bolt.small_buckets().get(_META, {})
    read_compaction(metadata)
    _consistent_index(metadata)
    _member_names(bolt)


def _consistent_index(metadata: dict[bytes, bytes]) -> int:
    index = metadata.get(b"consistent_index", bytes(8))
    if len(index) != 8:
        raise invalid_record(f"consistent_index has {len(index)} bytes, not 8")
    return int.from_bytes(index, "big")


def read_compaction(metadata: dict[bytes, bytes]) -> Compaction:
    """Parse the items of the bucket `meta`. Raises DamagedError."""
    return Compaction(
        scheduled=_compaction_revision(metadata.get(b"scheduledCompactRev")),
        finished=_compaction_revision(metadata.get(b"finishedCompactRev")),
    )


def _compaction_revision(mark: bytes | None) -> int:
    return -1 if mark is None else main_revision(mark)


def last_record_revision(bolt: BoltFile) -> int:
    """Return the main revision of the last record, or 0 if there is none."""
    for _, elements in bolt.leaves(_KEY):
        if elements:
            return main_revision(elements[-1][0])
    return 0


def _member_names(bolt: BoltFile) -> tuple[str, ...]:
    if _MEMBERS not in bolt.buckets:
        return ()
    names = {_member_name(value) for _, value in bolt.items(_MEMBERS)}
    return tuple(sorted(names - {""}))


def _member_name(value: bytes) -> str:
    """Parse a member's JSON: {"id": …, "peerURLs": […], "name": …}. (Source: etcd `membership/member.go`.)"""
    try:
        member = json.loads(value)
    except (ValueError, RecursionError) as error:
        raise invalid_record("an entry of the members bucket is not JSON") from error
    name = member.get("name", "") if isinstance(member, dict) else None
    if not isinstance(name, str):
        raise invalid_record("an entry of the members bucket is not a valid member")
    return name


def _cluster_version(bolt: BoltFile) -> str:
    if _CLUSTER not in bolt.buckets:
        return ""
    return dict(bolt.items(_CLUSTER)).get(b"clusterVersion", b"").decode("ascii", errors="backslashreplace")
