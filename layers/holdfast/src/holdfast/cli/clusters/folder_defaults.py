"""What `holdfast cluster init` turns on for a data folder, where it costs nothing."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast.models.cluster import ClusterSpec
    from holdfast.models.node import NodeSurvey


def with_continuous_backup(spec: "ClusterSpec", surveys: "Sequence[NodeSurvey]") -> "ClusterSpec":
    """Turn continuous backup on, unless the cluster has no etcd that its transport can watch."""
    from pydantic import ValidationError

    if any(each.uses_sqlite for each in surveys):
        return spec
    try:
        return spec.model_validate(spec.model_dump(exclude_unset=True) | {"continuous": True})
    except ValidationError:
        return spec
