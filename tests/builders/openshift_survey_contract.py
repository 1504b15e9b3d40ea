"""The contract between openshift_survey.sh and an API server, as one test suite.

It runs against the API and `oc` doubles, and against a real kube-apiserver with OpenShift's kinds and a real kubectl
(tests/cluster). The module that uses the suite provides the `server` fixture.
"""

import shlex
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from builders.node_queries import NodeShell
from builders.openshift_api import FAKE_OC, OpenShiftApi
from builders.openshift_host import DRIVER, openshift_host
from builders.waiting import wait_for
from doubles.oc.failures import ApiStatusError
from holdfast.models.openshift import OPERATORS, OpenShiftView
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_by_name

MACHINES, ETCD = "openshift-machine-api", "openshift-etcd"
READY_SINCE = "2026-03-01T08:20:00Z"
_MASTER = {"node-role.kubernetes.io/master": ""}
_MACHINE_LABELS = {"machine.openshift.io/cluster-api-machine-role": "master"}


def condition(kind: str, status: str, **more: str) -> dict[str, str]:
    return {"type": kind, "status": status, **more}


def put(server: OpenShiftApi, kind_name: str, name: str, *, namespace: str = "", **parts: Any) -> None:
    """Create or patch an object, and write its status through the subresource."""
    kind = kind_by_name(kind_name)
    assert isinstance(kind, Kind)
    status = parts.pop("status", None)
    metadata = {"name": name, **({"namespace": namespace} if namespace else {}), **parts.pop("metadata", {})}
    try:
        server.api.create(
            kind, namespace, {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, **parts}
        )
    except ApiStatusError as error:
        if error.reason != "AlreadyExists":
            raise
        if kind.name != "Pod":  # a pod's containers are immutable
            server.api.patch(kind, namespace, name, parts)
    if status is not None:
        server.api.patch(kind, namespace, name, {"status": status}, "status")


def run_survey(folder: Path, server: OpenShiftApi, client: tuple[str, ...]) -> OpenShiftView:
    """Run the survey with `client` in place of `oc`, using the server's kubeconfig instead of the host's."""
    node_shell = NodeShell(folder / "host", "dash", without=("etcdctl",))
    oc = folder / "host/bin/oc"
    oc.write_text(f'#!/bin/sh\nexec {shlex.join(client)} "$@" {shlex.quote(f"--kubeconfig={server.kubeconfig}")}\n')
    oc.chmod(0o755)
    result = node_shell.run(DRIVER.survey(), root=str(openshift_host(folder / "root")))
    assert result.exit_code == 0, result.stderr
    now = datetime.now(UTC)
    view = DRIVER.read_survey("m0", result, asked_at=now - timedelta(seconds=90), read_at=now).openshift
    assert view is not None
    return view


def populate(server: OpenShiftApi) -> None:
    """Create a cluster with many changes in progress, so that every field that the survey reads has a value."""
    for name in (MACHINES, ETCD):
        put(server, "namespace", name)
    progress = [condition("Available", "True"), condition("Progressing", "True")]
    put(
        server, "clusterversion", "version", spec={}, status={"desired": {"version": "4.18.12"}, "conditions": progress}
    )
    reported_status = {"controlPlaneTopology": "HighlyAvailable", "platform": "AWS", "infrastructureName": "prod-x7k2p"}
    put(server, "infrastructure", "cluster", spec={}, status=reported_status)
    for name in (*OPERATORS, "console"):
        progressing = "True" if name == "kube-scheduler" else "False"
        conditions = [
            condition("Degraded", "False"),
            condition("Progressing", progressing),
            condition("Available", "True"),
        ]
        put(server, "clusteroperator", name, spec={}, status={"conditions": conditions})
    encrypted = condition("Encrypted", "True", reason="EncryptionCompleted", message="All resources encrypted: secrets")
    put(server, "kubeapiserver", "cluster", spec={}, status={"conditions": [condition("X", "True"), encrypted]})
    encrypting = condition("Encrypted", "False", reason="EncryptionInProgress", message="routes:\nare written\n")
    put(server, "openshiftapiserver", "cluster", spec={}, status={"conditions": [encrypting]})
    put(server, "authentications.operator.openshift.io", "cluster", spec={})
    put(server, "proxy", "cluster", spec={"httpsProxy": "http://user:s3cret@proxy:3128"})
    guard = {"unsupportedConfigOverrides": {"useUnsupportedUnsafeNonHANonProductionUnstableEtcd": True}}
    available = condition("EtcdMembersAvailable", "False", message="2 of 3 members are available, m-1 is unhealthy")
    put(server, "etcd", "cluster", spec=guard, status={"conditions": [available]})
    _put_nodes(server)
    _put_machines(server)


