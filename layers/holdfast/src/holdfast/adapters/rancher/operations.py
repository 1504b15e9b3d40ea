"""Check whether Rancher (2.15 and later) runs operations on an imported cluster.

This depends on a feature flag, a cluster annotation and a setting. If operations are disabled, Rancher still accepts
a request, but leaves it pending forever. (Source: rancher/rancher, pkg/controllers/management/systemagent, features and
settings.)
"""

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.parsing import text_at, value_at

FEATURES, FEATURE = "management.cattle.io.features", "imported-day-2-ops"
SETTINGS, SETTING = "management.cattle.io.settings", "imported-cluster-day2-ops-enabled"
ANNOTATION = "rancher.io/operations-enabled"


def disabled_reason(
    cluster_id: str, feature: Object | None, managed: Object | None, setting: Object | None
) -> tuple[str, str]:
    """Return why operations are disabled and how to enable them, or two empty strings.

    `managed` is the cluster's management object. Pass None for an object that cannot be read.
    """
    states = (
        value_at(feature, *path) for path in (("status", "lockedValue"), ("spec", "value"), ("status", "default"))
    )
    if next((state for state in states if isinstance(state, bool)), True) is False:
        return (
            f"the feature {FEATURE} is disabled",
            f"Ask an administrator to enable it in Rancher: Global Settings, Feature Flags, {FEATURE}.",
        )
    annotation = text_at(managed, "metadata", "annotations", ANNOTATION)
    default = text_at(setting, "value") or text_at(setting, "default")
    if annotation == "true" or (annotation != "false" and default in ("true", "")):
        return "", ""
    reason = f"its annotation {ANNOTATION} is false" if annotation == "false" else f"the setting {SETTING} is {default}"
    command = f"kubectl annotate clusters.management.cattle.io {cluster_id} {ANNOTATION}=true --overwrite"
    return reason, f"Enable it by running this in the cluster that hosts Rancher: {command}"
