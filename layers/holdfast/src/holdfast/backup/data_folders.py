"""Salvage copies of members' data directories, which may be archived, as formats/wal explains. They are only read."""

import errno
import fcntl
import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from io import BufferedReader
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, BinaryIO

from holdfast.backup.contents import MAX_ENTRIES, DatabaseScanner
from holdfast.backup.inspect import open_file
from holdfast.backup.unpacking import READ_BYTES, buffered, chunks_of, free_bytes, too_large
from holdfast.common.source_rank import Position
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.leaf_scan import OnProgress
from holdfast.formats.snapshot.lineage import Lineage, RecordedState, compare_lineage
from holdfast.formats.snapshot.source import FileSource, PageSource
from holdfast.formats.wal.alignment import is_contradicted, is_merged, split_histories
from holdfast.formats.wal.log import FILE_NAME, MemberLog, read_log
from holdfast.formats.wal.salvage import NOTHING_EXACT, ONE_HISTORY_HINT, Base, NothingExactError, Salvaged, salvage
from holdfast.models.salvage import SalvageReport
from holdfast.models.text import sanitize

_LOG_FILE = re.compile(rf"(?:^|/|: )({FILE_NAME.pattern})$")
# A database that the leader has sent keeps its own name until etcd applies it.
_MEMBER_FILE = re.compile(rf"{_LOG_FILE.pattern}|(?:^|/|: )(?:db|[0-9a-f]{{16}}\.snap\.db)$")
# Only the names of these matter: a Raft snapshot's has its index, and etcd keeps a copy of a log file that it repairs.
_RAFT_SNAPSHOT = re.compile(r"(?:^|/|: )[0-9a-f]{16}-([0-9a-f]{16})\.snap$")
_EVIDENCE = re.compile(rf"{_MEMBER_FILE.pattern}|{_RAFT_SNAPSHOT.pattern}|\.wal\.broken$")
_BOOKKEEPING = re.compile(r"(?:^|/)(?:member|snap|wal)/")
_KEPT_BY_A_RESTORE = re.compile(r"\.holdfast-[^/]+")
_ARCHIVE, _MAX_NAMED = re.compile(r"\.(zip|tar|tgz|tar\.[a-z0-9]+)$"), 10
_HOW_TO = "See docs/how-to/salvage-a-damaged-database.md."

type _Files = dict[str, PageSource]


@contextmanager
def salvage_folders(
    paths: Sequence[Path],
    base: Path | None = None,
    work_dir: Path | None = None,
    *,
    best_effort: bool = False,
    on_progress: OnProgress = lambda _step, _done: None,
) -> Iterator[Salvaged]:
    """Yield the newest exact state in the folders, archives and `base`, which is a snapshot.

    With `best_effort`, a newer but inexact state is preferred. Raises PermanentError `salvage_impossible`,
    RefusedError `file_in_use`, or as `open_file`.
    """
    with ExitStack() as stack:
        files, skipped = _all_member_files(paths, stack, work_dir)
        logs = _read_logs(files)
        _require_one_cluster(logs)
        bases = _own_bases(files, logs)
        sightings = _raft_snapshots(files)
        if base:
            source = stack.enter_context(open_file(base, work_dir=work_dir)).source
            files[str(base)] = source
            bases.insert(0, Base.of(str(base), source))  # it has a hash, so it wins if it gets as far
        try:
            result = stack.enter_context(
                salvage(
                    logs,
                    bases,
                    work_dir,
                    unused=skipped,
                    may_be_mixed=True,
                    sightings=sightings,
                    best_effort=best_effort,
                    on_progress=on_progress,
                )
            )
            if result.report.base in files and is_merged(read_head(files[result.report.base])):
                result = replace(result, report=result.report.model_copy(update={"is_base_rebuilt": True}))
            if base:
                result = replace(result, report=_with_other_history(result.report, str(base), files, logs))
            yield result
        except NothingExactError as error:
            advice = "Try a newer snapshot, or restore this one as it is" if base else "Name the newest snapshot"
            hint = f"Nothing was written. {advice}: holdfast snapshot salvage FOLDER --base SNAPSHOT --out FILE"
            if error.can_rescue:
                hint += ". To rescue what is left instead: holdfast snapshot salvage FOLDER --best-effort --out FILE"
            raise PermanentError(error.code, error.message, hint=hint) from error
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            raise too_large("there is no space left for the replayed entries") from error


