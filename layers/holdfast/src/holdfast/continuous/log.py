"""Store and read the files of a cluster's continuous log.

A file's own checksums reveal damage, but not forgery. A roll-up is authentic if its signature is valid. A segment is
authentic if the chain leads from it, through every later event, to a signed roll-up or to the head in the table.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import accumulate

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.common.log_keys import damage_key, log_key, log_prefix, parse_log_key
from holdfast.continuous.rules.heads import head_of
from holdfast.continuous.rules.listing import LogListing, parse_listing
from holdfast.continuous.rules.ranges import covering_files, is_covered
from holdfast.continuous.signatures import rollup_signature
from holdfast.errors import DamagedError, PermanentError, RefusedError, none_on
from holdfast.formats.snapshot import log_file
from holdfast.formats.snapshot.events import Event
from holdfast.formats.snapshot.log_file import log_damaged
from holdfast.models.continuous import CaptureState, LogFile, LogHeader, TimelineHead
from holdfast.runs.services import Services

# One request fetches a whole segment of a busy cluster, or the header of a roll-up.
_SEGMENT_READ_BYTES, _FIRST_READ_BYTES = 1 << 19, 1 << 16
_LAST_REVISION = (1 << 63) - 1
_NO_HEAD = "they are not signed yet, and the table has no record of their capture"


def list_log(reader: ObjectReader, cluster_id: str, timeline: str = "") -> list[LogFile]:
    """List the files of all timelines, or of one, in key order. Makes one LIST call per 1,000 objects."""
    files = (parse_log_key(info.key, info.size) for info in reader.list(log_prefix(cluster_id, timeline)))
    return [file for file in files if file is not None]


def read_listing(reader: ObjectReader, cluster_id: str, timeline: str = "") -> LogListing:
    """List the log like `list_log`, with its signatures and marks of damage."""
    return parse_listing((info.key, info.size, info.modified) for info in reader.list(log_prefix(cluster_id, timeline)))


def recheck_listing(reader: ObjectReader, signing: Signing, cluster_id: str, timeline: str = "") -> LogListing:
    """List the log like `read_listing`, without the marks that no longer apply. This reads the marked files."""
    objects = [(info.key, info.size, info.modified) for info in reader.list(log_prefix(cluster_id, timeline))]
    listing = parse_listing(objects)
    lapsed = lapsed_marks(reader, signing, cluster_id, listing)
    return parse_listing(each for each in objects if each[0] not in lapsed) if lapsed else listing


def lapsed_marks(reader: ObjectReader, signing: Signing, cluster_id: str, listing: LogListing) -> list[str]:
    """Return the marks of files that are intact after all: their key is trusted again, or an older version is back."""
    lapsed = []
    for file in (each for each in listing.damaged if each.size):
        try:
            AuthenticLog(reader, cluster_id, [file], signing=signing, head=lambda: None).check(file)
        except PermanentError:
            continue
        lapsed.append(damage_key(file.key))
    return lapsed


def store_segment(writer: ObjectWriter, header: LogHeader, events: Iterable[Event]) -> LogHeader:
    """Store the events that follow `header.after`, and return the completed header. There may be no events."""
    header, body = log_file.encode_log_file(header, events)
    key = log_key(header.cluster_id, header.timeline, "segment", header.after, header.last, header.until)
    writer.put_if_absent(key, body, content_type="application/octet-stream")
    return header


def keep_segment(services: Services, header: LogHeader, events: Sequence[Event]) -> LogHeader:
    """Store a segment like `store_segment`, unless an intact one with these events is already there.

    A capture of a backlog that died leaves such a segment under the same key, with leases that may have expired since.
    """
    if stored := none_on("object_exists", lambda: store_segment(services.writer, header, events)):
        return stored
    header, body = log_file.encode_log_file(header, events)
    key = log_key(header.cluster_id, header.timeline, "segment", header.after, header.last, header.until)
    files = [file for file in list_log(services.reader, header.cluster_id, header.timeline) if file.key == key]
    log = Log(services.reader, header.cluster_id, files)
    if not any(log.is_intact(file) and log.open(file).header.chain == header.chain for file in files):
        services.writer.put(key, body, content_type="application/octet-stream")
    return header


@dataclass(frozen=True)
class OpenLogFile:
    """A file whose header has been read. `start` holds the file's first bytes, including the whole header."""

    file: LogFile
    header: LogHeader
    start: bytes

    @property
    def header_bytes(self) -> bytes:
        return self.start[: log_file.header_end(self.start)]


