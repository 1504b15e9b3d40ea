"""Select and read the objects of a snapshot, whether it is a local file or a stored backup."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import cached_property, partial
from itertools import takewhile
from shlex import quote
from typing import TYPE_CHECKING

from holdfast.adapters.storage.sorted_file import SortedFile, sort_lines
from holdfast.common.text.name_lists import summarize
from holdfast.errors import DamagedError, InvalidInputError, PermanentError
from holdfast.formats.kubernetes.etcd_key import KeyNormalizer, ParsedKey, parse_etcd_key, resource_folder
from holdfast.formats.kubernetes.kinds import KindName, KnownKind, is_built_in, resolve_kind, split_list
from holdfast.formats.kubernetes.listed import covering_gaps, gap_of
from holdfast.formats.kubernetes.selector import Selector
from holdfast.formats.kubernetes.stored import ListingEntry, StoredObject, encryption_of
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import PageSource
from holdfast.objects.index import Entry, digest_of, key_normalizer, read_entries, scan

if TYPE_CHECKING:
    from holdfast.formats.kubernetes.encryption import Keyring

_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"


@dataclass(frozen=True)
class Filter:
    """A selection of objects; None or an empty tuple matches anything. Encrypted objects match no label selector.

    `namespaces` and `exclude_namespaces` are shell patterns. The namespace "" stands for cluster-scoped objects, which
    no other pattern matches. Excluding a namespace also excludes its Namespace object. Selecting one selects that
    object only with `namespace_objects`.
    """

    namespace: str | None = None
    kind: KindName | None = None
    labels: Selector | None = None
    name: str | None = None
    namespaces: tuple[str, ...] = ()
    kinds: tuple[KindName, ...] = ()
    exclude_namespaces: tuple[str, ...] = ()
    exclude_kinds: tuple[KindName, ...] = ()
    namespace_objects: bool = False

    @classmethod
    def parse(cls, namespace: str | None = None, kind: str | None = None, selector: str = "") -> "Filter":
        """Build a filter without resolving the kind. Raises InvalidInputError `selector_invalid`."""
        return cls(namespace, KindName(kind) if kind else None, Selector(selector) if selector.strip() else None)

    @classmethod
    def resolve(
        cls,
        kind_name: Callable[[str], KindName],
        namespaces: Sequence[str] = (),
        kinds: Sequence[str] = (),
        selector: str = "",
        *,
        exclude_namespaces: Sequence[str] = (),
        exclude_kinds: Sequence[str] = (),
    ) -> "Filter":
        """Build a filter from user input, in which every element may be comma-separated.

        Raises InvalidInputError `selector_invalid` or `kind_unknown`.
        """
        return cls(
            labels=Selector(selector) if selector.strip() else None,
            namespaces=(*split_list(namespaces), *([""] if "" in list(namespaces) else [])),
            kinds=tuple(map(kind_name, split_list(kinds))),
            exclude_namespaces=tuple(split_list(exclude_namespaces)),
            exclude_kinds=tuple(map(kind_name, split_list(exclude_kinds))),
        )

    @property
    def literal_namespaces(self) -> tuple[str, ...]:
        """The selected namespaces if they are all given by name, otherwise nothing."""
        namespaces = self.namespaces if self.namespace is None else (self.namespace,)
        return namespaces if all(each and not set(each) & set("*?[") for each in namespaces) else ()

    def with_namespace_objects(self) -> "Filter":
        """Return a filter that also selects the Namespace object of each selected namespace."""
        return replace(self, namespace_objects=bool(self.namespace or any(self.namespaces)))

    def matches_namespace(self, namespace: str) -> bool:
        return (
            self.namespace in (None, namespace)
            and (not self.namespaces or _matches_any(namespace, self.namespaces))
            and not _matches_any(namespace, self.exclude_namespaces)
        )

    def may_match_resource(self, resource: str) -> bool:
        return (
            (self.kind is None or self.kind.may_match(resource))
            and (not self.kinds or any(each.may_match(resource) for each in self.kinds))
            and not any(each.matches_key(resource) for each in self.exclude_kinds)
        )

    def may_match_gap(self, gap: str) -> bool:
        """Return whether a resource that a backup could not list, or `*.GROUP`, could hold a selected object."""
        if not gap.startswith("*."):
            return self.may_match_resource(gap)
        kinds = [self.kind] if self.kind else self.kinds
        return not kinds or any(
            kind.resources is None or any(gap in covering_gaps(each) for each in kind.resources) for kind in kinds
        )

    def may_match(self, key: ParsedKey | None) -> bool:
        """Return whether the key could match. With resolved kinds, only the labels remain to be checked."""
        if key is None:
            return self == Filter()
        return (
            self.name in (None, key.name)
            and self.may_match_resource(key.resource)
            and (self.matches_namespace(key.namespace) or self._selects_namespace_object(key))
            and not (key.resource == "namespaces" and _matches_any(key.name, self.exclude_namespaces))
        )

    def _selects_namespace_object(self, key: ParsedKey) -> bool:
        """The name "" stands for any name."""
        is_namespace = self.namespace_objects and key.resource == "namespaces"
        return is_namespace and (not key.name or self.matches_namespace(key.name))

    def may_match_key(self, key: bytes) -> bool:
        """Like `may_match`, for any normalized etcd key.

        A key of unknown form may still hold an object, so its last two segments stand in for namespace and name.
        """
        if parsed := parse_etcd_key(key):
            return self.may_match(parsed)
        if gap_of(key):
            return False
        *_, namespace, name = f"/{key.decode(errors='backslashreplace')}".split("/")
        return not (self.kind or self.kinds) and self.name in (None, name) and self.matches_namespace(namespace)

    def matches(self, entry: ListingEntry) -> bool:
        return (
            self.may_match(ParsedKey(entry.resource, entry.namespace, self.name or entry.name))
            and (self.kind is None or self.kind.matches(entry.kind, entry.resource, entry.api_version))
            and (self.labels is None or (not entry.encryption and self.labels.matches(entry.labels)))
        )

    def is_hidden_by_encryption(self, entry: ListingEntry) -> bool:
        """Return whether the object fails to match only because its labels are encrypted."""
        return self.labels is not None and bool(entry.encryption) and replace(self, labels=None).matches(entry)


def _matches_any(namespace: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(namespace, each) for each in patterns) if namespace else "" in patterns


@dataclass
class Snapshot:
    """A database with Kubernetes objects. Without `index`, every query scans all of `source`.

    `load_keys` loads the encryption keys. It is called once, when the first encrypted value is read. `list_command`
    appears in hints. `damaged_backups` names the backup if it is marked as damaged. `known_gaps` are the `gaps`
    according to a manifest.
    """

    source: PageSource
    index: SortedFile | None = None
    load_keys: "Callable[[], Keyring] | None" = None
    list_command: str = "holdfast snapshot list FILE"
    damaged_backups: tuple[str, ...] = ()
    known_gaps: Mapping[str, str] | None = None

    @cached_property
    def gaps(self) -> Mapping[str, str]:
        """Map the resources that a backup through the Kubernetes API could not list to the reason."""
        if self.known_gaps is not None or self.index:
            return self.known_gaps or {}
        markers = takewhile(lambda each: gap_of(each.key), live_keys(self.source))
        return {str(gap_of(each.key)): each.value.decode(errors="replace") for each in markers}

    def is_unlisted(self, resource: str) -> bool:
        """Return whether an object of this resource may have existed although the snapshot lacks it."""
        return any(gap in self.gaps for gap in covering_gaps(resource))

    def gaps_note(self, wanted: Filter) -> str:
        """Return the end of a message about a missing object: the gaps that it may be in, if there are any."""
        gaps = summarize(filter(wanted.may_match_gap, self.gaps))
        return f", but is incomplete: it could not list {gaps}" if gaps else ""

    def filter(
        self,
        namespaces: Sequence[str] = (),
        kinds: Sequence[str] = (),
        selector: str = "",
        *,
        exclude_namespaces: Sequence[str] = (),
        exclude_kinds: Sequence[str] = (),
    ) -> Filter:
        """Return `Filter.resolve` with this snapshot's kinds."""
        return Filter.resolve(
            self.kind_name,
            namespaces,
            kinds,
            selector,
            exclude_namespaces=exclude_namespaces,
            exclude_kinds=exclude_kinds,
        )

    def kind_name(self, text: str) -> KindName:
        """Resolve a kind against the built-in kinds and this snapshot's. Raises InvalidInputError `kind_unknown`."""
        return kind_resolver(self)(text)

    @cached_property
    def normalize(self) -> KeyNormalizer:
        """Prepares this snapshot's keys for parsing, whatever its --etcd-prefix is."""
        source = self.source
        if self.index:
            return key_normalizer(self.index)
        return KeyNormalizer(lambda: (each.key for each in live_keys(source)))

    def parse_key(self, key: bytes) -> ParsedKey | None:
        return parse_etcd_key(self.normalize(key))

    def entries(self, wanted: Filter) -> Iterator[Entry]:
        """Yield the keys that may match, in the order of `sort_key`."""
        if self.index is None:
            matches = (entry for entry in scan(self.source) if wanted.may_match_key(self.normalize(entry.key)))
            return map(Entry.from_line, sort_lines(map(Entry.to_line, matches)))
        any_name = replace(wanted, name=None)

        def is_wanted(folder: bytes) -> bool:
            key = self.parse_key(folder + b"name")
            return key is None or any_name.may_match(key._replace(name=""))

        folders = wanted.literal_namespaces
        if folders and wanted.namespace_objects:
            folders += ("namespaces",)
        entries = read_entries(self.index, wanted.name, folders, is_wanted)
        return (entry for entry in entries if wanted.may_match_key(self.normalize(entry.key)))

    def objects(self, wanted: Filter) -> Iterator[StoredObject]:
        """Yield the values whose keys may match, in no particular order. The caller applies `Filter.matches`."""
        if self.index:
            return self.read(self.entries(wanted))
        matches = (each for each in live_keys(self.source) if wanted.may_match_key(self.normalize(each.key)))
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
        normalized = self.normalize(key)
        try:
            plaintext = self._decrypt(keyring, key, value) if keyring else value
        except PermanentError as error:
            return StoredObject(key, revision, value, decryption_error=error, normalized_key=normalized)
        return StoredObject(key, revision, plaintext, normalized_key=normalized)

    def _decrypt(self, keyring: "Keyring", key: bytes, value: bytes) -> bytes:
        try:
            return keyring.decrypt(key, value)
        except PermanentError:
            stored = self._stored_keyring
            if stored and any(value.startswith(each.prefix) for each in stored.keys):
                return stored.decrypt(key, value)
            raise

    @cached_property
    def _stored_keyring(self) -> "Keyring | None":
        from holdfast.objects.encryption_keys import holds_keys, keyring_from_secrets  # it loads cryptography

        secrets = self.entries(Filter(kind=KindName("secrets", frozenset(["secrets"]))))
        items = ((each.key, self.value(each)) for each in secrets if holds_keys(each.key))
        return keyring_from_secrets(items, self._keyring) if self._keyring else None

    def get(self, kind: str, name: str, namespace: str | Sequence[str] | None) -> StoredObject:
        """Return the only object of that kind and name. As in kubectl, a cluster-scoped object ignores `namespace`.

        Raises PermanentError `object_unknown`, InvalidInputError `kind_unknown` or `object_ambiguous`, or DamagedError
        `object_damaged`.
        """
        given = [namespace] if isinstance(namespace, str) else namespace or []
        wanted = replace(self.filter([*given, ""] if given else []), kind=self.kind_name(kind), name=name)
        first: StoredObject | None = None
        places: list[str] = []
        for stored in self.objects(wanted):
            if (listed := stored.listing_entry()) and wanted.matches(listed):
                first = first or stored
                places.append(f"{listed.resource} in {listed.namespace}" if listed.namespace else listed.resource)
        if first is None:
            where = f" in namespace {','.join(given)}" if any(given) else ""
            hint = f"List its objects: {self.list_command} --kind {quote(kind)}"
            text = f"the snapshot has no {kind} {name}{where}{self.gaps_note(wanted)}"
            raise PermanentError("object_unknown", text, hint=hint)
        if len(places) > 1:
            hint = "Specify the namespace with -n, or the API group as in deployments.apps."
            text = f"{len(places)} objects match {kind} {name}: {summarize(places)}"
            raise InvalidInputError("object_ambiguous", text, hint=hint)
        return first

    def decryption_error(self, wanted: Filter) -> PermanentError | None:
        """Try the encryption keys, if there are any, on one selected value of each resource."""
        if self.load_keys is None:
            return None
        samples = {resource_folder(self.normalize(entry.key)): entry for entry in self.entries(wanted)}
        return next((each.decryption_error for each in self.read(samples.values()) if each.decryption_error), None)

    def parsed_keys(self) -> Iterator[ParsedKey]:
        """Yield the keys of all objects, in no particular order."""
        for entry in read_entries(self.index) if self.index else live_keys(self.source):
            if key := self.parse_key(entry.key):
                yield key

    def missing_namespaces(self, patterns: Sequence[str]) -> list[str]:
        """Return the patterns that match neither a Namespace nor the namespace of an object."""
        missing = [each for each in patterns if each]
        if not missing:
            return []
        for key in self.parsed_keys():
            namespace = key.name if key.resource == "namespaces" else key.namespace
            if not (missing := [each for each in missing if not _matches_any(namespace, [each])]):
                break
        return missing

    @cached_property
    def custom_kinds(self) -> Mapping[str, str]:
        """Map the names of custom resources, such as moorings.quay.example.com, to their kinds.

        This is needed for encrypted objects, whose kind cannot be read from their value.
        """
        return {each.resource: each.kind for each in self.defined_kinds}

    @cached_property
    def defined_kinds(self) -> Sequence[KnownKind]:
        """The kinds that the snapshot's CustomResourceDefinitions define."""
        definitions = self.objects(Filter("", KindName(_DEFINITIONS, frozenset([_DEFINITIONS]))))
        return [_defined_kind(stored.parsed_key.name, stored) for stored in definitions if stored.parsed_key]

    @cached_property
    def stored_kinds(self) -> Sequence[KnownKind]:
        """The kinds that have objects but are neither built in nor defined, such as an aggregated API server's."""
        samples: dict[str, Entry] = {}
        for entry in read_entries(self.index) if self.index else scan(self.source):
            key = self.parse_key(entry.key)
            if key and not is_built_in(key.resource) and key.resource not in self.custom_kinds:
                samples.setdefault(key.resource, entry)
        kinds = []
        for resource, entry in samples.items():
            try:
                listed = StoredObject(entry.key, entry.revision, self.value(entry)).listing_entry()
            except DamagedError:  # listings report the damage
                listed = None
            kinds.append(KnownKind(listed.kind if listed else resource, resource))
        return kinds

    @cached_property
    def _keyring(self) -> "Keyring | None":
        return self.load_keys() if self.load_keys else None


def kind_resolver(*snapshots: Snapshot, served: Callable[[], Sequence[KnownKind]] = tuple) -> Callable[[str], KindName]:
    """Return a function that resolves the kinds of any of the snapshots, and those that a cluster has `served`."""
    return partial(
        resolve_kind,
        defined=lambda: [*(kind for each in snapshots for kind in each.defined_kinds), *served()],
        stored=lambda: [kind for each in snapshots for kind in each.stored_kinds],
    )


def _defined_kind(resource: str, definition: StoredObject) -> KnownKind:
    """Return the kind that a CustomResourceDefinition defines. If that is unreadable, only its name is known."""
    try:
        kind, names = definition.defined_kind(), definition.decoded()[0]["spec"]["names"]
    except PermanentError:  # listings report the damage
        return KnownKind(resource, resource)
    aliases = _strings([names.get("singular")]) + _strings(names.get("shortNames"))
    return KnownKind(kind, resource, aliases, _strings(names.get("categories")))


def _strings(values: object) -> tuple[str, ...]:
    return tuple(each for each in values if isinstance(each, str)) if isinstance(values, list) else ()
