"""The contract of adapters/transports/base.py, run against every transport on a real node and against the double."""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from pydantic import SecretStr

from builders.node import Node, node_behind_jump_host
from builders.transport_targets import (
    HOLD,
    STREAM_COMMAND,
    STREAM_OUTPUT,
    TransportTarget,
    by_jump_host,
    by_kubernetes,
    by_own_ssh,
    by_ssh,
    by_ssm,
    in_memory,
)
from builders.waiting import wait_for
from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.transports.base import Capability, Running, Transport
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, TransientError
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command
from holdfast_emulator.etcd_cluster import LocalEtcd

ALL = ("memory", "ssh", "jump", "own-ssh", "ssm", "kubernetes")
ON_NODES = ALL[1:]
WITH_FILES = ("memory", "ssh", "jump", "own-ssh", "kubernetes")
SECRET = "https://bucket/plan?X-Amz-Signature=5ecret51gnature"
SIGNATURE = "5ecret51gnature"

on_nodes = pytest.mark.parametrize("reached", ON_NODES, indirect=True)
with_files = pytest.mark.parametrize("reached", WITH_FILES, indirect=True)
with_files_on_nodes = pytest.mark.parametrize("reached", WITH_FILES[1:], indirect=True)


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd"), members=1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Node, Node]]:
    with node_behind_jump_host(tmp_path_factory.mktemp("nodes")) as created:
        yield created


@pytest.fixture(params=ALL)
def reached(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, etcd: LocalEtcd
) -> Iterator[TransportTarget]:
    folder = tmp_path_factory.mktemp("reached")
    with ExitStack() as stack:
        if request.param == "memory":
            harness = stack.enter_context(in_memory(folder, etcd))
        else:
            node, jump = request.getfixturevalue("machines")
            factories = {
                "ssh": lambda: by_ssh(node),
                "jump": lambda: by_jump_host(node, jump),
                "own-ssh": lambda: by_own_ssh(folder, node),
                "ssm": lambda: by_ssm(folder, node),
                "kubernetes": lambda: by_kubernetes(node, etcd),
            }
            harness = stack.enter_context(factories[request.param]())
        yield harness
        harness.release()
        for transport in harness.opened:
            transport.close()
        if harness.node is not None:
            # Processes left by the previous test may still be writing there, so retry.
            cleanup = "rm -rf /go /starts /var/lib/holdfast /tmp/*"
            harness.node.run(
                "sh", "-c", f"cd / && for _ in 1 2 3 4 5 6 7 8 9; do {cleanup} && exit; sleep 0.3; done; exit 1"
            )


def error_of(call: Callable[[], object]) -> HoldfastError:
    with pytest.raises(HoldfastError) as error:
        call()
    return error.value


def test_a_result_has_exit_code_output_and_errors_byte_for_byte(reached: TransportTarget) -> None:
    values = {"text": 'it\'s {{a}} \\ "b" $c `d`\nand more', "_empty": ""}
    command = Command('printf "%s|%s\\n\\n" "$text" "$_empty"; echo no >&2; exit 3\n', values)
    result = reached.finish(reached.key(), command)
    assert (result.exit_code, result.stdout, result.stderr) == (3, f"{values['text']}|\n\n", "no")
    assert not result.truncated


@on_nodes
def test_a_command_runs_as_root_in_a_directory_of_its_own(reached: TransportTarget) -> None:
    key = reached.key()
    result = reached.finish(key, Command("id -u; pwd; umask; stat -c %a .\n"))
    assert result.stdout.split() == ["0", f"/var/lib/holdfast/steps/{key}", "0077", "700"]


def test_poll_reports_a_running_step_and_later_its_result(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, f"{HOLD}echo done\n")
    handle = reached.start_step(key, command)
    again = reached.open().run("n1", key, command, handle)
    assert isinstance(again, Running)
    assert len(again.handle) <= 2000
    reached.release()
    assert reached.finish(key, command, again.handle).stdout == "done\n"
    assert reached.start_count(key) == 1


def test_running_step_reports_its_last_message(reached: TransportTarget) -> None:
    key, command = (
        (key := reached.key()),
        reached.counted_command(key, f'echo begun >saying; echo "it is \\"on\\"" >>saying; {HOLD}'),
    )
    handle, transport = reached.start_step(key, command), reached.open()

    def poll_message() -> str:
        nonlocal handle
        response = transport.run("n1", key, command, handle)
        assert isinstance(response, Running)
        handle = response.handle
        return response.last_line

    assert wait_for(poll_message, "the step's message") == 'it is "on"'
    reached.release()
    assert reached.finish(key, command, handle).exit_code == 0