def _put_nodes(server: OpenShiftApi) -> None:
    ready = condition("Ready", "True", lastTransitionTime=READY_SINCE)
    addresses = [{"type": "InternalIP", "address": "10.0.0.10"}, {"type": "Hostname", "address": "m-0"}]
    put(server, "node", "m-0", metadata={"labels": _MASTER}, status={"conditions": [ready], "addresses": addresses})
    taints = [{"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"}]
    taints += [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]
    put(server, "node", "m-1", metadata={"labels": _MASTER}, spec={"taints": taints})
    put(server, "node", "a-worker")
    container = {"name": "etcd", "image": "e"}
    for number, (phase, waiting) in enumerate(
        (("Running", {}), ("Running", {"waiting": {"reason": "CrashLoopBackOff"}}))
    ):
        spec = {"nodeName": f"m-{number}", "containers": [container]}
        labels = {"labels": {"k8s-app": "etcd", "app": "etcd"}}
        state = waiting or {"running": {"startedAt": READY_SINCE}}
        containers = [
            {"name": name, "image": "e", "imageID": "", "ready": not waiting, "restartCount": count, "state": state}
            for name, count in (("etcd", 7 * number), ("etcd-metrics", number))
        ]
        conditions = [condition("Ready", "False" if waiting else "True")]
        reported_status = {"phase": phase, "conditions": conditions, "containerStatuses": containers}
        _put_pod(server, f"etcd-m-{number}", metadata=labels, spec=spec, status=reported_status)


def _put_pod(server: OpenShiftApi, name: str, **parts: Any) -> None:
    """Create a pod, retrying because a real server admits none until the namespace has its ServiceAccount."""

    def try_put() -> bool:
        try:
            put(server, "pod", name, namespace=ETCD, **parts)
        except ApiStatusError as error:
            if error.reason != "Forbidden":
                raise
            return False
        return True

    wait_for(try_put, f"the pod {name}")


def clean_up(server: OpenShiftApi) -> None:
    """Delete the objects from `populate` that are not removed along with the CustomResourceDefinitions."""
    for word, names in {"node": ("m-0", "m-1", "a-worker"), "namespace": (ETCD, MACHINES)}.items():
        kind = kind_by_name(word)
        assert isinstance(kind, Kind)
        for name in names:
            server.api.delete(kind, "", name)


def _put_machines(server: OpenShiftApi) -> None:
    running = {"phase": "Running", "nodeRef": {"name": "m-0"}, "providerStatus": {"instanceState": "running"}}
    for name, status in (("prod-master-0", running), ("prod-master-1", {"phase": "Provisioned"})):
        put(server, "machine", name, namespace=MACHINES, metadata={"labels": _MACHINE_LABELS}, spec={}, status=status)
    put(server, "machine", "prod-worker-0", namespace=MACHINES, spec={}, status=running)
    put(server, "cpms", "cluster", namespace=MACHINES, spec={"state": "Active"})


class SurveyContract:
    def client(self, server: OpenShiftApi) -> tuple[str, ...]:  # noqa: ARG002 # subclasses use the server
        return FAKE_OC

    def test_survey_reads_every_field(self, server: OpenShiftApi, tmp_path: Path) -> None:
        populate(server)
        view = run_survey(tmp_path, server, self.client(server))
        cluster = view.cluster
        assert cluster is not None, view.silence
        assert (cluster.unanswered, view.silence) == ((), "")
        assert (cluster.version, cluster.progressing) == ("4.18.12", "True")
        assert cluster.created_at is not None
        assert abs(datetime.now(UTC) - cluster.created_at) < timedelta(minutes=30)
        assert (cluster.topology, cluster.platform, cluster.infrastructure) == ("HighlyAvailable", "AWS", "prod-x7k2p")
        assert {each.name: (each.available, each.progressing, each.degraded) for each in cluster.operators} == {
            name: ("True", "True" if name == "kube-scheduler" else "False", "False") for name in OPERATORS
        }
        assert {each.server: (each.reason, each.message) for each in cluster.encryption} == {
            "kubeapiserver": ("EncryptionCompleted", "All resources encrypted: secrets"),
            "openshiftapiserver": ("EncryptionInProgress", "routes: are written"),
            "authentication": ("", ""),
        }
        assert (cluster.proxy, cluster.guard_off, cluster.machine_set) == (True, True, "Active")
        assert (cluster.members_available, cluster.members_message) == (
            "False",
            "2 of 3 members are available, m-1 is unhealthy",
        )

    def test_survey_reports_only_the_control_plane(self, server: OpenShiftApi, tmp_path: Path) -> None:
        populate(server)
        cluster = run_survey(tmp_path, server, self.client(server)).cluster
        assert cluster is not None
        nodes = {each.name: each for each in cluster.nodes}
        assert {"m-0", "m-1"} <= set(nodes)
        assert "a-worker" not in nodes
        assert (nodes["m-0"].ready, nodes["m-0"].unreachable) == ("True", False)
        assert nodes["m-0"].addresses == ("10.0.0.10", "m-0")
        assert nodes["m-0"].ready_since == datetime(2026, 3, 1, 8, 20, tzinfo=UTC)
        assert nodes["m-1"].unreachable
        assert [(each.name, each.node, each.phase, each.state) for each in cluster.machines] == [
            ("prod-master-0", "m-0", "Running", "running"),
            ("prod-master-1", "", "Provisioned", ""),
        ]
        assert [(each.node, each.ready, each.restarts, each.reason) for each in cluster.etcd_pods] == [
            ("m-0", True, 0, ""),
            ("m-1", False, 8, "CrashLoopBackOff"),
        ]

    def test_missing_object_is_not_reported_as_a_failed_query(self, server: OpenShiftApi, tmp_path: Path) -> None:
        populate(server)
        kind = kind_by_name("cpms")
        assert kind is not None
        server.api.delete(kind, MACHINES, "cluster")
        cluster = run_survey(tmp_path, server, self.client(server)).cluster
        assert cluster is not None
        assert (cluster.machine_set, cluster.unanswered) == ("", ())
