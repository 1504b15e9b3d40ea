"""Routes that read the Kubernetes objects in backups.

A separate Lambda function serves them. It is the only API function that may read snapshots. It cannot read secrets
bundles, so objects that are encrypted at rest stay encrypted.
"""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from itertools import islice
from typing import TYPE_CHECKING, Annotated, Any

from aws_lambda_powertools.event_handler.openapi.params import Path, Query
from pydantic import Field

from holdfast.api.fields import Backup, Cluster, JsonBody, RequestBody, new_router, resolved
from holdfast.api.pages import Cursor, Limit, Page, decode_cursor, encode_cursor
from holdfast.api.request_context import current_request
from holdfast.common.access import format_caller
from holdfast.errors import InvalidInputError
from holdfast.formats.kubernetes.kinds import KindName, split_list
from holdfast.models.backup import Manifest
from holdfast.models.base import BackupReference, Model
from holdfast.models.object_restore import ExtractedObject
from holdfast.models.objects import ObjectSearch as SearchResult
from holdfast.models.plan import Finding
from holdfast.runs.permission import authorize

if TYPE_CHECKING:
    from holdfast.objects.snapshot import Filter, Snapshot

router = new_router()
_TAGS = ["objects"]
_BACKUP_PATH = "/clusters/<cluster>/backups/<backup>"
# The limit applies to the objects' size in etcd. Their JSON form is larger, and Lambda limits a response to 6 MB.
_MAX_EXTRACT_BYTES = 2_000_000
# A version takes about 250 bytes of JSON.
_MAX_VERSIONS = 8_000
# How many values a diff reads at most to find one that matches its label selector.
_MAX_PROBES = 10_000

_Items = list[Annotated[str, Field(max_length=1000)]] | None
_LIST = "The parameter may be repeated or comma-separated."

Namespace = Annotated[str, Query(max_length=253, description="Namespaces or patterns, comma-separated (default: all).")]
Namespaces = Annotated[_Items, Query(description=f"Namespaces or patterns such as `team-*` (default: all). {_LIST}")]
ExcludedNamespaces = Annotated[_Items, Query(description=f"Namespaces or patterns to leave out. {_LIST}")]
Kinds = Annotated[_Items, Query(description=f"Kinds as for kubectl (default: all). {_LIST}")]
ExcludedKinds = Annotated[_Items, Query(description=f"Kinds to leave out. {_LIST}")]
Kind = Annotated[str, Query(max_length=320, description="Kind or resource, as for kubectl.")]
KeyCursor = Annotated[str, Query(max_length=4000, description="`next` from the previous page.")]
Name = Annotated[str, Query(min_length=1, max_length=1000, description="The object's name.")]
Labels = Annotated[str, Query(max_length=1000, description="Label selector, as for kubectl.")]


class ObjectName(Model):
    kind: str
    api_version: str
    namespace: str
    name: str


class ListedObject(ObjectName):
    resource: str
    created_at: str | None
    deleted_at: str | None
    labels: dict[str, str]
    uid: str
    revision: int
    size: int
    encryption: str | None = Field(description="Provider and key name, if the object is encrypted at rest.")


class FieldManager(Model):
    name: str
    operation: str
    time: str | None


class ObjectChange(ObjectName):
    change: str = Field(
        description="One of added, removed, recreated, changed, status (only the status differs) or touched (only "
        "bookkeeping fields differ)."
    )
    fields: tuple[str, ...] | None = Field(description="The paths that differ; null if the object is encrypted.")
    by: tuple[FieldManager, ...]


class UnreadableKey(Model):
    key: str
    reason: str


class UndecryptedCount(Model):
    count: int = Field(description="Number of objects of which only the name is known, because they are encrypted.")


