"""Reading the requested objects from a snapshot, with the namespaces and volumes that they need."""

import hashlib
import shlex
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace

from holdfast.engine.objects.index import Entry
from holdfast.engine.objects.snapshot import Filter, Snapshot
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.models.object_restore import ObjectRequest
from holdfast.objects.etcd_key import ParsedKey, parse_etcd_key
from holdfast.objects.kinds import KindName
from holdfast.objects.stored import StoredObject
from holdfast.planning.object_restore.candidates import Candidate, Obstacle, candidate_of, restore_order
from holdfast.planning.object_restore.generated import TRANSIENT_RESOURCES
from holdfast.planning.text.name_lists import summarize

# The whole selection is decoded in the memory of one Lambda function.
MAX_OBJECTS, MAX_BYTES = 5_000, 50_000_000


@dataclass(frozen=True)
class Selection:
    candidates: tuple[Candidate, ...]  # in the order in which they are written
    sha256: str  # the hash of the candidates' keys and stored values
    hidden: int  # the number of objects that the label selector cannot match because they are encrypted


def select(snapshot: Snapshot, request: ObjectRequest, *, max_bytes: int = MAX_BYTES) -> Selection:
    """Select objects. The selection does not depend on whether the encryption keys are available.

    Raises PermanentError `object_unknown`, InvalidInputError `object_ambiguous` and `selector_invalid`, and
    RefusedError `too_many_objects`.
    """
    return _SelectionBuilder(snapshot, request, max_bytes).result()


