"""The Run Command emulation: request validation, final statuses, and that nothing runs on the host."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders import embedded
from builders.node import Node
from builders.waiting import wait_for
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import nodes
from holdfast_emulator.localstack_plugin.ssm_commands import RunCommands, SsmApiError

INSTANCE = "mi-0123456789abcdef0"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("nodes"), "n1") as made:
        yield made


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return embedded.home(tmp_path)


@pytest.fixture
def registered(home: Home, node: Node) -> Home:
    nodes.register(home, INSTANCE, node.enter())
    return home


def request(text: str = "true", **changes: Any) -> dict[str, Any]:
    fields = {"InstanceIds": [INSTANCE], "DocumentName": "AWS-RunShellScript", "Parameters": {"commands": [text]}}
    return fields | changes


def wait_for_result(service: RunCommands, command_id: str) -> dict[str, Any]:
    def poll() -> dict[str, Any] | None:
        (listed,) = service.invocations(command_id)
        if listed["Status"] in ("Pending", "InProgress"):
            return None
        return service.invocation(command_id, INSTANCE)

    return wait_for(poll, "the end of the command")


def run(home: Home, text: str, *, speed: float = 1.0, **changes: Any) -> dict[str, Any]:
    service = RunCommands(home.nodes, speed=speed, hidden_s=0)
    return wait_for_result(service, service.send(request(text, **changes))["CommandId"])


def refused(home: Home, **changes: Any) -> str:
    with pytest.raises(SsmApiError) as error:
        RunCommands(home.nodes).send(request(**changes))
    return error.value.code


def test_unregistered_instance_is_invalid_and_nothing_runs(home: Home, tmp_path: Path) -> None:
    mark = tmp_path / "mark"
    service = RunCommands(home.nodes)
    with pytest.raises(SsmApiError) as error:
        service.send(request(f"touch {mark}"))
    assert error.value.code == "InvalidInstanceId"
    assert service.invocations() == []
    assert not mark.exists()


@pytest.mark.parametrize("name", ["../i-0123456789abcdef0", "", "i-xyz", "."])
def test_malformed_instance_id_is_rejected(home: Home, name: str) -> None:
    nodes.register(home, "i-0123456789abcdef0", ["true"])
    assert refused(home, InstanceIds=[name]) == "InvalidInstanceId"


def test_script_runs_as_root_and_reports_its_output_and_exit_code(registered: Home) -> None:
    found = run(registered, "id -u; hostname; echo no >&2; exit 7")
    assert (found["Status"], found["StatusDetails"], found["ResponseCode"]) == ("Failed", "Failed", 7)
    assert found["StandardOutputContent"] == "0\nn1\n"
    assert found["StandardErrorContent"].endswith("no\n")
    assert run(registered, "true")["Status"] == "Success"


def test_command_lines_form_one_script_that_stays_on_the_node(registered: Home, node: Node) -> None:
    found = run(registered, "", Parameters={"commands": ["a=1", 'echo "$a" kept-script']})
    assert found["StandardOutputContent"] == "1 kept-script\n"
    (script,) = node.path(f"/var/lib/amazon/ssm/{INSTANCE}").rglob(f"{found['CommandId']}/**/_script.sh")
    assert script.read_text() == 'a=1\necho "$a" kept-script'


def test_output_is_truncated_at_the_service_limits(registered: Home) -> None:
    found = run(registered, "yes | head -c 30000; yes no | head -c 9000 >&2")
    out, err = found["StandardOutputContent"], found["StandardErrorContent"]
    assert (len(out), len(err)) == (24_000, 8_000)
    assert out.startswith("y\ny\n")
    assert out.endswith("--output truncated--")
    assert err.endswith("--output truncated--")


def test_a_new_invocation_does_not_exist_for_a_moment(registered: Home) -> None:
    service = RunCommands(registered.nodes, hidden_s=30)
    command_id = service.send(request())["CommandId"]
    with pytest.raises(SsmApiError) as error:
        service.invocation(command_id, INSTANCE)
    assert error.value.code == "InvocationDoesNotExist"


def test_script_is_killed_at_its_execution_timeout(registered: Home, node: Node) -> None:
    parameters = {"commands": ["sleep 4711"], "executionTimeout": ["60"]}
    found = run(registered, "", speed=100, Parameters=parameters)
    assert (found["Status"], found["StatusDetails"], found["ResponseCode"]) == ("TimedOut", "ExecutionTimedOut", -1)
    assert [line for line in node.command_lines() if "4711" in line] == []


def test_delivery_to_an_offline_agent_times_out(registered: Home, node: Node) -> None:
    nodes.register(registered, INSTANCE, node.enter(), online=False)
    found = run(registered, "true", speed=100, TimeoutSeconds=30)
    assert (found["Status"], found["StatusDetails"]) == ("TimedOut", "DeliveryTimedOut")


def test_delivery_to_a_powered_off_machine_times_out(home: Home) -> None:
    nodes.register(home, INSTANCE, ["sh", "-c", "exit 255"])
    assert run(home, "true", speed=100, TimeoutSeconds=30)["StatusDetails"] == "DeliveryTimedOut"


def test_a_node_that_was_terminated_before_the_delivery_is_undeliverable(registered: Home, node: Node) -> None:
    nodes.register(registered, INSTANCE, node.enter(), online=False)
    service = RunCommands(registered.nodes, hidden_s=0)
    command_id = service.send(request())["CommandId"]
    nodes.deregister(registered, INSTANCE)
    assert wait_for_result(service, command_id)["StatusDetails"] == "Undeliverable"


def test_cancel_kills_the_command_and_is_idempotent(registered: Home, node: Node) -> None:
    service = RunCommands(registered.nodes, hidden_s=0)
    command_id = service.send(request("sleep 4712"))["CommandId"]
    wait_for(lambda: any("4712" in line for line in node.command_lines()), "the script")
    service.cancel(command_id, [INSTANCE])
    assert wait_for_result(service, command_id)["Status"] == "Cancelled"
    service.cancel(command_id)
    assert service.invocation(command_id, INSTANCE)["Status"] == "Cancelled"
    wait_for(lambda: not any("4712" in line for line in node.command_lines()), "the end of the script")


def test_command_times_out_if_its_node_loses_power(home: Home, tmp_path: Path) -> None:
    with Node(tmp_path, "n2") as node:
        nodes.register(home, INSTANCE, node.enter())
        service = RunCommands(home.nodes, speed=20, hidden_s=0)
        parameters = {"commands": ["sleep 4713"], "executionTimeout": ["60"]}
        command_id = service.send(request(Parameters=parameters))["CommandId"]
        wait_for(lambda: any("4713" in line for line in node.command_lines()), "the script")
        node.reboot()
        assert wait_for_result(service, command_id)["StatusDetails"] == "ExecutionTimedOut"


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"DocumentName": "AWS-RunPowerShellScript"}, "InvalidDocument"),
        ({"Parameters": {}}, "InvalidParameters"),
        ({"Parameters": {"commands": ["true"], "shell": ["bash"]}}, "InvalidParameters"),
        ({"Parameters": {"commands": ["echo {{ssm:secret}}"]}}, "InvalidParameters"),
        ({"Parameters": {"commands": ["#" * 65_537]}}, "MaxDocumentSizeExceeded"),
        ({"TimeoutSeconds": 29}, "ValidationException"),
        ({"Comment": "c" * 101}, "ValidationException"),
    ],
)
def test_invalid_request_is_rejected(registered: Home, changes: dict[str, Any], code: str) -> None:
    assert refused(registered, **changes) == code


def test_a_command_that_was_never_sent_cannot_be_cancelled(home: Home) -> None:
    with pytest.raises(SsmApiError) as error:
        RunCommands(home.nodes).cancel("11111111-2222-3333-4444-555555555555")
    assert error.value.code == "InvalidCommandId"
