"""Recognize what a cluster's provider or distribution manages, which a restore of the whole cluster leaves out.

Every cluster has its own copy of these objects, in versions that match its control plane and with its own identities
and addresses. Field managers, labels and annotations are the evidence. Names decide only where a provider reserves
them, or leaves no other mark.

`-A` leaves out:

- what field managers, labels or reserved names attribute to Kubernetes, Holdfast, EKS, AKS, GKE, DigitalOcean, k0s,
  K3s, Flannel or an add-on manager, such as add-ons, their RBAC and `aws-auth`
- `kube-system`, `kube-public`, `kube-node-lease` and `openshift*`, except what Helm, Argo CD, Flux, eksctl, Pulumi or
  Terraform created there, and the keys of Sealed Secrets and cert-manager
- webhooks and aggregated APIs whose Service is left out
"""

import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase, translate

from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.workloads import entries

PROVIDER_MANAGED = "provider_managed"
MANAGED_BY = "app.kubernetes.io/managed-by"
HOLDFAST_NAMESPACE = "holdfast-system"

_KUBERNETES, _ADD_ONS = "Kubernetes", "the add-on manager"
_MANAGERS = {"eks": "EKS", "eks-internal": "EKS", "kube-addon-manager": _ADD_ONS}
# An object that only these have written is built in.
_CONTROL_PLANE = frozenset(
    ("kube-apiserver", "api-priority-and-fairness-config-producer-v1", "api-priority-and-fairness-config-consumer-v1")
)
# Labels and annotations, with a pattern for their value.
_MARKS = (
    (MANAGED_BY, "holdfast", "Holdfast"),
    (MANAGED_BY, "EKS", "EKS"),
    ("eks.amazonaws.com/component", "*", "EKS"),
    ("kubernetes.azure.com/managedby", "aks", "AKS"),
    ("meta.helm.sh/release-name", "aks-managed-*", "AKS"),
    ("components.gke.io/component-name", "*", "GKE"),
    ("components.gke.io/layer", "*", "GKE"),
    ("doks.digitalocean.com/managed", "true", "DigitalOcean"),
    ("k0s.k0sproject.io/stack", "*", "k0s"),
    ("objectset.rio.cattle.io/owner-gvk", "k3s.cattle.io/*", "K3s or RKE2"),
    ("addonmanager.kubernetes.io/mode", "*", _ADD_ONS),
    ("kubernetes.io/bootstrapping", "*", _KUBERNETES),
    ("apf.kubernetes.io/autoupdate-spec", "true", _KUBERNETES),
)
_NAMESPACES = {
    "Holdfast": (HOLDFAST_NAMESPACE,),
    "EKS": ("amazon-guardduty",),
    "AKS": ("aks-command", "aks-istio-system", "app-routing-system"),
    "GKE": ("gke-managed-*", "gke-gmp-system", "gmp-system"),
    "the network plugin": ("kube-flannel",),
}
_RBAC = ("clusterroles", "clusterrolebindings")
_VPC_CNI = ("aws-node", "vpc-resource-controller-role", "vpc-resource-controller-rolebinding")
_POD_IDENTITY = ("mutatingwebhookconfigurations", "", "pod-identity-webhook")
# Resources, and the names that their provider uses for them.
_NAMES = (
    (_RBAC, ("system:*", "kubeadm:*"), _KUBERNETES),
    (("priorityclasses",), ("system-*",), _KUBERNETES),
    (("servicecidrs",), ("kubernetes",), _KUBERNETES),
    (_RBAC, ("eks:*", *_VPC_CNI), "EKS"),
    (("mutatingwebhookconfigurations", "validatingwebhookconfigurations"), ("vpc-resource-*-webhook",), "EKS"),
    (("validatingwebhookconfigurations",), ("eks-aws-auth-configmap-validation-webhook",), "EKS"),
    (("secrets",), ("sh.helm.release.v1.aks-managed-*",), "AKS"),
)
# Users install their own components in kube-system too. These annotations and labels show that a tool of theirs did.
_USER_MARKS = (
    "meta.helm.sh/release-name",
    "argocd.argoproj.io/tracking-id",
    "argocd.argoproj.io/instance",
    "kustomize.toolkit.fluxcd.io/name",
    "sealedsecrets.bitnami.com/sealed-secrets-key",  # without this key, no SealedSecret can be opened
    "cert-manager.io/certificate-name",
)
# The field managers of such tools, of which several set no mark by default.
_USER_TOOLS = re.compile(r"HashiCorp|[Tt]erraform.*|argocd-.*|eksctl|helm|(helm|kustomize)-controller|pulumi-.*")
# Providers create objects with these. A tool that appears next to one of them has only patched the object.
_INSTALLERS = frozenset(("kubeadm", "kubectl", "kubectl-client-side-apply", "kubectl-create", *_CONTROL_PLANE))
# Add-ons call their roles system:… too. These names are Kubernetes' or a provider's, whatever created the object.
_RESERVED_ROLES = re.compile(r"system:(azure|cloud-|controller:|coredns|gcp|gke|konnectivity|kube-|node).*")
# Kubernetes reserves all of kube-*, but applications such as kube-prometheus-stack use the prefix too.
_SYSTEM = re.compile(r"(kube-(system|public|node-lease)|openshift(-.*)?)\Z")
_OWN_NAMESPACES = {
    provider: re.compile("|".join(map(translate, patterns))) for provider, patterns in _NAMESPACES.items()
}


