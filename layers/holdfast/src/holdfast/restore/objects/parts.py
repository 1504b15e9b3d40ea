"""Reading a selection of any size from a snapshot, one part at a time."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from holdfast.errors import RefusedError, none_on
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import ObjectPart, ObjectRequest
from holdfast.objects.index import Entry
from holdfast.objects.rules.candidates import key_order
from holdfast.objects.rules.parts import SelectedKeys, split
from holdfast.objects.snapshot import Snapshot
from holdfast.restore.objects.selection import Selection, indexed, matching_entries, select, select_part

# The plan and the results list every object, and each function of the run holds them in memory.
MAX_OBJECTS_IN_PARTS = 120_000


class PartedSelection:
    """A selection by namespaces and kinds. Only the index is read until a part is requested.

    Raises RefusedError `too_many_objects`.
    """

    def __init__(self, snapshot: Snapshot, request: ObjectRequest) -> None:
        self._snapshot, self._request = indexed(snapshot), request
        self._entries: dict[ParsedKey, Entry] = {}
        for key, entry in matching_entries(self._snapshot, request):
            self._entries[key] = entry
            if len(self._entries) > MAX_OBJECTS_IN_PARTS:
                text = f"the selection has more than {MAX_OBJECTS_IN_PARTS} objects"
                raise RefusedError("too_many_objects", text, hint="Split it with -n or --exclude-namespace.")
        self._ordered = sorted(self._entries, key=key_order)
        self.keys = SelectedKeys(self._entries)

    def __len__(self) -> int:
        return len(self._ordered)

    def __iter__(self) -> Iterator[ParsedKey]:
        return iter(self._ordered)

    def ranges(self) -> list[range]:
        return split(self._entries[key].size for key in self._ordered)

    def read(self, members: range) -> Selection:
        """Return these objects with their dependencies and their context."""
        keys = self._ordered[members.start : members.stop]
        return select_part(self._snapshot, self._request, keys, self._entries, self.keys)

    def read_planned(self, part: ObjectPart) -> Selection:
        return without_repeated(self.read(range(part.start, part.end)), part.repeated)


def select_any(snapshot: Snapshot, request: ObjectRequest) -> Selection | PartedSelection:
    """Select objects like `select`, but in parts if there are too many and their keys alone decide which."""
    if request.names or request.selector or request.into_namespace:
        return select(snapshot, request)
    snapshot = indexed(snapshot)
    return none_on("too_many_objects", lambda: select(snapshot, request)) or PartedSelection(snapshot, request)


def repeated_dependencies(selected: Selection, earlier: set[ParsedKey]) -> Iterator[int]:
    """Yield the positions of the dependencies that an earlier part has."""
    return (position for position, each in enumerate(selected.candidates) if each.key in earlier)


def without_repeated(selected: Selection, positions: Sequence[int]) -> Selection:
    """Move the candidates at these positions into the context."""
    repeated = set(positions)
    own = tuple(each for position, each in enumerate(selected.candidates) if position not in repeated)
    moved = (each for position, each in enumerate(selected.candidates) if position in repeated)
    return replace(selected, candidates=own, context=(*selected.context, *moved))
