"""Predict the HashKV of a restored member from the backup."""

import google_crc32c

from holdfast.models.database import DatabaseSummary
from holdfast.models.etcd import HashKV


def hash_after_restore(database: DatabaseSummary, bump: int) -> HashKV | None:
    """Return the HashKV after restoring `database` with a revision bump (0 for none), before any write.

    Query the member at the result's `revision`, because earlier revisions are compacted. Returns None if the
    verification report lacks the necessary data.

    A bump drops all history and adds one record without a value. That record's key is hashed last. It consists of the
    new revision in 8 bytes, "_", and 8 zero bytes. Source: unsafeBumpBucketsRevision in etcdutl's
    `snapshot/v3_snapshot.go`; confirmed with 3.5.30, 3.6.14 and 3.7.1.
    """
    if not bump:
        return database.hash_kv
    if database.living_crc is None:
        return None
    revision = database.head.revision + bump
    last_key = revision.to_bytes(8, "big") + b"_" + bytes(8)
    return HashKV(
        hash=google_crc32c.extend(database.living_crc, last_key), revision=revision, compact_revision=revision
    )
