"""The Machine API: a new Machine gets a host and a node, and deleting it removes both.

An active ControlPlaneMachineSet recreates a deleted Machine under a new name. Since 4.11, draining a control-plane
machine waits until its etcd member is removed [inf: through a hook owned by the etcd operator].
"""

from collections.abc import Callable

from doubles.oc.client import Api
from doubles.oc.failures import ApiStatusError
from doubles.openshift.cluster import OpenShiftCluster
from doubles.openshift.operator_support import Knobs, ensure, master_readiness, set_status
from doubles.openshift.seed import MACHINE_NAMESPACE, Object, machine, require_kind, running_status
from holdfast.errors import HoldfastError
from holdfast_emulator.machines.apiserver.kinds import Kind


class MachineApi:
    """The controller. `add_host` boots a new host and returns its name."""

    def __init__(self, cluster: OpenShiftCluster, knobs: Knobs, add_host: Callable[[], str]) -> None:
        self.cluster, self.knobs, self.add_host = cluster, knobs, add_host
        self._hosts: dict[str, str] = {}

    def sync(self, api: Api) -> None:
        for item in api.items(require_kind("machine"), MACHINE_NAMESPACE):
            if item["metadata"].get("deletionTimestamp"):
                self._remove(api, item)
            elif not item.get("status", {}).get("nodeRef"):
                self._provision(api, item)

    def _provision(self, api: Api, item: Object) -> None:
        name, kind = item["metadata"]["name"], require_kind("machine")
        if "machine-api" in self.knobs.stuck:
            return set_status(api, kind, name, namespace=MACHINE_NAMESPACE, phase="Provisioning")
        if name not in self._hosts:
            self._hosts[name] = self.add_host()
            provider = {"spec": {"providerID": f"aws:///eu-west-1a/i-{self._hosts[name]}"}}
            api.patch(kind, MACHINE_NAMESPACE, name, provider)
            set_status(api, kind, name, namespace=MACHINE_NAMESPACE, phase="Provisioned")
        if master_readiness(api).get(self._hosts[name]):
            set_status(
                api,
                kind,
                name,
                namespace=MACHINE_NAMESPACE,
                **running_status(self.cluster.node(self._hosts[name]).host),
            )
        return None

    def _remove(self, api: Api, item: Object) -> None:
        name = str((item.get("status", {}).get("nodeRef") or {}).get("name", ""))
        self._replace(api, item)
        if item["spec"].get("lifecycleHooks") and self._is_member(name):
            return
        self.cluster.remove_host(name)
        for kind, namespace, object_name in [(require_kind("node"), "", name), *self._pods(api, name)]:
            try:
                api.delete(kind, namespace, object_name)
            except ApiStatusError as error:
                if error.reason != "NotFound":
                    raise
        api.patch(
            require_kind("machine"), MACHINE_NAMESPACE, item["metadata"]["name"], {"metadata": {"finalizers": None}}
        )

    def _pods(self, api: Api, node: str) -> list[tuple[Kind, str, str]]:
        pods = [each for each in api.items(require_kind("pod")) if each.get("spec", {}).get("nodeName") == node]
        return [(require_kind("pod"), each["metadata"]["namespace"], each["metadata"]["name"]) for each in pods]

    def _replace(self, api: Api, item: Object) -> None:
        sets = api.items(require_kind("controlplanemachineset"), MACHINE_NAMESPACE)
        if any(each.get("spec", {}).get("state") == "Active" for each in sets):
            new = machine(self.cluster.release.version, f"{item['metadata']['name']}-new", None)
            ensure(api, require_kind("machine"), MACHINE_NAMESPACE, new)

    def _is_member(self, node: str) -> bool:
        try:
            return any(each.name == node for each in self.cluster.client().facts().members)
        except HoldfastError:
            return True
