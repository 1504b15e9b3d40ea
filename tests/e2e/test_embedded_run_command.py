"""SSM Run Command on the embedded stack, which runs commands only on registered nodes."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from pydantic import SecretStr

from builders.node import Node
from builders.probe import Probe
from builders.waiting import wait_for
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.ssm.transport import SsmNodes
from holdfast.errors import PermanentError
from holdfast.models.cluster import SsmTransport
from holdfast.models.command import Command, CommandResult
from holdfast_emulator import nodes

pytestmark = pytest.mark.exhaustive
INSTANCE = "i-00000000000000e2e"
SECRET = "5ecret51gnature"


@pytest.fixture
def node(probe: Probe, tmp_path: Path) -> Iterator[Node]:
    with Node(tmp_path, "n1") as started:
        nodes.register(probe.home, INSTANCE, started.enter())
        yield started
    nodes.deregister(probe.home, INSTANCE)


def transport(probe: Probe) -> SsmNodes:
    spec = SsmTransport.model_validate({"kind": "ssm", "nodes": [{"name": "n1", "instance": INSTANCE}]})
    return SsmNodes(spec, probe.client("ssm"))


def test_step_runs_on_the_node_without_leaking_its_secret(probe: Probe, node: Node) -> None:
    nodes_by_ssm, handle = transport(probe), ""
    command = Command('. ./secrets && rm -f ./secrets\nhostname; echo "${#url}"\n', {}, {"url": SecretStr(SECRET)})

    def poll_step() -> CommandResult | None:
        nonlocal handle
        result = nodes_by_ssm.run("n1", "e2e", command, handle)
        if isinstance(result, Running):
            handle = result.handle
            return None
        return result

    assert wait_for(poll_step, "the end of the step", 60).stdout == f"n1\n{len(SECRET)}\n"
    listed = probe.client("ssm").list_command_invocations(InstanceId=INSTANCE)["CommandInvocations"]
    assert [each["Status"] for each in listed] == ["Success", "Success"]
    assert SECRET not in json.dumps(listed, default=str)
    assert SECRET not in probe.home.log.read_text()


def test_unregistered_instance_is_invalid(probe: Probe) -> None:
    with pytest.raises(PermanentError) as error:
        transport(probe).run("n1", "nobody", Command("true\n"))
    assert error.value.code == "ssm_node_unknown"


def test_a_command_that_was_never_sent_has_no_invocation(probe: Probe) -> None:
    with pytest.raises(ClientError) as caught:
        probe.client("ssm").get_command_invocation(
            CommandId="11111111-2222-3333-4444-555555555555", InstanceId=INSTANCE
        )
    assert caught.value.response["Error"]["Code"] == "InvocationDoesNotExist"


def test_a_running_command_can_be_cancelled(probe: Probe, node: Node) -> None:
    ssm = probe.client("ssm")
    sent = ssm.send_command(
        InstanceIds=[INSTANCE], DocumentName="AWS-RunShellScript", Parameters={"commands": ["sleep 4714"]}
    )["Command"]
    wait_for(lambda: any("4714" in line for line in node.command_lines()), "the script")
    ssm.cancel_command(CommandId=sent["CommandId"])

    def status() -> str | None:
        (listed,) = ssm.list_command_invocations(CommandId=sent["CommandId"])["CommandInvocations"]
        return None if listed["Status"] == "InProgress" else str(listed["Status"])

    assert wait_for(status, "the end of the command") == "Cancelled"


def test_parameter_store_is_still_served_by_localstack(probe: Probe) -> None:
    ssm = probe.client("ssm")
    ssm.put_parameter(Name="/holdfast/a", Value="1", Type="String")
    assert ssm.get_parameter(Name="/holdfast/a")["Parameter"]["Value"] == "1"
