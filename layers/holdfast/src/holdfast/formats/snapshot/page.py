"""Parse and bounds-check one bbolt page.

All numbers are little endian. Header (16 bytes): id u64, flags u16, count u16, overflow u32 (the number of continuation
pages). Leaf element: flags u32, pos u32, ksize u32, vsize u32. Branch element: pos u32, ksize u32, page id u64. `pos`
is relative to the element. bbolt has always written keys and values contiguously, in element order, right after the
element table. This reader requires that layout, so elements cannot overlap. (Source: bbolt `page.go`, `node.go`.)
"""

import struct

from holdfast.errors import DamagedError

HEADER_BYTES = 16
BRANCH, LEAF, META, FREELIST = 0x01, 0x02, 0x04, 0x10
BUCKET_ELEMENT = 0x01

HEADER = struct.Struct("<QHHI")
_LEAF_ELEMENT = struct.Struct("<IIII")
_BRANCH_ELEMENT = struct.Struct("<IIQ")

# A key, then the positions in the page where its value begins and ends.
type LeafElement = tuple[bytes, int, int]
# A page id and its key range [low, high); None means unbounded.
type Child = tuple[int, bytes, bytes | None]


def invalid_page(page_id: int, reason: str) -> DamagedError:
    return DamagedError(
        "snapshot_page_invalid",
        f"page {page_id}: {reason}",
        hint="The database is damaged, even if its hash matches. Use another backup, and check the member that it "
        "came from.",
    )


def leaf_elements(
    page: bytes, page_id: int, count: int, low: bytes, high: bytes | None, kind: int
) -> list[LeafElement]:
    """Return a leaf's elements in ascending order. All must be of `kind`: 0 (plain) or BUCKET_ELEMENT."""
    entry, offset = HEADER_BYTES, HEADER_BYTES + 16 * count
    if offset > len(page):
        raise invalid_page(page_id, f"{count} elements do not fit")
    elements: list[LeafElement] = []
    previous = b""
    for flags, pos, ksize, vsize in _LEAF_ELEMENT.iter_unpack(page[entry:offset]):
        if entry + pos != offset or flags != kind:
            raise invalid_page(page_id, f"an element at {entry} has flags {flags:#x} and points to {entry + pos}")
        key = page[offset : offset + ksize]
        if key <= previous:
            raise invalid_page(page_id, f"keys are not ascending at element {len(elements)}")
        previous = key
        value_start = offset + ksize
        offset = value_start + vsize
        elements.append((key, value_start, offset))
        entry += 16
    _check_bounds(page, page_id, offset, elements[0][0] if elements else low, previous, low, high)
    return elements


def branch_children(page: bytes, page_id: int, count: int, low: bytes, high: bytes | None) -> list[Child]:
    """Return a branch's children in ascending order, each with its key range."""
    entry, offset = HEADER_BYTES, HEADER_BYTES + 16 * count
    if not count or offset > len(page):
        raise invalid_page(page_id, f"a branch cannot have {count} elements")
    keys: list[bytes] = []
    ids: list[int] = []
    previous = b""
    for pos, ksize, child in _BRANCH_ELEMENT.iter_unpack(page[entry:offset]):
        if entry + pos != offset:
            raise invalid_page(page_id, f"an element at {entry} points to {entry + pos}")
        key = page[offset : offset + ksize]
        if key <= previous:
            raise invalid_page(page_id, f"keys are not ascending at element {len(keys)}")
        keys.append(key)
        ids.append(child)
        previous = key
        offset += ksize
        entry += 16
    _check_bounds(page, page_id, offset, keys[0], previous, low, high)
    return list(zip(ids, keys, [*keys[1:], high], strict=True))


def _check_bounds(
    page: bytes, page_id: int, end: int, first: bytes, last: bytes, low: bytes, high: bytes | None
) -> None:
    if end > len(page):
        raise invalid_page(page_id, f"elements end at {end}, past the page's {len(page)} bytes")
    if first < low or (high is not None and last >= high):
        raise invalid_page(page_id, "keys are outside the range set by the parent branch")
