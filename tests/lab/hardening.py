"""Harden a running node as Kubespray's guide describes, and give its events an etcd of their own."""

from pathlib import Path

import yaml

from holdfast_emulator.machines.kubeadm_files import MANIFESTS
from holdfast_emulator.machines.waiting import wait_for
from lab.node import KubernetesNode

AUDIT_LOG = "/var/log/kubernetes/audit/audit.log"
_ADMISSION, _AUDIT = "/etc/kubernetes/admission-controls", "/etc/kubernetes/audit-policy"
_FILES = {
    f"{_ADMISSION}/admission-controls.yaml": """apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- {name: EventRateLimit, path: /etc/kubernetes/eventratelimit.yaml}
- {name: PodSecurity, path: /etc/kubernetes/podsecurity.yaml}
""",
    f"{_ADMISSION}/eventratelimit.yaml": """apiVersion: eventratelimit.admission.k8s.io/v1alpha1
kind: Configuration
limits: [{type: Namespace, qps: 50, burst: 100}]
""",
    f"{_ADMISSION}/podsecurity.yaml": """apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: restricted}
exemptions: {namespaces: [kube-system, default]}
""",
    f"{_ADMISSION}/pki/.keep": "",
    f"{_AUDIT}/policy.yaml": "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]\n",
}
_FLAGS = (
    "--enable-admission-plugins=EventRateLimit",
    "--admission-control-config-file=/etc/kubernetes/admission-controls.yaml",
    "--audit-policy-file=/audit/policy.yaml",
    f"--audit-log-path={AUDIT_LOG}",
    "--profiling=false",
    "--tls-min-version=VersionTLS12",
    "--service-account-lookup=true",
    "--etcd-servers-overrides=/events#https://127.0.0.1:2383",
)


def hardened_files(root: Path) -> dict[str, str]:
    """Return the files to write, given the root folder of an ordinary node."""
    events = Path(f"{root}{MANIFESTS}/etcd.yaml").read_text().replace("\n  name: etcd\n", "\n  name: etcd-events\n")
    for old, new in (("2379", "2383"), ("2380", "2382"), ("2381", "2384"), ("/var/lib/etcd", "/var/lib/etcd-events")):
        events = events.replace(old, new)
    pod = yaml.safe_load(Path(f"{root}{MANIFESTS}/kube-apiserver.yaml").read_text())
    (container,) = pod["spec"]["containers"]
    container["command"] += _FLAGS
    logs = AUDIT_LOG.rpartition("/")[0]
    for number, (host, inside) in enumerate(((_ADMISSION, "/etc/kubernetes"), (_AUDIT, "/audit"), (logs, logs))):
        container["volumeMounts"].append({"name": f"added-{number}", "mountPath": inside})
        pod["spec"]["volumes"].append({"name": f"added-{number}", "hostPath": {"path": host, "type": "Directory"}})
    manifests = {f"{MANIFESTS}/etcd-events.yaml": events, f"{MANIFESTS}/kube-apiserver.yaml": yaml.safe_dump(pod)}
    return {AUDIT_LOG: "", **_FILES, **manifests}


def harden(node: KubernetesNode) -> None:
    for path, text in hardened_files(node.path("/")).items():
        node.write(path, text, mode=0o600)
    wait_for(lambda: node.path(AUDIT_LOG).stat().st_size > 0, "the hardened API server", 300)
