"""Let all parts of one decision see the same catalogue, for the price of one listing."""

from collections.abc import Iterator
from typing import Any, cast

from holdfast.adapters.storage.base import ObjectInfo
from holdfast.catalogue.rules.catalog_key import catalog_prefix
from holdfast.runs.services import Services


def with_catalog_listed_once(services: Services, cluster_id: str) -> Services:
    """Return services for one call of a function. Lookups of single backups still see what that call stores."""
    return cast("Services", _Services(services, _Reader(services, catalog_prefix(cluster_id))))


class _Reader:
    def __init__(self, services: Services, prefix: str) -> None:
        self._services, self._prefix = services, prefix
        self._listing: tuple[ObjectInfo, ...] | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._services.reader, name)

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        if prefix != self._prefix:
            return self._services.reader.list(prefix)
        if self._listing is None:
            self._listing = tuple(self._services.reader.list(prefix))
        return iter(self._listing)


class _Services:
    def __init__(self, services: Services, reader: _Reader) -> None:
        self._services, self.reader = services, reader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._services, name)
