"""Machines that join an OpenShift test cluster (openshift_scene.py): their Node objects and certificate requests.

Requests are created by impersonation, so that the API sets the requester. Approvals are counted on the control-plane
host by logging the arguments of its `oc`.
"""

import base64
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

from builders.csr_cluster import node_object
from builders.csrs import serving
from builders.openshift_scene import OpenShiftScene
from doubles.oc.client import Api
from doubles.openshift.seed import require_kind
from holdfast.models.csr import CsrNode

_LOG = "/var/log/approvals"
_OC = f"""#!/bin/sh
case " $* " in *" certificate approve "*) echo "$*" | sed 's/.* approve //' >>{_LOG} ;; esac
exec /usr/local/bin/oc.real "$@"
"""


class JoiningMachines:
    """Adds joining machines to a scene, and turns off the cluster's automatic approval."""

    def __init__(self, scene: OpenShiftScene) -> None:
        assert scene.operators
        scene.operators.knobs.auto_approve = False
        self.scene = scene
        (self.host,) = scene.cluster.nodes
        self.host.path("/usr/local/bin/oc").rename(self.host.path("/usr/local/bin/oc.real"))
        self.host.write("/usr/local/bin/oc", _OC, mode=0o755)

    @property
    def api(self) -> Api:
        assert self.scene.operators
        return self.scene.operators.api.ready_client()

    def clear(self, *nodes: CsrNode) -> None:
        """Delete all requests and logged approvals, and reset these nodes to the given state."""
        api = self.api
        for each in api.items(require_kind("csr")):
            api.delete(require_kind("csr"), "", each["metadata"]["name"])
        existing = {each["metadata"]["name"] for each in api.items(require_kind("node"))}
        for csr_node in nodes:
            value = node_object(csr_node)
            if csr_node.name not in existing:
                api.create(require_kind("node"), "", value)
            api.patch(require_kind("node"), "", csr_node.name, {"status": value["status"]}, "status")
        self.host.write(_LOG, "")

    def submit(self, *requests: dict[str, Any]) -> None:
        for request in requests:
            spec = request["spec"]
            groups = [group for group in spec["groups"] if group != "system:authenticated"]
            self.api.impersonate(spec["username"], *groups).create(require_kind("csr"), "", request)

    @property
    def approvals(self) -> list[list[str]]:
        """The request names of each approval command that ran on the host."""
        return [line.split() for line in self.host.path(_LOG).read_text().splitlines()]

    def approved(self) -> set[str]:
        """Return the names of the requests that the API reports as approved."""
        return {
            each["metadata"]["name"]
            for each in self.api.items(require_kind("csr"))
            if _conditions(each) == ["Approved"]
        }

    def certificate(self, name: str) -> bytes:
        """Return the signed certificate, or b"" if there is none yet."""
        status = self.api.get(require_kind("csr"), "", name).get("status", {})
        return base64.b64decode(status.get("certificate", ""))

    @contextmanager
    def kubelet(self, node: CsrNode, client_csr: str, serving_csr: str) -> Iterator[None]:
        """Simulate a kubelet while the block runs.

        Once the request `client_csr` is signed, it requests a serving certificate as `serving_csr` and marks its node
        Ready.
        """
        stop = threading.Event()

        def work() -> None:
            while not stop.wait(0.2):
                if self.certificate(client_csr):
                    self.submit(serving(node, serving_csr, at=datetime.now(UTC)))
                    status = node_object(node.model_copy(update={"ready": "True"}))["status"]
                    self.api.patch(require_kind("node"), "", node.name, {"status": status}, "status")
                    return

        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join(20)


def _conditions(value: dict[str, Any]) -> list[str]:
    return [each["type"] for each in value.get("status", {}).get("conditions") or []]
