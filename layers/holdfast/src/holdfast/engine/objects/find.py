"""Search all backups of a cluster for objects by name, without reading a snapshot."""

import re
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import islice

from holdfast.engine.catalogue.catalog import list_backups
from holdfast.engine.objects.history import History, newest_history
from holdfast.engine.objects.index import escape
from holdfast.engine.services import Services
from holdfast.errors import PermanentError
from holdfast.models.backup import BackupEntry
from holdfast.models.objects import Deletion, FoundObject, ObjectSearch, ObjectVersion
from holdfast.objects.etcd_key import parse_etcd_key
from holdfast.objects.kinds import KindName, kind_of
from holdfast.objects.masking import masked_name
from holdfast.objects.timeline import Point, spans
from holdfast.storage.base import ObjectReader

_WILDCARDS = re.compile(r"[*?]")


def find_objects(
    services: Services,
    cluster_id: str,
    pattern: str,
    *,
    namespace: str | None = None,
    kind: str | None = None,
    deleted: bool = False,
    limit: int = 200,
) -> ObjectSearch:
    """Return the versions of the objects whose name matches `pattern`, which may contain * and ?.

    Raises PermanentError `cluster_unknown`, `no_verified_backup`, `object_index_missing` or `object_index_invalid`.
    """
    verified = _verified(list_backups(services.reader, cluster_id))
    if not verified:
        services.clusters.get(cluster_id)
        hint = f"Check its backups: holdfast backup list {cluster_id}"
        raise PermanentError("no_verified_backup", f"cluster {cluster_id} has no verified backup", hint=hint)
    history = newest_history(services.reader, cluster_id, verified)
    if history is None:
        raise index_missing(cluster_id, f"cluster {cluster_id}")
    searched = [each.encode() for each in history.summary.backups if each in verified]
    matches = _matches(history, searched, pattern, namespace, KindName(kind) if kind else None)
    found = list(islice((each for each in matches if each.deleted or not deleted), limit + 1))
    return ObjectSearch(
        objects=tuple(sorted(found[:limit], key=lambda each: (each.namespace, each.kind, each.name))),
        truncated=len(found) > limit,
        searched=len(searched),
        unindexed=tuple(sorted(verified.difference(history.summary.backups))),
    )


def recent_deletions(reader: ObjectReader, cluster_id: str, entries: Iterable[BackupEntry]) -> tuple[Deletion, ...]:
    """Return the latest deletions that a backup can undo, newest first, or () if there is no index.

    This makes two requests.
    """
    verified = _verified(entries)
    history = newest_history(reader, cluster_id, sorted(verified)[-1:])
    return tuple(each for each in history.summary.deletions if each.last_backup in verified) if history else ()


def index_missing(cluster_id: str, subject: str) -> PermanentError:
    hint = f"Create it: holdfast backup index {cluster_id}"
    return PermanentError("object_index_missing", f"{subject} has no object index", hint=hint)


def _verified(entries: Iterable[BackupEntry]) -> set[str]:
    return {entry.backup_id for entry in entries if entry.state == "verified"}


def _matches(
    history: History, backups: Sequence[bytes], pattern: str, namespace: str | None, kind: KindName | None
) -> Iterator[FoundObject]:
    literals = [escape(each.encode(errors="replace")) for each in _WILDCARDS.split(pattern)]
    prefix = literals[0] if len(literals) > 1 else literals[0] + b"\t"
    containing = max(*literals, escape((namespace or "").encode(errors="replace")), key=len)
    glob = pattern.replace("[", "[[]")
    for key, points in history.timelines(prefix, containing):
        parsed = parse_etcd_key(key)
        if parsed is None or namespace not in (None, parsed.namespace) or not fnmatchcase(parsed.name, glob):
            continue
        if masked_name(kind_of(parsed.resource), parsed.name) != parsed.name:
            continue  # even with its name masked, a match would confirm a guess of the token's first characters
        if (kind is None or kind.matches_key(parsed.resource)) and (versions := _versions(history, points, backups)):
            yield FoundObject(
                kind=kind_of(parsed.resource),
                namespace=parsed.namespace,
                name=parsed.name,
                deleted=versions[-1].missing_from is not None,
                last_backup=versions[-1].last_backup,
                versions=versions,
            )


def _versions(history: History, points: list[Point], backups: Sequence[bytes]) -> tuple[ObjectVersion, ...]:
    version_spans = list(spans(points, backups))
    no_gap_at = {len(backups), *(start for start, _, _ in version_spans)}

    def parse(start: int, end: int, version: bytes) -> ObjectVersion:
        revision, size, digest = version.decode().split(",")
        return ObjectVersion(
            revision=int(revision),
            size=int(size),
            hash=digest,
            first_backup=backups[start].decode(),
            last_backup=backups[end - 1].decode(),
            backups=end - start,
            missing_from=None if end in no_gap_at else backups[end].decode(),
        )

    try:
        return tuple(parse(*span) for span in version_spans)
    except ValueError as error:
        raise history.file.invalid("a line is malformed") from error
