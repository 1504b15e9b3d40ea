"""Checks of the Kubernetes transport that tests run against both the double and a real cluster."""

import hashlib
from collections.abc import Callable

from pydantic import SecretStr

from builders.waiting import wait_for
from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.node_pod import LABEL, pod_name
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.errors import HoldfastError
from holdfast.models.command import Command, CommandResult

NAMESPACE = "kube-system"
SECRET_VALUE = "a value that nobody may see"


def every_member_returns_a_complete_snapshot(cluster: EtcdCluster) -> None:
    facts = cluster.facts()
    assert facts.failures == ()
    for status in facts.statuses:
        data = bytearray()
        with cluster.snapshot(status.endpoint) as blobs:
            for blob in blobs:
                data += blob
        assert len(data) % 512 == 32, status.endpoint
        assert hashlib.sha256(data[:-32]).digest() == data[-32:], status.endpoint


def run_to_completion(nodes: KubernetesNodes, node: str, key: str, command: Command) -> CommandResult:
    """Poll a step until it ends, as Step Functions does, and return its result."""
    handle = ""

    def poll() -> CommandResult | None:
        nonlocal handle
        result = nodes.run(node, key, command, handle)
        if isinstance(result, Running):
            handle = result.handle
            return None
        return result

    return wait_for(poll, f"the end of {key} on {node}")


def start_step(nodes: KubernetesNodes, node: str, key: str, command: Command) -> None:
    """Start a step and wait until its process is running."""
    wait_for(lambda: _is_up(nodes, node, key, command), f"the start of {key} on {node}")


def _is_up(nodes: KubernetesNodes, node: str, key: str, command: Command) -> bool:
    result = nodes.run(node, key, command)
    assert isinstance(result, Running), result
    return result.total > 0


def a_step_runs_as_root_and_its_pod_is_deleted(nodes: KubernetesNodes, api: KubernetesApi, node: str, key: str) -> None:
    script = '. ./secrets && rm -f ./secrets\nid -u; echo "$value"; echo ${#hush}; echo oh >&2; exit 3'
    command = Command(script, values={"value": "it's $HOME"}, secrets={"hush": SecretStr(SECRET_VALUE)})

    result = run_to_completion(nodes, node, key, command)

    assert (result.exit_code, result.stdout, result.stderr) == (3, f"0\nit's $HOME\n{len(SECRET_VALUE)}\n", "oh")
    wait_for_pod_deletion(api, node, key)


def a_cancelled_step_leaves_neither_process_nor_pod(
    nodes: KubernetesNodes, api: KubernetesApi, node: str, key: str
) -> None:
    command = Command("touch /tmp/$mark; echo 1 2 >progress; while sleep 1; do touch /tmp/$mark; done", {"mark": key})
    start_step(nodes, node, key, command)

    nodes.cancel(node, key)

    wait_for_pod_deletion(api, node, key)
    with nodes.stream(node, ("sh", "-c", f"rm -f /tmp/{key}; sleep 2; ls /tmp /var/lib/holdfast/steps")) as blobs:
        assert key.encode() not in b"".join(blobs)


def a_step_whose_pod_died_is_lost(nodes: KubernetesNodes, api: KubernetesApi, node: str, key: str) -> None:
    command = Command("echo 1 2 >progress; sleep 600")
    start_step(nodes, node, key, command)
    api.delete_pod(NAMESPACE, pod_name(node, key))

    assert error_of(lambda: run_to_completion(nodes, node, key, command)).code == "node_step_lost"
    wait_for_pod_deletion(api, node, key)


def files_come_back_byte_for_byte(nodes: KubernetesNodes, node: str, key: str) -> None:
    data = bytes(range(256)) * 2000
    nodes.upload_file(node, f"/tmp/{key}", data, mode=0o640)
    assert nodes.fetch_file(node, f"/tmp/{key}") == data
    nodes.upload_file(node, f"/tmp/{key}", b"")
    assert nodes.fetch_file(node, f"/tmp/{key}") == b""
    with nodes.stream(node, ("rm", f"/tmp/{key}")) as blobs:
        assert b"".join(blobs) == b""
    assert error_of(lambda: nodes.fetch_file(node, f"/tmp/{key}")).code == "node_file_missing"
    assert error_of(lambda: nodes.fetch_file(node, "/etc/passwd", limit=3)).code == "node_file_too_large"


def a_stream_reports_its_exit_code(nodes: KubernetesNodes, node: str) -> None:
    received = bytearray()

    def read() -> None:
        with nodes.stream(node, ("sh", "-c", "head -c 3000000 /dev/zero; echo oh >&2; exit 4")) as blobs:
            for blob in blobs:
                received.extend(blob)

    error = error_of(read)
    assert received == bytes(3_000_000)
    assert error.code == "node_command_failed"
    assert error.message.endswith("exit code 4: oh"), error.message


def holdfast_pods(api: KubernetesApi) -> list[str]:
    return [pod["metadata"]["name"] for pod in api.pods(NAMESPACE, labels=LABEL)]


def wait_for_pod_deletion(api: KubernetesApi, node: str, key: str) -> None:
    wait_for(lambda: api.pod(NAMESPACE, pod_name(node, key)) is None, f"the end of the pod of {key}")


def error_of(work: Callable[[], object]) -> HoldfastError:
    try:
        work()
    except HoldfastError as error:
        return error
    raise AssertionError("no error")
