"""A cluster in a second account and region, through the documented role, with IAM enforced."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from builders import embedded
from builders.kubeadm_node import kubeadm_cluster
from builders.nodes_on_stack import ACCOUNT, Site
from builders.product import DEADLINE_S, TEMPLATE, session_of
from builders.restore_machine import approve_plan
from builders.sessions import new_session
from builders.waiting import wait_for
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.restore.records.run_state import run_of
from holdfast.runs.remote_diagnosis import diagnose_in_stack
from holdfast.runs.roles import role_findings
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator import nodes, stack

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1200)]
OTHER, REGION, CLUSTER = "111122223333", "ap-southeast-2", "far"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("account")
    home = embedded.home(folder / "product", TEMPLATE)
    with kubeadm_cluster(folder, 1, api=True) as cluster:
        (node,), tags = cluster.nodes, {"holdfast": "node", "cluster": CLUSTER}
        nodes.register(home, f"i-{1:017x}", node.enter(), tags=tags, hostname=node.name, place=f"{REGION}:{OTHER}")
        parameters = {"NodeRoleArns": f"arn:aws:iam::{OTHER}:role/holdfast-nodes-*"}
        info = stack.up(home, lambda _line: None, iam="enforce", parameters=parameters)
        try:
            services = AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
            yield Site(home, info, services, cluster, node)  # type: ignore[arg-type] # no jump host is used
        finally:
            stack.down(home)


def deploy_role(
    site: Site, trusted_account: str = ACCOUNT, name: str = "holdfast", region: str = REGION
) -> dict[str, str]:
    client = new_session(OTHER, "test", region=region).client("cloudformation", endpoint_url=site.info.endpoint)
    client.create_stack(
        StackName=name,
        TemplateBody=(embedded.PROJECT / "docs/examples/node-role.yaml").read_text(),
        Parameters=[
            {"ParameterKey": "HoldfastAccount", "ParameterValue": trusted_account},
            {"ParameterKey": "HoldfastStack", "ParameterValue": name},
        ],
        Capabilities=["CAPABILITY_NAMED_IAM"],
    )
    client.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig={"Delay": 1})
    return {"arn": client.describe_stacks(StackName=name)["Stacks"][0]["Outputs"][0]["OutputValue"]}


def register(site: Site, **route: Any) -> ClusterSpec:
    transport = {"kind": "ssm", "tags": {"cluster": CLUSTER}, **route}
    spec = ClusterSpec.model_validate({"id": CLUSTER, "driver": "kubeadm", "transport": transport})
    apply_cluster(site.services, spec, replace=True)
    return spec


@pytest.mark.parametrize(("name", "trusted_account"), [("unlisted", ACCOUNT), ("holdfast", "444455556666")])
def test_a_role_that_is_not_allowed_or_does_not_trust_the_stack_is_named(
    site: Site, name: str, trusted_account: str
) -> None:
    role = deploy_role(site, trusted_account, name, "eu-north-1")
    (finding,) = role_findings(site.services, [register(site, region=REGION, role=role)])
    assert (finding.level, role["arn"] in finding.text, "NodeRoleArns" in finding.hint) == ("refuse", True, True)


def test_without_the_role_the_machine_is_not_found(site: Site) -> None:
    (finding,) = role_findings(site.services, [register(site, region=REGION)])
    assert finding.code == "ssm_tags_match_nothing"


def test_the_cluster_is_backed_up_diagnosed_and_restored(site: Site) -> None:
    services = site.services
    register(site, region=REGION, role=deploy_role(site))
    backup = site.wait_for_execution(site.start("StateMachineArn", {"cluster": CLUSTER}), 600)
    assert backup["status"] == "SUCCEEDED", backup.get("cause")
    verdict = diagnose_in_stack(services, CLUSTER).verdict
    assert verdict
    assert [each.reachable.state for each in verdict.nodes] == ["ok"]
    site.cluster.writer().put(b"/later/key", b"1")

    request = {"cluster": CLUSTER, "backup": json.loads(backup["output"])["backup_id"], "allow": ["cluster_healthy"]}
    execution = site.start("RestoreMachineArn", request, "back")
    wait_for(lambda: any(each.question for each in services.runs.list(CLUSTER, 5)), "the plan", DEADLINE_S)
    approve_plan(services, run_of(services.runs.get(CLUSTER, "back")))
    restore = site.wait_for_execution(execution, 600)

    assert restore["status"] == "SUCCEEDED", restore.get("cause")
    assert site.cluster.client().key_count(site.cluster.endpoints[0], "/later/") == 0
