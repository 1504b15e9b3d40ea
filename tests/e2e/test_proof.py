"""docs/examples/prove.sh on the embedded stack, with the real AWS CLI and a real kubeadm node under Run Command.

Only the instance's stack is a stand-in. tests/unit/test_proof.py has the refusals and failures.
"""

from contextlib import ExitStack
from pathlib import Path

import pytest

from builders import embedded
from builders.product import TEMPLATE, session_of
from builders.proof import CLOUDFORMATION, INSTANCE, prove
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator import nodes, stack
from holdfast_emulator.deploy import STACK
from lab.cluster import kubernetes_cluster, why_no_kubernetes

AWS_CLI = embedded.PROJECT / ".tools/awscli/bin/aws"


@pytest.mark.exhaustive
@pytest.mark.timeout(1800)
def test_the_proof_restores_a_real_cluster_and_removes_it(tmp_path: Path) -> None:
    if why := why_no_kubernetes():
        pytest.skip(why)
    home = embedded.home(tmp_path / "product", TEMPLATE)
    with ExitStack() as running:
        running.callback(stack.down, home)
        info = stack.up(home, lambda _line: None, iam="enforce")
        cluster = running.enter_context(kubernetes_cluster(tmp_path, ports=(info.port,), prefix="cp-"))
        (node,) = cluster.nodes
        nodes.register(home, INSTANCE, node.enter(), tags={"holdfast": STACK})
        programs = {"aws": f'{CLOUDFORMATION}exec {AWS_CLI} "$@"'}
        variables = info.environment | {"ON_CREATE": f'echo "$1" >{node.path("/etc/holdfast-proof")}'}

        proof = prove(tmp_path, programs, variables)

        assert (proof.exit_code, proof.report.splitlines()[-1]) == (0, "result: passed"), proof.output
        assert "run: backup succeeded\nrun: restore succeeded\nrun: backup succeeded" in proof.report
        assert [each for each in (info.account, INSTANCE, "arn:") if each in proof.report] == []
        assert (
            cluster.kubectl("get", "configmap", "before", "after", "--ignore-not-found", "-o", "name")
            == "configmap/before\n"
        )
        assert AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint).clusters.list() == []
        assert not (tmp_path / "stack").exists()
