"""The tests that a cluster has to pass to be called healthy. One that timed out or was forbidden has not passed.

The tests, and when each passes:

- etcd: All voters belong to one etcd, and have a leader and no alarm. No comparison shows that their data differs. The
  revision is not below the newest backup's.
- API servers: Each answers `/readyz`, and does not report that its cache of Pods has failed.
- the clients' address: A node reaches the server in `admin.conf`. K3s, RKE2, RKE1 and OpenShift have no such file; a
  note says that this test was skipped.
- the administrator: The API server does not reject `admin.conf`.
- admission: A dry run of a Pod in `default` is admitted, or denied by a policy that could evaluate it. A ConfigMap is
  tried too. Holdfast waits up to 33 seconds for a silent webhook.
- controllers: The Leases of the scheduler and the controller manager are fresh, unless leader election is off.
- nodes: Each control-plane node is Ready, reports neither pressure nor `NetworkUnavailable`, and has the sandbox image
  that its runtime's configuration file names.
- workers: No bad condition affects both several workers and most of them. The first 100 Nodes are read.
- `kube-system`: Each Deployment, StatefulSet and DaemonSet that wants pods has a ready one. Unless its pods crash or
  cannot be started, it is excused while they are under two minutes old, or while a Node has a bad condition.

If the last two tests cannot be made within three seconds, they are skipped, and a note says so. Notes also name single
workers with a bad condition, and up to three pods in `kube-system` that are not ready or have restarted in the last ten
minutes, with their last exit code.

No pod is started. Faults of the pod network, DNS or a single controller go unnoticed while their pods are ready, as do
webhooks for other kinds or namespaces.
"""

from collections.abc import Iterator, Sequence

from holdfast.formats.node_output.inventory import flag_mark
from holdfast.models.health import Proof
from holdfast.models.node import NodeSurvey
from holdfast.restore.diagnosis.rules.subjects.reported_node import CONTROLLERS
from holdfast.restore.diagnosis.rules.subjects.running import ProcessFacts
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

_BEST_FIRST = ("passed", "failed", "absent", "unknown")


def combined_proof(observed: ObservedCluster, name: str) -> Proof:
    """Return the best result that any node has for a test of the whole cluster.

    One node may be mistaken: its clock may be off, and some load balancers cannot be reached from their own targets.
    """
    if name in CONTROLLERS and any(_holds_no_election(each, name) for each in observed.reported_surveys):
        return Proof(state="passed")  # there is no Lease, so the chain's check of the process has to do
    proofs = [each.health.proof(name) for each in observed.facts.values() if each.health]
    return min(proofs, key=lambda proof: _BEST_FIRST.index(proof.state), default=Proof())


def unproved(observed: ObservedCluster, nodes: Sequence[ProcessFacts]) -> Iterator[tuple[str, str]]:
    """Yield the subject of each test that has not passed, with the reason if there is one."""
    servers = [node for node in nodes if node.api != "absent"]
    if not any(node.api == "up" for node in servers):
        yield "the API server", next((node.probe.proof("readiness").detail for node in servers), "")
        return
    tests = {"pods": "the admission of a Pod"} | {name: f"the Lease of {name}" for name in CONTROLLERS}
    if any(node.controls.clients_config for node in servers):
        tests["endpoint"] = "the address that clients use"
    for name, subject in tests.items():
        if (proof := combined_proof(observed, name)).state != "passed":
            yield subject, proof.detail
    has_default_data = any(each.cluster_uid for each in observed.contents.values())
    if has_default_data and any(node.has_own_prefix and node.before is None for node in servers):
        yield "which data is the cluster's", "the API server has its own --etcd-prefix, but /registry has a cluster too"
    for node in servers:
        if node.api != "up":
            yield f"the API server on {node.name}", node.probe.proof("readiness").detail
        elif node.probe.proof("node").state != "passed":
            yield f"that {node.name} is Ready", node.probe.proof("node").detail
        for image in node.missing_images():
            yield "that pods can start", f"the sandbox image {image} is missing, and has to be pulled first"


def _holds_no_election(survey: NodeSurvey, component: str) -> bool:
    """K3s turns elections off on SQLite."""
    flags = survey.inventory.flags.get(component, "") if survey.inventory else ""
    return survey.uses_sqlite or flag_mark("leader-elect", "false") in flags.split()
