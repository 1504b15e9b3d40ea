"""Extra rows of `holdfast cluster check` for OpenShift."""

from collections.abc import Iterator

from holdfast.distributions.openshift.api import reported_cluster
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import OpenShiftCluster, OpenShiftView


def openshift_rows(surveys: tuple[NodeSurvey, ...]) -> Iterator[tuple[str, str]]:
    """Yield (name, value) rows, or nothing for another distribution."""
    views = {survey.node: survey.openshift for survey in surveys if survey.openshift}
    if not views:
        return
    cluster = reported_cluster(surveys)
    if cluster:
        yield from _cluster(cluster)
    unresponsive = [f"{node} ({view.silence or 'not queried'})" for node, view in views.items() if view.cluster is None]
    if unresponsive:
        yield "no API response", ", ".join(unresponsive)
    yield "scripts", _scripts(views)


def _cluster(cluster: OpenShiftCluster) -> Iterator[tuple[str, str]]:
    installed = f", installed {cluster.created_at:%Y-%m-%d}" if cluster.created_at else ""
    yield "release", f"{cluster.version or 'unknown'}{installed}{_upgrading(cluster)}"
    topology = " on ".join(each for each in (cluster.topology or "HighlyAvailable", cluster.platform) if each)
    yield "control plane", f"{topology} ({cluster.infrastructure})" if cluster.infrastructure else topology
    progressing = [each.name for each in cluster.operators if each.progressing == "True"]
    yield "operators", f"progressing: {', '.join(progressing)}" if progressing else f"{len(cluster.operators)} settled"
    encrypted = [f"{each.server} {each.reason}" for each in cluster.encryption if each.reason]
    yield "encryption", ", ".join(encrypted) or "none"
    yield "members", cluster.members_message or "unknown"
    yield "machines", _machines(cluster)


def _upgrading(cluster: OpenShiftCluster) -> str:
    return ", upgrade in progress" if cluster.progressing == "True" else ""


def _machines(cluster: OpenShiftCluster) -> str:
    if not cluster.machines:
        return "none for the control plane: hosts must be replaced manually"
    machine_set = f", ControlPlaneMachineSet {cluster.machine_set}" if cluster.machine_set else ""
    return f"{len(cluster.machines)} in the control plane{machine_set}"


def _scripts(views: dict[str, OpenShiftView]) -> str:
    nodes: dict[str, list[str]] = {}
    for node, view in views.items():
        nodes.setdefault(view.host.generation or "none", []).append(node)
    return ", ".join(f"{generation} on {', '.join(names)}" for generation, names in sorted(nodes.items()))
