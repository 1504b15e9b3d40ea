"""Search all backups of a cluster for objects by name.

The history answers. A snapshot is read only for what the history lacks, and only if the caller may: the names of custom
resources, and whether a Namespace was Terminating.

Every write, even a status update, makes a new version. A version's `hash` is not derived from its content.

To check whether a Namespace was already Terminating, and for the short names of custom resources, it needs read access
to snapshots.

Events, Leases and OAuth tokens whose name is the token are not searched.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import chain

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, KeyNormalizer, ParsedKey, is_volatile, parse_etcd_key
from holdfast.formats.kubernetes.kinds import KindName, KnownKind, is_built_in, kind_of, resolve_kind
from holdfast.formats.kubernetes.listed import GAP_PREFIX
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.timeline import Point, spans
from holdfast.models.backup import BackupEntry, Manifest
from holdfast.models.objects import Deletion, FoundObject, ObjectSearch, ObjectVersion
from holdfast.objects.history import Gaps, History, newest_history, not_future_dated
from holdfast.objects.index import digest_of, escape
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.unmatched import unmatched_terms
from holdfast.runs.services import Services

_WILDCARDS = re.compile(r"[*?]")
# How many versions of Namespaces one search reads from snapshots. Each takes about eight requests.
_MAX_NAMESPACE_READS = 10


class ObjectFinder:
    """Searches the verified backups of a cluster.

    Raises PermanentError `cluster_unknown`, `no_verified_backup`, `object_index_missing` or `object_index_invalid`.
    """

    def __init__(self, services: Services, cluster_id: str) -> None:
        self._services, self._cluster_id = services, cluster_id
        entries = list_backups(services.reader, cluster_id)
        self._verified = _verified(entries)
        if not self._verified:
            services.clusters.get(cluster_id)
            hint = f"Check its backups: holdfast backup list {cluster_id}"
            raise PermanentError("no_verified_backup", f"cluster {cluster_id} has no verified backup", hint=hint)
        self._in_order = not_future_dated(self._verified, services.clock())
        history = newest_history(services.reader, cluster_id, self._in_order)
        if history is None and self._in_order != self._verified:  # future-dated backups are better than none
            self._in_order = self._verified
            history = newest_history(services.reader, cluster_id, self._in_order)
        if history is None:
            raise index_missing(cluster_id, f"cluster {cluster_id}")
        self._history = history
        system = f"{SYSTEM_NAMESPACE}\t".encode()
        self._normalize = KeyNormalizer(lambda: (key for key, _ in history.timelines(system, system)))
        self._searched = sorted(map(str.encode, self._in_order & history.backups))
        self._gaps = Gaps(self._searched, map(str.encode, self._verified - _witnesses(entries)))
        for key, points in history.timelines(GAP_PREFIX, b"") if history.summary.has_gaps else ():
            self._gaps.add(key, points)

    def kind_name(self, text: str) -> KindName:
        """Resolve a kind against the newest backup's definitions and the resources of all backups."""
        return resolve_kind(text, lambda: self._defined_kinds, lambda: self._stored_kinds)

    def search(
        self,
        pattern: str,
        wanted: Filter,
        *,
        deleted: bool = False,
        limit: int = 200,
        max_versions: int | None = None,
        after: str = "",
    ) -> tuple[ObjectSearch, str]:
        """Return the versions of the objects whose name matches `pattern`, which may contain * and ?.

        The result ends after `limit` objects, or once they have `max_versions` versions. Also returns the position at
        which it ends; to continue, pass that as `after`.
        """
        found: list[FoundObject] = []
        keys: list[ParsedKey] = []
        other_keys = version_count = 0
        truncated = False
        for key, versions in self._matches(pattern, wanted, after.encode("latin-1", errors="replace")):
            is_deleted = versions[-1].missing_from is not None
            if deleted and not is_deleted:
                continue
            if truncated := len(found) == limit or (max_versions is not None and version_count >= max_versions):
                break
            after = key.decode("latin-1")
            if (parsed := parse_etcd_key(self._normalize(key))) is None:
                other_keys += 1
                continue
            version_count += len(versions)
            keys.append(parsed)
            found.append(
                FoundObject(
                    kind=kind_of(parsed.resource),
                    namespace=parsed.namespace,
                    name=parsed.name,
                    deleted=is_deleted,
                    last_backup=versions[-1].last_backup,
                    versions=versions,
                )
            )
        search = ObjectSearch(
            objects=tuple(sorted(self._with_phases(found), key=lambda each: (each.namespace, each.kind, each.name))),
            truncated=truncated,
            searched=len(self._searched),
            unindexed=tuple(sorted(self._in_order - self._history.backups)),
            future_dated=tuple(sorted(self._verified - self._in_order)),
            other_keys=other_keys,
            unlisted=tuple(sorted(filter(wanted.may_match_gap, self._gaps.by_resource))),
            unmatched=unmatched_terms(wanted, chain(keys, self._parsed_keys())),
        )
        return search, after

    def _matches(self, pattern: str, wanted: Filter, after: bytes) -> Iterator[tuple[bytes, tuple[ObjectVersion, ...]]]:
        literals = [escape(each.encode(errors="replace")) for each in _WILDCARDS.split(pattern)]
        prefix = literals[0] if len(literals) > 1 else literals[0] + b"\t"
        if len(wanted.literal_namespaces) == 1:
            literals.append(escape(wanted.literal_namespaces[0].encode(errors="replace")))
        glob = pattern.replace("[", "[[]")

        def is_wanted(key: bytes) -> bool:
            name = key.rpartition(b"/")[2].decode(errors="backslashreplace")
            if not fnmatchcase(name, glob):
                return False
            key = self._normalize(key)
            if is_volatile(key) or not wanted.may_match_key(key):  # older files may list Events and Leases
                return False
            # Even with its name masked, a match would confirm a guess of a token's first characters.
            parsed = parse_etcd_key(key)
            return parsed is None or masked_name(kind_of(parsed.resource), name) == name

        for key, points in self._history.timelines(prefix, max(literals, key=len), after, is_wanted):
            parsed = parse_etcd_key(self._normalize(key))
            backups = self._gaps.conclusive_backups(parsed.resource if parsed else "", points)
            if versions := _versions(self._history, key, points, backups):
                yield key, versions

    def _with_phases(self, found: list[FoundObject]) -> Iterator[FoundObject]:
        """Check each Namespace's versions, newest first, until one is not Terminating.

        By the time a Terminating namespace is backed up, most of its objects are gone. Deleted ones are checked first.
        """
        reads = iter(range(_MAX_NAMESPACE_READS))
        for obj in sorted(found, key=lambda each: not each.deleted):
            versions, last_active = list(obj.versions), None
            for number, _ in zip(
                reversed(range(len(versions))), reads if obj.kind == "Namespace" else (), strict=False
            ):
                terminating = self._is_terminating(versions[number].last_backup, obj.name)
                versions[number] = versions[number].model_copy(update={"terminating": terminating})
                if not terminating:
                    last_active = None if terminating is None else versions[number].last_backup
                    break
            yield obj.model_copy(update={"versions": tuple(versions), "last_active_backup": last_active})

    def _is_terminating(self, backup: str, namespace: str) -> bool | None:
        listed = self._read(backup, lambda snapshot: snapshot.get("namespace", namespace, None).listing_entry())
        return bool(listed.deleted_at) if listed and not listed.encryption else None

    @cached_property
    def _defined_kinds(self) -> Sequence[KnownKind]:
        return self._read(self._searched[-1].decode(), lambda snapshot: snapshot.defined_kinds) or ()

    @cached_property
    def _stored_kinds(self) -> Sequence[KnownKind]:
        resources = {key.resource for key in self._parsed_keys()}
        return [KnownKind(each, each) for each in sorted(resources) if not is_built_in(each)]

    def _parsed_keys(self) -> Iterator[ParsedKey]:
        yield from filter(None, (parse_etcd_key(self._normalize(key)) for key in self._history.etcd_keys()))

    def _read[T](self, backup: str, read: Callable[[Snapshot], T]) -> T | None:
        """Read from a snapshot. Returns None if that is denied or fails: a search needs access to the history only."""
        from holdfast.objects.stored_backup import open_backup

        def refuse(_manifest: Manifest) -> None:
            raise index_missing(self._cluster_id, f"backup {backup}")

        try:
            with open_backup(self._services, self._cluster_id, backup, on_unindexed=refuse) as snapshot:
                return read(snapshot)
        except PermanentError:
            return None


