"""Mark the damaged files of a log, so that a listing is enough to leave them out of the ranges."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from holdfast.common.log_keys import damage_key, log_prefix
from holdfast.continuous.log import AuthenticLog, Log, read_listing
from holdfast.continuous.rules.ranges import covering_files
from holdfast.errors import DamagedError, PermanentError
from holdfast.models.continuous import LogFile
from holdfast.runs.services import Services


def mark_damaged_files(services: Services, cluster_id: str, files: Iterable[LogFile]) -> tuple[str, ...]:
    """Read each file by itself, and return the keys of those that fail their checksums or signature."""
    marked = []
    for file in files:
        if not AuthenticLog(services.reader, cluster_id, [file], signing=services.signing, head=lambda: None).is_intact(
            file
        ):
            services.writer.put(damage_key(file.key), b"", content_type="text/plain")
            marked.append(file.key)
    return tuple(marked)


def mark_damage_after(services: Services, cluster_id: str, timeline: str, after: int, last: int) -> tuple[str, ...]:
    """Check the files that a merge of (`after`, `last`] relies on, including the segments that lead to the head."""
    files = read_listing(services.reader, cluster_id, timeline).readable(needs_signature=services.signing.is_required)
    needed = (
        file
        for file in files
        if file.last >= after and (file.kind == "segment" or (file.kind == "rollup" and file.after <= last))
    )
    return mark_damaged_files(services, cluster_id, needed)


def mark_damage_at_base(services: Services, cluster_id: str, log: Log, revision: int) -> None:
    """Check the file with a base's own revision. A merge does without it, but earlier points and their times do not."""
    for file, _, _ in covering_files(log.files, revision - 1, revision):
        try:
            log.open(file)
        except DamagedError:
            mark_damaged_files(services, cluster_id, [file])


@contextmanager
def marking_damage(services: Services, cluster_id: str) -> Iterator[None]:
    """If the block fails on a file of the log, check that file, so that its points are no longer offered."""
    try:
        yield
    except PermanentError as error:
        if error.code in ("log_damaged", "log_unsigned"):
            mark_damage_at(services, cluster_id, error.key)
        raise


def mark_damage_at(services: Services, cluster_id: str, key: str) -> None:
    """Check the file of the log that has this key, if there is one."""
    if key.startswith(log_prefix(cluster_id)):
        files = read_listing(services.reader, cluster_id).files
        mark_damaged_files(services, cluster_id, (file for file in files if file.key == key))
