"""Steps through Run Command on a real node, with faults in Systems Manager, its agent and the node."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from pydantic import SecretStr

from builders.node import Node
from builders.run_command import SsmScene, over_ssm
from builders.waiting import wait_for
from holdfast.adapters.transports.base import Running, expedite
from holdfast.adapters.transports.ssm.transport import (
    ACCEPTED_WITHIN_S,
    MAX_SILENCE_S,
    MAX_UNKNOWN_S,
    OFFLINE_LIMIT_S,
    SsmNodes,
)
from holdfast.adapters.transports.steps import STEPS_DIR
from holdfast.common import node_scripts as programs
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, TransientError
from holdfast.models.command import STDOUT_LIMIT, Command, CommandResult
from holdfast_emulator import nodes

SECRET = "https://bucket/plan?X-Amz-Signature=5ecret51gnature"
SIGNATURE = "5ecret51gnature"
COUNT = Command("echo started >>/count; wc -l </count\n")
# Runs until the test creates /go.
WAIT_FOR_GO = "until [ -e /go ]; do sleep 0.1; done; echo gone\n"


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("nodes"), "n1") as node:
        yield node


@pytest.fixture
def ssm(machine: Node, tmp_path: Path) -> Iterator[SsmScene]:
    """A node reached through a Systems Manager whose timeouts expire 25 times faster."""
    with over_ssm(tmp_path, machine, speed=25) as harness:
        yield harness
    machine.path("/go").unlink(missing_ok=True)
    machine.path("/count").unlink(missing_ok=True)


def handle_of(response: Running | CommandResult) -> str:
    assert isinstance(response, Running)
    return response.handle


def step_error(ssm: SsmScene, key: str, command: Command, handle: str = "") -> HoldfastError:
    with pytest.raises(HoldfastError) as error:
        ssm.finish(key, command, handle)
    return error.value


def wait_for_step(ssm: SsmScene, key: str) -> None:
    """Wait until the step has recorded its process, which means that its script has started."""
    wait_for((ssm.node.path(f"{STEPS_DIR}/{key}") / "process").exists, f"the step {key}")


def test_command_runs_as_root_and_its_result_is_returned_intact(ssm: SsmScene) -> None:
    values = {"text": 'it\'s {{a}} \\ "b" $c'}
    result = ssm.finish("whole", Command('id -u; printf "%s\\n\\n\\n" "$text"; echo no >&2; exit 3\n', values))
    assert result == CommandResult(3, f"0\n{values['text']}\n\n\n", "no")


def test_each_poll_sends_one_request_and_does_not_block(ssm: SsmScene) -> None:
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "looks", Command(WAIT_FOR_GO)))
    assert ssm.server.calls == ["SendCommand"]
    assert handle_of(transport.run("n1", "looks", Command(WAIT_FOR_GO), handle)) == handle
    assert ssm.server.calls == ["SendCommand", "GetCommandInvocation"]
    assert len(handle) < 200
    ssm.node.write("/go", "")
    assert ssm.finish("looks", Command(WAIT_FOR_GO), handle).stdout == "gone\n"


def test_unknown_invocation_counts_as_running_for_a_while_and_is_then_resent(ssm: SsmScene) -> None:
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "unknown", COUNT))
    ssm.server.fail_next("GetCommandInvocation", "InvocationDoesNotExist", "InvocationDoesNotExist")
    assert handle_of(transport.run("n1", "unknown", COUNT, handle)) == handle
    ssm.clock.now += MAX_UNKNOWN_S + 1
    new_handle = handle_of(transport.run("n1", "unknown", COUNT, handle))
    assert new_handle != handle
    assert ssm.finish("unknown", COUNT, new_handle).stdout == "1\n"


def test_command_that_no_agent_picks_up_is_reported_as_silent_since_it_was_sent(ssm: SsmScene) -> None:
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "untaken", COUNT))
    silent_since = []
    for elapsed in (0, ACCEPTED_WITHIN_S):
        ssm.clock.now += elapsed
        ssm.server.fail_next("GetCommandInvocation", "InvocationDoesNotExist")
        response = transport.run("n1", "untaken", COUNT, handle)
        assert isinstance(response, Running)
        silent_since.append(response.silent_since)
    assert silent_since == [None, datetime.fromtimestamp(json.loads(handle)["sent"], UTC)]
    assert ssm.finish("untaken", COUNT, handle).stdout == "1\n"


def test_throttling_is_transient_after_the_client_retries_and_the_step_can_be_retried(ssm: SsmScene) -> None:
    transport = ssm.transport(attempts=2)
    ssm.server.fail_next("SendCommand", "ThrottlingException", "ThrottlingException")
    with pytest.raises(TransientError) as error:
        transport.run("n1", "busy", COUNT)
    assert error.value.code == "ssm_unavailable"
    assert ssm.server.calls == ["SendCommand", "SendCommand"]
    assert ssm.finish("busy", COUNT).stdout == "1\n"


def test_a_step_that_is_started_twice_runs_once_with_and_without_secrets(ssm: SsmScene) -> None:
    for key, command in (("twice", COUNT), ("twice-sealed", Command(COUNT.script, {}, {"url": SecretStr(SECRET)}))):
        ssm.node.path("/count").unlink(missing_ok=True)
        # The first caller dies after its command was sent: its handle is lost.
        ssm.transport().run("n1", key, command)
        assert ssm.finish(key, command).stdout == "1\n"
        assert ssm.finish(key, command).stdout == "1\n"


def test_concurrent_callers_get_the_same_sealing_key(ssm: SsmScene) -> None:
    command = Command('. ./secrets; echo "${#url}"\n', {}, {"url": SecretStr(SECRET)})
    first, second = (handle_of(ssm.transport().run("n1", "race", command)) for _ in range(2))
    assert ssm.finish("race", command, second).stdout == f"{len(SECRET)}\n"
    assert ssm.finish("race", command, first).stdout == f"{len(SECRET)}\n"


def test_step_is_found_again_if_the_caller_died_after_sealing(ssm: SsmScene) -> None:
    command = Command(f". ./secrets; {WAIT_FOR_GO}", {}, {"url": SecretStr(SECRET)})
    transport, handle = ssm.transport(), ""
    while '"step"' not in handle:
        handle = handle_of(transport.run("n1", "sealed", command, handle))
    wait_for_step(ssm, "sealed")
    ssm.node.write("/go", "")
    assert ssm.finish("sealed", command).stdout == "gone\n"


def test_secret_does_not_leak_into_parameters_handles_arguments_or_files(ssm: SsmScene) -> None:
    script = f'. ./secrets && rm -f ./secrets\nprintf %s "$url" | sha256sum >sum\n{WAIT_FOR_GO}'
    command = Command(script, {}, {"url": SecretStr(SECRET)})
    transport, handle, handles = ssm.transport(), "", []
    while '"step"' not in handle:
        handle = handle_of(transport.run("n1", "trace", command, handle))
        handles.append(handle)
    wait_for((ssm.node.path(f"{STEPS_DIR}/trace") / "sum").exists, "the script to use its secret")
    seen = [*handles, *ssm.server.core.texts(), *ssm.node.command_lines()]
    assert any("trace" in item for item in seen)
    assert [item for item in seen if SIGNATURE in item] == []
    files = [path for path in ssm.node.root.rglob("*") if path.is_file() and path.stat().st_size]
    assert any(path.name == "_script.sh" for path in files)
    assert [path for path in files if SIGNATURE.encode() in path.read_bytes()] == []
    ssm.node.write("/go", "")
    assert ssm.finish("trace", command, handle).exit_code == 0
    assert not ssm.node.path(f"{STEPS_DIR}/trace.key").exists()


def test_missing_openssl_is_reported_before_any_secret_is_sent(tmp_path: Path) -> None:
    with Node(tmp_path, "n1") as node, over_ssm(tmp_path, node) as ssm:
        node.hide("openssl")
        error = step_error(ssm, "bare", Command("true\n", {}, {"url": SecretStr(SECRET)}))
    assert (type(error), error.code) == (PermanentError, "node_tool_missing")
    assert "openssl" in error.hint
    assert ssm.server.calls.count("SendCommand") == 1


def test_output_beyond_the_limit_keeps_its_start_and_is_flagged(ssm: SsmScene) -> None:
    result = ssm.finish("long", Command("yes 12345678 | head -c 30000; head -c 5000 /dev/zero | tr '\\0' e >&2\n"))
    assert result.truncated
    assert result.stdout == ("12345678\n" * 4000)[:STDOUT_LIMIT]
    assert len(result.stderr) == 1800


def test_output_cut_by_systems_manager_is_flagged_as_truncated(ssm: SsmScene) -> None:
    response = {"holdfast": "step", "state": "finished", "exit_code": 0, "stdout_bytes": 9, "stderr_bytes": 0}
    ssm.server.change_next({"StandardOutputContent": f"{json.dumps(response)}\n1234--output truncated--"})
    result = ssm.finish("cut", Command("echo 12345678\n"))
    assert (result.stdout, result.truncated) == ("1234", True)


def test_stripped_trailing_newlines_are_restored(ssm: SsmScene) -> None:
    response = {"holdfast": "step", "state": "finished", "exit_code": 0, "stdout_bytes": 4, "stderr_bytes": 0}
    ssm.server.change_next({"StandardOutputContent": f"{json.dumps(response)}\nabc"})
    result = ssm.finish("stripped", Command("echo abc\n"))
    assert (result.stdout, result.truncated) == ("abc\n", False)


def test_agent_that_was_briefly_offline_gets_the_command_when_it_returns(ssm: SsmScene) -> None:
    ssm.register(online=False)
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "back", COUNT))
    wait_for(lambda: is_undelivered(ssm, handle), "the delivery to fail")
    ssm.clock.now += 121
    new_handle = handle_of(transport.run("n1", "back", COUNT, handle))
    assert new_handle != handle
    ssm.register()
    assert ssm.finish("back", COUNT, new_handle).stdout == "1\n"


def is_undelivered(ssm: SsmScene, handle: str) -> bool:
    (found,) = ssm.server.core.invocations(json.loads(handle)["command"])
    return found["StatusDetails"] in ("DeliveryTimedOut", "Undeliverable")


def test_agent_that_stays_offline_is_reported_with_a_hint(ssm: SsmScene) -> None:
    ssm.register(online=False)
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "away", COUNT))
    wait_for(lambda: is_undelivered(ssm, handle), "the delivery to fail")
    ssm.clock.now += OFFLINE_LIMIT_S + 1
    with pytest.raises(TransientError) as error:
        transport.run("n1", "away", COUNT, handle)
    assert error.value.code == "node_unreachable"
    assert "amazon-ssm-agent" in error.value.hint
    assert "DeliveryTimedOut" in error.value.message


def test_undeliverable_command_is_not_resent_immediately(ssm: SsmScene) -> None:
    ssm.register(online=False)
    transport = ssm.transport()
    handle = handle_of(transport.run("n1", "gone", COUNT))
    nodes.deregister(ssm.home, ssm.instance)
    wait_for(lambda: is_undelivered(ssm, handle), "the delivery to fail")
    with pytest.raises(TransientError) as error:
        transport.run("n1", "gone", COUNT, handle)
    assert error.value.code == "node_unreachable"
    assert ssm.server.calls.count("SendCommand") == 1


def test_result_is_read_after_an_agent_goes_offline_mid_command_and_returns(ssm: SsmScene) -> None:
    transport, command = ssm.transport(), Command(WAIT_FOR_GO)
    handle = handle_of(transport.run("n1", "silent", command))
    wait_for_step(ssm, "silent")
    ssm.register(online=False)
    ssm.node.write("/go", "")
    ssm.clock.now += MAX_SILENCE_S + 1
    new_handle = handle_of(transport.run("n1", "silent", command, handle))
    assert new_handle != handle
    ssm.register()
    assert ssm.finish("silent", command, new_handle).stdout == "gone\n"


def test_step_continues_after_systems_manager_times_out_its_command(ssm: SsmScene) -> None:
    command = Command(WAIT_FOR_GO, timeout_s=3000)
    handle = handle_of(ssm.transport().run("n1", "expired", command))
    wait_for_step(ssm, "expired")
    ssm.server.change_next({"Status": "TimedOut", "StatusDetails": "Execution Timed Out", "StandardOutputContent": ""})
    ssm.node.write("/go", "")
    assert ssm.finish("expired", command, handle).stdout == "gone\n"
    assert ssm.server.calls.count("SendCommand") == 2


def test_agent_restart_ends_the_command_but_not_the_step(ssm: SsmScene) -> None:
    killed = {"Status": "Failed", "StatusDetails": "Failed", "ResponseCode": 143, "StandardOutputContent": ""}
    ssm.server.change_next(killed)
    assert ssm.finish("restarted", COUNT).stdout == "1\n"
    ssm.server.change_next(killed, killed)
    error = step_error(ssm, "restarted-again", COUNT)
    assert error.code == "ssm_command_failed"
    assert "143" in error.message


def test_step_is_lost_after_a_reboot_and_can_be_started_again(tmp_path: Path) -> None:
    command = Command(f"echo /left >>leftovers; : >/left; {WAIT_FOR_GO}")
    with Node(tmp_path, "n1") as node, over_ssm(tmp_path, node) as ssm:
        handle = handle_of(ssm.transport().run("n1", "reboot", command))
        wait_for_step(ssm, "reboot")
        wait_for(node.path("/left").exists, "the step's leftover file")
        node.reboot()
        # A directory modified within the last minute may belong to a step that is still starting.
        node.run("touch", "-d", "10 minutes ago", f"{STEPS_DIR}/reboot")
        ssm.clock.now += MAX_SILENCE_S + 1
        error = step_error(ssm, "reboot", command, handle)
        assert (type(error), error.code) == (TransientError, "node_step_lost")
        assert not node.path("/left").exists()
        node.write("/go", "")
        assert ssm.finish("reboot", command).stdout == "gone\n"


def test_progress_is_reported_once_the_step_is_polled_directly(ssm: SsmScene) -> None:
    command = Command(f"echo 7 9 >progress; {WAIT_FOR_GO}")
    ssm.transport().run("n1", "progress", command)
    wait_for((ssm.node.path(f"{STEPS_DIR}/progress") / "progress").exists, "the step's progress")
    transport, handle = ssm.transport(), handle_of(ssm.transport().run("n1", "progress", command))
    ssm.clock.now += MAX_SILENCE_S + 1

    def poll_progress() -> Running | None:
        nonlocal handle
        response = transport.run("n1", "progress", command, handle)
        handle = handle_of(response)
        return response if isinstance(response, Running) and response.total else None

    seen = wait_for(poll_progress, "the step's progress")
    assert (seen.done, seen.total) == (7, 9)
    ssm.node.write("/go", "")
    assert ssm.finish("progress", command, handle).stdout == "gone\n"


def test_cancelling_a_step_removes_its_leftovers(ssm: SsmScene) -> None:
    transport, command = ssm.transport(), Command(f"echo /left >>leftovers; : >/left; {WAIT_FOR_GO}")
    transport.run("n1", "cancelled", command)
    wait_for(ssm.node.path("/left").exists, "the step's leftover file")
    transport.cancel("n1", "cancelled")
    assert ssm.server.calls[-2:] == ["CancelCommand", "SendCommand"]
    wait_for(lambda: not ssm.node.path(f"{STEPS_DIR}/cancelled").exists(), "the step to be removed")
    assert not ssm.node.path("/left").exists()


def test_cancel_ignores_an_unreachable_node(ssm: SsmScene) -> None:
    nodes.deregister(ssm.home, ssm.instance)
    ssm.transport().cancel("n1", "never-started")
    ssm.server.fail_next("SendCommand", "ThrottlingException", "ThrottlingException")
    ssm.register()
    ssm.transport().cancel("n1", "never-started")


def test_cancel_reports_missing_permissions(ssm: SsmScene) -> None:
    ssm.server.fail_next("SendCommand", "AccessDeniedException")
    with pytest.raises(PermanentError) as error:
        ssm.transport().cancel("n1", "never-started")
    assert error.value.code == "node_access_denied"


@pytest.mark.parametrize(
    ("details", "family", "code"),
    [
        ("Cancelled", PermanentError, "ssm_command_cancelled"),
        ("Terminated", PermanentError, "ssm_command_cancelled"),
        ("AccessDenied", PermanentError, "node_access_denied"),
        ("RateExceeded", TransientError, "ssm_unavailable"),
    ],
)
def test_externally_ended_command_is_reported_by_its_status(
    ssm: SsmScene, details: str, family: type[HoldfastError], code: str
) -> None:
    ssm.server.change_next({"StatusDetails": details, "StandardOutputContent": ""})
    error = step_error(ssm, f"outside-{details}", COUNT)
    assert (type(error), error.code) == (family, code)
    assert details in error.message


def test_unregistered_instance_is_unknown(ssm: SsmScene) -> None:
    nodes.deregister(ssm.home, ssm.instance)
    assert step_error(ssm, "nobody", COUNT).code == "ssm_node_unknown"


def test_terminated_instance_is_unknown_although_the_tag_condition_denies_it(ssm: SsmScene) -> None:
    nodes.deregister(ssm.home, ssm.instance)
    ssm.server.fail_next("SendCommand", "AccessDeniedException")
    assert step_error(ssm, "nobody", COUNT).code == "ssm_node_unknown"


def test_login_banner_is_reported_as_unreadable_output(ssm: SsmScene) -> None:
    ssm.server.change_next({"StandardOutputContent": "Welcome!\n"})
    assert step_error(ssm, "banner", COUNT).code == "node_output_unreadable"


def test_malformed_handle_is_rejected(ssm: SsmScene) -> None:
    assert step_error(ssm, "handle", COUNT, "pid 4711").code == "ssm_handle_unreadable"


def test_node_outside_the_cluster_is_rejected(ssm: SsmScene) -> None:
    with pytest.raises(InvalidInputError) as error:
        ssm.transport().run("n9", "k", COUNT)
    assert error.value.code == "node_unknown"


def test_transport_supports_only_running_commands(ssm: SsmScene) -> None:
    transport: SsmNodes = ssm.transport()
    assert transport.capabilities == {"run"}
    calls = (
        lambda: transport.upload_file("n1", "/f", b""),
        lambda: transport.fetch_file("n1", "/f"),
        lambda: transport.stream("n1", ("true",)),
        lambda: transport.port_forward("n1", 2379),
        lambda: transport.exec("n1", ("true",)),
    )
    for call in calls:
        with pytest.raises(PermanentError) as error:
            call()
        assert error.value.code == "transport_cannot"
    transport.close()
    transport.close()


def test_step_script_contains_no_systems_manager_placeholders() -> None:
    assert "{{" not in programs.script("step")


def test_an_expedited_poll_seals_the_secrets_and_waits_for_the_result(machine: Node, tmp_path: Path) -> None:
    command = Command('. ./secrets; echo "${#word}"', secrets={"word": SecretStr("swordfish")}, poll_wait_s=60)
    # At real speed: a busy node needs seconds to generate its key, and a command that expires ends the wait.
    with over_ssm(tmp_path, machine) as ssm:
        assert isinstance(ssm.transport().run(ssm.node.name, "patient", command), Running)
        assert expedite(ssm.transport()).run(ssm.node.name, "expedited", command) == CommandResult(0, "9\n")
