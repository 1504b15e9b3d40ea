"""A static pod operator: creates a revision whenever its inputs change, and rolls it out one host at a time."""

import hashlib
import json
import time

from doubles.oc.client import Api
from doubles.oc.failures import ApiStatusError
from doubles.openshift.cluster import OpenShiftCluster
from doubles.openshift.layout import revision_files
from doubles.openshift.operator_support import Knobs, ensure, is_ready, master_readiness, set_operator, set_status
from doubles.openshift.seed import OPERATOR_RESOURCES, Object, condition, require_kind

# An operator with nothing to do watches only its own resource, and checks everything else this often.
RESYNC_S = 2.5


class StaticPodOperator:
    """The operator. A revision's inputs are stored in a ConfigMap, so that a restore rolls them back too."""

    def __init__(self, component: str, cluster: OpenShiftCluster, knobs: Knobs) -> None:
        self.component, self.cluster, self.knobs = component, cluster, knobs
        self.kind, self.namespace = require_kind(OPERATOR_RESOURCES[component]), f"openshift-{component}"
        self._step_started: dict[tuple[str, int], float] = {}
        self._last_synced: Object = {}
        self._resync_at = 0.0
        self.busy = False

    def sync(self, api: Api) -> None:
        value = api.get(self.kind, "", "cluster")
        if value != self._last_synced or time.monotonic() >= self._resync_at:
            self.busy = self.reconcile(api, value)
            self._last_synced, self._resync_at = value, time.monotonic() + (0 if self.busy else RESYNC_S)

    def reconcile(self, api: Api, value: Object) -> bool:
        """Take the next step towards the desired state. Return whether more steps follow."""
        status, nodes = value.get("status") or {}, master_readiness(api)
        latest = int(status.get("latestAvailableRevision", 0))
        current = {each["nodeName"]: int(each.get("currentRevision", 0)) for each in status.get("nodeStatuses", [])}
        current = {name: current.get(name, 0) for name in nodes}
        inputs = self.inputs(api, value, nodes)
        blocked = self.blocked_reason(api, value)
        stored = self._stored_inputs(api, latest)
        rolling = any(each != latest for each in current.values())
        if stored is None:  # the seed's revision was not forced, even if a patch has come before this first sync
            stored = inputs | {"reason": ""}
            self._store_inputs(api, latest, stored)
        if stored != inputs and not blocked and (not rolling or stored["reason"] != inputs["reason"]):
            latest += 1
            self._store_inputs(api, latest, inputs)
        self._roll_out(api, nodes, current, latest, inputs["reason"])
        self._report(api, value, current, latest, blocked if stored and stored != inputs else "")
        return any(ready and current[name] != latest for name, ready in nodes.items())

    def inputs(self, api: Api, value: Object, nodes: dict[str, bool]) -> dict[str, str]:  # noqa: ARG002
        """Return the inputs whose change requires a new revision."""
        return {"reason": str((value.get("spec") or {}).get("forceRedeploymentReason") or "")}

    def blocked_reason(self, api: Api, value: Object) -> str:  # noqa: ARG002
        """Return why no revision may start now, or ""."""
        return ""

    def is_healthy_on(self, name: str) -> bool:  # noqa: ARG002
        """Return whether the component works on this host, in addition to its pod being ready."""
        return True

    def _stored_inputs(self, api: Api, number: int) -> dict[str, str] | None:
        try:
            config_map = api.get(require_kind("configmap"), self.namespace, f"revision-status-{number}")
        except ApiStatusError as error:
            if error.reason != "NotFound":
                raise
            return None
        return dict(config_map.get("data") or {})

    def _store_inputs(self, api: Api, number: int, inputs: dict[str, str]) -> None:
        metadata = {"name": f"revision-status-{number}"}
        ensure(api, require_kind("configmap"), self.namespace, {"metadata": metadata})
        api.patch(require_kind("configmap"), self.namespace, metadata["name"], {"data": inputs})

    def _roll_out(self, api: Api, nodes: dict[str, bool], current: dict[str, int], latest: int, reason: str) -> None:
        """Advance the rollout on the next ready host. Hosts that are not ready are skipped until they are."""
        if self.component in self.knobs.stuck:
            return
        for name, ready in nodes.items():
            if current[name] == latest or not ready or name not in {node.name for node in self.cluster.nodes}:
                continue
            since = self._step_started.setdefault((name, latest), time.monotonic())
            if time.monotonic() - since < self.knobs.step_delay_s:
                return
            if not self._is_installed(name, latest, reason):
                self.cluster.install(self.cluster.node(name), self.component, latest, reason)
            elif self._is_serving(api, name, latest) and self.is_healthy_on(name):
                current[name] = latest
            return

    def _is_installed(self, name: str, number: int, reason: str) -> bool:
        node, cluster = self.cluster.node(name), self.cluster
        _, wanted = revision_files(
            cluster.release, cluster.signers, self.component, number, node.host, cluster.hosts, reason
        )
        return node.manifest(self.component) == wanted

    def _is_serving(self, api: Api, name: str, number: int) -> bool:
        try:
            pod = api.get(require_kind("pod"), self.namespace, f"{self.component}-{name}")
        except ApiStatusError as error:
            if error.reason != "NotFound":
                raise
            return False
        return pod["metadata"].get("labels", {}).get("revision") == str(number) and is_ready(pod)

    def _report(self, api: Api, value: Object, current: dict[str, int], latest: int, blocked: str) -> None:
        counts = {number: list(current.values()).count(number) for number in sorted(set(current.values()))}
        message = "; ".join(f"{count} nodes are at revision {number}" for number, count in counts.items())
        rolling = set(counts) != {latest} or self.component in self.knobs.stuck
        if rolling and latest not in counts:
            message += f"; 0 nodes have achieved new revision {latest}"
        progressing = condition("NodeInstallerProgressing", "False", "AllNodesAtLatestRevision", message)
        if rolling:
            progressing = condition("NodeInstallerProgressing", "True", "", message) | {"reason": ""}
        statuses = [
            {"nodeName": name, "currentRevision": number, **({"targetRevision": latest} if number != latest else {})}
            for name, number in current.items()
        ]
        observed = {"observedGeneration": value["metadata"].get("generation", 1)}
        set_status(
            api, self.kind, "cluster", [progressing], latestAvailableRevision=latest, nodeStatuses=statuses, **observed
        )
        set_operator(api, self.component, self.knobs, progressing=message if rolling else "", degraded=blocked)


def digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]
