"""Reach a node through a pod that outlives the connection, for work that recurs too often to start a pod each time."""

from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.kubernetes import root
from holdfast.adapters.transports.kubernetes.exec import Container
from holdfast.adapters.transports.kubernetes.node_pod import pod_name, state_of
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.adapters.transports.steps import read_step, start_script
from holdfast.models.command import Command, CommandResult

# The kubelet stops a pod this long after its hour, so none keeps running once its work has been turned off.
_GRACE_S = 300
_POLL_TIMEOUT_S = 30.0


class StandingPodNodes(KubernetesNodes):
    """Every process uses the same pod on a node, a new one each hour. `close` leaves it running."""

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:  # noqa: ARG002
        script = start_script(key, command, steps=self._steps)
        return read_step(node, root.run_step_script(self._api, self._shared_pod(node), script, _POLL_TIMEOUT_S))

    def _step_pod(self, node: str, key: str) -> Container:  # noqa: ARG002
        return self._shared_pod(node)

    def _shared_pod(self, node: str) -> Container:
        self._require_node(node)
        now = self._now()
        key = f"capture-{now:%Y%m%dT%H}"
        name = pod_name(node, key)
        pod = self._api.pod(self._namespace, name)
        if pod is not None:
            with self._deleted_on_failure(pod):
                state = state_of(pod, now)
            if state != "ended":
                return self._container(name) if state == "ready" else self._await_pod(node, name)
            self._delete(pod)  # immediate, because none of its containers is running
        self._create_pod(node, key, 60 * (60 - now.minute) + _GRACE_S)
        return self._await_pod(node, name)
