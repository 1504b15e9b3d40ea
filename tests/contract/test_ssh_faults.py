"""SSH failures: keys, hosts, jump hosts, sudo and broken connections."""

import logging
import re
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import paramiko
import pytest

from builders.node import Node, Sudo, node_behind_jump_host
from builders.ssh_keys import client_key, host_key, other_key
from builders.tcp_proxy import tcp_proxy
from builders.transport_targets import HOLD, SHORT_DEADLINES, over_ssh, ssh_spec
from builders.waiting import wait_for
from holdfast.adapters.transports.base import connect_in_parallel
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.adapters.transports.steps import STEPS_DIR
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.cluster import SshTransport
from holdfast.models.command import Command, CommandResult
from holdfast_emulator.etcd_member import free_port

TRUE = Command("true\n")
COUNT = Command("echo started >>/count; wc -l </count\n")


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Node, Node]]:
    with node_behind_jump_host(tmp_path_factory.mktemp("nodes")) as started:
        yield started


@pytest.fixture
def node(machines: tuple[Node, Node]) -> Iterator[Node]:
    yield machines[0]
    machines[0].set_sudo("nopasswd")
    machines[0].run("sh", "-c", "rm -rf /count /go /var/lib/holdfast /tmp/* /home/core/.ssh/rc")


@pytest.fixture
def jump(machines: tuple[Node, Node]) -> Node:
    return machines[1]


def with_fields(spec: SshTransport, *, jump: bool = False, **fields: Any) -> SshTransport:
    """Return the spec with these fields of the node, or of the jump host, replaced."""
    value = spec.model_dump()
    (value["jump"] if jump else value["nodes"][0]).update(fields)
    return SshTransport.model_validate(value)


def run_to_end(transport: SshNodes, key: str, command: Command) -> CommandResult:
    def poll() -> CommandResult | None:
        response = transport.run("n1", key, command)
        return response if isinstance(response, CommandResult) else None

    return wait_for(poll, f"step {key} to finish")


def run_error(spec: SshTransport, deadlines: SshDeadlines = SHORT_DEADLINES) -> HoldfastError:
    transport = over_ssh(spec, deadlines)
    try:
        return error_of(lambda: transport.run("n1", "refused", TRUE))
    finally:
        transport.close()


def error_of(call: Callable[[], object]) -> HoldfastError:
    with pytest.raises(HoldfastError) as error:
        call()
    return error.value


def test_an_unpinned_host_is_refused_with_its_fingerprint(node: Node) -> None:
    error = run_error(with_fields(ssh_spec(node), host_keys=()))
    assert (type(error), error.code) == (PermanentError, "ssh_host_key_unknown")
    assert node.fingerprints[0] in error.message
    line = re.search(r"host_keys: \[\"(.*)\"\]", error.hint)
    assert line
    file = re.search(r": (ssh-keygen -lf \S+)\. ", error.hint)
    assert file
    assert line[1] in node.run(*file[1].split())
    over_ssh(with_fields(ssh_spec(node), host_keys=(line[1],))).close()


