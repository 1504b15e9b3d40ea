"""Reading the requested objects from a snapshot, with everything that they need."""

import hashlib
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import partial

from holdfast.adapters.storage.sorted_file import SortedFile, sort_lines, sorted_in_memory
from holdfast.common.text.name_lists import summarize
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KindName, split_list
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.models.object_restore import ObjectRequest
from holdfast.objects.index import Entry, read_entries, scan
from holdfast.objects.rules.candidates import Candidate, Obstacle, candidate_of, restore_order
from holdfast.objects.rules.copies import as_copies
from holdfast.objects.rules.dependencies import (
    BINDINGS,
    DEFINITIONS,
    NEEDED_KINDS,
    Account,
    accounts_of,
    describe_grant,
    is_aggregated_into,
    is_status_data,
    needs,
    subjects_among,
)
from holdfast.objects.rules.generated import SYSTEM_NAMESPACES, TRANSIENT_RESOURCES, GeneratedObjects
from holdfast.objects.rules.identity import IDENTITY_NAMESPACE
from holdfast.objects.rules.key_patterns import matches_key
from holdfast.objects.rules.outside import why_held_back
from holdfast.objects.rules.parts import SelectedKeys
from holdfast.objects.rules.provider import why_left_out
from holdfast.objects.rules.workloads import PART_RESOURCES, is_rollout_state, part_keys
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.unmatched import UnmatchedLabels, unmatched_terms

# What is decoded in the memory of one Lambda function. A larger selection is read in parts (parts.py).
MAX_OBJECTS, MAX_BYTES = 5_000, 50_000_000
_MAX_OBJECTS_WITH_CONTEXT = 30_000

_NAMESPACES, _ROLES, _VOLUMES = "namespaces", "clusterroles", "persistentvolumes"
_API_SERVICES = "apiservices.apiregistration.k8s.io"
_CLUSTER_FOLDERS = (_NAMESPACES, _VOLUMES, BINDINGS, *(each.partition(".")[0] for each in NEEDED_KINDS))


@dataclass(frozen=True)
class Selection:
    candidates: tuple[Candidate, ...]  # in the order in which they are written
    sha256: str  # the hash of the candidates' keys and stored values
    hidden: int  # the number of objects that the label selector cannot match because they are encrypted
    cluster_uid: str = ""  # identifies the cluster that the objects come from; "" if unknown
    context: tuple[Candidate, ...] = ()  # for a part: the related objects that other parts restore
    unmatched_labels: tuple[str, ...] = ()  # what the label selector names, but no object has


def select(snapshot: Snapshot, request: ObjectRequest, *, max_bytes: int = MAX_BYTES) -> Selection:
    """Select objects. The selection does not depend on whether the encryption keys are available.

    Raises PermanentError `object_unknown`, InvalidInputError `object_ambiguous`, `kind_unknown`, `selector_invalid`
    and `input_invalid`, and RefusedError `too_many_objects`.
    """
    return _SelectionBuilder(snapshot, _index_of(snapshot), request, max_bytes).result()


def select_part(
    snapshot: Snapshot,
    request: ObjectRequest,
    members: Sequence[ParsedKey],
    entries: Mapping[ParsedKey, Entry],
    keys: SelectedKeys,
) -> Selection:
    """Select some of the `matching_entries`, which `entries` and `keys` hold. Raises the same errors as `select`."""
    return _SelectionBuilder(snapshot, _index_of(snapshot), request, MAX_BYTES).part(members, entries, keys)


def matching_entries(snapshot: Snapshot, request: ObjectRequest) -> Iterator[tuple[ParsedKey, Entry]]:
    """Yield what a request without names or a label selector matches, without dependencies. Reads only the index."""
    return _SelectionBuilder(snapshot, _index_of(snapshot), request, MAX_BYTES).matching()


def unmatched_in(snapshot: Snapshot, request: ObjectRequest) -> tuple[str, ...]:
    """Return the namespaces, kinds and exclusions of a request that match nothing in the snapshot."""
    wanted = snapshot.filter(
        split_list([request.namespace]) if not request.all_namespaces else (),
        [request.kind],
        exclude_namespaces=[request.exclude_namespace],
        exclude_kinds=[request.exclude_kind],
    )
    return unmatched_terms(wanted, snapshot.parsed_keys())


