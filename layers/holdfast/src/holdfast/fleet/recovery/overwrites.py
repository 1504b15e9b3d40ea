"""Tell a file that was overwritten from one that a retry, the hourly job or a repair has written again."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import takewhile

from holdfast.adapters.storage.versions import History, Version, Versions

_FIRST_PART_BYTES, _PART_BYTES = 1 << 16, 1 << 24
_MAGIC_BYTES = 4

type Comparison = Callable[[History, Version, Version], bool]


@dataclass(frozen=True, order=True)
class Sign:
    """A sign of tampering. `is_takeover` if a new data folder would explain it."""

    at: datetime
    evidence: str
    is_of_key: bool = False
    is_takeover: bool = False


@dataclass(frozen=True)
class Rewritten:
    """A file with later versions than its sound one."""

    later: Versions
    is_sound: Callable[[Version], bool]

    def sign(self) -> Sign | None:
        """Return None if the current version is sound."""
        unsound = [*takewhile(lambda version: version.is_deletion or not self.is_sound(version), self.later[::-1])]
        return Sign(unsound[-1].modified, f"{unsound[-1].key} was overwritten") if unsound else None


def has_same_bytes(history: History, first: Version, other: Version) -> bool:
    """With KMS, each write of the same bytes gets another ETag."""
    if first.size != other.size:
        return False
    if first.etag and first.etag == other.etag:
        return True
    starts = [0, *range(_FIRST_PART_BYTES, first.size, _PART_BYTES)] if first.size else []
    return all(
        history.read(first, start=start, end=end) == history.read(other, start=start, end=end)
        for start, end in zip(starts, (*starts[1:], first.size), strict=False)
    )


def has_same_format(history: History, first: Version, other: Version) -> bool:
    if min(first.size, other.size) < _MAGIC_BYTES:
        return first.size < _MAGIC_BYTES
    return history.read(first, end=_MAGIC_BYTES) == history.read(other, end=_MAGIC_BYTES)


def rewritten(history: History, files: Iterable[Versions], matches: Comparison = has_same_bytes) -> Iterator[Rewritten]:
    """Yield the files that exist and have later versions, which must match the first."""
    for first, *later in files:
        if later and not (first.is_deletion or later[-1].is_deletion):
            yield Rewritten(tuple(later), partial(matches, history, first))


def first_overwrite(files: Iterable[Rewritten]) -> Sign | None:
    """Read only the files that could have been overwritten before the earliest that is known."""
    first = None
    for file in sorted(files, key=lambda file: file.later[0].modified):
        if first and file.later[0].modified >= first.at:
            break
        if sign := file.sign():
            first = min(first or sign, sign)
    return first