def test_a_step_is_found_by_its_key_when_its_handle_was_lost(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, f"{HOLD}echo done\n")
    reached.start_step(key, command)
    reached.release()
    assert reached.finish(key, command).stdout == "done\n"
    assert reached.start_count(key) == 1


def test_step_started_by_two_callers_at_once_runs_once(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, "echo done\n")
    transports = [reached.open(), reached.open()]
    barrier, outputs = threading.Barrier(2), []

    def start(transport: Transport) -> None:
        barrier.wait()
        outputs.append(reached.finish(key, command, transport=transport).stdout)

    threads = [threading.Thread(target=start, args=(item,)) for item in transports]
    for item in threads:
        item.start()
    for item in threads:
        item.join()
    assert outputs == ["done\n", "done\n"]
    assert reached.start_count(key) == 1


def test_another_key_is_another_step(reached: TransportTarget) -> None:
    one, other = reached.key(), reached.key()
    assert reached.finish(one, Command("echo one\n")).stdout == "one\n"
    assert reached.finish(other, Command("echo other\n")).stdout == "other\n"


def test_step_is_lost_after_a_reboot_and_can_be_started_again(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, f"{HOLD}echo done\n")
    handle = reached.start_step(key, command)
    wait_for(lambda: reached.start_count(key) == 1, "the script's first line")
    reached.reboot()
    error = error_of(lambda: reached.finish(key, command, handle))
    assert (type(error), error.code) == (TransientError, "node_step_lost")
    reached.release()
    assert reached.finish(key, command).stdout == "done\n"
    assert reached.start_count(key) == 2


def test_result_of_a_finished_step_survives_a_reboot(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, "echo done\n")
    assert reached.finish(key, command).stdout == "done\n"
    reached.reboot()
    assert reached.finish(key, command).stdout == "done\n"
    assert reached.start_count(key) == 1


def test_a_cancelled_step_is_forgotten(reached: TransportTarget) -> None:
    key, command = (key := reached.key()), reached.counted_command(key, HOLD)
    reached.start_step(key, command)
    reached.open().cancel("n1", key)
    if reached.node is not None:
        wait_for(lambda: not reached.step(key).exists(), "the step to be removed")
    reached.release()
    assert reached.finish(key, command).exit_code == 0
    assert reached.start_count(key) == 2


@on_nodes
def test_cancelling_a_step_removes_its_leftovers_and_processes(reached: TransportTarget) -> None:
    key = reached.key()
    reached.start_step(key, Command(f"echo /left >leftovers; : >/left; {HOLD}"))
    wait_for(reached.node.path("/left").exists, "the step's leftover file")  # type: ignore[union-attr]
    reached.open().cancel("n1", key)
    wait_for(lambda: not reached.step(key).exists(), "the step to be removed")
    assert not reached.node.path("/left").exists()  # type: ignore[union-attr]
    wait_for(lambda: key not in " ".join(reached.node.command_lines()), "its processes to exit", 20)  # type: ignore[union-attr]


def becomes_true(condition: Callable[[], bool], within_s: float) -> bool:
    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        if condition():
            return True
        time.sleep(0.1)
    return False


def test_key_with_a_trailing_dot_cancels_exactly_the_steps_with_that_prefix(reached: TransportTarget) -> None:
    other = reached.key("prod-1-20261120T154300Z-m-1a2b3c0")
    run_keys = [reached.key("prod-1-20261120T154300Z-m-1a2b3c") for _ in range(2)]
    for key in (*run_keys, other):
        reached.start_step(key, reached.counted_command(key, f"{HOLD}"))
    # Cancellation is asynchronous and may be cut short on a very busy node, so retry it.
    for _ in range(4):
        reached.open().cancel("n1", "prod-1-20261120T154300Z-m-1a2b3c.")
        if reached.node is None or becomes_true(lambda: not any(reached.step(key).exists() for key in run_keys), 30):
            break
    else:
        pytest.fail("the steps did not end")
    reached.release()
    for key in (*run_keys, other):
        assert reached.finish(key, reached.counted_command(key, HOLD)).exit_code == 0
    assert [reached.start_count(key) for key in (*run_keys, other)] == [2, 2, 1]


