"""What a restore of a whole cluster leaves to its provider."""

from typing import Any

import pytest

from builders.object_restores import stored_object
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.provider import why_left_out

HELM = {"meta.helm.sh/release-name": "load-balancer"}


def candidate(path: str, *, managers: tuple[str, ...] = (), calls: str = "", **metadata: Any) -> Candidate:
    key = ParsedKey(*path.split("/"))
    metadata["managedFields"] = [{"manager": each} for each in managers]
    webhooks = [{"clientConfig": {"service": {"namespace": calls}}}] if calls else []
    stored = stored_object("v1", "Any", key.name, namespace=key.namespace, metadata=metadata, webhooks=webhooks)
    return Candidate(key, "Any", "v1", stored)


@pytest.mark.parametrize(
    ("selected", "reason"),
    [
        (candidate("clusterroles//ebs-provisioner", managers=("eks", "kubectl-edit")), "managed by EKS"),
        (candidate("clusterroles//eks:node-manager"), "managed by EKS"),
        (candidate("configmaps/kube-system/aws-auth", annotations=HELM), "managed by EKS"),
        (candidate("deployments/a/b", labels={"kubernetes.azure.com/managedby": "aks"}), "managed by AKS"),
        (candidate("deployments/gke-managed-cim/metrics"), "managed by GKE"),
        (candidate("namespaces//holdfast-system"), "managed by Holdfast"),
        (candidate("services/default/kubernetes", managers=("kube-apiserver",)), "managed by Kubernetes"),
        (candidate("daemonsets/kube-system/aws-node", managers=("kubectl-client-side-apply",)), "part of kube-system"),
        (candidate("hooks//a", calls="kube-system"), "calls a Service in kube-system, which is left out"),
        (candidate("hooks//a", calls="excluded", annotations=HELM), "calls a Service in excluded, which is left out"),
        (candidate("hooks//a", calls="kube-system", annotations=HELM), ""),
        (candidate("hooks//a", calls="shop", managers=("kubectl", "admissionsenforcer")), ""),
        (candidate("deployments/kube-system/load-balancer", annotations=HELM), ""),
        (candidate("secrets/kube-system/sh.helm.release.v1.load-balancer.v1", labels={"owner": "helm"}), ""),
        (candidate("clusterroles//system:metrics-server", annotations=HELM), ""),
        (candidate("namespaces//default", managers=("kube-apiserver", "kubectl-label")), ""),
        (candidate("configmaps/shop/aws-auth"), ""),
        (candidate("namespaces//kube-prometheus-stack", managers=("helm",)), ""),
        (candidate("persistentvolumeclaims/kube-prometheus-stack/data"), ""),
        (candidate("namespaces//openshift-monitoring"), "part of openshift-monitoring"),
        (candidate("daemonsets/kube-flannel/kube-flannel-ds"), "managed by the network plugin"),
        (
            candidate("servicecidrs//kubernetes", managers=("kube-apiserver", "service-cidr-controller")),
            "managed by Kubernetes",
        ),
        (candidate("mutatingwebhookconfigurations//pod-identity-webhook"), "managed by EKS"),
        (candidate("mutatingwebhookconfigurations//pod-identity-webhook", calls="irsa"), ""),
        (candidate("clusterroles//system:autoscaler", managers=("kubectl-client-side-apply",)), ""),
        (candidate("clusterroles//system:coredns", managers=("kubectl-create",)), "managed by Kubernetes"),
        (candidate("clusterroles//system:unknown"), "managed by Kubernetes"),
        (candidate("configmaps/kube-system/settings", managers=("Terraform", "kubectl-edit")), ""),
        (candidate("deployments/kube-system/dns", managers=("argocd-controller", "kube-controller-manager")), ""),
        (candidate("daemonsets/kube-system/cni", managers=("kubectl-create", "Terraform")), "part of kube-system"),
        (Candidate(ParsedKey("secrets", "kube-system", "unread"), "Secret", encryption="aescbc:key"), ""),
    ],
)
def test_only_what_the_provider_manages_is_left_out(selected: Candidate, reason: str) -> None:
    assert why_left_out(selected, ["exclu*"]) == reason
