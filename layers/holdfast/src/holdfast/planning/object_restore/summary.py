"""The steps, findings and summary text of an object restore's plan."""

import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from holdfast.models.object_restore import ObjectEntry, ObjectPlan, ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.models.text import sanitize
from holdfast.planning.object_restore.candidates import Candidate
from holdfast.planning.text.name_lists import join_first, summarize

# Used in place of a node name in the steps and in the journal.
API_SERVER = "api-server"
_ON_API_SERVER = (NodeCommand(node=API_SERVER),)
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
    title="Point owner references at the owners that exist now",
    commands=_ON_API_SERVER,
    done_when="each created object names its owners",
)
COMPARE = RestoreStep(
    name="compare-objects",
    phase="Finished",
    title="Compare the cluster with the backup",
    commands=_ON_API_SERVER,
    done_when="each object was read back",
)
STEPS = (WRITE, LINK, COMPARE)
# Warnings that only predict an outcome. Once the run has finished, its results replace them.
PREDICTIONS = frozenset(("objects_rejected", "objects_overwritten", "volume_lost"))
_VOLUMES = ("persistentvolumeclaims", "persistentvolumes")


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


def findings(cluster_id: str, candidates: Sequence[Candidate], items: Sequence[PlannedObject]) -> Iterator[Finding]:
    """Yield the findings: refusals, and warnings for the approver."""
    yield from _refusals(items)
    written = [(candidate, item) for candidate, item in zip(candidates, items, strict=True) if item.writes]
    if blocked := [each for each in items if each.action == "blocked"]:
        yield warn("objects_blocked", f"cannot restore {format_reasons(blocked)}")
    if rejected := [each for each in items if each.dry_run == "rejected"]:
        yield warn(
            "objects_rejected", f"the dry run rejected {format_reasons(rejected)}", "Fix the cause before you approve."
        )
    if claims := [each for each in items if each.new_volume]:
        yield warn(
            "volume_lost",
            f"the data of {format_names(claims)} is gone",
            "Restore the data from a backup of the volume.",
        )
    if unchecked := [
        item for candidate, item in written if candidate.encryption and candidate.key.resource in _VOLUMES
    ]:
        text = f"cannot check whether the data of {format_names(unchecked)} still exists: the objects are encrypted"
        yield warn("volume_unchecked", text, "Check that the claims bind and their disks exist: kubectl get pv")
    if overwritten := [each for each in items if each.action == "overwrite"]:
        text = f"overwrites {format_names(overwritten)}"
        if newer := [each for each in overwritten if each.state == "newer"]:
            text += f"; recreated since the backup: {format_names(newer)}"
        yield warn("objects_overwritten", text, f"To save their current state first: holdfast backup run {cluster_id}")
    created = [candidate.manifest for candidate, item in written if item.action == "create" and candidate.manifest]
    if finalizers := {sanitize(str(name)) for each in created for name in each["metadata"].get("finalizers", ())}:
        hint = "Make sure that their controllers run, or the objects cannot be deleted later."
        yield warn("finalizers_kept", f"objects keep their finalizers: {summarize(finalizers)}", hint)


def _refusals(items: Sequence[PlannedObject]) -> Iterator[Finding]:
    if terminating := next(
        (each for each in items if (each.kind, each.code) == ("Namespace", "object_terminating")), None
    ):
        hint = f"Wait until it is gone: kubectl wait --for=delete namespace/{terminating.name}"
        yield refuse("namespace_terminating", f"namespace {terminating.name} is still being deleted", hint)
    elif not any(each.writes for each in items):
        text, hint = "no object is missing from the cluster", "Add --dry-run to see each object."
        if blocked := [each for each in items if each.action == "blocked"]:
            text = f"cannot restore {format_reasons(blocked)}"
        elif changed := [each for each in items if each.action == "keep" and each.fields]:
            text, hint = (
                f"{text}; changed since the backup: {format_names(changed)}",
                "Add --overwrite to revert changes.",
            )
        yield refuse("nothing_to_restore", text, hint)


def format_names(entries: Sequence[ObjectEntry]) -> str:
    return join_first([each.label for each in entries], 5)


def format_reasons(entries: Sequence[ObjectEntry]) -> str:
    return join_first([f"{each.label} ({each.reason})" for each in entries], 3)


def tally(words: Iterable[str]) -> str:
    """Return counts such as "5 created, 2 skipped"."""
    return ", ".join(f"{count} {word}" for word, count in Counter(words).most_common())


def impact(plan: ObjectPlan) -> Iterator[tuple[str, str]]:
    """Yield the summary shown to the approver, as (label, value) pairs."""
    yield "selection", sanitize(cli_arguments(plan.request))
    actions = (each.action for each in plan.items)
    yield "objects", tally(each if each in ("blocked", "lost") else f"to {each}" for each in actions)
    if dry_runs := [each.dry_run for each in plan.items if each.dry_run]:
        yield "dry run", tally(dry_runs)


def cli_arguments(request: ObjectRequest) -> str:
    """Return the request as arguments of `holdfast object restore`."""
    words = list(request.names)
    for option, value in (("-n", request.namespace), ("--kind", request.kind), ("-l", request.selector)):
        words += [option, value] if value else []
    flags = ("overwrite", "decrypt", "allow_unknown_fields")
    return shlex.join([*words, *(f"--{flag.replace('_', '-')}" for flag in flags if getattr(request, flag))])
