"""Warnings about what a restore does beyond putting objects back, and about what it cannot put back."""

from collections.abc import Callable, Iterator, Sequence

from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import ObjectEntry, PlannedObject
from holdfast.models.plan import Finding, warn
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import (
    claim_names,
    claim_spellings,
    entries,
    held_back_ordinals,
    pod_spec,
    replicas,
    runs_to_completion,
)

type Decision = tuple[Candidate, PlannedObject]

# The resources that can refer to claims, classes or cluster roles.
_HAVE_NEEDS = ("cronjobs", "daemonsets", "deployments", "jobs", "pods", "rolebindings", "statefulsets")


def side_effects(decisions: Sequence[Decision], other_claims: Sequence[ParsedKey] = ()) -> Iterator[Finding]:
    for code, text, hint, applies in _WARNINGS:
        if items := [item for candidate, item in decisions if applies(candidate, item)]:
            yield warn(code, text.format(join_first(labels(items), 5)), hint)
    yield from _quotas(decisions)
    yield from _claims_left_out(decisions, other_claims)


def export_limits(decisions: Sequence[Decision]) -> Iterator[Finding]:
    """Warn about workloads that their manifests alone do not bring back."""
    if items := [item for candidate, item in decisions if item.writes and _is_mid_rollout(candidate)]:
        text = f"the rollout of {join_first(labels(items), 5)} was paused or partial, which a manifest cannot express"
        yield warn("rollout_not_exported", text, "To bring back the earlier revision too, use holdfast object restore.")


def labels(items: Sequence[ObjectEntry]) -> list[str]:
    """Return KIND/NAME for each object, with its namespace if there are several."""
    has_several = len({each.namespace for each in items} - {""}) > 1
    return [f"{each.label} in {each.namespace}" if has_several and each.namespace else each.label for each in items]


def _is_mid_rollout(workload: Candidate) -> bool:
    if workload.key.resource == "statefulsets":
        return bool(held_back_ordinals(workload.stored))
    return workload.key.resource == "deployments" and bool(workload.spec.get("paused"))


def _runs_again(candidate: Candidate, item: PlannedObject) -> bool:
    is_job = runs_to_completion(candidate.stored) or candidate.key.resource.endswith("runs.tekton.dev")
    return item.action == "create" and is_job and not candidate.spec.get("suspend")


def _reaches_outside(candidate: Candidate, item: PlannedObject) -> bool:
    """Return whether a copy may act on something that it shares with its original."""
    spec, resource = pod_spec(candidate.stored), candidate.key.resource
    uses_node = spec.get("hostNetwork") or any(each.keys() & {"flexVolume", "hostPath"} for each in _volumes(candidate))
    is_balanced = resource == "services" and candidate.spec.get("type") == "LoadBalancer"
    is_active = resource in ("cronjobs", "ingresses", "routes") or is_balanced or bool(uses_node)
    return candidate.is_copy and item.writes and is_active


def _volumes(workload: Candidate) -> list[Object]:
    return entries(pod_spec(workload.stored), "volumes")


def _claims_left_out(decisions: Sequence[Decision], other_claims: Sequence[ParsedKey]) -> Iterator[Finding]:
    """Warn about a StatefulSet whose controller would create its claims, because none of them is selected."""
    claims = (each.key for each, _ in decisions if each.key.resource == "persistentvolumeclaims")
    selected = {(key.namespace, name) for key in (*claims, *other_claims) for name in claim_spellings(key.name)}
    starting = (
        (item, {(item.namespace, name) for name in claim_names(each.stored) if name.endswith("*")})
        for each, item in decisions
        if item.action == "create" and each.key.resource == "statefulsets" and replicas(each.stored)
    )
    if items := [item for item, needed in starting if needed - selected]:
        text = f"the claims of {join_first(labels(items), 5)} are not restored: if they are missing, it starts empty"
        yield warn("claims_left_out", text, "Check them first: kubectl get pvc")


def _quotas(decisions: Sequence[Decision]) -> Iterator[Finding]:
    """Warn if a quota may have been what kept a workload from having all its pods."""
    created = [(candidate, item) for candidate, item in decisions if item.action == "create"]
    quotas = {item.namespace: item for candidate, item in created if dig(candidate.stored, "spec", "hard")}
    limited = [
        item for each, item in created if item.was_ready is False and item.namespace in quotas and pod_spec(each.stored)
    ]
    if limited:
        quota = quotas[limited[0].namespace]
        text = f"{join_first(labels(limited), 5)} lacked pods in the backup, and may exceed {quota.label} now"
        hint = f"Quotas are restored last. To enforce one from the start, restore it first: quota/{quota.name}"
        yield warn("quota_restored_last", text, hint)


_WARNINGS: tuple[tuple[str, str, str, Callable[[Candidate, PlannedObject], object]], ...] = (
    (
        "jobs_run_again",
        "{} will run from the start, even if it has finished since the backup",
        "If it must not run twice, leave it out with --exclude-kind.",
        _runs_again,
    ),
    (
        "ephemeral_volumes",
        "overwriting {} may replace its pods, which deletes their ephemeral volumes",
        "Save what you need from them first.",
        lambda each, item: item.action == "overwrite" and any("ephemeral" in volume for volume in _volumes(each)),
    ),
    (
        "volume_shared",
        "{} is the same disk as in the source cluster",
        "Stop everything that uses it there first, and set its reclaim policy there to Retain.",
        lambda each, item: item.writes and each.key.resource == "persistentvolumes" and each.notes,
    ),
    (
        "left_to_owner",
        "leaves {} to be recreated by the owner",
        "If the owner does not do that, select the object as KIND/NAME.",
        lambda _, item: item.code == "left_to_owner",
    ),
    (
        "dependencies_created",
        "also creates {}, which apply to the whole cluster",
        "To leave them out, add --no-dependencies.",
        lambda _, item: item.needed_by and item.action == "create",
    ),
    (
        "dependencies_missing",
        "does not restore {}, which the objects need",
        "Create them, or the application may not start.",
        lambda _, item: item.code == "dependency_missing",
    ),
    (
        "dependencies_differ",
        "the cluster's {} may grant other rights than in the backup",
        "To revert one, restore it as KIND/NAME with --overwrite.",
        lambda each, item: item.needed_by and item.fields and each.key.resource.startswith("clusterrole"),
    ),
    (
        "dependencies_unchecked",
        "cannot find the claims, classes and roles that {} may need: the objects are encrypted",
        "Add what is missing as KIND/NAME.",
        lambda each, item: each.encryption and item.writes and each.key.resource in _HAVE_NEEDS,
    ),
    (
        "volume_not_copied",
        "{} will get a new, empty volume: the data stays with the original",
        "Copy the data from a snapshot. To move the disk to another cluster instead, first restore pv/NAME pvc/NAME.",
        lambda each, item: each.is_copy and item.new_volume,
    ),
    (
        "copy_is_active",
        "the copies of {} may use the same hosts, node paths or external systems as the originals",
        "To leave them out, add --exclude-kind.",
        _reaches_outside,
    ),
)
