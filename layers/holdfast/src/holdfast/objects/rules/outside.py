"""Hold back from a copy what acts outside the cluster, where its controller would fight over the original's resources.

The rules cover well-known controllers. Others cannot be recognized, so the plan lists every custom kind that it writes.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase

from holdfast.models.object_restore import ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, warn
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.versions import is_custom
from holdfast.objects.rules.workloads import entries, pod_spec

HELD_BACK = "held_back"
# The kinds that have one record for each machine.
MACHINE_RECORDS = (
    *("nodeclaims.karpenter.sh", "machines.karpenter.sh"),
    *("machines.cluster.x-k8s.io", "machines.machine.openshift.io"),
)

_LOAD_BALANCER = "would take over the original's load balancer"
_MACHINE = "would launch or take over a machine"
_CLOUD = "would take over the original's cloud resource"
_DNS = "would take over the original's DNS records"
# Patterns for PLURAL.GROUP, which is readable even if the object is encrypted. The first match decides.
_RESOURCES = (
    (("*providerconfigs.*", "*.core.cnrm.cloud.google.com"), ""),  # only credentials and settings
    (("targetgroupbindings.*", "servicenetworkendpointgroups.networking.gke.io"), _LOAD_BALANCER),
    ((*MACHINE_RECORDS, "*.cluster.x-k8s.io", "*machinesets.machine.openshift.io"), _MACHINE),
    (("*.services.k8s.aws", "*.cnrm.cloud.google.com", "*.*.*.upbound.io"), _CLOUD),
    (("dnsendpoints.externaldns.k8s.io",), _DNS),
)
# Crossplane's managed and composite resources, its claims, and Azure Service Operator's resources have many groups.
_CLOUD_FIELDS = frozenset(("azureName", "compositionRef", "crossplane", "forProvider"))
_CLOUD_ANNOTATIONS = frozenset(("crossplane.io/external-name", "serviceoperator.azure.com/resource-id"))


def why_held_back(candidate: Candidate, request: ObjectRequest, *, is_managed: bool = False) -> str:
    """Return why the object stays out of a copy, or "". Pass it with the namespace that it has in the backup.

    A workload `is_managed` if its controller is selected too, and therefore decides for it.
    """
    is_copy = request.from_cluster or candidate.key.namespace in request.into_namespace
    if not is_copy or request.source_gone or candidate.requested_by_name:
        return ""
    resource = candidate.key.resource
    if "." not in resource:
        return _DNS if not is_managed and any(map(_owns_dns, entries(pod_spec(candidate.stored), "containers"))) else ""
    for patterns, reason in _RESOURCES:
        if any(fnmatchcase(resource, each) for each in patterns):
            return reason
    annotations = dig(candidate.stored, "metadata", "annotations") or {}
    return _CLOUD if candidate.spec.keys() & _CLOUD_FIELDS or annotations.keys() & _CLOUD_ANNOTATIONS else ""


def outside_warnings(request: ObjectRequest, items: Sequence[PlannedObject]) -> Iterator[Finding]:
    """Name every kind that a copy holds back, and every custom kind that it writes. The lists are never shortened."""
    if held := [each for each in items if each.code == HELD_BACK]:
        text = f"holds back what would act on the original's machines, addresses or cloud resources: {_counted(held)}"
        hint = (
            "To list the objects, add --dry-run --verbose. To copy one, select it as KIND/NAME; "
            "if the original no longer runs, add --source-gone."
        )
        yield warn(HELD_BACK, text, hint)
    copies = (each for each in items if request.from_cluster or each.namespace in request.into_namespace.values())
    # The kind of an encrypted custom resource is its PLURAL.GROUP.
    if custom := [each for each in copies if each.writes and (is_custom(each.api_version) or "." in each.kind)]:
        text = f"copies custom resources, which may use the same external systems as the originals: {_counted(custom)}"
        yield warn("copy_is_active", text, "To leave a kind out, add --exclude-kind.")


def _owns_dns(container: Object) -> bool:
    """Return whether a container runs external-dns, which deletes the records of its owner id that it does not want."""
    program = str(container.get("image")).rpartition("/")[2].partition("@")[0].partition(":")[0]
    arguments = (*(container.get("command") or ()), *(container.get("args") or ()))
    return program == "external-dns" or any(str(each).startswith("--txt-owner-id") for each in arguments)


def _counted(items: Iterable[PlannedObject]) -> str:
    kinds = Counter(".".join(filter(None, (each.kind, _group(each)))) for each in items)
    return ", ".join(f"{count} {kind}" for kind, count in sorted(kinds.items()))


def _group(item: PlannedObject) -> str:
    return "" if "." in item.kind else item.api_version.rpartition("/")[0]
