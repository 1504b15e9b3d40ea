"""The Lambda behaviour that Holdfast needs from the embedded stack."""

import io
import json
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from builders.probe import Probe
from builders.waiting import wait_for

pytestmark = pytest.mark.exhaustive


def test_a_function_imports_its_layers_and_the_next_call_reuses_the_sandbox(probe: Probe) -> None:
    error, first = probe.invoke(do="greet", name="Ada")
    _, second = probe.invoke(do="greet", name="Grace")

    assert error is None
    assert (first["greeting"], second["greeting"]) == ("Hello, Ada", "Hello, Grace")
    assert first["pid"] == second["pid"]


def test_function_gets_the_lambda_environment_and_not_the_host_environment(
    probe: Probe, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, response = probe.invoke(do="environment")
    environment = response["environment"]

    assert response["python"] == [3, 14]
    assert environment["AWS_REGION"] == environment["AWS_DEFAULT_REGION"] == "eu-west-1"
    assert environment["AWS_EXECUTION_ENV"] == "AWS_Lambda_python3.14"
    assert environment["AWS_ENDPOINT_URL"] == probe.info.endpoint
    assert environment["BUCKET"] == probe.info.outputs["Bucket"]
    assert environment["HOME"].startswith(str(probe.home.scratch))
    assert not [path for path in response["path"] if path.endswith("holdfast_emulator/localstack_plugin")]
    assert not [name for name in environment if "LOCALSTACK" in name]


def test_function_runs_with_its_role_from_the_template(probe: Probe) -> None:
    _, response = probe.invoke(do="whoami")

    assert ":assumed-role/holdfast-ProbeFunctionRole-" in response["arn"]


def test_an_exception_keeps_its_class_name_and_message(probe: Probe) -> None:
    error, response = probe.invoke(do="raise")

    assert error == "Unhandled"
    assert (response["errorType"], response["errorMessage"]) == ("ProbeError", "as told")


def test_killed_function_reports_an_exit_error_and_the_next_call_works(probe: Probe) -> None:
    error, response = probe.invoke(do="die")

    assert error == "Unhandled"
    assert response["errorType"] == "Runtime.ExitError"
    assert "signal: killed" in response["errorMessage"]
    assert probe.invoke(do="greet", name="Ada")[0] is None


def test_sandbox_is_replaced_after_a_timeout(probe: Probe) -> None:
    _, before = probe.invoke(do="greet", name="Ada")
    error, response = probe.invoke(do="sleep", seconds=30)
    _, after = probe.invoke(do="greet", name="Ada")

    assert error == "Unhandled"
    assert response["errorType"] == "Sandbox.Timedout"
    assert "timed out after 3.00 seconds" in response["errorMessage"]
    assert after["pid"] != before["pid"]
    assert not Path(f"/proc/{before['pid']}").exists()


def test_a_function_logs_to_its_own_group(probe: Probe) -> None:
    probe.invoke(do="greet", name="a name to look for")
    logs, group = probe.client("logs"), f"/aws/lambda/{probe.info.outputs['ProbeFunction']}"

    def logged() -> list[str]:
        events = logs.filter_log_events(logGroupName=group)["events"]
        return [event["message"] for event in events if "a name to look for" in event["message"]]

    assert len(wait_for(logged, "the log line")) == 1


def test_function_can_write_more_than_the_pipe_buffer_holds(probe: Probe) -> None:
    assert probe.invoke(do="chatter", bytes=1_000_000)[0] is None


def test_concurrent_calls_get_separate_sandboxes(probe: Probe) -> None:
    with ThreadPoolExecutor(3) as pool:
        responses = list(pool.map(lambda _: probe.invoke(do="sleep", seconds=1), range(3)))

    assert [error for error, _ in responses] == [None] * 3
    assert len({response["pid"] for _, response in responses}) == 3


def test_import_error_in_a_function_is_reported(probe: Probe) -> None:
    functions = probe.client("lambda")
    existing = functions.get_function_configuration(FunctionName=probe.info.outputs["ProbeFunction"])
    code = io.BytesIO()
    with zipfile.ZipFile(code, "w") as archive:
        archive.writestr("app.py", "import a_package_that_no_layer_has\n")
    functions.create_function(
        FunctionName="broken",
        Runtime="python3.14",
        Handler="app.handler",
        Role=existing["Role"],
        Code={"ZipFile": code.getvalue()},
    )
    functions.get_waiter("function_active_v2").wait(FunctionName="broken", WaiterConfig={"Delay": 1})

    response = functions.invoke(FunctionName="broken", Payload=b"{}")
    payload = json.loads(response["Payload"].read())

    assert response["FunctionError"] == "Unhandled"
    assert payload["errorType"] == "Runtime.ImportModuleError"
    assert "a_package_that_no_layer_has" in payload["errorMessage"]
