"""Create a Rancher client from a token."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast.adapters.rancher.base import Rancher
    from holdfast.models.credentials import KubernetesAccess


def rancher_client(access: KubernetesAccess) -> Rancher:
    from holdfast.adapters.rancher.client import RancherClient

    return RancherClient(access)
