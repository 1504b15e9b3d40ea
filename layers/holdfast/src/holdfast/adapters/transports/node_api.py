"""Requests to the API server from a control-plane node, with the node's own admin kubeconfig.

This needs neither a route to the API server nor SSH port forwarding, and the admin key never leaves the node.

On kubeadm, the client certificate is the one in `/etc/kubernetes/admin.conf`. If that is missing or rejected, Holdfast
tries `super-admin.conf`, and then `apiserver-kubelet-client.crt`, which had an administrator's permissions before
kubeadm 1.33.12, 1.34.8, 1.35.5 and 1.36.1. The choice is made on the node, for each request, and no key is sent to
Holdfast for it.
"""

from dataclasses import dataclass
from typing import Protocol

from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method, content_type, encode_body
from holdfast.adapters.transports.remote_files import stderr_tail
from holdfast.common.node_scripts import script
from holdfast.errors import HoldfastError, PermanentError, TransientError

_MAX_RESPONSE_BYTES = 128 << 20
_NO_KUBECONFIG, _NO_CURL = 110, 127  # exit codes of node_scripts/api_request.sh


class ProgramRunner(Protocol):
    """A transport that can feed a program's standard input and wait for its output."""

    def communicate(self, node: str, argv: tuple[str, ...], data: bytes, *, limit: int) -> tuple[int, bytes, bytes]:
        """Run a program as root. Return its exit code, up to `limit` bytes of stdout, and the end of stderr."""


@dataclass(frozen=True)
class NodeApi:
    """A `ClusterApi` that runs curl on `node`. Transport errors propagate."""

    runner: ProgramRunner
    node: str
    kubeconfig: str

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        text = script("credentials") + script("api_request")
        argv = ("/bin/sh", "-c", text, "sh", self.kubeconfig, method, path, content_type(method, body))
        data = encode_body(body) or b""
        exit_code, stdout, stderr = self.runner.communicate(self.node, argv, data, limit=_MAX_RESPONSE_BYTES)
        if exit_code:
            raise self._error(exit_code, stderr)
        content, _, status = stdout.rpartition(b"\n")
        if len(status) != 3 or not status.isdigit():
            raise PermanentError(
                "node_output_truncated",
                f"{self.node}: the API server's response was truncated after {len(stdout)} bytes",
                hint="Select fewer objects with --namespace or --kind.",
            )
        return ApiResponse.parse(int(status), content)

    def close(self) -> None:
        """Do nothing: the connection belongs to the transport."""

    def _error(self, exit_code: int, stderr: bytes) -> HoldfastError:
        if exit_code == _NO_KUBECONFIG:
            text = f"{self.node}: {self.kubeconfig} is missing, or has no embedded client certificate"
            return PermanentError("kubeconfig_missing", text, hint="Check that this is a control-plane node.")
        if exit_code == _NO_CURL:
            return PermanentError("node_command_failed", f"{self.node}: curl is not installed", hint="Install curl.")
        hint = "Check that the API server is running."
        return TransientError("kubernetes_unreachable", f"{self.node}: {stderr_tail(stderr)}", hint=hint)
