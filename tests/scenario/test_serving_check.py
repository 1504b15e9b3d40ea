"""The check of what is not serving, against a real API server. The test writes what kubelets would."""

import base64
import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from builders.control_plane import ControlPlane, control_plane, running_controllers
from builders.restore_node import RestoreNode
from builders.shell import Shell
from builders.undoes import obj, pod_template
from holdfast.models.applications import ServingFaults
from holdfast.restore.workloads.rules.advice import serving_advice
from holdfast_emulator.pki import issue_ca

# People's text must not be taken for the API server's.
NOISE = {"annotations": {"note": '{"cells":["x"],"name":"y"},\n"continue":"z"', "name": "other"}}


@dataclass
class Restored:
    """Whatever was written up to the revision `since` came from the backup."""

    plane: ControlPlane
    since: str

    def check(self, folder: Path, shell: Shell = "dash", limit_s: int = 12, **more: str) -> ServingFaults:
        self.plane.kubectl("annotate", "-n=kube-node-lease", "lease/heard", "--overwrite", f"renewed={folder}")
        files = {"api_ca": "apiserver.crt", "api_cert": "admin.crt", "api_key": "admin.key"}
        values = {name: str(self.plane.folder / file) for name, file in files.items()}
        kubeconfig = self.plane.folder / "admin.kubeconfig"  # as on K3s
        kubeconfig.write_text(f"clusters:\n- cluster:\n    server: {self.plane.server}\n")
        values |= {"api_url": "", "api_config": str(kubeconfig), "since": self.since, "limit_s": str(limit_s)}
        return ServingFaults.model_validate(RestoreNode(folder, shell).run_ok("serving", **values | more))


def deploy(plane: ControlPlane, name: str, on: str, *, is_ready: bool = True, replicas: int = 1) -> None:
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": "a"}}, "template": pod_template()}
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{name}-5b6cd", "uid": name, "controller": True}
    pod = obj("Pod", f"default/{name}", NOISE | {"ownerReferences": [owner]}, spec=pod_template(nodeName=on)["spec"])
    plane.create(obj("Deployment", f"default/{name}", NOISE, spec=spec), pod)
    status = {"phase": "Running", "containerStatuses": [{"name": "app", "ready": is_ready, "state": {"running": {}}}]}
    plane.kubectl("patch", "pod", name, "--subresource=status", "-p", json.dumps({"status": status}))


def expose(plane: ControlPlane, name: str, *pods: str) -> None:
    """Write a Service's Endpoints. A pod named "" is a server outside the cluster."""
    addresses: list[dict[str, object]] = [{"ip": f"192.0.2.{number}"} for number in range(1, len(pods) + 1)]
    for address, pod in zip(addresses, pods, strict=True):
        if pod:
            uid = plane.get(f"/api/v1/namespaces/default/pods/{pod}")["metadata"]["uid"]
            address |= {"targetRef": {"kind": "Pod", "namespace": "default", "name": pod, "uid": uid}}
    plane.create(obj("Endpoints", f"default/{name}", NOISE, subsets=[{"addresses": addresses}] if pods else []))


def request_certificate(plane: ControlPlane, node: str) -> None:
    subject = x509.Name.from_rfc4514_string(f"CN=system:node:{node},O=system:nodes")
    request = x509.CertificateSigningRequestBuilder().subject_name(subject)
    pem = request.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(
        serialization.Encoding.PEM
    )
    spec = {
        "request": base64.b64encode(pem).decode(),
        "signerName": "kubernetes.io/kubelet-serving",
        "usages": ["digital signature", "server auth"],
    }
    body = json.dumps(obj("CertificateSigningRequest", f"csr-{node}", apiVersion="certificates.k8s.io/v1", spec=spec))
    plane.kubectl("create", "-f-", f"--as=system:node:{node}", "--as-group=system:masters", stdin=body)


def post_event(plane: ControlPlane, node: str) -> None:
    source, subject = {"component": "kubelet", "host": node}, {"kind": "Node", "name": node}
    plane.create(obj("Event", f"default/{node}", source=source, involvedObject=subject))


@pytest.fixture(scope="module")
def restored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Restored]:
    folder, ca = tmp_path_factory.mktemp("serving"), issue_ca()
    admin = ca.issue_client(group="system:masters")
    for name, text in (("ca.crt", ca.certificate), ("admin.crt", admin.certificate), ("admin.key", admin.key)):
        (folder / name).write_text(text)
    guest = ca.issue_client("guest")
    (folder / "guest.pem").write_text(guest.certificate + guest.key)
    with control_plane(folder, "--client-ca-file=ca.crt", "--disable-admission-plugins=ServiceAccount") as plane:
        plane.wait_until(lambda: plane.get("/api/v1/namespaces/kube-node-lease"), "the namespace of the Leases")
        for name in ("heard", "gone"):
            lease = obj("Lease", f"kube-node-lease/{name}", apiVersion="coordination.k8s.io/v1")
            plane.create(obj("Node", name, {"labels": {"pool": "apps", "kubernetes.io/hostname": name}}), lease)
        deploy(plane, "stranded", "gone")
        deploy(plane, "old", "heard")
        post_event(plane, "retired")
        since = plane.get("/api/v1/namespaces/default/events/retired")["metadata"]["resourceVersion"]
        deploy(plane, "fresh", "heard")
        deploy(plane, "crashing", "heard", is_ready=False)
        deploy(plane, "scaled-down", "heard", is_ready=False, replicas=0)
        expose(plane, "down", "stranded", "crashing")
        expose(plane, "empty")
        expose(plane, "external", "")
        expose(plane, "partly", "crashing", "fresh")
        for name in ("heard", "later"):
            post_event(plane, name)
            request_certificate(plane, name)
        yield Restored(plane, since)


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_a_status_from_the_backup_is_no_evidence(restored: Restored, tmp_path: Path, shell: Shell) -> None:
    faults = restored.check(tmp_path, shell)
    assert faults.idle.first == ("default/deployment/crashing", "default/deployment/stranded")
    assert faults.unconfirmed.first == ("default/deployment/old",)
    assert faults.services.first == ("default/down", "default/empty")
    assert (faults.silent.first, faults.unregistered.first) == (("gone",), ("later",))
    assert faults.requests.first == ("heard/csr-heard",)


