"""The cluster-wide objects that the objects of a namespace need.

A restore adds what its selection needs, if the cluster lacks it:

- An object brings its namespace, a claim its PersistentVolume, and a workload its claims and the state of its rollout:
  ReplicaSets, ControllerRevisions, and the pods that a StatefulSet's partition holds back.
- Dependencies apply to the whole cluster, so the plan lists them separately: CRDs, the storage, priority, runtime and
  ingress classes that objects name, ClusterRoleBindings of the selected ServiceAccounts, and the ClusterRoles of all
  bindings, with those that they aggregate. They are never overwritten. In another cluster, a binding gets only the
  selected subjects. A class does not become the default.
"""

from collections.abc import Collection, Iterable, Iterator

from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import claim_specs, entries, matches_selector, pod_spec

type Account = tuple[str, str]  # namespace and name; the name "" stands for all ServiceAccounts of the namespace

BINDINGS, DEFINITIONS = "clusterrolebindings", "customresourcedefinitions.apiextensions.k8s.io"
# The resources that `needs` can return, with their kinds and API versions.
NEEDED_KINDS = {
    DEFINITIONS: ("CustomResourceDefinition", "apiextensions.k8s.io/v1"),
    "clusterroles": ("ClusterRole", "rbac.authorization.k8s.io/v1"),
    "ingressclasses": ("IngressClass", "networking.k8s.io/v1"),
    "priorityclasses": ("PriorityClass", "scheduling.k8s.io/v1"),
    "runtimeclasses": ("RuntimeClass", "node.k8s.io/v1"),
    "storageclasses": ("StorageClass", "storage.k8s.io/v1"),
}
USER_PREFIX, GROUP_PREFIX = "system:serviceaccount:", "system:serviceaccounts:"
DEFAULT_MARKERS = (
    "ingressclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
    "storageclass.kubernetes.io/is-default-class",
)


def needs(candidate: Candidate) -> Iterator[ParsedKey]:
    """Yield the keys of the definition, classes and cluster role that an object refers to."""
    stored, resource = candidate.stored, candidate.key.resource
    names = [(DEFINITIONS, resource if "." in resource else None)]
    if stored:
        spec = pod_spec(stored)
        names += [("priorityclasses", spec.get("priorityClassName")), ("runtimeclasses", spec.get("runtimeClassName"))]
        names += [("storageclasses", each.get("storageClassName")) for each in claim_specs(stored)]
    if resource == "ingresses":
        names.append(("ingressclasses", candidate.spec.get("ingressClassName")))
    if resource in ("rolebindings", BINDINGS) and dig(stored, "roleRef", "kind") == "ClusterRole":
        names.append(("clusterroles", dig(stored, "roleRef", "name")))
    yield from (ParsedKey(resource, "", name) for resource, name in names if name and isinstance(name, str))


def account_of(subject: Object) -> Account | None:
    """Return the ServiceAccounts that an RBAC subject stands for, in any of its three spellings."""
    kind, name = subject.get("kind"), str(subject.get("name"))
    if kind == "ServiceAccount":
        return str(subject.get("namespace")), name
    if kind == "User" and name.startswith(USER_PREFIX):
        namespace, _, account = name.removeprefix(USER_PREFIX).partition(":")
        return namespace, account
    return (name.removeprefix(GROUP_PREFIX), "") if kind == "Group" and name.startswith(GROUP_PREFIX) else None


def accounts_of(candidates: Collection[Candidate]) -> set[Account]:
    return accounts_among(each.key for each in candidates)


def accounts_among(keys: Iterable[ParsedKey]) -> set[Account]:
    return {(key.namespace, name) for key in keys if key.resource == "serviceaccounts" for name in (key.name, "")}


def subjects_among(binding: Object, accounts: Collection[Account]) -> list[Object]:
    return [each for each in entries(binding, "subjects") if account_of(each) in accounts]


def describe_grant(binding: Object) -> str:
    """Return what a binding grants, naming users and groups before ServiceAccounts."""
    subjects = sorted(entries(binding, "subjects"), key=lambda each: account_of(each) is not None)
    names = ["/".join(str(each[part]) for part in ("namespace", "name") if each.get(part)) for each in subjects]
    return f"grants {dig(binding, 'roleRef', 'name')} to {join_first(names, 5)}"


def is_aggregated_into(part: Object, role: Object) -> bool:
    """Return whether a ClusterRole contributes its rules to an aggregated one."""
    labels = dig(part, "metadata", "labels") or {}
    return any(matches_selector(each, labels) for each in entries(role, "aggregationRule", "clusterRoleSelectors"))


def drop_default_marker(manifest: Object) -> bool:
    """Keep a class from becoming the default of the whole cluster. Return whether it was marked as the default."""
    annotations = manifest.get("metadata", {}).get("annotations", {})
    markers = [annotations.pop(each, None) for each in DEFAULT_MARKERS]
    return bool(manifest.pop("globalDefault", None)) or "true" in markers


def is_status_data(candidate: Candidate, definition: Candidate) -> bool:
    """Return whether a custom resource's status is an ordinary field, because its kind has no status subresource."""
    version = candidate.api_version.rpartition("/")[2]
    versions = [each for each in entries(definition.spec, "versions") if each.get("name") == version]
    return bool(versions) and all(dig(each, "subresources", "status") is None for each in (definition.spec, *versions))