@dataclass(frozen=True)
class _Piece:
    """The revisions (`after`, `last`] of one frame."""

    opened: OpenLogFile
    number: int
    offset: int
    after: int
    last: int


class Log:
    """One timeline's events. Every read checks the chain, and raises DamagedError `log_damaged` where it is broken.

    To recover from a log, use `open_log`, which also checks that it is authentic.
    """

    def __init__(self, reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> None:
        self._reader = reader
        self._cluster_id = cluster_id
        self.files = files
        self._opened: dict[str, OpenLogFile] = {}

    def open(self, file: LogFile) -> OpenLogFile:
        if file.key not in self._opened:
            with _naming(file):
                self._opened[file.key] = self._open(file)
        return self._opened[file.key]

    def forget(self, file: LogFile) -> None:
        """Free a roll-up's header. It is read and checked again if it is needed again."""
        self._opened.pop(file.key, None)

    def headers(self, after: int, last: int) -> list[LogHeader]:
        """Return the headers of the files that supply the revisions (`after`, `last`], oldest first."""
        return [self.open(file).header for file, _, _ in self._covering(after, last)]

    def events(self, after: int, last: int, wanted: Callable[[bytes], bool] | None = None) -> Iterator[Event]:
        """Yield the events of the revisions (`after`, `last`], oldest first.

        With `wanted`, yield only those of the keys that it accepts, and skip frames that a roll-up's index rules out.
        """
        link: bytes | None = None
        for file, low, high in self._covering(after, last):
            opened = self.open(file)
            numbers = self._frames_with(opened, wanted)
            for piece in _pieces(opened, low, high):
                if numbers is not None and piece.number not in numbers:
                    link = None
                    continue
                events, first, final = self._read(piece)
                _check_link(link, first, piece.after, file)
                link = final
                yield from events if wanted is None else (event for event in events if wanted(event.key))

    def newest_first(self, after: int, last: int) -> Iterator[Event]:
        """Yield the events of the revisions (`after`, `last`] in reverse, the order that a merge needs."""
        link: bytes | None = None
        for file, low, high in reversed(self._covering(after, last)):
            for piece in reversed(_pieces(self.open(file), low, high)):
                events, first, final = self._read(piece)
                _check_link(link, final, piece.last, file)
                link = first
                yield from reversed(events)

    def link(self, revision: int) -> str:
        """Return the link of a revision that the log holds or starts after."""
        after = revision if self.covers(revision, revision + 1) else revision - 1
        ((file, low, high),) = self._covering(after, after + 1)
        _, first, final = self._read(_pieces(self.open(file), low, high)[0])
        return (first if after == revision else final).hex()

    def check(self, file: LogFile) -> None:
        """Read a whole file, including its index."""
        opened = self.open(file)
        if len(opened.start) < file.size:  # one request instead of one for each frame
            opened = replace(opened, start=self._reader.read(file.key, end=file.size))
        self._frames_with(opened, lambda _: False)
        for piece in _pieces(opened, file.after, file.last):
            self._read(piece)

    def is_intact(self, file: LogFile) -> bool:
        try:
            self.check(file)
        except DamagedError:
            return False
        return True

    def covers(self, after: int, last: int) -> bool:
        return is_covered(self.files, after, last)

    def _covering(self, after: int, last: int) -> list[tuple[LogFile, int, int]]:
        chosen = covering_files(self.files, after, last)
        reached = chosen[-1][2] if chosen else after
        if reached < last:
            raise log_damaged(f"the log of {self._cluster_id} has no file with revision {reached + 1}")
        return chosen

    def _open(self, file: LogFile) -> OpenLogFile:
        first_read = _SEGMENT_READ_BYTES if file.kind == "segment" else _FIRST_READ_BYTES
        start = self._reader.read(file.key, end=min(file.size, first_read)) if file.size else b""
        end = log_file.header_end(start)
        if end > file.size:
            raise log_damaged("it is truncated")
        if end > len(start):
            start += self._reader.read(file.key, start=len(start), end=end)
        header = log_file.parse_header(start)
        if file.key != log_key(header.cluster_id, header.timeline, file.kind, header.after, header.last, header.until):
            raise log_damaged("its header belongs to another file")
        if end + sum(frame.size for frame in header.frames) + (header.index.size if header.index else 0) != file.size:
            raise log_damaged("its size differs from what its header says")
        return OpenLogFile(file, header, start)

    def _frames_with(self, opened: OpenLogFile, wanted: Callable[[bytes], bool] | None) -> set[int] | None:
        index = opened.header.index
        if wanted is None or index is None:
            return None
        with _naming(opened.file):
            return log_file.frames_with(self._bytes(opened, opened.file.size - index.size, index.size), index, wanted)

    def _read(self, piece: _Piece) -> tuple[list[Event], bytes, bytes]:
        """Return a piece's events, and the links of `piece.after` and `piece.last`."""
        header = piece.opened.header
        frame = header.frames[piece.number]
        previous = header.frames[piece.number - 1] if piece.number else None
        after, chain = (previous.last, previous.chain) if previous else (header.after, header.chain_before)
        with _naming(piece.opened.file):
            data = self._bytes(piece.opened, piece.offset, frame.size)
            events, links = log_file.decode_frame(data, frame, after, chain)
        if (piece.after, piece.last) != (after, frame.last):
            events = [event for event in events if piece.after < event.revision <= piece.last]
        return events, links[piece.after - after], links[piece.last - after]

    def _bytes(self, opened: OpenLogFile, offset: int, size: int) -> bytes:
        if offset + size <= len(opened.start) or not size:
            return opened.start[offset : offset + size]
        return self._reader.read(opened.file.key, start=offset, end=offset + size)


class AuthenticLog(Log):
    """A log that returns only the revisions that a signature or the timeline's head vouches for.

    Raises RefusedError `log_unsigned` for any others, unless they are allowed or the installation does not sign.
    """

    def __init__(
        self,
        reader: ObjectReader,
        cluster_id: str,
        files: Sequence[LogFile],
        *,
        signing: Signing,
        head: Callable[[], TimelineHead | None],
        allow_unsigned: bool = False,
    ) -> None:
        super().__init__(reader, cluster_id, files)
        self._signing = signing
        self._read_head = head
        self._allow_unsigned = allow_unsigned
        self._signed: dict[str, bool] = {}
        self._vouched: dict[str, tuple[int, int]] = {}

    @cached_property
    def _head(self) -> TimelineHead | None:
        """The head is read after the listing, so it is behind the files only if a capture has yet to advance it."""
        return self._read_head()

    @cached_property
    def _files_up_to_head(self) -> Sequence[LogFile]:
        """The files, and those that were stored between the listing and the reading of the head."""
        listed = max(file.last for file in self.files if file.kind != "mismatch")
        if self._head is None or self._head.revision <= listed:
            return self.files
        current = list_log(self._reader, self._cluster_id, self._head.timeline)
        return [*self.files, *(file for file in current if file.last > listed)]

    def open(self, file: LogFile) -> OpenLogFile:
        opened = super().open(file)
        if file.kind == "rollup" and file.key not in self._signed:
            state = rollup_signature(self._reader, self._signing, file.key, opened.header_bytes)
            self._signed[file.key] = state != "missing"
        return opened

    def link(self, revision: int) -> str:
        if self._head and self._head.revision == revision:
            return self._head.chain
        if not self.covers(revision, revision + 1) and not self.covers(revision - 1, revision):
            raise _unsigned(self._cluster_id, revision, _NO_HEAD)
        return super().link(revision)

    def forget(self, file: LogFile) -> None:
        super().forget(file)
        self._signed.pop(file.key, None)
        self._vouched.pop(file.key, None)

    def is_signed(self, file: LogFile) -> bool:
        """Return whether the file is a roll-up that is signed or, if the installation does not sign, any roll-up."""
        return file.kind == "rollup" and self._signed[self.open(file).file.key]

    def _covering(self, after: int, last: int) -> list[tuple[LogFile, int, int]]:
        chosen = super()._covering(after, last)
        for file, low, high in chosen:
            if not self._is_vouched(file, low, high):
                self._vouch(file, low, high)
            # The chain does not cover times and leases, so removing a signature must not go unnoticed.
            if file.kind == "rollup" and not self.is_signed(file):
                self._refuse_unsigned(low, f"{file.key} has no signature", file.key)
        return chosen

    def _frames_with(self, opened: OpenLogFile, wanted: Callable[[bytes], bool] | None) -> set[int] | None:
        """The chain does not cover the index, so only a signed one is used."""
        return super()._frames_with(opened, wanted) if self.is_signed(opened.file) else None

    def _is_vouched(self, file: LogFile, after: int, last: int) -> bool:
        low, high = self._vouched.get(file.key, (0, -1))
        return (low <= after and last <= high) or self.is_signed(file)

    def _vouch(self, file: LogFile, after: int, last: int) -> None:
        """Follow the chain from the revisions (`after`, `last`] of a file to a link that is known to be authentic."""
        path = [(file, after, file.last), *covering_files(self._files_up_to_head, file.last, _LAST_REVISION)]
        head = self._head if self._head and self._head.revision >= last else None
        walked: dict[str, tuple[int, int]] = {}
        link: bytes | None = None
        for each, low, end in path:
            is_head = head is not None and head.revision <= end
            high = head.revision if head and is_head else end
            try:
                is_anchor = each != file and self._is_vouched(each, low, low + 1)
                first, final = self._links(each, low, low + 1 if is_anchor else high)
            except DamagedError as error:
                if each == file:
                    raise
                self._refuse_unsigned(after, error.message, each.key)
                break
            _check_link(link, first, low, each)
            if is_anchor:
                break
            link, walked[each.key] = final, (low, high)
            if head and is_head:
                if link.hex() != head.chain:
                    raise log_damaged(f"revisions {after + 1} to {high} differ from those that were captured")
                break
        else:
            lost = f"they are not signed yet, and revision {path[-1][2] + 1} is missing" if head else _NO_HEAD
            self._refuse_unsigned(max(after, self._head.revision) if self._head and not head else after, lost)
        self._vouched |= walked

    def _links(self, file: LogFile, after: int, last: int) -> tuple[bytes, bytes]:
        """Read the revisions (`after`, `last`] of a file, and return the links at both ends."""
        ends = [self._read(piece)[1:] for piece in _pieces(self.open(file), after, last)]
        return ends[0][0], ends[-1][1]

    def _refuse_unsigned(self, after: int, reason: str, key: str = "") -> None:
        if self._signing.is_required and not self._allow_unsigned:
            raise _unsigned(self._cluster_id, after, reason, key)


def read_state(services: Services, cluster_id: str) -> tuple[CaptureState | None, PermanentError | None]:
    """Return the capture state, or why it cannot be read. A recovery can do without it, up to the last signature."""
    try:
        return services.captures.get(cluster_id), None
    except PermanentError as error:
        return None, error


def open_log(services: Services, cluster_id: str, timeline: str, allow: Collection[str] = ()) -> AuthenticLog:
    """Open a timeline in order to recover from it. `allow` holds the codes that the operator gave to `--allow`."""
    needs_signature = services.signing.is_required and "log_unsigned" not in allow
    listing = recheck_listing(services.reader, services.signing, cluster_id, timeline)
    return AuthenticLog(
        services.reader,
        cluster_id,
        listing.readable(needs_signature=needs_signature),
        signing=services.signing,
        head=lambda: head_of(read_state(services, cluster_id)[0], timeline),
        allow_unsigned="log_unsigned" in allow,
    )


def _unsigned(cluster_id: str, after: int, reason: str, key: str = "") -> RefusedError:
    return RefusedError(
        "log_unsigned",
        f"the revisions of {cluster_id} after {after} cannot be authenticated: {reason}",
        hint="Use an earlier point. If you know the cause, such as a lost table, pass --allow log_unsigned.",
        key=key,
    )


def _pieces(opened: OpenLogFile, after: int, last: int) -> list[_Piece]:
    frames = opened.header.frames
    offsets = accumulate((frame.size for frame in frames), initial=log_file.header_end(opened.start))
    starts = (opened.header.after, *(frame.last for frame in frames))
    return [
        _Piece(opened, number, offset, max(start, after), min(frame.last, last))
        for number, (frame, offset, start) in enumerate(zip(frames, offsets, starts, strict=False))
        if max(start, after) < min(frame.last, last)
    ]


def _check_link(expected: bytes | None, found: bytes, revision: int, file: LogFile) -> None:
    if expected is not None and found != expected:
        raise log_damaged(
            f"{file.key} and the file next to it disagree about the history up to revision {revision}", key=file.key
        )


@contextmanager
def _naming(file: LogFile) -> Iterator[None]:
    try:
        yield
    except DamagedError as error:
        raise log_damaged(f"{file.key}: {error.message}", key=file.key) from error
