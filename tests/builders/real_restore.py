"""Restores of a real cluster through the deployed state machine, and helpers to check the result.

Everything here changes the cluster. Set HOLDFAST_E2E_RESTORE=yes to allow that on a cluster of your own.
"""

import json
import os
import uuid
from dataclasses import dataclass
from typing import Any

import pytest

from builders.product import session_of
from builders.real_cluster import VARIABLES, RealCluster
from builders.waiting import wait_for
from holdfast.errors import HoldfastError
from holdfast.models.run import RunRecord
from holdfast.restore.approvals.approval import approve
from holdfast.restore.records.run_state import ChangeStatus, change_status, load_plan, run_of
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.stack import StackInfo

OPT_IN_VARIABLE = "HOLDFAST_E2E_RESTORE"
NAMESPACE = "default"
_DEADLINE_S = 900
_KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 20s"


def skip_unless_allowed() -> None:
    if os.environ.get(VARIABLES[0]) and os.environ.get(OPT_IN_VARIABLE) != "yes":
        pytest.skip(f"this test stops the cluster and restores older data; set {OPT_IN_VARIABLE}=yes to allow that")


@dataclass(frozen=True)
class Execution:
    name: str
    arn: str


@dataclass(frozen=True)
class RestoreDriver:
    """Drives restores of a real cluster. `spec_id` is the cluster's id in Holdfast."""

    cluster: RealCluster
    services: AwsServices
    info: StackInfo
    spec_id: str

    @property
    def _states(self) -> Any:
        return session_of(self.info).client("stepfunctions", endpoint_url=self.info.endpoint)

    def kubectl(self, arguments: str, *, node: str = "") -> str:
        return self.cluster.ssh(node or self.cluster.nodes[0], f"{_KUBECTL} {arguments}\n")

    def create_configmap(self, name: str) -> None:
        self.kubectl(f"create configmap {name} -n {NAMESPACE} --from-literal=made=here")

    def delete_configmap(self, name: str) -> None:
        self.kubectl(f"delete configmap {name} -n {NAMESPACE}")

    def has_configmap(self, name: str) -> bool:
        return bool(self.kubectl(f"get configmap {name} -n {NAMESPACE} --ignore-not-found -o name").strip())

    def start(self, **request: Any) -> Execution:
        """Start a restore as a user would in the AWS console."""
        name = f"e2e-{uuid.uuid4().hex[:12]}"
        arn = self._states.start_execution(
            stateMachineArn=self.info.outputs["RestoreMachineArn"],
            name=name,
            input=json.dumps({"cluster": self.spec_id, **request}),
        )["executionArn"]
        return Execution(name, arn)

    def record(self, run: str) -> RunRecord | None:
        try:
            return self.services.runs.get(self.spec_id, run)
        except HoldfastError:
            return None

    def approve(self, run: str) -> None:
        """Wait until the run awaits approval, then approve its stored plan."""

        def awaiting_approval() -> RunRecord | None:
            record = self.record(run)
            assert record is None or record.outcome is None, record and record.outcome
            return record if record and record.question else None

        record = wait_for(awaiting_approval, f"the approval request of {run}", _DEADLINE_S)
        digest = load_plan(self.services, run_of(record)).digest
        approve(self.services, self.spec_id, run, approved_by="e2e", confirmation=self.spec_id, digest=digest)

    def wait(self, execution: Execution) -> dict[str, Any]:
        def ended() -> dict[str, Any] | None:
            described = self._states.describe_execution(executionArn=execution.arn)
            return None if described["status"] == "RUNNING" else dict(described)

        result = wait_for(ended, f"the end of {execution.name}", _DEADLINE_S)
        if backup := json.loads(result.get("output") or "{}").get("followed_by"):  # it holds the lease
            wait_for(
                lambda: self.services.executions.view(backup).status != "RUNNING" or None,
                f"the backup {backup}",
                _DEADLINE_S,
            )
        return result

    def wait_for_step(self, run: str, step: str) -> None:
        """Wait until the step has started on any node."""
        prefix = f"{self.spec_id}/runs/{run}/steps/{step}."
        wait_for(lambda: any(True for _ in self.services.reader.list(prefix)) or None, f"the step {step}", _DEADLINE_S)

    def stop(self, execution: Execution, run: str) -> None:
        self._states.stop_execution(executionArn=execution.arn, error="e2e", cause="killed by a test")
        wait_for(lambda: (found := self.record(run)) and found.outcome, f"the outcome of {run}", 120)

    def status(self, run: str) -> ChangeStatus:
        return change_status(self.services, self.spec_id, run)

    def wait_for_api(self) -> None:
        def api_is_ready() -> bool | None:
            try:
                return "Ready" in self.kubectl("get nodes") or None
            except Exception:  # noqa: BLE001 - any ssh or kubectl error means that the API is not up yet
                return None

        wait_for(api_is_ready, "the API", 300)

    def ready_nodes(self) -> int:
        lines = self.kubectl("get nodes --no-headers").splitlines()
        return sum(1 for line in lines if line.split()[1] == "Ready")

    def kept_data(self, node: str) -> list[str]:
        """Return the old data directories that are kept next to the live one."""
        listing = self.cluster.ssh(node, "ls -d /var/lib/etcd.holdfast-*/old/member 2>/dev/null || true\n")
        return listing.split()

    def plaintext_files(self, node: str) -> str:
        """List copies of a database or of secrets, which a restore must not leave behind."""
        return self.cluster.ssh(
            node,
            "find /var/lib/etcd.holdfast-* /var/lib/holdfast -name snapshot.db -o -name 'new*' -o -name files "
            "2>/dev/null || true\n",
        )
