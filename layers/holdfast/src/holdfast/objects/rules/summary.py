"""The steps, findings and summary text of an object restore's plan."""

import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence

from holdfast.common.text.name_lists import join_first, summarize
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import READY_TIMEOUT_S, ObjectEntry, ObjectPlan, ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.models.text import sanitize
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.helm_history import OTHER_HISTORY
from holdfast.objects.rules.outside import HELD_BACK
from holdfast.objects.rules.provider import PROVIDER_MANAGED
from holdfast.objects.rules.side_effects import labels, side_effects
from holdfast.objects.rules.terminating import TERMINATING, finish_deletion_hint
from holdfast.objects.rules.workloads import claim_specs

# Used in place of a node name in the steps and in the journal.
API_SERVER = "api-server"
_ON_API_SERVER = (NodeCommand(node=API_SERVER),)
CHECK = RestoreStep(
    name="check-backup",
    phase="Restore",
    title="Check the selected objects against the signed backup",
    commands=_ON_API_SERVER,
    done_when="the snapshot matches its manifest and has the planned objects",
)
SAVE = RestoreStep(
    name="save-objects",
    phase="Restore",
    title="Save the objects that will be overwritten",
    commands=_ON_API_SERVER,
    done_when="each of them is stored with the run",
)
WRITE = RestoreStep(
    name="write-objects",
    phase="Restore",
    title="Write the objects, in the order of their dependencies",
    commands=_ON_API_SERVER,
    done_when="the API server has accepted or rejected each object",
    no_return=True,
)
LINK = RestoreStep(
    name="link-owners",
    phase="Restore",
    title="Restore owner references, field managers and rollout state",
    commands=_ON_API_SERVER,
    done_when="each written object names its owners and managers",
)
CONVERGE = RestoreStep(
    name="converge",
    phase="Restore",
    title="Retry the postponed objects, then write webhooks, policies and quotas",
    commands=_ON_API_SERVER,
    done_when="no object waits, or the time is up",
)
AWAIT = RestoreStep(
    name="await-ready",
    phase="Finished",
    title="Wait for claims to bind and workloads to become ready",
    commands=_ON_API_SERVER,
    done_when="all are ready, or the time is up",
)
COMPARE = RestoreStep(
    name="compare-objects",
    phase="Finished",
    title="Compare the cluster with the backup",
    commands=_ON_API_SERVER,
    done_when="each object was read back",
)
STEPS = (CHECK, SAVE, WRITE, LINK, CONVERGE, AWAIT, COMPARE)
# Warnings that only predict an outcome. Once the run has finished, its results replace them.
PREDICTIONS = frozenset(
    (
        "backup_passed_over",
        "cluster_lost_data",
        "dependencies_created",
        "ephemeral_volumes",
        "jobs_run_again",
        "objects_rejected",
        "objects_overwritten",
        "volume_lost",
        "volume_not_copied",
    )
)
_EARLIER_HINT = "If objects were deleted before it was taken, name an earlier backup: holdfast backup list {}"
_RECREATED_HINT = (
    "To go back to a volume that still exists, save what you need from the new one, delete the claim and the workload "
    "that uses it, and restore both."
)
_VOLUMES = ("persistentvolumeclaims", "persistentvolumes")


def steps_for(request: ObjectRequest, items: Sequence[PlannedObject]) -> tuple[RestoreStep, ...]:
    """Return the steps that have something to do."""
    is_needed = {
        CHECK.name: not request.undo,
        SAVE.name: any(each.action == "overwrite" for each in items),
        AWAIT.name: bool(request.ready_timeout_s) and any(each.was_ready for each in items),
    }
    return tuple(each for each in STEPS if is_needed.get(each.name, True))


def storage_classes(candidates: Iterable[Candidate]) -> set[str]:
    specs = (spec for each in candidates if each.stored for spec in claim_specs(each.stored))
    return {name for spec in specs if isinstance(name := spec.get("storageClassName"), str)}


def request_notes(
    request: ObjectRequest, candidates: Sequence[Candidate], used_classes: Collection[str] = ()
) -> Iterator[Finding]:
    """Point out options that do less than the user may expect. `used_classes` adds to those of the candidates."""
    if not request.ready_timeout_s:
        yield warn("readiness_unchecked", "claims and workloads are not checked for readiness")
    is_wide = request.all_namespaces or set(request.namespace) & set("*?[")
    if request.from_cluster and is_wide and not request.whole_cluster:
        text = "system namespaces (kube-*, openshift*) go into another cluster only if they are selected by name"
        yield info("system_namespaces_skipped", text)
    used = storage_classes(candidates).union(used_classes)
    if unused := [old for old, new in request.storage_class.items() if new not in used]:
        text = sanitize(f"no readable claim that is copied has storage class {summarize(unused)}")
        yield warn("storage_class_unused", text, "Check the left side of --storage-class.")


