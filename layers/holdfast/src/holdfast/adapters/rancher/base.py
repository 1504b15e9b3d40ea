"""The contract for an authenticated Rancher API client."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, Protocol

from holdfast.models.credentials import KubernetesAccess

type Object = dict[str, Any]


class Rancher(Protocol):
    """Rancher's API. Kinds look like "provisioning.cattle.io.clusters", and names look like "namespace/name".

    Methods raise PermanentError `rancher_unauthorized`, `rancher_forbidden`, `rancher_not_found`, `rancher_untrusted`,
    `rancher_unreadable` (a web page instead of JSON) or `rancher_refused`, or TransientError `rancher_unavailable`.
    """

    @property
    def url(self) -> str: ...

    def objects(self, kind: str) -> Sequence[Object]:
        """List all objects visible to the user, following pagination."""

    def get(self, kind: str, name: str) -> Object | None:
        """Return the object, or None if it does not exist."""

    def update(self, kind: str, name: str, changed: Object) -> Object:
        """Replace the object and return the stored version.

        Raises TransientError `rancher_conflict` if it was modified after `changed` was read.
        """

    def create(self, kind: str, made: Object) -> Object: ...

    def delete(self, kind: str, name: str) -> None: ...

    def knows(self, kind: str) -> bool:
        """Return whether this Rancher has the kind and the user may list it."""

    def v3_objects(self, kind: str, **fields: str) -> Sequence[Object]:
        """List the objects that match `fields` in the older `/v3` API, the only source of kinds like "etcdbackups"."""

    def v3_act(self, kind: str, name: str, action: str, body: Object) -> Object:
        """Invoke an action on a `/v3` object, with `told` as the request body. The response is often empty."""

    def token_expires(self) -> datetime | None:
        """Return the token's expiry time, or None if it never expires or Rancher does not report it."""

    def access(self, cluster: str) -> KubernetesAccess:
        """Return credentials for a cluster's API server, given the cluster's Rancher id."""

    def etcd_nodes(self, cluster: str) -> tuple[str, ...]:
        """List the cluster's nodes that have the etcd role. Raises the same errors as the Kubernetes API client."""
