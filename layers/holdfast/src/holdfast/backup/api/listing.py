"""List every kind of a cluster at one resourceVersion.

kube-apiserver keeps all kinds in one etcd, whose revision is their resourceVersion. A kind that cannot be listed at the
common version is listed as it is now. A kind that cannot be listed at all is a gap. Both are recorded.

Limits:

- Holdfast sends one request at a time, at most 50 per second, and obeys `Retry-After`.
- Listing may take 12 minutes, and the objects about 5 GB. Beyond that, the backup fails.
- If etcd is compacted meanwhile, the listing starts again, at most twice.
- Kinds of aggregated APIs, and others that cannot be listed at the common version, are listed at a later moment.
  `backup show` names them. Kinds that cannot be watched, such as metrics, count as computed and are left out.
- If the provider keeps Pods in another database than Deployments, the two lists may be from different moments, and
  Holdfast cannot detect that.
"""

import json
from collections import defaultdict
from collections.abc import Iterable
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

from holdfast.adapters.transports.cluster_api import Resource
from holdfast.backup.api.client import PacedClient, RejectedError
from holdfast.backup.api.discovery import API_SERVICES, DEFINITIONS, Discovery, name_of
from holdfast.backup.api.spool import Mark, Spool
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.list_body import ListBody
from holdfast.formats.kubernetes.listed import storage_folder
from holdfast.models.listing import ApiListing
from holdfast.models.text import sanitize

# kubectl's page size. The API server builds a page in memory, so pages of large objects are made shorter.
_PAGE_OBJECTS, _PAGE_BYTES = 500, 16 << 20
_MAX_ATTEMPTS = 3


class _CompactedError(Exception):
    """etcd has discarded the common resourceVersion."""


def current_version(client: PacedClient) -> int:
    """Return the cluster's newest resourceVersion."""
    page = client.require("/api/v1/namespaces?limit=1", "list the namespaces")
    match page:
        case {"metadata": {"resourceVersion": str(version)}} if version.isdecimal() and len(version) < 19:
            return int(version)
    hint = "Check that the URL points to the API server of one cluster."
    raise PermanentError("kubernetes_refused", "the list of namespaces has no numeric resourceVersion", hint=hint)


def server_version(client: PacedClient) -> str:
    return sanitize(str(client.require("/version", "read the Kubernetes version").get("gitVersion", "")))


def find_gaps(client: PacedClient) -> dict[str, tuple[str, ...]]:
    """Return `ApiListing.gaps` for a listing that starts now. This reads only the first object of most kinds."""
    discovery = Discovery(client)

    def read_page(resource: Resource, chunks: Iterable[bytes]) -> str:
        body = ListBody(chunks)
        for item, text in body:
            discovery.add(resource, _typed(resource, item, text)[0])
        return str(_metadata(body).get("continue") or "")

    def probe(resource: Resource, limit: int, token: str = "") -> str:
        try:
            query = urlencode({"limit": limit} | ({"continue": token} if token else {}))
            return client.read(f"{resource.path()}?{query}", partial(read_page, resource))
        except RejectedError as rejection:
            discovery.gaps[name_of(resource)] = rejection.reason
            return ""

    for resource in (DEFINITIONS, API_SERVICES):
        token = probe(resource, _PAGE_OBJECTS)
        while token:
            token = probe(resource, _PAGE_OBJECTS, token)
    for resource in discovery.resources():
        probe(resource, 1)
    return _grouped((reason, name) for name, reason in discovery.gaps.items())


def list_cluster(client: PacedClient, spool: Spool) -> ApiListing:
    """Add the cluster's objects to an empty spool. Raises the same errors as `client`.

    If etcd is compacted meanwhile, this starts again, as long as attempts and time remain. The last attempt lists the
    remaining kinds at a later version instead.
    """
    attempt = 1
    while True:
        try:
            return _Attempt(client, spool, is_last=attempt == _MAX_ATTEMPTS).run()
        except _CompactedError:
            spool.rewind(Mark())
            attempt += 1


