"""The request, plan and report of an object restore. They name objects and fields, but never contain values."""

from collections import Counter
from typing import Annotated, Any, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.models.base import ClusterId, Model, RunId, Sha256Hex, StoredModel
from holdfast.models.text import SafeText

# `newer`: the live object differs, and was recreated after the backup.
# `present`: the object exists, but the backup's copy cannot be read.
ObjectState = Literal["missing", "unchanged", "different", "newer", "present", "unchecked"]
# `rebind`: make a released volume available to its claim again.
# `complete`: add what an object from an earlier run still lacks.
# `skip`: the cluster generates the object.
# `lost`: the volume's disk is gone.
ObjectAction = Literal["create", "overwrite", "rebind", "complete", "keep", "skip", "blocked", "lost"]
# `waiting`: postponed to a later round. If the time runs out, it becomes `failed`.
ObjectResult = Literal[
    "created", "overwritten", "rebound", "completed", "unchanged", "kept", "skipped", "waiting", "failed", "lost"
]
# `contents`: the subjects or the default marker that Holdfast left out of a dependency.
ObjectLack = Literal["contents", "owners", "managers"]

READY_TIMEOUT_S = 300

_Text = Annotated[str, StringConstraints(strip_whitespace=True, max_length=4000)]
_Namespace = Annotated[str, StringConstraints(pattern=r"^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$")]
_ClassName = Annotated[str, StringConstraints(pattern=r"^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$")]


def _omitted(default: Any, **options: Any) -> Any:
    """Return a field that is left out of JSON while it has its default, so that older plans keep their digest."""
    return Field(default=default, exclude_if=lambda value: bool(value == default), **options)


class ObjectRequest(Model):
    """Which objects to restore, and how. Select namespaces, named objects, or named objects in namespaces."""

    namespace: _Text = Field(default="", description="Namespaces or patterns, separated by commas.")
    names: tuple[_Text, ...] = Field(default=(), max_length=100, description="Each as KIND/NAME.")
    kind: _Text = Field(default="", description="Kinds as for kubectl, separated by commas.")
    selector: _Text = Field(default="", description="A label selector.")
    overwrite: bool = Field(default=False, description="Also change objects that exist and differ.")
    decrypt: bool = Field(default=False, description="After the approval, decrypt objects with the backup's keys.")
    allow_unknown_fields: bool = Field(
        default=False, description="Drop unknown fields instead of skipping the objects that have them."
    )
    all_namespaces: bool = _omitted(default=False, description="Select every namespace.")
    exclude_namespace: _Text = _omitted("", description="Namespaces or patterns to leave out, separated by commas.")
    exclude_kind: _Text = _omitted("", description="Kinds to leave out, separated by commas.")
    no_dependencies: bool = _omitted(default=False, description="Leave out missing CRDs, classes and cluster RBAC.")
    into_namespace: dict[_Namespace, _Namespace] = _omitted(
        {}, max_length=100, description="Restore a copy of each namespace under a new name."
    )
    from_cluster: ClusterId | None = _omitted(None, description="The cluster that the backup belongs to, if another.")
    storage_class: dict[_ClassName, _ClassName] = _omitted(
        {}, max_length=100, description="The storage classes that copied claims use instead of their own."
    )
    source_gone: bool = _omitted(
        default=False, description="The original no longer runs, so the copy may take over its external resources."
    )
    ready_timeout_s: int = _omitted(
        READY_TIMEOUT_S, ge=0, le=3600, description="How long to wait for claims and workloads; 0 skips the check."
    )
    whole_cluster: bool = _omitted(
        default=False,
        description="With all_namespaces: add cluster-scoped objects, and leave out what the provider manages. "
        "Always on for a backup that has objects only.",
    )
    undo: RunId | None = _omitted(None, description="Instead of a selection: put back what this run overwrote.")
    deleted_with: _Text = _omitted(
        "", description="Instead of a selection and a point: all that was deleted together with KIND/[NAMESPACE/]NAME."
    )
    deleted_keys: tuple[str, ...] = _omitted((), description="Set in the plan: the objects that deleted_with selects.")

    @property
    def is_copy(self) -> bool:
        """Whether objects go into another namespace or cluster, whose users can then read their Secrets."""
        return bool(self.into_namespace or self.from_cluster)

    @model_validator(mode="after")
    def _selects_something(self) -> Self:
        if self.undo:
            if self.model_dump(exclude_defaults=True).keys() - {"undo", "ready_timeout_s"}:
                raise ValueError("undo cannot be combined with a selection or its options")
        elif self.deleted_with:
            if self.namespace or self.names or self.all_namespaces or self.kind or self.selector or self.is_copy:
                raise ValueError("deleted_with cannot be combined with a selection or a copy")
        elif not (self.namespace or self.names or self.all_namespaces or self.into_namespace):
            raise ValueError("specify a namespace, all namespaces, or objects as KIND/NAME")
        if not all(all(each.partition("/")) for each in self.names):
            raise ValueError("name each object as KIND/NAME, for example configmap/settings")
        if self.names and (self.kind or self.selector):
            raise ValueError("KIND/NAME cannot be combined with a kind or a label selector")
        if self.whole_cluster and (self.names or not self.all_namespaces):
            raise ValueError("whole_cluster requires all_namespaces, and cannot be combined with KIND/NAME")
        return self

    @model_validator(mode="after")
    def _copies_have_their_own_place(self) -> Self:
        uses = Counter((*self.into_namespace, *self.into_namespace.values()))
        if twice := [name for name, count in uses.items() if count > 1]:
            raise ValueError(f"each copy needs a namespace of its own, but {twice[0]} is named twice")
        if self.storage_class and not self.is_copy:
            raise ValueError("only a copy in another namespace or cluster can use other storage classes")
        if self.source_gone and not self.is_copy:
            raise ValueError("only a copy in another namespace or cluster has a source that can be gone")
        return self