class _SelectionBuilder:
    def __init__(self, snapshot: Snapshot, request: ObjectRequest, max_bytes: int) -> None:
        self._snapshot, self._request, self._max_bytes = snapshot, request, max_bytes
        self._values: dict[ParsedKey, tuple[Entry, bytes]] = {}
        self._size = self._hidden = 0

    def result(self) -> Selection:
        chosen = list(self._by_name() if self._request.names else self._in_namespace())
        chosen += list(self._dependencies(chosen))
        if not chosen:
            raise self._not_found_error("matching objects")
        chosen.sort(key=restore_order)
        digest = hashlib.sha256()
        for entry, value in (self._values[each.key] for each in chosen):
            digest.update(hashlib.sha256(entry.key).digest() + hashlib.sha256(value).digest())
        return Selection(tuple(map(self._decrypted, chosen)), digest.hexdigest(), self._hidden)

    def _in_namespace(self) -> Iterator[Candidate]:
        wanted = Filter.parse(self._request.namespace, self._request.kind, self._request.selector)
        value_filter = replace(wanted, namespace=None)

        def matches(stored: StoredObject) -> bool:
            with suppress(DamagedError):  # a damaged value is selected, so that the plan reports it
                if listed := stored.listing_entry():
                    if value_filter.is_hidden_by_encryption(listed):
                        self._hidden += 1
                    return value_filter.matches(listed)
            return True

        return self._read(self._entries(wanted, lambda key: key.resource not in TRANSIENT_RESOURCES), matches)

    def _by_name(self) -> Iterable[Candidate]:
        pairs = [each.split("/", 1) for each in self._request.names]
        names, namespace = {name for _, name in pairs}, self._request.namespace

        def is_named(key: ParsedKey) -> bool:
            in_scope = not namespace or key.namespace in ("", namespace)
            return in_scope and any(name == key.name and KindName(kind).may_match(key.resource) for kind, name in pairs)

        candidates = list(self._read(self._entries(Filter(name=min(names) if len(names) == 1 else None), is_named)))
        chosen = (self._single_match(candidates, kind, name) for kind, name in pairs)
        return {each.key: replace(each, requested_by_name=True) for each in chosen}.values()

    def _single_match(self, candidates: Iterable[Candidate], kind: str, name: str) -> Candidate:
        matches_kind = KindName(kind).matches
        matches = [
            each
            for each in candidates
            if each.key.name == name and matches_kind(each.kind, each.key.resource, each.api_version)
        ]
        if not matches:
            raise self._not_found_error(f"{kind}/{name}")
        if len(matches) > 1:
            locations = summarize(" in ".join(filter(None, each.key[:2])) for each in matches)
            hint = "Specify the namespace with -n, or the API group as in deployments.apps."
            raise InvalidInputError(
                "object_ambiguous", f"{len(matches)} objects match {kind}/{name}: {locations}", hint=hint
            )
        return matches[0]

    def _dependencies(self, chosen: list[Candidate]) -> Iterator[Candidate]:
        request = self._request
        whole_namespace = not (request.names or request.kind or request.selector)
        namespaces = {request.namespace} if whole_namespace else {each.key.namespace for each in chosen}
        volumes = {str(each.spec.get("volumeName")) for each in chosen if each.group_kind == "PersistentVolumeClaim"}
        needed = {ParsedKey("namespaces", "", name) for name in namespaces}
        needed |= {ParsedKey("persistentvolumes", "", name) for name in volumes}
        needed -= {each.key for each in chosen}
        for each in self._read(self._entries(Filter(namespace=""), needed.__contains__)):
            yield (each if whole_namespace and each.key.resource == "namespaces" else replace(each, is_dependency=True))

    def _entries(self, wanted: Filter, accept: Callable[[ParsedKey], bool]) -> list[tuple[ParsedKey, Entry]]:
        """Return the entries sorted by offset, so that no compressed frame of the snapshot is fetched twice."""
        entries = []
        for entry in self._snapshot.entries(wanted):
            if (key := parse_etcd_key(entry.key)) and accept(key):
                entries.append((key, entry))
                if len(entries) > MAX_OBJECTS and not (wanted.kind or wanted.labels):
                    raise _too_many_error(self._max_bytes)
        return sorted(entries, key=lambda each: each[1].offset)

    def _read(
        self, entries: Iterable[tuple[ParsedKey, Entry]], matches: Callable[[StoredObject], bool] = lambda _: True
    ) -> Iterator[Candidate]:
        for key, entry in entries:
            value = self._snapshot.value(entry)
            stored = StoredObject(entry.key, entry.revision, value)
            if matches(stored):
                self._values[key] = entry, value
                self._size += len(value)
                if len(self._values) > MAX_OBJECTS or self._size > self._max_bytes:
                    raise _too_many_error(self._max_bytes)
                yield candidate_of(stored, key, allow_unknown_fields=self._request.allow_unknown_fields)

    def _decrypted(self, candidate: Candidate) -> Candidate:
        if not (candidate.encryption and self._snapshot.load_keys):
            return candidate
        entry, value = self._values[candidate.key]
        stored = self._snapshot.to_object(entry.key, entry.revision, value)
        if stored.encryption:
            try:
                stored.decoded()
            except PermanentError as error:
                return replace(candidate, obstacle=Obstacle(error.code, error.message))
        decrypted = candidate_of(stored, candidate.key, allow_unknown_fields=self._request.allow_unknown_fields)
        return replace(
            decrypted,
            encryption=candidate.encryption,
            requested_by_name=candidate.requested_by_name,
            is_dependency=candidate.is_dependency,
        )

    def _not_found_error(self, description: str) -> PermanentError:
        namespace = self._request.namespace
        where, option = (f" in namespace {namespace}", f" -n {shlex.quote(namespace)}") if namespace else ("", "")
        hint = f"Choose a backup from before the deletion, or list the objects: {self._snapshot.list_command}{option}"
        return PermanentError("object_unknown", f"the backup has no {description}{where}", hint=hint)


def _too_many_error(max_bytes: int) -> RefusedError:
    text = f"the selection has more than {MAX_OBJECTS} objects or {max_bytes // 1_000_000} MB"
    return RefusedError("too_many_objects", text, hint="Split it with --kind or --selector.")