def test_a_diagnosis_ignores_the_events_that_were_restored(restored: Restored, tmp_path: Path) -> None:
    assert restored.check(tmp_path, since="0", events_since=restored.since).unregistered.first == ("later",)


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_an_agent_reports_its_server_only_if_that_is_its_clusters(
    restored: Restored, tmp_path: Path, shell: Shell
) -> None:
    plane, config = restored.plane, tmp_path / "root/var/lib/rancher/k3s/agent/kubelet.kubeconfig"
    config.parent.mkdir(parents=True)
    user = f"client-certificate: {plane.folder}/admin.crt\n    client-key: {plane.folder}/admin.key"
    for authority, expected in (("apiserver.crt", plane.server), ("ca.crt", "")):
        cluster = f"server: {plane.server}\n    certificate-authority: {plane.folder / authority}"
        config.write_text(f"clusters:\n- cluster:\n    {cluster}\nusers:\n- user:\n    {user}\n")
        (tmp_path / authority).mkdir()
        report = RestoreNode(tmp_path / authority, shell).run_ok("worker_api", root=f"{tmp_path}/root", limit_s="10")
        assert report == {"ready_server": expected}


def test_one_whole_error_is_reported_when_several_lists_are_refused(restored: Restored, tmp_path: Path) -> None:
    ca, guest = (str(restored.plane.folder / name) for name in ("apiserver.crt", "guest.pem"))
    access = {"api_url": restored.plane.server, "api_ca": ca, "api_cert": guest, "api_key": guest}
    result = RestoreNode(tmp_path, "dash").run("serving", **access, since="0", limit_s="60")
    assert result.code == "api_not_ready"
    scope = '(at the cluster scope|in the namespace "kube-node-lease")'
    refusal = rf'HTTP 403: \S+ is forbidden: User "guest" cannot list resource \S+ in API group \S+ {scope} *'
    assert re.fullmatch(refusal, result.report["message"])


def test_kubectl_accepts_the_advice_and_the_faults_are_gone(restored: Restored, tmp_path: Path) -> None:
    advice = list(serving_advice(restored.check(tmp_path / "before"), "restart", {"default/deployment/crashing"}))
    assert any(each.startswith("not confirmed: default/deployment/stranded") for each in advice)
    restored.plane.create(obj("Node", "later"))
    for each in advice:
        if ": kubectl " in each:
            restored.plane.kubectl(*shlex.split(each.rpartition(": kubectl ")[2]))
    after = restored.check(tmp_path / "after")
    assert (after.silent.first, after.requests.first) == (("later",), ("later/csr-later",))
    assert after.labels == {"pool": "apps"}


def test_a_rollback_that_admission_refuses_is_reported_until_it_creates_its_pods(
    restored: Restored, tmp_path: Path
) -> None:
    plane = restored.plane
    plane.create(obj("Namespace", "strict", {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}))
    spec = {"selector": {"matchLabels": {"app": "a"}}, "template": pod_template()}
    plane.create(*(obj(kind, "strict/web-app", spec=spec) for kind in ("Deployment", "StatefulSet")))
    with running_controllers(plane, ("deployment", "replicaset", "statefulset")):
        events = "/api/v1/namespaces/strict/events?fieldSelector=reason%3DFailedCreate"
        plane.wait_until(
            lambda: len({each["involvedObject"]["kind"] for each in plane.get(events)["items"]}) == 2, "the refusals"
        )
        faults = restored.check(tmp_path / "before", "busybox")
        assert faults.blocked.first == ("strict/deployment/web-app", "strict/statefulset/web-app")
        (task,) = (each for each in serving_advice(faults, "restart") if each.startswith("cannot create pods"))
        assert "violates PodSecurity" in plane.kubectl(*shlex.split(task.rpartition(": kubectl ")[2]))
        plane.kubectl("label", "namespace", "strict", "pod-security.kubernetes.io/enforce-")
        deployment = "/apis/apps/v1/namespaces/strict/deployments/web-app"
        plane.wait_until(lambda: plane.get(deployment)["status"].get("updatedReplicas"), "the pod")
        assert "strict/deployment/web-app" not in restored.check(tmp_path / "after").blocked.first
