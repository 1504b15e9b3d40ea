"""A backup, and the machines that are listed after some of its own were lost. Machine mN has the address 192.0.2.N."""

from dataclasses import dataclass, replace
from typing import Any

from builders import restore_shapes as shapes
from builders.changes import RUN
from builders.restore_shapes import NOW, Shape
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.stages.node_plan import findings_of, plan_of


def blank(node: str, **changes: Any) -> NodeSurvey:
    fields = {"hostname": node, "addresses": (f"192.0.2.{node[1:]}",), "bundle_paths": ()}
    return shapes.survey(Shape(0), node, **(fields | changes))


def recorded(shape: Shape, node: str, **changes: Any) -> NodeSurvey:
    """Return a machine of the backup. Its member is named after it, and runs in a static pod."""
    number = int(node[1:]) + (10 if node.startswith("e") else 0)
    survey = shapes.survey(shape, node, node_name=node, addresses=(f"10.0.0.{number}",))
    etcd = shapes.layout(number).model_copy(update={"name": node}) if survey.etcd else None
    return survey.model_copy(update={"etcd": etcd} | changes)


def backup_of(shape: Shape, *surveys: NodeSurvey) -> ChosenBackup:
    """`surveys` replace those of the same nodes."""
    backup = shapes.with_authorities(shapes.backup(shape))
    assert backup.plan
    merged = {each.node: each for each in (*(recorded(shape, node) for node in shape.nodes), *surveys)}
    return replace(backup, plan=backup.plan.model_copy(update={"surveys": tuple(merged.values())}))


@dataclass(frozen=True)
class Move:
    backup: ChosenBackup
    observed: ObservedCluster

    @classmethod
    def onto(cls, backup: ChosenBackup, *machines: NodeSurvey, **facts: Any) -> "Move":
        defaults = {"tools": ("openssl",), "etcd_tool": shapes.VERSION, "tool_bumps": True}
        return cls(
            backup,
            ObservedCluster(machines, {each.node: shapes.facts(each, **(defaults | facts)) for each in machines}),
        )

    @property
    def spec(self) -> ClusterSpec:
        nodes = [{"name": each.node, "host": f"{each.node}.example", "host_keys": []} for each in self.observed.surveys]
        return cluster_spec(transport={"kind": "ssh", "nodes": nodes, "user": "root", "credentials": "holdfast/ssh"})

    def plan(self, request: ChangeRequest | None = None) -> RestorePlan:
        request = request or shapes.request("new-hosts")
        run = ChangeRun(run_id=RUN, execution=RUN, cluster_id="prod-1", job=request.job, started_at=NOW)
        findings = findings_of(self.spec, self.observed, self.backup, request, None, NOW)
        return plan_of(self.spec, self.observed, self.backup, request, run, None, findings, NOW)
