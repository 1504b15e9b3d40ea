"""Reach nodes through the Kubernetes API, using either a privileged pod per step or exec in the etcd containers."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property

from holdfast.adapters.transports.base import Capability, Duplex, Running
from holdfast.adapters.transports.failures import unknown_node, unsupported_operation
from holdfast.adapters.transports.kubernetes import root
from holdfast.adapters.transports.kubernetes.client import KubernetesApi, Object
from holdfast.adapters.transports.kubernetes.exec import STDOUT, Container, execute, start_execution
from holdfast.adapters.transports.kubernetes.node_pod import (
    LABEL,
    belongs_to_step,
    is_overdue,
    node_pod,
    pod_name,
    state_of,
)
from holdfast.adapters.transports.kubernetes.pods import control_plane_nodes, etcd_pod_on, is_ready
from holdfast.adapters.transports.kubernetes.port_forward import port_forward
from holdfast.adapters.transports.remote_files import command_failed
from holdfast.adapters.transports.steps import STEPS_DIR, cancel_script, read_step, start_script
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.cluster import KubernetesTransport
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command, CommandResult
from holdfast.models.credentials import KubernetesAccess

# A pod outlives its step's timeout by this much, so that the result can still be read.
_GRACE_S = 600
# Lifetime of a pod for files, streams and port-forwards. The pod must start within _START_TIMEOUT_S.
_HELPER_LIFETIME_S = 900
_START_TIMEOUT_S = 60.0
_POLL_TIMEOUT_S = 30.0
_BASE_CAPABILITIES: frozenset[Capability] = frozenset({"run", "upload_file", "fetch_file", "stream", "port_forward"})


class KubernetesNodes:
    """The Transport through the API server.

    Each step has its own pod, which is deleted when the step ends or is cancelled. If the pod dies, the step fails with
    `node_step_lost`. `run` returns Running while the pod starts.

    The other methods wait for their pod: files and port-forwards share one pod per node until `close`, and each stream
    has its own. With `via: pod`, all commands run in these pods, and none in etcd's containers.
    """

    def __init__(
        self,
        transport: KubernetesTransport,
        access: KubernetesAccess,
        *,
        steps: str = STEPS_DIR,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self._api = KubernetesApi(access)
        self._namespace = transport.namespace
        self._image = transport.image
        self._steps = steps
        self._now = now
        self._allows_etcd_exec = transport.via != "pod"
        self._shared_pods: dict[str, Container] = {}

    @property
    def capabilities(self) -> frozenset[Capability]:
        return _BASE_CAPABILITIES | {"exec"} if self._allows_etcd_exec else _BASE_CAPABILITIES

    @cached_property
    def nodes(self) -> tuple[str, ...]:
        """The control-plane nodes. If etcd is external, these nodes run no etcd pod."""
        return control_plane_nodes(self._api)

    def run(
        self,
        node: str,
        key: str,
        command: Command,
        handle: str = "",  # noqa: ARG002 # the pod's name, which is derived from the node and key
    ) -> Running | CommandResult:
        self._require_node(node)
        name = pod_name(node, key)
        pod = self._api.pod(self._namespace, name)
        if pod is None:
            self._create_pod(node, key, command.timeout_s + _GRACE_S)
            return Running(handle=name)
        with self._deleted_on_failure(pod):
            state = state_of(pod, self._now())
        if state == "waiting":
            return Running(handle=name)
        if state == "ended":
            # The next poll creates a new pod, which reports the step as lost and cleans up its directory.
            self._delete(pod)
            return Running(handle=name)
        script = start_script(key, command, steps=self._steps)
        try:
            output = root.run_step_script(self._api, self._container(name), script, _POLL_TIMEOUT_S)
        except HoldfastError:
            if not self._is_gone(pod):
                raise
            return Running(handle=name)  # a concurrent poll deleted the pod; the next poll creates a new one
        with self._deleted_on_failure(pod):
            outcome = read_step(node, output)
        if isinstance(outcome, Running):
            return replace(outcome, handle=name)
        self._delete(pod)
        return outcome

    def cancel(self, node: str, key: str) -> None:
        """Cancel the step. If its pod is gone, the step has already stopped, and a later step removes its files."""
        try:
            self._require_node(node)
            for pod in self._api.pods(self._namespace, labels=LABEL):
                if belongs_to_step(pod, node, key):
                    self._cancel_in(pod, key)
        except TransientError:
            return  # best effort for an unreachable node; the pod's deadline stops it

    def _cancel_in(self, pod: Object, key: str) -> None:
        try:
            if state_of(pod, self._now()) == "ready":
                script = cancel_script(key, steps=self._steps)
                root.run_step_script(self._api, self._container(pod["metadata"]["name"]), script, _POLL_TIMEOUT_S)
        finally:
            self._delete(pod)

    def upload_file(self, node: str, path: str, data: bytes, *, mode: int = 0o600) -> None:
        root.write_file(self._api, self._shared_pod(node), node, path, data, mode)

    def fetch_file(self, node: str, path: str, *, limit: int = 1 << 20) -> bytes:
        return root.read_file(self._api, self._shared_pod(node), node, path, limit)

    @contextmanager
    def stream(self, node: str, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        self._require_node(node)
        # Use a dedicated pod: deleting it is the only way to stop a program that writes nothing.
        pod = self._start_pod(node)
        try:
            with start_execution(
                self._api, pod, root.chrooted(argv), stdin=False, timeout_s=_HELPER_LIFETIME_S
            ) as execution:

                def chunks() -> Iterator[bytes]:
                    stderr = b""
                    for channel, data in execution.messages():
                        if channel == STDOUT:
                            yield data
                        else:
                            stderr = (stderr + data)[-STDERR_LIMIT:]
                    if execution.exit_code != 0:
                        raise command_failed(node, argv[0], execution.exit_code, stderr)

                yield chunks()
        finally:
            self._api.delete_pod(pod.namespace, pod.pod)

    @contextmanager
    def attach(self, node: str, key: str, script: str, timeout_s: float) -> Iterator[Duplex]:
        """Implement `Attachable` (adapters/transports/relay.py), in the pod that runs the step."""
        argv = root.script_argv(script, f"{self._steps}/{key}")
        with start_execution(self._api, self._step_pod(node, key), argv, stdin=True, timeout_s=timeout_s) as execution:
            output = (data for channel, data in execution.messages() if channel == STDOUT)

            def send(data: bytes) -> None:
                execution.restart_timeout()
                execution.send(data)

            def receive() -> bytes:
                execution.restart_timeout()
                return next(output, b"")

            yield Duplex(send, receive)

    def _step_pod(self, node: str, key: str) -> Container:
        return self._container(pod_name(node, key))

    @contextmanager
    def port_forward(self, node: str, port: int, *, host: str = "127.0.0.1") -> Iterator[tuple[str, int]]:
        """Forward a port through the pod, which uses the host network."""
        del host
        pod = self._shared_pod(node)
        with port_forward(self._api, pod.namespace, pod.pod, port) as listener:
            yield listener

    def exec(self, node: str, argv: tuple[str, ...], *, timeout_s: float = 30.0) -> CommandResult:
        if not self._allows_etcd_exec:
            raise unsupported_operation("kubernetes with `via: pod`", "run programs in etcd's containers")
        self._require_node(node)
        container = etcd_pod_on(self._api, node).container
        output = execute(self._api, container, argv, limit=STDOUT_LIMIT, timeout_s=timeout_s)
        return CommandResult(
            exit_code=output.exit_code,
            stdout=output.stdout.decode(errors="replace"),
            stderr=output.stderr[-STDERR_LIMIT:].decode(errors="replace").rstrip("\n"),
            truncated=output.truncated,
        )

    def close(self) -> None:
        """Delete the shared pods and close the client. If a deletion fails, the pod's deadline stops it."""
        pods, self._shared_pods = self._shared_pods, {}
        for pod in pods.values():
            with suppress(HoldfastError):
                self._api.delete_pod(pod.namespace, pod.pod)
        self._api.close()

    def _create_pod(self, node: str, key: str, lifetime_s: int) -> None:
        resource = self._api.node(node)
        if resource is None or not is_ready(resource):
            raise TransientError(
                "node_unreachable",
                f"{node}: the API server reports the node as {'missing' if resource is None else 'not ready'}",
                hint="Check the node's kubelet; no pod can start without it.",
            )
        self._sweep()
        body = node_pod(node, key, self._image, now=self._now(), lifetime_s=lifetime_s)
        self._api.create_pod(self._namespace, body)

    def _sweep(self) -> None:
        """Delete pods left behind by crashed runs. They are past their deadline, unlike the pods of active runs."""
        for pod in self._api.pods(self._namespace, labels=LABEL):
            if is_overdue(pod, self._now()):
                self._delete(pod)

    def _shared_pod(self, node: str) -> Container:
        self._require_node(node)
        if node not in self._shared_pods:
            self._shared_pods[node] = self._start_pod(node)
        return self._shared_pods[node]

    def _start_pod(self, node: str) -> Container:
        """Create a pod for this process and wait until it runs. Raises TransientError `kubernetes_pod_pending`."""
        key = os.urandom(8).hex()
        self._create_pod(node, key, _HELPER_LIFETIME_S)
        return self._await_pod(node, pod_name(node, key))

    def _await_pod(self, node: str, name: str) -> Container:
        deadline = time.monotonic() + _START_TIMEOUT_S
        while time.monotonic() < deadline:
            pod = self._api.pod(self._namespace, name)
            if pod is None:
                break
            with self._deleted_on_failure(pod):
                if state_of(pod, self._now()) == "ready":
                    return self._container(name)
            time.sleep(0.25)
        self._api.delete_pod(self._namespace, name)
        raise TransientError(
            "kubernetes_pod_pending",
            f"the pod {self._namespace}/{name} on {node} did not start within {_START_TIMEOUT_S:g} s",
            hint="Check the node's kubelet, and whether the image pull is slow.",
        )

    @contextmanager
    def _deleted_on_failure(self, pod: Object) -> Iterator[None]:
        try:
            yield
        except HoldfastError:
            with suppress(HoldfastError):  # report the first error; the deadline stops the pod anyway
                self._delete(pod)
            raise

    def _delete(self, pod: Object) -> None:
        """Delete the pod by UID, because another caller may have created a new pod with the same name."""
        metadata = pod["metadata"]
        self._api.delete_pod(self._namespace, metadata["name"], uid=str(metadata.get("uid", "")))

    def _is_gone(self, pod: Object) -> bool:
        """Return whether this pod is deleted, replaced or terminating."""
        metadata = pod["metadata"]
        current = self._api.pod(self._namespace, metadata["name"])
        if current is None or current["metadata"].get("uid") != metadata.get("uid"):
            return True
        return bool(current["metadata"].get("deletionTimestamp"))

    def _container(self, name: str) -> Container:
        return Container(self._namespace, name)

    def _require_node(self, node: str) -> None:
        if node not in self.nodes:
            raise unknown_node(node, self.nodes)