def indexed(snapshot: Snapshot) -> Snapshot:
    return replace(snapshot, index=_index_of(snapshot))


def _index_of(snapshot: Snapshot) -> SortedFile:
    """A selection takes several lookups, each of which would scan a snapshot that has no index."""
    return snapshot.index or sorted_in_memory(sort_lines(map(Entry.to_line, scan(snapshot.source))))


def cluster_uid(snapshot: Snapshot) -> str:
    """Return the uid that identifies the snapshot's cluster, or "" if it cannot be read."""
    wanted = Filter("", KindName(_NAMESPACES, frozenset([_NAMESPACES])), name=IDENTITY_NAMESPACE)
    with suppress(DamagedError):
        for stored in snapshot.objects(wanted):
            return listed.uid if (listed := stored.listing_entry()) else ""
    return ""


def served_versions(snapshot: Snapshot) -> frozenset[str]:
    """Return the API versions of the snapshot's cluster, each of which has an APIService VERSION.GROUP."""
    entries = snapshot.entries(Filter("", KindName(_API_SERVICES, frozenset([_API_SERVICES]))))
    names = (key.name.partition(".") for entry in entries if (key := snapshot.parse_key(entry.key)))
    return frozenset(f"{group}/{version}".lstrip("/") for version, _, group in names)