class ObjectPage(Page):
    objects: tuple[ListedObject, ...]
    unreadable: tuple[UnreadableKey, ...]
    hidden: int = Field(description="Number of objects skipped because their labels are encrypted.")
    other_keys: tuple[str, ...] = Field(description="The etcd keys that hold no Kubernetes object.")
    undecrypted: UndecryptedCount
    missing_namespaces: tuple[str, ...] = Field(description="The selected namespaces that the backup lacks.")
    unmatched: tuple[str, ...] = Field(default=(), description="The other terms of the selection that match nothing.")
    damaged_backups: tuple[str, ...] = Field(description="The backup, if it is marked as damaged.")


class ChangePage(Page):
    changes: tuple[ObjectChange, ...]
    unreadable: tuple[UnreadableKey, ...]
    other_keys: tuple[str, ...] = Field(description="The etcd keys that differ but hold no Kubernetes object.")
    undecrypted: UndecryptedCount
    missing_namespaces: tuple[str, ...] = Field(description="The selected namespaces that neither backup has.")
    unmatched: tuple[str, ...] = Field(default=(), description="The other terms of the selection that match nothing.")
    damaged_backups: tuple[str, ...] = Field(description="Those of the two backups that are marked as damaged.")
    compared: int = Field(description="Number of values compared for this page, whatever their labels.")
    identical: int = Field(description="Number of those that have the same bytes, all counted on the last page.")
    matched: bool = Field(description="False on the last page if no object was found that matches the selection.")
    complete: bool = Field(description="Whether everything on this page could be compared.")


class ObjectSearch(SearchResult, Page):
    """A page of a search. The backups in `unindexed` and `future_dated` were not searched."""


class ObjectResponse(Model):
    object: dict[str, Any]
    unknown_fields: tuple[str, ...]
    damaged_backups: tuple[str, ...] = Field(default=(), description="The backup, if it is marked as damaged.")


class Manifests(Model):
    objects: tuple[ExtractedObject, ...]
    files: dict[str, dict[str, Any]] = Field(description="Manifests by file name, in the order to apply them.")
    dependencies: dict[str, dict[str, Any]] = Field(
        default_factory=dict, description="Cluster-wide objects that the others need. Create only the missing ones."
    )
    warnings: tuple[Finding, ...]


class RevealRequest(RequestBody):
    namespace: str = Field(default="", max_length=253, description="Namespace (default: all).")
    name: str = Field(min_length=1, max_length=253, description="The object's name.")
    kind: str = Field(default="secret", min_length=1, max_length=320, description="Kind or resource, as for kubectl.")


@router.get("/clusters/<cluster>/objects", summary="Find the backups that contain an object", tags=_TAGS)
def find_objects(
    cluster: Cluster,
    name: Name,
    namespace: Namespaces = None,
    kind: Kinds = None,
    deleted: Annotated[bool, Query(description="Only objects missing from the newest backup.")] = False,
    limit: Limit = 50,
    cursor: KeyCursor = "",
    exclude_namespace: ExcludedNamespaces = None,
    exclude_kind: ExcludedKinds = None,
) -> ObjectSearch:
    """The name may contain the wildcards `*` and `?`.

    If the objects have many versions, a page holds fewer than `limit`. Continue until `next` is empty.
    """
    from holdfast.objects.find import ObjectFinder

    current_request().require("view")
    finder = ObjectFinder(current_request().services, cluster)
    wanted = _filter(finder.kind_name, namespace, exclude_namespace, kind, exclude_kind)
    (after,) = decode_cursor(cursor, 1) if cursor else ("",)
    search, last = finder.search(name, wanted, deleted=deleted, limit=limit, max_versions=_MAX_VERSIONS, after=after)
    return ObjectSearch(**dict(search), next=encode_cursor(last) if search.truncated else "")


