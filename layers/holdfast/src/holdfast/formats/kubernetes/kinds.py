"""The names that kubectl accepts for kinds: Deployment, deployments, deploy, deployments.apps, all."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from difflib import get_close_matches
from typing import NamedTuple

from holdfast.errors import InvalidInputError

# The built-in kinds that are stored in etcd, by API group, as `kubectl api-resources -o wide` shows them:
# KIND[,SHORT NAME...][:CATEGORY]
_KUBERNETES = {
    "": """
        ConfigMap,cm Endpoints,ep Event,ev LimitRange,limits Namespace,ns Node,no PersistentVolume,pv
        PersistentVolumeClaim,pvc Pod,po:all PodTemplate ReplicationController,rc:all ResourceQuota,quota Secret
        Service,svc:all ServiceAccount,sa""",
    "admissionregistration.k8s.io": """
        MutatingAdmissionPolicy:api-extensions MutatingAdmissionPolicyBinding:api-extensions
        MutatingWebhookConfiguration:api-extensions ValidatingAdmissionPolicy:api-extensions
        ValidatingAdmissionPolicyBinding:api-extensions ValidatingWebhookConfiguration:api-extensions""",
    "apiextensions.k8s.io": "CustomResourceDefinition,crd,crds:api-extensions",
    "apiregistration.k8s.io": "APIService:api-extensions",
    "apps": "ControllerRevision DaemonSet,ds:all Deployment,deploy:all ReplicaSet,rs:all StatefulSet,sts:all",
    "autoscaling": "HorizontalPodAutoscaler,hpa:all",
    "batch": "CronJob,cj:all Job:all",
    "certificates.k8s.io": "CertificateSigningRequest,csr ClusterTrustBundle PodCertificateRequest",
    "coordination.k8s.io": "Lease LeaseCandidate",
    "discovery.k8s.io": "EndpointSlice",
    "flowcontrol.apiserver.k8s.io": "FlowSchema PriorityLevelConfiguration",
    "networking.k8s.io": "IPAddress,ip Ingress,ing IngressClass NetworkPolicy,netpol ServiceCIDR",
    "node.k8s.io": "RuntimeClass",
    "policy": "PodDisruptionBudget,pdb PodSecurityPolicy,psp",
    "rbac.authorization.k8s.io": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "resource.k8s.io": "DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate ResourceSlice",
    "scheduling.k8s.io": "PriorityClass,pc",
    "storage.k8s.io": """
        CSIDriver CSINode CSIStorageCapacity StorageClass,sc VolumeAttachment VolumeAttributesClass,vac""",
    "storagemigration.k8s.io": "StorageVersionMigration",
}
KUBERNETES_GROUPS = frozenset(_KUBERNETES)
_OPENSHIFT = {
    "apps.openshift.io": "DeploymentConfig,dc:all",
    "build.openshift.io": "Build:all BuildConfig,bc:all",
    "image.openshift.io": "Image ImageStream,is:all",
    "oauth.openshift.io": "OAuthAccessToken OAuthAuthorizeToken OAuthClient OAuthClientAuthorization",
    "route.openshift.io": "Route:all",
    "security.openshift.io": "RangeAllocation",
    "template.openshift.io": "BrokerTemplateInstance Template TemplateInstance",
    "user.openshift.io": "Group Identity User",
}
# Every OpenShift cluster defines this resource.
_CLUSTER_VERSIONS = "clusterversions.config.openshift.io"
_VERSION = re.compile(r"v\d+(?:(?:alpha|beta)\d+)?(?:\.|$)")


class KnownKind(NamedTuple):
    """A kind of a cluster. `resource` is PLURAL.GROUP; `aliases` are the short names and an irregular singular."""

    kind: str
    resource: str
    aliases: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()

    @property
    def plural(self) -> str:
        return self.resource.partition(".")[0]

    @property
    def group(self) -> str:
        return self.resource.partition(".")[2]

    @property
    def names(self) -> tuple[str, ...]:
        return self.plural, self.kind.lower(), *self.aliases


def _plural(kind: str) -> str:
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith("y") and not name.endswith(("ay", "ey", "oy")):
        return f"{name[:-1]}ies"
    return f"{name}es" if name.endswith(("s", "x", "ch", "sh")) else f"{name}s"


def _parse_table(table: dict[str, str]) -> Iterator[KnownKind]:
    for group, text in table.items():
        for word in text.split():
            names, *categories = word.split(":")
            kind, *aliases = names.split(",")
            yield KnownKind(kind, f"{_plural(kind)}.{group}".rstrip("."), tuple(aliases), tuple(categories))


_KUBERNETES_KINDS, _OPENSHIFT_KINDS = tuple(_parse_table(_KUBERNETES)), tuple(_parse_table(_OPENSHIFT))
_BUILT_IN = _KUBERNETES_KINDS + _OPENSHIFT_KINDS
# The keys of most built-in kinds have no API group.
_BY_RESOURCE = {resource: each for each in _BUILT_IN for resource in (each.plural, each.resource)}
_BY_RESOURCE |= {"podsecuritypolicy": _BY_RESOURCE["podsecuritypolicies"], "useridentities": _BY_RESOURCE["identities"]}


def built_in_kind(resource: str) -> KnownKind | None:
    """Return the built-in kind for a key's resource name."""
    return _BY_RESOURCE.get(resource)


def kind_of(resource: str) -> str:
    """Return the kind for a key's resource name, or the name itself if the resource is not built in."""
    return _BY_RESOURCE[resource].kind if resource in _BY_RESOURCE else resource


def is_built_in(resource: str) -> bool:
    return resource in _BY_RESOURCE


