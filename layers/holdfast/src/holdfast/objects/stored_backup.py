"""Open a stored backup to read its objects."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from tempfile import gettempdir
from typing import TYPE_CHECKING

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.readback import open_database
from holdfast.backup.stored_head import check_size, open_stored
from holdfast.catalogue.damage import has_damage_report, reporting_damage
from holdfast.catalogue.signing import load_signed
from holdfast.errors import none_on
from holdfast.formats.snapshot.seekable import FrameSource
from holdfast.formats.snapshot.source import FileSource
from holdfast.models.backup import Manifest, SnapshotObject
from holdfast.objects.index import open_index
from holdfast.objects.snapshot import Snapshot
from holdfast.runs.services import Services

if TYPE_CHECKING:
    from holdfast.formats.kubernetes.encryption import Keyring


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
    report_frames: bool = False,
    report_download: bool = True,
    progress: Callable[[int], None] | None = None,
) -> Iterator[Snapshot]:
    """Open a backup. The snapshot's compressed frames are fetched on demand.

    With `full_download`, the snapshot is downloaded to `work_dir` and compared with the signed manifest. Partial reads
    do not allow that comparison. A snapshot without a usable index is also downloaded in full, after a call to
    `on_unindexed`. A download calls `progress`, and reports the damage that it finds unless `report_download` is
    false. Partial reads report damage with `report_frames`.
    An SQLite database is always downloaded, because it must be converted.

    Raises the same errors as `load_signed` and `read_back`.
    """
    manifest = load_signed(services, cluster_id, backup).manifest
    load_keyring = (lambda: load_keys(manifest)) if load_keys else None
    command = f"holdfast object list {cluster_id} {backup}"
    damaged = (backup,) if has_damage_report(services.reader, cluster_id, backup) else ()
    gaps = manifest.listing.reasons if manifest.listing else {}
    reporting = partial(reporting_damage, services, cluster_id, backup, "download")
    if not full_download and not manifest.snapshot.sqlite:
        if index := none_on("object_index_invalid", lambda: open_index(services.reader, manifest)):
            frames = _ReportingFrames(services.reader, manifest.snapshot, reporting if report_frames else nullcontext)
            yield Snapshot(frames, index, load_keyring, command, damaged, gaps)
            return
        on_unindexed(manifest)
    with ExitStack() as stack:
        with reporting() if report_download else nullcontext():
            source = stack.enter_context(
                download_snapshot(services.reader, manifest.snapshot, work_dir or Path(gettempdir()), progress)
            )
        yield Snapshot(source, None, load_keyring, command, damaged, gaps)


@contextmanager
def download_snapshot(
    reader: ObjectReader, snapshot: SnapshotObject, work_dir: Path, progress: Callable[[int], None] | None = None
) -> Iterator[FileSource]:
    """Unpack a snapshot into an unnamed temporary file. Raises `disk_short`, or any error from `read_back`."""
    with open_database(reader, snapshot, work_dir, progress) as source:
        yield source


class _ReportingFrames:
    """A snapshot's frames. Only their own damage is reported, not that of the index or of a value in them."""

    def __init__(
        self, reader: ObjectReader, snapshot: SnapshotObject, reporting: Callable[[], AbstractContextManager[None]]
    ) -> None:
        with reporting():
            self._frames = _frames(reader, snapshot)
        self._reporting = reporting
        self.size = self._frames.size

    def read(self, offset: int, length: int) -> bytes:
        if not 0 <= offset <= offset + length <= self.size:  # the position comes from the index
            return self._frames.read(offset, length)
        with self._reporting():
            return self._frames.read(offset, length)


def _frames(reader: ObjectReader, snapshot: SnapshotObject) -> FrameSource:
    check_size(reader, snapshot)
    return open_stored(reader, snapshot)
