"""Helpers shared by the operators: API access, condition updates and fault injection."""

import ssl
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from doubles.oc.client import Api
from doubles.oc.failures import ApiStatusError, OcError, UnreachableError
from doubles.oc.kubeconfig import Access
from doubles.openshift.cluster import OpenShiftCluster
from doubles.openshift.pods import API_PORT
from doubles.openshift.seed import Object, condition, require_kind
from holdfast_emulator.machines.apiserver.kinds import Kind
from holdfast_emulator.machines.kubeadm_files import MASTERS

_TIMEOUT_S = 4.0


@dataclass
class Knobs:
    """Settings that slow down or break the operators.

    `step_delay_s` is the minimum duration of each rollout step. `stuck` components never finish a rollout. Those in
    `progressing` or `degraded` always report that condition. With `auto_approve`, machines' CSRs are approved
    automatically, as in a cluster with a Machine API.
    """

    step_delay_s: float = 0.0
    stuck: set[str] = field(default_factory=set)
    progressing: set[str] = field(default_factory=set)
    degraded: set[str] = field(default_factory=set)
    auto_approve: bool = True


class FailoverApi:
    """Administrator access to whichever API server of the cluster is ready."""

    def __init__(self, cluster: OpenShiftCluster) -> None:
        self._cluster = cluster
        admin = cluster.signers.kubernetes.issue_client("system:admin", group=MASTERS)
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.load_verify_locations(cadata=cluster.signers.kubernetes.certificate)
        with tempfile.NamedTemporaryFile("w", suffix=".pem") as pair:
            pair.write(f"{admin.certificate}\n{admin.key}\n")
            pair.flush()
            self._context.load_cert_chain(pair.name)
        self._clients: dict[str, Api] = {}

    def ready_client(self) -> Api:
        """Return a client of the first ready API server. Raises UnreachableError if there is none."""
        for host in self._cluster.hosts:
            if host.address not in self._clients:
                self._clients[host.address] = Api(Access(host.address, API_PORT, self._context), _TIMEOUT_S)
            api = self._clients[host.address]
            try:
                api.raw("/readyz")
            except OcError:
                continue
            return api
        raise UnreachableError("no API server is ready")


def set_status(
    api: Api, kind: Kind, name: str, conditions: Iterable[Object] = (), namespace: str = "", **fields: object
) -> None:
    """Merge conditions by type, keeping the transition time if the status is unchanged. Writes only on a change."""
    value = api.get(kind, namespace, name)
    status = value.get("status") or {}
    by_type = {each["type"]: each for each in status.get("conditions", [])}
    for each in conditions:
        before = by_type.get(each["type"], {})
        since = before.get("lastTransitionTime") if before.get("status") == each["status"] else None
        by_type[each["type"]] = {**each, **({"lastTransitionTime": since} if since else {})}
    wanted = {**status, **fields, **({"conditions": list(by_type.values())} if by_type else {})}
    if wanted != status:
        api.patch(kind, namespace, name, {"status": wanted}, "status")


def set_operator(api: Api, name: str, knobs: Knobs, *, progressing: str = "", degraded: str = "") -> None:
    """Set the ClusterOperator's conditions. A non-empty `progressing` or `degraded` is that condition's message."""
    is_progressing, is_degraded = progressing or name in knobs.progressing, degraded or name in knobs.degraded
    conditions = [condition("Available", "True")]
    conditions.append(condition("Progressing", "True" if is_progressing else "False", message=progressing))
    conditions.append(condition("Degraded", "True" if is_degraded else "False", message=degraded))
    set_status(api, require_kind("clusteroperator"), name, conditions)


def master_readiness(api: Api) -> dict[str, bool]:
    """Return each control-plane node's readiness, by name."""
    nodes = api.items(require_kind("node"), labels="node-role.kubernetes.io/master")
    return {
        each["metadata"]["name"]: is_ready(each) for each in sorted(nodes, key=lambda each: each["metadata"]["name"])
    }


def is_ready(value: Object) -> bool:
    statuses = {each["type"]: each["status"] for each in (value.get("status") or {}).get("conditions", [])}
    return statuses.get("Ready") == "True"


def ensure(api: Api, kind: Kind, namespace: str, value: Object) -> None:
    """Create the object unless it exists."""
    try:
        api.create(kind, namespace, {"apiVersion": kind.api_version, "kind": kind.name, **value})
    except ApiStatusError as error:
        if error.reason != "AlreadyExists":
            raise


def write_files(folder: Path, texts: dict[str, str]) -> dict[str, str]:
    """Write `texts` to files in `folder`, and return their paths by name."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in texts.items():
        (folder / name).write_text(text)
    return {name: str(folder / name) for name in texts}
