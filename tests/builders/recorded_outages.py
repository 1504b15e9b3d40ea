"""What real kubeadm nodes reported during outages, as saved by `python -m bench.outages --record FILE`."""

from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from pydantic import TypeAdapter

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import distribution_of
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Diagnosis
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.diagnosis import OutageFacts, diagnose_outage
from holdfast.restore.diagnosis.rules.emptied_data import loss_on_nodes
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.source_plan import predict_source


@dataclass(frozen=True)
class Recording:
    """`part` is a pattern for the name of what was broken. `works` says whether a new Deployment got a running pod."""

    title: str
    part: str
    works: bool
    now: datetime
    spec: ClusterSpec
    observed: ObservedCluster
    backup: ChosenBackup

    def diagnose(self, *, has_backup: bool = True) -> Diagnosis:
        driver, backup = distribution_of(self.spec.driver), self.backup if has_backup else None
        observed = self.observed
        if not has_backup:
            observed = replace(observed, lost_data=loss_on_nodes(observed, self.spec.id, self.now), backed_up_at=None)
        history = OwnHistory(revision=backup.manifest.database.revision if backup else 0)
        nodes = tuple(
            InspectedNode(each.node, observed, backup, driver.controls(each), history, self.now)
            for each in sorted(self.backup.surveys, key=lambda each: each.node)
        )
        has_own_data = predict_source(driver.planner, observed, history).source is not None
        return diagnose_outage(
            OutageFacts(self.spec, observed, nodes, restores_own_data=has_own_data, stored_revision=history.revision)
        )


def append_recording(path: Path, recording: Recording) -> None:
    reports = replace(recording, observed=replace(recording.observed, diagnosis=None, answers=None))
    with path.open("ab") as file:
        file.write(TypeAdapter(Recording).dump_json(reports, by_alias=True) + b"\n")


def read_recordings(text: bytes) -> list[Recording]:
    return list(map(TypeAdapter(Recording).validate_json, text.splitlines()))