def qualified_name(kind: str, api_version: str, name: str) -> str:
    """Return a name as `kubectl get -o name` prints it: deployment.apps/web.

    Without `api_version`, `kind` is a built-in kind or a resource with its group.
    """
    built_in = None if api_version else _BY_RESOURCE.get(_plural(kind))
    group = built_in.group if built_in else api_version.rpartition("/")[0]
    return f"{kind.lower()}.{group}".rstrip(".") + f"/{name}"


class KindName:
    """A kind as a user names it, with or without its API group.

    `resources` are the resources that the name stands for, as found by `resolve_kind`. With them, the key decides.
    Without them, the name is compared with each object's kind.
    """

    def __init__(self, text: str, resources: frozenset[str] | None = None) -> None:
        self.text, self.resources = text, resources
        self._name, self._group = _split_name(text)
        self._kind = next((each.kind.lower() for each in _BUILT_IN if self._name in each.names), self._name)

    def may_match(self, resource: str) -> bool:
        """Return False if `resource` is a different kind, so that the caller can skip reading the value."""
        if self.resources is not None:
            return resource in self.resources
        return resource not in _BY_RESOURCE or kind_of(resource).lower() == self._kind

    def matches_key(self, resource: str) -> bool:
        """Match by the etcd key alone. The keys of built-in kinds have no API group."""
        if self.resources is not None or resource in _BY_RESOURCE:
            return self.may_match(resource)
        plural, _, group = resource.partition(".")
        return plural in (self._name, _plural(self._kind)) and (not group or self._group in ("", group))

    def matches(self, kind: str, resource: str, api_version: str) -> bool:
        """Return whether an object has this kind.

        `resource` comes from the key. It supplies the group for encrypted objects, which have no `api_version`.
        """
        if self.resources is not None:
            return resource in self.resources
        plural, _, group = resource.partition(".")
        if api_version:
            group = api_version.rpartition("/")[0]
        name_matches = kind.lower() == self._kind or plural in (self._name, _plural(self._name))
        return name_matches and self._group in ("", group)


def resolve_kind(
    text: str, defined: Callable[[], Sequence[KnownKind]], stored: Callable[[], Sequence[KnownKind]]
) -> KindName:
    """Resolve a name as kubectl does: a built-in kind wins over a custom resource, and a kind over a category.

    `defined` returns the kinds that have a CustomResourceDefinition, and `stored` those of which there are only
    objects. Each is called only if needed. Raises InvalidInputError `kind_unknown`.
    """
    name, group = _split_name(text)
    kinds = _named(_KUBERNETES_KINDS, name, group)
    if not kinds:
        kinds = _named(_OPENSHIFT_KINDS, name, group)
        if not (kinds and any(each.resource == _CLUSTER_VERSIONS for each in defined())):
            kinds = _named((*_OPENSHIFT_KINDS, *defined()), name, group)
    if not kinds and not group:
        kinds = [each for each in (*_BUILT_IN, *defined()) if name in each.categories]
    kinds = kinds or _named(stored(), name, group)
    if not kinds:
        raise _unknown_kind_error(text, (*_BUILT_IN, *defined(), *stored()))
    resources = {each.resource for each in kinds}
    return KindName(text, frozenset(resources | {key for key, each in _BY_RESOURCE.items() if each in kinds}))


def _split_name(text: str) -> tuple[str, str]:
    """Split NAME[.VERSION][.GROUP] into name and group. Each object is stored in one version, whichever is named."""
    name, _, group = text.strip().lower().partition(".")
    version = _VERSION.match(group)
    return name, group[version.end() :] if version else group


def _named(kinds: Iterable[KnownKind], name: str, group: str) -> list[KnownKind]:
    """Return the kinds with this name. As in kubectl, the group may be abbreviated: storageclasses.storage."""
    named = [
        each for each in kinds if name in each.names or (each.kind == each.resource and _plural(name) == each.plural)
    ]
    exact = [each for each in named if each.group == group] if group else []
    return exact or [each for each in named if each.group.startswith(group)]


def _unknown_kind_error(text: str, kinds: Sequence[KnownKind]) -> InvalidInputError:
    name, group = _split_name(text)
    names = {each: kind.resource if group else each for kind in kinds for each in kind.names}
    names |= {category: category for kind in kinds for category in kind.categories}
    hint = "To see which kinds there are, list the objects with --count."
    if similar := get_close_matches(name[:100], names, n=1, cutoff=0.7):
        hint = f"Did you mean {names[similar[0]]}? {hint}"
    return InvalidInputError("kind_unknown", f"{text!r} is not a built-in kind or a known custom resource", hint=hint)


def split_list(texts: Iterable[str]) -> list[str]:
    """Return the distinct items of an option that may be repeated and comma-separated."""
    items = (item.strip() for text in ([texts] if isinstance(texts, str) else texts) for item in text.split(","))
    return list(dict.fromkeys(filter(None, items)))


def split_objects(arguments: Sequence[str]) -> list[tuple[str, str]]:
    """Return the kinds and names in kubectl's arguments: `deploy/web cm/a`, `deploy web api` or `deploy,svc web`.

    Raises InvalidInputError `usage`.
    """
    words = [each.strip() for each in arguments]
    if any("/" in each for each in words):
        pairs = [(kind, name) for kind, _, name in (each.partition("/") for each in words)]
    else:
        pairs = [(kind, name) for kind in split_list(words[:1]) for name in words[1:]]
    if words and not (pairs and all(kind and name and "," not in kind and "/" not in name for kind, name in pairs)):
        hint = "Name objects as in kubectl: `deploy/web cm/settings` or `deploy web api`."
        raise InvalidInputError("usage", f"{' '.join(words)!r} is not KIND/NAME or KIND NAME", hint=hint)
    return list(dict.fromkeys(pairs))
