"""Read a member's write-ahead log, without keeping its entries' data in memory.

A file is a series of frames: eight bytes with the length and the padding, then a `walpb.Record` with a type (1), a
CRC-32C that is chained across records and files (2), and data (3). Unused space is zeros.
(Source: etcd `server/storage/wal`; the same from 3.0 to 3.6.)
"""

import re
from array import array
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise

import google_crc32c

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.wal.requests import Message, Request, UnknownRequestError, parse_request

FILE_NAME = re.compile(r"([0-9a-f]{16})-[0-9a-f]{16}\.wal")
# etcd limits a request to 1.5 MiB by default, and advises against more than 10 MiB.
MAX_RECORD_BYTES = 64 << 20
FILE_BYTES = 64_000_000  # etcd starts the next file at this size
_MAX_TERM = 1 << 40
_METADATA, _ENTRY, _STATE, _CRC, _SNAPSHOT = 1, 2, 3, 4, 5
_FIELDS = {_METADATA: {1, 2}, _ENTRY: {1, 2, 3, 4}, _STATE: {1, 2, 3}, _SNAPSHOT: {1, 2, 3}}
_SECTOR_BYTES, _BLOCK_BYTES = 512, 1 << 20


class _UnreadableError(Exception):
    """The rest of a file cannot be trusted."""


@dataclass
class Run:
    """Entries with consecutive indexes, from `first` on.

    `ending` says why the log cannot be read beyond them, and is empty if it ends there. A later record could have
    replaced any entry after `committed`, so a run with an `ending` has no such entries.
    """

    first: int
    committed: int = 0
    ending: str = ""
    _terms: array[int] = field(default_factory=lambda: array("Q"))
    _offsets: array[int] = field(default_factory=lambda: array("Q"))
    _files: list[PageSource] = field(default_factory=list)
    # For each term, the newest Raft snapshot after which the member took further entries in that term.
    saved: dict[int, int] = field(default_factory=dict)

    @property
    def last(self) -> int:
        return self.first + len(self._terms) - 1

    def term(self, index: int) -> int:
        """Return an entry's term, or 0 if the run does not have the entry."""
        return self._terms[index - self.first] if self.first <= index <= self.last else 0

    def may_have_restarted_after(self, index: int) -> bool:
        """Return whether an election followed an entry before a Raft snapshot had saved its outcome."""
        return self.term(index) < self.term(self.last) and self.saved.get(self.term(index), 0) < index

    def record(self, index: int) -> bytes:
        file, offset = self._files[index - self.first], self._offsets[index - self.first]
        return file.read(offset + 8, _frame_sizes(file.read(offset, 8))[0])

    def request(self, index: int) -> Request:
        """Raises UnknownRequestError."""
        entry = Message(Message(self.record(index)).bytes(3))
        return parse_request(entry.number(1), entry.bytes(4))

    def append(self, term: int, file: PageSource, offset: int) -> None:
        self._terms.append(term)
        self._offsets.append(offset)
        self._files.append(file)

    def cut_after(self, index: int) -> None:
        kept = max(index - self.first + 1, 0)
        del self._terms[kept:], self._offsets[kept:], self._files[kept:]


@dataclass
class MemberLog:
    """`runs` are oldest first. `is_restored` means that the member began with a snapshot's data, not with none."""

    member_id: int = 0
    cluster_id: int = 0
    runs: list[Run] = field(default_factory=list)
    is_restored: bool = False
    problems: list[str] = field(default_factory=list)

    @property
    def is_whole(self) -> bool:
        """Whether its last entries can be read."""
        return bool(self.runs) and not self.runs[-1].ending


def read_log(files: Mapping[str, PageSource], repaired: Collection[str] = ()) -> MemberLog:
    """Check every record of the files, whose names match FILE_NAME. Damage ends a run, and is named in `problems`.

    `repaired` names the files from which etcd has cut a torn write, together with their unused space.
    """
    reader, names = _Reader(), sorted(files)
    for previous, name in zip([None, *names], names, strict=False):
        if previous and int(name[:16], 16) != int(previous[:16], 16) + 1:
            reader.interrupt(f"the file between {previous} and {name} is missing")
        try:
            is_cut = name in repaired and files[name].size < FILE_BYTES
            reader.read_file(files[name], is_last=name == names[-1] and not is_cut)
        except (_UnreadableError, UnknownRequestError, DamagedError) as error:
            reader.interrupt(f"{name} is unreadable from byte {reader.offset} on: {getattr(error, 'message', error)}")
    reader.log.runs = [run for run in reader.log.runs if run.last >= run.first]
    return reader.log


