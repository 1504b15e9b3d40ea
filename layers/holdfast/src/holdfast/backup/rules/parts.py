"""Part sizes for multipart uploads."""

MIB = 1024 * 1024

# S3 allows at most 10,000 parts, each at least 5 MiB except the last.
MAX_PARTS = 10_000
# Three parts are held in memory at a time during an upload, so small parts keep memory use low.
MIN_PART_BYTES = 8 * MIB
# A safety factor: the database may grow between planning and upload, and it may not compress at all.
GROWTH_FACTOR = 2


def part_size(expected_bytes: int) -> int:
    """Return the part size in bytes, a multiple of 1 MiB, for a database of `expected_bytes`."""
    needed = -(-expected_bytes * GROWTH_FACTOR // MAX_PARTS)
    return max(MIN_PART_BYTES, -(-needed // MIB) * MIB)


def node_part_size(expected_bytes: int) -> int:
    """Return the part size for uploads from a node.

    These parts are larger, because each one needs its own presigned URL and is stored in a file, not in memory.
    """
    return max(2 * MIN_PART_BYTES, part_size(expected_bytes))


def part_count(expected_bytes: int, part_bytes: int) -> int:
    """Return how many URLs a node gets: enough for a database that has grown and does not compress."""
    return min(MAX_PARTS, expected_bytes * GROWTH_FACTOR // part_bytes + 1)
