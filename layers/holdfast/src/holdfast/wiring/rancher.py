"""Create a Rancher client from a token."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast.models.credentials import KubernetesAccess
    from holdfast.rancher.base import Rancher


def rancher_client(access: KubernetesAccess) -> Rancher:
    from holdfast.rancher.client import RancherClient

    return RancherClient(access)
