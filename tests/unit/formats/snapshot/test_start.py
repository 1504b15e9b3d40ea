"""Detection of a database at the start of a file."""

import pytest

from builders.bolt_writer import BoltWriter, etcd_buckets, put
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.start import START_BYTES, declared_size, looks_like_database


@pytest.mark.parametrize("page_size", [512, 4096, 65536])
def test_database_is_recognized_by_either_meta_page(page_size: int) -> None:
    database = BoltWriter(page_size).database(etcd_buckets([put(2, b"a")]))
    for start in (database, database[:1000], bytes(page_size) + database[page_size:]):
        assert looks_like_database(start[:START_BYTES])
    assert declared_size((bytes(page_size) + database[page_size:])[:START_BYTES]) == len(database)


def test_database_at_a_later_offset_is_not_recognized() -> None:
    """In a tar archive, the first file starts at offset 512, and a later one may start at a multiple of a page size."""
    database = BoltWriter().database(etcd_buckets([put(2, b"a")]))
    assert [offset for offset in range(512, 70_000, 512) if looks_like_database(bytes(offset) + database)] == []
    with pytest.raises(DamagedError, match="snapshot_meta_invalid"):
        declared_size(bytes(4096))