class _Attempt:
    def __init__(self, client: PacedClient, spool: Spool, *, is_last: bool) -> None:
        self._client, self._spool, self._is_last = client, spool, is_last
        self._discovery = Discovery(client)
        self._version = current_version(client)

    def run(self) -> ApiListing:
        outcomes = {each: self._list(each) for each in (DEFINITIONS, API_SERVICES)}
        outcomes |= {each: self._list(each) for each in self._discovery.resources()}
        if self._discovery.gaps:
            current_version(self._client)  # raises if it is the API server itself that has become unavailable
        return ApiListing(
            resource_version=self._version,
            kubernetes_version=server_version(self._client),
            objects=self._spool.mark.objects,
            consistent=_grouped((each.api_version, each.plural) for each, exact in outcomes.items() if exact),
            inconsistent=_grouped(
                (each.api_version, each.plural) for each, exact in outcomes.items() if exact is False
            ),
            gaps=_grouped((reason, resource) for resource, reason in self._discovery.gaps.items()),
        )

    def _list(self, resource: Resource) -> bool | None:
        """Return whether the kind was listed at the common version, or None if it is a gap."""
        is_exact = not self._discovery.is_aggregated(resource)
        query = {"resourceVersion": str(self._version), "resourceVersionMatch": "Exact"} if is_exact else {}
        limit, start = _PAGE_OBJECTS, self._spool.mark
        while True:
            before, path = self._spool.mark, f"{resource.path()}?{urlencode(query | {'limit': str(limit)})}"
            try:
                meta = self._client.read(path, partial(self._store_page, resource, before))
            except RejectedError as rejection:
                self._spool.rewind(before)
                if (later := self._at_later_version(rejection, query, is_exact=is_exact)) is None:
                    self._discovery.gaps[name_of(resource)] = rejection.reason
                    return None
                if not later:
                    self._spool.rewind(start)
                is_exact, query = False, later
                continue
            is_exact = is_exact and meta.get("resourceVersion") == str(self._version)
            if not meta.get("continue"):
                return is_exact
            query, after = {"continue": str(meta["continue"])}, self._spool.mark
            fitting = (after.objects - before.objects + 1) * _PAGE_BYTES // (after.size - before.size + 1)
            limit = max(1, min(fitting, _PAGE_OBJECTS))

    def _at_later_version(
        self, rejection: RejectedError, query: dict[str, str], *, is_exact: bool
    ) -> dict[str, str] | None:
        """Return the query with which to go on after a rejection, or None if there is none."""
        if rejection.status != HTTPStatus.GONE:
            return {} if is_exact and rejection.is_other_store else None
        if is_exact and not self._is_last and self._client.time_used < 1 / _MAX_ATTEMPTS:
            raise _CompactedError
        # For an expired token, the server offers one that continues at the newest version.
        match rejection.body:
            case {"metadata": {"continue": str(token)}} if token and token != query.get("continue"):
                return {"continue": token}
        return {} if is_exact else None

    def _store_page(self, resource: Resource, start: Mark, chunks: Iterable[bytes]) -> dict[str, Any]:
        """Store the items of a page and return its metadata."""
        self._spool.rewind(start)
        body, folder = ListBody(chunks), storage_folder(resource.group, resource.plural)
        for item, text in body:
            obj, typed_text = _typed(resource, item, text)
            self._spool.add(folder, obj, typed_text)
            self._discovery.add(resource, obj)
        return _metadata(body)


def _metadata(body: ListBody) -> dict[str, Any]:
    match body.fields:
        case {"kind": str(kind), "metadata": dict(meta)} if kind != "Status":
            return meta
    raise ValueError("the response is not a list")


def _typed(resource: Resource, item: Any, text: str) -> tuple[dict[str, Any], str]:
    """Return an item and its JSON with `apiVersion` and `kind`, which the items of built-in lists lack."""
    match item:
        case {"metadata": {"name": str()}}:
            missing = {"apiVersion": resource.api_version, "kind": resource.kind}
            start = "".join(f'"{name}":{json.dumps(value)},' for name, value in missing.items() if name not in item)
            return missing | item, f"{{{start}{text[1:].lstrip()}"
    raise ValueError("an item has no name")


def _grouped(pairs: Iterable[tuple[str, str]]) -> dict[str, tuple[str, ...]]:
    groups: defaultdict[str, list[str]] = defaultdict(list)
    for group, name in sorted(pairs):
        groups[group].append(name)
    return {group: tuple(names) for group, names in groups.items()}
