"""Warn if Cluster API manages the machines: it deletes those whose etcd a run has stopped."""

import shlex
from collections.abc import Iterable

from holdfast.models.plan import Finding, warn
from holdfast.models.restore import RestorePlan
from holdfast.objects.rules.manifest import Object, dig

_CODE = "cluster_api_manages"
# Cluster API's Machine controller puts these on every Node.
_NAME, _NAMESPACE = "cluster.x-k8s.io/cluster-name", "cluster.x-k8s.io/cluster-namespace"


def cluster_api_finding(name: str = "NAME", namespace: str = "NAMESPACE") -> Finding:
    """The outcome repeats the text, and only the plan shows the hint."""
    target = shlex.join(("clusters.cluster.x-k8s.io", name, "-n", namespace))
    return warn(
        _CODE,
        "Cluster API manages the machines, and must be paused during the run. Afterwards, compare its Machines with "
        "the control plane's Nodes and etcd members, and unpause it only when they match",
        "Before you approve, run this on the management cluster: "
        f"""kubectl patch {target} --type=merge -p '{{"spec":{{"paused":true}}}}'""",
    )


def with_cluster_api(plan: RestorePlan, nodes: Iterable[Object]) -> RestorePlan:
    """Add the finding with the cluster's name, if a Node has it."""
    for node in nodes:
        annotations = dig(node, "metadata", "annotations") or {}
        if _NAME in annotations:
            finding = cluster_api_finding(annotations[_NAME], annotations.get(_NAMESPACE, "NAMESPACE"))
            others = (each for each in plan.findings if each.code != _CODE)
            return plan.model_copy(update={"findings": (*others, finding)})
    return plan
