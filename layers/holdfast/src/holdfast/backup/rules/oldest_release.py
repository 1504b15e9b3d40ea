"""Detect Kubernetes releases that are too old (docs/distributions.md)."""

import re
from collections.abc import Iterable, Iterator

from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, warn

_OLDEST_MINOR = 17  # the first release with etcd 3.4


def check_outdated(surveys: Iterable[NodeSurvey]) -> Iterator[Finding]:
    """Yield one finding for all outdated nodes. It is only a warning, so it does not block backups that still work."""
    old = {survey.node: survey.kubernetes_version for survey in surveys if _is_outdated(survey.kubernetes_version)}
    if old:
        details = ", ".join(f"{node} runs Kubernetes {release}" for node, release in old.items())
        yield warn(
            "kubernetes_outdated",
            f"{details}. Such releases use an etcd older than 3.4, but Holdfast reads and restores only 3.4 and later",
            "Upgrade to Kubernetes 1.17 or later. Until then, keep the snapshots that the cluster's own tools make.",
        )


def _is_outdated(release: str) -> bool:
    match = re.match(r"v?1\.(\d{1,3})(?!\d)", release)
    return match is not None and int(match[1]) < _OLDEST_MINOR
