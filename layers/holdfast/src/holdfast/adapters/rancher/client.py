"""HTTPS client for Rancher's `/v1` API (which the dashboard uses), the older `/v3` API and the cluster proxy.

Requests are never retried here, because a retry could apply a change twice.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from urllib.parse import parse_qs, quote, urlencode, urlsplit

import urllib3

from holdfast.adapters.rancher.addresses import proxy_url
from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.failures import connection_error, parse_object, response_error, unreadable
from holdfast.adapters.rancher.parsing import text_at
from holdfast.adapters.transports.kubernetes.client import KubernetesApi, pool
from holdfast.adapters.transports.kubernetes.tls import tls_context
from holdfast.errors import HoldfastError, PermanentError, none_on
from holdfast.models.credentials import KubernetesAccess

# With many nodes, one cluster object takes 200 kB including its status, so keep pages small.
PAGE_SIZE = 100
MAX_PAGES = 100
_MAX_RESPONSE_BYTES = 128 << 20
_TIMEOUT = urllib3.Timeout(connect=10.0, read=60.0)
_ETCD_ROLE_LABEL = "node-role.kubernetes.io/etcd"
_ADDED_METADATA = ("fields", "relationships", "state")
_ABSENT_CODES = {"rancher_not_found", "rancher_forbidden"}
_EMPTY_BODIES = (b"", b"null")


class RancherClient:
    """A Rancher API client. `access` holds Rancher's own URL and a user's token."""

    def __init__(self, access: KubernetesAccess) -> None:
        token = access.token.get_secret_value() if access.token else ""
        self._access = access
        self._token_name = token.partition(":")[0]
        self._pool = pool(access, tls_context(access))
        self._headers = {"Accept": "application/json", "User-Agent": "holdfast", "Authorization": f"Bearer {token}"}

    @property
    def url(self) -> str:
        return self._access.server

    def objects(self, kind: str) -> list[Object]:
        return [each for page in self._pages(kind, _path(kind), {}, _next_v1_page) for each in page]

    def v3_objects(self, kind: str, **fields: str) -> list[Object]:
        return [each for page in self._pages(kind, f"/v3/{kind}", fields, _next_v3_page) for each in page]

    def v3_act(self, kind: str, name: str, action: str, body: Object) -> Object:
        path = f"/v3/{kind}/{quote(name)}?{urlencode({'action': action})}"
        return self._request(f"run action {action} on {name}", "POST", path, body, allow_empty=True)

    def get(self, kind: str, name: str) -> Object | None:
        return none_on("rancher_not_found", lambda: self._request(f"read {name}", "GET", _path(kind, name)))

    def update(self, kind: str, name: str, changed: Object) -> Object:
        return self._request(f"update {name}", "PUT", _path(kind, name), _without_additions(changed))

    def create(self, kind: str, made: Object) -> Object:
        return self._request(f"create an object of kind {kind}", "POST", _path(kind), made)

    def delete(self, kind: str, name: str) -> None:
        self._request(f"delete {name}", "DELETE", _path(kind, name), allow_empty=True)

    def knows(self, kind: str) -> bool:
        try:
            self._request(f"check for {kind}", "GET", f"{_path(kind)}?limit=1")
        except PermanentError as error:
            if error.code not in _ABSENT_CODES:
                raise
            return False
        return True

    def token_expires(self) -> datetime | None:
        if not re.fullmatch(r"[A-Za-z0-9._-]+", self._token_name):
            return None
        try:
            expiry = self._request("read the token", "GET", f"/v3/tokens/{self._token_name}").get("expiresAt")
            return datetime.fromisoformat(expiry) if isinstance(expiry, str) and expiry else None
        except HoldfastError, ValueError:  # informational only: a bad token fails every other request too
            return None

    def access(self, cluster: str) -> KubernetesAccess:
        return self._access.model_copy(update={"server": proxy_url(self.url, cluster)})

    def etcd_nodes(self, cluster: str) -> tuple[str, ...]:
        with KubernetesApi(self.access(cluster)) as api:
            return tuple(str(each["metadata"]["name"]) for each in api.nodes(labels=_ETCD_ROLE_LABEL))

    def _pages(
        self, kind: str, path: str, fields: Mapping[str, str], next_query: Callable[[Object], dict[str, str]]
    ) -> Iterator[list[Object]]:
        """Yield each page. `next_query` returns the query for the next page, or {} after the last."""
        page_query: dict[str, str] = {}
        for _ in range(MAX_PAGES):
            query = urlencode({**fields, "limit": str(PAGE_SIZE), **page_query})
            page = self._request(f"list {kind}", "GET", f"{path}?{query}")
            data = page.get("data")
            yield [each for each in data if isinstance(each, dict)] if isinstance(data, list) else []
            page_query = next_query(page)
            if not page_query:
                return
        raise PermanentError(
            "rancher_refused",
            f"{self.url} lists more than {PAGE_SIZE * MAX_PAGES} objects of kind {kind}",
            hint="Use the token of a user with access to fewer clusters.",
        )

    def _request(
        self, action: str, method: str, path: str, body: Object | None = None, *, allow_empty: bool = False
    ) -> Object:
        """Send a request and return its JSON object. With `allow_empty`, an empty response is valid too."""
        headers = self._headers | ({"Content-Type": "application/json"} if body is not None else {})
        payload = None if body is None else json.dumps(body)
        try:
            response = self._pool.request(
                method, self.url + path, body=payload, headers=headers, timeout=_TIMEOUT, preload_content=False
            )
            status, content = response.status, response.read(_MAX_RESPONSE_BYTES + 1, decode_content=True)
            response.release_conn()
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise connection_error(self.url, error) from None
        if not 200 <= status < 300:
            raise response_error(self.url, action, status, content)
        value = {} if allow_empty and content.strip() in _EMPTY_BODIES else parse_object(content)
        if value is None:
            raise unreadable(self.url, action, status)
        return value


def _without_additions(resource: Object) -> Object:
    """Strip the fields that Rancher's `/v1` API adds to a Kubernetes object."""
    meta = resource.get("metadata")
    stripped = {name: value for name, value in resource.items() if name not in ("id", "type", "links", "actions")}
    if isinstance(meta, dict):
        stripped["metadata"] = {name: value for name, value in meta.items() if name not in _ADDED_METADATA}
    return stripped


def _next_v1_page(page: Object) -> dict[str, str]:
    token = str(page.get("continue") or "")
    return {"continue": token} if token else {}


def _next_v3_page(page: Object) -> dict[str, str]:
    """Return the marker of the next `/v3` page.

    The rest of the next page's URL is ignored, because Rancher may not know its own external address.
    """
    marker = parse_qs(urlsplit(text_at(page, "pagination", "next")).query).get("marker", [""])[0]
    return {"marker": marker} if marker else {}


def _path(kind: str, name: str = "") -> str:
    return f"/v1/{kind}" + (f"/{quote(name)}" if name else "")