def test_host_with_a_changed_key_is_refused_before_the_user_name_is_sent(
    node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    log = node.path("/var/log/sshd.log")
    before = log.read_text()
    expected = host_key("ed25519").fingerprint
    error = run_error(with_fields(ssh_spec(node), host_keys=(expected,)))
    assert (type(error), error.code) == (PermanentError, "ssh_host_key_changed")
    assert node.fingerprints[0] in error.message
    assert "man-in-the-middle" in error.hint
    assert "core" not in log.read_text().removeprefix(before)
    assert warnings_in(caplog) == []
    assert isinstance(error.__cause__, paramiko.SSHException)


@pytest.mark.parametrize("pinned", ["ed25519", "ecdsa", "rsa"])
def test_a_host_with_several_keys_may_be_pinned_by_any_of_them(tmp_path: Path, pinned: str) -> None:
    with Node(tmp_path, "n1", host_keys=("ed25519", "ecdsa", "rsa")) as node:
        (key,) = (item for item in node.host_keys if item.kind == pinned)
        transport = over_ssh(with_fields(ssh_spec(node), host_keys=(key.fingerprint,)))
        assert run_to_end(transport, "pinned", COUNT).stdout == "1\n"
        transport.close()
        error = run_error(with_fields(ssh_spec(node), host_keys=(host_key("rsa").fingerprint,)))
        assert error.code == "ssh_host_key_changed"
        assert [item for item in node.fingerprints if item not in error.message] == []


@pytest.mark.parametrize(
    ("option", "algorithm"),
    [
        ("KexAlgorithms", "sntrup761x25519-sha512@openssh.com"),
        ("Ciphers", "chacha20-poly1305@openssh.com"),
        ("MACs", "umac-128@openssh.com"),
    ],
)
def test_host_without_a_common_algorithm_is_refused_with_both_lists(
    node: Node, option: str, algorithm: str, caplog: pytest.LogCaptureFixture
) -> None:
    configuration = node.path("/etc/ssh/sshd_config")
    before = configuration.read_text()
    try:
        reconfigure(node, f"{option} {algorithm}\n{before}")
        error = run_error(ssh_spec(node))
    finally:
        reconfigure(node, before)
    assert (type(error), error.code) == (PermanentError, "ssh_algorithms_unmatched")
    assert f"the host offers {algorithm}" in error.message
    assert "Holdfast offers" in error.message
    assert option in error.hint
    assert warnings_in(caplog) == []


def reconfigure(node: Node, configuration: str) -> None:
    node.path("/etc/ssh/sshd_config").write_text(configuration)
    log = node.path("/var/log/sshd.log")
    listening = log.read_text().count("Server listening")
    node.run("sh", "-c", "kill -HUP $(pgrep -o -x sshd)")
    wait_for(lambda: log.read_text().count("Server listening") > listening, "sshd to listen again")


def warnings_in(caplog: pytest.LogCaptureFixture) -> list[str]:
    """Return the warnings that a terminal or a Lambda log would show next to the error."""
    return [item.getMessage() for item in caplog.records if item.levelno >= logging.WARNING]


def test_unauthorized_client_key_is_rejected(node: Node) -> None:
    transport = SshNodes(ssh_spec(node), other_key(), client_key(), deadlines=SHORT_DEADLINES)
    error = error_of(lambda: transport.run("n1", "refused", TRUE))
    assert (type(error), error.code) == (PermanentError, "ssh_key_rejected")
    assert "~core/.ssh/authorized_keys" in error.hint
    transport.close()


@pytest.mark.parametrize("kind", ["ecdsa", "rsa"])
def test_ecdsa_and_rsa_client_keys_work(node: Node, kind: str) -> None:
    key = host_key(kind)
    authorized_keys = node.path("/home/core/.ssh/authorized_keys")
    before = authorized_keys.read_text()
    authorized_keys.write_text(f"{before}{key.public}\n")
    secret = client_key().model_validate({"private_key": key.private})
    transport = SshNodes(ssh_spec(node), secret, secret, deadlines=SHORT_DEADLINES)
    assert run_to_end(transport, f"by-{kind}", TRUE).exit_code == 0
    transport.close()
    authorized_keys.write_text(before)


def test_a_node_that_is_down_is_unreachable_directly_and_behind_the_jump_host(node: Node, jump: Node) -> None:
    for spec, fragment in ((ssh_spec(node), "refused"), (ssh_spec(node, jump), "the jump host could not connect")):
        error = run_error(with_fields(spec, port=free_port()))
        assert (type(error), error.code) == (TransientError, "node_unreachable")
        assert error.message.startswith("n1: ")
        assert fragment in error.message


def test_unresolvable_host_name_is_unreachable(node: Node) -> None:
    assert run_error(with_fields(ssh_spec(node), host="n1.invalid")).code == "node_unreachable"


def test_a_jump_host_that_is_down_is_named(node: Node, jump: Node) -> None:
    error = run_error(with_fields(ssh_spec(node, jump), jump=True, port=free_port()))
    assert (type(error), error.code) == (TransientError, "ssh_jump_unreachable")
    assert "jump host 127.0.0.1" in error.message


def test_a_jump_host_whose_key_changed_is_named(node: Node, jump: Node) -> None:
    error = run_error(with_fields(ssh_spec(node, jump), jump=True, host_keys=node.fingerprints))
    assert error.code == "ssh_host_key_changed"
    assert "jump host 127.0.0.1" in error.message
    assert jump.fingerprints[0] in error.message


def test_jump_host_uses_its_own_client_key(node: Node, jump: Node) -> None:
    transport = SshNodes(ssh_spec(node, jump), client_key(), other_key(), deadlines=SHORT_DEADLINES)
    error = error_of(lambda: transport.run("n1", "refused", TRUE))
    assert error.code == "ssh_key_rejected"
    assert "jump host" in error.message
    transport.close()


def test_jump_host_that_forbids_forwarding_is_reported_with_the_setting_to_change(node: Node, tmp_path: Path) -> None:
    forbidding = Node(tmp_path, "jump")
    config = forbidding.path("/etc/ssh/sshd_config")
    config.write_text(config.read_text().replace("AllowTcpForwarding local", "AllowTcpForwarding no"))
    with forbidding:
        error = run_error(ssh_spec(node, forbidding))
    assert (type(error), error.code) == (PermanentError, "ssh_jump_forbids")
    assert "AllowTcpForwarding" in error.hint


@pytest.mark.parametrize("sudo", ["password", "none", "requiretty"])
def test_sudo_refusal_is_reported_with_sudoers_lines_that_fix_it(node: Node, sudo: Sudo) -> None:
    node.set_sudo(sudo)
    transport = over_ssh(ssh_spec(node))

    def stream() -> None:
        with transport.stream("n1", ("true",)) as blobs:
            list(blobs)

    calls: tuple[Callable[[], object], ...] = (
        lambda: transport.run("n1", f"sudo-{sudo}", TRUE),
        lambda: transport.upload_file("n1", "/tmp/x", b"x"),
        lambda: transport.fetch_file("n1", "/etc/shadow"),
        stream,
    )
    errors = [error_of(call) for call in calls]
    assert [(type(error), error.code) for error in errors] == [(PermanentError, "node_sudo_refused")] * len(calls)
    lines = re.findall(r"`([^`]+)`", errors[0].hint)
    node.write("/etc/sudoers", f"Defaults requiretty\nroot ALL=(ALL:ALL) ALL\n{'\n'.join(lines)}\n", mode=0o440)
    assert run_to_end(transport, f"sudo-{sudo}", TRUE).exit_code == 0
    transport.upload_file("n1", "/tmp/x", b"x")
    assert transport.fetch_file("n1", "/etc/shadow")
    transport.close()


def test_documented_sudoers_lines_are_sufficient(node: Node) -> None:
    document = (Path(__file__).parents[2] / "docs/reference/transports.md").read_text()
    lines = re.search(r"```\n(Defaults:holdfast .*?)```", document, re.DOTALL)
    assert lines
    node.write("/etc/sudoers", f"Defaults requiretty\n{lines[1].replace('holdfast', 'core')}", mode=0o440)
    transport = over_ssh(ssh_spec(node))
    assert run_to_end(transport, "documented", Command("id -u\n")).stdout == "0\n"
    transport.close()


def test_root_needs_no_sudo(node: Node) -> None:
    node.set_sudo("none")
    transport = over_ssh(ssh_spec(node, user="root"))
    assert run_to_end(transport, "as-root", Command("id -u\n")).stdout == "0\n"
    transport.close()


def test_login_script_output_does_not_pollute_results_files_or_streams(node: Node) -> None:
    node.write("/home/core/.ssh/rc", 'echo "Welcome to n1!"; echo "{\\"holdfast\\":1}"; echo careful >&2\n')
    transport = over_ssh(ssh_spec(node))
    assert run_to_end(transport, "noise", Command("echo said\n")).stdout == "said\n"
    transport.upload_file("n1", "/tmp/noise", b"abc")
    assert transport.fetch_file("n1", "/tmp/noise", limit=3) == b"abc"
    with transport.stream("n1", ("cat", "/tmp/noise")) as blobs:
        assert b"".join(blobs) == b"abc"
    assert error_of(lambda: transport.fetch_file("n1", "/tmp/none")).code == "node_file_missing"
    transport.close()


def test_nologin_shell_is_reported_as_unreadable_output(node: Node) -> None:
    node.run("sed", "-i", "s|^core:\\(.*\\):/bin/sh|core:\\1:/usr/sbin/nologin|", "/etc/passwd")
    error = run_error(ssh_spec(node))
    node.run("sed", "-i", "s|^core:\\(.*\\):/usr/sbin/nologin|core:\\1:/bin/sh|", "/etc/passwd")
    assert (type(error), error.code) == (PermanentError, "node_output_unreadable")


def test_command_that_exits_without_reading_its_input_is_not_a_broken_connection(node: Node) -> None:
    transport, more_than_the_window = over_ssh(ssh_spec(node), SHORT_DEADLINES), bytes(8 << 20)
    try:
        assert transport.communicate("n1", ("sh", "-c", "exit 3"), more_than_the_window, limit=10)[0] == 3
    finally:
        transport.close()


def test_server_that_never_sends_a_banner_is_unreachable(node: Node) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        spec = with_fields(ssh_spec(node), port=silent.getsockname()[1])
        error = run_error(spec, SshDeadlines(connect_s=1, handshake_s=1, exchange_s=1))
    assert (type(error), error.code) == (TransientError, "node_unreachable")


def test_port_that_speaks_another_protocol_is_unreachable(node: Node) -> None:
    def respond_with_http(server: socket.socket) -> bytes:
        connection, _ = server.accept()
        with connection:
            greeting = connection.recv(1024)
            connection.sendall(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n")
        return greeting

    with socket.create_server(("127.0.0.1", 0)) as other, ThreadPoolExecutor() as pool:
        other.settimeout(30)
        received = pool.submit(respond_with_http, other)
        error = run_error(with_fields(ssh_spec(node), port=other.getsockname()[1]))
    assert received.result().startswith(b"SSH-2.0-")
    assert (type(error), error.code) == (TransientError, "node_unreachable")


def test_connection_that_broke_between_polls_is_reopened(node: Node) -> None:
    with tcp_proxy(node.ssh_port) as proxy:
        transport = over_ssh(with_fields(ssh_spec(node), port=proxy.port))
        assert run_to_end(transport, "anew", COUNT).stdout == "1\n"
        proxy.cut()
        assert run_to_end(transport, "anew", COUNT).stdout == "1\n"
        assert proxy.connections == 2
        transport.close()


def test_connection_lost_while_sending_a_step_leaves_at_most_one_step(node: Node) -> None:
    with tcp_proxy(node.ssh_port) as proxy:
        for sent in (2500, 4000, 5500, 7000):
            key = f"broken-{sent}"
            transport = over_ssh(with_fields(ssh_spec(node), port=proxy.port))
            proxy.cut_after = sent
            error = error_of(lambda using=transport, key=key: using.run("n1", key, COUNT))  # type: ignore[misc]
            assert (type(error), error.code) == (TransientError, "node_unreachable")
            transport.close()
            node.run("rm", "-f", "/count")
            again = over_ssh(ssh_spec(node))
            assert run_to_end(again, key, COUNT).stdout == "1\n"
            again.close()


def test_connection_lost_during_the_login_is_no_rejected_key(node: Node) -> None:
    with tcp_proxy(node.ssh_port) as proxy:
        for sent in range(1000, 2500, 150):
            transport, proxy.cut_after = over_ssh(with_fields(ssh_spec(node), port=proxy.port)), sent
            with pytest.raises(TransientError):
                transport.run("n1", "login", TRUE)
            transport.close()


def test_connection_lost_during_an_upload_keeps_the_old_file(node: Node) -> None:
    with tcp_proxy(node.ssh_port) as proxy:
        direct = over_ssh(ssh_spec(node))
        direct.upload_file("n1", "/tmp/kept", b"old")
        transport = over_ssh(with_fields(ssh_spec(node), port=proxy.port))
        proxy.cut_after = 200_000
        error = error_of(lambda: transport.upload_file("n1", "/tmp/kept", b"n" * (1 << 20)))
        assert (type(error), error.code) == (TransientError, "node_unreachable")
        wait_for(
            lambda: list(node.path("/tmp").iterdir()) == [node.path("/tmp/kept")], "the partial file to be removed"
        )
        assert direct.fetch_file("n1", "/tmp/kept") == b"old"
        for item in (transport, direct):
            item.close()


def test_connection_lost_during_a_stream_is_an_error_and_not_a_short_stream(node: Node) -> None:
    with tcp_proxy(node.ssh_port) as proxy:
        transport = over_ssh(with_fields(ssh_spec(node), port=proxy.port))

        def read() -> None:
            with transport.stream("n1", ("yes",)) as blobs:
                for _ in blobs:
                    proxy.cut()

        error = error_of(read)
        assert (type(error), error.code) == (TransientError, "node_unreachable")
        wait_for(lambda: "yes" not in node.command_lines(), "the program to exit")
        transport.close()


def test_step_is_lost_if_the_node_reboots_between_polls(node: Node) -> None:
    transport, command = over_ssh(ssh_spec(node)), Command(f"{HOLD}echo done\n")
    transport.run("n1", "reboot", command)
    wait_for(node.path(f"{STEPS_DIR}/reboot/out").exists, "the step's script")
    node.reboot()
    assert error_of(lambda: run_to_end(transport, "reboot", command)).code == "node_step_lost"
    node.write("/go", "")
    assert run_to_end(transport, "reboot", command).stdout == "done\n"
    transport.close()


def test_cancel_ignores_an_unreachable_node_but_reports_a_sudo_refusal(node: Node) -> None:
    transport = over_ssh(with_fields(ssh_spec(node), port=free_port()))
    transport.cancel("n1", "k")
    transport.close()
    node.set_sudo("none")
    transport = over_ssh(ssh_spec(node))
    assert error_of(lambda: transport.cancel("n1", "k")).code == "node_sudo_refused"
    transport.close()


@pytest.mark.parametrize("has_jump_host", [False, True])
def test_silent_nodes_time_out_together_and_do_not_affect_the_others(
    node: Node, jump: Node, has_jump_host: bool
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        spec = ssh_spec(node, jump) if has_jump_host else ssh_spec(node)
        hung = [
            spec.nodes[0].model_copy(update={"name": f"hung{n}", "port": silent.getsockname()[1]}) for n in range(8)
        ]
        deadlines = SshDeadlines(connect_s=3.0, handshake_s=3.0)
        transport = SshNodes(
            spec.model_copy(update={"nodes": (*hung, *spec.nodes)}), client_key(), client_key(), deadlines=deadlines
        )
        started = time.monotonic()
        with closing(transport):
            connect_in_parallel(transport, transport.nodes)
            for each in hung:
                with pytest.raises(TransientError, match=each.name):
                    transport.run(each.name, "step", TRUE)
            assert time.monotonic() - started < 8 * 3
            assert run_to_end(transport, "step", TRUE).exit_code == 0