def read_member_logs(paths: Sequence[Path], stack: ExitStack, work_dir: Path | None = None) -> dict[str, MemberLog]:
    """Return one cluster's logs by their folders, open until `stack` is closed. Raises as `salvage_folders`."""
    logs = _read_logs(_all_member_files(paths, stack, work_dir)[0])
    _require_one_cluster(logs)
    return logs


def _with_other_history(
    report: SalvageReport, base: str, files: _Files, logs: Mapping[str, MemberLog]
) -> SalvageReport:
    """Say so if the user's base was not used, and may have writes that the result lacks."""
    if report.base == base:
        return report
    with suppress(DamagedError):  # the report already names a damaged base
        lineage, log = Lineage.UNKNOWN, logs.get(report.member)
        if report.base in files:
            lineage = compare_lineage(RecordedState.of(files[base]), RecordedState.of(files[report.base]))
        if lineage is Lineage.DIVERGED or (lineage is Lineage.UNKNOWN and log and is_contradicted(files[base], log)):
            gap = f"{base} may be of another history, whose writes are not in the result"
            return report.model_copy(update={"gap": "; ".join(filter(None, (gap, report.gap))), "diverged": (base,)})
    return report


def is_member_file(name: str) -> bool:
    """Return whether a file belongs to a data directory, by its name in a folder or an archive."""
    return bool(_MEMBER_FILE.search(name) or _BOOKKEEPING.search(name))


def is_salvaged_file(name: str) -> bool:
    """Return whether a salvage reads the file, or it is only etcd's bookkeeping."""
    is_etcds = _MEMBER_FILE.search(name) or re.search(r"(?:^|/)(?:snap/[0-9a-f-]+\.snap|wal/\d+\.tmp)$", name)
    return bool(is_etcds) and not _KEPT_BY_A_RESTORE.search(name)


def has_log(path: Path) -> bool:
    """Return whether a path is a folder or an archive with a write-ahead log in it."""
    with reading(path):
        if path.is_dir():
            return any(FILE_NAME.fullmatch(each.name) for each in files_below(path))
        if not path.is_file():  # a pipe can be read only once
            return False
        with path.open("rb") as file:
            scanner = DatabaseScanner(also=_MEMBER_FILE)
            for found in scanner.databases(file):
                name = scanner.database_names[-1]
                if _LOG_FILE.search(name) or not name:
                    return bool(name)
                for _ in chunks_of(found):  # what is left unread would count against the archive's limit
                    continue
    return False


def unpack_log(
    chunks: Iterable[bytes], stack: ExitStack, work_dir: Path, sightings: dict[str, Position] | None = None
) -> MemberLog:
    """Read the log in an archive of one member's files, which stay in `work_dir` until `stack` is closed.

    The states that the other files show are added to `sightings`.
    """
    files = _unpack(buffered(chunks), "", stack, work_dir)
    if sightings is not None:
        sightings |= _raft_snapshots(files)
    return next(iter(_read_logs(files).values()), MemberLog())


def _raft_snapshots(files: _Files) -> dict[str, Position]:
    return {name: Position(index=int(found[1], 16)) for name in files if (found := _RAFT_SNAPSHOT.search(name))}


@contextmanager
def reading(path: Path) -> Iterator[None]:
    """Turn an OSError into InvalidInputError `file_unreadable`."""
    try:
        yield
    except OSError as error:
        if error.errno == errno.ENOSPC:
            raise too_large(f"there is no space left to unpack {path}") from error
        hint = "Check the path and its permissions: only root can read a data directory."
        raise InvalidInputError("file_unreadable", f"{error.filename or path}: {error.strerror}", hint=hint) from error


