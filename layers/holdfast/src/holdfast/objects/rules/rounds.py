"""Decide which objects wait for a later round: admission gates, and what needs an object that is itself postponed.

An admission gate is an object that can reject other writes: a webhook configuration, a policy or a quota.

CRDs, namespaces, storage, RBAC, configuration, network policies and Services are restored first, then workloads and
custom resources, then owners and field managers. If a webhook is not up yet, the object is postponed, with all that
needs it, and retried in rounds for up to five minutes (`--ready-timeout`).

Webhook configurations, admission policies and quotas come last, because they can reject writes. A webhook waits until
the workload behind its Service is ready, or for one minute if its pods are running: some operators need the
configuration to become ready.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from holdfast.models.object_restore import PlannedObject, RestoredObject
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.workloads import STATEFUL_SET, claim_names, claim_spellings, entries

OTHER_OBJECTS = "the objects that it could reject"
_GATE_KINDS = frozenset(
    (
        *("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "ResourceQuota"),
        *("MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding"),
    )
)
_GATE_GROUPS = ("constraints.gatekeeper.sh", "policies.kyverno.io")
_KYVERNO_POLICIES = (("kyverno.io", "ClusterPolicy"), ("kyverno.io", "Policy"))
_DATA_KINDS = ("Secret", "ConfigMap", "PersistentVolumeClaim")
_ROLLOUT_KINDS = ("ControllerRevision", "ReplicaSet", "Pod")
# Some operators stay unready until they find their webhook configuration, to which they add their CA.
_STARTED_BACK_END_WAIT_S = 60


class BackEnd(NamedTuple):
    """A workload that serves a webhook and is not ready."""

    label: str
    has_started: bool  # one of its pods is running


def is_gate(item: PlannedObject) -> bool:
    """Return whether the planned write puts a gate into force."""
    group = item.api_version.rpartition("/")[0]
    is_policy = group in _GATE_GROUPS or (group, item.kind) in _KYVERNO_POLICIES
    return item.action in ("create", "overwrite") and (item.kind in _GATE_KINDS or is_policy)


def called_services(gate: Candidate) -> set[tuple[str, str]]:
    """Return the namespace and name of each Service that a webhook configuration calls."""
    services = filter(None, (dig(each, "clientConfig", "service") for each in entries(gate.stored, "webhooks")))
    return {(str(dig(each, "namespace")), str(dig(each, "name"))) for each in services}


def gate_awaits(unready: Sequence[BackEnd], waited_s: float, timeout_s: int, *, others_wait: bool) -> str:
    """Return what a gate waits for, or "" if it is written now.

    A webhook whose pods have not even started is never written, because it could only block the cluster.
    """
    if not unready:
        return OTHER_OBJECTS if others_wait and waited_s < timeout_s else ""
    is_overdue = waited_s >= min(_STARTED_BACK_END_WAIT_S, timeout_s)
    return next((f"its back end {each.label}" for each in unready if not (each.has_started and is_overdue)), "")


def outstanding(results: Iterable[RestoredObject]) -> int:
    """Return the number of postponed writes and links. A round makes progress if it lowers this number."""
    return sum(1 if each.written else 2 for each in results if each.waits_for)


class Postponed:
    """The objects that are not written yet, other than gates."""

    def __init__(self) -> None:
        self._names: dict[tuple[str, str], set[str]] = defaultdict(set)

    def update(self, item: PlannedObject, result: RestoredObject) -> None:
        if result.result == "waiting" and item.action != "complete" and not is_gate(item):
            self._names[item.kind, item.namespace].add(item.name)
        elif names := self._names.get((item.kind, item.namespace)):
            names.discard(item.name)

    def prerequisite(self, candidate: Candidate) -> str:
        """Return a postponed object that must exist before this one is created, or ""."""
        return next(self._prerequisites(candidate), "") if self._names else ""

    def owner(self, candidate: Candidate) -> str:
        """Return a postponed owner of this object, or ""."""
        scopes = (candidate.key.namespace, "")
        owners = ((each["kind"], each["name"]) for each in candidate.owners)
        return next((f"{k}/{name}" for k, name in owners if any(name in self._of(k, each) for each in scopes)), "")

    def _prerequisites(self, candidate: Candidate) -> Iterator[str]:
        resource, namespace, name = candidate.key
        for kind, needed in (("Namespace", namespace), ("CustomResourceDefinition", resource)):
            if needed in self._of(kind, ""):
                yield f"{kind}/{needed}"
        if "." in resource and namespace:  # its operator would generate these again, with other contents
            yield from (f"{kind}/{min(names)}" for kind in _DATA_KINDS if (names := self._of(kind, namespace)))
        if resource == "pods":
            account = str(candidate.spec.get("serviceAccountName"))
            yield from [f"ServiceAccount/{account}"] if account in self._of("ServiceAccount", namespace) else []
        if candidate.group_kind == STATEFUL_SET:  # its controller would create them empty
            claims, used = sorted(self._of("PersistentVolumeClaim", namespace)), claim_names(candidate.stored)
            yield from (f"PersistentVolumeClaim/{each}" for each in claims if claim_spellings(each) & used)
        if resource in ("daemonsets", "deployments", "statefulsets"):  # its controller would start the rollout over
            parts = ((kind, each) for kind in _ROLLOUT_KINDS for each in sorted(self._of(kind, namespace)))
            yield from (f"{kind}/{each}" for kind, each in parts if each.rpartition("-")[0] == name)

    def _of(self, kind: str, namespace: str) -> set[str]:
        return self._names.get((kind, namespace), set())