def unmatched_warnings(terms: Sequence[str]) -> Iterator[Finding]:
    """Warn about each term of the selection that matches nothing in the backup."""
    for term in terms:
        effect = ", so it leaves nothing out" if term.startswith("--exclude") else ""
        yield warn("selection_unmatched", sanitize(f"{term} matches nothing{effect}"), "Check its spelling.")


def selection_warnings(cluster_id: str, candidates: Iterable[Candidate], encrypted_count: int) -> Iterator[Finding]:
    """Warn about objects that the selection may have missed.

    `encrypted_count` is the number of objects that the label selector could not check because they are encrypted.
    """
    for candidate in candidates:
        if candidate.group_kind == "Namespace" and candidate.metadata.get("deletionTimestamp"):
            text = sanitize(
                f"namespace {candidate.key.name} was being deleted during the backup, so objects may be missing"
            )
            yield warn("backup_during_deletion", text, f"Consider an earlier backup: holdfast backup list {cluster_id}")
    if encrypted_count:
        text = f"the label selector cannot match encrypted objects ({encrypted_count} left out)"
        yield warn("labels_encrypted", text, "Select them as KIND/NAME, or with --kind.")


def findings(
    cluster_id: str, candidates: Sequence[Candidate], items: Sequence[PlannedObject], *, preview: bool = False
) -> Iterator[Finding]:
    """Yield the findings: refusals, and warnings for the approver."""
    yield from item_findings(cluster_id, items, preview=preview)
    yield from content_warnings(list(zip(candidates, items, strict=True)))


def item_findings(
    cluster_id: str, items: Sequence[PlannedObject], *, preview: bool, volumes: Sequence[str] | None = None
) -> Iterator[Finding]:
    """Yield the findings that need only the plan's items. `volumes` are those at risk, or None if that is unknown."""
    finish = finish_deletion_hint([each for each in items if each.code == TERMINATING], volumes)
    yield from _refusals(cluster_id, items, finish, preview=preview)
    if recreated := [each for each in items if each.code == "claim_recreated"]:
        yield warn("claim_recreated", f"keeps {format_reasons(recreated)}", _RECREATED_HINT)
    if blocked := [each for each in items if each.action == "blocked"]:
        yield warn("objects_blocked", f"cannot restore {format_reasons(blocked)}", finish)
    if rejected := [each for each in items if each.dry_run == "rejected"]:
        yield warn(
            "objects_rejected", f"the dry run rejected {format_reasons(rejected)}", "Fix the cause before you approve."
        )
    if overwritten := [each for each in items if each.action == "overwrite"]:
        text = f"overwrites {format_names(overwritten)}"
        if newer := [each for each in overwritten if each.state == "newer"]:
            text += f"; recreated since the backup: {format_names(newer)}"
        undo = f"holdfast object undo RUN --cluster {cluster_id}"
        yield warn("objects_overwritten", text, f"They are saved first. To put them back: {undo}")
    if left_out := [each.reason for each in items if each.code == PROVIDER_MANAGED]:
        text = f"leaves out what belongs to the cluster or its provider: {tally(left_out)}"
        hint = "To list the objects, add --dry-run --verbose. To restore some anyway, select them with -n or KIND/NAME."
        yield warn(PROVIDER_MANAGED, text, hint)


def content_warnings(
    decisions: Sequence[tuple[Candidate, PlannedObject]], other_claims: Sequence[ParsedKey] = ()
) -> Iterator[Finding]:
    """Yield the warnings that depend on the objects' contents. `other_claims` are in other parts of the selection."""
    written = [(candidate, item) for candidate, item in decisions if item.writes]
    if claims := [item for candidate, item in written if item.new_volume and not candidate.is_copy]:
        yield warn(
            "volume_lost",
            f"the data of {format_names(claims)} is gone",
            "Restore the data from a backup of the volume. If the disk still exists, restore pv/NAME pvc/NAME.",
        )
    if unchecked := [
        item for candidate, item in decisions if candidate.encryption and candidate.key.resource in _VOLUMES
    ]:
        text = f"cannot check whether the data of {format_names(unchecked)} still exists: the objects are encrypted"
        yield warn("volume_unchecked", text, "Check that the claims bind and their disks exist: kubectl get pv")
    created = [candidate.manifest for candidate, item in written if item.action == "create" and candidate.manifest]
    if finalizers := {sanitize(str(name)) for each in created for name in each["metadata"].get("finalizers", ())}:
        hint = "Make sure that their controllers run, or the objects cannot be deleted later."
        yield warn("finalizers_kept", f"objects keep their finalizers: {summarize(finalizers)}", hint)
    yield from side_effects(decisions, other_claims)


