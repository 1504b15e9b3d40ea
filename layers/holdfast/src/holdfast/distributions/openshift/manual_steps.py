"""OpenShift's cures for someone who has no stack: the vendor's procedures, with the files that they need."""

import shlex
from dataclasses import dataclass

from holdfast.models.health import CureCommand
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.repair import Repair

_CONFIGURATION = "/etc/kubernetes"


@dataclass(frozen=True)
class OpenShiftSteps(ManualSteps):
    replacing: str = 'Follow "Replacing an unhealthy etcd member" in the manual of your release, for {node}.'

    def restore(self, nodes: Nodes, file: str) -> Repair:
        """Pack the current resources of the static pods as cluster-backup.sh does, for cluster-restore.sh."""
        first = next(node for node in nodes if node.layout)
        date = f"{first.now:%Y-%m-%d_%H%M%S}"
        folder = f"/home/core/salvage-{date}"
        resources = [
            path.removeprefix(f"{_CONFIGURATION}/") for path in (first.survey.bundle_paths if first.survey else ())
        ]
        manual = f'Then follow "Restoring to a previous cluster state" in the manual of your release, on {first.name}'
        if not resources:
            needs = f"{file} as snapshot_DATE.db, next to a static_kuberesources_DATE.tar.gz"
            return Repair(f"{manual}. Its cluster-restore.sh needs {needs}.")
        lines = (
            f"mkdir -m 700 {folder} && mv {shlex.quote(file)} {folder}/snapshot_{date}.db",
            shlex.join(
                ("tar", "-cpzf", f"{folder}/static_kuberesources_{date}.tar.gz", "-C", _CONFIGURATION, *resources)
            ),
        )
        commands = tuple(CureCommand(line=line, nodes=(first.name,)) for line in lines)
        return Repair(f"{manual}, with {folder} as the backup directory.", commands)