class _Reader:
    def __init__(self) -> None:
        self.log, self.offset = MemberLog(), 0
        self._run: Run | None = None
        self._crc: int | None = None  # None until a file has given the checksum of what came before it
        self._committed_before = 0
        self._snapshot = 0, 0  # the term and index of the last one

    def interrupt(self, problem: str) -> None:
        self._end_run(problem)
        self._crc = None
        self.log.problems.append(problem)

    def _end_run(self, reason: str) -> None:
        if self._run:
            self._run.ending = reason
            self._run.cut_after(self._run.committed)
        self._run = None

    def read_file(self, file: PageSource, *, is_last: bool) -> None:
        for kind, data in self._records(file, is_last=is_last):
            if kind not in _FIELDS:
                raise _UnreadableError(f"a record has the unknown type {kind}")
            message = Message(data, _FIELDS[kind])
            if kind == _ENTRY:
                self._add_entry(message.number(2), message.number(3), file)
            elif kind == _STATE:
                self._add_state(message.number(1), message.number(3))
            elif kind == _SNAPSHOT:
                self._add_snapshot(message.number(1), message.number(2))
            else:
                self._identify(message.number(1), message.number(2))

    def _records(self, file: PageSource, *, is_last: bool) -> Iterator[tuple[int, bytes]]:
        """etcd cuts a full file to its length, so only the last file ends in zeros or in a torn write."""
        self.offset = 0
        while is_last or self.offset < file.size:
            start = self.offset + 8
            if start > file.size:
                raise _UnreadableError("the file is truncated, or the next one is missing")
            length, padding = _frame_sizes(file.read(self.offset, 8))
            if length == 0:
                if not _is_zero(file, self.offset, file.size):
                    raise _UnreadableError("zeros are followed by more data")
                return
            if length > min(file.size - start, MAX_RECORD_BYTES):
                raise _UnreadableError(f"a record claims to have {length} bytes")
            record = self._checked(file.read(start, length))
            if record is None:
                if is_last and _is_torn(file, start, start + length):
                    return
                raise _UnreadableError("a checksum does not match")
            if record[0] != _CRC:
                yield record
            self.offset = start + length + padding

    def _checked(self, raw: bytes) -> tuple[int, bytes] | None:
        """Return the record's type and data, or None if it is damaged."""
        try:
            record = Message(raw, {1, 2, 3})
            kind, stored, data = record.number(1), record.number(2), record.bytes(3)
        except UnknownRequestError:
            return None
        if self._crc is None and kind == _CRC:
            self._crc = stored
        if self._crc is None or stored != google_crc32c.extend(self._crc, data) or (kind == _CRC and data):
            return None
        self._crc = stored
        return kind, data

    def _identify(self, member_id: int, cluster_id: int) -> None:
        if self.log.member_id and (self.log.member_id, self.log.cluster_id) != (member_id, cluster_id):
            raise _UnreadableError("it belongs to another member")
        self.log.member_id, self.log.cluster_id = member_id, cluster_id

    def _add_entry(self, term: int, index: int, file: PageSource) -> None:
        """An entry replaces the one with its index, and all after it."""
        # The checksum does not cover a record's type. A state that is read as an entry has a vote in place of a term.
        if not 0 < term < _MAX_TERM or (self._run and self._run.first <= index <= self._run.committed):
            raise _UnreadableError("a record is not a valid entry")
        if self._run and index > self._run.last + 1:
            self._end_run(f"the entries from {self._run.last + 1} to {index - 1} are missing")
        if self._run is None:
            self._run = Run(index)
            self.log.runs.append(self._run)
        elif index <= self._run.last:
            self._run.cut_after(index - 1)
            self._run.first = min(self._run.first, index)
        self._run.append(term, file, self.offset)
        if self._snapshot[0] == term:
            self._run.saved[term] = self._snapshot[1]

    def _add_state(self, term: int, committed: int) -> None:
        if term == 0:
            raise _UnreadableError("a record is not a valid state")
        if self._run and committed != self._run.committed:
            self._committed_before, self._run.committed = self._run.committed, committed

    def _add_snapshot(self, index: int, term: int) -> None:
        """A snapshot that does not match the run came from the leader, and voids the member's own entries."""
        self.log.is_restored |= index > 0 and term == 1  # no election has happened yet
        run, self._snapshot = self._run, (term, index)
        if run and index >= run.first and run.term(index) != term:
            if run.committed >= index:  # before 3.4.8, the snapshot's state was written first
                run.committed = self._committed_before
            self._end_run(f"the member was sent a snapshot in place of the entries up to {index}")


def _frame_sizes(frame: bytes) -> tuple[int, int]:
    return int.from_bytes(frame[:7], "little"), frame[7] & 7 if frame[7] & 0x80 else 0


def _is_torn(file: PageSource, start: int, end: int) -> bool:
    """Return whether the last record has a sector that never reached the disk. No client has seen it acknowledged."""
    edges = [start, *range(start - start % _SECTOR_BYTES + _SECTOR_BYTES, end, _SECTOR_BYTES), end]
    return any(_is_zero(file, *sector) for sector in pairwise(edges)) and _is_zero(file, end, file.size)


def _is_zero(file: PageSource, start: int, end: int) -> bool:
    blocks = (file.read(at, min(_BLOCK_BYTES, end - at)) for at in range(start, end, _BLOCK_BYTES))
    return all(block == bytes(len(block)) for block in blocks)