def _refusals(cluster_id: str, items: Sequence[PlannedObject], finish: str, *, preview: bool) -> Iterator[Finding]:
    if terminating := next((each for each in items if (each.kind, each.code) == ("Namespace", TERMINATING)), None):
        yield refuse("namespace_terminating", f"namespace {terminating.name} is still being deleted", finish)
    elif not any(each.writes for each in items):
        text, hint = "no object is missing from the cluster", "" if preview else "Add --dry-run to see each object."
        if blocked := [each for each in items if each.action == "blocked"]:
            text, hint = f"cannot restore {format_reasons(blocked)}", finish or hint
        elif recreated := [each for each in items if each.code == "claim_recreated"]:
            text, hint = f"{text}, but {format_names(recreated)} no longer has its data", _RECREATED_HINT
        elif left_out := [each for each in items if each.code == "dependency_missing"]:
            text = f"cannot restore {format_reasons(left_out)}"
        elif lost := [each for each in items if each.action == "lost"]:
            text = f"cannot restore {format_reasons(lost)}"
        elif held := [each for each in items if each.code == HELD_BACK]:
            text = f"nothing is left to copy but what is held back: {format_reasons(held)}"
            hint = "Select them as KIND/NAME, or if the original no longer runs, add --source-gone."
        elif owned := [each for each in items if each.code == "left_to_owner"]:
            text, hint = f"only objects with an owner are missing: {format_reasons(owned)}", "Select them as KIND/NAME."
        elif records := [each for each in items if each.code == OTHER_HISTORY]:
            text, hint = (
                f"no object can be restored as it is: {records[0].reason}",
                "Use helm rollback, or add --overwrite.",
            )
        elif changed := [each for each in items if each.action == "keep" and each.fields and not each.needed_by]:
            text, hint = (
                f"{text}; changed since the backup: {format_names(changed)}",
                "Add --overwrite to revert changes.",
            )
        elif unread := [each for each in items if (each.action, each.state, each.needed_by) == ("keep", "present", "")]:
            text += f"; not compared, because encrypted or unreadable: {format_names(unread)}"
            hint = f"If they were recreated or changed, add --overwrite --decrypt. {_EARLIER_HINT.format(cluster_id)}"
        elif items and all(each.action == "skip" for each in items):
            text = f"none of the selected objects is restored: {format_reasons(items)}"
        else:
            text, hint = f"{text}, compared with this backup", _EARLIER_HINT.format(cluster_id)
        yield refuse("nothing_to_restore", text, hint)


def format_names(entries: Sequence[ObjectEntry]) -> str:
    return join_first(labels(entries), 5)


def format_reasons(entries: Sequence[ObjectEntry]) -> str:
    return join_first([f"{label} ({each.reason})" for label, each in zip(labels(entries), entries, strict=True)], 3)


def tally(words: Iterable[str]) -> str:
    """Return counts such as "5 created, 2 skipped"."""
    return ", ".join(f"{count} {word}" for word, count in Counter(words).most_common())


def impact(plan: ObjectPlan) -> Iterator[tuple[str, str]]:
    """Yield the summary shown to the approver, as (label, value) pairs."""
    request = plan.request
    yield "selection", sanitize(f"what {request.undo} overwrote" if request.undo else cli_arguments(request))
    if request.from_cluster:
        yield "source", f"cluster {request.from_cluster}, including its Secrets"
    elif request.is_copy:
        yield "source", f"namespace {summarize(request.into_namespace)}, including its Secrets"
    actions = (each.action for each in plan.items)
    yield "objects", tally(each if each in ("blocked", "lost") else f"to {each}" for each in actions)
    if dry_runs := [each.dry_run for each in plan.items if each.dry_run]:
        yield "dry run", tally(dry_runs)
    if gaps := list(_dry_run_gaps(plan.items)):
        yield "not checked", "; ".join(gaps)


def _dry_run_gaps(items: Sequence[PlannedObject]) -> Iterator[str]:
    missing = {each.name for each in items if (each.kind, each.action) == ("Namespace", "create")}
    if missing and any(each.writes and each.namespace in missing for each in items):
        yield f"policies, quotas and webhooks in {summarize(missing)} (not created yet)"
    if any(each.kind == "Service" and each.dry_run == "partial" for each in items):
        yield "whether chosen IPs and node ports are free"
    if any(each.writes and each.was_ready is not None and each.kind != "PersistentVolumeClaim" for each in items):
        yield "whether pods are admitted and start"


def cli_arguments(request: ObjectRequest) -> str:
    """Return the request as arguments of `holdfast object restore`, without --into, or of `holdfast object undo`."""
    words = [request.undo] if request.undo else [*request.names, *(["-A"] if request.all_namespaces else [])]
    options = {
        "--before-deletion": request.deleted_with,
        "-n": request.namespace,
        "--kind": request.kind,
        "-l": request.selector,
        "--exclude-namespace": request.exclude_namespace,
        "--exclude-kind": request.exclude_kind,
        "--into-namespace": ",".join(map("=".join, request.into_namespace.items())),
        "--storage-class": ",".join(map("=".join, request.storage_class.items())),
        "--ready-timeout": "" if request.ready_timeout_s == READY_TIMEOUT_S else f"{request.ready_timeout_s}s",
    }
    words += [word for option, value in options.items() if value for word in (option, value)]
    flags = ("overwrite", "decrypt", "allow_unknown_fields", "no_dependencies", "source_gone")
    return shlex.join([*words, *(f"--{flag.replace('_', '-')}" for flag in flags if getattr(request, flag))])