class _SelectionBuilder:
    def __init__(self, snapshot: Snapshot, index: SortedFile, request: ObjectRequest, max_bytes: int) -> None:
        self._with_keys, self._snapshot = snapshot, replace(snapshot, index=index, load_keys=None)
        self._request, self._max_bytes = request, max_bytes
        self._values: dict[ParsedKey, tuple[Entry, bytes]] = {}
        self._chosen: dict[ParsedKey, Candidate] = {}
        self._definitions: dict[str, Candidate] = {}
        self._size = self._hidden = 0
        self._max_objects = MAX_OBJECTS
        self._whole: Mapping[ParsedKey, Entry] = {}  # for a part: the whole selection
        self._accounts: set[Account] = set()  # for a part: those of the whole selection
        keyed = ((self._snapshot.parse_key(each.key), each) for each in read_entries(index, folder=_CLUSTER_FOLDERS))
        self._cluster_wide = {key: entry for key, entry in keyed if key and not key.namespace}
        self._exclusions, self._deleted_keys = self._filter(), frozenset(request.deleted_keys)
        self._labels = UnmatchedLabels(Filter.parse(selector=request.selector))

    def result(self) -> Selection:
        request = self._request
        names = [(self._snapshot.kind_name(kind), name) for kind, name in (n.split("/", 1) for n in request.names)]
        namespaces = self._patterns()
        if request.deleted_with:
            self._add(self._read(self._entries(self._exclusions, self._was_deleted)))
        elif names:
            if whole := [name for kind, name in names if kind.may_match(_NAMESPACES)]:
                self._add_namespaces(whole)
            self._add_named([each for each in names if not each[0].may_match(_NAMESPACES)], namespaces)
        else:
            self._add_namespaces(namespaces or list(request.into_namespace))
        if not self._chosen:
            raise self._not_found_error("matching objects")
        self._add_needed()
        return self._selection(set(), self._sha256())

    def matching(self) -> Iterator[tuple[ParsedKey, Entry]]:
        if self._request.deleted_with:
            keyed = ((self._snapshot.parse_key(each.key), each) for each in self._snapshot.entries(self._exclusions))
            yield from ((key, entry) for key, entry in keyed if key and self._was_deleted(key))
            return
        wanted, seen = self._namespace_filter(self._patterns()), set()
        for entry in self._snapshot.entries(wanted):
            if (key := self._snapshot.parse_key(entry.key)) and key.resource not in TRANSIENT_RESOURCES:
                seen.add(key.namespace)
                yield key, entry
        yield from ((key, self._cluster_wide[key]) for key in self._namespace_keys(self._patterns(), wanted, seen))

    def part(self, members: Sequence[ParsedKey], entries: Mapping[ParsedKey, Entry], keys: SelectedKeys) -> Selection:
        self._whole, self._accounts, self._max_objects = entries, keys.accounts, _MAX_OBJECTS_WITH_CONTEXT
        self._add(self._read((key, entries[key]) for key in members))
        self._add_needed()
        own = {key for key in self._chosen if key not in entries}.union(members)
        pending = {key for each in own for key in keys.related(self._chosen[each])}
        if self._request.from_cluster and any(key.resource == "persistentvolumeclaims" for key in own):
            pending.update(keys.claims)  # a copied claim could bind to the volume of any original
        self._add_context(pending, keys, lambda each: each)
        sha256 = self._sha256()
        # Planning decrypts nothing, so the owners of encrypted objects cannot be part of the hash.
        decrypted = (self._decrypted(each) for each in self._chosen.values() if each.encryption)
        self._add_context(
            {key for each in decrypted if each.owners for key in keys.related(each)}, keys, self._decrypted
        )
        return self._selection(self._chosen.keys() - own, sha256)

    def _add_context(self, pending: set[ParsedKey], keys: SelectedKeys, view: Callable[[Candidate], Candidate]) -> None:
        """Add these objects of other parts, and the owners that their `view` names."""
        while pending := pending - self._chosen.keys():
            added = list(self._read((key, self._whole[key]) for key in pending))
            self._add(added)
            pending = {key for each in map(view, added) if each.owners for key in keys.related(each)}

    def _was_deleted(self, key: ParsedKey) -> bool:
        return key.resource not in TRANSIENT_RESOURCES and matches_key(self._deleted_keys, key)

    def _patterns(self) -> list[str]:
        return ["*"] if self._request.all_namespaces else split_list([self._request.namespace])

    def _add_needed(self) -> None:
        self._add_parts()
        self._add_namespaces_and_volumes()
        self._require_mapped_namespaces()
        self._add_cluster_dependencies()
        self._add_aggregated_roles()

    def _sha256(self) -> str:
        digest = hashlib.sha256()
        for _, (entry, value) in sorted(self._values.items()):
            digest.update(hashlib.sha256(entry.key).digest() + hashlib.sha256(value).digest())
        return digest.hexdigest()

    def _selection(self, context_keys: set[ParsedKey], sha256: str) -> Selection:
        decrypted = [self._decrypted(each) for each in self._chosen.values()]
        generated = GeneratedObjects(decrypted)
        chosen = [self._with_status(self._marked(each, generated)) for each in decrypted]
        candidates = sorted(as_copies(chosen, self._request, self._accounts), key=restore_order)
        own = tuple(each for each in candidates if each.key not in context_keys)
        context = tuple(each for each in candidates if each.key in context_keys)
        return Selection(own, sha256, self._hidden, cluster_uid(self._snapshot), context, self._labels.terms)

    def _marked(self, candidate: Candidate, generated: GeneratedObjects) -> Candidate:
        request = self._request
        reason = why_left_out(candidate, split_list([request.exclude_namespace])) if request.whole_cluster else ""
        is_managed = any(
            each.get("controller") and generated.selected_owner(candidate, each) for each in candidate.owners
        )
        if not reason and (reason := why_held_back(candidate, request, is_managed=is_managed)):
            return replace(candidate, left_out=reason, is_held_back=True)
        return replace(candidate, left_out=reason) if reason else candidate

    def _filter(self, namespaces: Sequence[str] = (), kinds: Sequence[str] = (), selector: str = "") -> Filter:
        excluded = [self._request.exclude_namespace]
        if self._request.from_cluster and namespaces and not self._request.whole_cluster:
            names = (key.name for key in self._cluster_wide if key.resource == _NAMESPACES)
            system = (name for name in names if any(fnmatchcase(name, each) for each in SYSTEM_NAMESPACES))
            excluded += [name for name in system if name not in namespaces]
        return self._snapshot.filter(
            namespaces, kinds, selector, exclude_namespaces=excluded, exclude_kinds=[self._request.exclude_kind]
        )

    def _namespace_filter(self, patterns: Sequence[str]) -> Filter:
        request = self._request
        # As in kubectl, cluster-scoped objects match only if their kind is given.
        cluster_scope = [""] if "*" in patterns and (request.kind or request.whole_cluster) else []
        return self._filter([*patterns, *cluster_scope], [request.kind], request.selector)

    def _add_namespaces(self, patterns: Sequence[str]) -> None:
        wanted = self._namespace_filter(patterns)
        labels = Filter(labels=wanted.labels)

        def matches(stored: StoredObject) -> bool:
            with suppress(DamagedError):  # a damaged value is selected, so that the plan reports it
                if listed := stored.listing_entry():
                    self._hidden += labels.is_hidden_by_encryption(listed)
                    self._labels.see(listed.labels)
                    return labels.matches(listed)
            return True

        self._add(self._read(self._entries(wanted, lambda key: key.resource not in TRANSIENT_RESOURCES), matches))
        self._add(self._lookup(self._namespace_keys(patterns, wanted, {key.namespace for key in self._chosen})))

    def _namespace_keys(self, patterns: Sequence[str], wanted: Filter, used: set[str]) -> list[ParsedKey]:
        """Return the selected Namespaces. `used` are those that have selected objects. Raises `object_unknown`."""
        known = {key.name for key in self._cluster_wide if key.resource == _NAMESPACES}
        seen = known | used
        for pattern in patterns:
            if not any(fnmatchcase(name, pattern) for name in seen):
                raise self._not_found_error(f"namespace {pattern}", in_namespace=False)
        if not wanted.may_match_resource(_NAMESPACES) or self._request.selector:
            return []
        return [ParsedKey(_NAMESPACES, "", each) for each in known if wanted.matches_namespace(each)]

    def _add_named(self, names: Sequence[tuple[KindName, str]], namespaces: Sequence[str]) -> None:
        scope = self._filter([*namespaces, ""] if namespaces else ())
        for kind, name in names:
            matches = list(self._read(self._entries(replace(scope, kind=kind, name=name))))
            if not matches:
                raise self._not_found_error(f"{kind.text}/{name}")
            if len({each.key.resource for each in matches}) > 1 or (len(matches) > 1 and not namespaces):
                locations = summarize(" in ".join(filter(None, each.key[:2])) for each in matches)
                hint = "Specify the namespace with -n, or the API group as in deployments.apps."
                text = f"{len(matches)} objects match {kind.text}/{name}: {locations}"
                raise InvalidInputError("object_ambiguous", text, hint=hint)
            self._add(replace(each, requested_by_name=True) for each in matches)

    def _add_parts(self) -> None:
        """Add the claims and the rollout state of the chosen workloads."""
        workloads: dict[ParsedKey, list[Candidate]] = {}
        for workload in self._chosen.values():
            for key in part_keys(workload):
                workloads.setdefault(key, []).append(workload)
        request = self._request
        if not workloads or not (request.names or request.kind or request.selector or request.deleted_with):
            return

        def users(key: ParsedKey) -> list[Candidate]:
            stem, _, suffix = key.name.rpartition("-")
            has_suffix = suffix.isdecimal() or key.resource != "persistentvolumeclaims"
            return workloads.get(key, []) + (workloads.get(key._replace(name=f"{stem}-*"), []) if has_suffix else [])

        def belongs_to(part: Candidate, workload: Candidate) -> bool:
            is_owned = any((each["kind"], each["name"]) == (workload.kind, workload.key.name) for each in part.owners)
            return part.key.resource == "persistentvolumeclaims" or (is_owned and is_rollout_state(part, workload))

        wanted = self._filter(sorted({key.namespace for key in workloads}), PART_RESOURCES)
        parts = self._read(self._entries(wanted, lambda key: key not in self._chosen and bool(users(key))))
        self._add_dependencies(part for part in parts if any(belongs_to(part, each) for each in users(part.key)))

    def _add_namespaces_and_volumes(self) -> None:
        claims = (each for each in self._chosen.values() if each.group_kind == "PersistentVolumeClaim")
        volumes = {ParsedKey(_VOLUMES, "", str(each.spec.get("volumeName"))) for each in claims}
        namespaces = {ParsedKey(_NAMESPACES, "", key.namespace) for key in self._chosen}
        self._add_dependencies(self._lookup((*namespaces, *filter(self._exclusions.may_match, volumes))))

    def _require_mapped_namespaces(self) -> None:
        """Refuse a mistyped mapping, which would restore the namespace in place."""
        selected = {key.name if key.resource == _NAMESPACES else key.namespace for key in self._chosen}
        hint = "Write --into-namespace OLD=NEW, where OLD is selected and NEW is not."
        for old, new in self._request.into_namespace.items():
            if old not in selected or new in selected:
                problem = f"{new} is selected itself" if new in selected else f"nothing in {old} is selected"
                raise InvalidInputError("input_invalid", f"cannot restore {old} into {new}: {problem}", hint=hint)

    def _add_cluster_dependencies(self) -> None:
        if (accounts := accounts_of(self._chosen.values())) and self._exclusions.may_match_resource(BINDINGS):
            accounts = self._accounts or accounts
            namespaces = {namespace.encode() for namespace, _ in accounts}

            def grants_to_accounts(stored: StoredObject) -> bool:
                if stored.parsed_key is None or not any(each in stored.value for each in namespaces):
                    return False
                return bool(subjects_among(candidate_of(stored, stored.parsed_key).stored, accounts))

            bindings = self._lookup((key for key in self._cluster_wide if key.resource == BINDINGS), grants_to_accounts)
            self._add_dependencies(replace(each, needed_by=describe_grant(each.stored)) for each in bindings)
        needed: dict[ParsedKey, str] = {}
        for each in sorted(self._chosen.values(), key=restore_order, reverse=True):
            for key in needs(each):
                needed.setdefault(self._mapped_class(key, each), f"for {each.kind}/{each.key.name}")
        found = {each.key: each for each in self._lookup(needed)}
        self._definitions = {
            key.name: each for key, each in (found | self._chosen).items() if key.resource == DEFINITIONS
        }
        for key, needed_by in needed.items():
            if key not in self._chosen and self._exclusions.may_match(key):
                self._add_dependencies(replace(each, needed_by=needed_by) for each in self._needed(key, found.get(key)))

    def _add_aggregated_roles(self) -> None:
        """Add the ClusterRoles from which an aggregated one gets its rules, unless that one is built in."""
        generated = GeneratedObjects(())
        pending = [each for each in self._chosen.values() if each.key.resource == _ROLES]
        while pending := [
            each for each in pending if "aggregationRule" in each.stored and not generated.skip_reason(each)
        ]:
            role = pending.pop()
            keys = (key for key in self._cluster_wide if key.resource == _ROLES and self._exclusions.may_match(key))
            parts = self._lookup(keys, partial(_is_part_of, role))
            added = [replace(each, is_dependency=True, needed_by=f"for {role.kind}/{role.key.name}") for each in parts]
            self._add(added)
            pending += added

    def _mapped_class(self, key: ParsedKey, user: Candidate) -> ParsedKey:
        request = self._request
        is_copy = request.from_cluster or user.key.namespace in request.into_namespace
        is_mapped = is_copy and key.resource == "storageclasses" and key.name in request.storage_class
        return key._replace(name=request.storage_class[key.name]) if is_mapped else key

    def _needed(self, key: ParsedKey, found: Candidate | None) -> Iterator[Candidate]:
        """Yield a dependency. A storage class that the user named is checked even if the backup lacks it."""
        if found:
            yield found
        elif key.resource == "storageclasses" and key.name in self._request.storage_class.values():
            obstacle = Obstacle("dependency_missing", "is in neither the backup nor the cluster")
            yield Candidate(key, *NEEDED_KINDS[key.resource], obstacle=obstacle)

    def _add(self, candidates: Iterable[Candidate]) -> None:
        for each in candidates:
            # What another part selects is no dependency, even if this part needs it.
            is_selected = each.is_dependency and each.key in self._whole
            self._chosen[each.key] = replace(each, is_dependency=False, needed_by="") if is_selected else each

    def _add_dependencies(self, candidates: Iterable[Candidate]) -> None:
        self._add(replace(each, is_dependency=True) for each in candidates)

    def _lookup(
        self, keys: Iterable[ParsedKey], matches: Callable[[StoredObject], bool] = lambda _: True
    ) -> Iterator[Candidate]:
        """Read those of these cluster-scoped objects that the backup has and that are not chosen yet."""
        entries = [
            (key, self._cluster_wide[key]) for key in keys if key in self._cluster_wide and key not in self._chosen
        ]
        return self._read(entries, matches)

    def _entries(
        self, wanted: Filter, accept: Callable[[ParsedKey], bool] = lambda _: True
    ) -> list[tuple[ParsedKey, Entry]]:
        entries = []
        for entry in self._snapshot.entries(wanted):
            if (key := self._snapshot.parse_key(entry.key)) and accept(key):
                entries.append((key, entry))
                if len(entries) > self._max_objects and not wanted.labels:
                    raise _too_many_error(self._max_objects, self._max_bytes)
        return entries

    def _read(
        self, entries: Iterable[tuple[ParsedKey, Entry]], matches: Callable[[StoredObject], bool] = lambda _: True
    ) -> Iterator[Candidate]:
        """Read the entries sorted by offset, so that no compressed frame of the snapshot is fetched twice."""
        for key, entry in sorted(entries, key=lambda each: each[1].offset):
            value = self._snapshot.value(entry)
            stored = self._snapshot.to_object(entry.key, entry.revision, value)
            if matches(stored):
                self._values[key] = entry, value
                self._size += len(value)
                if len(self._values) > self._max_objects or self._size > self._max_bytes:
                    raise _too_many_error(self._max_objects, self._max_bytes)
                yield candidate_of(stored, key, allow_unknown_fields=self._request.allow_unknown_fields)

    def _decrypted(self, candidate: Candidate) -> Candidate:
        if not (candidate.encryption and self._with_keys.load_keys):
            return candidate
        entry, value = self._values[candidate.key]
        stored = self._with_keys.to_object(entry.key, entry.revision, value)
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
            needed_by=candidate.needed_by,
        )

    def _with_status(self, candidate: Candidate) -> Candidate:
        """Add the status to a custom resource's manifest, if that status is data."""
        definition = self._definitions.get(candidate.key.resource)
        if definition and "status" in candidate.stored:
            definition = self._definitions[candidate.key.resource] = self._decrypted_once(definition)
            if is_status_data(candidate, definition):
                return replace(candidate, manifest=candidate.manifest | {"status": candidate.stored["status"]})
        return candidate

    def _decrypted_once(self, candidate: Candidate) -> Candidate:
        return candidate if candidate.stored else self._decrypted(candidate)

    def _not_found_error(self, description: str, *, in_namespace: bool = True) -> PermanentError:
        namespace = self._request.namespace if in_namespace else ""
        where, option = (f" in namespace {namespace}", f" -n {shlex.quote(namespace)}") if namespace else ("", "")
        hint = f"Choose a backup from before the deletion, or list the objects: {self._snapshot.list_command}{option}"
        text = f"the backup has no {description}{where}{self._snapshot.gaps_note(self._exclusions)}"
        return PermanentError("object_unknown", text, hint=hint)


def _is_part_of(role: Candidate, stored: StoredObject) -> bool:
    return stored.parsed_key is not None and is_aggregated_into(
        candidate_of(stored, stored.parsed_key).stored, role.stored
    )


def _too_many_error(max_objects: int, max_bytes: int) -> RefusedError:
    text = f"the selection has more than {max_objects} objects or {max_bytes // 1_000_000} MB"
    return RefusedError("too_many_objects", text, hint="Split it with -n, --kind or --selector.")