@router.get(f"{_BACKUP_PATH}/objects", summary="List the objects in a backup", tags=_TAGS)
def list_objects(
    cluster: Cluster,
    backup: Backup,
    namespace: Namespaces = None,
    kind: Kinds = None,
    selector: Labels = "",
    cursor: Cursor = "",
    limit: Limit = 50,
    exclude_namespace: ExcludedNamespaces = None,
    exclude_kind: ExcludedKinds = None,
) -> ObjectPage:
    """Each request examines `limit` keys, so it may return fewer objects. Continue until `next` is empty."""
    from holdfast.objects import listing

    current_request().require("view")
    with open_indexed(cluster, backup) as snapshot:
        wanted = _filter(snapshot.kind_name, namespace, exclude_namespace, kind, exclude_kind, selector)
        entries, next_cursor = _page(snapshot.entries(wanted), cursor, limit)
        result = listing.list_objects(snapshot, wanted, stored_objects=snapshot.read(entries))
    return ObjectPage.model_validate(result, from_attributes=True).model_copy(update={"next": next_cursor})


@router.get(f"{_BACKUP_PATH}/changes/<other>", summary="Compare the objects in two backups", tags=_TAGS)
def compare_objects(
    cluster: Cluster,
    backup: Backup,
    other: Annotated[BackupReference, Path(description="The id or name of the later backup.")],
    namespace: Namespaces = None,
    kind: Kinds = None,
    selector: Labels = "",
    everything: Annotated[bool, Query(alias="all", description="Include Events, Leases and status changes.")] = False,
    cursor: Cursor = "",
    limit: Limit = 50,
    exclude_namespace: ExcludedNamespaces = None,
    exclude_kind: ExcludedKinds = None,
) -> ChangePage:
    """Each request examines `limit` changed keys, so it may return fewer changes. Continue until `next` is empty."""
    from holdfast.objects.diff import SnapshotDiff
    from holdfast.objects.snapshot import kind_resolver

    current_request().require("view")
    with open_indexed(cluster, backup) as old, open_indexed(cluster, other) as new:
        wanted = _filter(kind_resolver(old, new), namespace, exclude_namespace, kind, exclude_kind, selector)
        diff = SnapshotDiff(old, new, wanted, everything=everything)
        keys, next_cursor = _page(diff.changed_keys(), cursor, limit)
        result = diff.compare(keys, is_last=not next_cursor, max_probes=_MAX_PROBES)
    return ChangePage.model_validate(result, from_attributes=True).model_copy(update={"next": next_cursor})


@router.get(f"{_BACKUP_PATH}/object", summary="Show an object from a backup, with secrets masked", tags=_TAGS)
def get_object(cluster: Cluster, backup: Backup, kind: Kind, name: Name, namespace: Namespace = "") -> ObjectResponse:
    from holdfast.formats.kubernetes.masking import masked

    current_request().require("restore", "approve")
    with open_indexed(cluster, backup) as snapshot:
        stored = snapshot.get(kind, name, split_list([namespace]))
    content, unknown_fields = stored.decoded()
    return ObjectResponse(
        object=masked(content, stored.resource),
        unknown_fields=tuple(unknown_fields),
        damaged_backups=snapshot.damaged_backups,
    )


