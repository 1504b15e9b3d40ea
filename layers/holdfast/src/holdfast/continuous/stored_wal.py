"""Read a write-ahead log that a node has uploaded.

`timeline`, dry runs, and `object history`, `get`, `list`, `diff` and `extract` have the stack copy the log, and replay
it on your machine. They download a backup for that. Retention removes the copy after a day. `--into`, `--consequences`,
`backup download`, drills and the HTTP API's reads and previews do not read the log. To use those, start a run, decline
its plan, and name the point's backup from `holdfast backup list`.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.data_folders import unpack_log
from holdfast.backup.readback import open_database
from holdfast.backup.unpacking import READ_BYTES
from holdfast.common.source_rank import Position
from holdfast.formats.snapshot.writer import DatabasePages
from holdfast.formats.wal.history import replayed_history
from holdfast.formats.wal.log import MemberLog
from holdfast.models.backup import SnapshotObject
from holdfast.models.replay import ReplayedPoint


def read_stored_wal(
    reader: ObjectReader,
    archive: SnapshotObject,
    stack: ExitStack,
    work_dir: Path,
    sightings: dict[str, Position] | None = None,
) -> MemberLog:
    """Download and check the archive. The other arguments are as for `unpack_log`."""
    with open_database(reader, archive, work_dir) as tar:
        chunks = (tar.read(start, min(READ_BYTES, tar.size - start)) for start in range(0, tar.size, READ_BYTES))
        return unpack_log(chunks, stack, work_dir, sightings)


@contextmanager
def replayed_pages(reader: ObjectReader, point: ReplayedPoint, work_dir: Path) -> Iterator[DatabasePages]:
    """Repeat the replay that found a point, and yield the point's database."""
    with ExitStack() as stack:
        log = read_stored_wal(reader, point.log, stack, work_dir)
        base = stack.enter_context(open_database(reader, point.onto, work_dir))
        yield stack.enter_context(replayed_history(base, log, work_dir)).pages(point.revision)
