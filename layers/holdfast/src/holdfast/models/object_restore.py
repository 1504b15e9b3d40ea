"""The request, plan and report of an object restore. They name objects and fields, but never contain values."""

from typing import Annotated, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.models.base import Model, Sha256Hex, StoredModel
from holdfast.models.text import SafeText

# `newer`: the live object differs, and was recreated after the backup.
# `present`: the object exists, but the backup's copy cannot be read.
ObjectState = Literal["missing", "unchanged", "different", "newer", "present", "unchecked"]
# `rebind`: make a released volume available to its claim again.
# `skip`: the cluster generates the object.
# `lost`: the volume's disk is gone.
ObjectAction = Literal["create", "overwrite", "rebind", "keep", "skip", "blocked", "lost"]
ObjectResult = Literal["created", "overwritten", "rebound", "unchanged", "kept", "skipped", "failed", "lost"]

_Text = Annotated[str, StringConstraints(strip_whitespace=True, max_length=600)]


class ObjectRequest(Model):
    """Which objects to restore, and how. Select a whole namespace, named objects, or named objects in a namespace."""

    namespace: _Text = ""
    names: tuple[_Text, ...] = Field(default=(), max_length=100, description="Each as KIND/NAME.")
    kind: _Text = ""
    selector: _Text = Field(default="", description="A label selector.")
    overwrite: bool = Field(default=False, description="Also change objects that exist and differ.")
    decrypt: bool = Field(default=False, description="After the approval, decrypt objects with the backup's keys.")
    allow_unknown_fields: bool = Field(
        default=False, description="Drop unknown fields instead of skipping the objects that have them."
    )

    @model_validator(mode="after")
    def _selects_something(self) -> Self:
        if not self.namespace and not self.names:
            raise ValueError("specify a namespace, or list objects as KIND/NAME")
        if not all(all(each.partition("/")) for each in self.names):
            raise ValueError("name each object as KIND/NAME, for example configmap/settings")
        if self.names and (self.kind or self.selector):
            raise ValueError("KIND/NAME cannot be combined with a kind or a label selector")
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
    fields: tuple[SafeText, ...] = ()  # paths that differ
    live_version: SafeText = ""  # the live object's version when planned; it is overwritten only if this still matches
    new_volume: bool = False  # this is a claim whose volume is gone, so it needs a new one
    dry_run: Literal["", "passed", "rejected", "deferred"] = ""

    @property
    def writes(self) -> bool:
        return self.action in ("create", "overwrite", "rebind")


class ObjectPlan(Model):
    request: ObjectRequest
    route: SafeText  # how the API server was reached
    contents_sha256: Sha256Hex  # one hash over all selected objects, so that the approval covers their contents
    items: tuple[PlannedObject, ...]  # in the order in which they are written


class ExtractedObject(ObjectEntry):
    file: str  # "" if the object is left out


class RestoredObject(ObjectEntry):
    result: ObjectResult

    @property
    def written(self) -> bool:
        return self.result in ("created", "overwritten", "rebound")


class ObjectReport(StoredModel):
    """The report of a step. Each object's result is keyed by the object's position in the plan."""

    objects: dict[int, RestoredObject] = Field(default_factory=dict)
    cursor: int = 0  # the position at which the step continues
