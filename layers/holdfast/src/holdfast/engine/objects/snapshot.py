"""Select and read the objects of a snapshot, whether it is a local file or a stored backup."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from shlex import quote
from typing import TYPE_CHECKING

from holdfast.engine.objects.index import Entry, digest_of, read_entries, scan
from holdfast.engine.objects.sorted_file import SortedFile, sort_lines
from holdfast.errors import DamagedError, InvalidInputError, PermanentError
from holdfast.etcd.format.live import live_keys
from holdfast.etcd.format.source import PageSource
from holdfast.objects.etcd_key import ParsedKey, parse_etcd_key
from holdfast.objects.kinds import KindName
from holdfast.objects.selector import Selector
from holdfast.objects.stored import ListingEntry, StoredObject, encryption_of
from holdfast.planning.text.name_lists import summarize

if TYPE_CHECKING:
    from holdfast.objects.encryption import Keyring

_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"


@dataclass(frozen=True)
class Filter:
    """A selection of objects; None matches anything. Encrypted objects match no label selector."""

    namespace: str | None = None
    kind: KindName | None = None
    labels: Selector | None = None
    name: str | None = None

    @classmethod
    def parse(cls, namespace: str | None = None, kind: str | None = None, selector: str = "") -> "Filter":
        """Build a filter from user input. Raises InvalidInputError `selector_invalid`."""
        return cls(namespace, KindName(kind) if kind else None, Selector(selector) if selector.strip() else None)

    def may_match(self, key: ParsedKey | None) -> bool:
        """Return whether the key could match, in which case the value is worth reading."""
        if key is None:
            return self == Filter()
        return (
            self.namespace in (None, key.namespace)
            and self.name in (None, key.name)
            and (self.kind is None or self.kind.may_match(key.resource))
        )

    def matches(self, entry: ListingEntry) -> bool:
        return (
            self.namespace in (None, entry.namespace)
            and (self.kind is None or self.kind.matches(entry.kind, entry.resource, entry.api_version))
            and (self.labels is None or (not entry.encryption and self.labels.matches(entry.labels)))
        )

    def is_hidden_by_encryption(self, entry: ListingEntry) -> bool:
        """Return whether the object fails to match only because its labels are encrypted."""
        return self.labels is not None and bool(entry.encryption) and replace(self, labels=None).matches(entry)


@dataclass
class Snapshot:
    """A database with Kubernetes objects. Without `index`, every query scans all of `source`.

    `load_keys` loads the encryption keys. It is called once, when the first encrypted value is read. `list_command`
    appears in hints.
    """

    source: PageSource
    index: SortedFile | None = None
    load_keys: "Callable[[], Keyring] | None" = None
    list_command: str = "holdfast snapshot list FILE"

    def entries(self, wanted: Filter) -> Iterator[Entry]:
        """Yield the keys that may match, in the order of `sort_key`."""
        entries = read_entries(self.index, wanted.name, wanted.namespace) if self.index else scan(self.source)
        matches = (entry for entry in entries if wanted.may_match(parse_etcd_key(entry.key)))
        return matches if self.index else map(Entry.from_line, sort_lines(map(Entry.to_line, matches)))

    def objects(self, wanted: Filter) -> Iterator[StoredObject]:
        """Yield the values whose keys may match, in no particular order. The caller applies `Filter.matches`."""
        if self.index:
            return self.read(self.entries(wanted))
        matches = (each for each in live_keys(self.source) if wanted.may_match(parse_etcd_key(each.key)))
        return (self.to_object(each.key, each.revision, each.value) for each in matches)

    def read(self, entries: Iterable[Entry]) -> Iterator[StoredObject]:
        """Yield the entries' values sorted by offset, so that no compressed frame is fetched twice."""
        for line in sort_lines(b"%016x%s" % (entry.offset, entry.to_line()) for entry in entries):
            entry = Entry.from_line(line[16:])
            yield self.to_object(entry.key, entry.revision, self.value(entry))

    def value(self, entry: Entry) -> bytes:
        """Return the stored bytes. Raises PermanentError `object_index_invalid` if they differ from the index."""
        if entry.offset:
            value = self.source.read(entry.offset, entry.size)
        else:
            value = next((each.value for each in live_keys(self.source) if each.key == entry.key), b"")
        if self.index and digest_of(value) != entry.digest:
            raise self.index.invalid(f"the snapshot has a different value for {entry.key.decode(errors='replace')}")
        return value

    def to_object(self, key: bytes, revision: int, value: bytes) -> StoredObject:
        """Wrap a value, decrypted if possible.

        If decryption fails, the object can still be listed, and its `decoded` method raises the error.
        """
        keyring = self._keyring if encryption_of(value) else None
        try:
            return StoredObject(key, revision, keyring.decrypt(key, value) if keyring else value)
        except PermanentError as error:
            return StoredObject(key, revision, value, decryption_error=error)

    def get(self, kind: str, name: str, namespace: str | None) -> StoredObject:
        """Return the only object of that kind and name.

        Raises PermanentError `object_unknown`, InvalidInputError `object_ambiguous` or DamagedError `object_damaged`.
        """
        wanted = Filter(namespace, KindName(kind), name=name)
        first: StoredObject | None = None
        places: list[str] = []
        for stored in self.objects(wanted):
            if (listed := stored.listing_entry()) and wanted.matches(listed):
                first = first or stored
                places.append(f"{listed.resource} in {listed.namespace}" if listed.namespace else listed.resource)
        if first is None:
            where = f" in namespace {namespace}" if namespace else ""
            hint = f"List its objects: {self.list_command} --kind {quote(kind)}"
            raise PermanentError("object_unknown", f"the snapshot has no {kind} {name}{where}", hint=hint)
        if len(places) > 1:
            hint = "Specify the namespace with -n, or the API group as in deployments.apps."
            text = f"{len(places)} objects match {kind} {name}: {summarize(places)}"
            raise InvalidInputError("object_ambiguous", text, hint=hint)
        return first

    @cached_property
    def custom_kinds(self) -> Mapping[str, str]:
        """Map the names of custom resources, such as moorings.quay.example.com, to their kinds.

        This is needed for encrypted objects, whose kind cannot be read from their value.
        """
        kinds: dict[str, str] = {}
        for stored in self.objects(Filter("", KindName(_DEFINITIONS))):
            if stored.parsed_key and stored.parsed_key.resource == _DEFINITIONS:
                with suppress(DamagedError):  # listings report the damage
                    kinds[stored.parsed_key.name] = stored.defined_kind()
        return kinds

    @cached_property
    def _keyring(self) -> "Keyring | None":
        return self.load_keys() if self.load_keys else None