def why_left_out(candidate: Candidate, excluded_namespaces: Sequence[str] = ()) -> str:
    """Return why a restore of the whole cluster leaves the object out, or "".

    Only the key of an encrypted object is known. Check it again once it is decrypted.
    """
    if provider := next(_providers(candidate), ""):
        return f"managed by {provider}"
    for namespace in _called_namespaces(candidate):
        # Without its server, a webhook or an aggregated API would break the cluster.
        if any(fnmatchcase(namespace, each) for each in excluded_namespaces) or _is_system(namespace, candidate):
            return f"calls a Service in {namespace}, which is left out"
    namespace = _namespace_of(candidate)
    return f"part of {namespace}" if candidate.stored and _is_system(namespace, candidate) else ""


def _providers(candidate: Candidate) -> Iterator[str]:
    resource, namespace, name = candidate.key
    managers, marks = _managers(candidate), _marks(candidate)
    yield from (provider for manager, provider in _MANAGERS.items() if manager in managers)
    yield from (provider for key, value, provider in _MARKS if key in marks and fnmatchcase(str(marks[key]), value))
    if managers and managers <= _CONTROL_PLANE:
        yield _KUBERNETES
    if candidate.key == ("configmaps", "kube-system", "aws-auth"):
        yield "EKS"  # it maps the IAM roles of this cluster's nodes, whichever tool wrote it
    if candidate.key == _POD_IDENTITY and not any(_called_namespaces(candidate)):
        yield "EKS"  # it trusts this cluster's CA; an installation of the user's own would call a Service
    if namespace or resource == "namespaces":
        yield from (provider for provider, own in _OWN_NAMESPACES.items() if own.match(namespace or name))
    for resources, patterns, provider in _NAMES:
        is_match = resource in resources and any(fnmatchcase(name, each) for each in patterns)
        if is_match and not (_is_users(candidate) or _is_add_on_role(candidate)):
            yield provider


def _managers(candidate: Candidate) -> set[str]:
    return {str(each.get("manager")) for each in entries(candidate.stored, "metadata", "managedFields")}


def _is_add_on_role(candidate: Candidate) -> bool:
    """Return whether a role or binding named system:… was applied with kubectl. Kubernetes labels its own."""
    name, managers = candidate.key.name, _managers(candidate)
    is_applied = bool(managers & {"kubectl", "kubectl-client-side-apply", "kubectl-create"})
    return name.startswith("system:") and is_applied and not _RESERVED_ROLES.match(name)


def _marks(candidate: Candidate) -> dict[str, str]:
    return {
        **(dig(candidate.stored, "metadata", "annotations") or {}),
        **(dig(candidate.stored, "metadata", "labels") or {}),
    }


def _is_users(candidate: Candidate) -> bool:
    marks = _marks(candidate)
    is_release = marks.get("owner") == "helm" and not candidate.key.name.startswith("sh.helm.release.v1.aks-managed-")
    is_marked = marks.get(MANAGED_BY) in ("eksctl", "terraform") or any(each in marks for each in _USER_MARKS)
    managers = _managers(candidate)
    return is_release or is_marked or (any(map(_USER_TOOLS.fullmatch, managers)) and not managers & _INSTALLERS)


def _is_system(namespace: str, candidate: Candidate) -> bool:
    if any(own.match(namespace) for own in _OWN_NAMESPACES.values()):
        return True
    return bool(_SYSTEM.match(namespace)) and not _is_users(candidate)


def _namespace_of(candidate: Candidate) -> str:
    return candidate.key.name if candidate.key.resource == "namespaces" else candidate.key.namespace


def _called_namespaces(candidate: Candidate) -> Iterator[str]:
    services = [dig(each, "clientConfig", "service") for each in entries(candidate.stored, "webhooks")]
    if candidate.group_kind == "APIService.apiregistration.k8s.io":
        services.append(candidate.spec.get("service"))
    yield from (namespace for each in services if isinstance(namespace := dig(each, "namespace"), str))