@router.get(f"{_BACKUP_PATH}/manifests", summary="Extract objects as manifests, without Secrets", tags=_TAGS)
def extract_objects(
    cluster: Cluster,
    backup: Backup,
    namespace: Annotated[_Items, Query(description=f"Namespaces or patterns; `*` selects all. {_LIST}")] = None,
    kind: Kinds = None,
    selector: Labels = "",
    name: Annotated[_Items, Query(description=f"Objects as KIND/NAME. {_LIST}")] = None,
    exclude_namespace: ExcludedNamespaces = None,
    exclude_kind: ExcludedKinds = None,
    no_dependencies: Annotated[bool, Query(description="Leave out CRDs, classes and cluster RBAC.")] = False,
    into_namespace: Annotated[_Items, Query(description=f"OLD=NEW: copy into another namespace. {_LIST}")] = None,
    into: Annotated[str, Query(max_length=48, description="Copy for this registered cluster.")] = "",
    storage_class: Annotated[_Items, Query(description=f"OLD=NEW, for copied claims. {_LIST}")] = None,
    source_gone: Annotated[bool, Query(description="Also copy what acts outside the cluster.")] = False,
) -> Manifests:
    from holdfast.objects.rules.export import export, export_warnings
    from holdfast.restore.objects.request import object_request, selection_fields
    from holdfast.restore.objects.selection import select, served_versions, unmatched_in

    current_request().require("restore", "approve")
    if into:
        authorize(current_request().services, current_request().caller, "restore", "approve", cluster=into)
    target = current_request().services.clusters.get(into).id if into else cluster
    names = split_list(name or ())
    request = object_request(
        **selection_fields(names, namespace, kind, exclude_namespace, exclude_kind, into_namespace, storage_class),
        selector=selector,
        no_dependencies=no_dependencies,
        source_gone=source_gone,
        from_cluster=cluster if target != cluster else None,
    )
    with open_indexed(cluster, backup) as snapshot:
        selected, unmatched = select(snapshot, request, max_bytes=_MAX_EXTRACT_BYTES), unmatched_in(snapshot, request)
        served = served_versions(snapshot)
    unmatched += selected.unmatched_labels
    exported = list(export(selected.candidates, request, include_secrets=False, served=served))
    return Manifests(
        objects=tuple(each.entry for each in exported),
        files={each.file: each.manifest for each in exported if each.file and not each.is_dependency},
        dependencies={each.file: each.manifest for each in exported if each.is_dependency},
        warnings=tuple(export_warnings(cluster, request, selected.candidates, exported, selected.hidden, unmatched)),
    )


@router.post(f"{_BACKUP_PATH}/reveals", summary="Show an object unmasked, and record the access", tags=_TAGS)
def reveal_secret(cluster: Cluster, backup: Backup, body: Annotated[RevealRequest, JsonBody]) -> ObjectResponse:
    """Only admins who are named in the access file may call this route."""
    from holdfast.objects.reveal import permit_reveal, record_reveal

    permit_reveal(current_request().services, current_request().caller, cluster)
    backup = resolved(cluster, backup)
    with open_indexed(cluster, backup) as snapshot:
        stored = snapshot.get(body.kind, body.name, body.namespace or None)
    content, unknown_fields = stored.decoded()
    record_reveal(
        current_request().services, cluster, backup, stored.key, caller=format_caller(current_request().caller)
    )
    return ObjectResponse(
        object=content, unknown_fields=tuple(unknown_fields), damaged_backups=snapshot.damaged_backups
    )


def _filter(
    kind_name: "Callable[[str], KindName]",
    namespaces: _Items,
    exclude_namespaces: _Items,
    kinds: _Items,
    exclude_kinds: _Items,
    selector: str = "",
) -> "Filter":
    from holdfast.objects.snapshot import Filter

    return Filter.resolve(
        kind_name,
        split_list(namespaces or ()),
        kinds or (),
        selector,
        exclude_namespaces=exclude_namespaces or (),
        exclude_kinds=exclude_kinds or (),
    )


def open_indexed(cluster: str, backup: str) -> "AbstractContextManager[Snapshot]":
    """Open an indexed backup. A backup without an index is refused, because downloading it would take too long."""
    from holdfast.objects.find import index_missing
    from holdfast.objects.stored_backup import open_backup

    def refuse(_manifest: Manifest) -> None:
        raise index_missing(cluster, f"backup {backup}")

    return open_backup(current_request().services, cluster, resolved(cluster, backup), on_unindexed=refuse)


def _page[T](items: Iterable[T], cursor: str, limit: int) -> tuple[list[T], str]:
    """Return a page and the next cursor. The cursor is a plain offset, which is safe because backups never change."""
    (position,) = decode_cursor(cursor, 1) if cursor else ("0",)
    if not position.isdecimal() or len(position) > 12:
        raise InvalidInputError("cursor_invalid", "invalid cursor", hint="Start again without a cursor.")
    end = int(position) + limit
    page = list(islice(items, int(position), end + 1))
    return page[:limit], encode_cursor(str(end)) if len(page) > limit else ""