class ObjectEntry(StoredModel):
    kind: SafeText
    namespace: SafeText = ""
    name: SafeText
    code: str = ""  # why the object cannot be restored
    reason: SafeText = ""

    @property
    def label(self) -> str:
        return f"{self.kind}/{self.name}"


class PlannedObject(ObjectEntry):
    state: ObjectState
    action: ObjectAction
    api_version: SafeText = ""  # the API version to write, which may be newer than the one in the backup
    fields: tuple[SafeText, ...] = ()  # paths that differ, starting with those that an overwrite removes
    live_version: SafeText = ""  # the live object's version when planned; it is overwritten only if this still matches
    new_volume: bool = False  # this is a claim whose volume is gone, so it needs a new one
    # `partial`: the dry run passed, but could not check everything that may reject the real write.
    dry_run: Literal["", "passed", "partial", "rejected", "deferred"] = ""
    more_fields: int = _omitted(0)  # the number of differing paths that are not in `fields`
    removed_fields: int = _omitted(0)  # the number of differing paths that only the live object has
    needed_by: SafeText = _omitted("")  # for a cluster-wide dependency: what needs it, or what it grants
    # For a claim or workload: whether it was ready in the backup. The run waits for those that were.
    was_ready: bool | None = _omitted(None)
    lacks: tuple[ObjectLack, ...] = _omitted(())  # what an earlier run left undone

    @property
    def writes(self) -> bool:
        return self.action in ("create", "overwrite", "rebind", "complete")


class ObjectPart(Model):
    """A part of a large selection, which is planned and restored without holding the others in memory."""

    start: int  # with `end`: its range among the selected objects, in restore order
    end: int
    count: int  # the number of its items in the plan, which include its dependencies
    sha256: Sha256Hex  # of its contents
    repeated: tuple[int, ...] = ()  # among its objects, the positions of dependencies that an earlier part restores


class ObjectPlan(Model):
    request: ObjectRequest
    route: SafeText  # how the API server was reached
    contents_sha256: Sha256Hex  # one hash over all selected objects, so that the approval covers their contents
    items: tuple[PlannedObject, ...]  # in the order in which they are written
    # The uid of the namespace kube-system, which identifies the cluster; "" if it cannot be read. None in older plans.
    cluster_uid: SafeText | None = _omitted(None)
    server: SafeText = _omitted("")  # the API server's URL; "" if it was reached through a node
    parts: tuple[ObjectPart, ...] = _omitted(())  # empty unless the selection is too large to read at once


class ExtractedObject(ObjectEntry):
    file: str  # "" if the object is left out


class RestoredObject(ObjectEntry):
    result: ObjectResult
    ready: bool | None = _omitted(None)  # None unless this is a claim or workload that was checked
    not_ready: SafeText = _omitted("")  # why, according to Kubernetes
    was_unready: bool = _omitted(default=False)  # in the backup too, so it does not count against the restore
    waits_for: SafeText = _omitted("")  # why the object, or its owners and field managers, are postponed
    linked: bool = _omitted(default=False)  # it was done when it was written, so no later step has to amend it
    # What another attempt could add, such as "owners". Earlier releases had this and the next only in `reason`.
    unfinished_parts: tuple[str, ...] = _omitted(())
    has_expired: bool = _omitted(default=False)  # a Job that ended, and that Kubernetes removed after its TTL

    @property
    def written(self) -> bool:
        return self.result in ("created", "overwritten", "rebound", "completed")


class ObjectReport(StoredModel):
    """The report of a step. Each object's result is keyed by the object's position in the plan."""

    objects: dict[int, RestoredObject] = Field(default_factory=dict)
    cursor: int = 0  # the position at which the step continues
    saved: tuple[int, ...] = ()  # the positions of the objects whose live state was saved
    outstanding: int = 0  # for a step that works in rounds: the work that was left when the round began