def _all_member_files(paths: Sequence[Path], stack: ExitStack, work_dir: Path | None) -> tuple[_Files, list[str]]:
    """Return the files to use, and why others are not used."""
    files: _Files = {}
    skipped: list[str] = []
    for path in dict.fromkeys(paths):
        try:
            found = _member_files(path, stack, work_dir)
        except DamagedError as error:
            raise DamagedError(
                error.code, f"{path}: {error.message}", hint="Copy it again, or leave it out."
            ) from error
        outer = len(sanitize(str(path), 400))
        kept = {name: match for name in found if (match := _KEPT_BY_A_RESTORE.search(name, outer))}
        if len(kept) == len(found):
            kept = {}
        files |= {name: source for name, source in found.items() if name not in kept}
        skipped += {f"{name[: match.end()]}: a restore left it behind": None for name, match in kept.items()}
        with reading(path):
            archives = [each for each in files_below(path) if _ARCHIVE.search(each.name)] if path.is_dir() else []
        skipped += (
            f"{sanitize(str(each), 400)}: archives in a folder are not opened" for each in archives[:_MAX_NAMED]
        )
    return files, skipped


def _member_files(path: Path, stack: ExitStack, work_dir: Path | None) -> _Files:
    with reading(path):
        if path.is_dir() or _MEMBER_FILE.search(path.name):
            found = (each for each in files_below(path) if _EVIDENCE.search(each.name))
            files: _Files = {sanitize(str(each), 400): _open_stopped(each, stack) for each in found}
        else:
            with path.open("rb", buffering=0) as file:
                files = _unpack(buffered(_without_greeting(chunks_of(file))), sanitize(str(path), 200), stack, work_dir)
    if not any(map(_MEMBER_FILE.search, files)):
        text = f"{path} has no member/wal/*.wal and no member/snap/db"
        hint = (
            "Pass etcd's data directory, such as /var/lib/etcd, or a tar or zip archive of it. To salvage a single "
            f"damaged database, copy it to a file named db. A sound snapshot belongs after --base. {_HOW_TO}"
        )
        raise InvalidInputError("snapshot_not_in_archive", text, hint=hint)
    return files


