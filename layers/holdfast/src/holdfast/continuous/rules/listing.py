"""Sort a listing of the log's folder into its files, their signatures, and the marks of damage."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from holdfast.common.log_keys import DAMAGE_SUFFIX, is_log_key, parse_log_key, signature_key
from holdfast.continuous.rules.ranges import is_covered
from holdfast.continuous.rules.rollups import without_replaced
from holdfast.models.continuous import LogFile


@dataclass(frozen=True)
class LogListing:
    """`files` is in key order, and omits the `damaged` ones. `unknown` has the keys that Holdfast did not write."""

    files: tuple[LogFile, ...]
    damaged: tuple[LogFile, ...]
    unsigned: frozenset[LogFile]  # the roll-ups without a signature
    stored_at: Mapping[str, datetime]
    unknown: tuple[str, ...]

    @property
    def has_signatures(self) -> bool:
        return any(file.kind == "rollup" and file not in self.unsigned for file in self.files)

    def readable(self, *, needs_signature: bool) -> list[LogFile]:
        """Return the files to read from. An unsigned roll-up gives way to its segments, or to their new roll-up."""
        others = [file for file in self.files if file.kind != "mismatch" and file not in self.unsigned]
        needless = {
            rollup.key
            for rollup in (self.unsigned if needs_signature else ())
            if _can_replace([each for each in others if each.timeline == rollup.timeline], rollup)
        }
        return without_replaced([file for file in self.files if file.key not in needless])


def _can_replace(others: Sequence[LogFile], rollup: LogFile) -> bool:
    """The roll-up of an hour without writes has no revisions, so only its time shows whether its segments are left."""
    if rollup.after == rollup.last:
        return any(each.until == rollup.until for each in others)
    return is_covered(others, rollup.after, rollup.last)


def parse_listing(objects: Iterable[tuple[str, int, datetime]]) -> LogListing:
    """Parse the key, size and time of each object. A mark of damage lapses when its file is stored again."""
    sizes, stored_at = dict[str, int](), dict[str, datetime]()
    for key, size, modified in objects:
        sizes[key], stored_at[key] = size, modified
    marks = {key.removesuffix(DAMAGE_SUFFIX): at for key, at in stored_at.items() if key.endswith(DAMAGE_SUFFIX)}
    marked = {key for key, at in marks.items() if stored_at.get(key, at) <= at}
    files: list[LogFile] = []
    damaged: list[LogFile] = []
    for key in sorted(sizes.keys() | marked):
        if file := parse_log_key(key, sizes.get(key, 0)):
            is_damaged = file.kind != "mismatch" and (key in marked or not file.size)
            (damaged if is_damaged else files).append(file)
    return LogListing(
        files=tuple(files),
        damaged=tuple(damaged),
        unsigned=frozenset(file for file in files if file.kind == "rollup" and not sizes.get(signature_key(file.key))),
        stored_at=stored_at,
        unknown=tuple(key for key in sizes if not is_log_key(key)),
    )
