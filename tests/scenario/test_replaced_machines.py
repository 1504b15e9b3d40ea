"""Every control-plane machine of a real kubeadm is replaced, while the stack follows their tags."""

import json
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from bench.restore_lab import CLUSTER
from bench.restore_operator import Operator, operator_of

from builders.embedded import PROJECT
from builders.moving_cluster import MovingCluster
from builders.product import client_on
from holdfast.adapters.state.dynamodb import DynamoCaptures, DynamoRuns
from holdfast.models.continuous import CaptureState
from holdfast.runtime.workstation import home
from holdfast_emulator import nodes
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import Site, why_no_kubernetes
from lab.node import KubernetesNode

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
]
TAGS = {"cluster": CLUSTER, "control-plane": ""}
SPEC = {
    "id": CLUSTER,
    "driver": "kubeadm",
    "transport": {"kind": "ssm", "tags": TAGS},
    "schedule": {"rate": "1 hour"},
    "continuous": {"every": "1m"},
}


def test_backups_follow_a_rolling_replacement_and_an_earlier_backup_is_restored(tmp_path: Path) -> None:
    with operator_of(PROJECT, tmp_path / "stack") as operator, ExitStack() as stack:
        site, account = Site(stack, tmp_path, (operator.info.port,)), _Account(operator)
        cluster = MovingCluster(site)
        cluster.create(*site.machines("n1", "n2"))
        for node in cluster.nodes:
            account.launch(node)
        (tmp_path / "cluster.json").write_text(json.dumps(SPEC))
        operator.holdfast(f"cluster apply -f {tmp_path}/cluster.json")
        timeline = account.next_capture().timeline
        before = account.back_up()

        for name in ("m3", "m4"):
            old, *others = cluster.nodes
            new = cluster.join(name)
            account.launch(new)
            account.back_up()
            old.run("kubeadm", "reset", "phase", "remove-etcd-member", timeout_s=120)
            account.terminate(old)
            site.lose(old)
            cluster.nodes = (*others, new)
            cluster.deploy(f"without-{old.name}")
            cluster.kubectl("delete", "node", old.name)
            assert account.next_capture().timeline == timeline
        account.back_up()
        operator.holdfast(f"status {CLUSTER}")  # fails if anything needs attention

        operator.restore(f"{before} --allow cluster_healthy")

        cluster.assert_works()
        assert "without-" not in cluster.kubectl("get", "deployments")
        account.back_up()


def test_tagged_blank_machines_replace_a_lost_member_and_then_the_whole_control_plane(tmp_path: Path) -> None:
    with operator_of(PROJECT, tmp_path / "stack") as operator, ExitStack() as stack:
        site, account = Site(stack, tmp_path, (operator.info.port,)), _Account(operator)
        cluster = MovingCluster(site)
        n1, n2, n3, m4, m5 = site.machines("n1", "n2", "n3", "m4", "m5")
        cluster.create(n1, n2, n3)
        for node in cluster.nodes:
            account.launch(node)
        spec = {name: SPEC[name] for name in ("id", "driver", "transport")}
        (tmp_path / "cluster.json").write_text(json.dumps(spec))
        operator.holdfast(f"cluster apply -f {tmp_path}/cluster.json")
        account.back_up()

        account.terminate(n3)
        site.lose(n3)
        account.launch(m4)
        operator.restore("m4", command="member replace")
        cluster.nodes = (n1, n2, m4)
        assert {each["name"] for each in cluster.lab.etcdctl("member", "list")["members"]} == {"n1", "n2", "m4"}
        account.back_up()

        for node in cluster.nodes:
            account.terminate(node)
        site.lose(*cluster.nodes)
        account.launch(m5)
        operator.restore("--new-hosts")
        cluster.nodes = (m5,)
        cluster.assert_works()
        account.back_up()


class _Account:
    def __init__(self, operator: Operator) -> None:
        self._operator, self._home = operator, home.find(operator.checkout, operator.folder)
        table: tuple[Any, str] = client_on(operator.info, "dynamodb"), operator.info.outputs["Table"]
        self._captures, self._runs = DynamoCaptures(*table), DynamoRuns(*table)

    def launch(self, node: KubernetesNode) -> None:
        nodes.register(self._home, _instance(node), node.enter(), tags=nodes.TAGS | TAGS, hostname=node.name)

    def terminate(self, node: KubernetesNode) -> None:
        nodes.deregister(self._home, _instance(node))

    def back_up(self) -> str:
        """Start a backup as the schedule does. It must have no warning, and no run so far may have failed."""
        self._operator.wait_until_idle()
        earlier = [each.outcome for each in self._runs.list(CLUSTER, 50)]
        request = json.dumps({"cluster": CLUSTER, "kind": "recurring"})
        machine = self._operator.info.outputs["StateMachineArn"]
        client_on(self._operator.info, "stepfunctions").start_execution(stateMachineArn=machine, input=request)
        self._operator.wait_until_idle()
        outcomes = [each.outcome for each in self._runs.list(CLUSTER, 50) if each.outcome]
        # The schedule and the log start backups too. Of two that coincide, one is refused.
        outcomes = [each for each in outcomes if not (each.error and each.error.code == "lease_held")]
        assert [each.error for each in outcomes if each.error] == []
        assert outcomes[0] not in earlier, "no new backup was taken"
        assert outcomes[0].warnings == ()
        return str(outcomes[0].backup_id)

    def next_capture(self) -> CaptureState:
        since = time.time()

        def has_captured() -> bool:
            time.sleep(2)
            state = self._captures.get(CLUSTER)
            return state is not None and state.until.timestamp() > since

        wait_for(has_captured, "a scheduled capture", 300)
        state = self._captures.get(CLUSTER)
        assert state
        return state


def _instance(node: KubernetesNode) -> str:
    return f"i-{node.ssh_port:017x}"
