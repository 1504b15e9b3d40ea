"""The notice of a mass deletion. It has only namespaces, kinds and counts, because a name can be a secret."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import summarize
from holdfast.common.times import format_time
from holdfast.continuous.rules.bursts import count_by_kind
from holdfast.models.deletions import DeletedObjects, DeletionNotice

SEVERAL = "*"
# Slack cuts a message at 3,000 characters, and a command must arrive whole.
_MAX_OPTION_LENGTH = 600


@dataclass(frozen=True)
class MassDeletion:
    """`revision` is the last one before it, at which the `newer_namespaces` did not exist yet."""

    cluster_id: str
    noticed_at: datetime
    revision: int
    deleted_namespaces: frozenset[str]
    newer_namespaces: frozenset[str]
    objects: Sequence[DeletedObjects]
    is_over: bool
    has_more_namespaces: bool
    is_encrypted: bool

    @property
    def namespaces(self) -> set[str]:
        return {*self.deleted_namespaces, *(each.namespace for each in self.objects)} - {""}


def describe_deletion(deletion: MassDeletion) -> DeletionNotice:
    kinds: Counter[str] = Counter()
    for each in deletion.objects:
        kinds[each.resource] += each.count
    total, gone = kinds.total(), sorted(deletion.deleted_namespaces)
    parts = [f"namespace {gone[0]}" if len(gone) == 1 else plural(len(gone), "namespace")] if gone else []
    what = " and ".join([*parts, *([plural(total, "object")] if total else [])])
    if deletion.has_more_namespaces:
        what = f"at least {what}"
    verb = "was" if len(gone) + total == 1 else "were"
    kinds.pop(SEVERAL, None)
    lines = [
        f"In {deletion.cluster_id}, {what} {verb} deleted. Holdfast has restored nothing.",
        *([] if deletion.is_over else ["The deletions had not stopped yet, so the counts are incomplete."]),
        "",
        *_instructions(deletion),
        "",
        f"Noticed:    {format_time(deletion.noticed_at, UTC)}",
        *([f"Deleted:    namespaces {summarize(gone)}"] if len(gone) > 1 else []),
        *([f"Objects:    {count_by_kind(kinds)}"] if kinds else []),
        *([f"Namespaces: {_names(deletion.namespaces)}"] if deletion.namespaces - set(gone) else []),
        "",
        "Pods, Jobs and what else a cluster deletes all the time are not counted.",
    ]
    return DeletionNotice(
        cluster_id=deletion.cluster_id,
        noticed_at=deletion.noticed_at,
        subject=f"Holdfast: {deletion.cluster_id}: {what} deleted",
        text="\n".join(lines) + "\n",
    )


def _instructions(deletion: MassDeletion) -> Iterator[str]:
    yield "If this was a mistake, restore what is missing. Nothing changes until you approve the plan:"
    yield ""
    options = " --decrypt --wait" if deletion.is_encrypted else " --wait"
    for selection, revision in _selections(deletion):
        yield f"    holdfast object restore {deletion.cluster_id} {selection} --revision {revision}{options}"
    if not deletion.is_over and deletion.namespaces - deletion.deleted_namespaces:
        yield ""
        yield "If the deletions have since reached other namespaces, select all of them with -A."
    if newer := deletion.namespaces & deletion.newer_namespaces:
        yield ""
        yield f"These namespaces were created after that revision, and need a later one: {summarize(newer)}"


def _selections(deletion: MassDeletion) -> Iterator[tuple[str, int]]:
    """A namespace does not include cluster-scoped objects, so they need a command, and may need an earlier revision."""
    resources = {each.resource for each in deletion.objects}
    cluster_scoped = {each.resource for each in deletion.objects if not each.namespace}
    if "persistentvolumeclaims" in resources:  # a claim brings its volume
        cluster_scoped.discard("persistentvolumes")
    if cluster_scoped:
        first = min(each.revision for each in deletion.objects if each.resource in cluster_scoped)
        yield f"-A --kind {','.join(sorted(cluster_scoped))}", min(deletion.revision, first - 1)
    if namespaces := ",".join(sorted(deletion.namespaces - deletion.newer_namespaces)):
        is_listed = SEVERAL not in namespaces and len(namespaces) <= _MAX_OPTION_LENGTH
        yield f"-n {namespaces}" if is_listed else "-A", deletion.revision


def _names(namespaces: set[str]) -> str:
    return summarize(namespaces - {SEVERAL}) + (", among others" if SEVERAL in namespaces else "")