def test_cancelling_a_step_that_never_started_is_not_an_error(reached: TransportTarget) -> None:
    reached.open().cancel("n1", reached.key())
    reached.open().cancel("n1", "nobody.")


def test_a_secret_reaches_the_script(reached: TransportTarget) -> None:
    command = Command('. ./secrets && rm -f ./secrets; printf %s "$url"\n', {}, {"url": SecretStr(SECRET)})
    assert reached.finish(reached.key(), command).stdout == SECRET


@on_nodes
def test_a_secret_leaves_no_trace(reached: TransportTarget, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    caplog.set_level(logging.DEBUG, logger="paramiko")
    node = reached.node
    assert node is not None
    script = f'. ./secrets && rm -f ./secrets\nprintf %s "$url" | sha256sum >sum\n{HOLD}'
    key, command = reached.key(), Command(script, {}, {"url": SecretStr(SECRET)})
    handle = reached.start_step(key, command)
    wait_for((reached.step(key) / "sum").exists, "the script to use its secret")
    dump_processes = "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\\0' '\\n' || true"
    processes = node.run("sh", "-c", dump_processes)
    assert key in processes
    files = {path for path in node.root.rglob("*") if path.is_file() and path.stat().st_size}
    assert reached.step(key) / "script" in files
    reached.release()
    assert reached.finish(key, command, handle).exit_code == 0
    assert [text for text in (handle, repr(command), processes, caplog.text) if SIGNATURE in text] == []
    assert [path for path in files if path.exists() and SIGNATURE.encode() in path.read_bytes()] == []


def test_output_beyond_the_limit_keeps_its_start_and_is_flagged(reached: TransportTarget) -> None:
    script = "yes 12345678 | head -c 30000; head -c 5000 /dev/zero | tr '\\0' e >&2\n"
    result = reached.finish(reached.key(), Command(script))
    assert result.truncated
    assert result.stdout == ("12345678\n" * 4000)[:STDOUT_LIMIT]
    assert result.stderr == "e" * STDERR_LIMIT


def test_output_exactly_at_the_limit_is_not_truncated(reached: TransportTarget) -> None:
    result = reached.finish(reached.key(), Command(f"yes 1234567 | head -c {STDOUT_LIMIT}\n"))
    assert (len(result.stdout), result.truncated) == (STDOUT_LIMIT, False)


def test_script_that_times_out_exits_with_124(reached: TransportTarget) -> None:
    assert reached.finish(reached.key(), Command("sleep 600\n", timeout_s=1)).exit_code == 124


def test_node_outside_the_cluster_is_rejected(reached: TransportTarget) -> None:
    transport = reached.open()
    assert transport.nodes == ("n1",)
    for call in (lambda: transport.run("n9", "k", Command("true\n")), lambda: transport.cancel("n9", "k")):
        error = error_of(call)
        assert (type(error), error.code) == (InvalidInputError, "node_unknown")


def test_unsupported_operations_raise_transport_cannot(reached: TransportTarget) -> None:
    transport = reached.open()
    calls: dict[Capability, Callable[[], object]] = {
        "upload_file": lambda: transport.upload_file("n1", "/f", b""),
        "fetch_file": lambda: transport.fetch_file("n1", "/f"),
        "stream": lambda: transport.stream("n1", ("true",)).__enter__(),
        "port_forward": lambda: transport.port_forward("n1", 2379).__enter__(),
        "exec": lambda: transport.exec("n1", ("true",)),
    }
    assert "run" in transport.capabilities
    for capability, call in calls.items():
        if capability not in transport.capabilities:
            error = error_of(call)
            assert (capability, type(error), error.code) == (capability, PermanentError, "transport_cannot")


@with_files
def test_file_round_trips_unchanged(reached: TransportTarget) -> None:
    transport = reached.open()
    for data in (b"", bytes(range(256)) * 5, b"\xff" * (1 << 20)):
        transport.upload_file("n1", "/tmp/it's a file", data)
        assert transport.fetch_file("n1", "/tmp/it's a file") == data


@with_files
def test_a_file_larger_than_the_limit_is_not_sent_and_not_fetched(reached: TransportTarget) -> None:
    transport = reached.open()
    error = error_of(lambda: transport.upload_file("n1", "/tmp/large", b"x" * ((1 << 20) + 1)))
    assert (type(error), error.code) == (InvalidInputError, "node_file_too_large")
    assert error_of(lambda: transport.fetch_file("n1", "/tmp/large")).code == "node_file_missing"
    transport.upload_file("n1", "/tmp/large", b"x" * 1001)
    error = error_of(lambda: transport.fetch_file("n1", "/tmp/large", limit=1000))
    assert (type(error), error.code) == (PermanentError, "node_file_too_large")
    assert len(transport.fetch_file("n1", "/tmp/large", limit=1001)) == 1001


@with_files_on_nodes
def test_a_file_belongs_to_root_and_has_its_mode_from_the_start(reached: TransportTarget) -> None:
    transport, node = reached.open(), reached.node
    assert node is not None
    transport.upload_file("n1", "/etc/holdfast-key", b"key")
    transport.upload_file("n1", "/etc/holdfast-program", b"program", mode=0o755)
    output = node.run("stat", "-c", "%a %U", "/etc/holdfast-key", "/etc/holdfast-program")
    assert output.split() == ["600", "root", "755", "root"]


@with_files_on_nodes
def test_a_file_that_cannot_be_written_leaves_nothing(reached: TransportTarget) -> None:
    transport, node = reached.open(), reached.node
    assert node is not None
    assert error_of(lambda: transport.upload_file("n1", "/nowhere/file", b"x")).code == "node_command_failed"
    assert error_of(lambda: transport.upload_file("n1", "/srv", b"x")).code == "node_command_failed"
    assert node.run("sh", "-c", "find / -xdev -name '*.holdfast-new*'") == ""
    assert list(node.path("/srv").iterdir()) == []


@with_files
def test_stream_delivers_all_program_output(reached: TransportTarget) -> None:
    with reached.open().stream("n1", STREAM_COMMAND) as blobs:
        assert b"".join(blobs) == STREAM_OUTPUT


@with_files_on_nodes
def test_program_failure_is_raised_after_its_last_byte(reached: TransportTarget) -> None:
    seen = bytearray()

    def read() -> None:
        with reached.open().stream("n1", ("sh", "-c", "echo before; echo no such thing >&2; exit 7")) as blobs:
            for blob in blobs:
                seen.extend(blob)

    error = error_of(read)
    assert (type(error), error.code) == (PermanentError, "node_command_failed")
    assert "7" in error.message
    assert "no such thing" in error.message
    assert seen == b"before\n"


@with_files_on_nodes
@pytest.mark.parametrize("program", ["yes", "sleep 4711"])
def test_leaving_a_stream_early_ends_its_program(reached: TransportTarget, program: str) -> None:
    node = reached.node
    assert node is not None
    with reached.open().stream("n1", ("sh", "-c", f"echo begun; exec {program}")) as blobs:
        assert next(iter(blobs)).startswith(b"begun")
    wait_for(lambda: program not in node.command_lines(), f"the exit of {program}")


@with_files
def test_etcd_api_works_through_a_forwarded_port(reached: TransportTarget, etcd: LocalEtcd) -> None:
    transport, port = reached.open(), etcd.members[0].client_port
    cluster = GrpcEtcdCluster(
        etcd.endpoints, etcd.tls, dial=lambda _: transport.port_forward("n1", port), deadlines=EtcdDeadlines(call_s=5)
    )
    assert [status.name for status in cluster.facts().members] == ["etcd-0"]
    with cluster.snapshot(etcd.endpoints[0]) as blobs:
        assert sum(len(item) for item in blobs) > 16_384


@with_files
def test_forwarding_to_a_closed_port_fails_instead_of_hanging(reached: TransportTarget, etcd: LocalEtcd) -> None:
    transport = reached.open()
    cluster = GrpcEtcdCluster(
        etcd.endpoints, etcd.tls, dial=lambda _: transport.port_forward("n1", 1), deadlines=EtcdDeadlines(call_s=3)
    )
    assert error_of(cluster.facts).family == "transient"


def test_close_is_idempotent_and_leaves_no_threads(reached: TransportTarget, etcd: LocalEtcd) -> None:
    before = set(threading.enumerate())
    transport = reached.transport()
    reached.finish(reached.key(), Command("true\n"), transport=transport)
    if "port_forward" in transport.capabilities:
        with transport.port_forward("n1", etcd.members[0].client_port):
            pass
    transport.close()
    transport.close()
    ours = [thread for thread in set(threading.enumerate()) - before if "process_request" not in thread.name]
    for thread in ours:
        thread.join(5)
    assert [thread.name for thread in ours if thread.is_alive()] == []
