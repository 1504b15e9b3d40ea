"""Read etcd's cluster id from the first bytes of a write-ahead log file."""

import re

_VARINT = rb"[\x80-\xff]{0,9}[\x00-\x7f]"
# A record of type 1, with its checksum, and then `etcdserverpb.Metadata`: the member's id and the cluster's.
_METADATA = re.compile(rb"\x08\x01\x10%b\x1a.\x08%b\x10(%b)" % (_VARINT, _VARINT, _VARINT), re.DOTALL)


def cluster_id_in(head: bytes) -> str:
    """Return the id in hex, or "" if the bytes do not have one."""
    match = _METADATA.search(head)
    if match is None:
        return ""
    return f"{sum((byte & 0x7F) << 7 * place for place, byte in enumerate(match[1])):x}"