def recent_deletions(
    reader: ObjectReader, cluster_id: str, entries: Iterable[BackupEntry], now: datetime | None = None
) -> tuple[Deletion, ...]:
    """Return the latest deletions that a backup can undo, newest first, or () if there is no index.

    Backups dated after `now` are ignored. This makes two requests.
    """
    entries = tuple(entries)
    verified = not_future_dated(_verified(entries), now) if now else _verified(entries)
    witnesses = verified & _witnesses(entries)
    history = newest_history(reader, cluster_id, sorted(verified)[-1:])
    newest_witness = max(witnesses, default="")
    newer_imports = {each for each in verified if each > newest_witness}
    deletions = history.summary.deletions if history else ()
    return tuple(each for each in deletions if each.last_backup in witnesses and each.missing_from not in newer_imports)


def index_missing(cluster_id: str, subject: str) -> PermanentError:
    hint = f"Create it: holdfast backup index {cluster_id}"
    return PermanentError("object_index_missing", f"{subject} has no object index", hint=hint)


def _verified(entries: Iterable[BackupEntry]) -> set[str]:
    return {entry.backup_id for entry in entries if is_verified(entry.state)}


def _witnesses(entries: Sequence[BackupEntry]) -> set[str]:
    """Return the verified backups that can show a deletion. If there are only imports, they are compared."""
    return _verified(each for each in entries if each.is_witness) or _verified(entries)


def _versions(history: History, key: bytes, points: list[Point], backups: Sequence[bytes]) -> tuple[ObjectVersion, ...]:
    version_spans = list(spans(points, backups))
    no_gap_at = {len(backups), *(start for start, _, _ in version_spans)}

    # A restore can reuse a revision for other content, so the content's hashes are numbered within each revision.
    digests: defaultdict[str, dict[str, int]] = defaultdict(dict)

    def parse(start: int, end: int, version: bytes) -> ObjectVersion:
        revision, size, digest = version.decode().split(",")
        number = digests[revision].setdefault(digest, len(digests[revision]))
        return ObjectVersion(
            revision=int(revision),
            size=int(size),
            hash=digest_of(key + f",{revision},{size},{number}".encode()),
            first_backup=backups[start].decode(),
            last_backup=backups[end - 1].decode(),
            backups=end - start,
            missing_from=None if end in no_gap_at else backups[end].decode(),
        )

    try:
        return tuple(parse(*span) for span in version_spans)
    except ValueError as error:
        raise history.file.invalid("a line is malformed") from error