def _without_greeting(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Drop the text that a login script has printed before the output of `ssh HOST tar -cz`."""
    first = next(chunks, b"")
    greeting = re.match(rb"[^\x00-\x06\x1f]+(?=\x1f\x8b\x08)", first)
    yield first[greeting.end() :] if greeting else first
    yield from chunks


def files_below(path: Path) -> Iterator[Path]:
    """Yield a folder's files in order, following links. Raises InvalidInputError if there are too many."""

    def fail(error: OSError) -> None:
        if Path(error.filename).name != "lost+found":
            raise error

    if not path.is_dir():
        yield path
        return
    seen, count = set(), 0
    for folder, subfolders, names in os.walk(path, onerror=fail, followlinks=True):  # a link may lead to the log's disk
        count += len(subfolders) + len(names)
        if count > MAX_ENTRIES:
            text = f"{path} has more than {MAX_ENTRIES} files"
            raise InvalidInputError("snapshot_archive_too_large", text, hint="Pass the data directory itself.")
        if (real := os.path.realpath(folder)) in seen:
            subfolders.clear()
            continue
        seen.add(real)
        subfolders.sort()
        yield from (Path(folder, name) for name in sorted(names) if Path(folder, name).is_file())


def _open_stopped(path: Path, stack: ExitStack) -> FileSource:
    """etcd holds an exclusive lock on its database while it runs."""
    descriptor = stack.enter_context(path.open("rb")).fileno()
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError as error:
        hint = "Stop etcd first. If it responds, take an ordinary snapshot instead: etcdctl snapshot save FILE"
        raise RefusedError("file_in_use", f"{path} is in use", hint=hint) from error
    except OSError as error:
        if error.errno not in (errno.ENOLCK, errno.ENOTSUP):  # etcd does not run on a file system without locks
            raise
    return FileSource(descriptor, os.fstat(descriptor).st_size)


def _unpack(archive: "BufferedReader[Any]", name: str, stack: ExitStack, work_dir: Path | None) -> _Files:
    scanner = DatabaseScanner(work_dir, also=_EVIDENCE)
    files: _Files = {}
    for content in scanner.databases(archive, name):
        if _EVIDENCE.search(found := scanner.database_names[-1]):
            copy = stack.enter_context(TemporaryFile(dir=work_dir))  # noqa: SIM115 - `stack` closes it
            files[found] = FileSource(copy.fileno(), _copy(chunks_of(content), copy, free_bytes(work_dir)))
    return files


def _copy(chunks: Iterable[bytes], file: BinaryIO, limit: int) -> int:
    for chunk in chunks:
        if file.tell() + len(chunk) > limit:
            raise too_large("there is no space left to unpack the archive")
        file.write(chunk)
    file.flush()
    return file.tell()


def _read_logs(files: _Files) -> dict[str, MemberLog]:
    """Return the logs by their folders."""
    folders: defaultdict[str, _Files] = defaultdict(dict)
    repaired: defaultdict[str, set[str]] = defaultdict(set)
    for name, source in files.items():
        if found := _LOG_FILE.search(name):
            folder = name[: found.start()] or "."
            folders[folder][found[1]] = source
            if f"{name}.broken" in files:
                repaired[folder].add(found[1])
    return {folder: read_log(each, repaired[folder]) for folder, each in folders.items()}


def _require_one_cluster(logs: dict[str, MemberLog]) -> None:
    clusters = {log.cluster_id: name for name, log in logs.items() if log.cluster_id}
    hint = ONE_HISTORY_HINT
    if len(clusters) > 1:
        details = ", ".join(f"{name} is from cluster {cluster:x}" for cluster, name in clusters.items())
        raise PermanentError(NOTHING_EXACT, f"the logs are from different clusters: {details}", hint=hint)
    histories = split_histories(logs)
    if len(histories) > 1:  # a manual restore with the old flags keeps all ids
        details = " and ".join(", ".join(_describe_log(name, logs[name]) for name in each) for each in histories)
        text = f"the logs in {details} do not share a history, so a restore or a new start may lie between them"
        raise PermanentError(NOTHING_EXACT, text, hint=f"Choose one history. {hint}")


def _describe_log(name: str, log: MemberLog) -> str:
    if not log.runs:
        return name
    run = log.runs[-1]
    return f"{name} (up to entry {run.last} in term {run.term(run.last)})"


def _own_bases(files: _Files, logs: dict[str, MemberLog]) -> list[Base]:
    """Return the members' databases, newest first."""
    names = (name for name in files if _MEMBER_FILE.search(name) and not _LOG_FILE.search(name))
    owners = {f"{folder.removesuffix('wal')}snap/db": log.member_id for folder, log in logs.items()}
    bases = []
    for name in names:
        is_stray = name not in owners and _may_be_copy(name, files, owners)
        bases.append(replace(Base.of_member(name, files[name]), member_id=owners.get(name, 0), is_stray=is_stray))
    return sorted(bases, key=lambda base: -base.revision)


def _may_be_copy(name: str, files: _Files, owned: Iterable[str]) -> bool:
    """Judge a database that has no log. Two members never lay out their pages in the same way."""
    return not name.endswith("member/snap/db") or any(
        _is_same(files[name], files[each]) for each in files.keys() & owned
    )


def _is_same(one: PageSource, other: PageSource) -> bool:
    parts = ((start, min(READ_BYTES, one.size - start)) for start in range(0, one.size, READ_BYTES))
    return one.size == other.size and all(one.read(*part) == other.read(*part) for part in parts)
