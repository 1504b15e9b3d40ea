"""Open a stored backup to read its objects."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import TYPE_CHECKING

from holdfast.engine.backups.readback import read_back, require_disk_space
from holdfast.engine.backups.stored_head import check_size
from holdfast.engine.catalogue.damage import reporting_damage
from holdfast.engine.catalogue.signing import load_signed
from holdfast.engine.objects.index import open_index
from holdfast.engine.objects.snapshot import Snapshot
from holdfast.engine.services import Services
from holdfast.errors import none_on
from holdfast.etcd.format.seekable import FrameSource, SeekTable
from holdfast.etcd.format.source import FileSource
from holdfast.etcd.format.trailer import TRAILER_BYTES
from holdfast.models.backup import Manifest, SnapshotObject
from holdfast.storage.base import ObjectReader

if TYPE_CHECKING:
    from holdfast.objects.encryption import Keyring


@contextmanager
def open_backup(
    services: Services,
    cluster_id: str,
    backup: str,
    *,
    load_keys: "Callable[[Manifest], Keyring] | None" = None,
    full_download: bool = False,
    work_dir: Path | None = None,
    on_unindexed: Callable[[Manifest], None] = lambda _: None,
) -> Iterator[Snapshot]:
    """Open a backup. The snapshot's compressed frames are fetched on demand.

    With `full_download`, the snapshot is downloaded to `work_dir` and compared with the signed manifest. Partial reads
    do not allow that comparison. A snapshot without a usable index is also downloaded in full, after a call to
    `on_unindexed`.

    Raises the same errors as `load_signed` and `read_back`.
    """
    manifest = load_signed(services, cluster_id, backup).manifest
    load_keyring = (lambda: load_keys(manifest)) if load_keys else None
    command = f"holdfast object list {cluster_id} {backup}"
    if not full_download:
        if index := none_on("object_index_invalid", lambda: open_index(services.reader, manifest)):
            yield Snapshot(_frames(services.reader, manifest.snapshot), index, load_keyring, command)
            return
        on_unindexed(manifest)
    with ExitStack() as stack:
        with reporting_damage(services, cluster_id, backup, "download"):
            source = stack.enter_context(
                download_snapshot(services.reader, manifest.snapshot, work_dir or Path(gettempdir()))
            )
        yield Snapshot(source, None, load_keyring, command)


@contextmanager
def download_snapshot(
    reader: ObjectReader, snapshot: SnapshotObject, work_dir: Path, progress: Callable[[int], None] | None = None
) -> Iterator[FileSource]:
    """Unpack a snapshot into an unnamed temporary file. Raises `disk_short`, or any error from `read_back`."""
    require_disk_space(work_dir, snapshot.raw_size)
    with TemporaryFile(dir=work_dir) as file:
        read_back(reader, snapshot, file, progress=progress)
        yield FileSource(file.fileno(), snapshot.raw_size - TRAILER_BYTES)


def _frames(reader: ObjectReader, snapshot: SnapshotObject) -> FrameSource:
    def read_range(start: int, end: int) -> bytes:
        return reader.read(snapshot.key, start=start, end=end)

    check_size(reader, snapshot)
    return FrameSource(SeekTable.from_tail(read_range, snapshot.size, snapshot.compression), read_range)
